package agree

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// placements has the messages of one commit when a owns the topic, b stands by and c is a third
// relay. Each word is one write: what one step sends to one peer.
var placements = []struct{ publisher, viewer, writes string }{
	{"a", "b", "b:Append a:Ack b:Append"},
	{"a", "c", "b:Append a:Ack b:Append c:Entries"},
	{"b", "a", "a:Publish b:Append a:Ack b:Published+Append"},
	{"b", "c", "a:Publish b:Append a:Ack b:Published+Append c:Entries"},
	{"c", "a", "a:Publish b:Append a:Ack c:Published b:Append"},
	{"c", "b", "a:Publish b:Append a:Ack c:Published b:Append"},
}

func TestMessagesOfOneCommit(t *testing.T) {
	for _, p := range placements {
		s := newScenario(t, "abc", smallRing)
		s.relays[p.viewer].Open(s.now, s.topic, false)
		publish := func() { s.relays[p.publisher].Publish(s.now, s.topic, []Entry{scripted("x")}, 1) }
		publish()
		s.deliver()
		publish()
		s.want(fmt.Sprintf("publisher at %s, viewer at %s", p.publisher, p.viewer), s.traceWrites(p.publisher), p.writes)
		if visible := s.log(p.viewer).visible; visible != 2 { // no time has passed
			t.Errorf("%+v: the viewer has %d events, want 2", p, visible)
		}
	}
}

// traceWrites delivers the output of a relay and all that follows from it, and lists the writes.
func (s *scenario) traceWrites(first string) string {
	var writes []string
	for steps := []string{first}; len(steps) > 0; steps = steps[1:] {
		from := steps[0]
		var peers []string
		kinds := map[string][]string{}
		for _, m := range s.relays[from].Take().Messages {
			if !slices.Contains(peers, m.To) {
				peers = append(peers, m.To)
			}
			kinds[m.To] = append(kinds[m.To], strings.TrimPrefix(fmt.Sprintf("%T", m.Message), "agree."))
			s.transmit(from, m.To, m.Message)
		}
		for _, to := range peers {
			writes = append(writes, to+":"+strings.Join(kinds[to], "+"))
		}
		steps = append(steps, peers...)
	}
	return strings.Join(writes, " ")
}

// BenchmarkPlacements measures one commit at all three relays, with the codec and without I/O.
func BenchmarkPlacements(b *testing.B) {
	body := []byte("data: " + strings.Repeat("x", 200) + "\n")
	for _, p := range placements {
		b.Run(fmt.Sprintf("publisher=%s/viewer=%s", p.publisher, p.viewer), func(b *testing.B) {
			s := newScenario(nil, "abc", smallRing)
			s.relays[p.viewer].Open(s.now, s.topic, false)
			var send func(from string)
			send = func(from string) {
				out := s.relays[from].Take()
				for _, e := range out.Messages {
					m, err := ParseMessage(AppendMessage(make([]byte, 0, 512), e.Message), 0)
					if err != nil {
						b.Fatal(err)
					}
					s.relays[e.To].Receive(s.now, from, m)
				}
				peers := make([]string, 0, 8)
				for _, e := range out.Messages {
					peers = append(peers, e.To)
				}
				s.relays[from].Recycle(out)
				for _, to := range peers {
					send(to)
				}
			}
			b.ReportAllocs()
			for b.Loop() {
				s.relays[p.publisher].Publish(s.now, s.topic, []Entry{{Body: body}}, 1)
				send(p.publisher)
			}
			if visible := s.log(p.viewer).visible; visible != uint64(b.N) {
				b.Fatalf("the viewer has %d of %d events", visible, b.N)
			}
		})
	}
}

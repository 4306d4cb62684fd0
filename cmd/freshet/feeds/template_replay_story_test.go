package feeds

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster"
	"freshet/cluster/agree"
	"freshet/cluster/faultnet"
	"freshet/relay"
)

// The bounds of the wait for a replay, as in the manual.
const replayQuiet, replayLimit = 30 * time.Millisecond, 250 * time.Millisecond

const (
	streamTemplate = `feeds: [{template: "http://o/{topic}"}]`
	pollTemplate   = `feeds: [{template: "http://o/{topic}", poll: 1h, event_key: "{k}"}]`
)

// sendScore sends an event a moment from now, so that an early response cannot have it by luck.
func (p *pulled) sendScore(n int) *pulled {
	time.Sleep(time.Millisecond)
	return p.Send(fmt.Sprintf("id: %d\nkey: score\ndata: %d-nil\n\n", n, n))
}

// wantAnswer wants a response with the text, so long after began.
func wantAnswer(t *testing.T, asked <-chan string, text string, began time.Time, after time.Duration) {
	t.Helper()
	if state := <-asked; !strings.Contains(state, text) || time.Since(began) != after {
		t.Errorf("want %s after %v; after %v came %s", text, after, time.Since(began), state)
	}
}

func TestFirstResponseHasTheReplay(t *testing.T) {
	play(t, streamTemplate, func(s *stage) {
		began, asked := time.Now(), s.askState()
		s.origin.WantRequest("").Open().sendScore(1)
		wantAnswer(t, asked, "1-nil", began, time.Millisecond+replayQuiet)
		wantAnswer(t, s.askState(), "1-nil", time.Now(), 0) // the connection lingers

		time.Sleep(time.Hour)
		began, asked = time.Now(), s.askState()
		s.origin.WantRequest("1").Open().sendScore(2).sendScore(3)
		wantAnswer(t, asked, "3-nil", began, 2*time.Millisecond+replayQuiet)
	})
}

func TestWaitForTheReplayIsBounded(t *testing.T) {
	for name, c := range map[string]struct {
		feeds  string
		answer func(s *stage)
		text   string
		after  time.Duration
	}{
		"no event": {streamTemplate, func(s *stage) { s.origin.WantRequest("").Open() }, `"events":[]`, replayQuiet},
		"a poll":   {pollTemplate, func(s *stage) { s.Poll(`[{"k":"score"}]`) }, "score", 0},
		"the connection ends": {streamTemplate, func(s *stage) {
			s.origin.WantRequest("").Open().sendScore(1).w.Close()
		}, "1-nil", time.Millisecond},
		"the topic ends": {streamTemplate, func(s *stage) {
			s.origin.WantRequest("").Open().sendScore(1).Send("event: freshet.end\ndata:\n\n")
		}, "1-nil", time.Millisecond},
		"never quiet": {streamTemplate, func(s *stage) {
			p := s.origin.WantRequest("").Open()
			for n := 1; n <= 12; n++ {
				time.Sleep(19 * time.Millisecond)
				p.sendScore(n)
			}
		}, "12-nil", replayLimit},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, c.feeds, func(s *stage) {
				began, asked := time.Now(), s.askState()
				c.answer(s)
				wantAnswer(t, asked, c.text, began, c.after)
			})
		})
	}
}

func TestBrokenConnectionOpensNoTopic(t *testing.T) {
	play(t, streamTemplate, func(s *stage) {
		asked := s.askState()
		s.origin.WantRequest("").Open().Send("retry: 10000\n\n").sendScore(1).Cut()
		s.origin.WantRequest("1").Open().sendScore(2)
		wantAnswer(t, asked, "2-nil", time.Now(), replayQuiet)

		time.Sleep(time.Hour)
		asked = s.askState()
		s.origin.WantRequest("2").Open().Cut()
		s.origin.WantRequest("2").Open().sendScore(3).Cut() // a second reset ends the replay
		wantAnswer(t, asked, "3-nil", time.Now(), 0)
	})
}

func TestUnfinishedLastLineDelaysNoViewer(t *testing.T) {
	const lastLines = "retry: 10000\n: bye"
	play(t, streamTemplate, func(s *stage) {
		began, asked := time.Now(), s.askState()
		s.origin.WantRequest("").Open().sendScore(1).Send(lastLines).w.Close()
		s.origin.WantRequest("1").Open().Send(lastLines).w.Close()
		wantAnswer(t, asked, "1-nil", began, time.Millisecond)
		s.origin.WantNone(time.Second)
	})
}

func TestAnswerAfterAnInterruptedReplayIsFinal(t *testing.T) {
	play(t, streamTemplate, func(s *stage) {
		asked := s.askState()
		s.origin.WantRequest("").Open().sendScore(1).Send("data: [DONE]\n").w.Close()
		s.origin.WantRequest("1").Status(http.StatusNoContent)
		wantAnswer(t, asked, "1-nil", time.Now(), 0)
	})
	play(t, streamTemplate, func(s *stage) {
		asked := s.askState()
		s.origin.WantRequest("").Open().Cut()
		s.origin.WantRequest("").Status(http.StatusNotFound)
		wantAnswer(t, asked, `"status":404`, time.Now(), 0)
	})
}

// A commit between the regions takes longer than replayLimit. The last relay gets events by way of its region's parent.
func TestFirstResponseHasTheReplayAtEachRelay(t *testing.T) {
	members := []agree.Member{{Name: "a", State: agree.Ready}, {Name: "b", State: agree.Ready}, {Name: "c", State: agree.Ready}}
	var names []string
	for _, m := range agree.Order("t", members) {
		names = append(names, m.Name)
	}
	for kind, feeds := range map[string]string{"stream": streamTemplate, "poll": pollTemplate} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := &puppetOrigin{t: t, requests: make(chan *pulled, 100)}
				network := faultnet.New()
				var stages []*stage
				for i, region := range []string{"near", "far", "far"} {
					s := newStage(t, feeds, o, relay.Config{}, func(n *cluster.Node) {
						n.Alone, n.Name, n.Region, n.Network = false, names[i], region, network.Host(names[i])
						n.Gossip, n.Links, n.Join, n.Keys = ":7946", ":7947", names[:1], [][]byte{[]byte(strings.Repeat("k", 32))}
					})
					s.origin = o
					stages = append(stages, s)
				}
				network.Delay(names[:1], names[1:], 150*time.Millisecond, 0)
				network.Delay(names[1:], names[:1], 150*time.Millisecond, 0)
				network.Delay(names[1:], names[1:], 5*time.Millisecond, 0)
				time.Sleep(10 * time.Second) // the cluster settles

				lastID := ""
				for i, s := range stages {
					asked, score := s.askState(), fmt.Sprintf("%d-nil", i+1)
					if kind == "poll" {
						s.Poll(fmt.Sprintf(`[{"k":"score","is":%q}]`, score))
					} else {
						o.WantRequest(lastID).Open().sendScore(i + 1)
						lastID = fmt.Sprint(i + 1)
					}
					if state := <-asked; !strings.Contains(state, score) {
						t.Errorf("relay %d: want %s, got %s", i, score, state)
					}
					time.Sleep(45 * time.Second) // the pull closes
				}
			})
		})
	}
}

package agree

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"
)

// sample is a type that has gained three optional fields, one of them recursive.
type sample struct {
	Name     string
	Count    uint64
	Time     int64
	Children []sample
}

// sampleCodec is the codec of a release that knows some of the tags.
func sampleCodec(known ...tag) func(*coder, *sample) {
	return func(c *coder, s *sample) {
		c.text(&s.Name)
		if slices.Contains(known, 1) {
			c.optional(1, &s.Count)
		}
		if slices.Contains(known, 2) {
			c.optionalTime(2, &s.Time)
		}
		if slices.Contains(known, 3) {
			c.optionalGroup(3, len(s.Children) > 0, func(c *coder) { list(c, &s.Children, sampleCodec(known...)) })
		}
	}
}

// drawSamples returns a list, and what a reader gets that shares these tags and is 7 ms behind.
func drawSamples(t *rapid.T, depth int, shared func(tag) bool) (sent, want []sample) {
	for range rapid.IntRange(0, 2*depth).Draw(t, "length") {
		s := sample{
			Name: rapid.StringN(0, 2, -1).Draw(t, "name"), Count: rapid.Uint64Max(2).Draw(t, "count"),
			Time: 1000 * rapid.Int64Range(0, 2).Draw(t, "time"),
		}
		w := sample{Name: s.Name}
		s.Children, w.Children = drawSamples(t, depth-1, shared)
		if shared(1) {
			w.Count = s.Count
		}
		if shared(2) && s.Time != 0 {
			w.Time = s.Time - 7
		}
		if !shared(3) {
			w.Children = nil
		}
		sent, want = append(sent, s), append(want, w)
	}
	return sent, want
}

func TestOptionalFieldsBetweenReleases(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		tags := rapid.SliceOf(rapid.SampledFrom([]tag{1, 2, 3}))
		writer, reader := tags.Draw(t, "writer"), tags.Draw(t, "reader")
		sent, want := drawSamples(t, 3, func(x tag) bool { return slices.Contains(writer, x) && slices.Contains(reader, x) })
		var out, plain coder
		list(&out, &sent, sampleCodec(writer...))
		list(&plain, &sent, sampleCodec())
		if !bytes.Equal(out.buf, plain.buf) {
			t.Fatalf("positional bytes are %x, without optional fields %x", out.buf, plain.buf)
		}
		in := coder{buf: out.buf, reading: true, ahead: 7}
		in.readExtension(out.appendExtension(nil))
		var got []sample
		list(&in, &got, sampleCodec(reader...))
		if d := cmp.Diff(want, got, cmpopts.EquateEmpty()); d != "" || in.err != nil {
			t.Fatalf("%v\n%s", in.err, d)
		}
	})
}

func TestUnknownFieldsAndKinds(t *testing.T) {
	want := Ack{Topic: "t", Epoch: 1, Mark: 2}
	b := AppendMessage(nil, want)
	b = markExtended(append(b, 127, 3, 'n', 'e', 'w'), 0, len(b))
	if got, err := ParseMessage(b, 0); err != nil || got != want {
		t.Errorf("with an unknown field: %+v, %v", got, err)
	}
	if _, err := ParseMessage([]byte{127, 1, 't'}, 0); !errors.Is(err, ErrUnknownKind) {
		t.Errorf("an unknown kind: %v", err)
	}
}

func TestDetourNegotiates(t *testing.T) {
	for _, announced := range []uint8{Protocol1, Protocol2} {
		now := time.Unix(1e9, 0)
		r := New(Config{Name: "a"})
		view := []Member{{Name: "a", State: Ready}, {Name: "b", State: Ready}, {Name: "z", State: Ready, MaxProtocol: announced}}
		r.View(now, view)
		r.LinkUp(now, "b")
		r.LinkDown(now, "z")
		hello := r.Take().Messages[0].Message.(Pass)
		if plain := bytes.Equal(hello.Body, []byte{30}); plain != (announced == Protocol1) {
			t.Errorf("hello for protocol %d: %x", announced, hello.Body)
		}
		hello.From, hello.To = hello.To, hello.From
		r.Receive(now, "b", hello)
		view[2].MaxProtocol = Protocol2 // gossip does not change an open detour
		r.View(now, view)
		if got := slices.Contains(r.Outdated(), "z"); got != (announced == Protocol1) {
			t.Errorf("protocol %d: outdated are %v", announced, r.Outdated())
		}
		r.Take()
		for _, m := range everyMessage() {
			r.send("z", m)
			var got []byte
			for _, sent := range r.Take().Messages {
				got = sent.Message.(Pass).Body
			}
			if want := AppendMessageFor(nil, m, announced); !bytes.Equal(got, want) {
				t.Errorf("protocol %d: %T is passed as %x, want %x", announced, m, got, want)
			}
		}
	}
}

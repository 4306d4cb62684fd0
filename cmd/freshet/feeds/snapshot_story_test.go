package feeds

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster"
	"freshet/cluster/agree"
	"freshet/ringbuf"
)

// A failingNode fails once, at the first event that contains a text. It commits those before it.
type failingNode struct {
	steadyNode
	at  string
	err error
}

func (n *failingNode) Feed(ctx context.Context, topic string, mark agree.FeedMark, kind agree.Kind, events ...ringbuf.Entry) (id string, err error) {
	for _, e := range events {
		if bytes.Contains(e.Body, []byte(n.at)) && n.err != nil {
			err, n.err = n.err, nil
			return "", err
		}
		if id, err = n.steadyNode.Feed(ctx, topic, mark, kind, e); err != nil {
			break
		}
	}
	return id, err
}

// TakeOver starts a new pull of the feed "t", which knows only what the logs say.
func (s *stage) TakeOver(node steadyNode) {
	time.Sleep(time.Second)
	synctest.Wait()
	f := s.feeds.steadyFeed(feedLog + "t")
	var epoch uint64
	f.change(func() { f.node, epoch = node, f.epoch })
	f.charge(epoch + 1)
}

const (
	snapshotFeed = `feeds: [{url: "http://o/", topic: t, event_key: "{k}", snapshot: reset}]`
	threeKeys    = "id: 1\n" + `data: [{"k":1},{"k":2},{"k":3}]` + "\n\n"
	resetToTwo   = "id: 2\nevent: reset\n" + `data: [{"k":3},{"k":4}]` + "\n\n"
	firstKeyBack = "id: 3\n" + `data: {"k":1}` + "\n\n"
)

// FailDuringSnapshot sends a message and then resetToTwo, and returns the connection that follows
// the failure. The listener subscribes between the two messages.
func (s *stage) FailDuringSnapshot(first, at string, err error) (*listener, *pulled) {
	s.origin.WantRequest("").Open().Send(first)
	s.TakeOver(&failingNode{s.node, at, err})
	l := s.Listen("t", "")
	s.origin.WantRequest("1").Open().Send(resetToTwo)
	if err == cluster.ErrStale {
		s.TakeOver(s.node)
	}
	return l, s.origin.WantRequest("1").Open()
}

func TestInterruptedSnapshotRemovesVanishedKeys(t *testing.T) {
	const three, four, one, two = `* reset={"k":3}`, `* reset={"k":4}`, `* remove {"k":1}`, `* remove {"k":2}`
	for at, want := range map[string][]string{
		"key: 3": {three, four, one, two},
		"key: 4": {three, one, two, four},
		"key: 1": {three, four, one, two},
		"key: 2": {three, four, one, two},
	} {
		for name, err := range map[string]error{"failover": cluster.ErrStale, "failed commit": errors.New("queue full")} {
			t.Run(name+" at "+at, func(t *testing.T) {
				play(t, snapshotFeed, func(s *stage) {
					l, p := s.FailDuringSnapshot(threeKeys, at, err)
					p.Send(resetToTwo + firstKeyBack)
					l.Want(append(want, `* {"k":1}`)...)

					s.TakeOver(s.node) // a replayed snapshot removes nothing that came after it
					s.origin.WantRequest("3").Open().Send(resetToTwo + firstKeyBack)
					l.Want()
					s.WantState("t", `{"k":3}`, `{"k":4}`, `{"k":1}`)
				})
			})
		}
	}
}

func TestInterruptedSnapshotFallsBackToAGap(t *testing.T) {
	var many strings.Builder
	for k := range 10_010 {
		fmt.Fprintf(&many, `{"k":%d},`, k+1)
	}
	for name, c := range map[string]struct{ topics, items string }{
		"the last data is evicted": {"{events: 16}", `{"k":1},` + strings.Repeat(`{"k":3},`, 20)},
		"too many keys":            {"{keys: 20000, events: 20000, bytes: 16MiB}", many.String()},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, snapshotFeed+"\ntopics: "+c.topics, func(s *stage) {
				l, p := s.FailDuringSnapshot("id: 1\ndata: ["+c.items+"{\"k\":3}]\n\n", "remove: true", cluster.ErrStale)
				p.Send(resetToTwo + firstKeyBack)
				l.Want(`* reset={"k":3}`, `* reset={"k":4}`, "gap 1 none origin", `* {"k":1}`)
				s.TakeOver(s.node)
				s.origin.WantRequest("3").Open()
				l.Want()
			})
		})
	}
}

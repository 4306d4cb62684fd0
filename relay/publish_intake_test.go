package relay

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"freshet/cluster"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// What a feed brings is checked and encoded, and committed by who made the Intake.
func TestIntake(t *testing.T) {
	r := newTestRelay(t, Config{Limits: Limits{EventBytes: 100}})
	var committed []string
	failure := errors.New("no owner")
	in := r.Intake(func(_ context.Context, topic string, events []ringbuf.Entry, gap bool) (id string, err error) {
		if topic == "fails" {
			return "", failure
		}
		what := "event"
		if gap {
			what = "gap"
		}
		for _, e := range events {
			committed = append(committed, what+" "+topic+" "+e.ID+" "+strings.ReplaceAll(string(e.Body), "\n", "|"))
			id = "as-" + e.ID
		}
		return id, nil
	})
	count, id, err := in.Append(t.Context(), "a", []sse.Event{{ID: "6", Data: []byte("0:0")}, {ID: "7", Type: "goal", Data: []byte("1:0")}})
	if count != 2 || id != "as-7" || err != nil {
		t.Errorf("Append: %d, %q, %v", count, id, err)
	}
	if err := in.Gap(t.Context(), "a", "7", "12"); err != nil {
		t.Errorf("Gap: %v", err)
	}
	want := []string{
		"event a 6 data: 0:0|",
		"event a 7 event: goal|data: 1:0|",
		`gap a  event: freshet.gap|data: {"topic":"a","last_event_id":"7","oldest_id":"12","reason":"origin"}|`,
	}
	if diff := cmp.Diff(want, committed); diff != "" {
		t.Errorf("committed (-want +got):\n%s", diff)
	}
	if r.topics.Len() > 0 {
		t.Error("the relay's own log has it")
	}
	for name, e := range map[string]sse.Event{"b c": {}, "control": {Type: sse.TypeEnd}, "large": {Data: make([]byte, 101)}, "torn": {Type: "a\nb"}} {
		if count, _, err := in.Append(t.Context(), name, []sse.Event{e, {}}); count != 0 || status(err)/100 != 4 {
			t.Errorf("%s: %d, %v", name, count, err)
		}
	}
	if count, _, err := in.Append(t.Context(), "fails", []sse.Event{{}}); count != 0 || !errors.Is(err, failure) {
		t.Errorf("a commit that fails: %d, %v", count, err)
	}
	count, id, err = in.Append(t.Context(), "a", []sse.Event{{ID: "8"}, {ID: "9"}, {Type: sse.TypeEnd}, {ID: "11"}})
	if count != 2 || id != "as-9" || status(err) != 400 {
		t.Errorf("up to the first that is refused: %d, %q, %v", count, id, err)
	}
	if err := in.Gap(t.Context(), "fails", "", ""); !errors.Is(err, failure) {
		t.Errorf("a gap that is not committed: %v", err)
	}
	if len(committed) != 5 {
		t.Errorf("committed %q", committed)
	}
}

// countingLogs count the topics that are open.
type countingLogs struct {
	*cluster.Node
	open atomic.Int32
}

func (l *countingLogs) Open(topic string) {
	l.open.Add(1)
	l.Node.Open(topic)
}

func (l *countingLogs) Close(topic string) {
	l.open.Add(-1)
	l.Node.Close(topic)
}

// Where relays agree on logs, an upstream has them brought: it is asked from the client's own id, and what it
// answers is the subscriber's answer.
func TestFollowBesideLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs := &countingLogs{Node: newTestNode(Config{})}
		u, r := newPuppetUpstream(t, Config{Logs: logs})
		runNode(t, logs.Node, r)
		u.follow = func(context.Context, string, string, func()) error { return statusError(404) }
		publishNumbers(t, r, "t", 1, 1)
		if w := ask(r, "GET", "/events/t", "", "Last-Event-ID", "41"); w.Code != http.StatusNotFound {
			t.Errorf("answered with %d", w.Code)
		}
		u.WantCalls(t, `t from "41"`)
		if n := logs.open.Load(); n != 0 {
			t.Errorf("opened %d times when all is over", n)
		}
	})
}

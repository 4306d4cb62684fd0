package relay

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster"
	"freshet/origin/sse"
)

func postSnapshot(t *testing.T, r *Relay, status int, body string, header ...string) (got batchResponse) {
	t.Helper()
	w := ask(r, "POST", "/events?snapshot=true", body, header...)
	if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || w.Code != status {
		t.Fatalf("want %d, got %d %.300s", status, w.Code, w.Body)
	}
	return got
}

// listing returns an item for each KEY=DATA.
func listing(topic, values string) (body string) {
	for value := range strings.FieldsSeq(values) {
		key, _, _ := strings.Cut(value, "=")
		body += fmt.Sprintf(`{"topic":%q,"key":%q,"data":%q}`, topic, key, value)
	}
	return body
}

func TestSnapshotOfSeveralTopics(t *testing.T) {
	r := newTestRelay(t, Config{})
	postBatch(t, r, 201, `{"topic":"t","key":"a","event":"v","data":"a=1"}`+listing("t", "b=1")+listing("u", "a=1")+listing("other", "a=1"))
	body := listing("t", "b=2") + listing("u", "a=1") + listing("new", "a=1")
	got := postSnapshot(t, r, 201, body, "Idempotency-Key", "k")
	removal := kept(t, r, "t")[3]
	want := []batchResult{{Topic: "t", ID: removal.ID, Count: 2}, {Topic: "u"}, {Topic: "new", ID: kept(t, r, "new")[0].ID, Count: 1}}
	if got.Count != 3 || !slices.Equal(got.Results, want) || !removal.Remove || removal.Type != "v" {
		t.Errorf("the receipt is %+v, and the removal %+v", got, removal)
	}
	postBatch(t, r, 201, listing("t", "c=1"))
	postSnapshot(t, r, 200, body, "Idempotency-Key", "k")
	postSnapshot(t, r, 409, listing("t", "b=3"), "Idempotency-Key", "k")
	wantKeptData(t, r, "t", "a=1", "b=1", "b=2", "a=1", "c=1")
	wantKeptData(t, r, "other", "a=1")

	ask(r, "DELETE", "/events/u", "")
	got = postSnapshot(t, r, 410, listing("new", "a=2")+listing("u", "a=1"))
	if len(got.Results) != 1 || !slices.Equal(got.Failed, []batchFailure{{2, "u", 410}}) {
		t.Errorf("with an ended topic: %+v", got)
	}
}

func TestSnapshotIsRefusedWhole(t *testing.T) {
	r := newTestRelay(t, Config{})
	postBatch(t, r, 201, listing("t", "a=1"))
	for _, c := range []struct{ target, item, field string }{
		{"/events?snapshot=true", `{"topic":"t","data":1}`, "key"},
		{"/events?snapshot=true", `{"topic":"t","key":"k","data":1,"end":true}`, "end"},
		{"/events?snapshot=perhaps", "", "snapshot"},
		{"/events/t?snapshot=true", "", "snapshot"},
	} {
		w := ask(r, "POST", c.target, listing("t", "b=1")+c.item)
		if w.Code != 400 || !strings.Contains(w.Body.String(), `"field":"`+c.field+`"`) {
			t.Errorf("%s %s: %d %s", c.target, c.item, w.Code, w.Body)
		}
	}
	postSnapshot(t, r, 200, "[]")
	wantKeptData(t, r, "t", "a=1")
}

func TestSnapshotRepairsStreamsAndPages(t *testing.T) {
	node := newTestNode(Config{}, func(n *cluster.Node) { n.Limits.Keys = 2 })
	s := serveRelay(t, Config{Logs: node})
	runNode(t, node, s.Relay)
	before := postBatch(t, s.Relay, 201, listing("t", "a=1")).Results[0].ID
	var streams []*puppet
	for _, query := range []string{"", "&keys=a,b,c", "&every=100ms"} {
		stream := s.protocols(t)[0].subscribe(t, "/events/t?from=state"+query)
		stream.WantType(sse.TypeState)
		stream.WantData("a=1")
		streams = append(streams, stream)
	}
	postBatch(t, s.Relay, 201, listing("t", "b=1 c=1"))
	for _, stream := range streams {
		stream.WantData("b=1", "c=1")
	}
	postSnapshot(t, s.Relay, 201, listing("t", "b=1 c=2"))
	for _, stream := range streams {
		stream.WantType(sse.TypeGap)
		if state := stream.WantType(sse.TypeState); string(state.Data) != `{"topic":"t"}` {
			t.Errorf("the state begins with %s", state.Data)
		}
		stream.WantData("b=1", "c=2")
	}

	var page struct {
		ID      string
		Events  []struct{ Data string }
		Gap     struct{ Reason string }
		Reset   []string
		Partial bool
	}
	for _, c := range []struct{ query, want string }{
		{"from=state", "[{b=1} {c=2}] {} [] false"},
		{"last_event_id=" + before, "[{b=1} {c=1}] {} [] false"},
		{"", "[{b=1} {c=2}] {evicted} [t] false"},
	} {
		if c.query == "" {
			c.query = "last_event_id=" + page.ID
		}
		if err := json.Unmarshal(ask(s.Relay, "GET", "/events/t?format=json&"+c.query, "").Body.Bytes(), &page); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(page.Events, page.Gap, page.Reset, page.Partial); got != c.want {
			t.Errorf("%s: %s, want %s", c.query, got, c.want)
		}
	}
}

func TestSnapshotWithoutItemsIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		r := newTestRelay(t, Config{Log: slog.New(slog.NewTextHandler(&log, nil))})
		for _, step := range []struct {
			after    time.Duration
			body     string
			warnings int
		}{
			{0, `{"topic":"t","key":"any","remove":true}`, 0},
			{0, "[]", 1},
			{time.Second, "[]", 1},
			{time.Minute, "[]", 2},
		} {
			time.Sleep(step.after)
			postSnapshot(t, r, 200, step.body)
			if strings.Count(log.String(), "snapshot had no items") != step.warnings {
				t.Fatalf("%+v: the log has\n%s", step, &log)
			}
		}
	})
}

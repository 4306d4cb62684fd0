package origin

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"freshet/origin/internal/feedstate"
	"freshet/origin/sse"
)

// wantIDs reads a closed stream's events, as "TYPE" for control events and else as their ids.
func wantIDs(t *testing.T, stream, want string) {
	t.Helper()
	var got []string
	for e, err := range sse.NewReader(strings.NewReader(stream)).All() {
		if err != nil {
			t.Fatal(err)
		}
		if e.Control() {
			e.ID = strings.TrimPrefix(e.Type, sse.ReservedPrefix)
		}
		got = append(got, e.ID)
	}
	if text := varying.ReplaceAllString(strings.Join(got, " "), "E-"); text != want {
		t.Errorf("got %s, want %s", text, want)
	}
}

func readFeed(t *testing.T, f *Feed, target, lastID string) string {
	c := get(t, f, target, lastID)
	defer c.cancel()
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.text
}

func TestFeedState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &Feed{Events: 5}
		mustAppend(t, f, "a", Event{Key: "x", ID: "x1"})
		mustAppend(t, f, "a", Event{Key: "y", ID: "y1", Data: []byte("1:0")})
		mustAppend(t, f, "b", Event{Key: "y", ID: "other"})
		mustAppend(t, f, "a", Event{Key: "x", ID: "x2", Remove: true})
		mustAppend(t, f, "b", Event{Key: "z", ID: "z1"})
		mustAppend(t, f, "over", Event{Key: "x", ID: "final"})
		mustAppend(t, f, "b", Event{Key: "z", ID: "z2"})
		mustAppend(t, f, "b", Event{ID: "keyless"})
		if err := f.End("over"); err != nil {
			t.Fatal(err)
		}
		wantIDs(t, readFeed(t, f, "/", ""), "open")
		wantIDs(t, readFeed(t, f, "/?from=state", ""), "open y1 other x2 z2")
		wantIDs(t, readFeed(t, f, "/?from=state", "z2"), "open keyless end")
		wantIDs(t, readFeed(t, f, "/?from=state", "x1"), "open gap y1 other x2 final z2 keyless end")
		wantIDs(t, readFeed(t, f, "/?from=state&topic=over", "x1"), "open gap final end")

		c := get(t, f, "/?from=state&topic=a", "")
		c.Want("retry: N\nevent: freshet.open\ndata:\nid: E-0\n\n" +
			"topic: a\nkey: y\ndata: 1:0\nid: y1\n\ntopic: a\nkey: x\nremove: true\ndata:\nid: x2\n\nid: E-9\n\n")
		mustAppend(t, f, "a", Event{ID: "y1"})
		c.Want("topic: a\ndata:\nid: y1\n\n")
		wantIDs(t, readFeed(t, f, "/?from=state&topic=a", ""), "open E-2 x2") // y1 now means another event
	})
}

func TestFeedStateCutAnywhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, f := range []*Feed{{Events: 3}, {}} {
			for i := range 8 {
				mustAppend(t, f, "", Event{Key: fmt.Sprint(i)})
			}
			for _, first := range []string{"", "unknown"} {
				received := ""
				for line := range strings.Lines(readFeed(t, f, "/?from=state", first)) {
					received += line
					id, ok := strings.CutPrefix(line, "id: ")
					if !ok {
						continue
					}
					all := received + readFeed(t, f, "/?from=state", strings.TrimSpace(id))
					for i := range 8 {
						if !strings.Contains(all, fmt.Sprintln("key:", i)) {
							t.Fatalf("key %d is missing in\n%s", i, all)
						}
					}
				}
			}
		}
	})
}

// A heldWriter is a client that reads nothing until it is released.
type heldWriter struct {
	*httptest.ResponseRecorder
	released chan struct{}
}

func (w heldWriter) Flush() { <-w.released }

func TestFeedStateAfterLapping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &Feed{Events: 2}
		defer f.Close()
		w := heldWriter{httptest.NewRecorder(), make(chan struct{})}
		go f.ServeHTTP(w, httptest.NewRequest("GET", "/?from=state", nil))
		synctest.Wait()
		for _, id := range []string{"a1", "b1", "b2", "b3", "b4"} {
			mustAppend(t, f, "", Event{Key: id[:1], ID: id})
		}
		close(w.released)
		synctest.Wait()
		wantIDs(t, w.Body.String(), "open gap a1 b4")
	})
}

func TestFeedWarnsOfEvictedKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logged, f := captureDefaultLog(t), new(Feed)
		data := make([]byte, 200<<10)
		for i := range feedstate.MaxBytes/len(data) + 1 {
			mustAppend(t, f, "a", Event{Key: fmt.Sprint(i), Data: data})
		}
		logged.want(0, "evicted")
		readFeed(t, f, "/?from=state&topic=b", "")
		mustAppend(t, f, "a", Event{Key: "more", Data: data})
		logged.want(1, "evicted")
	})
}

func TestFeedStateWithEvictedKeysHasGaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &Feed{Events: 2}
		mustAppend(t, f, "a", Event{Key: "evicted"})
		for i := range feedstate.MaxKeys {
			mustAppend(t, f, "b", Event{Key: fmt.Sprint(i)})
		}
		if err := f.End("b"); err != nil {
			t.Fatal(err)
		}
		for _, id := range []string{"a1", "a2", "a3", "c1"} {
			mustAppend(t, f, id[:1], Event{Key: id, ID: id})
		}
		wantIDs(t, readFeed(t, f, "/?from=state", ""), "open a1 gap a2 a3 c1 gap")
		wantIDs(t, readFeed(t, f, "/?from=state", "a1"), "open gap a1 gap a2 a3 c1 gap")
		wantIDs(t, readFeed(t, f, "/?from=state", "a2"), "open a3 c1")
		wantIDs(t, readFeed(t, f, "/?from=state&topic=c", ""), "open c1")
	})
}

type unwrappingWriter struct{ http.ResponseWriter }

func (w unwrappingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func TestFeedBehindMiddleware(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logged, f := captureDefaultLog(t), new(Feed)
		defer f.Close()
		hidden, unwrapped := httptest.NewRecorder(), httptest.NewRecorder()
		go f.ServeHTTP(struct{ http.ResponseWriter }{hidden}, httptest.NewRequest("GET", "/", nil))
		go f.ServeHTTP(unwrappingWriter{unwrapped}, httptest.NewRequest("GET", "/", nil))
		logged.want(1, "hides Flush")
		if hidden.Code != 500 || !unwrapped.Flushed {
			t.Errorf("status %d without Flush, want 500; flushed with Unwrap: %v", hidden.Code, unwrapped.Flushed)
		}
	})
}

package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"freshet/cluster/agree"
	"freshet/cluster/history"
	"freshet/ringbuf"
)

func isGap(e agree.Entry) bool { return bytes.HasPrefix(e.Body, []byte("event: freshet.gap\n")) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// latestRings remembers the current ring of each topic.
type latestRings struct {
	*testRings
	byTopic map[string]*ringbuf.Ring // guarded by mu
}

func (s latestRings) LogOpened(topic string, log *ringbuf.Ring) {
	s.change(func() { s.byTopic[topic] = log })
}

func (s latestRings) LogGrew(topic string, log *ringbuf.Ring, _ ringbuf.Growth) {
	s.LogOpened(topic, log)
}

func (s latestRings) LogReplaced(topic string, log *ringbuf.Ring, _ ringbuf.Growth, _ func(ringbuf.Place) ringbuf.Route) {
	s.LogOpened(topic, log)
}

func keyedHistory(folder string) func(*Node) {
	return func(n *Node) {
		n.History.Folder, n.Limits.Keys = folder, 1000
		n.Rings = latestRings{n.Rings.(*testRings), map[string]*ringbuf.Ring{}}
	}
}

func startAlone(t *testing.T, folder string, log *logRecorder) *relay {
	return (&testCluster{t: t}).add("", keyedHistory(folder), func(n *Node) { n.Alone, n.Log = true, log.logger() })
}

// commitPage commits one event for each key, and waits until they are on disk as one record.
func commitPage(t *testing.T, r *relay, topic string, keys ...string) {
	t.Helper()
	var events []ringbuf.Entry
	for _, key := range keys {
		events = append(events, ringbuf.Entry{Body: []byte("key: " + key + "\ndata: x\n")})
	}
	_, _, _, err := r.Commit(t.Context(), topic, "", 0, events)
	must(t, err)
	time.Sleep(time.Second)
}

// wantLog compares the keys of a topic's events, its gaps, and the size of its state.
func wantLog(t *testing.T, r *relay, topic, want string) {
	t.Helper()
	r.Open(topic)
	time.Sleep(2 * time.Second)
	var ring *ringbuf.Ring
	r.rings.change(func() { ring = r.Rings.(latestRings).byTopic[topic] })
	if ring == nil {
		t.Fatalf("%s does not open at %s", topic, r.Name)
	}
	got := ""
	for _, e := range readLog(ring, ring.Oldest().Seq()) {
		key, _ := ringbuf.KeyOf(e.Body)
		if isGap(e) {
			key = []byte("GAP")
		}
		got += string(key) + " "
	}
	if got += fmt.Sprint("keys=", ring.Keys()); ring.Partial() {
		got += " partial"
	}
	if got != want {
		t.Errorf("%s at %s: %s, want %s", topic, r.Name, got, want)
	}
}

// damageAt flips a bit in the event with a key, or cuts the file there.
func damageAt(t *testing.T, folder, key string, cut bool) {
	t.Helper()
	for name, text := range readFolder(t, folder) {
		if at := strings.Index(text, "key: "+key+"\n"); at >= 0 && name[0] == '0' {
			b := []byte(text)
			if b[at] ^= 1; cut {
				b = b[:at]
			}
			must(t, os.WriteFile(filepath.Join(folder, name), b, 0o600))
			return
		}
	}
	t.Fatalf("no file has the key %s", key)
}

func readFolder(t *testing.T, folder string) map[string]string {
	t.Helper()
	entries, err := os.ReadDir(folder)
	must(t, err)
	files := map[string]string{}
	for _, e := range entries {
		b, err := os.ReadFile(filepath.Join(folder, e.Name()))
		must(t, err)
		files[e.Name()] = string(b)
	}
	return files
}

func TestHistoryDamage(t *testing.T) {
	const intact = "o keys=1"
	for _, c := range []struct {
		name, key        string
		cut, noSideFiles bool
		want, other      string
	}{
		{name: "first record", key: "a", want: "GAP b c d keys=3 partial", other: intact},
		{name: "middle record", key: "b", want: "a GAP GAP d keys=2 partial", other: intact},
		{name: "last record", key: "d", want: "a b c GAP keys=3 partial", other: intact},
		{name: "truncated", key: "b", cut: true, want: "a GAP keys=1 partial", other: intact},
		{name: "all records", key: "a", cut: true, want: "GAP keys=0 partial", other: intact},
		{name: "no side files", key: "d", noSideFiles: true, want: "a b c GAP keys=3 partial", other: "o GAP keys=1 partial"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				folder, log := t.TempDir(), new(logRecorder)
				r := startAlone(t, folder, log)
				commitPage(t, r, "other", "o")
				commitPage(t, r, "final", "a")
				commitPage(t, r, "final", "b", "c")
				commitPage(t, r, "final", "d")
				r.stop()
				damageAt(t, folder, c.key, c.cut)
				if c.noSideFiles {
					removeSideFiles(t, folder)
				}
				for range 2 { // the second start finds the same, and no new loss
					r = startAlone(t, folder, log)
					wantLog(t, r, "final", c.want)
					wantLog(t, r, "other", c.other)
					r.stop()
				}
				if lines := log.lines("may lack events"); len(lines) != 1 || !strings.Contains(lines[0], "final") {
					t.Errorf("the log has %q", lines)
				}
			})
		})
	}
}

func TestHistoryLongHoleKeepsState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		folder, log := t.TempDir(), new(logRecorder)
		r := startAlone(t, folder, log)
		commitPage(t, r, "t", "a", "b")
		commitPage(t, r, "t", strings.Fields(strings.Repeat("lost ", 100))...)
		commitPage(t, r, "t", "c")
		r.stop()
		damageAt(t, folder, "lost", false)
		wantLog(t, startAlone(t, folder, log), "t", "GAP c keys=3 partial")
	})
}

// A topic stays ended or erased when the record that says so is cut off.
func TestHistoryLostEnd(t *testing.T) {
	for _, kind := range []agree.Kind{agree.End, agree.Erase} {
		synctest.Test(t, func(t *testing.T) {
			folder, log := t.TempDir(), new(logRecorder)
			r := startAlone(t, folder, log)
			commitPage(t, r, "t", "a")
			must(t, r.end(t.Context(), "t", kind))
			r.stop()
			for name, text := range readFolder(t, folder) {
				if name[0] == '0' {
					must(t, os.Truncate(filepath.Join(folder, name), int64(len(text)-1)))
				}
			}
			for range 2 {
				r = startAlone(t, folder, log)
				if refusal, ok := errors.AsType[*Refusal](r.publish(t.Context(), "t", "late")); !ok || refusal.Status != 410 {
					t.Errorf("kind %d: a publisher gets %v", kind, refusal)
				}
				r.stop()
			}
		})
	}
}

// After an orderly stop the relay knows which topics it could not write; after a crash, any.
func TestHistoryUnwritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		folder, log := t.TempDir(), new(logRecorder)
		r := startAlone(t, folder, log)
		commitPage(t, r, "quiet", "q")
		commitPage(t, r, "final", "a")
		synctest.Wait()
		indexes, _ := filepath.Glob(filepath.Join(folder, "index-*"))
		must(t, errors.Join(os.Rename(indexes[0], indexes[0]+"~"), os.Symlink("no/such", indexes[0]))) // writes fail
		commitPage(t, r, "final", "goal")
		commitPage(t, r, "new", "n")
		synctest.Wait()
		crashed := copyAfterCrash(t, folder)
		r.stop()
		for dir, want := range map[string]map[string]string{
			folder:  {"final": "a GAP keys=1 partial", "quiet": "q keys=1", "new": "GAP keys=0 partial"},
			crashed: {"final": "a GAP keys=1 partial", "quiet": "q GAP keys=1 partial"},
		} {
			index := filepath.Join(dir, filepath.Base(indexes[0]))
			must(t, errors.Join(os.Remove(index), os.Rename(index+"~", index)))
			for range 2 {
				r = startAlone(t, dir, log)
				for topic := range want {
					wantLog(t, r, topic, want[topic])
				}
				r.stop()
			}
		}
	})
}

func TestHistoryOfNewerFormat(t *testing.T) {
	folder := t.TempDir()
	j, err := history.Open(folder)
	must(t, err)
	must(t, j.Write([]history.Record{{Topic: "t", Kind: history.Whole, Text: []byte{history.Format + 1}}}))
	j.Close()
	for name, text := range readFolder(t, folder) { // a tail that would otherwise be cut off
		must(t, os.WriteFile(filepath.Join(folder, name), []byte(text+"new framing"), 0o600))
	}
	before := readFolder(t, folder)
	n := New("", newTestRings())
	n.Alone, n.History.Folder = true, folder
	if err := n.Run(t.Context()); !errors.Is(err, history.ErrNewerFormat) {
		t.Errorf("Run returns %v", err)
	}
	if d := cmp.Diff(before, readFolder(t, folder)); d != "" {
		t.Errorf("the files have changed: %s", d)
	}
}

// Sync returns only when the entry is on this relay's disk or, at an edge, on those of the hubs.
func TestHistorySync(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		for _, name := range []string{"r1", "r2", "r3"} {
			c.add(name, withHistory(t.TempDir()), func(n *Node) { n.History.Flush = time.Hour })
		}
		c.add("edge", func(n *Node) { n.Role = agree.Edge }).waitMembers(t, 4)
		const log = "access:revoked"
		for _, r := range c.relays {
			r.Pin(log)
			body := "revoked at " + r.Name
			id, _, _, err := r.Commit(t.Context(), log, "", 0, []ringbuf.Entry{{Body: []byte(body)}})
			must(t, err)
			must(t, r.Sync(t.Context(), log, id))
			stored := map[string]bool{}
			for _, hub := range c.relays[:3] {
				if strings.Contains(fmt.Sprint(readFolder(t, hub.History.Folder)), body) {
					stored[hub.Name] = true
				}
			}
			if !stored[r.Name] && (r.Name != "edge" || len(stored) < 2) {
				t.Errorf("%q is stored at %v", body, stored)
			}
		}
	})
}

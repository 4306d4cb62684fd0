package relay

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"freshet/origin/sse"
	"freshet/relay/gzipstream"
)

// Heartbeats between events do not make these larger: a score every 20 s takes as many bytes as one every 10 s. That holds for
// those who were there from the beginning, and for those who came later, at any time between two events.
func TestGzipHeartbeatsBetweenEvents(t *testing.T) {
	plain, busy := playMatch(t, 10*time.Second)
	_, quiet := playMatch(t, 20*time.Second)
	_, silent := playMatch(t, time.Hour)
	t.Logf("a score of %.0f bytes takes %.1f every 10 s, %.1f every 20 s, and %.1f every hour", plain, busy[0], quiet[0], silent[0])
	for k := range quiet {
		if quiet[k] > 1.1*busy[k] {
			t.Errorf("viewer %d gets %.1f bytes of a score every 20 s, and %.1f every 10 s", k, quiet[k], busy[k])
		}
	}
}

// playMatch publishes scores with a pause before each. It returns the bytes that a viewer gets for each, without and with gzip.
// Of the latter one comes in each of the first pauses, later in it than the one before.
func playMatch(t *testing.T, pause time.Duration) (plain float64, zipped [5]float64) {
	const warm, measured = 50, 100 // scores
	heartbeats := int(pause / (15 * time.Second))
	random := rand.New(rand.NewPCG(1, 2))
	synctest.Test(t, func(t *testing.T) {
		r := newTestRelay(t, Config{})
		enter := func(header ...string) *sink {
			s, cancel, done := follow(r, "/events/match", header...)
			t.Cleanup(func() { cancel(); <-done })
			return s
		}
		uncompressed := enter()
		var viewers []*sink
		for i := range warm + measured {
			rest := pause
			if k := len(viewers); k < len(zipped) {
				late := pause * time.Duration(k) / time.Duration(len(zipped))
				time.Sleep(late)
				viewers = append(viewers, enter("Accept-Encoding", "gzip"))
				rest -= late
			}
			time.Sleep(rest)
			synctest.Wait()
			uncompressed.take()
			for k, s := range viewers {
				if n := len(s.take()); i >= warm && n != heartbeats*gzipstream.HeartbeatBytes {
					t.Fatalf("viewer %d got %d bytes in a silence of %v, not %d heartbeats", k, n, pause, heartbeats)
				}
			}
			mustPublish(t, r, "match", sse.Event{Type: "score", Data: fmt.Appendf(nil,
				`{"match":"match-42","minute":%d,"home":{"name":"Northport","goals":%d},"away":{"name":"Ashvale","goals":%d},"possession":%d,"shots":%d}`,
				i/3, i/40, i/60, 40+random.IntN(20), i/5)})
			synctest.Wait()
			size := len(uncompressed.take())
			if i >= warm {
				plain += float64(size) / measured
			}
			for k, s := range viewers {
				size := len(s.take())
				if i >= warm {
					zipped[k] += float64(size) / measured
				}
			}
		}
	})
	return plain, zipped
}

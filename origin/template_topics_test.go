package origin

import (
	"fmt"
	"testing"
	"time"
)

// Topics that exist use up nothing of the miss rate, however long ago they were read. They add nothing either.
func TestOnlyMissesCountForTheMissRate(t *testing.T) {
	topics, now := newTemplateTopics(100, 1, time.Second), time.Now()
	for _, pause := range []time.Duration{0, rememberHad / 2, 2 * rememberHad} {
		now = now.Add(pause)
		misses := 0
		for i := range 50 {
			name := fmt.Sprint("match/", i)
			if _, refused := topics.admit(name, now); refused != "" {
				t.Fatalf("after %v, %s is refused: %s", pause, name, refused)
			}
			topics.hit(name, now)
			topics.release(name, place{})
		}
		for i := range 50 {
			name := fmt.Sprint("unknown/", i)
			if _, refused := topics.admit(name, now); refused == "" {
				misses++
				topics.miss(name, 404, now)
				topics.release(name, place{})
			}
			topics.hit("match/0", now)
		}
		if misses != missBurst {
			t.Errorf("after %v, the origin is asked for %d unknown topics, want %d", pause, misses, missBurst)
		}
	}
}

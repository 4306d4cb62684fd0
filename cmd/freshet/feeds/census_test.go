package feeds

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"
)

func TestFeedStatuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o outages
		o.set(false, scope{"old", "a"}, scope{"recovered", "b"})
		time.Sleep(outageDelay)
		o.set(false, scope{"old", "c"}, scope{"new", "d"})
		o.set(true, scope{"old", "e"}, scope{"recovered", "b"})
		if got, want := o.statuses(), map[string]string{"old": "down", "new": "connecting"}; !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

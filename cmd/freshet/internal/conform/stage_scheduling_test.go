package conform

import (
	"testing"
	"testing/synctest"
	"time"
)

// An adapter that has reported for one client works, however long it takes for the next.
func TestWaitForAnAdapterThatHasReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &adapter{reports: map[string][]report{"first": nil, "second": nil}}
		reportLive := func(client string) {
			if err := a.readReport([]byte(`{"client":"` + client + `","status":"live"}`)); err != nil {
				t.Error(err)
			}
		}
		reportLive("first")
		const delay = 3 * firstReportWait
		time.AfterFunc(delay, func() { reportLive("second") })
		began := time.Now()
		a.awaitFirstReport(t.Context(), "second")
		if waited := time.Since(began); waited < delay || waited > delay+pollInterval {
			t.Errorf("waited %v for a report that came after %v", waited, delay)
		}
	})
}

package conform

import (
	"context"
	"runtime"
	"strconv"
	"time"

	"freshet/cmd/freshet/internal/rig"
)

// A busy machine can pause the adapter or the suite for seconds. So elapsed time does not prove that a
// client has had the chance to do wrong, and a message that has passed the proxy may still be unread.

// An adapter creates its clients one by one. If all scenarios began at once, the last would time out
// in that queue.
const (
	maxStarting     = 8               // scenarios whose client has not reported yet
	firstReportWait = 4 * time.Second // for an adapter that reports nothing at all
)

// awaitFirstReport waits until a client has reported, or ctx has ended. It gives up after
// firstReportWait if no other client has reported either.
func (a *adapter) awaitFirstReport(ctx context.Context, client string) {
	began := time.Now()
	for len(a.reportsOf(client)) == 0 && ctx.Err() == nil {
		if !a.hasReported.Load() && time.Since(began) > firstReportWait {
			return
		}
		time.Sleep(pollInterval)
	}
}

// maxPlays is how often a scenario is played if replayUnless keeps asking for that.
const maxPlays = 6

// replayUnless starts the scenario again with a new client, if a delay has made this play
// inconclusive. The last play continues regardless, since a client may just be slow.
func (s *stage) replayUnless(isConclusive bool) {
	if !isConclusive && s.mayReplay {
		s.needsReplay = true
		runtime.Goexit()
	}
}

// catchUp waits until the client has taken in all that the relay has sent so far. It adds a key to
// quotes and removes it again, so the client must have no filter.
func (s *stage) catchUp() {
	const key = "marker"
	isShown := func() bool { return s.latest().Topics[quotes].Values[key] != "" }
	s.put(quotes, key, "1")
	s.await("show an added key, whatever its marks", isShown)
	s.remove(quotes, key)
	s.await("drop a removed key, whatever its marks", func() bool { return !isShown() })
}

// letAdapterRun waits until another client of the adapter has shown so many updates, one by one.
func (s *stage) letAdapterRun(updates int) {
	witness := newStage(s.ctx, s.adapter, s.result, s.patience, s.abort)
	defer witness.close()
	witness.followQuote(rig.Settings{}, command{})
	for i := range updates {
		witness.put(quotes, "AAPL", strconv.Itoa(i))
		witness.shows("updates while another client waits", values{"AAPL": strconv.Itoa(i)})
	}
}

// letClientWait lets time pass for the client. That time begins once the adapter has got to earlier
// commands and messages, and the call returns once it has got to the timers that are due by the end.
func (s *stage) letClientWait(d time.Duration) {
	const updates = 2
	s.letAdapterRun(updates)
	s.pass(d)
	s.letAdapterRun(updates)
}

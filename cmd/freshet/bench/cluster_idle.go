//go:build linux

package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"freshet/cluster"
	"freshet/cmd/freshet/admin"
	"freshet/origin"
)

const (
	liveTopics   = 12 // so that some have each relay as their owner and as their standby
	liveInterval = 50 * time.Millisecond
	stallTime    = 1500 * time.Millisecond
	repairLimit  = 3 * time.Minute // then the measurement fails
)

// An idleFault befalls a relay of a cluster that holds idle topics.
type idleFault struct {
	name    string
	cause   func(context.Context, *clusterRelay) error
	isFatal bool // the relay stays away until the others have repaired all topics
}

var idleFaults = []idleFault{
	{name: "kill -9", isFatal: true, cause: func(_ context.Context, r *clusterRelay) error { return r.Kill() }},
	{name: "stall of 1.5 s", cause: func(_ context.Context, r *clusterRelay) error {
		if err := r.Pause(); err != nil {
			return err
		}
		time.Sleep(stallTime)
		return r.Resume()
	}},
	{name: "restart", cause: func(ctx context.Context, r *clusterRelay) error {
		if err := r.Stop(); err != nil {
			return err
		}
		return r.start(ctx)
	}},
}

// amongIdle causes each fault once in a cluster with so many idle topics, and prints its cost.
func (c Cluster) amongIdle(ctx context.Context, idle int, table io.Writer) error {
	rowOf := func(f idleFault) string { return fmt.Sprintf("%s with %d idle topics", f.name, idle) }
	faults := slices.DeleteFunc(slices.Clone(idleFaults), func(f idleFault) bool { return !strings.Contains(rowOf(f), c.Filter) })
	if len(faults) == 0 {
		return nil
	}
	relays, err := c.startRelays(ctx, fmt.Sprint("limits.topics=", 2*(idle+liveTopics)))
	defer killAll(relays)
	if err != nil {
		return err
	}
	if _, err := awaitCopies(ctx, relays, 0, true); err != nil {
		return err
	}
	fmt.Fprintf(c.Log, "publishing to %d topics\n", idle)
	if err := fillTopics(ctx, relays[0], idle); err != nil {
		return err
	}
	for _, f := range faults {
		fmt.Fprintln(c.Log, rowOf(f))
		pause, repair, err := f.measure(ctx, relays, idle+liveTopics)
		if err == nil && f.isFatal {
			err = relays[2].start(ctx)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", rowOf(f), err)
		}
		fmt.Fprintf(table, "%s\tpause %v, two copies again after %v\tpause <= %v\t%s\n", rowOf(f),
			pause.Round(10*time.Millisecond), repair.Round(100*time.Millisecond), pauseLimit, mark(pause <= pauseLimit))
	}
	return nil
}

// fillTopics gives each of so many topics a key.
func fillTopics(ctx context.Context, at *clusterRelay, topics int) error {
	batcher := (&origin.Publisher{Relays: []string{at.URL("plain")}}).Batcher()
	event := origin.Event{Key: "k", Data: []byte(strings.Repeat("x", 100))}
	var err error
	for i := 0; i < topics && err == nil; i++ {
		err = batcher.Send(ctx, fmt.Sprint("idle/", i), event)
	}
	return cmp.Or(err, batcher.Close(ctx))
}

// measure causes the fault at the third relay, while the others have publishers and subscribers. It returns
// the longest pause of a live topic until all is at rest again, and how long topics lacked a copy.
func (f idleFault) measure(ctx context.Context, relays []*clusterRelay, topics int) (pause, repair time.Duration, err error) {
	traffic, stop := context.WithCancel(ctx)
	var live sync.WaitGroup
	deliveries, errs := make([][]time.Time, liveTopics), make([]error, liveTopics)
	for i := range liveTopics {
		live.Go(func() { deliveries[i], errs[i] = keepLive(traffic, relays[i%2], fmt.Sprint("live/", i)) })
	}
	began, repaired, err := f.play(ctx, relays, topics)
	ended := time.Now()
	stop()
	live.Wait()
	for _, times := range deliveries {
		pause = max(pause, longestPause(times, began, ended))
	}
	return pause, repaired.Sub(began), cmp.Or(cmp.Or(errs...), err)
}

// play waits until the cluster is at rest, causes the fault, and waits again.
func (f idleFault) play(ctx context.Context, relays []*clusterRelay, topics int) (began, repaired time.Time, err error) {
	if _, err := awaitCopies(ctx, relays, topics, true); err != nil {
		return began, repaired, err
	}
	began = time.Now()
	if err := f.cause(ctx, relays[2]); err != nil {
		return began, repaired, err
	}
	if f.isFatal {
		relays = relays[:2]
	}
	repaired, err = awaitCopies(ctx, relays, topics, !f.isFatal)
	return began, repaired, err
}

// longestPause returns the longest time without a delivery between two times.
func longestPause(deliveries []time.Time, from, to time.Time) (longest time.Duration) {
	for _, at := range deliveries {
		if at.After(from) && at.Before(to) {
			longest, from = max(longest, at.Sub(from)), at
		}
	}
	return max(longest, to.Sub(from))
}

// keepLive publishes to a topic until ctx ends, and returns when its subscriber got each event.
func keepLive(ctx context.Context, at *clusterRelay, topic string) (deliveries []time.Time, err error) {
	loop, err := openLoopback(ctx, at, topic)
	if err != nil {
		return nil, err
	}
	defer loop.close()
	for {
		err := loop.deliver(ctx)
		if ctx.Err() != nil {
			return deliveries, nil
		}
		if err != nil {
			return nil, err
		}
		deliveries = append(deliveries, time.Now())
		time.Sleep(liveInterval)
	}
}

// awaitCopies waits until so many topics have had an owner and a standby among the relays for some time,
// and returns since when. With isWhole, the relays must also be ready and linked.
func awaitCopies(ctx context.Context, relays []*clusterRelay, topics int, isWhole bool) (since time.Time, err error) {
	const rest = 3 * time.Second // topics begin to move two seconds after a relay has come
	for began := time.Now(); since.IsZero() || time.Since(since) < rest; {
		err := checkCopies(ctx, relays, topics, isWhole)
		switch {
		case err != nil && time.Since(began) > repairLimit:
			return since, fmt.Errorf("after %v: %w", repairLimit, err)
		case err != nil:
			since = time.Time{}
		case since.IsZero():
			since = time.Now()
		}
		select {
		case <-ctx.Done():
			return since, ctx.Err()
		case <-time.After(250 * time.Millisecond):
		}
	}
	return since, nil
}

// checkCopies returns what awaitCopies still waits for.
func checkCopies(ctx context.Context, relays []*clusterRelay, topics int, isWhole bool) error {
	owned, standing := 0, 0
	for _, r := range relays {
		var s cluster.Status
		if err := admin.Get(ctx, r.URL("admin"), "/cluster", &s); err != nil {
			return err
		}
		if isWhole && countLinked(s) != len(relays)-1 {
			return errors.New("the relays are not all ready and linked")
		}
		if lacking := s.Topics.Unsafe + s.Topics.Lost + s.Topics.Alone; lacking > 0 {
			return fmt.Errorf("%d topics at %s lack an owner or a standby", lacking, s.Name)
		}
		owned, standing = owned+s.Topics.Owned, standing+s.Topics.Standby
	}
	if min(owned, standing) < topics {
		return fmt.Errorf("of %d topics, %d have an owner and %d a standby", topics, owned, standing)
	}
	return nil
}

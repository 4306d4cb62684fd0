// Package views derives topics from the relay's own.
//
//	source's ring --cursor--> due? --transform--> conflation --CommitBatch--> output topics
//	                 `--every few seconds--> the source's cursor log
//
// A view reads a source at the relay that owns it, so nothing has to be discovered. A delay is a
// cursor that lags: the events wait in the source's ring.
//
// Each output is published under a key that names the view, the source and the epoch of the event
// that caused it, with that event's sequence as its number. The output's owner drops the numbers
// that it has. So a successor can repeat all since the last recorded cursor, two owners need no
// fencing, and the outputs of both sides of a partition merge. The keys expire with their events.
//
// Each view has one goroutine, which commits for all its ready sources at once. An idle source has
// neither a goroutine nor a running timer.
package views

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"freshet/cluster"
	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/transform"
	"freshet/origin/sse"
	"freshet/relay/topic"
	"freshet/ringbuf"
)

// Views are all views of one relay. They stand between the cluster and the relay's topics as
// cluster.Rings, and so learn of each change of a log.
type Views struct {
	// Static after Join.
	*topic.Set
	node     *cluster.Node
	log      *slog.Logger
	maxEvent int // bytes of an output's data

	current  atomic.Pointer[[]*view]
	reloaded chan struct{} // capacity 1

	mu   sync.Mutex
	pins map[string]int // guarded by mu: by log, how many sources need it at this relay
}

// Open returns the views of c. None runs before Join and Run.
func Open(c *config.Config, log *slog.Logger) (*Views, error) {
	all := &Views{log: log, maxEvent: int(c.Limits.EventBytes), reloaded: make(chan struct{}, 1), pins: map[string]int{}}
	list, err := all.compile(c.Views)
	all.current.Store(&list)
	return all, err
}

var (
	mergeWord  = regexp.MustCompile(`\bmerge\b`)
	keyWord    = regexp.MustCompile(`(^|[^$])\bkey\b`)
	topicAsKey = regexp.MustCompile(`\bkey"?\s*:\s*\$topic\s*[,}]`)
)

func (all *Views) compile(configs []config.View) (list []*view, err error) {
	for i, c := range configs {
		v := &view{View: c, all: all, name: c.Name(), began: time.Now(), sources: map[string]*source{}, wakeup: make(chan struct{}, 1)}
		if c.Transform != "" {
			v.merges = mergeWord.MatchString(c.Transform)
			v.keyPerSource = c.Topic != "" && topicAsKey.MatchString(c.Transform) && !keyWord.MatchString(topicAsKey.ReplaceAllString(c.Transform, ""))
			if v.runner.Program, err = transform.Compile(c.Transform, "$event", "$topic", "$key", "$remove"); err != nil {
				return nil, fmt.Errorf("views[%d].transform: %w", i, err)
			}
		}
		list = append(list, v)
	}
	return list, nil
}

// Join connects the views with the cluster and the relay's topics. Call it once, before any of them
// runs, and after n.OwnershipChanged is set.
func (all *Views) Join(n *cluster.Node, topics *topic.Set) {
	all.node, all.Set, n.Rings, n.DelayOf = n, topics, all, all.delayOf
	others := n.OwnershipChanged
	n.OwnershipChanged = func(log string, owner bool, epoch uint64) {
		others(log, owner, epoch)
		for _, v := range all.list() {
			if name := sse.TopicOfLog(log); cluster.IsTopic(log) && sse.Matches(v.Match, name) {
				v.own(log, owner)
			}
		}
	}
	all.use(all.list())
}

// Reload prepares the views of another configuration, and returns a function that puts them in use.
func (all *Views) Reload(c *config.Config) (use func(), err error) {
	if slices.EqualFunc(all.list(), c.Views, func(v *view, c config.View) bool { return v.View == c }) {
		return func() {}, nil
	}
	list, err := all.compile(c.Views)
	return func() {
		for _, v := range list {
			for _, old := range all.list() {
				if old.name == v.name {
					v.began = old.began
				}
			}
		}
		all.use(list)
		all.node.RepeatOwnership()
		signal(all.reloaded)
	}, err
}

func (all *Views) list() []*view { return *all.current.Load() }

// delayOf returns the longest delay with which a log is read.
func (all *Views) delayOf(log string) (delay time.Duration) {
	for _, v := range all.list() {
		if v.Delay > delay && sse.Matches(v.Match, sse.TopicOfLog(log)) {
			delay = v.Delay
		}
	}
	return delay
}

func (all *Views) use(list []*view) {
	var derived []topic.Derivation
	for _, v := range list {
		derived = append(derived, topic.Derivation{Outputs: v.Outputs(), Match: v.Match, Prefix: v.Prefix})
	}
	all.SetDerivations(derived)
	all.current.Store(&list)
}

// Run runs the views until ctx ends.
func (all *Views) Run(ctx context.Context) {
	select {
	case <-all.node.Joined():
	case <-ctx.Done():
	}
	for ctx.Err() == nil {
		stop := make(chan struct{})
		var running sync.WaitGroup
		current := all.current.Load()
		for _, v := range *current {
			running.Go(func() { v.run(ctx, stop) })
		}
		for ctx.Err() == nil && current == all.current.Load() {
			select {
			case <-all.reloaded:
			case <-ctx.Done():
			}
		}
		close(stop)
		running.Wait()
	}
}

// LogGrew implements cluster.Rings.
func (all *Views) LogGrew(log string, ring *ringbuf.Ring, by ringbuf.Growth) {
	all.Set.LogGrew(log, ring, by)
	all.notify(log, by.Head)
}

// LogOpened implements cluster.Rings.
func (all *Views) LogOpened(log string, ring *ringbuf.Ring) {
	all.Set.LogOpened(log, ring)
	all.notify(log, 0)
}

// LogReplaced implements cluster.Rings.
func (all *Views) LogReplaced(log string, ring *ringbuf.Ring, by ringbuf.Growth, route func(ringbuf.Place) ringbuf.Route) {
	all.Set.LogReplaced(log, ring, by, route)
	all.notify(log, 0)
}

// LogMergedUpTo precedes the LogGrew of events from a lost branch.
func (all *Views) LogMergedUpTo(log string, seq uint64) {
	all.Set.LogMergedUpTo(log, seq)
	all.notify(log, 0)
}

// LogEnded implements cluster.Rings.
func (all *Views) LogEnded(log string, erased bool) {
	all.Set.LogEnded(log, erased)
	all.notify(log, 0)
}

// notify announces a log's new head, or with 0 any other change.
func (all *Views) notify(log string, head uint64) {
	for _, v := range all.list() {
		v.notify(log, head)
	}
}

// pin adds to the number of sources that need a log at this relay.
func (all *Views) pin(log string, change int) {
	all.mu.Lock()
	defer all.mu.Unlock()
	switch all.pins[log] += change; all.pins[log] {
	case 0:
		delete(all.pins, log)
		all.node.Unpin(log)
	case change:
		all.node.Pin(log)
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

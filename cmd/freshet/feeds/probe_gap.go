package feeds

import (
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"freshet/origin"
)

// A poll's origin may hand out each change only once. What it has served to a probe is then lost. So a probe
// notes the keys that it discards, and the feed's topics get a gap unless the next response lists them again.
// An unconditional gap would never end for the keys that have left a full list.
//
// That response goes to the relay that has asked for the probe, or to the one that has made it. Both keep the keys.

const (
	maxDiscarded = 256 // keys; beyond that, the first ones stand for the rest
	// discardedFor is how long after its probe a relay expects the feed. Later, the other relay has gone on.
	discardedFor = 30 * time.Second
)

// discarded has hashes of what probes have read. It travels between relays, so hashesOf must not change.
type discarded []uint64

// hashesOf has a hash for each key of a response, and for each snapshot or event without a key.
func hashesOf(outputs []origin.Output) (hashes []uint64) {
	for _, o := range outputs {
		e := o.Event
		switch {
		case o.Kind != origin.OutputItem && o.Kind != origin.OutputSnapshot:
		case e.Key != "":
			hashes = append(hashes, xxhash.Sum64String(e.Topic+"\n"+e.Key))
		default:
			hashes = append(hashes, xxhash.Sum64(fmt.Appendf(nil, "%s\n\n%s\n%s", e.Topic, e.Type, e.Data)))
		}
	}
	return hashes
}

// SettleGap is an optional method of origin.Log.
func (s *probeSink) SettleGap(response []origin.Output, _ func() error) error {
	for _, hash := range hashesOf(response) {
		if len(s.discarded) < maxDiscarded && !slices.Contains(s.discarded, hash) {
			s.discarded = append(s.discarded, hash)
		}
	}
	return nil
}

// needsGapAfterProbe reports whether a lost response must be marked. A stream gets its gap when it reconnects.
func needsGapAfterProbe(source *origin.Source, from origin.Place) bool {
	_, isPoll := source.Transport.(origin.HTTPPoll)
	if !isPoll || source.Updates == "" || from.Cursor != "" {
		return false
	}
	// After a gap, all keys' patches need a whole value first, which a poll cannot ask for.
	merges := source.Updates == origin.UpdatesMerge
	if source.Transform != nil {
		merges, _ = source.Transform.Uses()
	}
	return !merges
}

// takeDiscarded returns what a pull that begins now must find again. p has ended, or is nil.
func (p *probeRun) takeDiscarded() discarded {
	if p == nil || p.isTaken || time.Since(p.endedAt) > discardedFor {
		return nil
	}
	p.isTaken = true
	return p.result.Discarded
}

// SettleGap is an optional method of origin.Log.
func (f *steadyFeed) SettleGap(response []origin.Output, commit func() error) error {
	if len(f.discarded) == 0 {
		return nil
	}
	listed := hashesOf(response)
	isLost := func(hash uint64) bool { return !slices.Contains(listed, hash) }
	if slices.ContainsFunc(f.discarded, isLost) {
		if err := commit(); err != nil {
			return err
		}
	}
	f.discarded = nil
	return nil
}

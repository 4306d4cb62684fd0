package origin

import (
	"context"
	"hash/maphash"

	"freshet/origin/sse"
)

// A storedLog is what a topic has retained when an origin sends ids below an inherited cursor.
type storedLog struct {
	digests map[uint64]struct{}
	ids     []string // oldest first
}

// mayBeStored reports whether an earlier pull may have committed an event. It finds what the Log cannot: events of a
// topic that only other relays have, and mapped ones, whose ids from the origin only the topic's owner can compare.
func (p *pull) mayBeStored(ctx context.Context, topic string, e sse.Event) bool {
	log, isRead := p.overlap.stored[topic]
	if !isRead && p.source.Store != nil {
		log = p.readStored(ctx, topic)
		if p.overlap.stored == nil {
			p.overlap.stored = map[string]storedLog{}
		}
		p.overlap.stored[topic] = log
	}
	if _, isStored := log.digests[p.storedDigest(e)]; isStored {
		return true
	}
	// Until a partition's branches are merged, this one can lack events before the cursor. With many topics, that
	// does not show: each ends before the cursor.
	return p.scope.topic != "" && p.out.position.continuity.IsBeyondLog(e.ID, log.ids)
}

// readStored returns an empty log if it cannot read the topic's, so that the ids count as fallen back.
func (p *pull) readStored(ctx context.Context, topic string) storedLog {
	state, err := p.out.store.currentState(ctx, topic)
	if err != nil && ctx.Err() == nil { // the read may have waited for an owner that has been replaced
		state, err = p.out.store.currentState(ctx, topic)
	}
	if err != nil && ctx.Err() == nil && p.source.mayExplain("unread", "", explainEvery) {
		p.scope.log.Warn("topic not read to recognize repeats", "error", err)
	}
	if err != nil || state.Log == nil {
		return storedLog{}
	}
	log := storedLog{digests: map[uint64]struct{}{}}
	for e := range state.Log {
		log.digests[p.storedDigest(e)] = struct{}{}
		log.ids = append(log.ids, e.ID)
	}
	return log
}

func (p *pull) storedDigest(e sse.Event) uint64 {
	if p.source.maps() {
		e.ID = ""
	}
	return maphash.Comparable(p.repeats.seed, [...]string{e.ID, e.Type, e.Key, string(e.Data)})
}

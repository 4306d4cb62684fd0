package relay

import (
	"context"
	"net/http"
	"sync/atomic"

	"freshet/origin/batch"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// checkListed refuses an item that cannot be part of a state.
func checkListed(it *batch.Item) *Problem {
	switch {
	case it.End:
		return badField("end", "a snapshot cannot end a topic: send that in a batch of its own")
	case it.Event.Key == "":
		return badField("key", "key is missing: with snapshot=true every item needs one")
	}
	return nil
}

// commitSnapshot makes the items the whole state of their topics. The receipt has a result for each topic.
func (b *pendingBatch) commitSnapshot(ctx context.Context) (batchReceipt, *Problem) {
	logs, key := b.relay.logs.snapshots, ""
	if logs == nil {
		return batchReceipt{}, newProblem(http.StatusNotImplemented, "this relay's logs take no snapshots")
	}
	if len(b.topics) == 0 {
		b.warnOfEmptySnapshot()
	}
	if b.key != "" {
		key = byKey + b.key + "\nsnapshot" // see retryKey
	}
	entries, firstItems := make([][]ringbuf.Entry, len(b.topics)), make([]int, len(b.topics))
	for _, e := range b.events {
		if entries[e.topic] = append(entries[e.topic], b.entries[e.item]); e.ordinal == 0 {
			firstItems[e.topic] = e.item + 1
		}
	}
	results, errs := make([]batchResult, len(b.topics)), make([]error, len(b.topics))
	var unavailable atomic.Pointer[error] // after that, the topics that have not begun would only time out in turn
	b.eachTopic(func(i int) {
		result := &results[i]
		if err := unavailable.Load(); err != nil {
			errs[i] = *err
			return
		}
		result.ID, result.Count, errs[i] = logs.CommitSnapshot(ctx, sse.LogName(b.topics[i].name), key, entries[i])
		if errs[i] != nil && asProblem(errs[i]).Status >= 500 {
			unavailable.Store(&errs[i])
		}
	})

	receipt, outcomes := batchReceipt{Results: results}, b.newOutcomes()
	for i, t := range b.topics {
		results[i].Topic = t.name
		receipt.Count += results[i].Count
		outcomes.add(firstItems[i], results[i], errs[i], key)
	}
	if len(outcomes.Failed) > 0 {
		return batchReceipt{}, outcomes.problem("topics")
	}
	return receipt, nil
}

// warnOfEmptySnapshot logs a snapshot that names no topic. Its publisher probably meant to empty one.
func (b *pendingBatch) warnOfEmptySnapshot() {
	b.relay.emptySnapshots.Do(func() {
		b.relay.config.Log.Warn("snapshot had no items, so it named no topic and removed no key", "address", b.who.client,
			"advice", "to empty a topic, send one item with that topic, any key, and remove: true")
	})
}

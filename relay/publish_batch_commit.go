package relay

import (
	"context"
	"fmt"
	"sync"

	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A batchReceipt is the response to a batch that was committed.
type batchReceipt struct {
	Count     int           `json:"count"`
	Results   []batchResult `json:"results,omitzero"`
	Duplicate bool          `json:"duplicate,omitempty"`
}

type batchResult struct {
	Item  int    `json:"item,omitempty"` // only in a partialBatch
	Topic string `json:"topic"`
	ID    string `json:"id,omitempty"`    // "" = the topic was ended without an event, or a snapshot changed nothing
	Count int    `json:"count,omitempty"` // of a snapshot: the events that it took

	Outdated bool `json:"outdated,omitempty"` // the event was dropped for its version
}

// A partialBatch extends the Problem about a batch that failed during its commit.
type partialBatch struct {
	Results []batchResult  `json:"results"`
	Failed  []batchFailure `json:"failed"`

	relay *Relay
	cause *Problem // the first failure that a retry can mend, else the first
}

type batchFailure struct {
	Item   int    `json:"item"`
	Topic  string `json:"topic"`
	Status int    `json:"status"`
}

// commit commits all items, if the publisher still may publish.
func (b *pendingBatch) commit(ctx context.Context) (batchReceipt, *Problem) {
	if problem := checkGrant(b.token.Grant); problem != nil {
		return batchReceipt{}, problem
	}
	if b.snapshot {
		return b.commitSnapshot(ctx)
	}
	submissions := b.groupByTopic()
	if logs := b.relay.logs.batches; logs != nil {
		logs.CommitBatch(ctx, submissions)
	} else {
		b.commitSingly(ctx, submissions)
	}
	receipt := batchReceipt{len(b.events), make([]batchResult, len(b.events)), len(b.events) > 0}
	for i, e := range b.events {
		t := &b.topics[e.topic]
		s := &submissions[t.start+e.ordinal]
		if s.Err != nil {
			return batchReceipt{}, b.explainFailure(submissions)
		}
		receipt.Results[i] = batchResult{Topic: t.name, ID: s.ID, Outdated: s.Outdated}
		receipt.Duplicate = receipt.Duplicate && !s.Fresh
	}
	return receipt, nil
}

func (b *pendingBatch) groupByTopic() []ringbuf.Submission {
	for i := 1; i < len(b.topics); i++ {
		b.topics[i].start = b.topics[i-1].start + b.topics[i-1].events
	}
	submissions := make([]ringbuf.Submission, len(b.events))
	for _, e := range b.events {
		t := &b.topics[e.topic]
		s := &submissions[t.start+e.ordinal]
		s.Log, s.Entry = sse.LogName(t.name), b.entries[e.item]
		s.Key, s.Number = b.retryKey(t, e.ordinal, s.Entry.ID)
	}
	return submissions
}

// commitSingly is CommitBatch for Logs that lack it. A topic stops at its first failure.
func (b *pendingBatch) commitSingly(ctx context.Context, submissions []ringbuf.Submission) {
	logs := b.relay.config.Logs
	b.eachTopic(func(topic int) {
		var err error
		for i := range b.topics[topic].events {
			s, fresh := &submissions[b.topics[topic].start+i], 1
			switch {
			case err != nil:
			case s.Entry.Body == nil:
				err = logs.End(ctx, s.Log)
				if i > 0 { // End does not tell a repetition, the events before it do
					fresh = 0
				}
			default:
				s.ID, _, fresh, err = logs.Commit(ctx, s.Log, s.Key, s.Number, []ringbuf.Entry{s.Entry})
			}
			s.Fresh, s.Err = fresh > 0, err
		}
	})
}

// eachTopic calls do with the index of each topic, for many at once.
func (b *pendingBatch) eachTopic(do func(i int)) {
	const topicsAtOnce = 256
	slots := make(chan struct{}, topicsAtOnce)
	var all sync.WaitGroup
	for i := range b.topics {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			do(i)
		})
	}
	all.Wait()
}

func (b *pendingBatch) explainFailure(submissions []ringbuf.Submission) *Problem {
	outcomes := b.newOutcomes()
	for _, e := range b.events {
		t := &b.topics[e.topic]
		s := &submissions[t.start+e.ordinal]
		outcomes.add(e.item+1, batchResult{Topic: t.name, ID: s.ID, Outdated: s.Outdated}, s.Err, s.Key)
	}
	return outcomes.problem("events")
}

func (b *pendingBatch) newOutcomes() *partialBatch {
	return &partialBatch{Results: []batchResult{}, relay: b.relay}
}

// add notes the outcome of an item for one topic. key is the one under which it was committed.
func (p *partialBatch) add(item int, result batchResult, err error, key string) {
	if result.Item = item; err == nil {
		p.Results = append(p.Results, result)
		return
	}
	code := asProblem(err).Status
	p.Failed = append(p.Failed, batchFailure{item, result.Topic, code})
	if p.cause == nil || p.cause.Status < 500 && code >= 500 {
		p.cause = asProblem(p.relay.explain(err, key)).aboutItem(item, result.Topic)
	}
}

// problem returns the cause with all outcomes, which are those of events or of topics.
func (p *partialBatch) problem(of string) *Problem {
	p.cause.Detail += fmt.Sprintf(" (%d of %d %s are committed)", len(p.Results), len(p.Results)+len(p.Failed), of)
	p.cause.Count, p.cause.partial = uint64(len(p.Results)), p
	return p.cause
}

func (r *batchReceipt) outcome() posted {
	if r.Duplicate {
		return postedDuplicate
	}
	return postedCommitted
}

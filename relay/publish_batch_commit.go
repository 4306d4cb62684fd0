package relay

import (
	"context"
	"fmt"
	"sync"

	"freshet/origin/sse"
	"freshet/ringbuf"
)

// batchLogs is implemented by Logs that commit to many topics at once.
type batchLogs interface {
	// CommitBatch sets the outcome of each submission. Those of one log are adjacent and in order.
	// It may keep the bodies.
	CommitBatch(ctx context.Context, batch []ringbuf.Submission)
}

// A batchReceipt is the response to a batch that was committed.
type batchReceipt struct {
	Count     int           `json:"count"`
	Results   []batchResult `json:"results,omitzero"`
	Duplicate bool          `json:"duplicate,omitempty"`
}

type batchResult struct {
	Item  int    `json:"item,omitempty"` // only in a partialBatch
	Topic string `json:"topic"`
	ID    string `json:"id,omitempty"` // "" = the topic was ended without an event
}

// A partialBatch extends the Problem about a batch that failed during its commit.
type partialBatch struct {
	Results []batchResult  `json:"results"`
	Failed  []batchFailure `json:"failed"`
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
	submissions := b.groupByTopic()
	if logs, ok := b.relay.config.Logs.(batchLogs); ok {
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
		receipt.Results[i] = batchResult{Topic: t.name, ID: s.ID}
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
	const topicsAtOnce = 256
	logs, slots := b.relay.config.Logs, make(chan struct{}, topicsAtOnce)
	var all sync.WaitGroup
	for _, t := range b.topics {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			var err error
			for i := range t.events {
				s, fresh := &submissions[t.start+i], 1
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
	all.Wait()
}

// explainFailure returns the Problem of the first event that a retry can still commit, else of the
// first that failed, with the outcomes of all.
func (b *pendingBatch) explainFailure(submissions []ringbuf.Submission) *Problem {
	var problem *Problem
	partial := &partialBatch{Results: []batchResult{}}
	for _, e := range b.events {
		t := &b.topics[e.topic]
		s := &submissions[t.start+e.ordinal]
		if s.Err == nil {
			partial.Results = append(partial.Results, batchResult{e.item + 1, t.name, s.ID})
			continue
		}
		code := asProblem(s.Err).Status
		partial.Failed = append(partial.Failed, batchFailure{e.item + 1, t.name, code})
		if problem == nil || problem.Status < 500 && code >= 500 {
			problem = asProblem(b.relay.explain(s.Err, s.Key)).aboutItem(e.item+1, t.name)
		}
	}
	problem.Detail += fmt.Sprintf(" (%d of %d events are committed)", len(partial.Results), len(b.events))
	problem.Count, problem.partial = uint64(len(partial.Results)), partial
	return problem
}

func (r *batchReceipt) outcome() posted {
	if r.Duplicate {
		return postedDuplicate
	}
	return postedCommitted
}

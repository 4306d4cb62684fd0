package topic

import (
	"runtime"
	"slices"
	"sync"
	"time"

	"freshet/relay/internal/spread"
)

// renewalBatch is how many proofs a step renews instead of spread.Step, if the renewal is urgent or late. Each
// step asks Config.Logs, and on a busy relay the wait for that takes longer than the work.
const renewalBatch = 512

// A renewal is one pass over the topics that have proofs. Its streams are woken after each step.
type renewal struct {
	early    bool // proofs that are not due are renewed too, and without pauses
	schedule spread.Schedule

	mu      sync.Mutex
	left    []*topic
	renewed int       // includes all topics of the steps that are under way
	next    time.Time // the earliest review of the topics so far
}

// renewInSteps renews the proofs that are due, or all if early is set. It returns their next review.
func renewInSteps(topics []*topic, early bool) time.Time {
	r := &renewal{early: early, schedule: spread.Begin(len(topics)), left: topics}
	var workers sync.WaitGroup
	for range min(len(topics)/renewalBatch, runtime.GOMAXPROCS(0)/2-1) { // the other processors are for the streams
		workers.Go(r.work)
	}
	r.work()
	workers.Wait()
	return r.next
}

func (r *renewal) work() {
	for batch := r.take(); len(batch) > 0; batch = r.take() {
		renewed, next := renewProofs(batch, r.early)
		r.mu.Lock()
		r.renewed -= len(batch) - renewed
		r.next = sooner(r.next, next)
		r.mu.Unlock()
	}
}

// take waits for the next step, and returns its topics. Only renewals earn a pause: most ticks of a mirror
// find few proofs due.
func (r *renewal) take() []*topic {
	r.mu.Lock()
	hurries := r.early || r.schedule.IsLate(r.renewed)
	size := spread.Step
	if hurries {
		size = renewalBatch
	}
	batch := r.left[:min(size, len(r.left))]
	r.left = r.left[len(batch):]
	renewed := r.renewed
	r.renewed += len(batch)
	r.mu.Unlock()
	if !hurries && len(batch) > 0 {
		r.schedule.Pause(renewed)
	}
	return batch
}

// sooner returns the earlier of two times; zero = never.
func sooner(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// renewProofs renews the proofs of a batch that are due, or all if early is set, with one time and one
// question to Config.Logs. It returns how many those were, and the batch's next review.
func renewProofs(batch []*topic, early bool) (renewed int, next time.Time) {
	now := newStamp(time.Now())
	due := slices.DeleteFunc(slices.Clone(batch), func(t *topic) bool {
		p := t.audience.proof.Load()
		if p == nil {
			return true
		}
		canWait := !p.behind && now.at.Before(p.due)
		return canWait && !early
	})
	changes := make([]proofChange, len(due))
	for i, logsVouch := range askVoucher(due) {
		changes[i] = due[i].renewProof(now, due[i].vouchesGiven(logsVouch), early)
	}
	// Only now, so that a stream of several topics finds all their proofs.
	for i, t := range due {
		t.announceProof(changes[i])
	}
	for _, t := range batch {
		next = sooner(next, t.nextReview())
	}
	return len(due), next
}

// askVoucher returns for each topic whether Config.Logs vouches for its log.
func askVoucher(topics []*topic) []bool {
	if len(topics) == 0 {
		return nil
	}
	logs := make([]string, len(topics))
	for i, t := range topics {
		logs[i] = t.logName()
	}
	voucher := topics[0].set.logs.voucher
	if each, ok := voucher.(batchVouchingLogs); ok {
		return each.VouchesEach(logs)
	}
	verdicts := make([]bool, len(logs))
	for i, log := range logs {
		verdicts[i] = voucher == nil || voucher.Vouches(log)
	}
	return verdicts
}

type batchVouchingLogs interface {
	// VouchesEach is vouchingLogs.Vouches for each log, and waits for the lock only once.
	VouchesEach(logs []string) []bool
}

package audience

import (
	"context"
	"crypto/rand"
	"maps"
	"net/netip"
	"slices"
	"time"

	"freshet/relay/clients"
	"freshet/relay/internal/interest"
)

// A relay cannot dial its mirrors. So they send their answers as requests, and each response has the
// next questions.

// A MirrorReport is the request of a mirror.
type MirrorReport struct {
	Mirror  string                     `json:"mirror"`            // random, for the life of its process
	Answers map[string]interest.Report `json:"answers,omitempty"` // by the ids of the last questions
}

// MirrorQuestions is the response to a MirrorReport. Its keys are the ids of the upstream's scopes.
type MirrorQuestions map[string]KeyQuestion

const (
	reportBytes = 512 << 10       // about the most that the answers of one report take together
	keepAlive   = 2 * time.Second // between two reports without a change
	reportGap   = 20 * time.Millisecond
)

// Counting reports whether any keys are counted here.
func (k *Keys) Counting() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.locals) > 0
}

// TakeReport counts a mirror's keys. mayRead reports whether the mirror may read all keys of a topic.
// It learns nothing about other topics, and its keys do not count for them.
func (k *Keys) TakeReport(from netip.Addr, report MirrorReport, mayRead func(topic string) bool) MirrorQuestions {
	k.mu.Lock()
	locals := slices.Collect(maps.Values(k.locals))
	k.mu.Unlock()
	questions := MirrorQuestions{}
	for _, l := range locals {
		q := KeyQuestion{Scope: l.scope}
		q.Scope.Topics = slices.DeleteFunc(slices.Clone(l.scope.Topics), func(topic string) bool { return !mayRead(topic) })
		if len(q.Scope.Topics) == 0 {
			continue
		}
		listed := clients.Proxies(l.scope.Mirrors).Has(from)
		if !listed {
			q.Scope.Mirrors = nil
		}
		if answer, ok := report.Answers[l.id]; ok {
			q.After = l.table.Report(interest.Reporter{ID: report.Mirror, Addr: from, Listed: listed}, answer)
		}
		questions[l.id] = q
	}
	return questions
}

// ReportTo reports this mirror's keys with send until ctx ends. invited must fire when the upstream has
// new questions. While it has none, nothing is sent.
func (k *Keys) ReportTo(ctx context.Context, invited <-chan struct{}, send func(context.Context, MirrorReport) (MirrorQuestions, error)) {
	id := rand.Text()
	var questions MirrorQuestions
	var sent time.Time
	due := false // a report must be sent, even without a change
	tick := time.NewTicker(every)
	defer tick.Stop()
	for again := false; ctx.Err() == nil; {
		if !again {
			select {
			case <-ctx.Done():
				return
			case <-invited:
				due = true
			case <-k.newKeys:
			case <-tick.C:
			}
		}
		again = false
		report, changed, more := k.report(id, questions)
		isStale := len(questions) > 0 && time.Since(sent) > keepAlive-every/2
		if !due && !changed && !isStale {
			continue
		}
		sent = time.Now()
		next, err := send(ctx, report)
		due = err != nil
		if err != nil {
			sleep(ctx, every/2)
			continue
		}
		for scopeID, q := range next {
			answer, answered := report.Answers[scopeID]
			accepted := answered && q.After == answer.Next
			wasForgotten := answered && answer.After != "" && !accepted
			again = again || !answered || wasForgotten || accepted && more
		}
		questions = next
		sleep(ctx, reportGap)
	}
}

// report answers the questions of an upstream. more says that some answers did not fit.
func (k *Keys) report(id string, questions MirrorQuestions) (report MirrorReport, changed, more bool) {
	report = MirrorReport{Mirror: id, Answers: map[string]interest.Report{}}
	for scopeID, q := range questions {
		q.From = ""
		answer, _ := k.answer(q, reportBytes/len(questions)) // a scope that cannot be counted has no keys
		report.Answers[scopeID] = answer.Report
		changed = changed || len(answer.Counts) > 0
		more = more || answer.More
	}
	return report, changed, more
}

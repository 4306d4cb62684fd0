package feeds

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"time"

	"freshet/cluster"
	"freshet/origin"
	"freshet/relay"
	"freshet/relay/clients"
)

const (
	// answerPatience is after how long a topic without a pull is marked. Subscribers stop waiting after five
	// seconds, and what they get then must not pass for the origin's state.
	answerPatience = 3 * time.Second
	// templateRemoved takes the place of an owner's answer when a reload removes the template here.
	templateRemoved = -1
)

// Pulls implements topic.Upstream.
func (ts *templates) Pulls(topic string) bool { return ts.template(topic) != nil }

// Follow implements topic.Upstream. It asks the topic's owner to pull the topic, and waits for the answer. The pull
// counts for the client whose subscription caused it. If the origin refuses the topic, the pull counts for another
// MissFor, so that one client cannot use up MissRate. The same is true if the client does not wait for the answer.
func (ts *templates) Follow(ctx context.Context, topic string, client netip.Addr, lastEventID string, opened func()) error {
	source := ts.template(topic)
	if source == nil {
		return nil
	}
	if err := checkUpgraded(ts.feeds.node, topic); err != nil {
		return err
	}
	share := ts.shareOf(source)
	who, err := share.Take(client)
	if err != nil {
		p := overLimit("limits.address_share", share.Each(), "one address may have no more than %d topics pulled by feed %s", share.Each(), source.Name)
		p.Prefix = source.Prefix
		return p
	}
	answered := false
	err = ts.want(ctx, source, topic, lastEventID, func() {
		answered = true
		opened()
	})
	left := err == nil && !answered && ctx.Err() != nil
	if _, refused := errors.AsType[*origin.StatusError](err); left || refused && ts.noteRefusal(topic, source.MissFor) {
		time.AfterFunc(source.MissFor, func() { share.Give(who) })
	} else {
		share.Give(who)
	}
	return err
}

// noteRefusal remembers for a while that the origin has refused a topic. It returns false if that is known: then the origin was not asked again.
func (ts *templates) noteRefusal(topic string, missFor time.Duration) bool {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.refused[topic] {
		return false
	}
	ts.refused[topic] = true
	time.AfterFunc(missFor, func() {
		ts.mu.Lock()
		defer ts.mu.Unlock()
		delete(ts.refused, topic)
	})
	return true
}

// shareOf returns the Quota of a source's topics.
func (ts *templates) shareOf(source *origin.Source) *clients.Quota {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	share := ts.shares[source]
	if share == nil {
		share = clients.NewShares(source.MaxPulls, cmp.Or(ts.share, clients.DefaultShare))
		ts.shares[source] = share
	}
	return share
}

// setShare changes the share of each client. Topics that are pulled already do not count towards the new one.
func (ts *templates) setShare(share float64) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if share != ts.share {
		ts.share = share
		clear(ts.shares)
	}
}

// want makes the topic's owner pull it until ctx ends.
func (ts *templates) want(ctx context.Context, source *origin.Source, topic, lastEventID string, opened func()) error {
	answers := make(chan int, 1)
	ts.mu.Lock()
	ts.answers[topic], ts.viewing.since[topic] = answers, time.Now()
	ts.mu.Unlock()
	defer func() {
		ts.mu.Lock()
		defer ts.mu.Unlock()
		delete(ts.answers, topic)
		delete(ts.viewing.since, topic)
	}()
	ts.node.Want(topic, lastEventID)
	defer ts.node.Unwant(topic)
	const reporter = "template"
	const subscriberWait = 4900 * time.Millisecond // their five seconds start just before this call
	var again <-chan time.Time
	began, overdue := time.Now(), time.After(answerPatience)
	defer ts.logs.SourceUp(reporter, topic)
	for open := false; ; {
		select {
		case <-overdue:
			ts.logs.SourceDown(reporter, topic, began)
		case <-again:
			ts.node.Unwant(topic)
			ts.node.Want(topic, lastEventID)
		case <-ctx.Done():
			return nil
		case status := <-answers:
			switch {
			case status == cluster.SourceOpen:
				if source.EventTimeout > 0 { // a relay that has just joined has missed the report of a mark
					ts.feeds.awaitOutagesResumed(ctx)
				}
				open, overdue, again = true, nil, nil
				ts.logs.SourceUp(reporter, topic)
				opened()
			case status == cluster.SourceNone && ts.Pulls(topic):
				// The owner lacks the template. The cluster repeats the Want, so SourceOpen follows once it has it.
				if overdue == nil {
					began, overdue = time.Now(), time.After(answerPatience)
				}
			case status == cluster.SourceNone, status == templateRemoved && overdue != nil: // nobody pulls it
				return nil
			case open: // the subscribers read the log, which also tells them of an end
			case status != http.StatusNoContent && time.Since(began) >= subscriberWait:
				// Subscribers already have a 200, so they cannot get the error. Keep the topic down, and retry.
				again = time.After(max(source.MissFor, time.Second))
			case status == cluster.SourceFull:
				return overLimit("feeds.max_pulls", source.MaxPulls, "feed %s pulls %d topics already, and all have subscribers", source.Name, source.MaxPulls)
			case status == cluster.SourceRate:
				return overLimit("feeds.miss_rate", source.MissRate, "feed %s was asked for too many topics that its origin does not have", source.Name)
			default:
				return &origin.StatusError{Status: status}
			}
		}
	}
}

// Sourced implements cluster.Sources.
func (ts *templates) Sourced(topic string, status int) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	answers := ts.answers[topic]
	if answers == nil {
		return
	}
	select {
	case <-answers: // drop an older answer that was not read
	default:
	}
	answers <- status
}

// overLimit returns an error that tells subscribers which limit was reached.
func overLimit(limit string, most int, format string, args ...any) *relay.Problem {
	return &relay.Problem{
		Title: http.StatusText(http.StatusServiceUnavailable), Status: http.StatusServiceUnavailable,
		Detail: fmt.Sprintf(format, args...), Limit: limit, Max: int64(most),
	}
}

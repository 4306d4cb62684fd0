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

// Pulls implements topic.Upstream.
func (d *demand) Pulls(topic string) bool { return d.template(topic) != nil }

// Follow implements topic.Upstream. It asks the topic's owner to pull the topic, and waits for the answer. The pull
// counts for the client whose subscription caused it. If the origin refuses the topic, the pull counts for another
// MissFor, so that one client cannot use up MissRate. The same is true if the client does not wait for the answer.
func (d *demand) Follow(ctx context.Context, topic string, client netip.Addr, lastEventID string, opened func()) error {
	source := d.template(topic)
	if source == nil {
		return nil
	}
	if err := checkUpgraded(d.feeds.node, topic); err != nil {
		return err
	}
	share := d.shareOf(source)
	who, err := share.Take(client)
	if err != nil {
		p := overLimit("limits.address_share", share.Each(), "one address may have no more than %d topics pulled by feed %s", share.Each(), source.Name)
		p.Prefix = source.Prefix
		return p
	}
	answered := false
	err = d.want(ctx, source, topic, lastEventID, func() {
		answered = true
		opened()
	})
	left := err == nil && !answered && ctx.Err() != nil
	if _, refused := errors.AsType[*origin.StatusError](err); left || refused && d.noteRefusal(topic, source.MissFor) {
		time.AfterFunc(source.MissFor, func() { share.Give(who) })
	} else {
		share.Give(who)
	}
	return err
}

// noteRefusal remembers for a while that the origin has refused a topic. It returns false if that is known: then the origin was not asked again.
func (d *demand) noteRefusal(topic string, missFor time.Duration) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.refused[topic] {
		return false
	}
	d.refused[topic] = true
	time.AfterFunc(missFor, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.refused, topic)
	})
	return true
}

// shareOf returns the Quota of a source's topics.
func (d *demand) shareOf(source *origin.Source) *clients.Quota {
	d.mu.Lock()
	defer d.mu.Unlock()
	share := d.shares[source]
	if share == nil {
		share = clients.NewShares(source.MaxPulls, cmp.Or(d.share, clients.DefaultShare))
		d.shares[source] = share
	}
	return share
}

// setShare changes the share of each client. Topics that are pulled already do not count towards the new one.
func (d *demand) setShare(share float64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if share != d.share {
		d.share = share
		clear(d.shares)
	}
}

// want makes the topic's owner pull it until ctx ends.
func (d *demand) want(ctx context.Context, source *origin.Source, topic, lastEventID string, opened func()) error {
	answers := make(chan int, 1)
	d.mu.Lock()
	d.answers[topic], d.viewing.since[topic] = answers, time.Now()
	d.mu.Unlock()
	defer func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.answers, topic)
		delete(d.viewing.since, topic)
	}()
	d.node.Want(topic, lastEventID)
	defer d.node.Unwant(topic)
	// Subscribers stop waiting after five seconds. What they get then must not pass for the origin's state.
	const reporter, patience = "template", 3 * time.Second
	const subscriberWait = 4900 * time.Millisecond // their five seconds start just before this call
	var again <-chan time.Time
	began, overdue := time.Now(), time.After(patience)
	defer d.logs.SourceUp(reporter, topic)
	for open := false; ; {
		select {
		case <-overdue:
			d.logs.SourceDown(reporter, topic, began)
		case <-again:
			d.node.Unwant(topic)
			d.node.Want(topic, lastEventID)
		case <-ctx.Done():
			return nil
		case status := <-answers:
			switch {
			case status == cluster.SourceOpen:
				if source.EventTimeout > 0 { // a relay that has just joined has missed the report of a mark
					d.feeds.awaitOutagesResumed(ctx)
				}
				open, overdue, again = true, nil, nil
				d.logs.SourceUp(reporter, topic)
				opened()
			case open: // the subscribers read the log, which also tells them of an end
			case status == cluster.SourceNone:
				return nil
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
func (d *demand) Sourced(topic string, status int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	answers := d.answers[topic]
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

package origin

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"
)

// readPoll is reader.read for a poll with a KeyPlan.
func (p *pull) readPoll(ctx, connection context.Context) (result read) {
	r := p.conn.reader
	if poll, ok := r.Reader.(*poller); ok && poll.returned {
		if err := p.awaitPoll(ctx, connection, poll); err != nil {
			return failedRead(err, r.readerState)
		}
	}
	p.call(ctx, func(*caller) { result = r.read(connection) })
	if result.err == nil {
		p.keys.poll.Accepted()
	}
	return result
}

// awaitPoll waits until a poll is due, and gives the caller its keys. poll is nil before the first of a
// connection.
func (p *pull) awaitPoll(ctx, connection context.Context, poll *poller) error {
	for {
		if err := p.followPlan(ctx); err != nil {
			return err
		}
		var keys []string
		lookAt := p.caller.advised
		if !time.Now().Before(lookAt) {
			keys, lookAt = p.keys.poll.NextPoll(time.Now())
		}
		if len(keys) > 0 {
			if poll != nil {
				poll.due = time.Now()
			}
			if poll != nil && !slices.Equal(keys, p.caller.keys) {
				poll.response, poll.tag = nil, "" // a 204 must not bring back the values of other keys
			}
			p.caller.keys = keys
			return nil
		}
		p.scope.lag.rest()
		if p.keys.await(connection, nil, lookAt) {
			return context.Cause(connection)
		}
	}
}

// blameKeys reports whether a poll may have been refused for some of its keys. The next one then lacks
// them, and the feed is down only if no others are served.
func (p *pull) blameKeys(err error) bool {
	refusal, ok := errors.AsType[*StatusError](err)
	if !ok || p.keys == nil || p.source.can.Poll == 0 {
		return false
	}
	if status := refusal.Status; status/100 != 4 || status == http.StatusUnauthorized || status == http.StatusTooManyRequests {
		return false
	}
	suspects := p.keys.poll.Refused(time.Now())
	if len(suspects) == 0 {
		return false
	}
	if p.source.mayExplain("keys refused", "", explainEvery) {
		p.scope.log.Warn("poll refused: the keys that may be the reason are left out, and tried in smaller groups",
			"keys", len(suspects), "first", suspects[0], "error", p.source.Describe(err))
	}
	if !p.keys.poll.IsWorking() { // the URL or the credentials may be wrong
		p.nextURL, _, _ = p.scope.health.Ended(err)
	}
	return true
}

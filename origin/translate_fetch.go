package origin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"freshet/origin/sse"
)

// A Transform may request URLs while it interprets a message. The pull waits for them,
// so later messages wait in its queue. The provider's message chooses the URL, hence the limits.
const (
	fetchBurst   = 100              // for all pulls of a feed
	fetchRate    = 50               // per second, after the burst
	fetchTimeout = 10 * time.Second // for one; or the idle timeout, if that is shorter
)

// Fetches have their own measure of lateness, which also covers what the origin replays. The backlog is the time
// that a pull has spent on fetches, less a multiple of the time that it has been idle since.
const (
	backlogRelief   = 10               // that multiple
	lateBacklog     = 3 * time.Second  // beyond it the feed counts as down, until there is no backlog
	replayedBacklog = 5 * time.Second  // the least that is assumed at the first fetch after a resume
	maxFetchBacklog = 20 * time.Second // beyond it the waiting messages are dropped
)

var errFetchBacklog = fmt.Errorf("messages have waited for fetches for more than %v", maxFetchBacklog)

// skippedStatuses say that a fetch was for something that does not exist. With a KeyPlan, any viewer can
// cause that, so it must not end the connection.
var skippedStatuses = []int{http.StatusBadRequest, http.StatusNotFound, http.StatusGone, http.StatusUnprocessableEntity}

type skippedError struct{ error }

// Skipped is for a fetchingInterpreter.
func (skippedError) Skipped() {}

// fetches is what a pull knows about its fetches.
type fetches struct {
	backlog   time.Duration
	replaying bool // the connection has resumed, and has not fetched yet

	abandoned uint64 // the digest of the last message with a place whose fetch has failed; 0 = none
}

// A failedFetch ends its message and the connection.
type failedFetch struct {
	err           error  // nil = no fetch has failed
	isInterrupted bool   // the failure is the relay's own, so the message is not lost
	digest        uint64 // of the message, if that has a place; otherwise 0
}

// begin is called for each connection or poll. replays says that it continues where the last one ended.
func (f *fetches) begin(replays bool) {
	f.replaying = replays
	if !replays {
		f.backlog = 0
	}
}

// waitedFor counts time in which the pull had nothing to do.
func (f *fetches) waitedFor(d time.Duration) { f.backlog = max(f.backlog-backlogRelief*d, 0) }

// catchUpTime returns how long the pull must wait for messages to have no backlog.
func (f *fetches) catchUpTime() time.Duration { return f.backlog / backlogRelief }

// noteAbandoned is called once the loss of a message is reported. Until then, a replay of it must not be skipped.
func (f *fetches) noteAbandoned(digest uint64) { f.abandoned = cmp.Or(digest, f.abandoned) }

// fetch returns the body of a URL for the current message.
func (tr *translator) fetch(ctx context.Context, link string) ([]byte, error) {
	f := &tr.conn.message.failedFetch
	target, own, err := tr.source.fetchTarget(tr.conn.url, tr.scope.urls, link)
	if err != nil {
		return nil, fmt.Errorf("fetch: %w", err)
	}
	if err := tr.commits.flush(ctx); err != nil { // earlier messages need not wait
		f.err, f.isInterrupted = err, true
		return nil, err
	}
	var body []byte
	if recording := tr.conn.reader.recording; recording != nil {
		body, err = recording.Fetched(ctx)
	} else {
		body, err = tr.fetchInTime(ctx, target, own)
	}
	if tr.keys != nil && slices.Contains(skippedStatuses, statusOf(err)) {
		if tr.source.mayExplain("fetch skipped", "", explainEvery) {
			tr.scope.log.Warn("fetch skipped", "url", tr.source.redact(link), "error", tr.source.Describe(err))
		}
		return nil, skippedError{&sideError{"fetch", err}}
	}
	tr.conn.message.fetchRoom -= len(body)
	if err == nil && tr.conn.message.fetchRoom < 0 {
		err = fmt.Errorf("the responses for one message are larger than max_message (%d bytes)", tr.source.MaxMessage)
	}
	if err != nil {
		f.err, f.isInterrupted = &sideError{"fetch", err}, ctx.Err() != nil
		return nil, f.err
	}
	body = trimBody(body)
	if observe := tr.source.Observe; observe != nil {
		observe(sse.Event{Type: "fetch", Data: body})
	}
	return body, nil
}

// fetchTarget resolves a link against the URL of the connection, and checks that the feed may request it. own says
// that it leads to one of the feed's URLs' servers, which gets its credentials.
func (s *Source) fetchTarget(from string, urls []string, link string) (target string, own bool, err error) {
	base := asHTTP(from)
	if base == nil {
		return "", false, errors.New("it is for HTTP and WebSocket feeds only")
	}
	to, err := base.Parse(link)
	hasHost := err == nil && to.Hostname() != ""
	isHTTP := err == nil && (to.Scheme == "http" || to.Scheme == "https")
	if link == "" || !hasHost || !isHTTP {
		return "", false, errors.New("the URL must be relative, or http(s)://HOST/PATH")
	}
	to.User, to.Fragment = nil, ""
	for _, address := range slices.Concat([]string{from}, urls) {
		if server := asHTTP(address); server != nil && originOf(server) == originOf(to) {
			to.User = server.User
			return to.String(), true, nil
		}
	}
	switch {
	case !slices.ContainsFunc(s.Redirects, func(host string) bool { return hostMatches(host, to) }):
		return "", false, fmt.Errorf("the URL leads to %s; a feed fetches only from %s, and from the hosts in redirects", originOf(to), originOf(base))
	case base.Scheme == "https" && to.Scheme != "https":
		return "", false, fmt.Errorf("the URL leads to %s; a feed with TLS fetches only with https", originOf(to))
	}
	return to.String(), false, nil
}

// asHTTP parses a feed's URL, with ws as http and wss as https. It returns nil for any other scheme.
func asHTTP(address string) *url.URL {
	u, err := url.Parse(address)
	if err != nil || !slices.Contains([]string{"http", "https", "ws", "wss"}, u.Scheme) {
		return nil
	}
	u.Scheme = strings.Replace(u.Scheme, "ws", "http", 1)
	return u
}

// fetchInTime applies the limits of rate and time to a fetch.
func (tr *translator) fetchInTime(ctx context.Context, target string, own bool) (body []byte, err error) {
	f, began := &tr.fetches, time.Now()
	defer func() { f.backlog += time.Since(began) }()
	if f.replaying {
		f.backlog, f.replaying = max(f.backlog, replayedBacklog), false
	}
	if tr.source.can.Poll == 0 {
		fellBehind := tr.scope.health.Fetching(f.backlog > lateBacklog)
		if fellBehind != nil && tr.source.mayExplain("behind", "", explainEvery) {
			tr.scope.log.Warn("feed fell behind", "error", fellBehind)
		}
	}
	left, room := maxFetchBacklog-f.backlog, tr.conn.message.fetchRoom
	tr.conn.message.isFetching = true
	tr.callForMessage(ctx, func(c *caller) { body, err = c.fetch(ctx, target, own, left, room) })
	tr.conn.message.isFetching = false
	return body, err
}

// callForMessage is call for a fetch or a further page. These have their own limits, so the wait does not make the feed late.
func (tr *translator) callForMessage(ctx context.Context, wait func(*caller)) {
	tr.conn.queue.Excuse(func() { tr.waiter.call(ctx, wait) })
}

// abandon appends the outputs of a message whose fetch has failed: a loss, and the program's cursor.
func (tr *translator) abandon(dst, cursors []Output, m *sse.Event) []Output {
	f := &tr.conn.message.failedFetch
	cursors = slices.Clone(cursors) // they share dst's array
	tr.ownCursor = tr.ownCursor || len(cursors) > 0
	if m.ID != "" || len(cursors) > 0 {
		f.digest = tr.dedup.repeats.Digest("", m)
	}
	return append(append(dst, lost("", &transformError{f.err})), cursors...)
}

// isAbandoned reports whether an origin has replayed the message whose fetch had failed. It would
// otherwise end every connection.
func (tr *translator) isAbandoned(m *sse.Event) bool {
	f := &tr.fetches
	if f.abandoned == 0 || tr.conn.resumedFrom == "" || tr.source.can.Poll > 0 {
		return false
	}
	return tr.dedup.repeats.Digest("", m) == f.abandoned
}

package origin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"net/http"
	"strconv"
	"time"

	"freshet/origin/sse"
)

// The least time between the starts of two requests for the SnapshotURL, not counting rechecks, and the
// longest after failures.
const (
	requestInterval    = 5 * time.Second
	maxRequestInterval = 30 * time.Second
)

var (
	errOldResponse = errors.New("by its Age, the response is older than the gap")
	errNoResponse  = errors.New("it has not responded yet")
)

// requests says when the next request for the SnapshotURL begins. One runs at a time, on a goroutine of its own.
type requests struct {
	beganAt           time.Time // of the last; zero = there was none
	countedAt         time.Time // of the last that was no recheck
	dueAt             time.Time // of the next; zero = none is wanted
	heldUntil         time.Time // by Retry-After
	rechecksHeldUntil time.Time // by that of a recheck, which must not delay the request for a new gap
	failures          int       // in a row

	results chan response // of the one that runs; nil = none does
	cancel  context.CancelFunc
}

// A response is the result of one request.
type response struct {
	request Request
	header  http.Header
	err     error
	outputs []Output  // items, and what was dropped
	madeAt  time.Time // the earliest time at which the origin can have made it
	arrived time.Time
	digest  uint64 // of the bodies

	isTruncated bool // see errTruncated
}

// want asks for a request that begins after a time, as soon as that is allowed.
func (q *requests) want(after time.Time) {
	if q.results != nil && q.beganAt.Before(after) {
		q.cancel()
	}
	q.failures, q.dueAt = 0, later(after, q.countedAt.Add(requestInterval))
}

// hold obeys the Retry-After of the last request.
func (q *requests) hold(until time.Time) {
	wasRecheck := q.beganAt.After(q.countedAt)
	if wasRecheck {
		q.rechecksHeldUntil = until
	} else {
		q.heldUntil = until
	}
}

// running returns the channel for the result of the request that runs, or nil.
func (r *repair) running() <-chan response {
	if r == nil {
		return nil
	}
	return r.results
}

// stop is called when the pull ends.
func (r *repair) stop() {
	if r != nil && r.results != nil {
		r.cancel()
		<-r.results
	}
}

// awaitResponse reports whether there is a response that counts within repairWait. It does not wait in vain.
func (rp *repairer) awaitResponse(ctx context.Context) bool {
	r := rp.repair
	until := time.Now().Add(repairWait)
	for r.response == nil {
		wakeAt := rp.requestIfDue(ctx)
		if r.results == nil && (wakeAt.IsZero() || wakeAt.After(until)) || !time.Now().Before(until) {
			return false
		}
		select {
		case result := <-r.results:
			rp.takeResult(result)
		case <-time.After(time.Until(cmp.Or(wakeAt, until))):
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// requestIfDue begins a request. If one is wanted later, it returns when. A WebSocket's stream is open only
// after its last step.
func (rp *repairer) requestIfDue(ctx context.Context) (dueAt time.Time) {
	r, s := rp.repair, rp.source
	if r.dueAt.IsZero() || r.results != nil || r.response != nil || rp.conn.reader.hasSteps {
		return time.Time{}
	}
	now := time.Now()
	dueAt = later(later(r.dueAt, r.heldUntil), now.Add(s.Throttle.left(rp.caller.url)))
	if r.stage == rechecking {
		dueAt = later(dueAt, r.rechecksHeldUntil)
	}
	if dueAt.After(now) {
		return dueAt
	}
	ctx, cancel := context.WithCancel(ctx)
	results := make(chan response, 1)
	r.beganAt, r.results, r.cancel = now, results, cancel
	if r.stage != rechecking {
		r.countedAt = now
	}
	if r.stage != rechecking && r.failures == 0 {
		s.recordRepair(errNoResponse)
	}

	// The login belongs to this goroutine.
	request, err := rp.snapshotRequest(ctx)
	if err != nil {
		results <- response{err: err}
		return time.Time{}
	}
	client := s.clients.Acquire()
	request.Client = client.Client
	go func() {
		result := s.loadSnapshot(ctx, request)
		s.clients.Release(client, false)
		results <- result
	}()
	return time.Time{}
}

// snapshotRequest returns the request for the SnapshotURL. It may have to log in.
func (rp *repairer) snapshotRequest(ctx context.Context) (Request, error) {
	target, own, err := rp.source.fetchTarget(rp.conn.url, rp.scope.urls, rp.source.SnapshotURL)
	if err != nil {
		return Request{}, err
	}
	request, err := rp.caller.fetchRequest(ctx, target, own)
	if err != nil {
		return Request{}, err
	}
	request.Header.Set("Cache-Control", "no-cache")
	if request.Header.Get("Accept") == "text/event-stream" {
		request.Header.Del("Accept")
	}
	return request, nil
}

// takeResult ends the request that runs.
func (rp *repairer) takeResult(result response) {
	r := rp.repair
	r.cancel()
	r.results = nil
	var asked interface{ RetryAfter() time.Duration }
	if errors.As(result.err, &asked) {
		r.hold(time.Now().Add(asked.RetryAfter()))
	}
	if result.err == nil && result.madeAt.Before(r.lostAt) {
		result.err = errOldResponse
	}
	if result.err == nil {
		result.err = r.last.check(&result, rp.scope.topic)
	}
	switch {
	case r.beganAt.Before(r.lostAt): // want has planned the next
	case result.err == nil:
		r.response, r.failures = &result, 0
	case r.failures == 0 && result.request.retries(result.err): // the login had expired
		r.failures, r.dueAt = 1, time.Now()
	case r.isAtEarlyRecheck() && isClientError(result.err):
		r.skipEarlyRecheck()
		rp.noteFailedRequest(result.err)
	default:
		r.dueAt = r.beganAt.Add(min(requestInterval<<min(r.failures, 8), maxRequestInterval))
		r.failures++
		rp.noteFailedRequest(result.err)
	}
}

func (r *repair) isAtEarlyRecheck() bool { return r.stage == rechecking && r.committed == 1 }

// skipEarlyRecheck goes on to the late one. Repeats would spend the quota that the next gap's request needs.
func (r *repair) skipEarlyRecheck() {
	r.committed++
	r.failures, r.dueAt = 0, r.beganAt.Add(recheckAfter-earlyRecheckAfter)
}

// isClientError reports whether a request, or that for a further page, got a 4xx.
func isClientError(err error) bool {
	if side, ok := errors.AsType[*sideError](err); ok {
		err = side.err
	}
	status, ok := errors.AsType[*StatusError](err)
	return ok && status.Status/100 == 4
}

func (rp *repairer) noteFailedRequest(err error) {
	s := rp.source
	if rp.repair.stage != rechecking {
		s.recordRepair(err)
	}
	err = &sideError{"snapshot_url", err}
	if s.Dropped != nil {
		s.Dropped(err)
	}
	if s.mayExplain("snapshot failed", "", explainEvery) {
		rp.scope.log.Warn("snapshot not loaded", "error", s.Describe(err))
	}
}

// recordRepair keeps for a trace why the SnapshotURL has not made the state whole; nil = it has.
func (s *Source) recordRepair(err error) {
	var failure string
	if err != nil {
		failure = s.Describe(err)
	}
	if recorder := s.optional.repairs; recorder != nil {
		recorder.SetSnapshotFailure(failure)
	}
}

// loadSnapshot makes a request, and interprets its response with all further pages. It does not use the pull.
func (s *Source) loadSnapshot(ctx context.Context, r Request) response {
	result := response{request: r, madeAt: time.Now()}
	var lastHeader http.Header
	get := func(address string, limit int) ([]byte, error) {
		page, began := r, time.Now()
		page.URL, page.Header = address, r.Header.Clone()
		body, header, err := downloadInTime(ctx, page, limit)
		if err != nil {
			return nil, err
		}
		lastHeader = header
		result.notePage(body, began.Add(-ageOf(header)))
		return body, s.failure(trimBody(body))
	}

	body, err := get(r.URL, s.MaxMessage)
	if len(body) > s.MaxMessage {
		err = fmt.Errorf("the response is larger than max_message (%d bytes)", s.MaxMessage)
	}
	if err != nil {
		return response{request: r, err: err}
	}
	result.header = lastHeader
	pages := pageTrail{first: r.URL, bytes: len(body), maxBytes: s.MaxMessage}
	nextPage := func(base, link string) (string, []byte, error) { return pages.follow(base, link, get) }
	interpreter := s.startSnapshotTransform()
	result.outputs, result.err = s.interpretSnapshot(interpreter, trimBody(body), nextPage)
	result.isTruncated = pages.lacksNext(lastHeader) && !sawLastPage(interpreter)
	return result
}

// notePage makes a response as old as its oldest page.
func (r *response) notePage(body []byte, madeAt time.Time) {
	r.arrived = time.Now()
	r.digest = maphash.Comparable(responseSeed, [2]uint64{r.digest, maphash.Bytes(responseSeed, body)})
	if madeAt.Before(r.madeAt) {
		r.madeAt = madeAt
	}
}

// ageOf returns the Age of a response (RFC 9111, section 5.1), or 0.
func ageOf(h http.Header) time.Duration {
	seconds, _ := strconv.ParseUint(h.Get("Age"), 10, 31) // a larger one gives the largest
	return time.Duration(seconds) * time.Second
}

// interpretSnapshot returns the outputs of a response. One that says nothing certain about the state is an error.
func (s *Source) interpretSnapshot(interpreter Interpreter, body []byte, nextPage PageFunc) (outputs []Output, err error) {
	isList := true // so that no item means no key
	if interpreter == nil {
		outputs, err = s.mapSnapshot(body)
	} else {
		outputs, err = transformSnapshot(interpreter, body, nextPage)
		isList = false
	}
	if err != nil {
		return nil, s.suggestEach(err)
	}
	unusable := errors.New("the transform has no item; for an empty state, output {snapshot: true}")
	hasItems := false
	for i := range outputs {
		switch o := &outputs[i]; {
		case o.Kind == OutputFail:
			return nil, o.Err
		case o.Kind == OutputSnapshot:
			isList = true
		case o.Kind == OutputItem && o.Event.Key == "":
			*o = Output{Kind: OutputIgnored, Err: errors.New("an item of the snapshot has no key")}
		case o.Kind == OutputItem:
			hasItems = true
		}
	}
	for _, o := range outputs {
		if o.Err != nil {
			isList, unusable = false, fmt.Errorf("no item could be mapped: %w", o.Err)
		}
	}
	if !hasItems && !isList {
		return nil, s.suggestEach(unusable)
	}
	return outputs, nil
}

// suggestEach adds the usual remedy to the error of a response that the mapping cannot read.
func (s *Source) suggestEach(err error) error {
	if s.Transform != nil || reasonOf(err) != droppedUnmapped {
		return err
	}
	return fmt.Errorf("%w; check that snapshot_each is the path to the response's items", err)
}

func (s *Source) mapSnapshot(body []byte) (outputs []Output, err error) {
	events, err := cmp.Or(s.SnapshotMapper, s.Mapper).Map(nil, sse.Event{Data: body}, func(why error) {
		outputs = appendDropped(outputs, why)
	})
	for _, e := range events {
		outputs = append(outputs, Output{Event: e})
	}
	return outputs, err
}

// startSnapshotTransform returns an Interpreter for one response, since the connection's may be in the
// middle of a message. It is nil without a Transform.
func (s *Source) startSnapshotTransform() Interpreter {
	if s.Transform == nil {
		return nil
	}
	interpreter := s.Transform.Start(s.Topic)
	if snapshots, ok := interpreter.(snapshotInterpreter); ok {
		snapshots.SetSnapshotURL(s.SnapshotURL)
	}
	return interpreter
}

func transformSnapshot(interpreter Interpreter, body []byte, nextPage PageFunc) ([]Output, error) {
	outputs, err := interpreter.Interpret(nil, sse.Event{Data: body}, "", nextPage)
	if err != nil {
		return nil, &transformError{err}
	}
	return outputs, nil
}

func (s *Source) checkSnapshotURL() error {
	switch {
	case s.SnapshotURL == "":
		return nil
	case s.Store == nil || !s.maps():
		return errors.New("it needs a Store, and a Mapper or a Transform")
	case s.can.Poll > 0 || s.Template != "" || s.KeyPlan != nil || s.Updates == UpdatesMerge || len(s.URLs) == 0:
		return errors.New("it is for a stream with URLs, and without a KeyPlan or UpdatesMerge")
	}
	for _, base := range s.URLs {
		if _, _, err := s.fetchTarget(base, s.URLs, s.SnapshotURL); err != nil {
			return err
		}
	}
	return nil
}

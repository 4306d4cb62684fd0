//go:build linux

package crowd

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"freshet/cmd/freshet/internal/relayclock"
	"freshet/origin/sse"
)

const (
	firstSilence = 45 * time.Second // the limit without pulses
	maxEvent     = 64 << 20
)

var (
	errMoved      = errors.New("the relay told the viewer to move")
	errTopicEnded = errors.New("the topic has ended")
	errSilent     = errors.New("the relay was silent")
	errLate       = errors.New("the pulses were late")
	errToldToWait = errors.New("the relay told the viewer to retry: it is full, draining or not ready")
)

// A refusal is a response that a retry would not change.
type refusal struct{ error }

// A stream is one attempt of a viewer.
type stream struct {
	*viewer
	relay *relay

	// The outcome.
	isOpen bool          // freshet.open has come
	wait   time.Duration // before the next attempt, as the relay has named it; 0 = it has not
	err    error

	isFirst   bool // of the viewer's streams
	decoder   sse.Decoder
	openRetry time.Duration // the retry line of the opening block
	isInState bool          // the events are those of a state
	isDoubted bool          // the last pulse had the topic as behind or down
	pulseTime time.Time     // of the last pulse, by the relay's clock
}

func (s *stream) isFinal() bool {
	_, isRefusal := errors.AsType[refusal](s.err)
	return isRefusal || errors.Is(s.err, errTopicEnded)
}

// read connects and reads until the stream ends. It always returns an error.
func (s *stream) read(ctx context.Context) error {
	transport, release, err := s.run.connect(ctx, s.relay, s.number, s.sessions)
	if err != nil {
		return err
	}
	defer release()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(s.silenceLimit(), func() { cancel(errSilent) })
	defer silence.Stop()

	text, err := s.request(ctx, transport)
	if err == nil {
		err = s.readLines(text, func() { silence.Reset(s.silenceLimit()) })
	}
	return cmp.Or(context.Cause(ctx), err)
}

func (s *stream) silenceLimit() time.Duration { return cmp.Or(2*s.bound, firstSilence) }

// request asks as freshet.js does, and returns the text of the stream. The end of ctx closes it.
func (s *stream) request(ctx context.Context, transport http.RoundTripper) (io.Reader, error) {
	query := url.Values{"from": {"state"}, "pulse": {"true"}, "move": {"true"}}
	if s.lastID != "" {
		query.Set("last_event_id", s.lastID)
		query.Set("catch_up", "state")
	}
	if s.lastID != "" && s.log != "" {
		query.Set("log", s.log)
	}
	s.update(func(status *status) {
		if !status.partialSince.IsZero() {
			query.Set("partial", "true")
		}
	})
	request, err := s.run.newRequest(ctx, s.relay, query)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Accept", "text/event-stream")
	request.Header.Set("Accept-Encoding", "gzip")
	s.clock.RequestedAt = time.Now()
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if err := s.check(response); err != nil {
		return nil, err
	}
	if response.Header.Get("Content-Encoding") == "gzip" {
		return newGunzipper(response.Body)
	}
	return response.Body, nil
}

// check returns nil if the response is an event stream.
func (s *stream) check(response *http.Response) error {
	mediaType, _, _ := strings.Cut(response.Header.Get("Content-Type"), ";")
	switch code := response.StatusCode; {
	case code == http.StatusOK && mediaType == "text/event-stream":
		return nil
	case code == http.StatusOK:
		return refusal{fmt.Errorf("the response is %q, not text/event-stream", mediaType)}
	case code == http.StatusNoContent:
		return errTopicEnded
	}
	var problem struct{ Detail string }                                        // RFC 9457
	_ = json.NewDecoder(io.LimitReader(response.Body, 4<<10)).Decode(&problem) // otherwise the status must do
	err := fmt.Errorf("status %d", response.StatusCode)
	if problem.Detail != "" {
		err = fmt.Errorf("%w: %q", err, problem.Detail)
	}
	if response.StatusCode == http.StatusUnauthorized {
		err = fmt.Errorf("%w; set FRESHET_TOKEN to a token that may read it", err)
	}
	if seconds, _ := strconv.ParseUint(response.Header.Get("Retry-After"), 10, 16); seconds > 0 {
		s.wait = time.Duration(seconds) * time.Second
	}
	mayChange := response.StatusCode >= 500 || response.StatusCode == http.StatusTooManyRequests || response.StatusCode == http.StatusRequestTimeout
	if !mayChange {
		return refusal{err}
	}
	return err
}

// readLines feeds the decoder line by line, because it reports neither comments nor blocks with only an id.
func (s *stream) readLines(text io.Reader, heard func()) error {
	s.decoder.MaxEvent = maxEvent
	s.decoder.Reset(s.lastID)
	s.isInState = isStateID(s.lastID)
	lines := bufio.NewReaderSize(text, 1<<10)
	for isLineStart := true; ; {
		line, err := lines.ReadSlice('\n')
		if err != nil && err != bufio.ErrBufferFull {
			return s.explainEnd(err)
		}
		if isLineStart && line[0] == ':' {
			s.comment(line)
		}
		isBlockEnd := isLineStart && len(line) == 1
		isLineStart = err == nil
		if err := s.decode(line, isBlockEnd); err != nil {
			return err
		}
		if s.needsCheck() {
			return errLate
		}
		heard()
	}
}

// needsCheck reports whether late pulses call for a new stream. If the generator is short of CPU, it has
// made them late itself, and more handshakes would add to that.
func (s *stream) needsCheck() bool {
	return s.clock.NeedsCheck() && !s.pulseTime.IsZero() && !s.run.generator.hasLaggedWithin(relayclock.LatePatience)
}

func (s *stream) decode(line []byte, isBlockEnd bool) (err error) {
	s.decoder.Feed(line)
	var e sse.Event
	for err == nil && s.decoder.Next(&e) {
		err = s.event(&e)
	}
	if isBlockEnd {
		s.lastID = s.decoder.LastEventID()
		s.isInState = isStateID(s.lastID)
	}
	return cmp.Or(err, s.decoder.Err())
}

// isStateID reports whether more of a state follows the block with this id.
func isStateID(id string) bool { return strings.Contains(id, "~state") }

// explainEnd notes the wait that a relay names in the last line of a stream.
func (s *stream) explainEnd(err error) error {
	retry, hasRetry := s.decoder.Retry()
	if hasRetry && retry != s.openRetry {
		s.wait = retry
		return errToldToWait
	}
	return err
}

// control has the members of all control events that a viewer reads.
type control struct {
	Time, Interval, Retry, In int64 // in milliseconds
	Behind, Down              []string
	Log, Status, Reason       string
	CatchUp                   bool `json:"catch_up"`
	Partial                   any  // true in freshet.state, and a list of topics in a pulse
}

func (c *control) isPartial() bool {
	topics, _ := c.Partial.([]any)
	return c.Partial == true || len(topics) > 0
}

func (s *stream) event(e *sse.Event) error {
	if !e.Control() {
		s.value(e)
		return nil
	}
	var data control
	_ = json.Unmarshal(e.Data, &data) // some have no data
	s.log = cmp.Or(data.Log, s.log)
	now := time.Now()
	switch e.Type {
	case sse.TypeOpen:
		s.open(&data, now)
	case sse.TypePulse:
		s.isDoubted = len(data.Behind)+len(data.Down) > 0
		s.bound = time.Duration(data.Interval)*time.Millisecond + s.clock.Slack()
		s.pulse(time.UnixMilli(data.Time), now)
		if data.isPartial() || len(data.Behind) == 0 {
			s.update(func(status *status) { status.setPartial(data.isPartial(), now) })
		}
	case sse.TypeState:
		s.update(func(status *status) { status.setPartial(data.isPartial(), now) })
		s.last, s.isAfterGap = nil, false
		if data.CatchUp {
			s.run.counts.catchUps.Add(1)
		}
	case sse.TypeGap:
		s.last = nil
		if !s.isInState { // one in a state precedes the viewer
			s.run.counts.gaps.Add(1)
			s.isAfterGap = true
		}
	case sse.TypeSource:
		s.source(data.Status == "down", now)
	case sse.TypeMove:
		s.wait = time.Duration(data.In) * time.Millisecond
		return errMoved
	case sse.TypeEnd:
		return errTopicEnded
	case sse.TypeAuth:
		if data.Reason == "expired" {
			return refusal{errors.New("the token has expired, or there is none: set FRESHET_TOKEN")}
		}
	}
	return nil
}

func (s *stream) open(data *control, now time.Time) {
	s.isOpen = true
	s.openRetry, _ = s.decoder.Retry()
	s.bound, s.turn = 0, 0
	if data.Interval > 0 {
		s.bound = time.Duration(data.Interval)*time.Millisecond + s.clock.Slack()
		s.turn = max(0, s.openRetry-time.Duration(data.Retry)*time.Millisecond)
		s.clock.Open(time.UnixMilli(data.Time), nil)
	}
	s.update(func(status *status) {
		if status.isAdmitted {
			s.run.counts.resumes.Add(1)
		} else {
			s.run.counts.admitted.Add(1)
		}
		s.isFirst = !status.isAdmitted
		status.isAdmitted, status.relay = true, s.relay.address
		status.awaySince = time.Time{}
		status.hasPulses = data.Interval > 0
	})
	s.source(false, now)
}

// source takes the status of the topic's source. On a stream with pulses, those say when the viewer is fresh again.
func (s *stream) source(isDown bool, now time.Time) {
	switch {
	case isDown:
		s.isDoubted = true
		s.update(func(status *status) { status.mark(now) })
	case s.bound == 0:
		s.update(func(status *status) { status.prove(now, forever) })
	}
}

// comment takes a line such as ":mjn2f5k0\n", which repeats the last pulse with a new time in base 36.
func (s *stream) comment(line []byte) {
	digits := bytes.TrimSpace(line[1:])
	millis, err := strconv.ParseInt(string(digits), 36, 64)
	sent := time.UnixMilli(millis)
	if err == nil && len(digits) == 8 && sent.Sub(s.pulseTime).Abs() < 24*time.Hour {
		s.pulse(sent, time.Now())
	}
}

func (s *stream) pulse(sent, now time.Time) {
	s.pulseTime = sent
	sentAt := now.Add(-s.clock.Pulse(sent, s.bound))
	if !s.isDoubted {
		s.confirmedAt = sentAt
	}
	until := sentAt.Add(s.bound)
	s.update(func(status *status) {
		if s.isDoubted || !until.After(now) {
			status.mark(now)
		} else {
			status.prove(now, until)
		}
	})
}

// value takes an event of the topic. Those of a state are no part of its sequence.
func (s *stream) value(e *sse.Event) {
	if s.firstValue == 0 { // only this goroutine writes it
		s.update(func(status *status) { status.firstValue = max(1, time.Since(status.arrivedAt)) })
	}
	if s.isInState || isStateID(e.ID) {
		return
	}
	s.run.counts.deliveries.Add(1)
	if s.run.Delivered != nil {
		s.run.Delivered(e.Data, s.isFirst)
	}
	s.last = s.run.ledger.record(s.place(), keyOf(e.ID, e.Data), 1) // lastID is still that of the previous block
	s.isAfterGap = false
}

package origin

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strconv"
	"time"
)

// A stream is one POST. Its body has the events as SSE. The answer comes at once, and has a line of JSON for each group
// of committed events. The request identifies the stream in Idempotency-Key. Freshet-Offset is the number of events of
// the stream that come before this body, and are acknowledged already. A line of the answer is one of these:
//
//	{"count":N,"id":"..."}   the events up to number N are committed; N has that id
//	a problem (RFC 9457)     the relay has refused an event; this is the last line
const (
	offsetHeader = "Freshet-Offset"
	ackMedia     = "application/x-ndjson"
)

// connect sends the events without acknowledgement, and all further ones, to one relay. It returns nil only if the
// relay ended the answer after the body had ended.
func (s *Stream) connect(base string) error {
	ctx, cancel := context.WithCancelCause(s.ctx)
	defer cancel(nil)
	body := &streamBody{stream: s, more: make(chan struct{}, 1), gone: make(chan struct{}), idle: time.NewTimer(0), silence: firstHeartbeat}
	defer context.AfterFunc(ctx, func() { body.Close() })()
	s.mu.Lock()
	s.window.rewind()
	s.body = body
	s.waiting = time.Now()
	offset := s.window.acked
	s.mu.Unlock()

	req, err := s.publisher.request(ctx, http.MethodPost, eventURL(base, s.topic, nil), body)
	if err != nil {
		return invalid(s.topic, err)
	}
	req.ContentLength = -1
	req.Header.Set("Content-Type", "text/event-stream")
	req.Header.Set("Accept", ackMedia)
	req.Header.Set("Idempotency-Key", s.key)
	// Without this, a relay that refuses would first have to read the endless body, as HTTP/1.1 servers do.
	req.Header.Set("Expect", "100-continue")
	req.Header.Set(offsetHeader, strconv.FormatUint(offset, 10))

	// Limit the wait for the answer here, and that for acknowledgements in watch.
	answering := time.AfterFunc(s.publisher.AttemptTimeout, func() { cancel(errSlow) })
	defer answering.Stop()
	resp, err := s.publisher.client.Do(req)
	if err != nil {
		return unavailable(s.topic, cutBy(ctx, reason(err)))
	}
	defer resp.Body.Close()
	answering.Stop()
	if resp.StatusCode != http.StatusOK {
		return answerError(s.topic, resp)
	}
	if media, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type")); media != ackMedia {
		detail := fmt.Sprintf("%s (it came with content type %q, not with acknowledgements)", notARelay(resp.StatusCode), media)
		return &PublishError{Topic: s.topic, kind: ErrRefused, Detail: detail}
	}
	s.publisher.diagnosis.hasWorked.Store(true)
	s.grace = notFoundGrace{}
	s.probe.Go(func() { s.publisher.probeSuffix(s.ctx, base) })
	defer s.watch(cancel).Stop()
	err = s.readAcks(resp.Body)
	var failure *PublishError
	if err != nil && !errors.As(err, &failure) {
		return unavailable(s.topic, cutBy(ctx, err))
	}
	return err
}

// cutBy returns why this side has closed the connection, or err if it has not.
func cutBy(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// watch closes the connection when the relay owes an acknowledgement and is silent.
func (s *Stream) watch(cancel context.CancelCauseFunc) *time.Timer {
	most := s.publisher.AttemptTimeout
	var timer *time.Timer
	set := make(chan struct{})
	timer = time.AfterFunc(most, func() {
		<-set
		s.mu.Lock()
		left := most
		if s.window.pending() || s.closing {
			left = most - time.Since(s.waiting)
		}
		s.mu.Unlock()
		if left <= 0 {
			cancel(errSlow)
			return
		}
		timer.Reset(left)
	})
	close(set)
	return timer
}

// readAcks reads acknowledgements until the answer ends.
func (s *Stream) readAcks(answer io.Reader) error {
	lines := bufio.NewScanner(answer)
	lines.Buffer(make([]byte, 0, 4<<10), maxAnswer)
	for lines.Scan() {
		if len(lines.Bytes()) == 0 {
			continue
		}
		var line struct {
			ID string `json:"id"`
			problem
		}
		if err := json.Unmarshal(lines.Bytes(), &line); err != nil {
			return fmt.Errorf("acknowledgement: %w", err)
		}
		if line.Status == 0 {
			if err := s.acknowledged(line.Count, line.ID); err != nil {
				return err
			}
			continue
		}
		// An earlier line has acknowledged the events that were committed before
		// the refusal.
		failure := line.error(s.topic)
		if failure.final() {
			failure.Number = s.Acked() + 1
		}
		return failure
	}
	if err := lines.Err(); err != nil {
		return err
	}
	return io.ErrUnexpectedEOF // ended ignores it if all events are acknowledged
}

package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"freshet/cmd/freshet/cli"
	"freshet/cmd/freshet/internal/relayclock"
	"freshet/origin/delta"
	"freshet/origin/sse"
)

var tailCommand = &cli.Command{
	Name:    "tail",
	Args:    "TOPIC...",
	Summary: "follow topics",
	Details: `Prints each event on a line: its id, its type and its data, separated by tabs. Further lines of
data are indented below. When the connection is lost, it reconnects as a browser does, with the
last id it saw, and gets all events that the relay still has. If some are missing, it says so on
standard error, and also when it is behind: when the relay's pulses stop or arrive late.
It exits when all of its topics have ended. Use -json to see keys and removals.

With several topics, each line begins with the topic. On a terminal, control characters are shown
as escapes such as \u001b; a pipe or a file gets them unchanged.

  freshet tail -from state -keys 'AAPL,fx/*' quotes
  freshet tail scores/match-42 news`,
	Define: defineTail,
}

func defineTail(flags *flag.FlagSet) cli.Action {
	relay := cli.DefineRelay(flags)
	from := flags.String("from", "", "`WHERE` to begin: live (the default), state, oldest, start, -N for the last N, an age like -5m, or a time like 2026-11-21T15:00:00Z")
	after := flags.String("after", "", "begin after the event with this `ID`")
	query := url.Values{}
	flags.Func("keys", "only events with these `KEYS`, comma-separated; a trailing * makes a prefix", func(list string) error {
		query.Add("keys", list)
		return nil
	})
	deltas := flags.Bool("delta", false, "receive only what has changed in each value, and print it whole; needs -from state")
	segment := flags.String("segment", "", "read in segments of this `LENGTH`, which a CDN can cache: 1s, 2s, 5s, 10s, 30s or 60s")
	count := flags.Int("n", 0, "stop after `N` events")
	asJSON := flags.Bool("json", false, "print each event as a line of JSON")
	idle := flags.Duration("idle", time.Minute, "reconnect after this much silence")
	return func(ctx context.Context, t *cli.Terminal, args []string) error {
		var topics []string
		for len(args) > 0 || len(topics) == 0 {
			topic, rest, err := cli.Topic(args)
			if err != nil {
				return err
			}
			topics, args = append(topics, topic), rest
		}
		relays, err := relay.URLs(t)
		if err != nil {
			return err
		}
		if len(relays) > 1 {
			return cli.Misuse("follows one relay: give -url once")
		}
		if *count < 0 || *idle <= 0 {
			return cli.Misuse("-n and -idle must not be negative, and -idle not zero")
		}
		if *deltas && *from != "state" {
			return cli.Misuse("-delta needs -from state")
		} else if *deltas {
			query.Set("delta", "true")
		}
		length, err := segmentLength(*segment)
		if err != nil {
			return err
		}
		client, err := relay.Client()
		if err != nil {
			return err
		}
		defer client.CloseIdleConnections()

		follow := newSubscription(client, relays[0]+"/events/"+sse.EscapeTopic(topics[0]))
		if follow.query = query; len(topics) > 1 {
			follow.url, query["topic"] = relays[0]+"/events", topics
		}
		follow.from, follow.lastID, follow.idle, follow.token = *from, *after, *idle, relay.Token(t)
		if length > 0 {
			query.Set("segment", *segment)
			follow.segments = new(segmentChain)
			follow.idle += 2 * length // a cache may hold a segment until it is complete
		}
		var saying sync.Mutex // the pulses' timer speaks too
		say := func(text string) {
			saying.Lock()
			defer saying.Unlock()
			t.Say("%s", text)
		}
		query.Set("pulse", "true")
		follow.pulses = &pulseWatch{clock: relayclock.Clock{Segment: length}, say: say}
		printer := &eventPrinter{out: bufio.NewWriter(t.Stdout), json: *asJSON, left: *count, topics: topics, terminal: isDevice(t.Stdout)}
		follow.event = func(e sse.Event) error {
			if text := printer.notice(e); text != "" {
				say(text)
			}
			if e.Type == sse.TypeAuth {
				var login struct{ Reason string }
				if json.Unmarshal(e.Data, &login) == nil && login.Reason == "expired" {
					return errors.New("the token has expired, or there is none: set one with -token")
				}
			}
			return printer.print(e)
		}
		follow.lost = func(err error, wait time.Duration) {
			say(fmt.Sprintf("%s; again in %v", printable(err.Error()), wait.Round(10*time.Millisecond)))
		}
		switch err := follow.run(ctx); {
		case errors.Is(err, errEnded):
			t.Say("%v", err)
			return nil
		case errors.Is(err, errEnough) || ctx.Err() != nil:
			return nil
		default:
			return err
		}
	}
}

// Bounds of the wait before a reconnect.
const (
	firstRetry = 2 * time.Second // until the relay names a time
	maxRetry   = time.Minute
)

// A subscription follows topics over any number of connections, as a browser's EventSource does: after the time that the
// relay named, it comes back with the last id it saw. Unlike a browser it also comes back after a 503, and it cuts a
// connection that is silent for longer than a relay's heartbeat allows.
type subscription struct {
	// Static after construction.
	client *http.Client
	url    string     // of the topic, without a query
	query  url.Values // keys, delta, and the topics if there are several
	token  string     // sent as bearer token; "" = none
	from   string     // where to start; "" = the relay's default
	idle   time.Duration
	event  func(sse.Event) error      // called with each event; an error ends the subscription
	lost   func(error, time.Duration) // called with each connection's end and the wait before the next
	random func() float64             // in [0, 1)

	// Owned by run.
	lastID     string
	retry      time.Duration
	failures   int           // connections in a row that brought no event
	segments   *segmentChain // nil = it reads whole streams
	pulses     *pulseWatch
	atBoundary bool // lastID is that of a complete segment
}

func newSubscription(client *http.Client, topicURL string) *subscription {
	return &subscription{client: client, url: topicURL, idle: time.Minute, random: rand.Float64, pulses: new(pulseWatch)}
}

// errEnded says that the topic has ended and will bring no more.
var errEnded = errors.New("the topic has ended")

// finalError is an error after which the subscription does not come back.
type finalError struct{ error }

// run follows the topic until event fails, the topic ends (errEnded), the relay refuses, or ctx ends.
func (s *subscription) run(ctx context.Context) error {
	s.retry = firstRetry
	defer s.pulses.stop()
	for {
		err := s.connect(ctx)
		s.atBoundary = err == errSegmentEnded
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if final, ok := errors.AsType[finalError](err); ok {
			return final.error
		}
		wait := s.wait()
		if err == errSegmentEnded {
			wait = s.segments.pause
		} else {
			s.lost(err, wait)
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// wait returns how long to stay away: the relay's time, doubled with each failure after the first, and with jitter, so that a
// thousand clients that were cut off at once do not come back at once.
func (s *subscription) wait() time.Duration {
	base := s.retry << min(max(s.failures-1, 0), 16)
	if base > maxRetry || base < 0 {
		base = max(maxRetry, s.retry)
	}
	return base/2 + time.Duration(s.random()*float64(base))
}

// connect makes one connection and reads it to its end. It always returns an error.
func (s *subscription) connect(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(s.idle, func() { cancel(fmt.Errorf("silent for %v", s.idle)) })
	defer silence.Stop()

	s.failures++ // until an event comes
	s.pulses.request()
	response, err := s.client.Do(s.request(ctx))
	if err != nil {
		return reasonOf(ctx, err)
	}
	defer response.Body.Close()
	if err := checkStream(response); err != nil {
		return err
	}
	stream := sse.NewReader(&watchedReader{src: bufio.NewReader(response.Body), heard: func(p []byte) {
		silence.Reset(s.idle)
		s.pulses.scan(p)
		if err := s.pulses.checkLate(); err != nil {
			cancel(err)
		}
	}})
	stream.MaxEvent = maxEvent
	stream.Reset(s.lastID)
	open := max(1, len(s.query["topic"])) // each connection reports the topics that have ended
	bases := map[string]delta.Bases{}     // by the number of the topic
	inSegment := false
	for {
		var event sse.Event
		err := stream.Read(&event)
		if retry, ok := stream.Retry(); ok && inSegment {
			s.segments.pause = retry // too short for a failure
		} else if ok {
			s.retry = retry
		}
		if err == nil && s.query.Has("delta") {
			if err := s.resolve(bases, &event, stream.IsDelta()); err != nil {
				return err // the next connection begins with this event, whole
			}
		}
		s.lastID = stream.LastEventID()
		if err == io.EOF && inSegment { // a segment that ends early is aborted
			return errSegmentEnded
		} else if err != nil {
			return reasonOf(ctx, err)
		}
		s.failures = 0
		switch event.Type {
		case sse.TypeOpen:
			s.pulses.open(event.Data, response.Header)
		case sse.TypePulse:
			s.pulses.pulse(event.Data)
			continue
		}
		if event.Type == sse.TypeOpen && s.segments != nil {
			inSegment = true
			s.segments.begin()
			s.segments.pause = s.retry
		}
		if event.Type == sse.TypeEnd {
			if open--; open == 0 {
				return finalError{errEnded}
			}
		}
		if inSegment && s.segments.repeats(&event) {
			continue
		}
		if err := s.event(event); err != nil {
			return finalError{err}
		}
	}
}

// resolve replaces the data of a delta by the whole value.
func (s *subscription) resolve(bases map[string]delta.Bases, e *sse.Event, isDelta bool) (err error) {
	var topic string
	if s.query.Has("topic") {
		topic, _, _ = strings.Cut(e.ID, ".")
	}
	if bases[topic] == nil || e.Type == sse.TypeState {
		bases[topic] = delta.Bases{}
	}
	if e.Key != "" {
		e.Data, err = bases[topic].Resolve(e.Key, e.Data, isDelta, e.Remove, maxEvent)
	}
	return err
}

// request asks for what comes after the last event, or first for where to begin.
func (s *subscription) request(ctx context.Context) *http.Request {
	address, query := s.url, url.Values{}
	maps.Copy(query, s.query)
	if s.from != "" && (s.lastID == "" || query.Has("topic") || query.Has("delta")) { // an id may not cover all topics
		query.Set("from", s.from)
	}
	if s.segments != nil && s.lastID != "" { // a cache may ignore the header
		query.Set("last_event_id", s.lastID)
		if s.from != "" {
			query.Set("from", s.from)
		}
	}
	if s.pulses.log != "" && !s.atBoundary { // at a boundary, all viewers must have the same URL
		query.Set("log", s.pulses.log)
	}
	if s.segments != nil && s.pulses.clock.NeedsCheck() { // no cache has this URL
		query.Set("fresh", strconv.FormatUint(rand.Uint64(), 36))
	}
	if len(query) > 0 {
		address += "?" + query.Encode()
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		panic(err) // the address was parsed before
	}
	request.Header.Set("Accept", "text/event-stream")
	if s.token != "" {
		request.Header.Set("Authorization", "Bearer "+s.token)
	}
	if s.segments != nil {
		return request
	}
	request.Header.Set("Cache-Control", "no-cache")
	if s.lastID != "" {
		request.Header.Set("Last-Event-ID", s.lastID)
	}
	return request
}

// checkStream returns nil if the answer is an event stream.
func checkStream(response *http.Response) error {
	switch code := response.StatusCode; {
	case code == http.StatusOK:
		mediaType, _, _ := strings.Cut(response.Header.Get("Content-Type"), ";")
		if !strings.EqualFold(strings.TrimSpace(mediaType), "text/event-stream") {
			return refusal(fmt.Sprintf("the answer is %q, not text/event-stream: is this a relay?", mediaType))
		}
		return nil
	case code == http.StatusNoContent: // "stop": HTML, section 9.2.3
		return finalError{errEnded}
	case code == http.StatusTooManyRequests || code == http.StatusRequestTimeout || code >= 500:
		return fmt.Errorf("answered %s", response.Status)
	}
	var problem struct{ Title, Detail string } // RFC 9457
	body, err := io.ReadAll(io.LimitReader(response.Body, 64<<10))
	if err == nil {
		_ = json.Unmarshal(body, &problem) // otherwise the status must do
	}
	return refusal(cmp.Or(problem.Detail, problem.Title, response.Status))
}

func refusal(reason string) error {
	return finalError{errors.New("the relay refuses: " + printable(reason))}
}

// reasonOf returns why ctx was cancelled, if it was, and otherwise err in plain words.
func reasonOf(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("the stream ended")
	}
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		return wrapped.Err // the URL is known
	}
	return err
}

// A watchedReader calls heard after each read that brought bytes. A read ends before a comment, so that
// the events before a pulse are handled before it is heard.
type watchedReader struct {
	src   *bufio.Reader
	heard func([]byte)
}

func (r *watchedReader) Read(p []byte) (int, error) {
	if _, err := r.src.Peek(1); err != nil {
		return 0, err
	}
	buffered, _ := r.src.Peek(min(len(p), r.src.Buffered()))
	if end := bytes.Index(buffered, []byte("\n:")); end >= 0 {
		p = p[:end+1]
	}
	n, err := r.src.Read(p)
	if n > 0 {
		r.heard(p[:n])
	}
	return n, err
}

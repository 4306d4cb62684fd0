package relay

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"

	"freshet/origin/sse"
	"freshet/relay/access"
	"freshet/ringbuf"
)

// publishChunk is how many bytes of a stream are read at once. All complete events in them are committed as one group,
// so groups grow with the rate of events.
const publishChunk = 32 << 10

// publication is a stream of events that is being published.
type publication struct {
	// static after construction
	relay     *Relay
	topic     string
	key       string        // as remembered; "" = none
	grant     *access.Grant // ends when the publisher may no longer publish; nil = never
	interrupt func()        // makes a read of the body return
	most      int           // bytes of the largest group; at least publishChunk

	// owned by the handler
	decoder sse.Decoder
	format  formatCheck
	number  uint64  // of the last event that was read, counted from 1 under the key
	total   Receipt // of the last group
	fresh   bool    // some events were new
	bytes   []byte  // bodies of the group, one after the other
	events  []ringbuf.Entry
}

// publishStream commits the events of a body as they come. The body may never end.
//
// The answer comes when the body has ended. But a client that accepts NDJSON gets it at once, with a line for every
// committed group, while it still sends.
//
// If ends is true, the topic ends after the body, if that is complete.
func (r *Relay) publishStream(w http.ResponseWriter, req *http.Request, topic, key string, grant *access.Grant, ends bool) {
	offset, problem := publishOffset(req.Header, key)
	var body io.Reader
	if problem == nil {
		body, problem = asUTF8(req.Header, req.Body)
	}
	if problem != nil {
		r.refusePublish(w, req, problem)
		return
	}
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Time{})
	interrupt := func() { _ = control.SetReadDeadline(time.Unix(1, 0)) }
	p := &publication{relay: r, topic: topic, key: memoryKey(key, ""), grant: grant, interrupt: interrupt, most: publishChunk, number: offset}
	p.decoder.MaxEvent = r.config.Limits.EventBytes

	// The body may have no end, so the relay interrupts it when it drains, and when the token is revoked.
	defer context.AfterFunc(r.untilDrain, interrupt)()
	defer r.publications.Add(p)()
	p.Wake() // in case the token was revoked before that

	var ack func() error
	if accepts(req.Header, "application/x-ndjson") {
		ack = p.acknowledge(w, req, control)
	}
	if !r.config.Logs.CommitsAlone() {
		p.most = mostAhead
		ahead := newReadAhead(body)
		defer ahead.stop(interrupt)
		body = ahead
	}
	err := p.run(req.Context(), body, ack)
	if err == nil && ends {
		err = p.end(req.Context())
	}
	switch {
	case err == nil && ack == nil:
		r.answerPublished(w, topic, p.receipt(), p.incomplete())
	case err == nil:
		outcome := postedCommitted
		if p.receipt().Duplicate {
			outcome = postedDuplicate
		}
		if why := p.incomplete(); why != "" {
			_ = json.NewEncoder(w).Encode(published{Topic: topic, ID: p.total.ID, Count: p.total.Count, Incomplete: why})
		}
		r.metrics.posted(outcome)
	default:
		refusal := *asProblem(err)
		refusal.Count = p.total.Count
		if ack == nil {
			r.refusePublish(w, req, &refusal)
			return
		}
		r.metrics.posted(refusal.outcome())
		_, _ = w.Write(refusal.line())
	}
}

// publishOffset returns how many events under the key come before the body, because they were acknowledged.
func publishOffset(h http.Header, key string) (uint64, *Problem) {
	text := h.Get("Freshet-Offset")
	if text == "" {
		return 0, nil
	}
	if key == "" {
		return 0, badField("Freshet-Offset", "Freshet-Offset counts the events of an Idempotency-Key, and there is none")
	}
	n, err := strconv.ParseUint(text, 10, 63)
	if err != nil {
		return 0, badField("Freshet-Offset", "Freshet-Offset is %q, not a number of events", clip(text))
	}
	return n, nil
}

// acknowledge begins an answer of lines, and returns a function that adds one.
func (p *publication) acknowledge(w http.ResponseWriter, req *http.Request, control *http.ResponseController) func() error {
	if req.Header.Get("Expect") != "" {
		_, _ = req.Body.Read(nil) // sends 100 Continue, which an early 200 would not
	}
	h := w.Header()
	h.Set("Content-Type", "application/x-ndjson")
	h.Set("X-Accel-Buffering", "no")
	w.WriteHeader(http.StatusOK)
	_ = control.Flush()

	lines := json.NewEncoder(w)
	return func() error {
		// A publisher must read its acknowledgements.
		_ = control.SetWriteDeadline(time.Now().Add(p.relay.config.Stall))
		if err := lines.Encode(acknowledgement{p.total.Count, p.total.ID}); err != nil {
			return err
		}
		return control.Flush()
	}
}

// An acknowledgement says that all events up to number Count are committed.
type acknowledgement struct {
	Count uint64 `json:"count"`
	ID    string `json:"id"`
}

// run reads, commits and acknowledges until the body ends.
func (p *publication) run(ctx context.Context, body io.Reader, ack func() error) error {
	chunk := make([]byte, publishChunk)
	for full := false; ; {
		if full && len(chunk) < p.most {
			chunk = make([]byte, 2*len(chunk))
		}
		n, readErr := body.Read(chunk)
		full = n == len(chunk) && readErr == nil
		if problem := p.format.chunk(chunk[:n]); problem != nil {
			return problem
		}
		p.decoder.Feed(chunk[:n])
		refusal := p.gather()
		if len(p.events) > 0 {
			if err := p.commit(ctx); err != nil {
				return err
			}
			if ack != nil {
				if err := ack(); err != nil {
					return cutShort(err)
				}
			}
		}
		switch {
		case refusal != nil:
			return refusal
		case readErr == io.EOF:
			if problem := p.format.end(&p.decoder, p.total.Count > 0); problem != nil {
				return problem
			}
			return nil // see incomplete
		case readErr != nil && p.relay.draining():
			return stoppingProblem()
		case readErr != nil:
			return cmp.Or(p.refusal(), cutShort(readErr))
		}
	}
}

// incomplete returns why the last event was dropped, if the body has ended within it (WHATWG HTML, section 9.2.6); "" =
// none was dropped.
func (p *publication) incomplete() string {
	if p.decoder.Partial() {
		return "the last event was not published: no blank line follows it"
	}
	return ""
}

// gather makes a group of the complete events that were read. An error is about the event after the group.
func (p *publication) gather() error {
	p.bytes, p.events = p.bytes[:0], p.events[:0]
	var e sse.Event
	for p.decoder.Next(&e) {
		if e.Topic != "" && e.Topic != p.topic {
			return badField("topic", "event %d names the topic %q, but this stream goes to %q; post to /events for several topics",
				p.number+uint64(len(p.events))+1, clip(e.Topic), p.topic)
		}
		if err := validate(e); err != nil {
			return err
		}
		// If bytes moves to a larger array, earlier entries keep the old one.
		bytes, entry, err := p.relay.encode(p.bytes, e, p.topic)
		if err != nil {
			return err
		}
		p.bytes = bytes
		p.events = append(p.events, entry)
	}
	var limit *sse.LimitError
	if errors.As(p.decoder.Err(), &limit) {
		return p.relay.eventTooLarge()
	}
	return p.decoder.Err()
}

// commit commits the group, if the publisher still may publish.
func (p *publication) commit(ctx context.Context) error {
	if refusal := p.refusal(); refusal != nil {
		return refusal
	}
	first := p.number + 1
	p.number += uint64(len(p.events))
	receipt, err := p.relay.commit(ctx, p.topic, p.key, first, p.events...)
	if err != nil {
		return err
	}
	p.fresh = p.fresh || !receipt.Duplicate
	p.total = receipt
	p.total.Count = min(receipt.Count, p.number) // the publisher may send again what an earlier request has committed
	return nil
}

// end ends the topic, if the body was complete and the publisher still may publish.
func (p *publication) end(ctx context.Context) error {
	if refusal := p.refusal(); refusal != nil {
		return refusal
	}
	if why := p.incomplete(); why != "" {
		return badField("end", "the topic stays open, because %s", why)
	}
	return p.relay.End(ctx, p.topic)
}

// refusal returns why the publisher may no longer publish; nil = it may.
func (p *publication) refusal() *Problem { return checkGrant(p.grant) }

// checkGrant returns why a grant has ended; nil = it has not.
func checkGrant(grant *access.Grant) *Problem {
	if grant == nil {
		return nil
	}
	now := time.Now()
	switch ends, _ := grant.Ends(now); {
	case ends.IsZero():
		return newProblem(http.StatusForbidden, "the token was revoked")
	case !ends.After(now):
		return newProblem(http.StatusUnauthorized, "the token that this stream was opened with has expired, or is not configured any more")
	}
	return nil
}

// Wake implements push.Fanout. It ends the stream if the publisher may no longer publish.
func (p *publication) Wake() {
	if p.refusal() != nil {
		p.interrupt()
	}
}

// receipt returns the Receipt for all groups.
func (p *publication) receipt() Receipt {
	total := p.total
	total.Duplicate = total.Count > 0 && !p.fresh
	return total
}

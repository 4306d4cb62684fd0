package mirror

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"

	"freshet/relay/internal/replication"
	"freshet/relay/topic"
	"freshet/ringbuf"
)

var (
	errUnavailable = errors.New("no upstream provides the topic")
	errOutOfOrder  = errors.New("the upstream sent a frame out of order")
)

// run pulls the topic until the replica is dropped. It tries the upstream of the control stream
// first, and then the others in turn.
func (r *replica) run() {
	m := r.mirror
	var last *link
	for next, failures := 0, 0; r.ctx.Err() == nil; next++ {
		l := m.link.Load()
		// Without an accepted token there are no revocations, so nothing private is pulled.
		if barred := l.tokenRefused && m.tokenFor(r.name) != ""; barred || l.err != nil || l.searching {
			r.update(func() {
				if barred || l.err != nil && r.ring == nil {
					r.setRefusal(errUnavailable)
				}
			})
			select {
			case <-l.replaced:
			case <-r.ctx.Done():
			}
			continue
		}
		if l != last {
			last, next = l, l.upstream
		}
		p := pull{replica: r, from: m.upstreams[next%len(m.upstreams)]}
		err := p.run()
		if failures++; p.connected {
			failures = 0
		}
		r.update(func() { r.disconnect(err, failures) })
		m.backOff(r.ctx, failures)
	}
}

// disconnect handles the end of a pull.
func (r *replica) disconnect(err error, failures int) {
	m := r.mirror
	if r.upstream != nil {
		r.upstream, r.hangUp, r.since = nil, nil, time.Now()
	}
	if err != io.EOF {
		m.metrics.failures.Inc()
		m.config.Log.Debug("mirror pull failed", "topic", r.name, "error", err) // strangers can cause any number
	}
	switch status := statusOf(err); {
	case status == http.StatusGone || err == topic.ErrErased:
		r.end(true)
		r.setRefusal(topic.ErrErased)
	case status == http.StatusNoContent:
		r.end(false)
		r.setRefusal(err)
	case status == http.StatusUnauthorized && m.tokenFor(r.name) != "": // not the viewer's fault
		r.setRefusal(errUnavailable)
		m.warn(r.name, err)
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		r.setRefusal(err)
	case failures < len(m.upstreams):
	case r.ring != nil:
		m.warn(r.name, err)
	case status == http.StatusNotFound, status == http.StatusBadRequest:
		r.setRefusal(err)
	default:
		r.setRefusal(errUnavailable)
		m.warn(r.name, err)
	}
}

// warn logs a topic that cannot be pulled, at most once a minute for all topics.
func (m *Mirror) warn(topic string, err error) {
	if minute := time.Now().Unix() / 60; m.warnedIn.Swap(minute) != minute {
		m.config.Log.Warn("topic could not be mirrored", "topic", topic, "error", err)
	}
}

// A pull is one stream of a replica.
type pull struct {
	replica   *replica
	from      *upstream
	stream    *stream
	continues bool // the stream's next event follows the head of the replica's ring
	connected bool
}

// run applies the stream's frames until it fails.
func (p *pull) run() (err error) {
	r := p.replica
	req := request{topic: r.name, token: r.mirror.tokenFor(r.name)}
	r.update(func() {
		if p.continues = r.ring != nil && r.ring.Head().Seq > 0 && !r.needsCopy; p.continues {
			req.lastID = r.ring.Head().String()
		}
	})
	if p.stream, err = p.from.open(r.ctx, req); err != nil {
		return err
	}
	defer p.stream.close()
	for {
		kind, payload, err := p.stream.next()
		if err != nil {
			return err
		}
		switch kind {
		case replication.KindCopy:
			err = p.readCopy()
		case replication.KindEvent:
			err = p.readEvents(payload)
		case replication.KindStatus:
			err = p.readStatus(payload)
		case replication.KindPartial:
			err = p.readPartial(payload)
		}
		if err != nil {
			return err
		}
	}
}

// readEvents appends an event and those that arrived with it, so that they share a wake-up.
func (p *pull) readEvents(payload []byte) (err error) {
	if !p.continues {
		return errOutOfOrder
	}
	events := make([]replication.Event, 0, 8)
	for {
		e, err := replication.ParseEvent(payload)
		if err != nil {
			return err
		}
		if events = append(events, e); !p.stream.hasEvent() {
			break
		}
		if _, payload, err = p.stream.next(); err != nil {
			return err
		}
	}
	p.replica.update(func() { err = p.replica.append(events) })
	p.replica.mirror.awaitMemory(p.replica.ctx)
	return err
}

func parseStatus(payload []byte) (status replication.Status, err error) {
	if err = json.Unmarshal(payload, &status); err == nil && status.Erased {
		err = topic.ErrErased
	}
	return status, err
}

func (p *pull) readStatus(payload []byte) error {
	status, err := parseStatus(payload)
	switch {
	case err != nil:
		return err
	case !p.continues:
		return errOutOfOrder
	}
	p.replica.update(func() { p.confirm(status) })
	return nil
}

// confirm applies a status, which also shows that the stream works. The replica is locked.
func (p *pull) confirm(status replication.Status) {
	r, s := p.replica, p.stream
	if r.setStatus(status); !p.connected {
		p.connected, p.continues = true, true
		r.upstream, r.since, r.hangUp = p.from, time.Now(), func() { s.cancel(io.EOF) }
		r.mirror.topics.SourceUp(reportedHere, r.name)
		r.setRefusal(nil)
	}
}

func (p *pull) readPartial(payload []byte) error {
	var seq uint64
	if err := json.Unmarshal(payload, &seq); err != nil {
		return err
	}
	if !p.continues {
		return errOutOfOrder
	}
	r := p.replica
	r.update(func() {
		known := r.ring.Partial()
		if r.ring.MarkPartial(seq); !known { // wake the mirrors of this mirror
			r.mirror.topics.LogGrew(r.log, r.ring, ringbuf.Growth{Head: r.ring.Head().Seq, Commit: time.Now()})
		}
	})
	return nil
}

package mirror

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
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
		p := pull{replica: r, from: m.upstreams[next%len(m.upstreams)], round: (failures + 1) / len(m.upstreams)}
		err := p.run()
		if failures++; p.connected {
			failures, p.round = 0, 0
		}
		if err == errLate { // a second connection would only compete for a slow path
			next--
		}
		refusal := p.outlook(err)
		missed := false
		r.update(func() {
			p.disconnect(err, refusal)
			missed = r.refusal == err && r.isMiss()
		})
		if missed { // by then it is dropped, unless somebody has asked again
			sleep(r.ctx, 2*time.Second)
			continue
		}
		sleep(r.ctx, p.pause())
		m.backOff(r.ctx, failures)
	}
}

// pause returns how long to wait after a discarded copy, so that failures cause little traffic.
func (p *pull) pause() time.Duration {
	const bytesPerSecond, longest = 2 << 20, 30 * time.Second
	return min(longest, time.Duration(p.discarded*int64(min(p.round, 1000)))*(time.Second/bytesPerSecond))
}

// patience is how long a new topic's subscribers wait for room: longer than missTime, and less than
// the ten seconds after which they give up.
const patience = 8 * time.Second

// outlook returns the refusal for a topic without a log after a failure; nil = its subscribers should
// wait for the next attempt. The caller holds no lock.
func (p *pull) outlook(err error) error {
	m, name := p.replica.mirror, p.replica.name
	refusal, hopeful := errUnavailable, false
	switch status, problem := statusOf(err), problemOf(err); {
	case p.round == 0:
	case status == http.StatusNotFound, status == http.StatusBadRequest:
		refusal = err
	case err == errNoMemory:
		refusal = overLimit("limits.memory", int(m.limit.Load()), "", "the topics that this mirror is copying exceed %d bytes")
		hopeful = p.discarded <= m.limit.Load()/2 // other copies were in the way
	case problem.Limit == shareLimit && problem.Max > 0 && strings.HasPrefix(name, problem.Prefix):
		refusal, hopeful = m.makeRoom(p.replica, problem.Prefix, int(problem.Max))
	}
	if p.round == 0 || hopeful && time.Since(p.replica.created) < patience {
		return nil
	}
	return refusal
}

// disconnect handles the end of a pull. refusal is the result of outlook. The replica is locked.
func (p *pull) disconnect(err, refusal error) {
	r, m := p.replica, p.replica.mirror
	if r.upstream != nil {
		r.upstream, r.hangUp, r.since = nil, nil, time.Now()
	}
	if err == errNoMemory {
		r.overflows++
	}
	if err != io.EOF {
		m.metrics.failures.Inc()
		m.config.Log.Debug("mirror pull failed", "topic", r.name, "error", err) // strangers can cause any number
	}
	status, problem := statusOf(err), problemOf(err)
	fromRelay, denied := problem.Detail != "", status == http.StatusUnauthorized || status == http.StatusForbidden
	switch {
	case status == http.StatusGone || err == topic.ErrErased:
		r.end(true)
		r.setRefusal(topic.ErrErased)
	case status == http.StatusNoContent:
		r.end(false)
		r.setRefusal(err)
	case denied && p.token != m.tokenFor(r.name): // a reload has overtaken the request
	case status == http.StatusUnauthorized && p.token != "": // not the viewer's fault
		if problem.Field != "topic" { // else it is the answer of a template's origin
			m.token.Load().rejected.Store(true)
		}
		r.setRefusal(errUnavailable)
		m.warn(r.name, err)
	case denied && fromRelay:
		r.withdraw(err, topic.EndingLogin)
	case denied, refusal == err && (fromRelay || r.ring == nil):
		r.setRefusal(err)
	case refusal != nil:
		if m.warn(r.name, err); r.ring == nil {
			r.setRefusal(refusal)
		}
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
	round     int // how often all upstreams will have failed if this one does
	token     string
	stream    *stream
	continues bool // the stream's next event follows the head of the replica's ring
	connected bool
	discarded int64 // bytes of a copy that was not installed
}

// run applies the stream's frames until it fails.
func (p *pull) run() (err error) {
	r := p.replica
	p.token = r.mirror.tokenFor(r.name)
	req := request{topic: r.name, token: p.token, pulses: r.mirror.topics.HasPulses()}
	r.update(func() {
		req.backlog, req.stateFirst = r.backlog(), r.ring == nil && !r.isResumed
		if p.continues = r.ring != nil && r.ring.Head().Seq > 0 && !r.needsCopy; p.continues {
			req.lastID = r.ring.Head().String()
		}
	})
	if p.stream, err = p.from.open(r.ctx, req); err != nil {
		return err
	}
	defer p.stream.close()
	defer r.mirror.pullsWithoutPulses.CompareAndDelete(r.log, p)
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
		case replication.KindPulse:
			err = p.readPulse(payload)
		}
		if err != nil {
			return err
		}
	}
}

// backlog returns how many bytes of the log a copy may have. The replica is locked.
func (r *replica) backlog() int { return max(1, int(r.mirror.limit.Load()/2)>>(2*r.overflows)) }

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
	p.replica.mirror.freeMemory()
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
	r := p.replica
	r.update(func() {
		// A status lacks the end until all events were sent. A copy settles whether there is one.
		if r.isRevivedBy(status) && !p.connected && status.DownSince == 0 {
			r.needsCopy, err = true, io.EOF
		} else {
			p.confirm(status)
		}
	})
	return err
}

// confirm applies a status, which also shows that the stream works. The replica is locked.
func (p *pull) confirm(status replication.Status) {
	r, s := p.replica, p.stream
	if r.setStatus(status); !p.connected {
		p.connected, p.continues = true, true
		r.upstream, r.since, r.hangUp = p.from, time.Now(), func() { s.cancel(io.EOF) }
		if s.clock == nil {
			r.current = currency{}
			r.mirror.pullsWithoutPulses.Store(r.log, p)
		}
		r.mirror.topics.SourceUp(reportedHere, r.name)
		if r.setRefusal(nil); p.token != "" {
			r.mirror.token.Load().rejected.Store(false)
		}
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

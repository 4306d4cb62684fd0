package origin

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"freshet/origin/internal/continuity"
	"freshet/origin/sse"
)

// This file tells the pull's continuity.Machine what the origin did, and acts on its answers.

// checkOpening reports the loss that a new connection shows before its first message.
func (p *pull) checkOpening(ctx context.Context, resumed bool) error {
	var resumedAt string
	if response := p.conn.reader.response; response != nil {
		resumedAt = response.resumedAt()
	}
	s := p.source
	switch loss := p.out.position.continuity.Opened(resumedAt); {
	case s.can.Poll > 0:
	case !resumed && p.keys != nil && p.keys.missedNone:
		p.keys.missedNone = false
	case loss != continuity.None:
		return p.reportReconnect(ctx, loss)
	case !resumed && s.Index != nil && s.Template == "" && !p.searched:
		err := p.out.gaps.inheritTopics(ctx)
		p.searched = err == nil
		return err
	}
	p.out.position.checkProof(ctx)
	return nil
}

// checkEnd is for a topic that has ended while nobody pulled it. If the origin was not asked for a replay, the
// topic's last events may be missing.
func (p *pull) checkEnd(ctx context.Context) error {
	if !p.opener.awaitsReplay || p.out.position.newest == "" {
		return nil
	}
	if loss := cmp.Or(p.out.position.continuity.Opened(""), p.out.position.continuity.Event()); loss != continuity.None {
		return p.out.gaps.gap(ctx, p.scope.topic, p.out.position.holeHere(gapReason(loss)))
	}
	return nil
}

// noteAccepted makes the next connection without an id a loss, if this one could bring events.
func (p *pull) noteAccepted() {
	if !p.out.position.continuity.IsConnected() && !p.conn.reader.isWaiting && !p.keys.isIdle() {
		p.out.position.continuity.Accepted()
		p.out.position.saveBookmark()
	}
}

// reportReconnect reports a loss between two connections.
func (p *pull) reportReconnect(ctx context.Context, loss continuity.Loss) error {
	if err := p.out.commits.flush(ctx); err != nil { // greetings and the like
		return err
	}
	if loss != continuity.NoID && loss != continuity.Refused { // see beginTransform
		p.bases.gap("")
	}
	err := p.out.applier.reportResendable(ctx, p.scope.topic, p.out.position.holeHere(gapReason(loss)))
	p.out.ownership.own.allMarked = err == nil && !p.repair.holdsPlace()
	return err
}

// checkID reports the loss that a message's id shows. Call it before the outputs take effect.
func (p *pull) checkID(ctx context.Context, m *sse.Event, outputs []Output) error {
	isLoss := m.Type == sse.TypeGap || m.Type == typeOversize || m.Type == typeLost
	if isLoss && (p.scope.topic != "" || m.Topic == "") {
		p.out.position.continuity.Reported()
	}
	if m.ID == "" {
		return nil
	}
	seen := continuity.New
	if isSuspect, isInherited := p.out.position.continuity.Suspects(m.ID); isSuspect {
		seen = p.out.dedup.recognize(ctx, outputs, isInherited)
	}
	loss, missing := p.out.position.continuity.Message(m.ID, seen, p.conn.waited)
	p.conn.waited = 0
	p.conn.message.isEcho = p.out.dedup.isEcho(ctx, m.ID, p.caller.cursor, outputs)
	p.out.position.checkProof(ctx)
	return p.reportIDs(ctx, m.ID, loss, missing)
}

// checkBareID is checkID for an id that has come without a message, at the end of a read.
func (p *pull) checkBareID(ctx context.Context) error {
	id := p.conn.reader.place
	if id == p.out.position.passedID || id == p.out.position.continuity.Cursor() {
		return nil
	}
	loss, missing := p.out.position.continuity.BareID(id)
	return p.reportIDs(ctx, id, loss, missing)
}

func (p *pull) reportIDs(ctx context.Context, id string, loss continuity.Loss, missing uint64) error {
	if loss == continuity.None {
		return nil
	}
	if loss == continuity.Skipped {
		p.source.Metrics.jumps.Inc()
		p.source.Metrics.jumped.Add(float64(missing))
	}
	if p.source.mayWarn() {
		p.scope.log.Warn("ids do not continue after a reconnect", "from", p.out.position.continuity.Cursor(), "to", id)
	}
	return p.reportReconnect(ctx, loss)
}

// describeAttempt says how an attempt has ended that began at a time. Only an HTTPStream can refuse an id.
func (p *pull) describeAttempt(began time.Time, resumed bool, r Reader, err error) continuity.Attempt {
	a := continuity.Attempt{URL: p.nextURL, Took: time.Since(began), IsAwaited: p.isAwaited()}
	if _, isHTTP := p.source.transport.(HTTPStream); !isHTTP {
		return a
	}
	a.Resumed = resumed
	if status, ok := errors.AsType[*StatusError](err); ok && r == nil {
		a.Status, a.Advised = status.Status, status.after > 0
	} else if empty, ok := errors.AsType[emptyError](err); ok {
		a.Status, a.IsEmpty, a.Advised = http.StatusOK, true, empty.hasRetryAfter
	} else if response, ok := r.(responseReader); ok {
		a.Status, a.Advised = http.StatusOK, response.isAdvised()
		a.IsEmpty = errors.Is(err, io.EOF) && !p.conn.hasMessages && p.out.position.continuity.Request() == p.caller.last.After
	}
	return a
}

// checkRefusal follows up on an attempt that has failed with err, and reports whether to repeat it at once.
// Otherwise it returns the error that counts: for viewers who wait, that is not one about their id.
func (p *pull) checkRefusal(ctx context.Context, err error) (retries bool, _ error) {
	attempt := p.attempt
	refused := p.out.position.continuity.Cursor()
	switch p.out.position.continuity.Ended(attempt) {
	case continuity.Retry:
		p.out.position.save()
		if p.source.mayWarn() {
			p.scope.log.Warn("feed gave up an id that its origin refuses", "id", p.source.redact(refused))
		}
		return true, err
	case continuity.Probe:
		failure := p.probe(ctx, attempt)
		retries = p.out.position.continuity.Probed(failure == nil) == continuity.Retry
		if attempt.IsAwaited && !retries {
			err = failure
		}
	}
	return retries, err
}

var errStayedOpen = errors.New("the probe's stream has stayed open")

// probe repeats a refused attempt without the id, and discards what comes. It returns nil if the origin serves that.
func (p *pull) probe(ctx context.Context, refused continuity.Attempt) (err error) {
	p.caller.url, p.caller.cursor = p.scope.urls[refused.URL], ""
	var lastID string
	connection, disconnect := context.WithCancelCause(ctx)
	defer disconnect(nil)
	p.call(ctx, func(c *caller) {
		var r Reader
		if r, err = c.dial(connection); err != nil {
			return
		}
		defer r.Close()
		defer time.AfterFunc(continuity.RefusalTime, func() { disconnect(errStayedOpen) }).Stop()
		for err == nil {
			_, err = r.Next(connection)
		}
		lastID = r.Place()
	})
	isPollWithNews := errors.Is(err, io.EOF) && lastID != "" && lastID != p.out.position.continuity.Cursor()
	if context.Cause(connection) == errStayedOpen || isPollWithNews && !refused.IsAmbiguous() {
		err = nil
	}
	p.caller.failed(err)
	p.saveWait()
	p.caller.session.Ended(outcomeOf(err))
	return err
}

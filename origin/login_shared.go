package origin

import (
	"context"
	"errors"
	"time"
)

// Providers meter logins, and some cancel a token when they issue the next. So the pulls of a feed
// share one grant, and one of them at a time replaces it.
//
// A refusal may be about the topic and not the login, and viewers choose the topics of a template. So a
// refusal only marks the grant. It is discarded when the limit for that pull's standing allows it.

// A standing says how much a pull's refusal tells about the login.
type standing int

const (
	standingFailing  standing = iota // the pull has not worked since its start or its last refusal
	standingWorking                  // it has worked until now
	standingUnproven                 // it is a template's topic that has never worked
	standings
)

const (
	minLoginPause = time.Second // after a failed login, and between the discards of working pulls
	maxLoginPause = time.Minute // between those of unproven pulls; that of failing ones doubles up to it
)

// sharedLogin is the state that the pulls of a Login share.
type sharedLogin struct {
	turn      chan struct{} // is full while a pull may be logging in for all
	current   *grant        // nil = there is none to reuse
	singleUse bool          // the last response was not reusable, so pulls need not wait for each other

	failure     error // of the last login
	failedUntil time.Time

	nextDiscard  [standings]time.Time
	failingPause time.Duration // the last one for standingFailing
}

// obtain returns the shared grant, or logs in. fresh says that it did the latter.
func (l *Login) obtain(ctx context.Context, r Request, polled bool) (g *grant, fresh bool, err error) {
	if l.NoReuse {
		g, err = l.request(ctx, r)
		return g, true, err
	}
	endTurn, err := l.awaitTurn(ctx)
	if err != nil {
		return nil, false, err
	}
	defer endTurn()
	if g, err = l.reusable(); g != nil || err != nil {
		return g, false, err
	}
	g, err = l.request(ctx, r)
	if err == nil {
		l.keep(g, polled)
		return g, true, nil
	}
	if ctx.Err() == nil {
		l.fail(nil, err)
	}
	g, _ = l.reusable()
	if g != nil { // an early renewal has failed
		return g, false, nil
	}
	return nil, false, err
}

// awaitTurn waits until no other pull is making a login that this one could use.
func (l *Login) awaitTurn(ctx context.Context) (end func(), err error) {
	l.mu.Lock()
	if l.shared.turn == nil {
		l.shared.turn = make(chan struct{}, 1)
	}
	turn := l.shared.turn
	l.mu.Unlock()
	select {
	case turn <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.shared.singleUse {
		<-turn
		return func() {}, nil
	}
	return func() { <-turn }, nil
}

// reusable returns the shared grant, or the error of a recent login. With neither, a login is due.
func (l *Login) reusable() (*grant, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s, now := &l.shared, time.Now()
	s.discardIfDue(now)
	g, paused := s.current, now.Before(s.failedUntil)
	switch {
	case g != nil && (g.renewAt.IsZero() || now.Before(g.renewAt)):
		return g, nil
	case !paused:
		return nil, nil
	case g != nil && now.Before(g.expiresAt):
		return g, nil
	}
	if status, ok := errors.AsType[*StatusError](s.failure); ok && status.after > 0 {
		return nil, &StatusError{Status: status.Status, after: s.failedUntil.Sub(now), body: status.body}
	}
	return nil, s.failure
}

// keep takes a new grant.
func (l *Login) keep(g *grant, polled bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &l.shared
	s.singleUse = !polled && g.renewAt.IsZero()
	if s.singleUse {
		s.current = nil
	} else {
		s.current = g
	}
}

// fail pauses logins after one that failed, or that brought the useless grant g.
func (l *Login) fail(g *grant, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &l.shared
	if s.current == g {
		s.current = nil
	}
	pause := minLoginPause
	if status, ok := errors.AsType[*StatusError](err); ok {
		pause = max(pause, status.after)
	}
	s.failure, s.failedUntil = err, time.Now().Add(pause)
}

// refuse marks a grant, and reports whether the next request would get another one.
func (l *Login) refuse(g *grant, by standing) (replaced bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	g.refusedFor[by] = true
	l.shared.discardIfDue(time.Now())
	return l.shared.current != g
}

// forgive eases the limit for failing pulls, after a new login has cured one. That for unproven pulls
// stays: if the provider limits the streams of a token, a new login cures any topic that a viewer chooses.
func (l *Login) forgive() {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &l.shared
	s.nextDiscard[standingFailing] = s.nextDiscard[standingFailing].Add(minLoginPause - max(s.failingPause, minLoginPause))
	s.failingPause = 0
}

func (s *sharedLogin) discardIfDue(now time.Time) {
	if s.current == nil {
		return
	}
	for by := range standings {
		if s.current.refusedFor[by] && !now.Before(s.nextDiscard[by]) {
			s.current = nil
			s.nextDiscard[by] = now.Add(s.pauseAfterDiscard(by))
			return
		}
	}
}

func (s *sharedLogin) pauseAfterDiscard(by standing) time.Duration {
	switch by {
	case standingWorking:
		return minLoginPause
	case standingFailing:
		s.failingPause = min(2*max(s.failingPause, minLoginPause), maxLoginPause)
		return s.failingPause
	}
	return maxLoginPause
}

package topic

import (
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"freshet/origin/sse"
)

// AuthNotice is how long before the end of a login the client gets freshet.auth, at least.
const AuthNotice = 30 * time.Second

// A stream gets that notice up to noticeSpread earlier, so that clients whose logins end together do not renew at once.
const noticeSpread = 6 * time.Second

// The streams of a login that expires end one after the other, over authSpread, so that their clients do not all come back
// at once. Those of a login that is withdrawn end immediately.
const authSpread = 5 * time.Second

// A Login is the reason why a client may read the topic. Streams can share it. If it has a method
// Replaced() bool, that reports whether it has ended in favor of one with another Limit.
type Login interface {
	// Ends returns when the login ends, or has ended, and when to ask again; zero = not before it ends. It does not block.
	Ends(now time.Time) (at, again time.Time)
	// Release is called when the stream has ended.
	Release()
}

// Public is the Login of a client that may read because anybody may. Its stream ends as soon as
// Config.NeedsLogin says otherwise, and costs no memory for that.
var Public Login = publicLogin{}

type publicLogin struct{}

func (publicLogin) Ends(now time.Time) (at, again time.Time) { return now.Add(24 * time.Hour), again }
func (publicLogin) Release()                                 {}

// logins has the streams of a topic that end with a login.
//
//	a login is due ─▶ timer: a new round begins, and the audience is woken
//	                      └▶ each stream that is due checks its login, and says when it is due next
//
// Between rounds, a stream with a login compares one byte for each event, and one without a login does nothing. A round
// visits all streams with a login. So the more there are, the longer the pause between rounds. A timer for each
// stream would cost too much memory.
type logins struct {
	round   atomic.Uint32 // written under mu
	private atomic.Bool   // Public is no login for the topic; written under mu

	// mu guards what follows
	mu    sync.Mutex
	all   map[*Subscriber]*streamLogin
	due   map[*Subscriber]*streamLogin // those that must check their login
	timer *time.Timer
	next  steadyTime // when the timer fires; 0 = it does not run
	last  steadyTime // when the last round began; 0 = none has
}

type streamLogin struct {
	Login            // static
	told  *int64     // the client knows that it needs a new login before this, in Unix seconds; owned by the stream's loop
	ends  int64      // what Ends returned last, in Unix seconds; owned by the stream's loop
	next  steadyTime // when it is due; guarded by logins.mu
}

const (
	// The value of Subscriber.loginRound is the round in which the subscriber last checked its login, or one of
	// these. Rounds count from 1 to lastRound, and then begin again.
	noLogin   = 0   // the subscriber has no login
	unchecked = 255 // it checks its login when it is next asked for events
	anonymous = 254 // its login is Public
	lastRound = 253
)

const (
	// The pause between two rounds. With it, rounds take at most 2 % of a processor.
	pausePerStream = 5 * time.Microsecond
	shortestPause  = 100 * time.Millisecond

	// loginsAtOnce is how many streams a round visits while it holds the lock, which event loops need.
	loginsAtOnce = 1024
)

// add makes a stream end with a login. The topics of a stream share told, so that the client is told once.
func (ls *logins) add(s *Subscriber, login Login, told *int64) {
	if login == Public {
		s.loginRound = anonymous
		s.topic.checkPublic() // access may have changed while the request waited
		return
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.all == nil {
		ls.all = make(map[*Subscriber]*streamLogin, 1)
		ls.round.CompareAndSwap(noLogin, 1)
	}
	l := &streamLogin{Login: login, told: told}
	ls.all[s] = l
	ls.setDue(s, l)
	s.loginRound = unchecked
}

// setDue makes a stream check its login when it is next asked for events. The caller holds ls.mu.
func (ls *logins) setDue(s *Subscriber, l *streamLogin) {
	if ls.due == nil {
		ls.due = make(map[*Subscriber]*streamLogin, 1)
	}
	ls.due[s] = l
}

// takeDue returns the stream's login if the stream must check it, else nil.
func (ls *logins) takeDue(s *Subscriber) *streamLogin {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.due[s]
	if delete(ls.due, s); len(ls.due) == 0 {
		ls.due = nil
	}
	return l
}

func (ls *logins) remove(s *Subscriber) {
	ls.takeDue(s)
	ls.mu.Lock()
	l := ls.all[s]
	if delete(ls.all, s); len(ls.all) == 0 {
		ls.all = nil // an idle topic keeps neither map nor timer
		if ls.timer != nil {
			ls.timer.Stop()
			ls.timer, ls.next = nil, 0
		}
	}
	ls.mu.Unlock()
	l.Release()
}

// schedule makes a stream check its login at a time, or a little later. Then it calls beginRound.
func (ls *logins) schedule(l *streamLogin, at time.Time, beginRound func()) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l.next = steadyTimeOf(at)
	if ls.timer == nil {
		ls.timer = time.AfterFunc(math.MaxInt64, beginRound)
	}
	if ls.next == 0 || l.next < ls.next {
		ls.setTimer(l.next)
	}
}

// setTimer lets the next round begin at a time, or when the pause after the last one is over. The caller holds ls.mu.
func (ls *logins) setTimer(at steadyTime) {
	pause := max(shortestPause, time.Duration(len(ls.all))*pausePerStream)
	ls.next = max(at, ls.last+steadyTime(pause))
	ls.timer.Reset(time.Duration(ls.next - steadyNow()))
}

// beginRound begins a round for the streams that are due by a time. It returns false if there are none.
func (ls *logins) beginRound(by steadyTime) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.last, ls.next = steadyNow(), 0
	next, visited := steadyTime(math.MaxInt64), 0
	for s, l := range ls.all {
		if l.next <= by {
			ls.setDue(s, l)
		} else {
			next = min(next, l.next)
		}
		visited++
		if visited%loginsAtOnce == 0 { // a map may change between two steps of a range
			ls.mu.Unlock()
			runtime.Gosched()
			ls.mu.Lock()
		}
	}
	isScheduled := ls.next != 0 && ls.next <= next // by a stream, during a pause
	if next < math.MaxInt64 && ls.timer != nil && !isScheduled {
		ls.setTimer(next)
	}
	if len(ls.due) == 0 {
		return false
	}
	ls.round.Store(ls.round.Load()%lastRound + 1)
	return true
}

// checkLogins makes the streams check the logins that are due by a time.
func (t *topic) checkLogins(by time.Time) {
	if t.logins.beginRound(steadyTimeOf(by)) {
		t.audience.wake()
	}
}

// checkPublic updates logins.private.
func (t *topic) checkPublic() {
	if needsLogin := t.set.config.NeedsLogin; needsLogin != nil {
		t.logins.mu.Lock()
		defer t.logins.mu.Unlock()
		t.logins.private.Store(needsLogin(t.name))
	}
}

// CheckLogins makes all streams check their logins now, since some may have ended early. Those
// streams get no further event.
func (s *Set) CheckLogins() {
	s.each(func(t *topic) {
		t.checkPublic()
		if t.logins.beginRound(math.MaxInt64) || t.logins.private.Load() {
			t.audience.wake()
		}
	})
}

// loginIsDue reports whether the subscriber must check its login. It is called for each event.
func (s *Subscriber) loginIsDue() bool {
	if s.loginRound == anonymous {
		return s.topic.logins.private.Load()
	}
	return s.loginRound != noLogin && s.enterRound()
}

// enterRound reports whether a round has begun in which the subscriber is due.
func (s *Subscriber) enterRound() bool {
	ls := &s.topic.logins
	if s.loginRound == uint8(ls.round.Load()) {
		return false
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if s.loginRound = uint8(ls.round.Load()); ls.due[s] != nil {
		s.loginRound = unchecked
	}
	return s.loginRound == unchecked
}

// checkLogin ends the reader, owes its client a notice, or schedules the next check. The login must
// be due.
func (r *reader) checkLogin() {
	s, t := r.sub, r.sub.topic
	if s.loginRound == anonymous {
		r.ending = EndingLogin
		return
	}
	s.loginRound = uint8(t.logins.round.Load())
	l := t.logins.takeDue(s)
	now := time.Now()
	ends, again := l.Ends(now)
	next := ends.Add(authSpread * time.Duration(s.rank) / ranks)
	withdrawn := !now.Before(ends) && ends.Unix() < l.ends
	if l.ends = ends.Unix(); withdrawn || !now.Before(next) {
		replaced, ok := l.Login.(interface{ Replaced() bool })
		if ok && replaced.Replaced() && r.replica == nil && !s.is(quiet) {
			r.newLimit = true
		} else {
			r.ending = EndingLogin
		}
		return
	}
	noticeAt := ends.Add(-AuthNotice - noticeSpread*time.Duration(s.rank)/ranks)
	if now.Before(noticeAt) {
		next = noticeAt
	} else if ends.Unix() > *l.told && !s.is(quiet) { // the login may have been prolonged since
		*l.told, r.expires = ends.Add(AuthNotice).Unix(), max(1, ends.Sub(now))
	}
	if !again.IsZero() && again.Before(next) {
		next = again
	}
	t.logins.schedule(l, next, func() { t.checkLogins(time.Now()) })
}

func (r *reader) readExpiry(b *batch) readResult {
	if !b.offerControl(r, sse.TypeAuth, expiresIn(r.expires), r.resumeID()) {
		return readFull
	}
	r.expires = 0
	return readAgain
}

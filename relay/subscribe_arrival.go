package relay

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"freshet/relay/access"
	"freshet/relay/clients"
	"freshet/relay/push"
	"freshet/relay/topic"
)

// An arrival is a subscribe request without an answer yet.
//
//	GET ─▶ access is decided ─▶ granted keys, limits ─▶ its topic.Subscription is ready ─▶ response
//
// Before access is decided, the relay does nothing for the topic, and asks nobody else about it.
//
// Most arrivals need not wait. The others have no goroutine while they wait, so a topic with a dead origin does not
// delay other topics. When something has come they are woken, check again, and continue or wait again.
type arrival struct {
	// static after construction
	relay   *Relay
	engine  push.Engine // that serves the request
	w       http.ResponseWriter
	request *http.Request
	wanted  topic.Request
	format  format
	upgrade *upgrade // nil = no WebSocket

	verdicts []atomic.Pointer[access.Verdict] // for each topic; nil = not decided yet

	// wakes counts the wake-ups since the last check. The goroutine that raises it from 0 gives the arrival to a
	// worker, which owns it until wakes is 0 again. At first the handler owns it.
	wakes atomic.Int32

	// owned by the handler, or by the worker that has the arrival
	resume       func(answer func()) // runs answer
	undo         []func()            // stop the timers and callbacks that can wake it
	holder       *clients.Holder     // for admission.left
	counted      int                 // how many subscribers were counted
	subscription *topic.Subscription // nil = not made yet, or handed on
	refusal      *refusal            // nil = none so far
	taken        bool                // the engine sends the response
	throttle     *time.Timer         // wakes it while its client is in debt; nil = it never was
	throttled    time.Time           // since when
}

// An arrival waits for its turn at the application for turnTimeout, and until access is decided for
// accessTimeout. The difference is for answers that are on their way, which would otherwise be wasted.
const (
	turnTimeout   = 10 * time.Second
	accessTimeout = 15 * time.Second
)

// throttleTimeout is how long it waits for its client's share of the processors.
const throttleTimeout = 5 * time.Second

// arrive answers the request now, or as soon as everything that it needs is here.
func (a *arrival) arrive(credentials access.Credentials) {
	a.wakes.Store(1)
	a.verdicts = make([]atomic.Pointer[access.Verdict], len(a.wanted.Parts))
	waiting, abandon := context.WithCancel(context.Background())
	a.undo = append(a.undo, abandon)
	for i := 0; i < len(a.verdicts) && a.refusal == nil; i++ {
		a.decideAccess(waiting, i, credentials)
	}
	if !a.waits() {
		a.answer()
		return
	}
	gone := context.AfterFunc(a.request.Context(), a.Wake)
	noTurn := time.AfterFunc(turnTimeout, abandon)
	a.undo = append(a.undo, func() { gone() }, func() { noTurn.Stop() })
	recordOf(a.w).postponed()
	resume, wait := a.engine.Postpone(a.w, a.request)
	a.resume = resume
	a.proceed()
	wait()
}

// decideAccess starts the decision whether the client may read the i-th topic.
func (a *arrival) decideAccess(waiting context.Context, i int, credentials access.Credentials) {
	if isOperator(a.request) {
		a.verdicts[i].Store(&access.Verdict{Answer: access.Allowed})
		return
	}
	v, ask := a.relay.access.Decide(access.Request{
		Action: access.Read, Topic: a.wanted.Parts[i].Topic, Credentials: credentials, Client: a.wanted.Client, Context: waiting,
	})
	if ask == nil {
		a.verdicts[i].Store(&v)
		return
	}
	if a.refusal = a.count(); a.refusal != nil {
		return
	}
	decide := func(v access.Verdict) {
		if a.verdicts[i].CompareAndSwap(nil, &v) {
			a.Wake()
		}
	}
	timeUp := time.AfterFunc(accessTimeout, func() {
		decide(access.Verdict{Answer: access.Later, Detail: "the authorization request timed out"})
	})
	a.undo = append(a.undo, func() { timeUp.Stop() })
	ask(decide)
}

// Wake makes a worker check the arrival again. It does not block.
func (a *arrival) Wake() {
	if a.wakes.Add(1) == 1 {
		a.relay.arrivals.push(a)
	}
}

// proceed answers the request, or leaves it until the next wake-up.
func (a *arrival) proceed() {
	for {
		seen := a.wakes.Load()
		if !a.waits() {
			a.resume(a.answer)
			return
		}
		if a.wakes.CompareAndSwap(seen, 0) {
			return
		}
	}
}

// waits reports whether the arrival must wait for something.
func (a *arrival) waits() bool {
	if a.refusal != nil || a.request.Context().Err() != nil {
		return false
	}
	if a.subscription == nil {
		for i := range a.verdicts {
			if a.verdicts[i].Load() == nil {
				return true
			}
		}
		if a.refusal = a.admit(); a.refusal != nil {
			return false
		}
	}
	if a.isThrottled() {
		return a.refusal == nil
	}
	if a.subscription == nil {
		recordOf(a.w).admitted(a)
		a.wanted.Gzip = a.format.Gzip && a.format.page == nil && a.upgrade == nil
		a.subscription = a.relay.topics.Subscribe(&a.wanted, a)
	}
	return a.subscription.Waits()
}

// isThrottled reports whether the request may be costly while its client is in debt. Then it is
// woken later, or refused if it would wait longer than throttleTimeout in all.
func (a *arrival) isThrottled() bool {
	if a.format.page == nil && !a.wanted.MayCostExtra() {
		return false
	}
	delay := a.wanted.Meter.Delay(a.wanted.Client)
	switch {
	case delay == 0:
		return false
	case a.throttle == nil:
		a.throttle, a.throttled = time.AfterFunc(delay, a.Wake), time.Now()
		a.undo = append(a.undo, func() { a.throttle.Stop() })
	default:
		a.throttle.Reset(delay)
	}
	timeout := throttleTimeout
	if a.format.segment != nil && !a.isPersonal() {
		timeout = segmentThrottleTimeout
	}
	if time.Since(a.throttled)+delay > timeout {
		a.refusal = deferred(a.relay.tooCostly())
	}
	return true
}

// admit returns why the arrival may not join its topics, once access is decided; nil = it may.
func (a *arrival) admit() *refusal {
	for i := range a.verdicts {
		if v := a.verdicts[i].Load(); v.Answer != access.Allowed {
			return a.accessRefusal(&a.wanted.Parts[i], v)
		}
	}
	if refusal := a.applyLimits(); refusal != nil {
		return refusal
	}
	if refusal := a.topicRefusal(a.relay.topics.Probe(&a.wanted)); refusal != nil {
		return refusal
	}
	if a.request.Method == http.MethodHead && a.format.page == nil {
		return &refusal{kind: refusalHead}
	}
	return a.count()
}

// applyLimits narrows the request to the keys that its client may read. Every way of reading a topic
// passes here.
func (a *arrival) applyLimits() *refusal {
	for i := range a.verdicts {
		keys := a.verdicts[i].Load().Keys
		if keys == nil {
			continue
		}
		if a.wanted.Mirror {
			return rejected(newProblem(http.StatusForbidden, "a mirror copies whole topics, and this client may read only some keys"))
		}
		if a.wanted.Limits == nil {
			a.wanted.Limits = make([]topic.Limit, len(a.verdicts))
		}
		a.wanted.Limits[i] = keys
		a.format.Gzip = a.format.Gzip && a.format.page != nil // a stream's compressed form has all keys
	}
	return nil
}

// count counts the arrival as a subscriber of each topic, unless a limit is reached.
func (a *arrival) count() *refusal {
	remote := a.request.RemoteAddr
	if !a.wanted.Client.IsValid() {
		remote = "" // see isFromCache
	}
	admit := (*admission).subscriber
	if a.wanted.Mirror {
		admit = (*admission).mirrorStream
	}
	for ; a.counted < len(a.wanted.Parts); a.counted++ {
		holder, over := admit(a.relay.admission, remote)
		if over != "" {
			return deferred(a.relay.tooManySubscribers(over))
		}
		a.holder = holder
	}
	return nil
}

// answer sends the stream, the page or the refusal, and releases what the arrival still holds.
func (a *arrival) answer() {
	for _, undo := range a.undo {
		undo()
	}
	if a.subscription != nil {
		if failure := a.subscription.Finish(); a.refusal == nil {
			a.refusal = a.topicRefusal(failure)
		}
	}
	a.format.Gzip = a.format.Gzip && a.gainsFromGzip()
	gone := a.request.Context().Err() != nil
	switch {
	case gone || a.refusal != nil:
	case a.format.page != nil && a.resume != nil && a.hasLostAccess(): // a stream checks that by itself
		a.refusal = deferred(newProblem(http.StatusServiceUnavailable, "access has changed while the request waited"))
	case a.format.page != nil:
		a.refusal = a.sendPage()
	default:
		a.refusal = a.beginStream()
	}
	if a.subscription != nil {
		a.subscription.Leave()
	}
	for range a.counted {
		a.relay.admission.left(a.holder)
	}
	if a.refusal != nil && !gone {
		a.refuse(a.refusal)
	}
	if !a.taken {
		recordOf(a.w).over()
	}
}

// hasLostAccess reports whether one of the verdicts no longer holds.
func (a *arrival) hasLostAccess() bool {
	now := time.Now()
	for i, part := range a.wanted.Parts {
		if grant := a.verdicts[i].Load().Grant; grant != nil {
			if ends, _ := grant.Ends(now); !now.Before(ends) {
				return true
			}
		} else if !isOperator(a.request) && a.relay.access.NeedsLogin(part.Topic) {
			return true
		}
	}
	return false
}

// arrivals are the arrivals that were woken and wait for a worker.
type arrivals struct {
	// static after construction
	background *sync.WaitGroup // of the workers

	// mu guards what follows
	mu      sync.Mutex
	woken   []*arrival
	workers int
}

// arrivalWorkers is how many arrivals can continue at once. To begin a compressed stream takes up to 30 ms.
const arrivalWorkers = 64

func (as *arrivals) push(a *arrival) {
	as.mu.Lock()
	defer as.mu.Unlock()
	as.woken = append(as.woken, a)
	if as.workers < arrivalWorkers {
		as.workers++
		as.background.Go(as.work)
	}
}

// work continues the arrivals that were woken, until there are no more.
func (as *arrivals) work() {
	for {
		as.mu.Lock()
		if len(as.woken) == 0 {
			as.woken = nil
			as.workers--
			as.mu.Unlock()
			return
		}
		a := as.woken[0]
		as.woken[0] = nil
		as.woken = as.woken[1:]
		as.mu.Unlock()
		a.proceed()
	}
}

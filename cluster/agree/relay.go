package agree

import (
	"container/heap"
	"maps"
	"slices"
	"time"

	"freshet/ringbuf"
)

// Config of one relay's part. A duration that is zero takes the default that its comment ends with.
type Config struct {
	Name   string
	Nonce  uint32 // random, drawn once per process: keeps its epochs and keys apart from those of others
	Alone  bool   // there will never be another relay: what is not known here, nobody knows
	Limits Limits // of every topic

	// Rules replace Limits and Ended for topics, but not for the cluster's own logs; nil: none.
	Rules *ringbuf.Rules

	Silence  time.Duration // a peer that owes an answer for this long, plus its distance, is replaced; 1 s
	Inquiry  time.Duration // a candidate waits this long for the last answer, plus the round trip; 500 ms
	Patience time.Duration // a publish that no owner has committed fails after this; 5 s
	Reach    time.Duration // a subscriber waits this long for the log to reach its last id; 2 s
	Linger   time.Duration // a relay goes on following a topic without subscribers for this long; 30 s
	Settle   time.Duration // a relay that joined gets no topics before this; 2 s
	KeyAge   time.Duration // publish keys are remembered for at least this long; 2 min
	Pause    time.Duration // between two attempts of anything; 100 ms
	Moves    int           // how many topics may have their turn at once (turns.go); 4096
	Queue    int           // how many events may wait here for one topic's owner; 65536
	Batch    int           // how many events a message to an owner may have; 4096
	Topics   int           // how many topics that have events may be held here; see TopicsFull; 0: no limit
	Keys     int           // how many publishers' keys are remembered for topics owned here; see KeysFull; 0: no limit
	History  bool          // there is a history on the disk, for which Record is called
	Forget   time.Duration // an unused topic is dropped after this long, and the end of an erased one forgotten; 24 h
	Ended    time.Duration // the end of a topic is remembered for this long; 1 h

	// ForgetKeys replaces Forget for a topic that has a state, unless it is pulled for its
	// subscribers; 0: Forget.
	ForgetKeys time.Duration

	// Expect is how many relays, this one included, a damaged log waits for at a cold start.
	// One of them may have an intact copy.
	Expect int

	// StateFirst lets an edge open a topic before it has the older events. The caller must heed Backfill.
	StateFirst bool
}

// Relay is one relay's part of the protocol. One goroutine calls its methods. After each call, Take returns what to send and to do.
type Relay struct {
	cfg     Config
	clock   time.Time // of the current call
	now     instant   // the same
	began   time.Time // of the first call
	ticket  uint64    // the last number given to a request or used for a key
	key     Key       // of events that clients publish here without a key
	counted uint64    // the highest number given under key in a topic that was dropped here since

	peers       map[string]*peer   // by name; see peers.go
	views       uint64             // counts changes of who is here and who can be reached
	memberLists [2]memberList      // those that can be reached, and all; see members
	older       olderList          // see OlderRelays
	transits    map[transit]uint64 // detours between others that lead over this relay, with their numbers
	detourDue   instant            // when to try again to make a detour; zero: never
	lastLost    instant            // when a relay last disappeared without having said that it leaves; zero: none has
	vacancies   []instant          // the same for each such relay that has not come back or been replaced, ascending
	majority    majority           // see vouch.go
	mostReached int                // the highest that Reached has been

	surveyed   map[string]Surveyed // each relay's latest answer; see Unsafe
	surveyedAt uint64              // views when surveyed was last emptied

	roundTrip    func(peer string) time.Duration // see SetRoundTrip; nil: all are zero
	shortestTrip func(peer string) time.Duration // see SetDistance; nil: all are zero
	linkLag      func(peer string) time.Duration // see SetLinkLag; nil: all are zero
	heartbeat    func()                          // see SetHeartbeat; nil: none

	topics   map[string]*topic
	list     topicList // see review.go
	turns    turns
	filled   int                    // topics that are not empty
	victims  victims                // see makeRoom
	keys     int                    // publishers' keys that are remembered for topics owned here
	promises map[string]keptPromise // of topics that were dropped here
	swept    instant                // when old promises were last dropped

	takeovers takeoverDebts
	epochs    epochCounters

	endAnswers map[string][]endAnswer // by topic; kept here so that an idle topic does not pay for them
	backfills  map[string]*backfill   // the same
	skipping   map[string]bool        // the same: the next copy is to begin at the state
	placements map[string]string      // the same: see Place

	completeAt map[string]instant // by late topic, up to when it has all events; see Behind

	fixedRule  ringbuf.Rule // of logs to which Config.Rules do not apply
	memory     memory
	displaced  displaced
	statePart  int // bytes; statePartBytes except in tests
	reviewStep int // topics; reviewedPerCall except in tests
	olderPart  int // bytes; olderPartBytes except in tests

	expirySuspended func(name string, fed bool) bool // see SuspendExpiry; nil: never
	isDerived       func(name string) bool           // see SetDerived; nil: no log is
	isViewOutput    func(name string) bool           // see SetViewOutputs; nil: no log is

	droppedEvents, unchangedSnapshots, unversionedSnapshots dropBudget

	unrecorded []string                                // topics with news for the history on the disk
	gapEvent   func(log string, after Position) []byte // see SetGapEvent

	presence presence
	absence  *absence     // nil: no restored log is in doubt
	expired  []expiredLog // at this start

	timers   timers
	urgent   instant // the last time for which a timer was set less than a Pause ahead
	batching bool
	dirty    []*topic // topics that flush has to look at when the call ends
	out      Output

	// Arrays of log tails, which are used again. shown is part of decisions that wait for Take, lent of those that Take returned last and
	// that may still be carried out; spare is free.
	spare, lent, shown []Entry

	delayOf func(log string) time.Duration // see DelayForgetting
}

// mostSpare is how many entries an array may have that is kept for another use.
const mostSpare = 1024

// Output is what was decided since the last Take, in order.
type Output struct {
	Messages  []Envelope
	Decisions []Decision
}

// Envelope is a message and the relay it goes to.
type Envelope struct {
	To      string
	Message Message
}

// New returns a relay that knows no other yet.
func New(cfg Config) *Relay {
	def := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	def(&cfg.Silence, time.Second)
	def(&cfg.Inquiry, 500*time.Millisecond)
	def(&cfg.Patience, 5*time.Second)
	def(&cfg.Reach, 2*time.Second)
	def(&cfg.Linger, 30*time.Second)
	def(&cfg.Settle, 2*time.Second)
	def(&cfg.KeyAge, 2*time.Minute)
	def(&cfg.Pause, 100*time.Millisecond)
	def(&cfg.Forget, 24*time.Hour)
	def(&cfg.ForgetKeys, cfg.Forget)
	def(&cfg.Ended, time.Hour)
	if cfg.Moves == 0 {
		cfg.Moves = 4096
	}
	if cfg.Queue == 0 {
		cfg.Queue = 1 << 16
	}
	if cfg.Batch == 0 {
		cfg.Batch = 4096
	}
	r := &Relay{
		cfg:      cfg,
		peers:    map[string]*peer{cfg.Name: {Member: Member{Name: cfg.Name, State: Starting}, link: linkUp}},
		transits: map[transit]uint64{},
		topics:   map[string]*topic{},
		promises: map[string]keptPromise{},
	}
	r.key = r.newKey()
	r.mostReached = r.Reached()
	r.fixedRule.Limits, r.statePart, r.olderPart = cfg.Limits, statePartBytes, olderPartBytes
	r.reviewStep = reviewedPerCall
	return r
}

// Receive handles a message from another relay.
func (r *Relay) Receive(now time.Time, from string, m Message) {
	r.set(now)
	switch m := m.(type) {
	case Pass:
		r.onPass(from, m)
		return
	case Broken:
		r.onBroken(from, m)
		return
	case absent:
		r.onAbsent(from, m)
		return
	case recollection:
		r.onRecollection(from, m)
		return
	case lagReport:
		r.onLagReport(from, m)
		return
	case Survey:
		r.onSurvey(from)
		return
	case Surveyed:
		if r.surveyed != nil {
			r.surveyed[from] = m
		}
		return
	}
	t := r.topic(m.About())
	switch m := m.(type) {
	case Follow:
		r.admitFollower(t, from, m)
	case Begin:
		r.onBegin(t, from, m)
	case Entries:
		r.onEntries(t, from, m)
	case Unfollow:
		r.onUnfollow(t, from)
	case Released:
		r.onReleased(t, from)
	case Reset:
		r.onReset(t, from, m)
	case Redirect:
		r.onRedirect(t, from, m)
	case Publish:
		r.onPublish(t, from, m)
	case Published:
		r.onPublished(t, from, m)
	case Enlist:
		r.onEnlist(t, from, m)
	case Enlisted:
		r.onEnlisted(t, from, m)
	case Append:
		r.onAppend(t, from, m)
	case Ack:
		r.onAck(t, from, m)
	case Refuse:
		r.onRefuse(t, from, m)
	case Dismiss:
		r.onDismiss(t, from, m)
	case Inquire:
		r.onInquire(t, from, m)
	case Have:
		r.onHave(t, from, m)
	case Waive:
		r.onWaive(t, from, m)
	case Pull:
		r.onPull(t, from, m)
	case Pulled:
		r.onPulled(t, from, m)
	case Seal:
		r.onSeal(t, from, m)
	case Owned:
		r.onOwned(t, from, m)
	case Offer:
		r.onOffer(t, from, m)
	case Adopted:
		r.onAdopted(t, from, m)
	case Forgotten:
		r.onForgotten(t, from, m)
	case Resumes:
		t.noteResumes(m.Ranges...)
	case Where:
		r.onWhere(t, from, m)
	case There:
		r.onThere(t, from, m)
	case Watched:
		r.onWatched(t, from, m)
	case NextState:
		r.onNextState(t, from, m)
	case StatePart:
		r.onStatePart(t, from, m)
	case olderRequest:
		r.onOlderRequest(t, from, m)
	case olderEvents:
		r.onOlderEvents(t, from, m)
	case stateRequest:
		r.onStateRequest(t, from, m)
	case wholeState:
		r.onWholeState(t, m)
	case stateRepaired:
		t.allowStateRequests()
	case Want:
		r.onWant(t, from, m)
	case Sourced:
		r.onSourced(t, from, m)
	}
	r.reconcile(t)
	r.flush()
}

// Tick does what is due. Next says when to call it.
func (r *Relay) Tick(now time.Time) {
	r.set(now)
	for len(r.timers) > 0 && !r.timers[0].at.After(r.now) {
		t := heap.Pop(&r.timers).(timer)
		if t.topic.due == t.at {
			t.topic.due = 0
			if r.topics[t.topic.name] == t.topic {
				r.reconcile(t.topic)
			}
		}
	}
	if !r.detourDue.IsZero() && !r.detourDue.After(r.now) {
		r.makeDetours()
	}
	r.giveTurns()
	r.reviewSome()
	r.flush()
}

// Next returns when Tick has something to do; zero: never.
func (r *Relay) Next() time.Time { return r.NextWithin(0) }

// NextWithin is Next, or up to slack later, so that one Tick serves many timers. The short timers
// that pace batches stay exact.
func (r *Relay) NextWithin(slack time.Duration) time.Time {
	if r.list.unreviewed > 0 {
		return r.wall(r.now)
	}
	var due instant
	if len(r.timers) > 0 {
		due = r.timers[0].at
	}
	if step := instant(slack); step > 0 && due.After(r.urgent) {
		due = (due + step - 1) / step * step
	}
	for _, other := range [...]instant{r.detourDue, r.turnsDue()} {
		if due.IsZero() || !other.IsZero() && other.Before(due) {
			due = other
		}
	}
	return r.wall(due)
}

// SetHeartbeat sets a function that is called for each topic that a call works on. So the caller can
// tell a long call from one that is stuck.
func (r *Relay) SetHeartbeat(f func()) { r.heartbeat = f }

func (r *Relay) beat() {
	if r.heartbeat != nil {
		r.heartbeat()
	}
}

// Batch groups several calls: what they append and commit is sent together.
func (r *Relay) Batch(calls func()) {
	r.batching = true
	calls()
	r.batching = false
	r.flush()
}

// Take returns what was decided since the last call.
func (r *Relay) Take() Output {
	if clear(r.lent); r.lent != nil {
		r.spare = r.lent[:0]
	}
	r.lent, r.shown = r.shown, nil
	out := r.out
	r.out = Output{}
	return out
}

// Recycle gives back the result of Take once it is carried out, so that the next one needs no
// allocation. Calling it is optional.
func (r *Relay) Recycle(out Output) {
	if r.out.Messages == nil && r.out.Decisions == nil && max(cap(out.Messages), cap(out.Decisions)) <= mostSpare {
		clear(out.Messages)
		clear(out.Decisions)
		r.out = Output{out.Messages[:0], out.Decisions[:0]}
	}
}

// Busy returns how many topics keep this relay from leaving: it owns them, stands by for them, or holds events of a lost branch.
// Those that still await a repair count too, since this relay may have their only copy.
func (r *Relay) Busy() int {
	n := 0
	for i, t := range r.list.all {
		awaitsRepair := i < r.list.unreviewed || t.hasTurn || t.waitsIn != noQueue
		if t.role != follower || len(t.unmerged) > 0 || awaitsRepair {
			n++
		}
	}
	return n
}

func (r *Relay) decide(d Decision) { r.out.Decisions = append(r.out.Decisions, d) }

// sorted returns the topics by name, so that the same inputs always give the same run.
func (r *Relay) sorted() []*topic {
	names := slices.Sorted(maps.Keys(r.topics))
	list := make([]*topic, len(names))
	for i, n := range names {
		list[i] = r.topics[n]
	}
	return list
}

// at has reconcile look at the topic at a time, or earlier.
func (r *Relay) at(t *topic, when instant) {
	if t.due.IsZero() || when.Before(t.due) {
		if t.due = when; when.Sub(r.now) < r.cfg.Pause {
			r.urgent = max(r.urgent, when)
		}
		heap.Push(&r.timers, timer{when, t})
		if len(r.timers) > 4*len(r.topics)+64 { // most are outdated, and keep dropped topics in memory
			r.timers = slices.DeleteFunc(r.timers, func(x timer) bool { return r.topics[x.topic.name] != x.topic || x.topic.due != x.at })
			heap.Init(&r.timers)
		}
	}
}

func (r *Relay) in(t *topic, d time.Duration) { r.at(t, r.now.Add(d)) }

type timer struct {
	at    instant
	topic *topic
}

// timers is a heap. A timer whose time is not its topic's due is outdated.
type timers []timer

func (h timers) Len() int { return len(h) }
func (h timers) Less(i, j int) bool {
	if h[i].at != h[j].at {
		return h[i].at.Before(h[j].at)
	}
	return h[i].topic.name < h[j].topic.name
}
func (h timers) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *timers) Push(x any)   { *h = append(*h, x.(timer)) }
func (h *timers) Pop() any {
	old := *h
	t := old[len(old)-1]
	*h = old[:len(old)-1]
	return t
}

package feeds

import (
	"cmp"
	"context"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"freshet/cluster"
	"freshet/cluster/agree"
	"freshet/origin"
	"freshet/origin/sse"
	"freshet/relay"
	"freshet/relay/clients"
	"freshet/relay/topic"
)

// templates pulls the topics of all template feeds, while somebody subscribes. The owner of a topic pulls it, even if all
// subscribers are at other relays.
//
//	relay --Follow--> Want  ~~~ cluster ~~~>  Wanted --Follow------> origin.Source
//	      <--opened-- Sourced <~~~~~~~~~~~~~  Sourced <--opened, status--+   |
//	                  the topic's log  <~~~~  Feed <--------------- Append --+
//
// The left half (template_follow.go) is at each relay with subscribers, the right half (this file and template_pull.go)
// at the owner.
type templates struct {
	*relay.Intake // with it, templates is the Sink of the sources

	// Static after join.
	feeds   *Feeds
	node    templateNode
	logs    *topic.Set
	cursors cursorNode
	linger  time.Duration // how long a topic is still pulled when no relay wants it any more
	lease   time.Duration // for so long after its last message, a relay counts as wanting a topic

	learnWaits func() // asks the other relays for the origins' Retry-After, before the first pull

	viewing         viewing
	eventless       *rate.Limiter // see eventlessPerDay
	missingWarnings rate.Sometimes

	// Guarded by mu. Do not block while holding it.
	mu      sync.Mutex
	ctx     context.Context   // of all pulls; nil until run is called
	pulls   sync.WaitGroup    // the pulls that are under way
	charged map[string]uint64 // the epochs under which this relay owns topics
	topics  map[string]*templateTopic
	missing map[string]*missingTemplate
	share   float64                           // the largest part of a template's max_pulls for one client address; 0 = the default
	shares  map[*origin.Source]*clients.Quota // how many pulled topics count for each client
	refused map[string]bool                   // topics that still count for a client after their origin has refused them
	answers map[string]chan int               // by topic: the owner's newest answer, for the call of Follow that waits

	// highestPull is the highest FeedMark.Pull of all pulls that have ended, and the first one of the next. A topic's
	// log refuses a lower number than it has seen, and outlives the templateTopic.
	highestPull uint64
}

// A templateNode is the part of the cluster that templates needs; *cluster.Node implements it.
type templateNode interface {
	feeder
	End(ctx context.Context, topic string) error
	Want(topic, id string)
	Unwant(topic string)
	SetOriginID(topic, id string)
	Sourced(topic, to string, status int)
}

// A templateTopic is a topic that this relay owns, and that some relays want. This relay can be one of them.
type templateTopic struct {
	name    string
	source  *origin.Source       // nil = no template has the topic any more
	wanters map[string]time.Time // the relays that want the topic, and when their leases end
	asking  map[string]bool      // the relays that wait for an answer
	id      string               // the id from which the first subscriber resumes
	open    bool                 // subscribers have been served
	begun   bool                 // its log has events
	over    bool                 // the origin has refused or ended it
	status  int                  // if over: the origin's answer; SourceOpen = it was open before
	unused  time.Time            // since when no relay wants it; zero = a relay does, or its pull is being stopped
	expiry  *time.Timer          // calls expire
	visit   visit

	newest *topicPull // the last one that was started; nil = none
	active *topicPull // the one that brings events; newest begins when it has ended
}

// pulled reports whether a pull is under way and not being stopped.
func (t *templateTopic) pulled() bool { return t.newest != nil && !t.over && t.newest.ctx.Err() == nil }

// stop ends the pull that is under way.
func (t *templateTopic) stop() {
	t.unused = time.Time{}
	t.newest.stop()
}

func newTemplates(f *Feeds) *templates {
	// A relay that wants a topic sends a message three times within linger. A message can be late by grace.
	const grace = 10 * time.Second
	linger := cmp.Or(f.linger, 30*time.Second)
	return &templates{
		feeds: f, linger: linger, lease: linger + grace, shares: map[*origin.Source]*clients.Quota{}, charged: map[string]uint64{},
		topics: map[string]*templateTopic{}, refused: map[string]bool{}, answers: map[string]chan int{},
		missing: map[string]*missingTemplate{}, missingWarnings: rate.Sometimes{Interval: time.Minute},
		learnWaits: func() {},
		viewing:    viewing{since: map[string]time.Time{}},
		eventless:  rate.NewLimiter(rate.Every(24*time.Hour/eventlessPerDay), eventlessPerDay),
	}
}

func (ts *templates) join(n templateNode, r *relay.Relay) {
	ts.node, ts.logs, ts.Intake = n, r.Topics(), r.Intake(ts.commit)
}

// connect makes templates the Sink of a source, and checks the source.
func (ts *templates) connect(source *origin.Source) error {
	source.Sink, source.Log, source.Store = ts, ts, store{ts.feeds.states, ts.commit}
	source.Health = func(topic string, err error) { ts.feeds.outages.noteHealth(err, scope{source.Name, topic}) }
	source.Throttle = ts.feeds.throttles.of(source.Name)
	source.MakeRoom = func(ctx context.Context) bool { return ts.makeRoom(ctx, source) }
	source.TopicBookmarked = func(topic string, b origin.Bookmark) { ts.activePull(topic).cursor.noteBookmark(b) }
	recordMessages(source)
	return source.Check()
}

// run pulls topics until ctx ends.
func (ts *templates) run(ctx context.Context) {
	ts.mu.Lock()
	ts.ctx = ctx
	for _, t := range ts.topics {
		ts.start(t)
	}
	ts.mu.Unlock()
	<-ctx.Done()
	ts.mu.Lock() // after this, no pull starts
	for _, t := range ts.topics {
		t.expiry.Stop()
	}
	ts.mu.Unlock()
	ts.pulls.Wait()
}

// running reports whether pulls can start. The caller holds mu.
func (ts *templates) running() bool { return ts.ctx != nil && ts.ctx.Err() == nil }

// charge sets the epoch under which this relay owns a topic; 0 = another relay owns it.
func (ts *templates) charge(topic string, epoch uint64) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if epoch == 0 {
		ts.forgetMissing(topic)
	}
	if ts.template(topic) == nil || ts.charged[topic] == epoch {
		return
	}
	if epoch == 0 {
		delete(ts.charged, topic)
	} else {
		ts.charged[topic] = epoch
	}
	if t := ts.topics[topic]; t != nil && !t.over {
		if t.pulled() {
			t.stop()
		}
		ts.start(t)
	}
}

// renew raises the epoch of a pull that goes on. A charge with that epoch follows.
func (ts *templates) renew(topic string, epoch uint64) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if t := ts.topics[topic]; t != nil && t.pulled() && t.newest.tenure.renew(epoch) {
		ts.charged[topic] = epoch
	}
}

// template returns the source of a topic, or nil.
func (ts *templates) template(topic string) *origin.Source {
	if ts.logs != nil && ts.logs.IsDerived(topic) {
		return nil
	}
	return ts.feeds.configured.Load().template(topic)
}

// reconsider is called after a reload. It makes sure that each topic is pulled from its current source.
func (ts *templates) reconsider() {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for source := range ts.shares {
		if !ts.feeds.configured.Load().has(source) {
			delete(ts.shares, source)
		}
	}
	for topic := range ts.charged {
		if ts.template(topic) == nil {
			delete(ts.charged, topic)
		}
	}
	for topic, answers := range ts.answers {
		if ts.template(topic) == nil && len(answers) == 0 { // a mark for a missing template ends
			answers <- templateRemoved
		}
	}
	for _, t := range ts.topics {
		source := ts.template(t.name)
		if source == t.source {
			continue
		}
		t.source = source
		if t.pulled() {
			t.stop()
		}
		if source == nil {
			for from := range t.wanters { // those that still have the template mark the topic
				t.asking[from] = true
				ts.noteMissing(t.name, from)
			}
			ts.answer(t, cluster.SourceNone)
			clear(t.wanters)
			ts.release(t)
			continue
		}
		ts.start(t)
	}
}

// Wanted implements cluster.Sources.
func (ts *templates) Wanted(topic, from, id string, known bool) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	source := ts.template(topic)
	if source == nil {
		ts.noteMissing(topic, from)
		ts.node.Sourced(topic, from, cluster.SourceNone)
		return
	}
	if ts.charged[topic] == 0 {
		return // the relay asks again, perhaps another owner
	}
	t := ts.topics[topic]
	if t == nil {
		t = &templateTopic{name: topic, source: source, id: id, open: known, wanters: map[string]time.Time{}, asking: map[string]bool{}}
		t.expiry = time.AfterFunc(ts.lease, func() { ts.expire(t) })
		ts.topics[topic] = t
	}
	t.source = source
	isClosing := len(t.wanters) == 0 && !t.pulled()
	if !known && (t.over || isClosing) { // the viewer waits for the next pull's replay
		t.id, t.open = id, false
	}
	if len(t.wanters) == 0 {
		t.expiry.Reset(ts.lease)
		t.visit = visit{began: time.Now(), served: time.Now()}
		ts.tellWatched(t)
	}
	t.wanters[from] = time.Now().Add(ts.lease)
	t.unused = time.Time{}
	if t.over && known { // the relay has missed the answer, and no longer wants the topic when it gets it
		ts.node.Sourced(topic, from, t.status)
		return
	}
	if t.open {
		ts.node.Sourced(topic, from, cluster.SourceOpen)
	} else {
		t.asking[from] = true
	}
	if !t.pulled() {
		ts.start(t)
	}
}

// Unwanted implements cluster.Sources.
func (ts *templates) Unwanted(topic, from string) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.unwantMissing(topic, from)
	if t := ts.topics[topic]; t != nil {
		delete(t.wanters, from)
		delete(t.asking, from)
		ts.release(t)
	}
}

// expire removes the relays whose lease on the topic has ended.
func (ts *templates) expire(t *templateTopic) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	now, next := time.Now(), time.Time{}
	for from, until := range t.wanters {
		if !until.After(now) {
			delete(t.wanters, from)
			delete(t.asking, from)
		} else if next.IsZero() || until.Before(next) {
			next = until
		}
	}
	if ts.release(t); !next.IsZero() && ts.running() {
		t.expiry.Reset(next.Sub(now))
	}
}

// release stops the pull of a topic that no relay wants, and forgets the topic when the pull has ended. A pull that has
// brought events, or that counts the silence after a poll, continues for linger. The caller holds mu.
func (ts *templates) release(t *templateTopic) {
	if len(t.wanters) > 0 || ts.topics[t.name] != t {
		return
	}
	if t.pulled() && ts.running() {
		if isPoll := t.wasPolled(); t.unused.IsZero() && (t.begun || isPoll) {
			t.unused, t.visit.isPoll = time.Now(), isPoll
			ts.tellWatched(t)
		}
		if left := time.Until(t.unused.Add(ts.linger)); left > 0 {
			t.expiry.Reset(left)
			return
		}
		t.stop()
		return
	}
	t.expiry.Stop()
	if t.newest == nil || t.newest.hasEnded() {
		delete(ts.topics, t.name)
	}
}

// makeRoom stops the pull of a source that was unused for the longest time, and waits until it has ended. It returns
// false if all pulls are in use, or ctx has ended.
func (ts *templates) makeRoom(ctx context.Context, source *origin.Source) bool {
	ts.mu.Lock()
	var longest *templateTopic
	for _, t := range ts.topics {
		unused := len(t.wanters) == 0 && t.newest != nil && t.newest.source == source && !t.newest.hasEnded()
		if unused && (longest == nil || t.unused.Before(longest.unused)) { // pulls that are being stopped come first
			longest = t
		}
	}
	if longest == nil {
		ts.mu.Unlock()
		return false
	}
	longest.stop()
	ended := longest.newest.ended
	ts.mu.Unlock()
	select {
	case <-ended:
		return true
	case <-ctx.Done():
		return false
	}
}

// start starts the pull of a topic, if a relay wants it and this relay owns it. The caller holds mu.
func (ts *templates) start(t *templateTopic) {
	epoch := ts.charged[t.name]
	if !ts.running() || epoch == 0 || len(t.wanters) == 0 {
		return
	}
	before, p := t.newest, &topicPull{source: t.source, ended: make(chan struct{})}
	p.ctx, p.stop = context.WithCancel(ts.ctx)
	p.node, p.tenure, p.mark = ts.node, newTenure(epoch), agree.FeedMark{Name: sse.LogName(t.name), Epoch: epoch}
	t.newest, t.over = p, false
	ts.pulls.Go(func() {
		defer p.stop()
		if before != nil {
			<-before.ended
		}
		ts.mu.Lock()
		t.active, p.mark.Pull = p, ts.highestPull
		ts.mu.Unlock()
		status := ts.pull(t, p)
		ts.mu.Lock()
		defer ts.mu.Unlock()
		ts.highestPull = max(ts.highestPull, p.mark.Pull)
		close(p.ended)
		if t.newest == p && p.ctx.Err() == nil {
			t.over, t.status = true, status
			ts.answer(t, status)
		}
		ts.release(t)
	})
}

// answerOpen lets the relays serve their subscribers. The caller holds mu.
func (ts *templates) answerOpen(t *templateTopic, p *topicPull) {
	if p.ctx.Err() == nil {
		if !t.open {
			t.visit.served = time.Now()
		}
		t.open = true
		ts.forgetMissing(t.name)
		ts.answer(t, cluster.SourceOpen)
	}
	if len(t.wanters) == 0 { // they may have left before the pull could be told
		ts.tellWatched(t)
	}
}

// answer answers the relays that wait. The caller holds mu.
func (ts *templates) answer(t *templateTopic, status int) {
	for from := range t.asking {
		ts.node.Sourced(t.name, from, status)
	}
	clear(t.asking)
}

package agree

import (
	"fmt"
	"slices"
	"sort"
	"testing"
	"time"
)

// A crowdedWorld is a cluster with many topics, whose links and processors have limits. It advances in
// steps of a millisecond.
type crowdedWorld struct {
	t       *testing.T
	now     time.Time
	members []Member
	relays  map[string]*Relay
	paths   map[[2]string]*crowdedPath // from, to

	messagesPerStep int // that a relay handles from each other
	ticket          uint64
	answers         map[uint64]Result
	deferred        map[[2]string]bool // relay, topic
}

// A crowdedPath carries messages in order. With a rate it is like a far link: other topics' messages overtake a copy.
type crowdedPath struct {
	delay time.Duration
	rate  int // bytes a second; 0: no limit
	free  time.Time
	queue []timedMessage // by arrival
}

func (p *crowdedPath) send(now time.Time, m Message) {
	x := timedMessage{arrives: now.Add(p.delay), topic: m.About(), text: AppendMessage(nil, m)}
	if p.rate == 0 {
		p.queue = append(p.queue, x)
		return
	}
	const inKernel = 64 << 10 // bytes that nothing overtakes
	timeFor := func(bytes int) time.Duration { return time.Duration(bytes) * time.Second / time.Duration(p.rate) }
	backlog := max(p.free.Sub(now), 0)
	p.free = now.Add(backlog + timeFor(len(x.text)))
	if PriorityOf(m) == PriorityProtocol {
		backlog = min(backlog, timeFor(inKernel))
	}
	x.arrives = x.arrives.Add(backlog + timeFor(len(x.text)))
	for _, before := range p.queue {
		if before.topic == x.topic && before.arrives.After(x.arrives) {
			x.arrives = before.arrives
		}
	}
	at := sort.Search(len(p.queue), func(i int) bool { return p.queue[i].arrives.After(x.arrives) })
	p.queue = slices.Insert(p.queue, at, x)
}

type timedMessage struct {
	arrives time.Time
	topic   string
	text    []byte
}

func newCrowdedWorld(t *testing.T, members []Member) *crowdedWorld {
	w := &crowdedWorld{
		t: t, now: epochStart, members: members, relays: map[string]*Relay{}, paths: map[[2]string]*crowdedPath{},
		messagesPerStep: 1000, answers: map[uint64]Result{}, deferred: map[[2]string]bool{},
	}
	for i, m := range members {
		r := New(Config{Name: m.Name, Nonce: uint32(i + 1), Linger: time.Second})
		trip := func(peer string) time.Duration { return 2 * w.path(m.Name, peer).delay }
		r.SetRoundTrip(trip)
		r.SetDistance(trip)
		r.View(w.now, members)
		w.relays[m.Name] = r
	}
	for _, m := range members {
		w.eachOther(m.Name, func(other string) { w.relays[m.Name].LinkUp(w.now, other) })
	}
	return w
}

func (w *crowdedWorld) path(from, to string) *crowdedPath {
	key := [2]string{from, to}
	if w.paths[key] == nil {
		w.paths[key] = &crowdedPath{}
	}
	return w.paths[key]
}

func (w *crowdedWorld) eachOther(name string, do func(other string)) {
	for _, m := range w.members {
		if m.Name != name {
			do(m.Name)
		}
	}
}

// setPaths sets delay and rate between a relay and all others.
func (w *crowdedWorld) setPaths(name string, delay time.Duration, rate int) {
	w.eachOther(name, func(other string) {
		for _, p := range []*crowdedPath{w.path(name, other), w.path(other, name)} {
			p.delay, p.rate = delay, rate
		}
	})
}

func (w *crowdedWorld) step() {
	w.now = w.now.Add(time.Millisecond)
	for _, m := range w.members {
		r := w.relays[m.Name]
		if next := r.Next(); !next.IsZero() && !next.After(w.now) {
			r.Tick(w.now)
		}
		w.eachOther(m.Name, func(from string) { w.deliver(from, m.Name) })
		w.carryOut(m.Name)
	}
}

func (w *crowdedWorld) deliver(from, to string) {
	p := w.path(from, to)
	for n := 0; n < w.messagesPerStep && len(p.queue) > 0 && !p.queue[0].arrives.After(w.now); n++ {
		m, err := ParseMessage(p.queue[0].text, 0)
		if err != nil {
			w.t.Fatal(err)
		}
		p.queue = p.queue[1:]
		w.relays[to].Receive(w.now, from, m)
	}
}

func (w *crowdedWorld) carryOut(name string) {
	out := w.relays[name].Take()
	for _, d := range out.Decisions {
		switch d := d.(type) {
		case Answer:
			w.answers[d.Ticket] = d.Result
		case Deferred:
			w.deferred[[2]string{name, d.Topic}] = d.IsWaiting
		case Forget:
			delete(w.deferred, [2]string{name, d.Topic})
		}
	}
	for _, m := range out.Messages {
		w.path(name, m.To).send(w.now, m.Message)
	}
}

// until lets time pass until something holds, and returns how much.
func (w *crowdedWorld) until(what string, holds func() bool) time.Duration {
	w.t.Helper()
	began := w.now
	for !holds() {
		if w.now.Sub(began) > 5*time.Minute {
			w.t.Fatalf("never: %s", what)
		}
		for range 10 {
			w.step()
		}
	}
	return w.now.Sub(began)
}

func (w *crowdedWorld) pass(d time.Duration) {
	for end := w.now.Add(d); w.now.Before(end); {
		w.step()
	}
}

// fill gives so many topics an event of a size, and waits until only owners and standbys hold them.
func (w *crowdedWorld) fill(topics, size int) {
	for i := range topics {
		w.submit(w.members[0].Name, fmt.Sprint("t", i), size)
		if i%100 == 99 {
			w.step()
		}
	}
	w.until("all are published", func() bool { return len(w.answers) == topics })
	w.pass(5 * time.Second)
}

func (w *crowdedWorld) submit(at, topic string, size int) (ticket uint64) {
	w.ticket++
	w.relays[at].Publish(w.now, topic, []Entry{{Body: make([]byte, size)}}, w.ticket)
	return w.ticket
}

// publish returns how long a publisher waits for its commit.
func (w *crowdedWorld) publish(at, topic string) time.Duration {
	w.t.Helper()
	ticket := w.submit(at, topic, 1)
	took := w.until("an answer", func() bool { _, ok := w.answers[ticket]; return ok })
	if got := w.answers[ticket]; got.Position.Seq < 2 {
		w.t.Fatalf("a publish to %s after its first event has outcome %v and position %v", topic, got.Outcome, got.Position)
	}
	return took
}

// kill removes a relay, from the links and from gossip.
func (w *crowdedWorld) kill(name string) {
	w.members = slices.DeleteFunc(slices.Clone(w.members), func(m Member) bool { return m.Name == name })
	for _, m := range w.members {
		w.relays[m.Name].LinkDown(w.now, name)
		w.relays[m.Name].View(w.now, w.members)
	}
}

func (w *crowdedWorld) announce(name string, state State) {
	w.members[slices.IndexFunc(w.members, func(m Member) bool { return m.Name == name })].State = state
	for _, m := range w.members {
		w.relays[m.Name].View(w.now, w.members)
	}
}

// relink replaces all links of a relay, as after a stall.
func (w *crowdedWorld) relink(name string) {
	w.eachOther(name, func(other string) {
		w.path(name, other).queue, w.path(other, name).queue = nil, nil
		w.relays[name].LinkUp(w.now, other)
		w.relays[other].LinkUp(w.now, name)
	})
}

func (w *crowdedWorld) backlog() (topics int) {
	for _, m := range w.members {
		topics += w.relays[m.Name].turns.waiting + w.relays[m.Name].list.unreviewed
	}
	return topics
}

// awaitCopies returns how long it takes until each of so many topics has an owner and a standby.
func (w *crowdedWorld) awaitCopies(topics int) time.Duration {
	w.t.Helper()
	return w.until("two copies of each topic", func() bool {
		if w.backlog() > 0 {
			return false
		}
		owned, standing, lacking := 0, 0, 0
		for _, m := range w.members {
			c := w.relays[m.Name].Count()
			owned, standing, lacking = owned+c.Owned, standing+c.Standby, lacking+c.waiting()
		}
		return owned == topics && standing == topics && lacking == 0
	})
}

// waitingAt returns the last topic in a relay's queue that has a role there.
func (w *crowdedWorld) waitingAt(name string, has role) string {
	w.t.Helper()
	for _, t := range slices.Backward(slices.Concat(w.relays[name].turns.queues[:]...)) {
		if t.waitsIn != noQueue && t.role == has {
			return t.name
		}
	}
	w.t.Fatalf("no %v waits at %s", has, name)
	return ""
}

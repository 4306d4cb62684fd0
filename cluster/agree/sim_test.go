package agree

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"freshet/ringbuf"
)

var (
	simSeed  = flag.Uint64("sim.seed", 0, "run this one schedule and print what happens")
	simSeeds = flag.Int("sim.seeds", 500, "schedules to run")
	simFrom  = flag.Int("sim.from", 1, "the first of them")
	simMost  = flag.Int("sim.failures", 5, "failed schedules after which to stop")
)

// plan is what a seed decides before the first event.
type plan struct {
	nodes    int
	regions  int
	topics   []string
	limits   Limits
	small    bool          // the ring is smaller than the run
	disks    bool          // what a relay had shown a moment before it was killed is there when it comes back
	batch    int           // events of one message of publishes at most; 0: many
	full     int           // so many events fill the ring of each topic before anything else comes: each new one evicts an old one
	split    bool          // one-way cuts and partitions are among the faults
	ids      bool          // most events have an id that the origin set
	relayIDs bool          // subscribers get positions all the same
	reuse    bool          // the origin gives some events an id that it has used before
	fewKeys  bool          // the state cannot hold all keys and tombstones
	feed     bool          // an origin brings events too
	places   bool          // the feed's owner chooses the next one; see placeFeed
	records  int           // every so many of them the feed's cursor is recorded
	roll     bool          // nothing but a rolling restart, in which nobody may notice anything
	trials   []trial       // one failure at a time, and nothing else
	keyTTL   time.Duration // until the faults are over; 0: keys do not expire
	farEdges bool          // see planFarEdges
	think    time.Duration
	length   time.Duration
	faults   int
}

// mutation breaks the protocol on purpose.
type mutation string

func newWorld(seed uint64) *world {
	w := &world{seed: seed, rng: rand.New(rand.NewPCG(seed, 0x5eed)), faults: map[string]int{}}
	w.check = newChecker(w)
	w.plan = plan{
		nodes:   3 + w.rng.IntN(4),
		regions: 1 + w.rng.IntN(3),
		topics:  []string{"a", "b"}[:1+w.rng.IntN(2)],
		split:   w.rng.IntN(3) != 0,
		think:   []time.Duration{20, 60, 200}[w.rng.IntN(3)] * time.Millisecond,
		length:  w.between(6*time.Second, 14*time.Second),
		faults:  1 + w.rng.IntN(6),
		disks:   seed%3 == 0,
		limits:  Limits{Keys: simKeys},
	}
	if w.rng.IntN(6) == 0 {
		w.plan.small, w.plan.limits = true, Limits{Events: 20, Keys: simKeys}
	}
	w.plan.ids = w.rng.IntN(3) == 0
	if w.plan.feed = w.rng.IntN(3) == 0; w.plan.feed {
		w.origin = &originServer{w: w}
		w.plan.records = []int{1, 4, 12, 1, 1}[seed%5]
	}
	if w.plan.roll = w.rng.IntN(12) == 0; w.plan.roll {
		w.plan.small, w.plan.split, w.plan.faults, w.plan.limits = false, false, 0, Limits{Keys: simKeys}
		w.plan.length = time.Duration(w.plan.nodes) * 6 * time.Second
	}
	if !w.plan.roll && w.rng.IntN(4) == 0 {
		w.drawTrials()
	}
	if seed%8 == 5 && !w.plan.small {
		const rate, quiet = 40, 12 * time.Second // more events a second than come, and as long as a run goes on after its faults
		w.plan.think = 200 * time.Millisecond
		w.plan.full = int((w.plan.length + quiet).Seconds() * rate)
		w.plan.limits.Events = w.plan.full
	}
	w.plan.relayIDs, w.plan.reuse = seed%7 < 2, seed%11 < 4
	if w.plan.fewKeys = w.plan.small && seed%13 < 4; w.plan.fewKeys {
		w.plan.limits.Keys = 24
	}
	if seed%17 < 6 {
		w.plan.keyTTL = time.Duration(1+seed%17) * 600 * time.Millisecond
	}
	w.rules = &ringbuf.Rules{Default: ringbuf.Rule{Limits: w.plan.limits, RelayIDs: w.plan.relayIDs, KeyTTL: w.plan.keyTTL}}
	calm := w.plan.roll || w.plan.trials != nil
	roles := []Role{Any, Any, Any, Any, Any, Any}
	if w.plan.nodes > 3 {
		switch w.rng.IntN(5) {
		case 0:
			roles[w.plan.nodes-1] = Edge
		case 1: // hubs own, the others serve
			roles = []Role{Hub, Any, Hub, Edge, Any, Hub}
		}
	}
	for i := range w.plan.nodes {
		n := &node{w: w, id: i, name: fmt.Sprintf("r%d", i+1)}
		n.member = Member{Name: n.name, Region: fmt.Sprintf("reg%d", i%w.plan.regions), Role: roles[i]}
		w.nodes = append(w.nodes, n)
	}
	slow, far := w.rng.IntN(4) == 0 && w.plan.trials == nil, w.rng.IntN(3) == 0 && w.plan.trials == nil
	for _, n := range w.nodes {
		for _, o := range w.nodes {
			e := &end{delay: w.between(200*time.Microsecond, 5*time.Millisecond)}
			if slow && w.rng.IntN(3) == 0 {
				e.delay = w.between(20*time.Millisecond, 90*time.Millisecond)
			}
			if far && n.member.Region != o.member.Region {
				e.delay += w.between(30*time.Millisecond, 60*time.Millisecond)
			}
			n.links = append(n.links, e)
		}
	}
	if len(w.plan.topics) > 1 && !w.plan.roll && w.rng.IntN(3) == 0 {
		w.ender = &ender{w: w, topic: w.plan.topics[1]}
	}
	for i := range 2 {
		w.pubs = append(w.pubs, &publisher{w: w, id: i + 1})
	}
	if seed%4 == 2 {
		w.plan.batch = 2
		w.plan.think = max(w.plan.think, 60*time.Millisecond) // so that lazy subscribers who begin anew can read it all
		w.pubs = append(w.pubs, &publisher{w: w, id: 9, streams: true})
	}
	for i := range w.plan.nodes + 1 {
		topic := w.plan.topics[i%len(w.plan.topics)]
		w.subs = append(w.subs, &subscriber{w: w, name: fmt.Sprintf("s%d", i+1), topic: topic, fresh: true, slow: i%3 == 2})
	}
	w.calm = calm
	w.plan.places = w.plan.feed && !calm && seed%19 < 12
	w.planFarEdges()
	return w
}

func (w *world) logf(format string, args ...any) {
	if w.trace != nil {
		w.trace("%10v "+format, append([]any{w.now}, args...)...)
	}
}

// run plays the schedule: some quiet, faults, healing, quiet, verdict.
func (w *world) run() string {
	for _, n := range w.nodes {
		w.boot(n)
		n.member.State = Ready
	}
	w.after(0, w.tick)
	late := -1
	if w.plan.nodes > 3 && !w.calm && w.rng.IntN(3) == 0 { // one joins later
		late = w.rng.IntN(w.plan.nodes)
		w.nodes[late].alive = false
		w.after(w.between(2*time.Second, w.plan.length), func() { w.fired("join"); w.boot(w.nodes[late]) })
	}
	come := 1500 * time.Millisecond
	if w.plan.full > 0 {
		w.after(1200*time.Millisecond, w.fill)
		come = 2400 * time.Millisecond
	}
	for i, s := range w.subs {
		w.after(come+time.Duration(i)*10*time.Millisecond, s.retry)
	}
	for _, p := range w.pubs {
		w.after(w.between(1500*time.Millisecond, 2*time.Second), p.next)
	}
	if w.plan.nodes > 3 && !w.calm && w.rng.IntN(3) == 0 { // one leaves for good, without a word
		n := w.nodes[w.rng.IntN(w.plan.nodes)]
		w.after(w.between(2500*time.Millisecond, w.plan.length), func() {
			if n.alive && w.living() > 2 {
				w.logf("%s leaves for good", n.name)
				w.fired("leave")
				n.gone = true
				w.kill(n)
			}
		})
	}
	if w.origin != nil {
		w.after(1500*time.Millisecond, w.origin.next)
	}
	if w.plan.places {
		w.after(2*time.Second, w.placeFeed)
	}
	if w.ender != nil {
		w.after(w.between(3*time.Second, w.plan.length), w.ender.end)
	}
	if w.plan.small {
		w.after(3*time.Second, func() { w.trim(0) })
	}
	if w.plan.small && w.plan.farEdges {
		w.after(3*time.Second, w.congest)
	}
	if w.plan.roll {
		w.after(3*time.Second, func() { w.roll(0) })
	}
	if w.plan.trials != nil {
		w.after(rest, func() { w.playTrials(0) })
	}
	for range w.plan.faults {
		w.after(w.between(2500*time.Millisecond, 2500*time.Millisecond+w.plan.length), w.fault)
	}
	w.runUntil(2500*time.Millisecond + w.plan.length)
	w.heal()
	w.rules.Default.KeyTTL = 0 // or every key would be gone in the end, whatever the merges did
	w.runUntil(w.now + 3*time.Second)
	for _, p := range w.pubs {
		p.stop = true
	}
	if w.origin != nil {
		w.origin.stop = true
	}
	w.runUntil(w.now + 6*time.Second)
	if w.origin != nil {
		w.origin.closed = w.now
	}
	w.runUntil(w.now + 2*time.Second)
	if w.check.failure == "" {
		w.check.final()
	}
	if w.check.failure == "" {
		w.checkRest()
	}
	if w.check.failure == "" && w.seed%4 == 0 {
		w.erase(w.plan.topics[0])
	}
	return w.check.failure
}

// trim makes one relay after another throw its events away, as if they were too old.
func (w *world) trim(i int) {
	n := w.nodes[i%len(w.nodes)]
	for _, topic := range w.plan.topics {
		n.input(func() {
			if t := n.r.topics[topic]; t != nil {
				n.r.Trim(w.time(), topic, t.log.visible)
			}
		})
	}
	if !w.healing {
		w.after(500*time.Millisecond, func() { w.trim(i + 1) })
	}
}

// fill publishes to each topic what its ring can hold.
func (w *world) fill() {
	for _, topic := range w.plan.topics {
		entries := make([]Entry, w.plan.full)
		for i := range entries {
			entries[i] = Entry{Key: KeyOf("fill"), Number: uint64(i + 1), Body: fmt.Appendf(nil, "p0-%d", i+1)}
		}
		n := w.nodes[0]
		n.input(func() { n.r.Publish(w.time(), topic, entries, 0) })
	}
}

func (n *node) topicOf(name string) *topic {
	if !n.alive {
		return nil
	}
	return n.r.topics[name]
}

func (t *topic) standbyName() string {
	if t.own == nil {
		return ""
	}
	return t.own.standby
}

// TestSchedules runs many seeded schedules. A failing seed is printed; run it alone with -sim.seed.
func TestSchedules(t *testing.T) {
	if *simSeed != 0 {
		w := newWorld(*simSeed)
		w.trace = t.Logf
		t.Logf("plan %+v", w.plan)
		if f := w.run(); f != "" {
			t.Fatalf("seed %d: %s", *simSeed, f)
		}
		return
	}
	n := *simSeeds
	if testing.Short() {
		n /= 10
	}
	total := runSeeds(*simFrom, n, *simMost, "", func(seed uint64, f string) { t.Errorf("seed %d: %s", seed, f) })
	for _, kind := range []string{"kill", "pause", "slow", "drain", "blip", "cut", "partition", "isolate", "join", "leave", "roll", "pause one", "kill one", "isolate one", "one-way cut", "power"} {
		if total[kind] == 0 {
			t.Errorf("fault %q never fired", kind)
		}
	}
	if total["notice expiry"] == 0 {
		t.Error("no key expired")
	}
	reportExcuses(t, n, total)
	t.Logf("%d schedules: %v", n, total)
}

// runSeeds plays schedules until enough have failed.
func runSeeds(from, n, enough int, m mutation, failed func(seed uint64, f string)) map[string]int {
	return runWorlds(from, n, enough, func(w *world) { w.mutate = m }, failed)
}

// runWorlds is runSeeds for worlds that prepare has changed.
func runWorlds(from, n, enough int, prepare func(*world), failed func(seed uint64, f string)) map[string]int {
	defer debug.SetGCPercent(debug.SetGCPercent(800))
	var next, failures atomic.Int64
	next.Store(int64(from))
	var mu sync.Mutex
	total := map[string]int{}
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for {
				seed := next.Add(1) - 1
				if seed >= int64(from+n) || failures.Load() >= int64(enough) {
					return
				}
				w := newWorld(uint64(seed))
				prepare(w)
				f := w.run()
				mu.Lock()
				for k, v := range w.faults {
					total[k] += v
				}
				for k, v := range w.check.notices {
					total["notice "+k] += v
				}
				for k, v := range w.check.repeats {
					total["repeat "+k] += v
					total["schedules "+k]++
				}
				if w.origin != nil {
					total["feed items"] += len(w.origin.items)
					total["feed pulls"] += w.origin.pulls
					total["feed repeats"] += w.origin.repeats
					total["feed stale"] += w.origin.stale
				}
				if w.ender != nil && w.ender.over > 0 {
					total["ends"]++
				}
				total["skipped, with a gap"] += w.check.losses
				total["links within a region"] += w.check.links[false]
				total["links between regions"] += w.check.links[true]
				total["acks"] += w.check.acks
				total["gaps"] += w.check.gaps
				total["replaced"] += w.check.replaced
				if f != "" {
					failures.Add(1)
					failed(uint64(seed), f)
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return total
}

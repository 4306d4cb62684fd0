package story

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
)

var (
	chaosFor   = flag.Duration("chaos", 6*time.Second, "for how long chaos goes on; what is under way then is waited for")
	chaosSeed  = flag.Uint64("seed", 0, "of the schedule of chaos; 0: drawn, and printed")
	chaosApart = flag.Duration("apart", 0, "how long each partition lasts; 0: drawn, up to 6.4 s")
	chaosSoon  = flag.Duration("soon", 0, "within which the next event comes after any single failure; 0: whenever it comes")
)

// TestChaos kills, stops and restarts processes, one at a time, under publishers and subscribers: what was acknowledged is
// there once, in one order, for everybody.
//
//	make chaos                      two minutes of it, here and between network namespaces
//	make chaos ARGS="-seed 7"       the same schedule again
//
// With CHAOS_LOG, a directory, and CHAOS_LOG_LEVEL=debug the relays leave logs there.
func TestChaos(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	addresses, err := child.FreeAddresses(4 * chaosRelays)
	if err != nil {
		t.Fatal(err)
	}
	var join []string
	for i := range chaosRelays {
		join = append(join, addresses[4*i+2])
	}
	var relays []*chaosRelay
	for i := range chaosRelays {
		relays = append(relays, newChaosRelay(t, fmt.Sprint("r", i+1), [4]string(addresses[4*i:]), join))
	}
	c := newChaos(t, relays)
	c.feed("127.0.0.1:0")
	c.run(killed, stopped, left)
}

const chaosRelays = 4

// chaos is relays that are ill-treated, their clients, and what there is to treat them ill with.
type chaos struct {
	t         *testing.T
	relays    []*chaosRelay
	partition func(from, to []*chaosRelay) // cuts one way; set where networks can be cut
	heal      func()
	apart     atomic.Pointer[[]*chaosRelay]                                        // one side of a partition; nil: there is none
	dial      func(ctx context.Context, network, address string) (net.Conn, error) // for clients; nil: on the real network
	origin    *feedOrigin                                                          // nil: there is no feed
	topics    []string                                                             // of publishers
	posters   map[string][]*poster                                                 // by topic
	watchers  map[string][]*watcher                                                // by topic, fedTopic too
	clients   func() (check func())                                                // starts them
	began     time.Time
	count     map[faultKind]int
	silences  map[faultKind]time.Duration // the longest silence of those who lost nothing
}

func newChaos(t *testing.T, relays []*chaosRelay) *chaos {
	c := &chaos{
		t: t, relays: relays, topics: []string{"match/1", namedTopic},
		posters: map[string][]*poster{}, watchers: map[string][]*watcher{}, count: map[faultKind]int{}, silences: map[faultKind]time.Duration{},
	}
	c.clients = c.startClients
	return c
}

// configure gives all relays these topics.rules.
func (c *chaos) configure(rules ...string) {
	file := filepath.Join(c.t.TempDir(), "freshet.yaml")
	if err := os.WriteFile(file, []byte("topics: {rules: ["+strings.Join(rules, ", ")+"]}\n"), 0o600); err != nil {
		c.t.Fatal(err)
	}
	for _, r := range c.relays {
		r.args = append(r.args, "-config", file)
	}
}

// feed has the relays pull an origin that listens at an address.
func (c *chaos) feed(address string) {
	c.origin = newFeedOriginAt(c.t, address, chaosRate)
	for _, r := range c.relays {
		r.args = append(r.args, "-feed", c.origin.server.URL+"="+fedTopic)
	}
}

// logTopics says how things stand, when something went wrong.
func (c *chaos) logTopics() {
	if !c.t.Failed() {
		return
	}
	for _, topic := range c.topics {
		for _, r := range c.relays {
			status, ok := r.topic(topic)
			status.Lineage = nil // it is long
			c.t.Logf("%s, %s: %v %+v", topic, r.name, ok, status)
		}
	}
}

// logWarnings shows what the relays have warned of, and where the feed has resumed, when something went wrong.
func (c *chaos) logWarnings() {
	if !c.t.Failed() {
		return
	}
	for _, r := range c.relays {
		for _, line := range warningsIn(r.output.String()) {
			c.t.Logf("%s: %.300s", r.name, line)
		}
	}
	if o := c.origin; o != nil {
		o.change(func() { c.t.Logf("the origin's last connections: %+v", o.pulls[max(len(o.pulls)-most, 0):]) })
	}
}

// warningsIn returns a log's first warnings and errors. Each message has a limit, so that a frequent one hides no other.
func warningsIn(log string) (lines []string) {
	const mostOfAKind, mostInAll = 5, 60
	warning := regexp.MustCompile(`level=(?:WARN|ERROR) msg=("[^"]*"|\S*)`)
	seen, omitted := map[string]int{}, 0
	for line := range strings.Lines(log) {
		match := warning.FindStringSubmatch(line)
		if match == nil {
			continue
		}
		seen[match[1]]++
		if seen[match[1]] > mostOfAKind || len(lines) == mostInAll {
			omitted++
			continue
		}
		lines = append(lines, strings.TrimSpace(line))
	}
	if omitted > 0 {
		lines = append(lines, fmt.Sprint(omitted, " more warnings; CHAOS_LOG keeps all"))
	}
	return lines
}

// awaitWhole waits until all is as if nothing had happened: after that, anything may happen to one relay again.
func (c *chaos) awaitWhole() {
	c.t.Helper()
	var all []adminView
	for _, r := range c.relays {
		r.awaitMembers(len(c.relays))
		all = append(all, r.adminView)
	}
	for topic, watchers := range c.watchers {
		awaitOwner(c.t, topic, all)
		eventually(c.t, "all of "+topic+" is merged", func() (string, bool) {
			merging := 0
			for _, s := range all {
				status, _ := s.topic(topic)
				merging += status.Merging
			}
			return fmt.Sprint(merging, " events are not"), merging == 0
		})
		for _, w := range watchers {
			w.awaitLive()
		}
	}
}

// run starts the relays and their clients, lets a schedule happen, and then reads the transcripts.
func (c *chaos) run(kinds ...faultKind) {
	seed := *chaosSeed
	if seed == 0 {
		seed = rand.Uint64N(1 << 32)
	}
	defer func() {
		c.t.Logf("%v in %v; again: make chaos ARGS=\"-seed %d\"", c.count, time.Since(c.began).Round(time.Millisecond), seed)
	}()
	schedule := newChaosSchedule(seed, kinds...)
	startAll(c.t, c.relays)
	c.t.Cleanup(c.logTopics)
	c.t.Cleanup(c.logWarnings)
	c.awaitWhole()
	check := c.clients()
	c.awaitWhole()
	c.began = time.Now()
	late := newLateness(c.t)
	for _, topic := range c.topics {
		awaitMore(20, c.posters[topic]...)
	}
	if c.origin != nil {
		c.origin.awaitMore(20, c.watchers[fedTopic])
		c.origin.excuseEarlyMoves()
	}
	for len(c.count) < len(kinds) || time.Since(c.began) < *chaosFor {
		b := schedule.next()
		if b.kind == partitioned && *chaosApart > 0 {
			b.lasts = *chaosApart
		}
		h, err := c.inject(b)
		if err != nil {
			c.t.Fatalf("%v: %v", b, err)
		}
		c.count[b.kind]++
		c.awaitWhole()
		c.apart.Store(nil)
		if silence, who, after := h.longest(); b.kind != partitioned {
			c.silences[b.kind] = max(c.silences[b.kind], silence)
			from := h.began.Add(after)
			if slack := late.between(from, from.Add(silence)); *chaosSoon > 0 && silence > *chaosSoon+slack {
				c.t.Errorf("%v: %s heard nothing for %v, from %v after it began; this machine was %v late", b, who.name, silence, after, slack)
			}
		}
		time.Sleep(b.rest) // a real one: processes do not run in a test's time
	}
	c.t.Logf("the longest silences: %v", c.silences)
	check()
}

// checkTranscripts stops the clients of startClients, and checks what each subscriber got.
func (c *chaos) checkTranscripts() {
	split := c.count[partitioned] > 0
	if c.origin != nil {
		c.endFeed(!split)
	}
	for _, topic := range c.topics {
		v := checkDeliveries(c.t, c.posters[topic], c.watchers[topic])
		if !split { // else each side has an order of its own while there are two
			v.inOrder().oneOrder()
		}
		all, again := v.acknowledged()
		c.t.Logf("%s: %d events acknowledged, %d of them at a repeat; %d subscribers; the slowest acknowledgement took %v",
			topic, all, again, len(v.watchers), slowestOf(map[string]*poster{"1": v.posters[0], "2": v.posters[1]}))
	}
}

// inject causes a fault, and ends it. It returns how long the subscribers of other relays heard nothing.
func (c *chaos) inject(b fault) (*silence, error) {
	switch b.kind {
	case partitioned, cutOff:
		return c.divide(b), nil
	}
	r := c.victim(b)
	h := c.listen(r)
	c.t.Logf("%s %6.2fs %s, %v", clock(), time.Since(c.began).Seconds(), r.name, b)
	do, undo := r.kill, r.start
	switch b.kind {
	case stopped:
		do, undo = r.pause, r.resume
	case left:
		do = r.leave
	}
	if err := do(); err != nil {
		return nil, err
	}
	time.Sleep(b.lasts)
	return h, undo()
}

// victim returns the relay that a fault is for, by its role for the first topic.
func (c *chaos) victim(b fault) *chaosRelay {
	var all []adminView
	for _, r := range c.relays {
		all = append(all, r.adminView)
	}
	owner, standby := awaitOwner(c.t, c.topics[0], all)
	var others []*chaosRelay
	for _, r := range c.relays {
		switch {
		case b.victim == "owner" && r.name == owner, b.victim == "standby" && r.name == standby,
			b.victim == "puller" && r.count("freshet_feeds_pulled") > 0:
			return r
		case r.name != owner && r.name != standby:
			others = append(others, r)
		}
	}
	return others[b.pick%uint64(len(others))]
}

// divide cuts the network between two groups, one way or both, and heals it.
func (c *chaos) divide(b fault) *silence {
	list := slices.Clone(c.relays)
	random := rand.New(rand.NewPCG(b.pick, 1))
	random.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	n := 1 + random.IntN(len(list)-1)
	if b.kind == cutOff {
		list, n = list[:2], 1
	}
	c.t.Logf("%s %6.2fs %s | %s, %v", clock(), time.Since(c.began).Seconds(), namesOf(list[:n]), namesOf(list[n:]), b)
	h := c.listen(nil)
	if b.kind == partitioned {
		side := list[:n]
		c.apart.Store(&side)
		c.settleSides()
		c.partition(list[n:], list[:n])
	}
	c.partition(list[:n], list[n:])
	defer c.heal()
	time.Sleep(b.lasts)
	if b.lasts < 2*time.Second { // short enough for nobody to notice
		return h
	}
	eventually(c.t, "the cut is noticed", func() (string, bool) {
		seen := list[n].members()
		return fmt.Sprint(seen), seen["ready"] < len(c.relays)
	})
	return h
}

func namesOf(list []*chaosRelay) string {
	var names []string
	for _, r := range list {
		names = append(names, r.name)
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// clock is the time as the relays' logs have it.
func clock() string { return time.Now().UTC().Format("15:04:05.000") }

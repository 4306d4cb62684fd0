package feeds

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"freshet/origin/sse"
	"freshet/relay"
)

var habitSeeds = flag.Int("habits.seeds", 0, "how many origins TestOriginHabitsModel draws; 0 = 60, or 8 with -short")

// originHabits are what an SSE origin does. Each loss that they can cause leaves some sign.
type originHabits struct {
	ids      string // counting, skipping, timestamps, opaque, random, per connection, or none
	keeps    int    // events that it can replay; 0 = all
	expired  string // its answer to an older id: silence, header, gap, empty, or a status
	overlap  int    // events that it replays too many
	longPoll bool
}

func drawOriginHabits(random *rand.Rand) (h originHabits) {
	h.ids = oneOf(random, "counting", "counting", "skipping", "timestamps", "opaque", "random", "per connection", "none")
	if h.ids == "none" || h.ids == "per connection" {
		return h
	}
	h.overlap = oneOf(random, 0, 0, 1, 4)
	h.longPoll = h.ids != "random" && random.IntN(4) == 0 // its ids would first fall back at a reconnect
	if random.IntN(2) == 0 {
		h.keeps, h.expired = 6, oneOf(random, "header", "gap", "empty", "400", "404", "410")
		if h.ids == "counting" && random.IntN(2) == 0 {
			h.expired = "silence"
		}
	}
	return h
}

// needsWarmUp reports whether the feed must see some ids before the first fault.
func (h originHabits) needsWarmUp() bool {
	return h.ids == "random" || h.ids == "per connection" || h.expired == "silence"
}

// roundsToRecover bounds the wait for a recovery. After an ambiguous refusal, an event that ends a probe's long poll
// spoils that probe.
func (h originHabits) roundsToRecover() int {
	if h.longPoll && (h.expired == "404" || h.expired == "empty") {
		return 60
	}
	return 20
}

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// A habitualOrigin serves events whose data count from 0.
type habitualOrigin struct {
	originHabits
	random *rand.Rand

	mu       sync.Mutex
	log      []string      // the ids
	grown    chan struct{} // closed and replaced with each event
	deployed chan struct{} // closed to end all responses
	proxy    string        // what answers in its place: a status, or busy; "" = nothing
	hasID    bool          // it has sent an id since it last refused one
	excuses  int           // responses after which a gap is right
	streams  int
	floor    int // where the newest response began that continued no other; no overlap reaches before it
}

func (o *habitualOrigin) emit(events int) (last int) {
	for range events {
		time.Sleep(time.Duration(2+o.random.IntN(300)) * time.Millisecond)
		o.mu.Lock()
		n := len(o.log)
		o.log = append(o.log, map[string]string{
			"counting":   fmt.Sprint(n + 1),
			"skipping":   fmt.Sprint(4*n + o.random.IntN(3)),
			"timestamps": fmt.Sprint(time.Now().UnixMilli()),
			"opaque":     fmt.Sprintf("urn:%x", o.random.Uint64()),
			"random":     fmt.Sprint(o.random.Uint32()),
		}[o.ids])
		close(o.grown)
		o.grown, last = make(chan struct{}), n
		o.mu.Unlock()
	}
	return last
}

// deploy ends all responses, and lets a proxy answer.
func (o *habitualOrigin) deploy(proxy string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	close(o.deployed)
	o.deployed, o.proxy = make(chan struct{}), proxy
}

func (o *habitualOrigin) endDeployment() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.proxy = ""
}

// answer decides how a response begins. next is its first event, or -1 if it ends after the text.
func (o *habitualOrigin) answer(id string, header http.Header) (status int, text string, next int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if status, err := strconv.Atoi(o.proxy); err == nil {
		return status, "", -1
	}
	at, oldest := slices.Index(o.log, id), 0
	if id == "" || at < 0 {
		o.streams++
		if o.streams > 1 && (!o.hasID || o.ids == "per connection") {
			o.excuses++
		}
	}
	if o.keeps > 0 {
		oldest = max(0, len(o.log)-o.keeps)
	}
	switch {
	case o.proxy == "busy": // as origin.Feed is
		return http.StatusOK, "retry: 700\n\n", -1
	case id == "" || at < 0:
		o.floor = len(o.log)
		return http.StatusOK, ":\n\n", len(o.log)
	case at+1 >= oldest:
		if o.expired == "header" {
			header.Set("Last-Event-ID", id)
		}
		return http.StatusOK, ":\n\n", max(oldest, at+1-o.overlap, min(o.floor, at+1))
	}
	o.excuses++
	o.floor = oldest
	switch o.expired {
	case "header":
		header.Set("Last-Event-ID", "earliest")
	case "gap":
		return http.StatusOK, "event: freshet.gap\ndata: {}\n\n", oldest
	case "empty":
		o.hasID = false
		return http.StatusOK, "", -1
	case "400", "404", "410":
		o.hasID = false
		status, _ = strconv.Atoi(o.expired)
		return status, "", -1
	}
	return http.StatusOK, ":\n\n", oldest
}

func (o *habitualOrigin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	status, text, next := o.answer(r.Header.Get("Last-Event-ID"), w.Header())
	w.WriteHeader(status)
	if o.longPoll && next >= 0 {
		text = "retry: 100\n" + text
	}
	o.mu.Lock()
	deployed, known := o.deployed, slices.Index(o.log, r.Header.Get("Last-Event-ID"))
	o.mu.Unlock()
	for sent := 0; ; text = ":\n\n" {
		o.mu.Lock()
		hasNews := next >= 0 && len(o.log) > max(next, known+1)
		for ; next >= 0 && next < len(o.log); next++ {
			sent++
			if o.ids != "none" {
				text += fmt.Sprintf("id: %s\n", cmp.Or(o.log[next], fmt.Sprint(sent)))
				o.hasID = true
			}
			text += fmt.Sprintf("topic: m/t\ndata: {\"n\":%d,\"k\":%d}\n\n", next, next%3)
		}
		grown := o.grown
		o.mu.Unlock()
		if _, err := fmt.Fprint(w, text); err != nil || next < 0 || o.longPoll && hasNews {
			return
		}
		select {
		case <-grown:
		case <-time.After(20 * time.Second):
			if o.longPoll {
				return
			}
		case <-deployed:
			return
		case <-r.Context().Done():
			return
		}
	}
}

// transcript returns the numbers that a viewer has got, with -1 for a gap.
func (l *listener) transcript() (numbers []int) {
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.events {
		var data struct{ N int }
		if e.Type == sse.TypeGap {
			numbers = append(numbers, -1)
		} else if !e.Control() && json.Unmarshal(e.Data, &data) == nil {
			numbers = append(numbers, data.N)
		}
	}
	return numbers
}

// An origin with random habits goes through random faults. A viewer gets each event once and in order, or a gap in
// its place, and the feed always recovers. Once the feed has an id, an origin that replays correctly causes no gap.
func TestOriginHabitsModel(t *testing.T) {
	seeds := cmp.Or(*habitSeeds, 60)
	if testing.Short() {
		seeds = cmp.Or(*habitSeeds, 8)
	}
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { playHabits(t, rand.New(rand.NewPCG(seed, 73))) })
		})
	}
}

func playHabits(t *testing.T, random *rand.Rand) {
	o := &habitualOrigin{originHabits: drawOriginHabits(random), random: random, grown: make(chan struct{}), deployed: make(chan struct{})}
	form := oneOf(random, `url: "http://o/", topic: m/t`, `url: "http://o/", prefix: m/`,
		`url: "http://o/", topic: m/t, event_key: "{k}"`, `template: "http://o/{topic}"`)
	path := &line{over: inProcess{o}}
	s := newStage(t, "feeds: [{name: f, "+form+"}]", path, relay.Config{})
	viewer := s.Listen("m/t", "")
	synctest.Wait()
	story := []string{fmt.Sprintf("%+v, %s", o.originHabits, form)}
	awaitRecovery := func() {
		for range o.roundsToRecover() {
			n := o.emit(1)
			time.Sleep(12 * time.Second)
			if slices.Contains(viewer.transcript(), n) {
				o.emit(2)
				time.Sleep(4 * time.Second)
				return
			}
		}
		t.Fatalf("the feed is stuck after %q; the viewer has %v", story, viewer.transcript())
	}
	if o.needsWarmUp() || random.IntN(2) == 0 {
		awaitRecovery()
		for range 20 {
			o.emit(1)
			time.Sleep(200 * time.Millisecond)
		}
	}

	for range 5 {
		fault := oneOf(random, "cut", "404", "502", "busy", "new pull")
		missed, lasts := oneOf(random, 0, 1, 3, 9), oneOf(random, 0, time.Second, 25*time.Second)
		story = append(story, fmt.Sprintf("%s for %v with %d events", fault, lasts, missed))
		switch fault {
		case "cut":
			path.Cut(true)
		case "new pull":
			path.Cut(true)
			s.replacePull("m/t")
		default:
			o.deploy(fault)
		}
		synctest.Wait()
		o.emit(missed)
		time.Sleep(lasts)
		path.Cut(false)
		o.endDeployment()
		if o.ids == "per connection" || random.IntN(3) > 0 {
			awaitRecovery()
		} else {
			time.Sleep(31 * time.Second) // the next loss may follow without an event in between
		}
	}
	awaitRecovery()

	got, next, gaps, isMarked := viewer.transcript(), 0, 0, false
	for _, n := range got {
		if n < 0 {
			gaps, isMarked = gaps+1, true
			continue
		}
		if n < next || n > next && !isMarked {
			t.Fatalf("event %d comes in place of %d, after %q: %v", n, next, story, got)
		}
		next, isMarked = n+1, false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if gaps > o.excuses {
		t.Errorf("%d gaps for %d losses, after %q: %v", gaps, o.excuses, story, got)
	}
}

// A busy long poll ends each response within a second. The feed still gets past an id that it refuses.
func TestBusyLongPollRefusesID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &habitualOrigin{
			originHabits: originHabits{ids: "opaque", keeps: 6, expired: "410", longPoll: true},
			random:       rand.New(rand.NewPCG(1, 73)), grown: make(chan struct{}), deployed: make(chan struct{}),
		}
		s := newStage(t, `feeds: [{name: f, url: "http://o/", topic: m/t}]`, &line{over: inProcess{o}}, relay.Config{})
		viewer := s.Listen("m/t", "")
		o.emit(5)
		o.deploy("502")
		lost := o.emit(9)
		o.endDeployment()
		o.emit(1000)
		if got := viewer.transcript(); !slices.Contains(got, -1) || slices.Max(got) <= lost {
			t.Errorf("the viewer has %v, want a gap and events after %d", got, lost)
		}
	})
}

// replacePull lets another pull continue the feed f, or a topic of its template, as after a failover.
func (s *stage) replacePull(topic string) {
	d := s.feeds.templates
	d.mu.Lock()
	epoch := d.charged[topic]
	d.mu.Unlock()
	if epoch == 0 {
		s.pullAnew()
	} else {
		d.charge(topic, epoch+1)
	}
}

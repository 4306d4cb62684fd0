package origin

import (
	"container/list"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"freshet/origin/internal/continuity"
)

// templateTopics knows which topics of a template are pulled, and which ones the origin recently had or did not have. So
// clients that ask for a million names cause few requests to the origin. It remembers a bounded number of names of each
// kind.
type templateTopics struct {
	// static after construction
	most    int // pulls at once
	rate    float64
	missFor time.Duration

	// mu guards all below.
	mu     sync.Mutex
	pulled map[string]bool // true while the pull holds a token
	misses recent[miss]
	had    recent[place]
	pauses recent[pause]
	tokens float64 // how many unknown topics the origin may be asked for now; refilled at rate, up to five seconds' worth
	filled time.Time
}

// A miss is an origin's answer that it does not have a topic.
type miss struct {
	status int
	until  time.Time
}

// A pause is the wait before a pull's next attempt.
type pause struct {
	until    time.Time
	failures int // see backoff
}

// A place is where the last pull of a topic has ended.
type place struct {
	seen     time.Time
	bookmark continuity.Bookmark
	silence  time.Duration // that has passed of the EventTimeout
	newest   string        // the log's newest id then; "" = the log had no event
}

const (
	rememberPerPull = 10          // names of each kind, for each pull that is allowed
	rememberHad     = time.Hour   // for so long the relay assumes that the origin still has a topic
	rememberPause   = time.Minute // for so long after its wait, a topic's failures still count
	missBurst       = 5           // seconds' worth of misses at once
)

func newTemplateTopics(most, rate int, missFor time.Duration) *templateTopics {
	n := most * rememberPerPull
	return &templateTopics{
		most: most, rate: float64(rate), missFor: missFor,
		pulled: make(map[string]bool), misses: newRecent[miss](n), had: newRecent[place](n), pauses: newRecent[pause](n),
		tokens: float64(rate) * missBurst,
	}
}

// admit starts the topic's pull, unless there is a reason not to ask the origin. release ends the pull. A miss comes
// with its status.
func (t *templateTopics) admit(topic string, now time.Time) (status int, refused unaskedReason) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m, ok := t.misses.get(topic); ok && now.Before(m.until) {
		return m.status, unaskedMiss
	}
	if _, twice := t.pulled[topic]; twice || len(t.pulled) >= t.most {
		return 0, unaskedBusy
	}
	p, ok := t.had.get(topic)
	needsToken := !ok || now.Sub(p.seen) > rememberHad
	if needsToken {
		if !t.filled.IsZero() {
			t.tokens = math.Min(t.rate*missBurst, t.tokens+t.rate*now.Sub(t.filled).Seconds())
		}
		t.filled = now
		// Take the token now: all requests under way may turn out to be misses.
		if t.tokens < 1 {
			return 0, unaskedRate
		}
		t.tokens--
	}
	t.pulled[topic] = needsToken
	return 0, ""
}

// hit notes that the origin has the topic, and gives the token back.
func (t *templateTopics) hit(topic string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pulled[topic] {
		t.pulled[topic] = false
		t.tokens = math.Min(t.rate*missBurst, t.tokens+1)
	}
	p, _ := t.had.get(topic)
	p.seen = now
	t.had.put(topic, p)
}

// miss notes that the origin does not have the topic.
func (t *templateTopics) miss(topic string, status int, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.misses.put(topic, miss{status, now.Add(t.missFor)})
	t.had.remove(topic)
}

// release ends the topic's pull. If the origin had the topic, templateTopics remembers where the pull has ended.
func (t *templateTopics) release(topic string, at place) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.pulled, topic)
	if p, ok := t.had.get(topic); ok {
		at.seen = p.seen
		t.had.put(topic, at)
	}
}

// keepPause remembers a wait that the topic's pull has left unfinished.
func (t *templateTopics) keepPause(topic string, p pause) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(p.until) < rememberPause {
		t.pauses.put(topic, p)
	}
}

// lastPause returns it for the next pull, so that subscribers who come and go do not reset the backoff.
func (t *templateTopics) lastPause(topic string) pause {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p, _ := t.pauses.get(topic); time.Since(p.until) < rememberPause {
		return p
	}
	return pause{}
}

// count returns how many topics are pulled.
func (t *templateTopics) count() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.pulled)
}

// lastPlace returns where the topic's last pull has ended.
func (t *templateTopics) lastPlace(topic string) place {
	t.mu.Lock()
	defer t.mu.Unlock()
	p, _ := t.had.get(topic)
	return p
}

// recent is a map with at most so many items. The one that was put longest ago gives way.
type recent[V any] struct {
	most  int
	items map[string]*list.Element
	order list.List // of recentItem[V], the newest first
}

type recentItem[V any] struct {
	key   string
	value V
}

func newRecent[V any](most int) recent[V] {
	return recent[V]{most: most, items: make(map[string]*list.Element)}
}

func (r *recent[V]) get(key string) (v V, ok bool) {
	e, ok := r.items[key]
	if ok {
		v = e.Value.(recentItem[V]).value
	}
	return v, ok
}

func (r *recent[V]) put(key string, v V) {
	if e, ok := r.items[key]; ok {
		e.Value = recentItem[V]{key, v}
		r.order.MoveToFront(e)
		return
	}
	if len(r.items) >= r.most {
		oldest := r.order.Back()
		delete(r.items, r.order.Remove(oldest).(recentItem[V]).key)
	}
	r.items[key] = r.order.PushFront(recentItem[V]{key, v})
}

func (r *recent[V]) remove(key string) {
	if e, ok := r.items[key]; ok {
		r.order.Remove(e)
		delete(r.items, key)
	}
}

func (r *recent[V]) len() int { return len(r.items) }

func (r *recent[V]) appendKeys(keys []string) []string {
	return slices.AppendSeq(keys, maps.Keys(r.items))
}

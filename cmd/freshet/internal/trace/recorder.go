package trace

import (
	"cmp"
	"hash/maphash"
	"sync"
	"time"

	"freshet/origin"
	"freshet/origin/sse"
)

const (
	// pageBytes bounds a page. A Recorder has four.
	pageBytes = 256 << 10
	// The limits of one message, which then fills a page.
	maxMessageBytes = 200 << 10
	maxItems        = 4096
	maxErrorBytes   = 4 << 10 // far more than is shown, so that no secret is cut before it is redacted

	// The sizes of an entry and an item, which count towards pageBytes.
	entryBytes = 40
	itemBytes  = 12

	maxFailures = 1000
)

// A Recorder keeps a feed's newest messages, and which keys each has yielded. Recording copies bytes into
// buffers that are reused. All searching and redacting is left to a trace.
type Recorder struct {
	mu sync.Mutex
	// Messages that gave no item or lost one are kept apart, so that a busy feed does not displace them.
	lossy, whole tape
	failures     map[string]string // by topic; "" = of a feed of many

	snapshotFailure string
}

// A tape has the newest messages. When its newer page is full, the older one is overwritten.
type tape struct {
	older, newer page
	since        instant // it has all messages from then on
}

type page struct {
	entries []entry
	items   []item
	text    []byte
}

// An entry is a message. It has offsets into its page instead of pointers, which the collector would scan.
type entry struct {
	at    instant
	topic uint32 // the hash of the pull's only topic, or of ""

	// In text: the message, and then the reason and the error of its first drop that is no withheld patch.
	start, reasonAt, errorAt, end int32
	firstItem, itemsEnd           int32

	isCut         bool // the text is incomplete
	hasOtherItems bool // so are the items
}

// An instant is the time since the process began. It costs half as much as time.Now.
type instant time.Duration

var began = time.Now()

func now() instant { return instant(time.Since(began)) }

func (i instant) age() Seconds { return SecondsOf(time.Duration(now() - i)) }

// An item is an output that has reached the merge, by the hashes of its names.
type item struct {
	topic, key uint32
	outcome    outcome
}

type outcome uint8

const (
	passed outcome = iota
	withheld
	dropped // for the entry's reason
)

var seed = maphash.MakeSeed()

func hash(name string) uint32 { return uint32(maphash.String(seed, name)) }

// NewRecorder returns one that has no messages.
func NewRecorder() *Recorder {
	r := &Recorder{}
	r.Forget()
	return r
}

// Forget drops all messages.
func (r *Recorder) Forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lossy = tape{since: now()}
	r.whole = r.lossy
}

// Record takes a message with its outputs, after they have taken effect. topic is the only one of the
// pull, or "". The Text of an output that was dropped is its reason.
func (r *Recorder) Record(topic string, m *sse.Event, outputs []origin.Output) {
	e := entry{at: now(), topic: hash(topic)}
	var items int
	var hasDrop bool
	var reason, why string
	for i := range outputs {
		o := &outputs[i]
		if isItem(o) {
			items++
		}
		hasDrop = hasDrop || o.Err != nil
		if o.Err != nil && o.Text != ReasonWithheld && reason == "" {
			reason, why = o.Text, o.Err.Error()
		}
	}
	why = why[:min(len(why), maxErrorBytes)]
	data := m.Data[:min(len(m.Data), maxMessageBytes)]
	e.isCut, e.hasOtherItems = len(data) < len(m.Data), items > maxItems

	r.mu.Lock()
	defer r.mu.Unlock()
	t := &r.whole
	if items == 0 || hasDrop {
		t = &r.lossy
	}
	p := t.pageFor(entryBytes + min(items, maxItems)*itemBytes + len(data) + len(reason) + len(why))
	e.start, e.firstItem = int32(len(p.text)), int32(len(p.items))
	p.addField("topic: ", m.Topic)
	p.addField("event: ", m.Type)
	p.addField("key: ", m.Key)
	p.text = append(p.text, data...)
	e.reasonAt = int32(len(p.text))
	p.text = append(p.text, reason...)
	e.errorAt = int32(len(p.text))
	p.text = append(p.text, why...)
	p.addItems(topic, outputs)
	e.end, e.itemsEnd = int32(len(p.text)), int32(len(p.items))
	p.entries = append(p.entries, e)
}

// isItem reports whether an output is an item, or was one until it was dropped.
func isItem(o *origin.Output) bool {
	wasItem := o.Err != nil && o.Event.Key != ""
	return wasItem || o.Kind == origin.OutputItem && !o.Event.Control()
}

// pageFor returns the newer page, with room for so many bytes.
func (t *tape) pageFor(bytes int) *page {
	p := &t.newer
	if len(p.entries)*entryBytes+len(p.items)*itemBytes+len(p.text)+bytes <= pageBytes {
		return p
	}
	if n := len(t.older.entries); n > 0 {
		t.since = t.older.entries[n-1].at
	}
	t.older, t.newer = t.newer, t.older
	p.entries, p.items, p.text = p.entries[:0], p.items[:0], p.text[:0]
	return p
}

// addField leaves out a name that is too long to be valid, since a part of it could not be redacted.
func (p *page) addField(label, name string) {
	if name != "" && len(name) <= maxKeyBytes {
		p.text = append(p.text, label...)
		p.text = append(p.text, name...)
		p.text = append(p.text, ' ')
	}
}

func (p *page) addItems(topic string, outputs []origin.Output) {
	end := len(p.items) + maxItems
	for i := 0; i < len(outputs) && len(p.items) < end; i++ {
		o := &outputs[i]
		if !isItem(o) {
			continue
		}
		it := item{topic: hash(cmp.Or(topic, o.Event.Topic)), key: hash(o.Event.Key)}
		switch {
		case o.Err == nil:
		case o.Text == ReasonWithheld:
			it.outcome = withheld
		default:
			it.outcome = dropped
		}
		p.items = append(p.items, it)
	}
}

// SetHealth notes why the pull of a topic fails, without secrets; "" = it works.
func (r *Recorder) SetHealth(topic, failure string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if failure == "" {
		delete(r.failures, topic)
		return
	}
	if r.failures == nil || len(r.failures) >= maxFailures {
		r.failures = map[string]string{}
	}
	r.failures[topic] = failure
}

// Failure returns what SetHealth has last noted for a topic.
func (r *Recorder) Failure(topic string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failures[topic]
}

// SetSnapshotFailure notes why snapshot_url has not made the state whole, without secrets; "" = it has.
func (r *Recorder) SetSnapshotFailure(failure string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.snapshotFailure = failure
}

// SnapshotFailure returns what SetSnapshotFailure has last noted.
func (r *Recorder) SnapshotFailure() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.snapshotFailure
}

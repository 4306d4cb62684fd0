package topic

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/origin/delta"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

var snapshotSeeds = flag.Int("snapshot.seeds", 25, "schedules of TestSnapshotModel")

// A quoteViewer accepts gzip, keeps the state of t, and reconnects with its last id.
type quoteViewer struct {
	request Request
	lastID  string
	values  map[string]string

	stream *follower
	zipped bool
	joined map[string]string // the values when it came without an id, until it has the state
}

type quoteModel struct {
	t       *testing.T
	set     *testSet
	random  *rand.Rand
	values  map[string]string
	number  int
	viewers []*quoteViewer
}

func (m *quoteModel) publish() {
	m.number++
	e := sse.Event{Key: fmt.Sprint("k", m.random.IntN(quoteKeys)), Data: quote(m.number)}
	switch m.random.IntN(10) {
	case 0:
		e.Key = ""
	case 1:
		e.Remove = true
		delete(m.values, e.Key)
	default:
		m.values[e.Key] = string(e.Data)
	}
	mustPublish(m.t, m.set, "t", e)
}

func (m *quoteModel) connect(v *quoteViewer) {
	v.joined = nil
	if v.lastID == "" {
		v.joined = maps.Clone(m.values)
	}
	v.stream, v.zipped = openQuotes(m.t, m.set, v.request, v.lastID)
}

// disconnect applies all that the viewer has received on its connection.
func (m *quoteModel) disconnect(v *quoteViewer) {
	f := v.stream
	aborts := f.Body.(interface{ WantsAbort() bool }).WantsAbort()
	f.Close(nil)
	text := f.got
	if v.zipped && len(text) < 10 { // the header
		text = nil
	} else if v.zipped {
		var hasTrailer bool
		text, hasTrailer = inflate(m.t, f.got) // checks the trailer's sum
		_, isDetached := f.Body.(*Stream)
		if f.over && !hasTrailer && (isDetached || v.request.Segment > 0 && !aborts) {
			m.t.Fatalf("%+v ended without a trailer", v.request)
		}
	}
	var decoder sse.Decoder
	decoder.Reset(v.lastID)
	decoder.Feed(text)
	bases := delta.Bases{}
	for e := (sse.Event{}); decoder.Next(&e); {
		if e.Type == sse.TypeState {
			clear(v.values)
		}
		if e.Key != "" {
			value, err := bases.Resolve(e.Key, e.Data, decoder.IsDelta(), e.Remove, 1<<20)
			if err != nil {
				m.t.Fatalf("%+v: event %s: %v", v.request, e.ID, err)
			}
			v.values[e.Key] = string(value)
		}
		if e.Remove {
			delete(v.values, e.Key)
		}
		if v.joined != nil && !strings.Contains(e.ID, stateMark) {
			m.checkFirstState(v)
		}
	}
	v.lastID = decoder.LastEventID()
}

// checkFirstState checks that a complete state has no value that was outdated when the viewer came.
// Keys that have changed since are left to the log.
func (m *quoteModel) checkFirstState(v *quoteViewer) {
	for i := range quoteKeys {
		key := fmt.Sprint("k", i)
		unchanged := v.joined[key] == m.values[key] && v.joined[key] != ""
		if unchanged && v.values[key] != v.joined[key] {
			m.t.Fatalf("%+v: the state has %s=%.8q, want %.8q", v.request, key, v.values[key], v.joined[key])
		}
	}
	v.joined = nil
}

func (m *quoteModel) pull(v *quoteViewer, times int) {
	v.stream.pull([]int{100, 4 << 10, 64 << 10}[m.random.IntN(3)], times)
	if v.stream.over {
		m.disconnect(v)
		m.connect(v)
	}
}

func (m *quoteModel) step() {
	v := m.viewers[m.random.IntN(len(m.viewers))]
	switch m.random.IntN(12) {
	case 0, 1:
		for range []int{1, 2, 3, 40}[m.random.IntN(4)] {
			m.publish()
		}
	case 2:
		time.Sleep([]time.Duration{1, 20, 300, 1500}[m.random.IntN(4)] * time.Millisecond)
	case 3:
		v.stream.got = append(v.stream.got, v.stream.Heartbeat(100)...)
	case 4:
		m.set.SourceDown("test", "t", time.Now())
		m.pull(v, 3)
		m.set.SourceUp("test", "t")
	case 5, 6:
		m.disconnect(v)
		v.lastID = []string{"", "", v.lastID, "unknown"}[m.random.IntN(4)]
		m.connect(v)
	default:
		m.pull(v, 1+m.random.IntN(5))
	}
	synctest.Wait()
}

// Whenever they join, stall, and are interrupted or cut, viewers with gzip can decode their streams and
// end on the right values. Afterwards the snapshots' memory is free.
func TestSnapshotModel(t *testing.T) {
	for seed := range *snapshotSeeds {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runQuoteModel(t, uint64(seed)) })
		})
	}
}

func runQuoteModel(t *testing.T, seed uint64) {
	deflater, _ := ringbuf.NewDeflater(ringbuf.Compression{Memory: 4 << 20}) // no room for more coders
	before := deflater.Stats().Held
	m := &quoteModel{t: t, random: rand.New(rand.NewPCG(seed, 0)), values: map[string]string{}, number: quoteKeys}
	m.set = newQuotes(t, Config{Deflater: deflater}, []int{16, 128}[seed%2])
	for i := range quoteKeys {
		m.values[fmt.Sprint("k", i)] = string(quote(i))
	}
	for range 3 {
		v := &quoteViewer{request: snapshotRequests[m.random.IntN(len(snapshotRequests))], values: map[string]string{}}
		v.request.Gzip = true
		m.connect(v)
		m.viewers = append(m.viewers, v)
	}
	for range 80 {
		m.step()
	}
	for range 4 { // for beats, and the ends of segments
		time.Sleep(1100 * time.Millisecond)
		for _, v := range m.viewers {
			synctest.Wait()
			m.pull(v, 1e6)
		}
	}
	for _, v := range m.viewers {
		m.disconnect(v)
		if !maps.Equal(v.values, m.values) || strings.Contains(v.lastID, stateMark) {
			t.Errorf("%+v ends at %s with %d keys, want %d and their values", v.request, v.lastID, len(v.values), len(m.values))
		}
	}
	time.Sleep(time.Minute)
	m.set.events("t").ReleaseDeflated()
	if held := deflater.Stats().Held; held != before {
		t.Errorf("%d bytes are left", held-before)
	}
}

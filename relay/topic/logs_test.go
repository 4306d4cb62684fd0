package topic

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"freshet/origin/sse"
	"freshet/relay/push"
	"freshet/ringbuf"
)

// fakeLogs is what the other relays would say and do.
type fakeLogs struct {
	rings   map[string]*ringbuf.Ring
	open    map[string]int
	opens   chan string // what was opened
	trimmed map[string]uint64
	resume  func(topic, id string) (ringbuf.Route, error)
}

func newFakeLogs() *fakeLogs {
	return &fakeLogs{opens: make(chan string, 100), open: map[string]int{}, trimmed: map[string]uint64{}, rings: map[string]*ringbuf.Ring{}}
}

func (f *fakeLogs) Open(topic string)  { f.open[topic]++; f.opens <- topic }
func (f *fakeLogs) Close(topic string) { f.open[topic]-- }

func (f *fakeLogs) Trim(topic string, upTo uint64) {
	f.trimmed[topic] = upTo
	f.rings[topic].EvictTo(upTo)
}

func (f *fakeLogs) Resume(topic, id string, use func(ringbuf.Route)) {
	if f.resume == nil {
		use(ringbuf.Route{Found: ringbuf.Unknown})
	} else if r, err := f.resume(topic, id); err == nil {
		use(r)
	}
}

// A placed is an entry with the place that it has in the log of all relays.
type placed struct {
	at ringbuf.Position
	ringbuf.Entry
}

// at is an entry that says where it stands.
func at(epoch, seq uint64, text string) placed {
	return placed{
		at:    ringbuf.Position{Epoch: epoch, Seq: seq},
		Entry: ringbuf.Entry{Body: []byte("data: " + text + "\n"), Commit: time.Now()},
	}
}

func appendPlaced(ring *ringbuf.Ring, entries []placed) (g ringbuf.Growth) {
	for _, e := range entries {
		ring.Begin(e.at.Epoch)
		e.Settled = true
		if at := ring.Append(e.Entry); at != e.at {
			panic(fmt.Sprintf("%v stands at %v", e.at, at))
		}
		g = ringbuf.Growth{Head: e.at.Seq, Commit: e.Commit, Events: g.Events + 1, Bytes: g.Bytes + len(e.Body)}
	}
	return g
}

// logShow has entries become visible in a topic's log.
func logShow(r *testSet, topic string, entries []placed) {
	f := r.config.Logs.(*fakeLogs)
	ring, first := f.rings[topic], entries[0].at
	if ring == nil || ring.Head().Seq == 0 && first.Epoch < ring.Head().Epoch {
		ring = ringbuf.New(ringbuf.Limits{}, ringbuf.Position{Epoch: first.Epoch, Seq: first.Seq - 1})
		f.rings[topic] = ring
	}
	r.LogGrew(topic, ring, appendPlaced(ring, entries))
}

// logOpened says that a topic's log is whole, and where it begins if there is nothing in it.
func logOpened(r *testSet, topic string, head ringbuf.Position) {
	f := r.config.Logs.(*fakeLogs)
	if f.rings[topic] == nil {
		f.rings[topic] = ringbuf.New(ringbuf.Limits{}, head)
	}
	r.LogOpened(topic, f.rings[topic])
}

// logReplace exchanges a topic's log.
func logReplace(r *testSet, topic string, base ringbuf.Position, entries []placed, route func(ringbuf.Place) ringbuf.Route) {
	ring := ringbuf.New(ringbuf.Limits{}, base)
	r.config.Logs.(*fakeLogs).rings[topic] = ring
	r.LogReplaced(topic, ring, appendPlaced(ring, entries), route)
}

func logForget(r *testSet, topic string) {
	delete(r.config.Logs.(*fakeLogs).rings, topic)
	r.LogForgotten(topic)
}

// transcript is the events of a stream as "id text", without those of the relay.
func transcript(stream []byte) (lines []string) {
	for _, e := range decode(stream) {
		if !e.Control() {
			lines = append(lines, e.ID+" "+string(e.Data))
		}
	}
	return lines
}

func TestLogsAreWaitedFor(t *testing.T) {
	logs := newFakeLogs()
	r := newTestSet(t, Config{Logs: logs})
	stream := make(chan push.Body, 1)
	go func() {
		s, err := ask(t, r.Set, "t", Start{From: FromOldest}, Client{})
		if err != nil {
			t.Error(err)
		}
		stream <- s
	}()
	<-logs.opens // the subscriber is on its way
	logShow(r, "t", []placed{at(7, 3, "three"), at(7, 4, "four")})
	select {
	case <-stream:
		t.Fatal("it has a stream before the log is complete")
	default:
	}
	logOpened(r, "t", ringbuf.Position{Epoch: 7, Seq: 4})
	got, _ := pull(<-stream, 1000)
	if want := []string{"7-3 three", "7-4 four"}; !cmp.Equal(want, transcript(got)) {
		t.Errorf("got %q", got)
	}
}

// A topic's log goes when nobody follows it any more; whoever came meanwhile is
// served from the next.
func TestLogForget(t *testing.T) {
	logs := newFakeLogs()
	r := newTestSet(t, Config{Logs: logs})
	logShow(r, "t", []placed{at(7, 1, "one")})
	logOpened(r, "t", ringbuf.Position{Epoch: 7, Seq: 1})
	s := join(t, r, "t", Start{From: FromOldest})
	if logs.open["t"] != 1 {
		t.Errorf("opened %d times for one subscriber", logs.open["t"])
	}
	got, _ := pull(s, 1000)
	logForget(r, "t")
	logShow(r, "t", []placed{at(7, 1, "one"), at(8, 2, "two")})
	logOpened(r, "t", ringbuf.Position{Epoch: 8, Seq: 2})
	more, _ := pull(s, 1000)
	want := []string{"7-1 one", "8-2 two"}
	if d := cmp.Diff(want, transcript(append(got, more...))); d != "" {
		t.Error(d)
	}
	s.Close(nil)
	if logs.open["t"] != 0 {
		t.Error("still open without a subscriber")
	}
	logForget(r, "t")
	if n := r.Len(); n != 0 {
		t.Errorf("%d topics are left", n)
	}
	if m := r.usage().Bytes; m != 0 {
		t.Errorf("%d bytes are left", m)
	}
}

func TestLogsEnd(t *testing.T) {
	r := newTestSet(t, Config{Logs: newFakeLogs()})
	logShow(r, "t", []placed{at(7, 1, "one"), at(7, 2, "two")})
	logOpened(r, "t", ringbuf.Position{Epoch: 7, Seq: 2})
	s := join(t, r, "t", Start{})
	r.LogEnded("t", false)
	w := make(push.Signal, 1)
	defer s.topic.audience.waiting.Add(w)()
	stream, over := pull(s, 1000)
	for !over { // its lot comes
		<-w
		var more []byte
		more, over = pull(s, 1000)
		stream = append(stream, more...)
	}
	if n := strings.Count(string(stream), "freshet.end"); n != 1 {
		t.Errorf("%d ends in %q", n, stream)
	}
	for _, from := range []Start{{}, {After: "7-2", SeenEnd: true}} {
		if _, err := ask(t, r.Set, "t", from, Client{}); err != ErrEnded {
			t.Errorf("one who begins at %+v gets %v", from, err)
		}
	}
	wantRest := func(after, want string) {
		t.Helper()
		stream, over := pull(join(t, r, "t", Start{After: after}), 1000)
		if got := script(stream); got != want || !over {
			t.Errorf("one who has %s gets %q, the end: %v; want %q", after, got, over, want)
		}
	}
	wantRest("7-2", "open 2\nend\n") // it was cut off before it was told
	wantRest("7-1", "open 1\ntwo\nend\n")
	logShow(r, "t", []placed{at(7, 3, "three")}) // a heal brings what was published elsewhere before anybody knew
	wantRest("7-1", "open 1\ntwo\nthree\nend\n")
}

func TestLogsResume(t *testing.T) {
	logs := newFakeLogs()
	r := newTestSet(t, Config{Logs: logs})
	logShow(r, "t", []placed{at(7, 1, "one"), at(7, 2, "two"), at(9, 3, "three")})
	logOpened(r, "t", ringbuf.Position{Epoch: 9, Seq: 3})
	for _, c := range []struct {
		id    string
		route ringbuf.Route
		fails bool
		want  string
	}{
		{id: "7-2", fails: true, want: "open 2\nthree\n"}, // known here
		{id: "goal", route: ringbuf.Route{Found: ringbuf.Known, After: 1}, want: "open goal\ntwo\nthree\n"},
		{id: "8-7", route: ringbuf.Route{Found: ringbuf.Known, After: 2}, want: "open 7\nthree\n"},
		{id: "8-9", route: ringbuf.Route{Found: ringbuf.Known, After: 2, Vanished: true}, want: "open 9\ngap unknown\nthree\n"},
		{id: "x", route: ringbuf.Route{Found: ringbuf.Unknown}, want: "open x\ngap unknown\none\ntwo\nthree\n"},
		{id: "x", route: ringbuf.Route{Found: ringbuf.Evicted}, want: "open x\ngap evicted\none\ntwo\nthree\n"},
	} {
		logs.resume = func(_, id string) (ringbuf.Route, error) {
			if c.fails || id != c.id {
				return ringbuf.Route{}, errors.New("not to be asked")
			}
			return c.route, nil
		}
		s := join(t, r, "t", Start{After: c.id})
		stream, _ := pull(s, 1000)
		if d := cmp.Diff(c.want, script(stream)); d != "" {
			t.Errorf("resume from %s: %s", c.id, d)
		}
		s.Close(nil)
	}
}

// Where memory is short, those who agree on the log are told what is gone.
func TestLogsTrim(t *testing.T) {
	logs := newFakeLogs()
	r := newTestSet(t, Config{Logs: logs, Memory: 128 << 10})
	for seq := uint64(1); seq <= 200; seq++ {
		logShow(r, "t", []placed{at(7, seq, strings.Repeat("x", 1000))})
		if seq == 1 {
			logOpened(r, "t", ringbuf.Position{Epoch: 7, Seq: 1})
		}
	}
	oldest := r.kept("t").ring().Oldest().Seq()
	if oldest == 0 || logs.trimmed["t"] != oldest {
		t.Errorf("the log begins after %d, and others were told %d", oldest, logs.trimmed["t"])
	}
}

// fork is a log of which one branch was lost: this relay's.
type fork struct {
	common, lost, won int
	merged            []int // of the lost events, in the order in which they were merged after the won ones; each once
}

// canon is the log that survived.
func (f fork) canon() (base ringbuf.Position, entries []placed) {
	for i := range f.common {
		entries = append(entries, at(1, uint64(i+1), fmt.Sprint("c", i)))
	}
	for i := range f.won {
		entries = append(entries, at(3, uint64(f.common+i+1), fmt.Sprint("w", i)))
	}
	for i, l := range f.merged {
		entries = append(entries, at(3, uint64(f.common+f.won+i+1), fmt.Sprint("l", l)))
	}
	return ringbuf.Position{Epoch: 1}, entries
}

// route is how one goes on who is on the lost branch, or came from it.
func (f fork) route(p ringbuf.Place) ringbuf.Route {
	r := ringbuf.Route{Found: ringbuf.Known, After: p.At.Seq, Lost: p.Lost}
	if p.At.Epoch == 2 {
		r.After, r.Lost = uint64(f.common), p.At
	}
	if r.Lost == (ringbuf.Position{}) {
		return r
	}
	for i, l := range f.merged {
		if seq := uint64(f.common + f.won + i + 1); seq > r.After && uint64(f.common+l+1) <= r.Lost.Seq {
			r.Skip = append(r.Skip, seq)
		}
	}
	if len(r.Skip) == 0 {
		r.Lost = ringbuf.Position{}
	}
	return r
}

// Whoever was on the branch that was lost gets what came on the other, and of
// its own branch what it had not seen: nothing twice, nothing never, whatever
// it had, and even if it is cut off at any place and comes back with its last
// id.
func TestRedirected(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f := fork{
			common: rapid.IntRange(0, 4).Draw(t, "common"), lost: rapid.IntRange(0, 5).Draw(t, "lost"), won: rapid.IntRange(0, 4).Draw(t, "won"),
		}
		for l := range f.lost {
			f.merged = append(f.merged, l)
		}
		f.merged = rapid.Permutation(f.merged).Draw(t, "merged")
		zipped := rapid.Bool().Draw(t, "gzip")
		logs := newFakeLogs()
		logs.resume = func(_, id string) (ringbuf.Route, error) {
			p, err := ringbuf.ParsePlace(id)
			return f.route(p), err
		}
		r := newTestSet(t, Config{Logs: logs})
		base, entries := f.canon()
		branch := slices.Clone(entries[:f.common])
		for l := range f.lost {
			branch = append(branch, at(2, uint64(f.common+l+1), fmt.Sprint("l", l)))
		}
		logOpened(r, "t", base)
		if len(branch) > 0 {
			logShow(r, "t", branch)
		}
		s := logReader(t, r, Start{From: FromOldest}, zipped)
		reads := rapid.IntRange(0, f.common+f.lost).Draw(t, "reads")
		var seen []string
		id := ""
		read := func(most int) {
			for range most {
				e, ok := s.event()
				if !ok {
					return
				}
				seen, id = append(seen, string(e.Data)), e.ID
			}
		}
		read(reads)
		lines := rapid.IntRange(0, 12).Draw(t, "cut off after")
		logReplace(r, "t", base, entries, f.route)
		read(lines)
		if id != "" && rapid.Bool().Draw(t, "cut off") {
			s.body.Close(nil)
			s = logReader(t, r, Start{After: id}, zipped)
		}
		read(100)
		n := uint64(len(entries) + 1)
		logShow(r, "t", []placed{at(4, n, "after")})
		read(100)
		if want := ringbuf.Position.String(ringbuf.Position{Epoch: 4, Seq: n}); id != want {
			t.Errorf("after the catch-up an event has the id %s, want %s", id, want)
		}

		want := map[string]bool{"after": true}
		for _, e := range slices.Concat(branch[:min(reads, len(branch))], entries) {
			want[strings.TrimSpace(strings.TrimPrefix(string(e.Body), "data:"))] = true
		}
		got := map[string]bool{}
		for _, text := range seen {
			if got[text] {
				t.Errorf("%s came twice: %v", text, seen)
			}
			got[text] = true
		}
		if d := cmp.Diff(want, got); d != "" {
			t.Errorf("saw %v: %s", seen, d)
		}
		s.body.Close(nil)
		if r.kept("t").catchups.any() {
			t.Error("a catch-up is left")
		}
	})
}

// Who came from a branch that is merged later is told what it has seen as it
// finds its places.
func TestLogMerged(t *testing.T) {
	logs := newFakeLogs()
	r := newTestSet(t, Config{Logs: logs})
	logShow(r, "t", []placed{at(1, 1, "c"), at(3, 2, "w")})
	logOpened(r, "t", ringbuf.Position{Epoch: 3, Seq: 2})
	lost := ringbuf.Position{Epoch: 2, Seq: 3} // l0 and l1 were seen
	logs.resume = func(string, string) (ringbuf.Route, error) {
		return ringbuf.Route{Found: ringbuf.Known, After: 1, Lost: lost, Missing: true}, nil
	}
	hopper := join(t, r, "t", Start{After: "2-3"})
	other := join(t, r, "t", Start{})
	var got, rest []byte
	read := func() {
		p, _ := pull(hopper, 1000)
		q, _ := pull(other, 1000)
		got, rest = append(got, p...), append(rest, q...)
	}
	read()
	r.LogMerged("t", func(p ringbuf.Place) ringbuf.Route {
		if want := (ringbuf.Place{At: ringbuf.Position{Epoch: 3, Seq: 2}, Lost: lost}); p != want {
			t.Errorf("asked for the way from %s, want %s", p, want)
		}
		return ringbuf.Route{Found: ringbuf.Known, After: 2, Skip: []uint64{3, 5}, Lost: lost}
	})
	logShow(r, "t", []placed{at(3, 3, "l0"), at(3, 4, "x"), at(3, 5, "l1"), at(3, 6, "y")})
	read()
	if d := cmp.Diff([]string{"3-2~2-3 w", "3-4~2-3 x", "3-6 y"}, transcript(got)); d != "" {
		t.Errorf("the one who had seen them: %s", d)
	}
	if d := cmp.Diff([]string{"3-3 l0", "3-4 x", "3-5 l1", "3-6 y"}, transcript(rest)); d != "" {
		t.Errorf("one who had not: %s", d)
	}
	hopper.Close(nil)
	if hopper.topic.catchups.any() {
		t.Error("a catch-up is left")
	}
}

// A client whose id does not tell which of two branches it read is not sent what
// it has seen on both.
func TestLogSkipsWithoutABranch(t *testing.T) {
	logs := newFakeLogs()
	r := newTestSet(t, Config{Logs: logs})
	logShow(r, "t", []placed{at(3, 1, "a"), at(3, 2, "b"), at(3, 3, "c"), at(3, 4, "d")})
	logOpened(r, "t", ringbuf.Position{Epoch: 3, Seq: 4})
	logs.resume = func(string, string) (ringbuf.Route, error) {
		return ringbuf.Route{Found: ringbuf.Known, After: 1, Skip: []uint64{3}}, nil
	}
	s := join(t, r, "t", Start{After: "origins"})
	r.LogMerged("t", func(ringbuf.Place) ringbuf.Route {
		t.Error("it was asked for another way")
		return ringbuf.Route{}
	})
	got, _ := pull(s, 1000)
	if d := cmp.Diff([]string{"3-2 b", "3-4 d"}, transcript(got)); d != "" {
		t.Error(d)
	}
	s.Close(nil)
}

// Who stood still through more redirects than are remembered is told so.
func TestRedirectsAreForgotten(t *testing.T) {
	r := newTestSet(t, Config{Logs: newFakeLogs()})
	logOpened(r, "t", ringbuf.Position{Epoch: 1})
	for _, c := range []struct {
		redirects int
		want      string
	}{{maxRedirects, "still\n"}, {maxRedirects + 1, "gap unknown\nstill\n"}} {
		s := join(t, r, "t", Start{})
		pull(s, 1000)
		for range c.redirects {
			logReplace(r, "t", ringbuf.Position{Epoch: 1}, []placed{at(2, 1, "still")}, func(p ringbuf.Place) ringbuf.Route {
				return ringbuf.Route{Found: ringbuf.Known}
			})
		}
		got, _ := pull(s, 1000)
		if script(got) != c.want {
			t.Errorf("after %d redirects: %q", c.redirects, got)
		}
		if strings.Contains(string(got), "gap") && !strings.Contains(string(got), `"last_event_id":""`) {
			t.Errorf("the gap has an id that nobody knows: %q", got)
		}
		s.Close(nil)
	}
}

// streamReader reads a subscriber's stream event by event.
type streamReader struct {
	body    push.Body
	decoder sse.Decoder
	text    func(p []byte) []byte
}

func logReader(t *rapid.T, r *testSet, from Start, zipped bool) *streamReader {
	s := &streamReader{body: joinAs(t, r, "t", from, Client{Gzip: zipped}), text: func(p []byte) []byte { return p }}
	if zipped {
		s.text = inflater()
	}
	return s
}

// inflater decodes a gzip stream as it comes.
func inflater() func(p []byte) []byte {
	var all []byte
	done := 0
	return func(p []byte) []byte {
		all = append(all, p...)
		z, err := gzip.NewReader(bytes.NewReader(all))
		if err != nil {
			return nil
		}
		text, _ := io.ReadAll(z) // it ends where the stream does until now
		fresh := text[done:]
		done = len(text)
		return fresh
	}
}

// event returns the next event that is not the relay's own; false: there is none now.
func (s *streamReader) event() (sse.Event, bool) {
	for e := (sse.Event{}); ; {
		for s.decoder.Next(&e) {
			if !e.Control() {
				return e.Clone(), true
			}
		}
		p, end := s.body.Next(64)
		if s.decoder.Feed(s.text(p)); len(p) == 0 || end {
			return sse.Event{}, false
		}
	}
}

// A side of a partition that nothing was published on opened the topic in an
// epoch of its own: what the other side has stands where that side says.
func TestLogOpenedInAnEpochThatIsNone(t *testing.T) {
	r := newTestSet(t, Config{Logs: newFakeLogs()})
	logOpened(r, "t", ringbuf.Position{Epoch: 9})
	s := join(t, r, "t", Start{})
	pull(s, 1000)
	logShow(r, "t", []placed{at(7, 1, "one"), at(7, 2, "two")})
	got, _ := pull(s, 1000)
	if d := cmp.Diff([]string{"7-1 one", "7-2 two"}, transcript(got)); d != "" {
		t.Error(d)
	}
	s.Close(nil)
}

// Merges are for those who are catching up: to others, who may stand still
// meanwhile, any number of them is nothing.
func TestManyMerges(t *testing.T) {
	logs := newFakeLogs()
	r := newTestSet(t, Config{Logs: logs})
	logShow(r, "t", []placed{at(7, 1, "one"), at(7, 2, "two")})
	logOpened(r, "t", ringbuf.Position{Epoch: 7, Seq: 2})
	logs.resume = func(string, string) (ringbuf.Route, error) {
		return ringbuf.Route{Found: ringbuf.Known, After: 1, Lost: ringbuf.Position{Epoch: 5, Seq: 9}, Missing: true}, nil
	}
	hopper := join(t, r, "t", Start{After: "5-9"})
	other := join(t, r, "t", Start{From: FromOldest})
	got, _ := pull(other, 1000)
	const merges = maxRedirects + 1
	for i := range uint64(merges) {
		r.LogMerged("t", func(p ringbuf.Place) ringbuf.Route {
			return ringbuf.Route{Found: ringbuf.Known, After: p.At.Seq, Lost: p.Lost, Missing: p.Lost != ringbuf.Position{}}
		})
		logShow(r, "t", []placed{at(7, 3+i, "new")})
		pull(hopper, 1000)
	}
	rest, _ := pull(other, 10000)
	got = append(got, rest...)
	if n := len(transcript(got)); n != merges+2 || strings.Contains(string(got), "freshet.gap") {
		t.Errorf("%d events of %d: %q", n, merges+2, got)
	}
	hopper.Close(nil)
}

// A subscriber whose branch is abandoned gets a gap and the state, though no event follows.
func TestLogAbandonsABranch(t *testing.T) {
	logs := newFakeLogs()
	r := newTestSet(t, Config{Logs: logs})
	value := at(3, 1, "k2")
	value.Body = []byte("key: k\ndata: k2\n")
	logs.rings["t"] = ringbuf.New(ringbuf.Limits{Keys: 10}, ringbuf.Position{Epoch: 3})
	logShow(r, "t", []placed{value})
	logOpened(r, "t", value.at)
	logs.resume = func(string, string) (ringbuf.Route, error) {
		return ringbuf.Route{After: 1, Lost: ringbuf.Position{Epoch: 2, Seq: 3}, Missing: true}, nil
	}
	s := join(t, r, "t", Start{After: "2-3~3-1"})
	defer s.Close(nil)
	pull(s, 1000)
	woken := make(push.Signal, 1)
	r.kept("t").fanout(push.NewBlocking(time.Hour, time.Hour), nil).(*push.Wakers).Add(woken)
	r.LogMerged("t", func(p ringbuf.Place) ringbuf.Route { return ringbuf.Route{After: p.At.Seq, Vanished: true} })
	select {
	case <-woken:
	case <-time.After(time.Minute):
		t.Fatal("the subscriber was not woken")
	}
	stream, _ := pull(s, 1000)
	wantScript(t, stream, "gap unknown", "state", "k2")
}

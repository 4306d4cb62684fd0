package story

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"freshet/cmd/freshet/config"
)

// orderBookRecipe is the heading of the recipe that stands in a file of its own.
const orderBookRecipe = "An order book"

// readRecipe returns the configuration of a recipe of the manual.
func readRecipe(t testing.TB, heading string) string {
	t.Helper()
	if heading == orderBookRecipe {
		return readDoc(t, "examples/order-book/relay.yaml")
	}
	page := readDoc(t, "guides/feed-recipes.md")
	return regexp.MustCompile("(?s)## " + heading + ".*?```yaml\n(.*?)```").FindStringSubmatch(page)[1]
}

// recipeFile writes a recipe of the manual to a file, for a mock provider.
func recipeFile(t testing.TB, heading string, provider *httptest.Server) string {
	t.Helper()
	text := strings.Replace(readRecipe(t, heading), "wss://provider.example", "ws"+strings.TrimPrefix(provider.URL, "http"), 1)
	file := filepath.Join(t.TempDir(), "freshet.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// recipeFeed returns the feed of a recipe, which reconnects quickly.
func recipeFeed(t testing.TB, heading string, provider *httptest.Server) config.Feed {
	t.Helper()
	feeds, err := config.LoadFeeds(recipeFile(t, heading, provider), []string{"PROVIDER_KEY=made-up"})
	if err != nil {
		t.Fatal(err)
	}
	feeds[0].Retry = 20 * time.Millisecond
	return feeds[0]
}

// A bookExchange has an order book. It serves a snapshot at /book, and diffs over WebSocket.
type bookExchange struct {
	depth int // of each side, on average

	mu        sync.Mutex
	random    *rand.Rand
	sides     [2]map[int]int // sizes by the distance from the middle price
	seq       int
	diffs     [][]byte
	snapshots int    // that were served
	frozen    []byte // is served in place of the current snapshot
	outage    bool   // the next snapshot fails
}

var bookSides = [2]string{"bids", "asks"}

func newBookExchange(depth int) *bookExchange {
	e := &bookExchange{depth: depth, random: rand.New(rand.NewPCG(3, 4)), sides: [2]map[int]int{{}, {}}}
	for _, side := range e.sides {
		for i := range depth {
			side[i*5/4] = 1 + e.random.IntN(99)
		}
	}
	return e
}

// level returns a price and its size. Prices cross 1000, where text and numbers sort differently.
func (e *bookExchange) level(side, distance int) [2]string {
	cents := 100_250 + (2*side-1)*(distance+1)*25
	return [2]string{fmt.Sprintf("%d.%02d", cents/100, cents%100), strconv.Itoa(e.sides[side][distance])}
}

// best returns up to n levels of a side.
func (e *bookExchange) best(side, n int) (levels [][2]string) {
	for distance := 0; distance <= e.depth*5/4 && len(levels) < n; distance++ {
		if e.sides[side][distance] > 0 {
			levels = append(levels, e.level(side, distance))
		}
	}
	return levels
}

// Faults of a diff.
const (
	diffIntact = iota
	diffLost
	diffIncomplete // it lacks its change of the best bid, which only the checksum shows
)

// trade changes a few levels, and queues their diff.
func (e *bookExchange) trade(fault int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	changes := [2][][2]string{{}, {}}
	first := e.seq + 1
	for range 1 + e.random.IntN(4) {
		side, distance := e.random.IntN(2), e.random.IntN(e.depth*5/4)
		e.sides[side][distance] = min(e.random.IntN(5), 1) * (1 + e.random.IntN(99))
		changes[side] = append(changes[side], e.level(side, distance))
		e.seq++
	}
	if fault == diffIncomplete {
		e.sides[0][0] += 100
	}
	var parts []string
	bids, asks := e.best(0, 25), e.best(1, 25)
	for i := range 25 {
		parts = slices.Concat(parts, bids[i][:], asks[i][:])
	}
	diff, _ := json.Marshal(map[string]any{
		"type": "diff", "first": first, "last": e.seq, "bids": changes[0], "asks": changes[1],
		"checksum": crc32.ChecksumIEEE([]byte(strings.Join(parts, ":"))),
	})
	if fault != diffLost {
		e.diffs = append(e.diffs, diff)
	}
}

func (e *bookExchange) snapshot() []byte {
	text, _ := json.Marshal(map[string]any{"seq": e.seq, "bids": e.best(0, 2*e.depth), "asks": e.best(1, 2*e.depth)})
	return text
}

func (e *bookExchange) locked(do func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	do()
}

// book returns the size of each level, by the recipe's key.
func (e *bookExchange) book() map[string]string {
	e.mu.Lock()
	defer e.mu.Unlock()
	book := map[string]string{}
	for side, name := range bookSides {
		for _, level := range e.best(side, 2*e.depth) {
			price, _ := strconv.ParseFloat(level[0], 64)
			book[fmt.Sprint(name, ":", price)] = level[1]
		}
	}
	return book
}

func (e *bookExchange) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/book" {
		e.stream(w, r)
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case e.outage:
		e.outage = false
		w.WriteHeader(http.StatusBadGateway)
	case e.frozen != nil:
		w.Write(e.frozen)
	default:
		e.snapshots++
		w.Write(e.snapshot())
	}
}

func (e *bookExchange) stream(w http.ResponseWriter, r *http.Request) {
	socket, err := websocket.Accept(w, r, nil)
	if err != nil {
		return
	}
	defer socket.CloseNow()
	socket.Read(r.Context()) // the subscription
	ctx := socket.CloseRead(r.Context())
	sent := 0
	e.locked(func() {
		if e.frozen == nil {
			sent = max(len(e.diffs)-3, 0) // the snapshot includes the first diffs
		}
	})
	socket.Write(ctx, websocket.MessageText, []byte(`{"type":"subscribed"}`))
	for ; ctx.Err() == nil; time.Sleep(2 * time.Millisecond) {
		var diffs [][]byte
		e.locked(func() { diffs = e.diffs[sent:] })
		for _, diff := range diffs {
			socket.Write(ctx, websocket.MessageText, diff)
		}
		sent += len(diffs)
	}
}

// relayedBook returns the sizes in a relay's state, or nil if that is partial.
func relayedBook(at *member) map[string]string {
	values, partial := stateValues(at, "book/BTC-USD")
	if partial {
		return nil
	}
	book := map[string]string{}
	for key, value := range values {
		book[key] = fmt.Sprint(value["size"])
	}
	return book
}

// The recipe's book equals the exchange's after each fault, and after its puller is killed.
func TestClusterOrderBookRecipe(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		e := newBookExchange(80)
		server := serverFor(t, "127.0.0.1:0", e)
		t.Cleanup(server.Close)
		feed := recipeFeed(t, orderBookRecipe, server)
		feed.Name = ownedByR1("book")
		s := newClusterStage(t, 3, func(c *config.Config) { c.Feeds = []config.Feed{feed} })
		agree := func(after string, names ...string) (snapshots int) {
			t.Helper()
			for range 40 {
				e.trade(diffIntact)
			}
			want := e.book()
			for _, name := range names {
				eventually(t, "the book at "+name+" after "+after, func() (string, bool) {
					got := relayedBook(s.member(name))
					return fmt.Sprint(got, " want ", want), maps.Equal(got, want)
				})
			}
			e.locked(func() { snapshots = e.snapshots })
			return snapshots
		}
		all := []string{"r1", "r2", "r3"}
		eventually(t, "r1 pulls", func() (string, bool) { return "", s.member("r1").count("freshet_origin_events_total") > 0 })
		if before := agree("the start", all...); agree("intact diffs", all...) != before {
			t.Error("intact diffs have caused a new snapshot")
		}
		e.trade(diffLost)
		agree("a lost diff", all...)
		e.trade(diffIncomplete)
		agree("a wrong checksum", all...)
		e.locked(func() { e.outage = true })
		e.trade(diffLost)
		agree("a failed snapshot", all...)
		s.member("r1").kill()
		agree("a failover", "r2", "r3")
		e.trade(diffLost)
		agree("a lost diff at the successor", "r2", "r3")
	})
}

// BenchmarkOrderBook compares the relay's CPU time for ten times the diffs of the recipe's book, with
// 1,000 levels a side. The snapshot is left out.
func BenchmarkOrderBook(b *testing.B) {
	const diffs = 1000
	var few, many float64
	for b.Loop() {
		few += bookCost(b, diffs)
		many += bookCost(b, 10*diffs)
	}
	b.ReportMetric(many/float64(b.N*10*diffs)*1e6, "cpu-us/diff")
	b.ReportMetric(many/few, "x-tenth-of-diffs")
	b.ReportMetric(0, "ns/op")
}

// bookCost returns the CPU seconds that a relay needs for so many diffs.
func bookCost(b *testing.B, diffs int) float64 {
	e := newBookExchange(1000)
	e.frozen = e.snapshot()
	events := len(e.book())
	server := httptest.NewServer(e)
	defer server.Close()
	relay := startProgram(b, "-config", recipeFile(b, orderBookRecipe, server), "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0")
	defer relay.Stop()
	await := func() (cpu float64) {
		for began := time.Now(); relay.metric(b, "freshet_origin_events_total") < float64(events); time.Sleep(200 * time.Millisecond) {
			if time.Since(began) > 5*time.Minute {
				b.Fatal("the relay has not committed all levels")
			}
		}
		return relay.metric(b, "process_cpu_seconds_total")
	}
	before := await()
	for range diffs {
		e.trade(diffIntact)
	}
	events += e.seq
	cost := await() - before
	if gaps := relay.metric(b, `freshet_origin_gaps_total{reason="origin"}`); gaps > 0 {
		b.Fatalf("%v gaps", gaps)
	}
	return cost
}

//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"freshet/cmd/freshet/internal/measure"
)

const (
	symbols         = 500
	writesPerSecond = 20
	warmUpWrites    = 4  // until gzip streams are compressed
	warmUpQuotes    = 30 // in each; they fill the default compress.window
	packetHeaders   = 52 // bytes of IPv4, and of TCP with timestamps

	// One of so many viewers decodes and checks each quote, and the others count them. If all did, the client
	// would fill the cores that it shares with the server.
	checkedEvery = 50
)

// A quoteLoad is a thousand viewers of one topic of quotes.
type quoteLoad struct {
	perWrite    int  // events in each of the publisher's batches
	overSSE     bool // with gzip; else over WebSocket
	deflates    bool // WebSockets offer compression
	watchlist   int  // how many random symbols each viewer selects; 0 = all
	hasOwnTopic bool // each viewer also names a quiet topic, after the busy one

	meanwhile func(context.Context) // runs during the measurement; nil = nothing
}

// A quoteCost is that of a delivery, in microseconds and in bytes with TLS and packet headers.
type quoteCost struct{ cpu, bytes float64 }

type quoteEvent struct {
	symbol       int
	data, quoted string // as published, and as a JSON string
}

// makeQuotes returns the same n events in each run.
func makeQuotes(n, perWrite int) []quoteEvent {
	random, events := rand.New(rand.NewPCG(1, 0)), make([]quoteEvent, n)
	for i := range events {
		symbol := random.IntN(symbols)
		at := time.Unix(1_790_000_000, 0).Add(time.Duration(i) * time.Second / time.Duration(writesPerSecond*perWrite))
		data := quoteAt(random, symbol, at)
		events[i] = quoteEvent{symbol, data, strconv.Quote(data)}
	}
	return events
}

// costOfQuotes connects the viewers of a load to a new topic, measures, and disconnects them.
func (t *trial) costOfQuotes(load quoteLoad) quoteCost {
	ctx, leave := context.WithCancel(t.ctx)
	defer leave()
	fail := func(err error) {
		if ctx.Err() == nil {
			t.check(err)
		}
	}
	writes := max(t.events(writesPerSecond), 3) // so that even a few watchlists get something
	events := makeQuotes(warmUpWrites*warmUpQuotes+writes*load.perWrite, load.perWrite)
	c := &quoteCrowd{
		quoteLoad: load, events: events, topic: fmt.Sprintf("quotes-%06x", rand.N(1<<24)),
		audience: &audience{address: t.server.public, browser: true, deflates: load.deflates, fail: fail},
	}
	viewers := t.scaled(1000)
	if load.overSSE {
		viewers = max(1, viewers/checkedEvery) // they all decode, and only their bytes count
	}
	t.check(measure.Parallel(viewers, 32, func(i int) error { return c.join(ctx, i) }))
	requests := make(chan string, 1+writes)
	go func() { fail(postAll(ctx, t.server.plain, requests)) }()
	var due int64
	publish := func(n int) {
		var body []byte
		for _, e := range events[:n] {
			body = fmt.Appendf(body, `{"topic":%q,"key":"S%04d","data":%s}`+"\n", c.topic, e.symbol, e.quoted)
			due += c.viewersOf[e.symbol]
		}
		events = events[n:]
		requests <- postRequest(t.server.plain, "/events", "application/x-ndjson", string(body))
	}
	settle := func() { t.check(await(ctx, "deliveries", due, c.audience.delivered.Load)) }
	for range warmUpWrites {
		publish(warmUpQuotes)
		settle()
	}

	dueBefore, bytesBefore := due, t.wireBytes(c.sockets)
	cpu := t.measure(func() {
		var background sync.WaitGroup
		defer background.Wait()
		measuring, stop := context.WithCancel(ctx)
		defer stop()
		if load.meanwhile != nil {
			background.Go(func() { load.meanwhile(measuring) })
		}
		t.check(measure.AtRate(ctx, writesPerSecond, writes, func(time.Time) error {
			publish(load.perWrite)
			return nil
		}))
		settle()
	})
	deliveries := float64(due - dueBefore)
	return quoteCost{cpu / deliveries, (t.wireBytes(c.sockets) - bytesBefore) / deliveries}
}

// A quoteCrowd is the viewers of a quoteLoad.
type quoteCrowd struct {
	quoteLoad
	topic    string
	events   []quoteEvent
	audience *audience

	mu        sync.Mutex // guards what follows, while viewers join
	sockets   []net.Conn
	viewersOf [symbols]int64
}

func (c *quoteCrowd) join(ctx context.Context, viewer int) error {
	path := "/events/" + c.topic
	selected := rand.New(rand.NewPCG(2, uint64(viewer))).Perm(symbols)
	expected := c.events
	if c.hasOwnTopic {
		path = fmt.Sprintf("/events?topic=%s&topic=user/%d", c.topic, viewer)
	} else if c.watchlist > 0 {
		selected = selected[:c.watchlist]
		var keys []string
		for _, symbol := range selected {
			keys = append(keys, fmt.Sprintf("S%04d", symbol))
		}
		path += "?keys=" + strings.Join(keys, ",")
		expected = slices.DeleteFunc(slices.Clone(expected), func(e quoteEvent) bool { return !slices.Contains(selected, e.symbol) })
	}
	socket, err := c.connect(ctx, path, expected, viewer%checkedEvery == 0)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sockets = append(c.sockets, socket)
	for _, symbol := range selected {
		c.viewersOf[symbol]++
	}
	return nil
}

func (c *quoteCrowd) connect(ctx context.Context, path string, expected []quoteEvent, isChecked bool) (net.Conn, error) {
	const windowBytes = 32 << 10
	if !c.overSSE && isChecked {
		return c.audience.readWebSocket(ctx, path, windowBytes, c.expect(expected))
	} else if !c.overSSE {
		return c.audience.readWebSocket(ctx, path, 0, c.count)
	}
	viewer, err := c.audience.connect(ctx, path)
	if err != nil {
		return nil, err
	}
	viewer.streams[0].check = c.expect(expected)
	go viewer.watch()
	return viewer.tls.NetConn().(*lateConn).Conn, nil
}

// count takes any message but a control event, which is never compressed, for a quote.
func (c *quoteCrowd) count(message []byte) error {
	if !bytes.Contains(message, []byte("freshet.")) {
		c.audience.delivered.Add(1)
	}
	return nil
}

// expect returns a check that a viewer's messages have exactly these quotes.
func (c *quoteCrowd) expect(events []quoteEvent) func([]byte) error {
	return func(message []byte) error {
		has := func(text string) bool { return bytes.Contains(message, []byte(text)) }
		if !has("symbol") {
			return nil
		}
		isNext := len(events) > 0 && (has(events[0].quoted) || has(events[0].data))
		if !isNext {
			return fmt.Errorf("a quote is wrong or out of order: %s", message)
		}
		events = events[1:]
		c.audience.delivered.Add(1)
		return nil
	}
}

// wireBytes returns what TCP sockets have received, with packet headers.
func (t *trial) wireBytes(sockets []net.Conn) (sum float64) {
	for _, socket := range sockets {
		raw, err := socket.(*net.TCPConn).SyscallConn()
		if err != nil {
			t.check(err)
			return 0
		}
		var info *unix.TCPInfo
		closed := raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
		if err := errors.Join(closed, err); err != nil {
			t.check(err)
			return 0
		}
		sum += float64(info.Bytes_received) + packetHeaders*float64(info.Segs_in)
	}
	return sum
}

// Package exchange imitates a market data provider for the demo's watchlist: a WebSocket with
// the quotes of 5,000 invented symbols, of which a connection may subscribe to 500. The page can switch it off.
package exchange

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	Topic   = "demo/quotes" // where the demo's relays put the feed
	Symbols = 5000
	Limit   = 500 // symbols that a connection may subscribe to

	tick          = 100 * time.Millisecond
	tradesPerTick = 100
)

type quote struct {
	symbol     string
	open, last float64
	id         int64 // of its latest trade
}

func (q quote) appendEvent(dst []byte) []byte {
	return fmt.Appendf(dst, "key: %s\ndata: {\"last\":%.2f,\"open\":%.2f}\nid: %d\n\n", q.symbol, q.last, q.open, q.id)
}

// An Exchange trades while Run runs.
type Exchange struct {
	// Static after construction.
	symbols []string       // the most traded come first
	index   map[string]int // of symbols and quotes

	mu          sync.Mutex // guards the rest
	rng         *rand.Rand
	quotes      []quote
	id          int64
	bytes       int // of all trades so far, as SSE
	down        bool
	connections map[*connection]bool
}

// New returns an exchange. The same seed gives the same symbols and prices.
func New(seed uint64) *Exchange {
	e := &Exchange{rng: rand.New(rand.NewPCG(seed, 0)), index: map[string]int{}, connections: map[*connection]bool{}}
	const consonants, vowels = "BCDGHJLMNPQRSTVWXZ", "AEIOU"
	for len(e.index) < Symbols {
		symbol := ""
		for _, letters := range []string{vowels, consonants, consonants, consonants} {
			symbol += string(letters[e.rng.IntN(len(letters))])
		}
		if _, seen := e.index[symbol]; seen {
			continue
		}
		e.index[symbol] = len(e.symbols)
		price := math.Exp(2 + 4*e.rng.Float64())
		e.id++
		e.symbols = append(e.symbols, symbol)
		e.quotes = append(e.quotes, quote{symbol, price, price, e.id})
	}
	return e
}

// Run trades, and serves the feed on l, until ctx ends.
func (e *Exchange) Run(ctx context.Context, l net.Listener) error {
	server := &http.Server{Handler: http.HandlerFunc(e.serveFeed), ReadHeaderTimeout: 10 * time.Second}
	server.BaseContext = func(net.Listener) context.Context { return ctx } // Close does not end a WebSocket
	defer server.Close()
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(l) }()
	for ticks := time.Tick(tick); ; {
		select {
		case <-ctx.Done():
			return nil
		case err := <-failed:
			return err
		case <-ticks:
			e.trade()
		}
	}
}

func (e *Exchange) trade() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.down {
		return
	}
	before := e.id
	for range tradesPerTick {
		q := &e.quotes[int(Symbols*math.Pow(e.rng.Float64(), 1.4))]
		if q.id > before {
			continue
		}
		q.last += 0.002 * (q.last*e.rng.NormFloat64() + q.open - q.last)
		e.id++
		q.id = e.id
		e.bytes += len(q.appendEvent(nil))
	}
}

// Controls serves the page's requests:
//
//	GET /symbols             all symbols
//	GET /status              {"bytes","down","subscribed","limit"}
//	POST /status?down=true   stops the provider, or restarts it
func (e *Exchange) Controls() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /symbols", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, e.symbols) })
	mux.HandleFunc("/status", func(w http.ResponseWriter, r *http.Request) {
		e.mu.Lock()
		if r.Method == http.MethodPost {
			e.down = r.URL.Query().Get("down") == "true"
		}
		subscribed := []string{}
		for c := range e.connections {
			subscribed = slices.AppendSeq(subscribed, maps.Keys(c.sent))
		}
		slices.Sort(subscribed)
		status := map[string]any{"bytes": e.bytes, "down": e.down, "subscribed": slices.Compact(subscribed), "limit": Limit}
		e.mu.Unlock()
		writeJSON(w, status)
	})
	return mux
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v) // an error means that the client has gone
}

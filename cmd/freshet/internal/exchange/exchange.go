// Package exchange imitates a market data provider for the demo's watchlist: one SSE feed with the
// quotes of 5,000 invented symbols, which the page can switch off.
package exchange

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"
)

const (
	Topic   = "demo/quotes" // where the demo's relays put the feed
	Symbols = 5000

	tick          = 100 * time.Millisecond
	tradesPerTick = 100
)

type quote struct {
	symbol     string
	open, last float64
	id         int64 // of its latest event
}

func (q quote) appendEvent(dst []byte) []byte {
	return fmt.Appendf(dst, "key: %s\ndata: {\"last\":%.2f,\"open\":%.2f}\nid: %d\n\n", q.symbol, q.last, q.open, q.id)
}

// An Exchange trades while Run runs.
type Exchange struct {
	symbols []string // static after construction; the most traded come first

	mu     sync.Mutex // guards the rest
	rng    *rand.Rand
	quotes []quote
	id     int64
	bytes  int // of all trades so far, as SSE
	down   bool
}

// New returns an exchange. The same seed gives the same symbols and prices.
func New(seed uint64) *Exchange {
	// Ids start at the clock, so that a relay with a history resumes from an earlier run.
	e := &Exchange{rng: rand.New(rand.NewPCG(seed, 0)), id: time.Now().UnixMilli() * 10}
	const consonants, vowels = "BCDGHJLMNPQRSTVWXZ", "AEIOU"
	for seen := map[string]bool{}; len(seen) < Symbols; {
		symbol := ""
		for _, letters := range []string{vowels, consonants, consonants, consonants} {
			symbol += string(letters[e.rng.IntN(len(letters))])
		}
		if seen[symbol] {
			continue
		}
		seen[symbol] = true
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

// since returns the quotes that have changed after an id, oldest first.
func (e *Exchange) since(id int64) (changed []quote, down bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, q := range e.quotes {
		if q.id > id {
			changed = append(changed, q)
		}
	}
	slices.SortFunc(changed, func(a, b quote) int { return cmp.Compare(a.id, b.id) })
	return changed, e.down
}

func (e *Exchange) serveFeed(w http.ResponseWriter, r *http.Request) {
	id, _ := strconv.ParseInt(r.Header.Get("Last-Event-ID"), 10, 64) // 0 gives every quote
	changed, down := e.since(id)
	if down {
		w.Header().Set("Retry-After", "1")
		http.Error(w, "the provider is down", http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	text := []byte("retry: 100\n\n")
	for ticks := time.Tick(tick); !down; changed, down = e.since(id) {
		for _, q := range changed {
			text, id = q.appendEvent(text), q.id
		}
		if _, err := w.Write(text); err != nil || http.NewResponseController(w).Flush() != nil {
			return
		}
		text = text[:0]
		<-ticks
	}
}

// Controls serves the page's requests:
//
//	GET /symbols             all symbols
//	GET /status              {"bytes","down"}
//	POST /status?down=true   stops the provider, or restarts it
func (e *Exchange) Controls() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /symbols", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, e.symbols) })
	mux.HandleFunc("/status", func(w http.ResponseWriter, r *http.Request) {
		e.mu.Lock()
		if r.Method == http.MethodPost {
			e.down = r.URL.Query().Get("down") == "true"
		}
		status := map[string]any{"bytes": e.bytes, "down": e.down}
		e.mu.Unlock()
		writeJSON(w, status)
	})
	return mux
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v) // an error means that the client has gone
}

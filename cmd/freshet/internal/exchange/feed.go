package exchange

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
)

// Feeds returns the setting "feeds" with which a relay pulls the exchange at an address.
func Feeds(address net.Addr) string {
	const form = `[{url: "ws://%s/", topic: %s, retry: 100ms, transform: '.[] | {key: .symbol, data: {last, open}}', ` +
		`demand: {subscribe: '{subscribe: .}', unsubscribe: '{unsubscribe: .}', allow: '[A-Z]{4}', max_keys: %d}}]`
	return fmt.Sprintf(form, address, Topic, Limit)
}

// A connection is one client of the feed.
type connection struct {
	sent map[string]int64 // guarded by Exchange.mu: for each subscribed symbol, the id of the quote that it has
}

// A request is a client's message.
type request struct {
	Subscribe   []string `json:"subscribe"`
	Unsubscribe []string `json:"unsubscribe"`
}

// serveFeed sends an array of quotes at each tick: those that are newly subscribed, or have changed.
func (e *Exchange) serveFeed(w http.ResponseWriter, r *http.Request) {
	c := &connection{sent: map[string]int64{}}
	if !e.admit(c) {
		w.Header().Set("Retry-After", "1")
		http.Error(w, "the provider is down", http.StatusServiceUnavailable)
		return
	}
	defer e.dismiss(c)
	socket, err := websocket.Accept(w, r, nil)
	if err != nil {
		return
	}
	defer socket.CloseNow()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	go func() {
		defer cancel()
		for {
			var req request
			if wsjson.Read(ctx, socket, &req) != nil {
				return
			}
			e.obey(c, req)
		}
	}()
	for ticks := time.Tick(tick); ctx.Err() == nil; <-ticks {
		quotes, down := e.news(c)
		if down {
			return
		}
		if len(quotes) > 0 && socket.Write(ctx, websocket.MessageText, []byte("["+strings.Join(quotes, ",")+"]")) != nil {
			return
		}
	}
}

func (e *Exchange) admit(c *connection) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.down {
		e.connections[c] = true
	}
	return !e.down
}

func (e *Exchange) dismiss(c *connection) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.connections, c)
}

// obey ignores unknown symbols, and those beyond the limit.
func (e *Exchange) obey(c *connection, req request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, symbol := range req.Unsubscribe {
		delete(c.sent, symbol)
	}
	for _, symbol := range req.Subscribe {
		if _, known := e.index[symbol]; known && len(c.sent) < Limit {
			c.sent[symbol] = 0
		}
	}
}

// news returns the quotes that a connection lacks, as JSON.
func (e *Exchange) news(c *connection) (quotes []string, down bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for symbol, id := range c.sent {
		if q := e.quotes[e.index[symbol]]; q.id > id {
			c.sent[symbol] = q.id
			quotes = append(quotes, fmt.Sprintf(`{"symbol":%q,"last":%.2f,"open":%.2f}`, symbol, q.last, q.open))
		}
	}
	return quotes, e.down
}

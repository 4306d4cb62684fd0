//go:build linux

package crowd

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"time"

	"freshet/origin/sse"
)

const (
	witnessEvery   = 250 * time.Millisecond
	witnessTimeout = 3 * time.Second
)

// A witness reads the topic as JSON, for the ledger. If it fails, the viewers are still compared with each other.
type witness struct {
	run       *run
	relay     int               // counts through the addresses
	transport http.RoundTripper // nil = it has no connection
	at        *relay
	release   func()
	lastID    string
	last      *entry
}

// page is a JSON response.
type page struct {
	Events  []struct{ ID, Event, Data string }
	ID      string
	More    bool
	Partial bool
	Gap     json.RawMessage
	Reset   json.RawMessage
}

func (w *witness) watch(ctx context.Context) {
	for ctx.Err() == nil {
		if hasMore := w.poll(ctx); !hasMore {
			sleep(ctx, witnessEvery)
		}
	}
}

// finish reads what has come since the last poll. Call it after watch has returned.
func (w *witness) finish(ctx context.Context) {
	if w.lastID != "" {
		w.poll(ctx)
	}
	w.disconnect()
}

func (w *witness) poll(ctx context.Context) (hasMore bool) {
	p, err := w.fetch(ctx)
	if err != nil {
		w.disconnect()
		w.relay++
		return false
	}
	if p.Gap != nil || p.Reset != nil {
		w.last = nil
	}
	for _, e := range p.Events {
		isControl := sse.Event{Type: e.Event}.Control()
		if isControl || isStateID(w.lastID) || isStateID(e.ID) {
			w.last = nil
		} else {
			w.last = w.run.ledger.record(w.last, keyOf(e.ID, []byte(e.Data)), 0)
		}
		w.lastID = e.ID
	}
	if w.lastID == "" { // the first response
		w.last = w.run.ledger.place(p.ID)
	}
	w.lastID = p.ID
	w.run.hasWitness.Store(true)
	return p.More
}

func (w *witness) fetch(ctx context.Context) (p page, err error) {
	ctx, cancel := context.WithTimeout(ctx, witnessTimeout)
	defer cancel()
	if w.transport == nil {
		all := w.run.relays.all()
		w.at = all[w.relay%len(all)]
		w.transport, w.release, err = w.run.connect(ctx, w.at, 0, nil)
		if err != nil {
			return p, err
		}
	}
	query := url.Values{"format": {"json"}, "limit": {"10000"}}
	if w.lastID != "" {
		query.Set("last_event_id", w.lastID)
	}
	return w.run.getPage(ctx, w.transport, w.at, query)
}

func (r *run) getPage(ctx context.Context, transport http.RoundTripper, at *relay, query url.Values) (p page, err error) {
	request, err := r.newRequest(ctx, at, query)
	if err != nil {
		return p, err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return p, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return p, errToldToWait
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, maxEvent))
	if err != nil {
		return p, err
	}
	err = json.Unmarshal(body, &p)
	return p, err
}

func (w *witness) disconnect() {
	if w.transport != nil {
		w.release()
		w.transport = nil
	}
}

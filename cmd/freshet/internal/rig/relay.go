// Package rig is what a client is tested against: a relay in this process, its tokens, and a proxy
// that misbehaves on request.
//
//	client ─▶ Proxy ─▶ Relay ◀─ Publish, Revoke, SourceDown
//
// The conformance suite uses it on loopback. The page script's model test uses it on an in-memory
// network in virtual time, so nothing here may wait in a way that testing/synctest cannot see.
package rig

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"freshet/cluster"
	"freshet/cluster/agree"
	"freshet/relay"
	"freshet/relay/access"
)

// A page of Site may send its Token in Cookie.
const (
	Site   = "https://site.example"
	Cookie = "session"
)

const publishToken = "the-publisher-of-the-rig"

// A Network has the listeners of a rig.
type Network struct {
	Listen func() (net.Listener, error) // on a free port
	Dial   func(ctx context.Context, network, address string) (net.Conn, error)
}

// Loopback is the real network, on 127.0.0.1.
var Loopback = Network{
	Listen: func() (net.Listener, error) { return net.Listen("tcp", "127.0.0.1:0") },
	Dial:   new(net.Dialer).DialContext,
}

// Settings are those of a relay. Zero is the relay's default, unless a comment says otherwise.
type Settings struct {
	Private   bool // readers need a Token
	Events    int  // topics.events
	Keys      int  // topics.keys
	Heartbeat time.Duration
	Pulse     time.Duration // negative = off
	Retry     time.Duration
}

// A Relay is a single relay without history. It does not compress WebSockets, since a Proxy edits their frames.
type Relay struct {
	*relay.Relay
	Address string

	publisher *http.Client
	drain     context.CancelFunc
	stop      func()
}

// StartRelay returns a relay that is ready. Call Stop when it is no longer needed.
func StartRelay(network Network, s Settings) (*Relay, error) {
	log := slog.New(slog.DiscardHandler)
	logs := cluster.New("rig", nil)
	logs.Alone, logs.Log = true, log
	logs.Limits = agree.Limits{Events: cmp.Or(s.Events, 4096), Keys: cmp.Or(s.Keys, 1024), Bytes: 1 << 20, Age: 24 * time.Hour}
	logs.Topics, logs.PublishKeys = 100, 10_000
	config := relay.Config{
		Logs:      logs,
		Log:       log,
		Access:    access.Config{Secret: secret, Cookie: Cookie, Publishers: []access.Publisher{{Token: publishToken}}},
		Origins:   []string{Site, "*"},
		Limits:    relay.Limits{AddressShare: 1},
		Heartbeat: s.Heartbeat,
		Pulse:     s.Pulse,
		Retry:     s.Retry,
		Drain:     time.Second,
	}
	if !s.Private {
		config.Access.Public = []string{"*"}
	}
	served, err := relay.New(config)
	if err != nil {
		return nil, err
	}
	logs.Rings = served.Topics()
	listener, err := network.Listen()
	if err != nil {
		return nil, err
	}

	alive, kill := context.WithCancel(context.Background())
	serving, drain := context.WithCancel(alive)
	server := &http.Server{Handler: served.Handler(), ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelError)}
	transport := &http.Transport{DialContext: network.Dial}
	failed := make(chan error, 1)
	var running sync.WaitGroup
	running.Go(func() { failed <- logs.Run(alive) })
	running.Go(func() { _ = served.Run(serving) }) // only its own listeners can fail, and it has none
	running.Go(func() { _ = server.Serve(listener) })
	r := &Relay{Relay: served, Address: listener.Addr().String(), publisher: &http.Client{Transport: transport}, drain: drain}
	r.stop = func() {
		kill()
		server.Close()
		transport.CloseIdleConnections()
		running.Wait()
	}
	select {
	case <-logs.Joined():
		return r, nil
	case err := <-failed:
		r.Stop()
		return nil, fmt.Errorf("start a relay: %w", err)
	}
}

// Drain has the relay send its subscribers away, as SIGTERM does.
func (r *Relay) Drain() { r.drain() }

// Stop ends the relay, and waits for that.
func (r *Relay) Stop() { r.stop() }

// An Item is an event of a batch.
type Item struct {
	Topic  string `json:"topic"`
	Key    string `json:"key,omitempty"`
	Data   string `json:"data"`
	Event  string `json:"event,omitempty"`
	ID     string `json:"id,omitempty"`
	Remove bool   `json:"remove,omitempty"`
	End    bool   `json:"end,omitempty"`
}

// Publish commits a batch.
func (r *Relay) Publish(items ...Item) error { return r.post("/events", items) }

// PublishSnapshot makes a batch the whole state of its topics.
func (r *Relay) PublishSnapshot(items ...Item) error { return r.post("/events?snapshot=true", items) }

func (r *Relay) post(path string, items []Item) error {
	body, err := json.Marshal(items)
	if err != nil {
		return err
	}
	request, err := http.NewRequest(http.MethodPost, "http://"+r.Address+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+publishToken)
	request.Header.Set("Content-Type", "application/json")
	response, err := r.publisher.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("publish: %s", text)
	}
	return err
}

// SetSource tells the viewers of a topic that its source is up or down, as a feed does.
func (r *Relay) SetSource(topic string, up bool) {
	if up {
		r.Topics().SourceUp("rig", topic)
	} else {
		r.Topics().SourceDown("rig", topic, time.Now())
	}
}

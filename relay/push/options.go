package push

import (
	"cmp"
	"log/slog"
	"net/http"
	"runtime"
	"time"

	"freshet/relay/clients"
	"freshet/relay/internal/reserve"
)

// Options are the settings that all engines with listeners have. Defaults replace zero fields.
type Options struct {
	Handler http.Handler // answers every request, in a goroutine of its own; must be set
	Loops   int          // event loops; 0 = one for each processor that Go uses

	// CORS sets the CORS headers for a request that the engine refuses without calling Handler. If
	// the method is OPTIONS, it writes the whole response. nil = no such headers.
	CORS http.Handler

	// Places limits the open connections, in all and of each client. Engines share it. nil = no limit.
	Places *clients.Quota
	// Reserve takes TCP connections beyond Places, for publishers and health checks. nil = they are refused.
	Reserve *reserve.Reserve
	// Proxies can tell which client a connection is for. Until they do, it counts for no client.
	Proxies clients.Proxies

	AddressShare float64 // part of Handshakes that one client may have, above 0 and up to 1
	Handshakes   int     // connections on their way to their first request; more wait, and silent or overdue ones give way
	Streams      int     // open at once on one connection
	Requests     int     // in their handlers at once; more wait, as far as WaitingBytes allows, or are refused
	WaitingBytes int     // memory of the requests that wait for a handler; one client may have AddressShare of it; 0 = none wait
	HeaderBytes  int     // of a request's header
	BodyBytes    int     // of a request's body that are taken before its handler has read them; a connection may have four times that

	Heartbeat time.Duration // silence after which a Body is asked for a heartbeat; < 0 = never
	Stall     time.Duration // a stream or connection that takes no byte for this long is closed
	ProxyIdle time.Duration // a connection of one of Proxies is kept at least this long without a request
	Drain     time.Duration // how long Run waits for streams to end when its context does

	Log *slog.Logger // nil = discard
}

// Defaults are what SetDefaults puts in place of zero fields.
var Defaults = Options{
	AddressShare: clients.DefaultShare,
	Handshakes:   512,
	Streams:      1000,
	Requests:     16384,
	HeaderBytes:  16 << 10,
	BodyBytes:    128 << 10,
	Heartbeat:    15 * time.Second,
	Stall:        30 * time.Second,
	ProxyIdle:    620 * time.Second, // Google Cloud's load balancers reuse a connection for 600 s
	Drain:        30 * time.Second,
}

// SetDefaults replaces the zero fields.
func (o *Options) SetDefaults() {
	d := &Defaults
	o.Loops = cmp.Or(o.Loops, runtime.GOMAXPROCS(0))
	o.AddressShare = cmp.Or(o.AddressShare, d.AddressShare)
	o.Handshakes = cmp.Or(o.Handshakes, d.Handshakes)
	o.Streams = cmp.Or(o.Streams, d.Streams)
	o.Requests = cmp.Or(o.Requests, d.Requests)
	o.HeaderBytes = cmp.Or(o.HeaderBytes, d.HeaderBytes)
	o.BodyBytes = cmp.Or(o.BodyBytes, d.BodyBytes)
	o.Heartbeat = cmp.Or(o.Heartbeat, d.Heartbeat)
	o.Stall = cmp.Or(o.Stall, d.Stall)
	o.ProxyIdle = cmp.Or(o.ProxyIdle, d.ProxyIdle)
	o.Drain = cmp.Or(o.Drain, d.Drain)
	if o.Places == nil {
		o.Places = clients.NewQuota(1<<32, 1)
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
}

package relay

import (
	"log/slog"
	"math"
	"net/netip"
	"sync/atomic"
	"time"

	"freshet/relay/clients"
	"freshet/relay/push"
	"freshet/relay/topic"
)

// admission counts subscribers and publish requests, and refuses those above the limits.
type admission struct {
	// static after construction
	subscribers  *clients.Quota
	publishes    *clients.Quota // without a limit for each client, since publishers have tokens
	filters      *clients.Quota // memory of key filters, in units of topic.FilterUnit
	largeFilters *clients.Quota // the same beyond each filter's first unit; it limits only clients
	meter        *clients.Meter
	pages        *clients.Quota // memory of unsent pages, in units of pageUnit
	crowd        crowd

	someLeft    push.Signal  // woken after a subscriber left
	batchMemory atomic.Int64 // bytes that batches in progress have reserved
	batchShares batchShares  // the same by client
}

func newAdmission(c *Config, connections *clients.Quota) *admission {
	a := &admission{
		subscribers:  clients.NewQuota(c.Limits.Subscribers, c.Limits.AddressShare),
		publishes:    clients.NewQuota(c.Limits.Publishes, 1),
		filters:      clients.NewQuota(0, 1),
		largeFilters: clients.NewQuota(0, 1),
		meter:        clients.NewMeter(c.Limits.AddressShare),
		pages:        clients.NewQuota(pageUnits(&c.Limits), c.Limits.AddressShare),
		crowd:        crowd{proxies: c.Proxies, log: c.Log},
		someLeft:     make(push.Signal, 1),
	}
	a.resize(&c.Limits, connections)
	return a
}

// resize changes the limits. connections has the new ones already.
func (a *admission) resize(l *Limits, connections *clients.Quota) {
	a.subscribers.Resize(l.Subscribers, l.AddressShare)
	filters := int(min(int64(l.Subscribers), memoryOfProcess()/4/topic.FilterUnit))
	a.filters.Resize(filters, l.AddressShare)
	large := l.AddressShare * float64(max(l.Memory, 64<<20)/topic.FilterUnit) / float64(filters)
	if l.AddressShare == 1 {
		large = 1
	}
	a.largeFilters.Resize(filters, min(1, large))
	a.meter.Resize(l.AddressShare)
	a.pages.Resize(pageUnits(l), l.AddressShare)
	a.publishes.Resize(l.Publishes, 1)
	from := min(100, max(2, min(a.subscribers.Each(), connections.Each())/2))
	if l.AddressShare == 1 {
		from = math.MaxInt // there is no limit for each client
	}
	a.crowd.from.Store(int64(from))
}

// subscriber counts one more subscriber from remote, an address as in http.Request.RemoteAddr. The caller must call
// left in the end. If a limit is reached, subscriber returns its name.
func (a *admission) subscriber(remote string) (_ *clients.Holder, over limit) {
	client := clients.ParseAddr(remote)
	holder, over := a.takeSubscriber(client)
	if over != "" {
		return nil, over
	}
	if n := a.subscribers.TakenBy(holder); int64(n) >= a.crowd.from.Load() && client.IsValid() {
		a.crowd.report(client, n)
	}
	return holder, ""
}

// mirrorStream is subscriber for a mirror. It has a stream for each topic, which makes no crowd.
func (a *admission) mirrorStream(remote string) (_ *clients.Holder, over limit) {
	return a.takeSubscriber(clients.ParseAddr(remote))
}

func (a *admission) takeSubscriber(client netip.Addr) (_ *clients.Holder, over limit) {
	holder, err := a.subscribers.Take(client)
	switch err {
	case clients.ErrFull:
		return nil, limitSubscribers
	case clients.ErrShare:
		return nil, limitAddressShare
	}
	return holder, ""
}

func (a *admission) left(holder *clients.Holder) {
	a.subscribers.Give(holder)
	a.someLeft.Wake()
}

// publish counts one more publish request. The caller must call published in the end. If there are too many requests,
// it returns false.
func (a *admission) publish() bool {
	_, err := a.publishes.Take(netip.Addr{})
	return err == nil
}

func (a *admission) published() { a.publishes.Give(nil) }

// A crowd is many subscribers from one address. That is usually a proxy that does not name its clients, so all of them
// share the limits of one client. The relay logs it, so that the operator can correct it.
type crowd struct {
	// static after construction
	proxies clients.Proxies
	log     *slog.Logger

	from   atomic.Int64 // how many subscribers are a crowd
	logged atomic.Int64 // time of the last log line, in Unix nanoseconds
}

// crowdEvery is the shortest time between two log lines about crowds.
const crowdEvery = time.Hour

func (c *crowd) report(client netip.Addr, subscribers int) {
	now, logged := time.Now().UnixNano(), c.logged.Load()
	if logged != 0 && now-logged < int64(crowdEvery) || !c.logged.CompareAndSwap(logged, now) {
		return
	}
	advice := "if it is a proxy of yours, add it to listen.proxies; until then its clients share the limits of one"
	if c.proxies.Has(client) {
		advice = "this proxy does not say who its clients are: have it send X-Forwarded-For or the PROXY protocol; until then they share the limits of one"
	}
	c.log.Warn("many subscribers came from one address", "address", client, "subscribers", subscribers, "advice", advice)
}

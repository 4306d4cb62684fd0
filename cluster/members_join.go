package cluster

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

const (
	joinRetry          = time.Second      // between attempts while a relay is missing
	joinRecheck        = 10 * time.Second // and while none is: a name may have new addresses
	maxConcurrentJoins = 16               // each dead address takes seconds, and there may be hundreds
	minRememberedJoins = 4                // in each attempt, however many addresses Join has
)

// join tries the addresses that no relay in view has, until ctx ends. Names are resolved again each time.
func (m *Members) join(ctx context.Context) {
	failures := joinFailures{aloneSince: time.Now()}
	for {
		wait := joinRecheck
		configured, met := m.missingAddresses(ctx)
		if len(configured)+len(met) > 0 || len(m.Join) > 0 && len(m.Alive()) == 1 { // or a name that has no addresses yet
			wait = joinRetry
		}
		others := append(met, m.peersToCorrect()...)
		failed := m.tryJoin(ctx, append(configured, others...))
		for _, address := range others {
			delete(failed, address)
		}
		if ctx.Err() == nil {
			failures.update(m, time.Now(), failed)
		}
		if !m.waitToJoin(ctx, wait+rand.N(wait/4)) { // random, so that relays that started together do not all try at once
			return
		}
	}
}

// waitToJoin waits for the next attempt. It returns early if a relay has gone out of view, or has a stale list. It
// returns false if ctx has ended.
func (m *Members) waitToJoin(ctx context.Context, wait time.Duration) bool {
	over := time.NewTimer(wait)
	defer over.Stop()
	check := time.NewTicker(joinRetry)
	defer check.Stop()
	before := len(m.Alive())
	for {
		select {
		case <-ctx.Done():
			return false
		case <-over.C:
			return true
		case <-check.C:
		}
		here := len(m.Alive())
		if here < before || m.hasSeenStaleList() {
			return true
		}
		before = here
	}
}

// tryJoin tries to join at all addresses, and returns those that failed.
func (m *Members) tryJoin(ctx context.Context, addresses []string) map[string]error {
	var mu sync.Mutex // guards failed
	failed := map[string]error{}
	var trying sync.WaitGroup
	free := make(chan struct{}, maxConcurrentJoins)
	for _, address := range addresses {
		select {
		case <-ctx.Done():
			trying.Wait()
			return failed
		case free <- struct{}{}:
		}
		trying.Go(func() {
			if _, err := m.list.Join([]string{address}); err != nil {
				m.Log.Debug("join", "address", address, "error", err)
				mu.Lock()
				failed[address] = err
				mu.Unlock()
			}
			<-free
		})
	}
	trying.Wait()
	return failed
}

// missingAddresses returns the addresses of Join, and those of the last day, at which no relay is in view. If
// the latter are too many to try at once, it returns the most promising ones and a random sample of the rest.
func (m *Members) missingAddresses(ctx context.Context) (configured, met []string) {
	here := map[string]bool{}
	for _, x := range m.Alive() {
		here[x.Gossip] = true
		if x.Name != m.Name { // it is still there
			m.addresses.add(x)
		}
	}
	add := func(list *[]string, address string) {
		if !here[address] {
			here[address] = true
			*list = append(*list, address)
		}
	}
	for _, join := range m.Join {
		for _, address := range m.resolve(ctx, join) {
			add(&configured, address)
		}
	}
	for _, address := range m.addresses.recent() {
		add(&met, address)
	}
	shuffle(configured)
	if room := max(maxConcurrentJoins-len(configured), minRememberedJoins); len(met) > room {
		shuffle(met[room/2:])
		met = met[:room]
	}
	return configured, met
}

func shuffle(list []string) {
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
}

// resolve returns the addresses, with ports, of an entry of Join.
func (m *Members) resolve(ctx context.Context, join string) []string {
	found, err := lookUp(ctx, m.Network, join, defaultGossipPort)
	if err != nil && m.unresolvedLogged.allow(time.Now(), join) {
		m.Log.Warn("no address found for an entry of cluster.join", "join", join, "error", err)
	}
	list := make([]string, len(found))
	for i, at := range found {
		list[i] = at.String()
	}
	return list
}

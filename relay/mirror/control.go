package mirror

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"freshet/relay/internal/replication"
)

// control is the state of the control stream. Pulls use its upstream, and so its connection. While
// no upstream responds they wait, so that an outage causes one retry loop and not one per topic.
type control struct {
	link      atomic.Pointer[link]
	ready     atomic.Bool
	tried     chan struct{}
	triedOnce sync.Once
	warnedIn  atomic.Int64 // Unix minute; see Mirror.warn
}

// A link is the outcome of the latest search for an upstream. It is immutable.
type link struct {
	upstream     int   // index
	err          error // not nil = none responds
	searching    bool  // the last one was just lost, and the others have not all been tried
	tokenRefused bool
	replaced     chan struct{}
}

func (c *control) setLink(l link) {
	l.replaced = make(chan struct{})
	close(c.link.Swap(&l).replaced)
	c.triedOnce.Do(func() { close(c.tried) })
}

// Tried is closed once the mirror is ready, or every upstream has failed.
func (m *Mirror) Tried() <-chan struct{} { return m.tried }

// Ready implements relay.Config.Ready. A mirror is ready once it has the upstream's revocations,
// and stays ready through outages. Clients see the error, so it names no address.
func (m *Mirror) Ready() error {
	switch {
	case m.ready.Load():
		return nil
	case errors.Is(m.link.Load().err, errTooOld):
		return fmt.Errorf("mirror.of: %w", errTooOld)
	}
	return errors.New("no relay of mirror.of has responded yet")
}

// runControl keeps a control stream open. It begins at a random upstream, to spread the mirrors.
func (m *Mirror) runControl(ctx context.Context) {
	count := len(m.upstreams)
	errs, logged := make([]error, count), make([]time.Time, count)
	for i, failures := rand.N(count), 0; ; i = (i + 1) % count {
		token := m.token.Load()
		linked, err := m.readControl(token, i)
		if ctx.Err() != nil {
			return
		}
		if err == nil || token.inUse.Err() != nil {
			continue
		}
		if time.Since(logged[i]) > time.Minute || err == errTooOld && errs[i] != errTooOld {
			logged[i] = time.Now()
			m.config.Log.Warn("mirror upstream failed", "url", m.upstreams[i].url, "error", err)
		}
		if errs[i], failures = err, failures+1; linked {
			failures = 0
			m.setLink(link{searching: true})
		} else if l := m.link.Load(); failures >= count && (l.err == nil || !m.ready.Load()) {
			m.setLink(link{err: errors.Join(errs...)})
		}
		m.backOff(ctx, failures)
	}
}

// tokenRetry is how often a refused token is presented again.
const tokenRetry = 5 * time.Second

// readControl reads one control stream. It returns no error when it is time to retry the token.
func (m *Mirror) readControl(t *token, i int) (linked bool, err error) {
	u := m.upstreams[i]
	s, err := u.openControl(t.inUse, t.text)
	if err != nil {
		return false, err
	}
	defer s.close()
	for {
		kind, payload, err := s.next()
		switch {
		case err != nil:
			return linked, err
		case kind == replication.KindTokenRefused:
			if !m.link.Load().tokenRefused {
				m.config.Log.Error("upstream refused mirror.token: only public topics are mirrored", "url", u.url, "reason", string(payload))
			}
			m.ready.Store(true)
			m.setLink(link{upstream: i, tokenRefused: true})
			m.relay.SetRevocationsStale(true)
			m.hangUpPrivate()
			m.inviteReport() // for public topics; this stream is not read any further
			sleep(t.inUse, tokenRetry)
			return true, nil
		case kind == replication.KindInvitation:
			m.inviteReport()
		case kind == replication.KindRevocations:
			if m.relay.Learn(payload); !linked {
				linked = true
				t.rejected.Store(false)
				m.relay.SetRevocationsStale(false)
				m.ready.Store(true)
				m.setLink(link{upstream: i})
				m.config.Log.Info("mirror connected", "url", u.url)
			}
		}
	}
}

// followRevocations reads the revocations of an upstream that is not the link's. That one may be cut
// off from the cluster, while topics come from this one.
func (m *Mirror) followRevocations(ctx context.Context, i int) {
	for ; ctx.Err() == nil; sleep(ctx, tokenRetry) {
		l, token := m.link.Load(), m.token.Load()
		if token.text == "" || l.err != nil || l.upstream == i {
			continue
		}
		s, err := m.upstreams[i].openControl(token.inUse, token.text)
		if err != nil {
			continue
		}
		for kind, payload, err := s.next(); err == nil && kind != replication.KindTokenRefused; kind, payload, err = s.next() {
			if kind == replication.KindRevocations {
				m.relay.Learn(payload)
			}
		}
		s.close()
	}
}

// hangUpPrivate ends the pulls that use the token.
func (m *Mirror) hangUpPrivate() {
	for _, r := range m.all() {
		r.update(func() {
			if r.upstream != nil && m.tokenFor(r.name) != "" {
				r.hangUp()
			}
		})
	}
}

// openControl opens a control stream, and finds out whether a plain-text upstream speaks HTTP/2.
func (u *upstream) openControl(ctx context.Context, token string) (*stream, error) {
	req := request{topic: replication.ControlTopic, token: token}
	u.noH2C.Store(false)
	began := time.Now()
	s, err := u.open(ctx, req)
	op, _ := errors.AsType[*net.OpError](err)
	responded := err == nil || err == errTooOld || statusOf(err) != 0
	unreachable := op != nil && op.Op == "dial" || time.Since(began) > pingAfter
	if responded || unreachable || !u.isPlain() {
		return s, err
	}
	u.noH2C.Store(true)
	s, err = u.open(ctx, req)
	u.noH2C.Store(err == nil)
	return s, err
}

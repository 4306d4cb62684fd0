package admission

import (
	"container/heap"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// A scenario is a crowd that arrives at one relay, gives up and retries.
type scenario struct {
	viewers, addresses int // no addresses = behind a proxy
	ramp               time.Duration
	slowPercent        int
	near, far          time.Duration // round trips
	patience           time.Duration
	silentPerSecond    int // strangers' connections

	cores       int
	keyExchange time.Duration
	deliveries  time.Duration // that run between two rounds; 0 = the relay is idle otherwise
	limits      Limits
}

// rate returns how many viewers a second the CPU and the limit on handshakes allow.
func (s scenario) rate() float64 {
	byCPU := float64(s.cores) / (s.keyExchange + otherCost).Seconds()
	if s.deliveries > 0 {
		byCPU /= 3
	}
	places := float64(s.limits.Handshakes)
	if s.addresses > 0 {
		places *= min(1, s.limits.AddressShare*float64(s.addresses))
	}
	roundTrip := s.near + (s.far-s.near)*time.Duration(s.slowPercent)/100
	return min(byCPU, places/(roundTrip+2*s.deliveries+s.keyExchange).Seconds())
}

type event struct {
	at time.Duration
	do func()
}

type events []event

func (h events) Len() int           { return len(h) }
func (h events) Less(i, j int) bool { return h[i].at < h[j].at }
func (h events) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *events) Push(e any)        { *h = append(*h, e.(event)) }

func (h *events) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// A model plays a scenario in virtual time.
type model struct {
	scenario
	queue    *Queue
	random   *rand.Rand
	now      time.Duration
	events   events
	admitted int
	paid     int           // key exchanges
	longest  time.Duration // from a viewer's first attempt to its admission

	gaveUp, turnedAway int           // viewers who are waiting to retry
	deserted           time.Duration // after the ramp, without a waiter only because viewers gave up
}

func (s scenario) arrivalOf(viewer int) time.Duration {
	return s.ramp * time.Duration(viewer) / time.Duration(s.viewers)
}

func (m *model) after(d time.Duration, do func()) { heap.Push(&m.events, event{m.now + d, do}) }

// An attempt is one connection of a viewer.
type attempt struct {
	Ticket
	model   *model
	viewer  int
	backoff time.Duration
}

func (m *model) connect(viewer int, backoff time.Duration) {
	a := &attempt{model: m, viewer: viewer, backoff: backoff}
	a.Conn = a
	var address netip.Prefix
	if m.addresses > 0 {
		address = host(viewer % m.addresses)
	}
	if !m.arrive(&a.Ticket, address) {
		a.retry(&m.turnedAway)
		return
	}
	m.queue.Hello(&a.Ticket, m.now)
	m.after(m.patience, func() {
		if m.queue.Finish(&a.Ticket, false, m.now) != Outside {
			a.retry(&m.gaveUp)
		}
	})
}

// room is the limit on connections. It leaves less than strangers would take.
func (m *model) room() int { return m.viewers + 2*m.silentPerSecond }

func (m *model) arrive(t *Ticket, address netip.Prefix) bool {
	if m.admitted+m.queue.Counts().All >= m.room() && !m.queue.GiveWay(m.now) {
		return false
	}
	m.queue.Arrive(t, address, m.now)
	return true
}

func (m *model) connectSilently() {
	m.arrive(&newPuppet().Ticket, host(1<<23+m.random.IntN(20)))
	m.after(time.Second/time.Duration(m.silentPerSecond), m.connectSilently)
}

// retry connects again after a backoff, and counts the viewer in away until then.
func (a *attempt) retry(away *int) {
	m := a.model
	wait := a.backoff/2 + time.Duration(m.random.Int64N(int64(a.backoff/2)))
	*away++
	m.after(wait, func() {
		*away--
		m.connect(a.viewer, min(2*a.backoff, longestBackoff))
	})
}

const longestBackoff = 30 * time.Second

func (a *attempt) Dismiss(Verdict) { a.retry(&a.model.turnedAway) }

func (a *attempt) Start() {
	m := a.model
	m.paid++
	m.queue.Computed(m.keyExchange)
	roundTrip := m.near
	if a.viewer%101 < m.slowPercent {
		roundTrip = m.far
	}
	m.after(roundTrip, func() {
		if m.queue.Finish(&a.Ticket, true, m.now) != Outside {
			m.admitted++
			m.longest = max(m.longest, m.now-m.arrivalOf(a.viewer))
		}
	})
}

// step runs the events that are due and one round, and lets their time pass.
func (m *model) step() {
	for len(m.events) > 0 && m.events[0].at <= m.now {
		heap.Pop(&m.events).(event).do()
	}
	started := m.queue.Advance(m.now, float64(m.cores))
	for _, d := range m.queue.TakeDecisions() {
		if d.Verdict == Started {
			d.Conn.Start()
		} else {
			d.Conn.Dismiss(d.Verdict)
		}
	}
	computing := time.Duration(started) * (m.keyExchange + otherCost) / time.Duration(m.cores)
	if started == 0 {
		computing = time.Millisecond
	}
	m.now += computing + m.deliveries
	leftByThemselves := m.gaveUp > 0 && m.turnedAway == 0
	if m.now > m.ramp && m.queue.Counts().Waiting == 0 && leftByThemselves {
		m.deserted += computing + m.deliveries
	}
}

// play checks that admission keeps 0.8 of its rate to the end, and that memory is bounded. Viewers
// who have given up are away for a while, so it may fall behind by one retry. A crowd that gives up
// together returns in waves, and the pauses between those can add up to more.
func play(t rapid.TB, s scenario) *model {
	m := &model{scenario: s, random: rand.New(rand.NewPCG(1, 2))}
	m.queue = New(Config{Silence: 10 * time.Second, Wait: 30 * time.Second, SeesDepartures: true}, s.limits)
	for i := range s.viewers {
		m.after(s.arrivalOf(i), func() { m.connect(i, 2*time.Second) })
	}
	if s.silentPerSecond > 0 {
		m.connectSilently()
	}
	for m.admitted < s.viewers {
		m.step()
		away := max(s.patience+longestBackoff, m.deserted)
		due := 0.8 * s.rate() * (m.now - s.ramp - away).Seconds()
		if float64(m.admitted) < due {
			t.Fatalf("%d are in after %v and %d key exchanges, want %.0f: %+v", m.admitted, m.now, m.paid, due, s)
		}
		q := m.queue
		silentBound := s.limits.Handshakes + 2*s.silentPerSecond
		if q.shaking.len > s.limits.Handshakes || q.Counts().Handshakes > silentBound || len(q.clients) > q.Counts().All {
			t.Fatalf("%d are shaking, %+v, %d clients: %+v", q.shaking.len, q.Counts(), len(q.clients), s)
		}
	}
	m.queue.Close(m.now)
	if q := m.queue; len(q.clients)+q.atQuota.len > 0 || q.order.hasWaiters() {
		t.Fatalf("a closed queue has %d clients: %+v", len(q.clients), s)
	}
	t.Logf("%d got in within %v, with %d key exchanges", m.admitted, m.now, m.paid)
	return m
}

func TestAdmissionNeverStalls(t *testing.T) {
	mostViewers := 60_000
	if testing.Short() {
		mostViewers = 15_000
	}
	rapid.Check(t, func(t *rapid.T) {
		oneOf := func(name string, values ...int) int { return rapid.SampledFrom(values).Draw(t, name) }
		millis := func(name string, values ...int) time.Duration {
			return time.Duration(oneOf(name, values...)) * time.Millisecond
		}
		play(t, scenario{
			viewers:         mostViewers / oneOf("divisor", 1, 3, 10, 100),
			addresses:       oneOf("addresses", 0, 1, 3, 20, 1000, 1<<20),
			ramp:            millis("ramp", 0, 5000, 40_000),
			slowPercent:     oneOf("slow", 0, 30, 100),
			near:            millis("near", 1, 50, 150),
			far:             millis("far", 400, 1200),
			patience:        millis("patience", 6000, 10_000, 30_000, 60_000),
			silentPerSecond: oneOf("silent", 0, 100),
			cores:           oneOf("cores", 1, 2, 8),
			keyExchange:     time.Duration(oneOf("key exchange", 400, 2400, 10_000)) * time.Microsecond,
			deliveries:      millis("deliveries", 0, 10, 40),
			limits:          Limits{Handshakes: oneOf("handshakes", 512, 4096), AddressShare: 1 / float64(oneOf("shares", 1, 10))},
		})
	})
}

func TestCrowdThatReturnsInWavesGetsIn(t *testing.T) {
	m := play(t, scenario{
		viewers: 15_000, addresses: 3, patience: 6 * time.Second,
		slowPercent: 100, near: time.Millisecond, far: 1200 * time.Millisecond,
		cores: 2, keyExchange: 2400 * time.Microsecond, deliveries: 10 * time.Millisecond,
		limits: Limits{Handshakes: 4096, AddressShare: 0.1},
	})
	if oneRetry := m.patience + longestBackoff; m.deserted <= oneRetry {
		t.Errorf("nobody waited for %v, want a scenario with more than %v", m.deserted, oneRetry)
	}
}

func TestAMillionViewersGetIn(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	play(t, scenario{
		viewers: 1_000_000, addresses: 200_000, ramp: 20 * time.Second, patience: 10 * time.Second, silentPerSecond: 1000,
		slowPercent: 30, near: 50 * time.Millisecond, far: 1200 * time.Millisecond,
		cores: 4, keyExchange: 600 * time.Microsecond, limits: Limits{Handshakes: 16384, AddressShare: 0.1},
	})
}

// Oldest first starves nobody in a slight overload, but would compute for impatient clients as they leave.
func TestOrderSuitsPatientAndImpatientCrowds(t *testing.T) {
	s := scenario{
		viewers: 5300, addresses: 1000, ramp: 50 * time.Second, near: 500 * time.Millisecond, patience: 30 * time.Second,
		cores: 1, keyExchange: 10*time.Millisecond - otherCost, limits: Limits{Handshakes: 512, AddressShare: 1},
	}
	if m := play(t, s); m.longest > 4*time.Second {
		t.Errorf("with 6%% too many arrivals, a viewer waited for %v", m.longest)
	}
	s.patience = 3 * time.Second
	for _, s.ramp = range []time.Duration{5 * time.Second, 25 * time.Second, 45 * time.Second} {
		if m := play(t, s); m.paid > s.viewers*105/100 {
			t.Errorf("%d key exchanges for %d impatient viewers in %v", m.paid, s.viewers, s.ramp)
		}
	}
}

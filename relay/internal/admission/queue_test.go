package admission

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

func host(n int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(n >> 16), byte(n >> 8), byte(n)}), 32)
}

// A puppet is a connection that notes what was decided about it.
type puppet struct {
	Ticket
	verdict Verdict
}

func (*puppet) Start()                {}
func (p *puppet) Dismiss(why Verdict) { p.verdict = why }

// A script drives a Queue on one core, whose key exchanges take so long that each round has one.
type script struct {
	*Queue
	t     *testing.T
	now   time.Duration
	known Known
}

func newScript(t *testing.T, handshakes int, share float64) *script {
	s := &script{t: t}
	s.Queue = New(Config{Silence: 10 * time.Second, Wait: 30 * time.Second, Known: &s.known}, Limits{Handshakes: handshakes, AddressShare: share})
	s.budget.keyExchange = time.Second
	return s
}

func newPuppet() *puppet {
	p := new(puppet)
	p.Conn = p
	return p
}

func (s *script) connect(from netip.Prefix) *puppet {
	p := newPuppet()
	s.Arrive(&p.Ticket, from, s.now)
	return p
}

func (s *script) greet(from netip.Prefix) *puppet {
	p := s.connect(from)
	s.Hello(&p.Ticket, s.now)
	s.now += time.Microsecond
	return p
}

func (s *script) greetMany(from netip.Prefix, n int) (all []*puppet) {
	for range n {
		all = append(all, s.greet(from))
	}
	return all
}

// next runs a round, and returns who has started, or nil.
func (s *script) next() (started *puppet) {
	s.Advance(s.now, 1)
	for _, d := range s.TakeDecisions() {
		if d.Verdict == Started {
			started = d.Conn.(*puppet)
		} else {
			d.Conn.Dismiss(d.Verdict)
		}
	}
	return started
}

// wantStarts checks the next rounds; nil = nobody starts.
func (s *script) wantStarts(want ...*puppet) {
	s.t.Helper()
	for i, p := range want {
		if got := s.next(); got != p {
			s.t.Fatalf("round %d started %p, want %p of %v", i, got, p, want)
		}
	}
}

func (s *script) wantVerdict(p *puppet, want Verdict) {
	s.t.Helper()
	if p.verdict != want || (p.stage == Outside) == (want == Started) {
		s.t.Fatalf("verdict %d in stage %d, want verdict %d", p.verdict, p.stage, want)
	}
}

func (s *script) wantKept(p *puppet) {
	s.t.Helper()
	s.wantVerdict(p, Started)
}

func TestOldestFirstUntilTheWaitIsLong(t *testing.T) {
	s := newScript(t, 100, 0.1)
	a, b, c, d := s.greet(host(1)), s.greet(host(2)), s.greet(host(3)), s.greet(host(4))
	s.wantStarts(a)
	s.now += time.Second
	s.wantStarts(d, c, b, nil)
}

func TestPublishersGoFirstAndHealthChecksGetATenth(t *testing.T) {
	s := newScript(t, 1000, 0.1)
	s.known.NotePublisher(host(1))
	s.known.NoteRecurring(host(2))
	s.known.NoteRecurring(host(3))
	viewers := s.greetMany(netip.Prefix{}, 20)
	flood, check, publisher := s.greetMany(host(2), 4), s.greet(host(3)), s.greet(host(1))
	s.wantStarts(publisher, flood[0])
	s.wantStarts(viewers[:9]...)
	s.wantStarts(check)
	s.wantStarts(viewers[9:18]...)
	s.wantStarts(flood[1], viewers[18], viewers[19], flood[2], flood[3], nil)
}

func TestCrowdAtAPublishersAddressGetsEverySecondTurn(t *testing.T) {
	s := newScript(t, 1000, 1)
	s.known.NotePublisher(host(1))
	s.known.NotePublisher(host(2))
	others, crowd, publisher := s.greetMany(host(3), 3), s.greetMany(host(1), 4), s.greet(host(2))
	s.wantStarts(crowd[0], others[0], publisher, others[1], crowd[1], others[2], crowd[2], crowd[3], nil)
}

func TestOldestFirstForFiveSecondsUnlessManyGiveUp(t *testing.T) {
	s := newScript(t, 1000, 1)
	s.config.SeesDepartures, s.budget.keyExchange = true, 50*time.Millisecond
	line := s.greetMany(host(1), 120)
	s.now += 4 * time.Second
	for i, p := range line[:100] { // a tenth is not many
		s.wantStarts(p)
		s.Finish(&p.Ticket, i%10 > 0, s.now)
	}
	for _, p := range line[100:118] {
		s.Abandon(&p.Ticket, s.now)
	}
	s.wantStarts(line[119], line[118])

	s.now += impatientFor
	for _, p := range s.greetMany(host(1), 100) { // the wait is not why these leave
		s.Abandon(&p.Ticket, s.now)
	}
	line = s.greetMany(host(1), 3)
	s.now += 4 * time.Second
	s.wantStarts(line[0])
	s.now += time.Second
	s.wantStarts(line[2], line[1])
}

func TestLineThatIsFarTooLongTurnsAfterASecond(t *testing.T) {
	s := newScript(t, 1000, 1)
	s.config.SeesDepartures, s.budget.keyExchange = true, 50*time.Millisecond
	line := s.greetMany(host(1), 250)
	s.wantStarts(line[0])
	s.now += time.Second
	s.wantStarts(line[249], line[248])
}

// A balancer takes a relay out after a few checks that time out, often after 2 s each.
func TestCheckOrPublishAmongViewersDoesNotWaitLong(t *testing.T) {
	var proxy netip.Prefix
	for name, c := range map[string]struct{ viewers, newcomer netip.Prefix }{
		"a balancer that is not listed":    {host(1), host(1)},
		"a listed one":                     {proxy, proxy},
		"one that names its viewers":       {host(3), proxy},
		"a publisher at a crowd's address": {host(2), host(2)},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript(t, 1000, 1)
			s.config.SeesDepartures, s.budget.keyExchange = true, 50*time.Millisecond
			s.known.NoteRecurring(host(1))
			s.known.NotePublisher(host(2))
			s.greetMany(c.viewers, 40)
			s.now += 2 * time.Second
			s.wantStarts(s.greet(c.newcomer))
		})
	}
}

func TestChecksLeaveOtherAddressesOldestFirst(t *testing.T) {
	s := newScript(t, 1000, 1)
	s.config.SeesDepartures, s.budget.keyExchange = true, 50*time.Millisecond
	s.known.NoteRecurring(host(1))
	viewers := s.greetMany(host(2), 40)
	s.now += 2 * time.Second
	s.connect(netip.Prefix{}) // a proxy has yet to name this one
	s.wantStarts(s.greet(host(1)), viewers[0], viewers[1])
}

func TestPublisherOnLoopbackGivesProxiesNoRank(t *testing.T) {
	var known Known
	known.NotePublisher(netip.MustParsePrefix("::/64"))
	if rank := known.RankOf(netip.Prefix{}); rank != Unknown {
		t.Errorf("rank %d", rank)
	}
}

// A crowd behind one address is served in turn: nobody is refused, and another address is not behind it.
func TestHandshakesOfOneAddressTakeTurns(t *testing.T) {
	s := newScript(t, 5, 0.8)
	crowd, stranger := s.greetMany(host(1), 40), s.greet(host(2))
	s.wantStarts(crowd[:4]...)
	s.wantStarts(stranger, nil)
	s.Leave(&stranger.Ticket)
	for i, p := range crowd {
		s.wantStarts(nil)
		s.Leave(&p.Ticket)
		if i+4 < len(crowd) {
			s.wantStarts(crowd[i+4])
		}
	}
	if s.Counts().All != 0 || len(s.clients) != 0 {
		t.Errorf("%+v and %d clients are left", s.Counts(), len(s.clients))
	}
}

func TestOneAddressCannotAlwaysBeTheNewest(t *testing.T) {
	s := newScript(t, 5000, 0.1)
	s.greetMany(host(1), 1000)
	s.now += 2 * time.Second
	viewer := s.greet(host(2))
	s.greetMany(host(1), 10)
	if !slices.Contains([]*puppet{s.next(), s.next()}, viewer) {
		t.Error("the viewer got neither of the next two turns")
	}
}

// With a larger share, an address that has waiters begins more handshakes.
func TestSetAddressShare(t *testing.T) {
	s := newScript(t, 10, 0.1)
	crowd := s.greetMany(host(1), 4)
	s.wantStarts(crowd[0], nil)
	s.SetLimits(Limits{Handshakes: 10, AddressShare: 0.2})
	s.wantStarts(crowd[1], nil)
}

func TestTimeInTheQueueDoesNotEvict(t *testing.T) {
	s := newScript(t, 1, 1)
	slow := s.greet(host(1))
	s.now += 20 * time.Second
	s.wantStarts(slow)
	next := s.greet(host(2))
	s.now += 4999 * time.Millisecond
	s.wantStarts(nil)
	s.now += time.Millisecond
	s.wantStarts(next)
	s.wantVerdict(slow, Evicted)
}

func TestAddressAtItsQuotaGivesWayFirst(t *testing.T) {
	s := newScript(t, 4, 0.5)
	first, second, greedy := s.greet(host(1)), s.greet(host(2)), s.greetMany(host(3), 3)
	s.wantStarts(first, second, greedy[0], greedy[1], nil)
	s.now += 5 * time.Second
	s.wantStarts(s.greet(host(4)))
	s.wantVerdict(greedy[0], Evicted)
	s.wantKept(first)
}

func TestOverdueHandshakeGivesWayToItsNeighbour(t *testing.T) {
	s := newScript(t, 10, 0.1)
	stuck, neighbour := s.greet(host(1)), s.greet(host(1))
	s.wantStarts(stuck, nil)
	s.now += 5 * time.Second
	s.wantStarts(nil, neighbour)
	s.wantVerdict(stuck, Evicted)
}

// Silent connections keep nobody waiting, not even their neighbours, and give way after a second.
func TestSilentCrowdGivesWay(t *testing.T) {
	s := newScript(t, 10, 0.5)
	var crowd []*puppet
	for range 100 {
		crowd = append(crowd, s.connect(host(1)), s.connect(host(2)))
	}
	s.wantStarts(s.greet(host(3)), s.greet(host(1)))
	s.wantKept(crowd[0])
	s.now += time.Second
	s.wantStarts(nil)
	s.wantVerdict(crowd[1], Evicted)
	s.wantKept(crowd[2])
	s.now += 9 * time.Second
	s.wantStarts(nil)
	for _, p := range crowd[2:] {
		s.wantVerdict(p, SilentTooLong)
	}
}

func TestSilentAddressEvictsNobodyElse(t *testing.T) {
	s := newScript(t, 10, 0.1)
	slow := s.connect(host(1))
	s.now += 2 * time.Second
	for range 100 {
		s.connect(host(2))
	}
	s.wantStarts(nil)
	s.wantKept(slow)
}

func TestSilentAddressGainsNothingFromAHighLimit(t *testing.T) {
	s := newScript(t, 20_000, 0.1)
	for range 1000 {
		s.connect(host(1))
	}
	s.now += 3 * time.Second
	s.wantStarts(nil)
	if n := s.Counts().All; n != 51 {
		t.Errorf("%d are left, want 51", n)
	}
}

func TestGiveWay(t *testing.T) {
	s := newScript(t, 10, 1)
	s.known.NotePublisher(host(9))
	shaking := s.greet(host(1))
	s.wantStarts(shaking)
	older, newer, silent := s.greet(host(2)), s.greet(host(3)), s.connect(host(4))
	s.now += time.Second
	fresh, publisher := s.connect(host(5)), s.greet(host(9))
	for i, want := range []*puppet{silent, older, newer} {
		if !s.GiveWay(s.now) || !slices.Equal(s.TakeDecisions(), []Decision{{want, Displaced}}) {
			t.Fatalf("step %d displaced another one, or none", i)
		}
	}
	if s.GiveWay(s.now) {
		t.Error("a handshake, a new connection or a publisher gave way")
	}
	s.Leave(&fresh.Ticket)
	s.Leave(&publisher.Ticket)
	s.now += 4 * time.Second
	if !s.GiveWay(s.now) || shaking.stage != Outside {
		t.Error("a half-open connection keeps a full relay's place after five seconds")
	}
}

func TestWaitEnds(t *testing.T) {
	s := newScript(t, 10, 1)
	waiters := s.greetMany(host(1), 2)
	s.now += 29 * time.Second
	s.wantStarts(waiters[1])
	drained := s.greet(host(2))
	s.now += time.Second
	s.Drain()
	s.wantStarts(s.greet(host(3)), nil)
	s.wantVerdict(waiters[0], WaitedTooLong)
	s.wantVerdict(drained, Drained)
}

func TestTryArriveCountsEveryStage(t *testing.T) {
	s := newScript(t, 2, 0.5)
	try := func(from netip.Prefix, want bool) *puppet {
		t.Helper()
		p := newPuppet()
		if got := s.TryArrive(&p.Ticket, from, s.now); got != want {
			t.Fatalf("admitted is %v, want %v", got, want)
		}
		return p
	}
	shaking := try(host(1), true)
	s.Hello(&shaking.Ticket, s.now)
	try(host(1), false)
	silent := try(host(2), true)
	try(host(3), false)
	s.wantStarts(shaking)
	s.now += time.Second
	try(host(1), false)
	try(host(3), true)
	s.now += 4 * time.Second
	try(host(1), true)
	s.wantStarts(nil)
	s.wantVerdict(silent, Evicted)
	s.wantVerdict(shaking, Evicted)
}

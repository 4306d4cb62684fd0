package access

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/relay/clients"
)

// A lineScript has an application that answers one question a second.
type lineScript struct {
	*Authorizer
	t        *testing.T
	app      *application
	verdicts later
	logged   strings.Builder
}

func playLine(t *testing.T, share float64, script func(*lineScript)) {
	synctest.Test(t, func(t *testing.T) {
		s := &lineScript{t: t, app: &application{takes: time.Second}}
		s.app.say(200, "Cache-Control", "no-cache")
		host := Host{Questions: 1, Share: share, Log: slog.New(slog.NewTextHandler(&s.logged, nil))}
		s.Authorizer = mustNewIn(t, Config{Ask: "https://app.example/", Transport: puppet(s.app.answer)}, host)
		script(s)
	})
}

func (s *lineScript) arrive(address byte, session string, topics int) (leave func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	for topic := range topics {
		r := s.request(Read, strconv.Itoa(topic), "", "Cookie: "+session)
		r.Client, r.Context = netip.AddrFrom4([4]byte{192, 0, 2, address}), ctx
		s.later(r, &s.verdicts)
	}
	return func() {
		cancel()
		synctest.Wait()
	}
}

// sessions waits until the line is empty, and returns the session of each question.
func (s *lineScript) sessions() (sessions string) {
	time.Sleep(5 * time.Minute)
	for _, asked := range s.app.taken() {
		sessions += strings.Fields(asked)[1]
	}
	return sessions
}

func (s *lineScript) want(sessions string) {
	s.t.Helper()
	if got := s.sessions(); got != sessions {
		s.t.Errorf("the application was asked about %q, want %q", got, sessions)
	}
}

func TestQuestionsGoTogetherAndCostATurnEach(t *testing.T) {
	playLine(t, 0, func(s *lineScript) {
		s.arrive(0, "-", 1)
		s.arrive(1, "A", 3)
		s.arrive(1, "B", 3)
		for _, session := range "wxyz" {
			s.arrive(2, string(session), 1)
		}
		s.want("-AAAwxyBBBz")
	})
}

func TestAbandonedQuestionsKeepTheirPlace(t *testing.T) {
	playLine(t, 0, func(s *lineScript) {
		s.arrive(0, "-", 1)
		s.arrive(1, "a", 2)()
		s.arrive(2, "b", 2)()
		leave := s.arrive(3, "c", 2)
		s.arrive(3, "c", 2) // another tab
		leave()
		s.arrive(1, "a", 2)
		s.want("-aacc")
	})
}

func TestOldPlacesGiveAnAddressNoExtraTurns(t *testing.T) {
	playLine(t, 0, func(s *lineScript) {
		s.arrive(0, "-", 1)
		for _, session := range "ABC" {
			s.arrive(1, string(session), 1)()
		}
		s.arrive(2, "x", 1)
		s.arrive(3, "y", 1)
		time.Sleep(time.Second / 2)
		for _, session := range "ABC" {
			s.arrive(1, string(session), 1)
			time.Sleep(time.Second)
		}
		s.want("-AxyBC")
	})
}

func TestRequestBeyondTheShareIsRefusedWhole(t *testing.T) {
	playLine(t, 4.0/mostWaiting, func(s *lineScript) {
		s.arrive(1, "a", 2)
		s.arrive(1, "b", 5)
		if refused := s.verdicts.take(); len(refused) != 5 || !strings.Contains(s.logged.String(), "access.ask did not keep up") {
			s.t.Errorf("the verdicts are %v, and the log has %q", refused, &s.logged)
		}
		s.want("aa")
	})
}

func TestRechecksAreSentDuringAStorm(t *testing.T) {
	playLine(t, 0, func(s *lineScript) {
		s.arrive(0, "R", 1)
		s.arrive(0, "S", 1)
		s.want("RS")
		time.Sleep(askAgain)
		grants := s.verdicts.take()
		for address := range byte(50) {
			s.arrive(address, string([]byte{'a' + address/26, 'a' + address%26}), 1)
		}
		leave := s.arrive(100, "S", 1)
		for _, v := range grants {
			v.Grant.Ends(time.Now())
		}
		leave()
		if got := s.sessions(); !strings.Contains(got[:2*recheckShare], "R") || !strings.Contains(got, "S") {
			s.t.Errorf("the application was asked about %q, want R among the first ten, and S", got)
		}
	})
}

func TestEveryQuestionGetsOneVerdict(t *testing.T) {
	for seed := range uint64(20) {
		playLine(t, 12.0/mostWaiting, func(s *lineScript) {
			random := rand.New(rand.NewPCG(seed, 0))
			var leaves []func()
			questions := 0
			for range 100 {
				topics := 1 + random.IntN(5)
				questions += topics
				leaves = append(leaves, s.arrive(byte(random.IntN(5)), strconv.Itoa(random.IntN(20)), topics))
				leaves[max(0, len(leaves)-1-random.IntN(10))]()
				time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond)
			}
			s.sessions()
			for _, leave := range leaves {
				leave()
			}
			a := s.rules.Load().asker
			kept := a.quota.Taken() + len(a.open) + len(a.requests) + len(a.line.addresses)
			if verdicts := len(s.verdicts.take()); verdicts != questions || kept != 0 {
				s.t.Errorf("seed %d: %d verdicts for %d questions, and %d things are kept", seed, verdicts, questions, kept)
			}
		})
	}
}

func TestPlacesAreBounded(t *testing.T) {
	l := newLine()
	first := l.ticketFor(fingerprintOf("retrying"))
	for i := range 3 * mostPlaces {
		l.ticketFor(fingerprint{byte(i), byte(i >> 8), byte(i >> 16)})
		if i%(mostPlaces/2) == 0 && l.ticketFor(fingerprintOf("retrying")) != first {
			t.Fatalf("a client has lost its place after %d others", i)
		}
	}
	if n := len(l.places) + len(l.olderPlaces); n > 2*mostPlaces {
		t.Errorf("%d places are kept", n)
	}
}

func TestLeavingCostsNoOtherAddressItsTurn(t *testing.T) {
	playLine(t, 0, func(s *lineScript) {
		s.arrive(0, "-", 1)
		var leaves []func()
		for i, session := range "abcde" {
			leaves = append(leaves, s.arrive(byte(1+i), string(session), 1))
		}
		leaves[4]()
		leaves[1]()
		s.want("-acd")
	})
}

// Addresses that only have turns to miss must not pile up behind a long line.
func TestIdleAddressesAreBounded(t *testing.T) {
	l := newLine()
	quota := clients.NewTurns(2*mostAddresses, 1)
	for i := range mostAddresses + 100 {
		who, err := quota.Take(netip.AddrFrom4([4]byte{198, 18, byte(i >> 8), byte(i)}))
		if err != nil {
			t.Fatal(err)
		}
		l.add(&openQuestion{who: who, request: &clientRequest{ticket: l.newTicket()}})
	}
	for range 200 {
		l.next()
	}
	if len(l.addresses) != mostAddresses {
		t.Errorf("%d addresses are kept, want %d", len(l.addresses), mostAddresses)
	}
}

// A request's second question comes after its address has left the line, as after a fetch of keys.
func TestAddressReturnsWithALateQuestion(t *testing.T) {
	playLine(t, 0, func(s *lineScript) {
		ask := func(topic string) {
			r := s.request(Read, topic, "", "Cookie: a")
			r.Client, r.Context = netip.AddrFrom4([4]byte{192, 0, 2, 1}), s.t.Context()
			s.later(r, &s.verdicts)
		}
		ask("first")
		s.want("a")
		s.arrive(0, "-", 1)
		ask("second")
		s.arrive(2, "x", 1)()
		s.arrive(1, "b", 1)
		s.want("-ab")
	})
}

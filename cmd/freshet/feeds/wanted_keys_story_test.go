package feeds

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const anySymbol = "[A-Z][A-Z0-9]*"

func playMarket(t *testing.T, h habits, tell func(s *stage, m *market)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		m := newMarket(h, 500)
		tell(newMarketStage(t, m, m.feed("all", anySymbol, "")), m)
	})
}

func symbols(prefix string, n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprint(prefix, i))
	}
	return keys
}

// wantKeys waits, and wants exactly these keys in an unmarked state.
func (s *stage) wantKeys(after time.Duration, want ...string) {
	s.t.Helper()
	time.Sleep(after)
	prices, isMarked := s.prices()
	if got := slices.Sorted(maps.Keys(prices)); isMarked || !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		s.t.Fatalf("the state has %q, marked: %v; want %q", got, isMarked, want)
	}
}

func (s *stage) gauge(name string) (value float64) {
	families, _ := s.counts.Gather()
	for _, family := range families {
		if family.GetName() == name {
			value = family.GetMetric()[0].GetGauge().GetValue()
		}
	}
	return value
}

func TestUnknownSymbolStopsNoOther(t *testing.T) {
	playMarket(t, habits{Refuses: "message"}, func(s *stage, m *market) {
		s.watch(1, "A", "B")
		s.wantKeys(time.Second, "A", "B")
		s.watch(2, "TYPO", "C")
		s.wantKeys(5*time.Second, "A", "B", "C")
		m.hangUp("all")
		s.wantKeys(2500*time.Millisecond, "A", "B", "C")
	})
}

func TestRestrictedSymbolStopsNoPoll(t *testing.T) {
	playMarket(t, habits{Poll: true, Refuses: "message"}, func(s *stage, m *market) {
		good := symbols("A", 40)
		m.locked(func() { m.refused["LATER"] = true })
		s.watch(1, append(good, "TYPO", "LATER")...)
		s.wantKeys(20*time.Second, good...)
		for range 20 {
			price := m.trade(true)
			time.Sleep(5100 * time.Millisecond)
			if prices, isMarked := s.prices(); prices["A0"] != price || isMarked || s.gauge("freshet_origin_open_streams") != 1 {
				t.Fatalf("the price is %d, want %d; marked: %v", prices["A0"], price, isMarked)
			}
		}
		m.locked(func() { clear(m.refused) })
		s.wantKeys(2*time.Minute, append(good, "LATER")...)
	})
}

// Wrong credentials look like bad keys, until a request has worked.
func TestPollThatIsAlwaysRefusedIsDown(t *testing.T) {
	playMarket(t, habits{Poll: true, Refuses: "message"}, func(s *stage, m *market) {
		keys := symbols("A", 200)
		m.locked(func() {
			for _, key := range keys {
				m.refused[key] = true
			}
		})
		s.watch(1, keys...)
		time.Sleep(10 * time.Minute)
		if _, isMarked := s.prices(); !isMarked {
			t.Error("the feed is not down")
		}
		polls := m.takeHeard()
		eleventhMinute := polls[0].at.Add(10 * time.Minute)
		polls = slices.DeleteFunc(polls, func(poll heard) bool { return !poll.at.Before(eleventhMinute) })
		if len(polls) > 120+70 {
			t.Errorf("%d polls in ten minutes", len(polls))
		}
		for i := 2; i < len(polls); i++ { // one of the three may be regular
			if span := polls[i].at.Sub(polls[i-2].at); span < 750*time.Millisecond {
				t.Errorf("three polls within %v, which is less than min_interval", span)
			}
		}
		m.locked(func() { clear(m.refused) })
		s.wantKeys(6*time.Second, keys...)
	})
}

func TestFeedThatWantsNothingIsUp(t *testing.T) {
	for _, h := range []habits{{ClosesIdle: true}, {Poll: true}} {
		playMarket(t, h, func(s *stage, m *market) {
			time.Sleep(time.Second)
			for range 100 {
				s.wantKeys(time.Second)
				if open := s.gauge("freshet_origin_open_streams"); open != s.gauge("freshet_feeds_pulled") {
					t.Fatalf("%v open streams: FreshetFeedDown would fire", open)
				}
			}
			m.hangUp("all")
			time.Sleep(time.Millisecond)
			s.watch(1, "A")
			s.wantKeys(100*time.Millisecond, "A")
			s.WantCounted(map[string]float64{"gaps_total": 0})
		})
	}
}

func TestStateIsCompleteAgainAfterLargeValues(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	for _, h := range []habits{{}, {Poll: true}} {
		playMarket(t, h, func(s *stage, m *market) {
			m.locked(func() { m.padding = 6000 })
			leaveQuiet := s.watch(1, "Q")
			s.wantKeys(time.Second, "Q")
			leave := s.watch(2, symbols("S", 100)...)
			time.Sleep(time.Minute)
			m.takeHeard()
			time.Sleep(time.Minute)
			if _, isMarked := s.prices(); !isMarked || !h.Poll && len(m.takeHeard()) > 0 {
				t.Fatal("a state that cannot hold all keys must be marked, and left alone")
			}
			leave()
			s.wantKeys(45*time.Second, "Q")

			leave = s.watch(2, symbols("S", 100)...)
			time.Sleep(time.Minute)
			leave()
			leaveQuiet()
			s.wantKeys(45 * time.Second)
		})
	}
}

// The provider sends no first values, so only the feed itself can vouch for its keys after a neighbour's gap.
func TestFeedsShareATopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMarket(habits{NoFirstValue: true}, 100)
		s := newMarketStage(t, m, m.feed("first", "[A-M]", "always: [S]"), m.feed("second", "[N-Z]", ""))
		s.watch(1, "A")
		s.watch(2, "Z")
		time.Sleep(time.Second)
		m.trade(true)
		for range 30 {
			s.wantKeys(time.Second, "A", "S", "Z")
		}
		m.hangUp("second")
		time.Sleep(time.Minute)
		if _, isMarked := s.prices(); !isMarked {
			t.Fatal("Z may have changed unseen, and is not marked")
		}
		m.locked(func() {
			for c := range m.sessions {
				if c.feed == "second" {
					c.outbox <- m.quote("Z")
				}
			}
		})
		s.wantKeys(time.Second, "A", "S", "Z")
	})
}

func TestMissingFetchIsSkipped(t *testing.T) {
	for status, reconnects := range map[int]bool{400: false, 404: false, 410: false, 422: false, 500: true} {
		synctest.Test(t, func(t *testing.T) {
			m := newMarket(habits{HasChannels: true, NoFirstValue: true}, 100)
			rest := func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/GONE" {
					w.WriteHeader(status)
				}
				io.WriteString(w, m.quote(r.URL.Path[1:]))
			}
			m.rest = inProcess{http.HandlerFunc(rest)}
			feed := strings.Replace(m.feed("all", anySymbol, ""), ".channel}}", `.channel}}, {fetch: "/\(.added)"}`, 1)
			s := newMarketStage(t, m, feed)
			s.watch(1, "GONE", "H")
			time.Sleep(time.Minute)
			if reconnected := s.Counted("gaps_total") > 0; reconnected != reconnects {
				t.Fatalf("after %d the feed has reconnected: %v", status, reconnected)
			}
			if !reconnects {
				s.wantKeys(0, "H")
				s.WantLogged("fetch skipped", true)
			}
		})
	}
}

func (m *market) refuse(symbols ...string) {
	m.locked(func() {
		clear(m.refused)
		for _, symbol := range symbols {
			m.refused[symbol] = true
		}
	})
}

// tradeFor lets the lively symbols trade each second.
func (m *market) tradeFor(d time.Duration) {
	for range d / time.Second {
		time.Sleep(time.Second)
		m.trade(false)
	}
}

func TestDelistedSymbolStopsNoPoll(t *testing.T) {
	for _, others := range []int{0, 1, 60} {
		playMarket(t, habits{Poll: true, Refuses: "message"}, func(s *stage, m *market) {
			good := symbols("H", others)
			s.watch(1, append(good, "GME")...)
			s.wantKeys(time.Second, append(good, "GME")...)
			m.refuse("GME")
			time.Sleep(15 * time.Second)
			s.watch(2, "NEW")
			good = append(good, "NEW")
			s.wantKeys(15*time.Second, good...)
			price := m.trade(true)
			time.Sleep(6 * time.Second)
			if prices, _ := s.prices(); prices[good[0]] != price {
				t.Errorf("the price is %d, want %d", prices[good[0]], price)
			}
			m.refuse()
			s.wantKeys(2*time.Minute, append(good, "GME")...)
		})
	}
}

func TestPollWhosePlanExpiresIsDown(t *testing.T) {
	playMarket(t, habits{Poll: true, Refuses: "message"}, func(s *stage, m *market) {
		keys := symbols("A", 200)
		s.watch(1, append(keys, "TYPO")...)
		s.wantKeys(time.Minute, keys...)
		m.refuse(keys...)
		m.takeHeard()
		time.Sleep(20 * time.Second)
		for range 58 {
			if prices, isMarked := s.prices(); !isMarked || len(prices) != len(keys) {
				t.Fatalf("%d keys; marked: %v", len(prices), isMarked)
			}
			time.Sleep(10 * time.Second)
		}
		if polls := len(m.takeHeard()); polls > 120+70 {
			t.Errorf("%d polls in ten minutes", polls)
		}
		m.refuse()
		s.wantKeys(6*time.Second, keys...)
	})
}

func TestRefusedRenewalLeavesNoOldValue(t *testing.T) {
	playMarket(t, habits{Refuses: "message", Lapses: true, IsMetered: true}, func(s *stage, m *market) {
		good := append(symbols("H", 40), "Q")
		s.watch(1, append(good, "GME")...)
		m.tradeFor(time.Minute)
		m.refuse("GME")
		m.tradeFor(75 * time.Second)
		s.wantKeys(0, good...)
		m.refuse()
		s.wantKeys(time.Minute, append(good, "GME")...)
	})
}

func TestQuietKeysKeepTheirValuesThroughRenewals(t *testing.T) {
	playMarket(t, habits{Lapses: true, NoFirstValue: true}, func(s *stage, m *market) {
		s.watch(1, "Q1", "LIVELY")
		time.Sleep(50 * time.Second)
		s.watch(2, "Q2")
		time.Sleep(time.Second)
		m.trade(true) // by chance, just after one subscription
		for range 60 {
			m.tradeFor(10 * time.Second)
			s.wantKeys(0, "LIVELY", "Q1", "Q2")
		}
	})
}

func TestRefusedUnsubscriptionLeaksNoPlaces(t *testing.T) {
	playMarket(t, habits{Refuses: "message", ChecksDrops: true}, func(s *stage, m *market) {
		leave := s.watch(1, append(symbols("A", 15), "GME")...)
		m.tradeFor(5 * time.Second)
		m.refuse("GME")
		leave()
		m.tradeFor(40 * time.Second)
		m.locked(func() {
			for c := range m.sessions {
				if len(c.symbols) != 1 {
					t.Errorf("the provider holds %d symbols", len(c.symbols))
				}
			}
		})
	})
}

// Values of the old subscription arrive after the renewal was sent, and look like its answer.
func TestRefusedRenewalFreezesNoBusyKey(t *testing.T) {
	playMarket(t, habits{Refuses: "message", Lapses: true, Latency: 400 * time.Millisecond}, func(s *stage, m *market) {
		s.watch(1, "A", "B", "GME")
		time.Sleep(110 * time.Second)
		m.refuse("GME")
		price := 0
		for range 250 {
			time.Sleep(100 * time.Millisecond)
			price = m.trade(false)
		}
		time.Sleep(time.Second)
		if prices, _ := s.prices(); prices["A"] != price || prices["B"] != price {
			t.Errorf("the prices are %v, want %d", prices, price)
		}
	})
}

func TestKeyThatFallsQuietKeepsItsPlaceThroughRenewals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMarket(habits{Lapses: true, NoFirstValue: true}, 1)
		s := newMarketStage(t, m, m.feed("all", anySymbol, ""))
		s.watch(1, "FIRST")
		m.tradeFor(10 * time.Second)
		s.watch(2, "WAITING")
		time.Sleep(5 * time.Minute)
		m.trade(true)
		s.wantKeys(time.Second, "FIRST")
	})
}

// newPatchingMarketStage has a feed whose provider sends only the outputs that are given to send.
func newPatchingMarketStage(t *testing.T) (s *stage, send func(outputs ...string)) {
	m := newMarket(habits{NoFirstValue: true}, 500)
	s = newMarketStage(t, m, `{name: all, url: "ws://market/all", topic: quotes, transform: ".[] # merge",
		demand: {subscribe: "{add: .}", unsubscribe: "{drop: .}", allow: "[A-Z]+", always: [A], max_keys: 10}}`)
	send = func(outputs ...string) {
		time.Sleep(time.Second)
		m.locked(func() {
			for session := range m.sessions {
				session.outbox <- list(outputs...)
			}
		})
		time.Sleep(100 * time.Millisecond)
	}
	return s, send
}

func TestWithheldPatchesEndWithTheirSubscription(t *testing.T) {
	for _, isReleased := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s, send := newPatchingMarketStage(t)
			send(whole("A", `{"ask":2,"bid":1}`), `{"gap":true}`)
			leave := s.watch(1, "NEW")
			send(patch("NEW", `{"bid":7}`))
			s.WantState("quotes", "partial", `{"ask":2,"bid":1}`)
			want := []string{"partial", `{"ask":4,"bid":3}`, `{"bid":7}`}
			if isReleased {
				leave()
				want = []string{`{"ask":4,"bid":3}`}
			}
			s.watch(2, "OTHER") // the plan changes in both cases
			time.Sleep(2 * time.Minute)
			send(whole("A", `{"ask":4,"bid":3}`))
			s.WantState("quotes", want...)
		})
	}
}

func TestKeyWithWithheldPatchesStillNeedsAWholeValueWhenWantedAgain(t *testing.T) {
	recovery, change := whole("A", `{"ask":4,"bid":3}`), patch("NEW", `{"bid":8}`)
	for _, messages := range [][]string{{change, recovery}, {recovery, change}} {
		synctest.Test(t, func(t *testing.T) {
			s, send := newPatchingMarketStage(t)
			send(whole("A", `{"ask":2,"bid":1}`), `{"gap":true}`)
			leave := s.watch(1, "NEW")
			send(patch("NEW", `{"ask":7}`))
			leave()
			time.Sleep(2 * time.Minute)

			s.watch(1, "NEW")
			for _, message := range messages {
				send(message)
			}
			s.WantState("quotes", "partial", `{"ask":4,"bid":3}`, `{"bid":8}`)
			send(whole("NEW", `{"ask":9,"bid":8}`))
			s.WantState("quotes", `{"ask":4,"bid":3}`, `{"ask":9,"bid":8}`)
		})
	}
}

// A transform may label every message as a patch, also the full value that begins a subscription.
func TestKeyGivenUpDuringAGapIsNewAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, send := newPatchingMarketStage(t)
		send(whole("A", `{"ask":2,"bid":1}`), `{"gap":true}`)
		leave := s.watch(1, "NEW")
		send(patch("NEW", `{"ask":7,"bid":6}`))
		leave()
		time.Sleep(2 * time.Minute)
		send(whole("A", `{"ask":4,"bid":3}`))
		time.Sleep(time.Minute)

		s.watch(1, "NEW")
		send(patch("NEW", `{"ask":9,"bid":8}`))
		s.WantState("quotes", `{"ask":4,"bid":3}`, `{"ask":9,"bid":8}`)
	})
}

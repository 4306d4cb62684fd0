package acme

import (
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/big"
	"net/http"
	"sync/atomic"
	"testing"
	"time"
)

const recallLine = `INFO msg="ACME certificate due early`

// putAged gives the relay a certificate for 90 days, which the CA then issues too.
func (s *stage) putAged(name string, age time.Duration) *certificate {
	s.ca.lifetime = 90 * day
	stored := must(parseCertificate(issue(testName, age, s.ca.lifetime), testName))
	s.put(name, testName, stored.text)
	return stored
}

func (s *stage) recall(c *certificate) {
	s.ca.with(func() { s.ca.recalled = certificateID(c.Leaf) })
}

func TestRecallCostsOneOrder(t *testing.T) {
	for name, relays := range map[string][]string{"cluster": three, "single": {"a"}, "mirrors": {"a", "b"}} {
		t.Run(name, func(t *testing.T) {
			play(t, func(s *stage) {
				s.isSingle = name != "cluster"
				if name == "mirrors" {
					s.dirs["b"] = s.settings("a").Dir
					s.jitters = map[string]float64{"a": 0.2, "b": 0.7}
				}
				old := s.putAged("a", 10*day)
				s.start(relays...)
				time.Sleep(time.Minute)
				s.wantOrders(0)
				s.recall(old)
				time.Sleep(recallInterval + maxJitter/2)
				s.wantCurrent(relays...)
				s.wantOrders(1)
				s.wantLogged("WARN", 0)
				if isKept := old.key.PublicKey.Equal(s.ca.issued[0]); isKept != s.isSingle {
					s.Errorf("the key was kept: %v", isKept)
				}
			})
		})
	}
}

// The other relay does not learn of the recall, like one of release 0.11.0.
func TestWipedMemberAsksAtItsStart(t *testing.T) {
	play(t, func(s *stage) {
		old := s.putAged("a", time.Hour)
		var isDropped atomic.Bool // so c has no certificate yet when it is ready
		s.drops = func(own Status) bool { return own.Relay == "c" && !isDropped.Swap(true) }
		s.start("a")
		time.Sleep(time.Minute)
		s.recall(old)
		s.start("c")
		time.Sleep(time.Minute)
		s.wantCurrent("a", "c")
		s.wantOrders(1)
		s.wantLogged(recallLine, 1)
	})
}

func TestCAThatRecallsEverything(t *testing.T) {
	play(t, func(s *stage) {
		s.isSingle = true
		s.jitters = map[string]float64{"a": 0.9}
		s.ca.lifetime = 90 * day
		s.ca.recalled = "all"
		for starts := 1; starts <= 3; starts++ {
			s.start("a")
			time.Sleep(10 * time.Second)
			s.wantOrders(starts)
			s.stop("a")
		}
		s.start("a")
		time.Sleep(2 * day)
		s.wantOrders(4)
		time.Sleep(2 * day)
		s.wantOrders(5)
	})
}

func TestFailuresAfterARecallBackOff(t *testing.T) {
	play(t, func(s *stage) {
		s.isSingle = true
		old := s.putAged("a", 10*day)
		s.recall(old)
		s.ca.failsValidations = true
		s.start("a")
		time.Sleep(7 * time.Hour)
		s.wantOrders(11)
		s.wantLogged(recallLine, 1)
		if !s.running["a"].find(testName).pair().Leaf.Equal(old.Leaf) {
			s.Error("the old certificate is no longer served")
		}
	})
}

func TestBackdatedSuccessorDoesNotUseUpCertificates(t *testing.T) {
	play(t, func(s *stage) {
		s.isSingle = true
		s.recall(s.putAged("a", time.Hour))
		s.ca.backdating = day
		s.start("a")
		time.Sleep(issueInterval + time.Hour)
		s.wantCurrent("a")
		s.wantOrders(2)
		s.wantLogged(errNotNewer.Error(), 1)
	})
}

func TestRefusedKeyIsReplaced(t *testing.T) {
	for problem, isReplaced := range map[string]bool{"badCSR": true, "badPublicKey": true, "caa": false} {
		play(t, func(s *stage) {
			s.isSingle = true
			old := s.putAged("a", 10*day)
			s.recall(old)
			s.ca.blockedKey = &old.key.PublicKey
			s.ca.keyProblem = problem
			s.start("a")
			time.Sleep(time.Minute)
			if !isReplaced {
				s.wantOrders(1)
				return
			}
			s.wantCurrent("a")
			s.wantLogged("key refused", 1)
			s.wantLogged("request failed", 0)
		})
	}
}

func TestWhatIsNoRecall(t *testing.T) {
	for name, respond := range map[string]func(http.ResponseWriter){
		"open":     func(w http.ResponseWriter) { fmt.Fprint(w, windowIn(-day, day)) },
		"empty":    func(w http.ResponseWriter) { fmt.Fprint(w, windowIn(-day, -day)) },
		"reversed": func(w http.ResponseWriter) { fmt.Fprint(w, windowIn(day, -day)) },
		"no start": func(w http.ResponseWriter) { fmt.Fprint(w, `{"suggestedWindow": {"end": "1999-01-01T00:00:00Z"}}`) },
		"not JSON": func(w http.ResponseWriter) { fmt.Fprint(w, "<html>") },
		"error":    func(w http.ResponseWriter) { http.Error(w, windowIn(-2*day, -day), http.StatusNotFound) },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(s *stage) {
				s.isSingle = true
				s.putAged("a", 10*day)
				s.ca.renewalInfo = respond
				s.start("a")
				time.Sleep(day)
				s.wantOrders(0)
				failures := 0
				if name == "not JSON" || name == "error" {
					failures = 1 // only at the start
				}
				s.wantLogged("ACME renewal information not obtained", failures)
				s.wantLogged("level=", 1+failures) // the stored certificate was installed
				s.ca.with(func() {
					if s.ca.asked != 5 {
						s.Errorf("%d requests in the first day, want 5", s.ca.asked)
					}
				})
			})
		})
	}
}

func TestUnansweredRequestDelaysNoRenewal(t *testing.T) {
	play(t, func(s *stage) {
		s.putAged("a", 60*day-10*time.Second)
		s.set(noRoute, "a")
		s.start("a")
		time.Sleep(time.Second)
		s.set(none, "a")
		time.Sleep(15 * time.Second)
		s.wantCurrent("a")
	})
}

func TestCertificateID(t *testing.T) {
	issuer := must(hex.DecodeString("69885b6b87464041e1b37b847ba0ae2cde01c8d4"))
	for serial, want := range map[int64]string{
		0x87654321: "aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE", // the example of RFC 9773
		0x010203:   "aYhba4dGQEHhs3uEe6CuLN4ByNQ.AQID",
	} {
		got := certificateID(&x509.Certificate{AuthorityKeyId: issuer, SerialNumber: big.NewInt(serial)})
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func FuzzCAResponse(f *testing.F) {
	f.Add([]byte(`{"suggestedWindow": {"start": "1999-01-01T00:00:00Z", "end": "1999-01-02T00:00:00Z"}}`))
	f.Add([]byte(`{"type": "urn:ietf:params:acme:error:malformed", "status": 404}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		var info renewalInfo
		_ = json.Unmarshal(body, &info)
		hasEffect := suggestsLag(body) || info.hasPassed()
		if hasEffect && !json.Valid(body) {
			t.Errorf("%q has an effect", body)
		}
	})
}

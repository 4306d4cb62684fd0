package acme

import (
	"crypto/ecdsa"
	"fmt"
	"net/http"
	"testing"
	"time"
)

// habits are what real CAs do, and Pebble does not. The zero value has none.
type habits struct {
	failedStatus  string // of a failed challenge, whose authorization then stays pending
	isRateLimited bool

	lagging    string        // the kind of request that a lagging replica refuses
	lag        time.Duration // from the first such request
	lagProblem string        // the type of a 400; "" = 404
	lagEnds    time.Time
	staysReady time.Duration // how long an order looks ready after its finalization

	recalled    string                    // a certificateID, or "all"
	renewalInfo func(http.ResponseWriter) // replaces the response
	asked       int                       // requests for renewal information
	blockedKey  *ecdsa.PublicKey
	keyProblem  string
}

func refuse(w http.ResponseWriter, status int, problem string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"type": "urn:ietf:params:acme:error:%s", "status": %d}`, problem, status)
}

func (h *habits) refuseForLag(w http.ResponseWriter, kind string) bool {
	if kind != h.lagging {
		return false
	}
	if h.lagEnds.IsZero() {
		h.lagEnds = time.Now().Add(h.lag)
	}
	switch {
	case time.Now().After(h.lagEnds):
		return false
	case h.lagProblem == "":
		refuse(w, http.StatusNotFound, "malformed")
	default:
		refuse(w, http.StatusBadRequest, h.lagProblem)
	}
	return true
}

// windowIn returns renewal information whose times are relative to now.
func windowIn(start, end time.Duration) string {
	in := func(d time.Duration) string { return time.Now().Add(d).Format(time.RFC3339) }
	return fmt.Sprintf(`{"suggestedWindow": {"start": %q, "end": %q}}`, in(start), in(end))
}

func (h *habits) serveRenewalInfo(w http.ResponseWriter, id string) {
	h.asked++
	switch {
	case h.renewalInfo != nil:
		h.renewalInfo(w)
	case h.recalled == id, h.recalled == "all":
		fmt.Fprint(w, windowIn(-time.Hour, -time.Hour/2))
	default:
		fmt.Fprint(w, windowIn(day, 2*day))
	}
}

// challenge returns the JSON of an order's challenge.
func (ca *fakeCA) challenge(id string) string {
	o := ca.orders[id]
	failure := ""
	if ca.failedStatus != "" && o.status == "invalid" && !time.Now().Before(o.validatedAt) {
		failure = fmt.Sprintf(`, "status": %q, "error": {"detail": "no route to host"}`, ca.failedStatus)
	}
	return fmt.Sprintf(`{"type": "tls-alpn-01", "token": %q, "url": "https://ca.test/challenge/%[1]s"%s}`, id, failure)
}

func TestFailedChallengeOfAPendingAuthorization(t *testing.T) {
	for _, c := range []struct {
		status             string
		validation, within time.Duration
	}{
		{"pending", 0, time.Second},
		{"invalid", 0, time.Second},
		{"pending", 3 * time.Second, challengeInterval + time.Second},
	} {
		play(t, func(s *stage) {
			s.ca.failsValidations = true
			s.ca.failedStatus = c.status
			s.ca.validationTime = c.validation
			s.start("a")
			time.Sleep(c.within)
			s.wantLogged("no route to host", 2) // a warning and an error
			s.wantLogged("port 443", 2)
			s.ca.with(func() { s.ca.failsValidations = false })
			time.Sleep(2 * earlyRetry)
			s.wantCurrent("a")
		})
	}
}

func TestCARetriesItsValidation(t *testing.T) {
	play(t, func(s *stage) {
		s.ca.failsValidations = true
		s.ca.failedStatus = "processing"
		s.start("a")
		time.Sleep(3 * time.Minute)
		s.wantLogged("no route to host", 1)
		s.ca.with(func() { s.ca.orders["0"].status = "valid" })
		time.Sleep(5 * time.Second)
		s.wantCurrent("a")
		s.wantOrders(1)
		s.wantLogged("WARN", 0)
	})
}

func TestLaggingReplicaCostsNoOrder(t *testing.T) {
	const lag = 10 * time.Second
	for name, h := range map[string]habits{
		"account":       {lagging: "new", lag: lag, lagProblem: "accountDoesNotExist"},
		"authorization": {lagging: "authz", lag: lag},
		"challenge":     {lagging: "challenge", lag: lag},
		"order":         {lagging: "order", lag: lag},
		"finalization":  {lagging: "finalize", lag: lag},
		"still pending": {lagging: "finalize", lag: lag, lagProblem: "orderNotReady"},
		"still ready":   {staysReady: time.Minute},
		"certificate":   {lagging: "chain", lag: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(s *stage) {
				s.ca.habits = h
				s.start("a")
				time.Sleep(2 * time.Minute)
				s.wantCurrent("a")
				s.wantOrders(1)
				s.wantLogged("WARN", 0)
			})
		})
	}
}

func TestFinalizedOrderIsMissingForMinutes(t *testing.T) {
	play(t, func(s *stage) {
		s.ca.failing = "chain"
		s.start("a")
		time.Sleep(10 * time.Second)
		s.ca.with(func() { s.ca.habits = habits{lagging: "order", lag: 3 * time.Minute} })
		time.Sleep(time.Minute)
		s.ca.with(func() { s.ca.failing = "" })
		time.Sleep(5 * time.Minute)
		s.wantCurrent("a")
		s.wantOrders(1)
	})
}

func TestLasting404IsLoggedAsSuch(t *testing.T) {
	play(t, func(s *stage) {
		s.ca.habits = habits{lagging: "authz", lag: day}
		s.start("a")
		time.Sleep(20 * time.Second)
		s.wantLogged(`error="404 `, 2) // a warning and an error
	})
}

func TestLostOrderIsReplaced(t *testing.T) {
	play(t, func(s *stage) {
		s.ca.habits = habits{lagging: "finalize", lag: day}
		s.start("a")
		time.Sleep(10 * time.Second)
		s.ca.with(func() {
			s.ca.failing = "finalize"
			s.ca.lagging = "order"
		})
		time.Sleep(25 * time.Second)
		s.wantLogged("WARN", 1)
		s.ca.with(func() {
			s.ca.failing = ""
			s.ca.lagging = ""
		})
		time.Sleep(time.Minute)
		s.wantCurrent("a")
		s.wantOrders(2)
	})
}

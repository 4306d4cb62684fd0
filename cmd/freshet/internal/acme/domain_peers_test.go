package acme

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"log/slog"
	"testing"
	"time"

	"freshet/cmd/freshet/config"
)

func idleClient(url string) *Client {
	return must(New(config.ACME{Domains: []string{testName}, URL: url}, slog.New(slog.DiscardHandler)))
}

func TestWhatIsAdopted(t *testing.T) {
	own := issue(testName, day, 90*day)
	for name, c := range map[string]struct {
		own, offered []byte
		want         bool
	}{
		"first":               {nil, own, true},
		"newer and shorter":   {own, issue(testName, 0, 6*day), true},
		"older and longer":    {own, issue(testName, 2*day, 365*day), false},
		"older than expired":  {issue(testName, 2*time.Hour, time.Hour), own, true},
		"expired":             {nil, issue(testName, 2*day, day), false},
		"from a faster clock": {own, issue(testName, -time.Minute, day), true},
		"from the future":     {nil, issue(testName, -day, day), false},
		"another name":        {nil, issue("other.test", 0, day), false},
		"another key":         {nil, append(must(encodePEM(issuerKey, nil)), own...), false},
		"cut":                 {nil, own[:len(own)-40], false},
	} {
		d := idleClient(testURL).domains[0]
		d.current, _ = parseCertificate(c.own, testName)
		d.adopt("b", &Answer{PEM: c.offered})
		isAdopted := d.current != nil && bytes.Equal(d.current.text, c.offered)
		if isAdopted != c.want {
			t.Errorf("%s: adopted: %v", name, isAdopted)
		}
	}
}

func TestAnswersOnlyForItsCAAndDomains(t *testing.T) {
	c := idleClient(testURL)
	for _, theirs := range []Status{
		{CA: idleClient("https://staging.test/dir").authority.id, Domain: testName},
		{CA: c.authority.id, Domain: accountFile},
	} {
		if c.Answer(theirs) != nil {
			t.Errorf("%+v got an answer", theirs)
		}
	}
}

func TestNewMemberServesItsFirstHandshake(t *testing.T) {
	play(t, func(s *stage) {
		s.startBeforeRenewal()
		s.start("0")
		began := time.Now()
		pair, err := s.running["0"].Certificate(&tls.ClientHelloInfo{ServerName: "Relay.Test"})
		if pair == nil || time.Since(began) > 3*latency {
			s.Errorf("after %v: certificate %v, error %v", time.Since(began), pair != nil, err)
		}
		s.stop("0", "a", "b", "c")
		s.start("0")
		s.wantCurrent("0")
		s.wantOrders(0)
	})
}

func TestHandshakesCauseNoRequests(t *testing.T) {
	play(t, func(s *stage) {
		s.ca.failsValidations = true
		s.start(three...)
		time.Sleep(30 * time.Second)
		before := s.exchanges.Load()
		for range 100 {
			for _, hello := range []*tls.ClientHelloInfo{challengeHello(testName), {ServerName: testName}, challengeHello("other.test")} {
				if pair, _ := s.running["b"].Certificate(hello); pair != nil {
					s.Fatalf("%+v got a certificate", hello)
				}
			}
			time.Sleep(time.Second)
		}
		if got := s.exchanges.Load() - before; got != 0 {
			s.Errorf("%d exchanges", got)
		}
		s.wantOrders(2) // the first, and the early retry
	})
}

// These never change: other releases send and store them.
const (
	goldenAttempts = `{"version":7,"relay":"a","count":2,"began":"2000-01-01T00:00:00Z","changed":"2000-01-01T00:00:05Z","retry_after_ns":1000000000,"challenge":"token.thumbprint"}`
	goldenStatus   = `{"relay":"b","ca":"3f0f069f145c3cbdf23cf50bfb1833be7cd35567489a0a560c1431a1fac6177c","domain":"relay.test","fingerprint":"00ff","attempts":` + goldenAttempts + `}`
	goldenAnswer   = `{"attempts":` + goldenAttempts + `,"claiming":true,"pem":"UEVN"}`
)

func TestGoldenExchange(t *testing.T) {
	var status Status
	if err := json.Unmarshal([]byte(goldenStatus), &status); err != nil {
		t.Fatal(err)
	}
	if got := must(json.Marshal(status)); string(got) != goldenStatus {
		t.Errorf("the status is %s", got)
	}
	c := idleClient(testURL)
	c.domains[0].current = &certificate{text: []byte("PEM")}
	c.domains[0].isClaiming = true
	if got := must(json.Marshal(c.Answer(status))); string(got) != goldenAnswer {
		t.Errorf("the answer is %s", got)
	}
}

func FuzzAnswer(f *testing.F) {
	f.Add([]byte(goldenAttempts), issue(testName, 0, time.Hour))
	f.Add([]byte(`{"version":1,"count":-5,"retry_after_ns":9000000000000000000}`), []byte("-----BEGIN"))
	f.Fuzz(func(t *testing.T, record, text []byte) {
		answer := Answer{PEM: text}
		_ = json.Unmarshal(record, &answer.Attempts)
		d := idleClient(testURL).domains[0]
		d.adopt("b", &answer)
		if wait := time.Until(d.attempts.retryAt(d.current, time.Time{})); wait > issueInterval {
			t.Errorf("the next attempt is in %v", wait)
		}
		if key, err := parseAccountKey(text); key == nil && err == nil {
			t.Error("neither a key nor an error")
		}
	})
}

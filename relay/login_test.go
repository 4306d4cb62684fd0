package relay

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"freshet/origin/sse"
	"freshet/relay/access"
	"freshet/relay/push"
	"freshet/relay/topic"
)

const testSecret = "thirty-two bytes that nobody knows"

// bearer returns the header of a client whose token lets it read topics for a while.
func bearer(t testing.TB, lasts time.Duration, topics ...string) []string {
	t.Helper()
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, access.Claims{
		RegisteredClaims: jwt.RegisteredClaims{ExpiresAt: jwt.NewNumericDate(time.Now().Add(lasts))},
		Freshet:          access.Rights{Read: topics},
	}).SignedString([]byte(testSecret))
	if err != nil {
		t.Fatal(err)
	}
	return []string{"Authorization", "Bearer " + token, "Accept", "text/event-stream"}
}

// plainText returns the text of a stream so far.
func plainText(t testing.TB, stream []byte, coding string) []byte {
	if coding == "gzip" && len(stream) > 0 {
		stream, _ = inflate(t, stream)
	}
	return stream
}

// A stream ends with its login, after it has said so, and brings nothing after that.
func TestStreamEndsWithItsLogin(t *testing.T) {
	for _, coding := range []string{"identity", "gzip"} {
		synctest.Test(t, func(t *testing.T) {
			r := newTestRelay(t, Config{Access: access.Config{Secret: testSecret}, Heartbeat: time.Hour})
			s, cancel, done := follow(r, "/events/t", append(bearer(t, time.Minute, "t"), "Accept-Encoding", coding)...)
			defer cancel()
			var all []byte
			wait := func(d time.Duration) []sse.Event {
				time.Sleep(d)
				synctest.Wait()
				before := len(decode(plainText(t, all, coding)))
				all = append(all, s.take()...)
				return decode(plainText(t, all, coding))[before:]
			}
			wait(0)
			publishNumbers(t, r, "t", 1, 1)
			if got := wait(24 * time.Second); len(got) != 1 {
				t.Fatalf("%s: got %+v before anything was due", coding, got)
			}
			got := wait(6*time.Second + time.Millisecond)
			notice := regexp.MustCompile(`^{"reason":"expires","in":3[0-6]}$`)
			if len(got) != 1 || got[0].Type != sse.TypeAuth || !notice.Match(got[0].Data) {
				t.Fatalf("%s: got %+v half a minute before the end", coding, got)
			}
			if position, _ := r.topics.Newest("t"); got[0].ID != position {
				t.Errorf("%s: its id is %q, want %q", coding, got[0].ID, position)
			}
			publishNumbers(t, r, "t", 2, 2)
			if got := wait(30 * time.Second); len(got) != 1 || string(got[0].Data) != "2" {
				t.Errorf("%s: got %+v in the last half minute", coding, got)
			}
			wait(6 * time.Second)
			select {
			case <-done:
			default:
				t.Fatalf("%s: the stream goes on without a login", coding)
			}
			if text := string(plainText(t, all, coding)); strings.Count(text, "retry: ") != 2 || strings.HasSuffix(text, "\n\n") {
				t.Errorf("%s: the stream was %q", coding, text)
			}
			if n := metric(t, r, "freshet_relay_streams_ended_total", "login"); n != 1 {
				t.Errorf("%s: %v streams are counted", coding, n)
			}
		})
	}
}

// A stream of several topics ends with its login, too, whichever of them has ended before. The client is told of it once.
func TestLoginOutlivesATopic(t *testing.T) {
	for _, over := range []string{"", "a", "b"} {
		synctest.Test(t, func(t *testing.T) {
			r := newTestRelay(t, Config{Access: access.Config{Secret: testSecret}, Heartbeat: time.Hour})
			publishNumbers(t, r, "a", 1, 1)
			publishNumbers(t, r, "b", 1, 1)
			s, cancel, done := follow(r, "/events?topic=a&topic=b", bearer(t, time.Minute, "a", "b")...)
			defer cancel()
			synctest.Wait()
			if over != "" {
				if err := r.End(t.Context(), over); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Minute + 6*time.Second)
			synctest.Wait()
			select {
			case <-done:
			default:
				t.Errorf("after the end of %q the stream goes on without a login", over)
			}
			if got := string(s.take()); strings.Count(got, "event: "+sse.TypeAuth) != 1 {
				t.Errorf("after the end of %q the client got %q", over, got)
			}
		})
	}
}

// One whose login ends at once is told at once.
func TestLoginThatIsNearlyOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestRelay(t, Config{Access: access.Config{Secret: testSecret}})
		s, cancel, done := follow(r, "/events/t", bearer(t, 5*time.Second, "t")...)
		defer cancel()
		time.Sleep(time.Second)
		synctest.Wait()
		if got := s.take(); !strings.Contains(got, `data: {"reason":"expires","in":5}`) {
			t.Errorf("got %q", got)
		}
		<-done
	})
}

// A client that is cut off after it was told, and before it got the state, gets the state again.
func TestStateAfterALoginThatIsNearlyOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestRelay(t, Config{Access: access.Config{Secret: testSecret}})
		mustPublish(t, r, "t", sse.Event{Key: "k", Data: []byte("x")})
		s, cancel, done := follow(r, "/events/t?from=state", bearer(t, 5*time.Second, "t")...)
		defer cancel()
		time.Sleep(time.Second)
		synctest.Wait()
		events := decode([]byte(s.take()))
		i := slices.IndexFunc(events, func(e sse.Event) bool { return e.Type == sse.TypeAuth })
		if i < 0 || i == len(events)-1 || !strings.HasSuffix(events[i].ID, "~state") {
			t.Errorf("got %+v", events)
		}
		<-done
	})
}

// Nobody learns whether there is a topic that they may not read, and nothing is done for them.
func TestRefusedClientsCauseNothing(t *testing.T) {
	u, r := newPuppetUpstream(t, Config{Access: access.Config{Secret: testSecret}})
	mustPublish(t, r, "there", sse.Event{Data: []byte("x")})
	known := r.topics.Len()
	for _, header := range [][]string{nil, {"Last-Event-ID", "1"}, bearer(t, time.Hour, "other")} {
		for _, method := range []string{"GET", "HEAD"} {
			for _, query := range []string{"", "?from=oldest", "?from=-1", "?last_event_id=1"} {
				here, elsewhere := ask(r, method, "/events/there"+query, "", header...), ask(r, method, "/events/elsewhere"+query, "", header...)
				if here.Code != elsewhere.Code || here.Body.String() != elsewhere.Body.String() {
					t.Errorf("%s%s: %d %s for a topic, %d %s for none", method, query, here.Code, here.Body, elsewhere.Code, elsewhere.Body)
				}
			}
		}
	}
	u.WantCalls(t)
	if n := r.topics.Len(); n != known {
		t.Errorf("%d topics became %d", known, n)
	}
}

// Ten thousand streams whose tokens end at the same moment leave over seconds, and keep nothing from others.
func TestLoginsEndTogether(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	synctest.Test(t, func(t *testing.T) {
		const n = 10_000
		r := newTestRelay(t, Config{Access: access.Config{Secret: testSecret, Public: []string{"news"}}, Heartbeat: time.Hour})
		left := make(chan time.Duration, n)
		header := bearer(t, time.Minute, "*")
		ends := time.Now().Add(time.Minute)
		for i := range n {
			_, cancel, done := follow(r, fmt.Sprintf("/events/t/%d", i%10), header...)
			go func() {
				defer cancel()
				<-done
				left <- time.Since(ends)
			}()
		}
		news, stop, done := follow(r, "/events/news")
		synctest.Wait()
		time.Sleep(time.Until(ends))
		for i := range 50 { // while they leave
			news.take()
			publishNumbers(t, r, "news", i, i)
			synctest.Wait()
			if got := news.take(); !strings.HasPrefix(got, "data: ") {
				t.Fatalf("an event of another topic was not sent at once: %q", got)
			}
			time.Sleep(100 * time.Millisecond)
		}
		var perSecond [6]int
		for range n {
			perSecond[<-left/time.Second]++
		}
		if slices.Max(perSecond[:]) > n/3 {
			t.Errorf("they left within %v a second", perSecond)
		}
		stop()
		<-done
	})
}

// Streams end with what the application says, which is asked again about them.
func TestStreamEndsWhenTheApplicationSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var status atomic.Int32
		status.Store(http.StatusOK)
		app := roundTripper(func(req *http.Request) (*http.Response, error) {
			time.Sleep(time.Second)
			return &http.Response{StatusCode: int(status.Load()), Body: http.NoBody, Request: req}, nil
		})
		r := newTestRelay(t, Config{Access: access.Config{Ask: "http://app.example/", Transport: app}})
		s, cancel, done := follow(r, "/events/t", "Cookie", "session=1")
		defer cancel()
		time.Sleep(time.Second)
		synctest.Wait()
		if s.size() == 0 {
			t.Fatal("the stream has not begun")
		}
		time.Sleep(time.Hour)
		status.Store(http.StatusForbidden)
		began := time.Now()
		<-done
		if after := time.Since(began); after > 6*time.Minute {
			t.Errorf("the stream went on for %v", after)
		}
	})
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// Those who wait for the application have no goroutine, and take no place from others.
func TestArrivalsWaitForTheApplication(t *testing.T) {
	const crowd = 50
	answers := make(chan struct{})
	app := roundTripper(func(req *http.Request) (*http.Response, error) {
		select {
		case <-answers:
		case <-t.Context().Done(): // not the request's, which may time out before everybody has come
			return nil, t.Context().Err()
		}
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody, Request: req}, nil
	})
	s := serveRelay(t, Config{Access: access.Config{Ask: "http://app.example/", Transport: app, Public: []string{"news"}}})
	protocols := s.protocols(t)
	opened := make(chan error)
	for _, p := range protocols {
		for i := range crowd {
			s.arrive(t, func() {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				for {
					req, err := http.NewRequestWithContext(ctx, "GET", p.url+"/events/t", nil)
					var res *http.Response
					if err == nil {
						req.Header.Set("Cookie", fmt.Sprint("session=", i))
						res, err = p.client.Do(req)
					}
					switch {
					case err == nil && res.StatusCode == http.StatusServiceUnavailable: // it waited for too long, on a busy machine
						res.Body.Close()
						time.Sleep(10 * time.Millisecond) // as a client that comes again
						continue
					case err == nil && res.StatusCode != http.StatusOK:
						err = fmt.Errorf("%s: %s", p.name, res.Status)
					}
					opened <- err
					return
				}
			})
		}
	}
	eventually(t, "all wait, and none is in its handler", func() bool {
		return s.admission.subscribers.Taken() == crowd*len(protocols) && s.inHandlers() == 0
	})
	if n := s.topics.Len(); n != 0 {
		t.Errorf("%d topics were made for clients that nobody has decided about", n)
	}
	for _, p := range protocols {
		p.subscribe(t, "/events/news").Cut()
	}
	close(answers)
	for range crowd * len(protocols) {
		if err := <-opened; err != nil {
			t.Error(err)
		}
	}
	eventually(t, "everybody has left", func() bool { return s.admission.subscribers.Taken() == 0 })
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// A publisher whose token has expired publishes nothing more, though its request goes on. Nor does it end the topic.
func TestPublishStreamEndsWithItsToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, last := range []int{2, 4} {
			r := newTestRelay(t, Config{Access: access.Config{Secret: testSecret, Publishers: publishers("static")}})
			token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, access.Claims{
				RegisteredClaims: jwt.RegisteredClaims{ExpiresAt: jwt.NewNumericDate(time.Now().Add(time.Minute))},
				Freshet:          access.Rights{Publish: []string{"t"}},
			}).SignedString([]byte(testSecret))
			if err != nil {
				t.Fatal(err)
			}
			events := 0
			body := readerFunc(func(p []byte) (int, error) {
				time.Sleep(25 * time.Second)
				if events++; events > last {
					return 0, io.EOF
				}
				return copy(p, "data: x\n\n"), nil
			})
			req := httptest.NewRequest("POST", "/events/t?end=true", body)
			req.Header.Set("Authorization", "Bearer "+token)
			req.Header.Set("Content-Type", "text/event-stream")
			w := httptest.NewRecorder()
			r.Handler().ServeHTTP(w, req)
			var p Problem
			if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil || w.Code != http.StatusUnauthorized || p.Count != 2 {
				t.Errorf("%d events: %d %s", last, w.Code, w.Body)
			}
			publishNumbers(t, r, "t", 1, 1) // the topic has not ended
		}
	})
}

// BenchmarkLogin compares what a login costs with doing without, in one run.
func BenchmarkLogin(b *testing.B) {
	r := serveRelay(b, Config{Access: access.Config{Secret: testSecret, Public: []string{"news"}}, Limits: Limits{AddressShare: 1}})
	ratio := func(b *testing.B, without, with func()) {
		var spent [2][]time.Duration
		for i := 0; b.Loop(); i++ {
			for k := range 2 {
				which := (i + k) % 2 // in turn, so that what else the machine does meets both alike
				began := time.Now()
				if which == 0 {
					without()
				} else {
					with()
				}
				spent[which] = append(spent[which], time.Since(began))
			}
		}
		median := func(all []time.Duration) float64 {
			slices.Sort(all)
			return float64(all[len(all)/2])
		}
		b.ReportMetric(median(spent[1])/median(spent[0]), "x-without")
	}

	b.Run("an event", func(b *testing.B) {
		v, _ := r.access.Decide(access.Request{Action: access.Read, Topic: "t", Credentials: r.access.Credentials(requestWith(bearer(b, time.Hour, "t")...), nil)})
		const streams = 1000
		var all [2][]push.Body
		for i := range all {
			for range streams {
				var c topic.Client
				if i == 1 {
					c.Login = v.Grant.Hold()
				}
				s := joinTopicAs(b, r.Relay, "t", topic.Start{}, c)
				pull(s, 1<<10)
				all[i] = append(all[i], s)
			}
		}
		deliver := func(to []push.Body) func() {
			return func() {
				for _, s := range to {
					s.Next(1 << 10)
					s.Next(1 << 10)
				}
			}
		}
		event := sse.Event{Data: []byte("an event")}
		ratio(b, func() {
			mustPublish(b, r.Relay, "t", event)
			deliver(all[0])()
		}, func() {
			mustPublish(b, r.Relay, "t", event)
			deliver(all[1])()
		})
		for _, s := range append(all[0], all[1]...) {
			s.Close(nil)
		}
	})

	b.Run("a connect", func(b *testing.B) {
		p := r.protocols(b)[2]
		connect := func(topic string, header []string) func() {
			return func() {
				for range 10 {
					p.subscribe(b, "/events/"+topic, header...).Cut()
				}
			}
		}
		ratio(b, connect("news", nil), connect("t", bearer(b, time.Hour, "t")))
	})
}

func requestWith(header ...string) *http.Request {
	req := httptest.NewRequest("GET", "/events/t", nil)
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	return req
}

// Streams whose token is revoked end at once, over every protocol, and others go on.
func TestRevokeEndsStreams(t *testing.T) {
	r := serveRelay(t, Config{Access: access.Config{Secret: testSecret}})
	for i, p := range r.protocols(t) {
		t.Run(p.name, func(t *testing.T) {
			token := func(subject string) []string {
				text, err := jwt.NewWithClaims(jwt.SigningMethodHS256, access.Claims{
					RegisteredClaims: jwt.RegisteredClaims{Subject: subject, IssuedAt: jwt.NewNumericDate(time.Now()), ExpiresAt: jwt.NewNumericDate(time.Now().Add(time.Hour))},
					Freshet:          access.Rights{Read: []string{"t"}},
				}).SignedString([]byte(testSecret))
				if err != nil {
					t.Fatal(err)
				}
				return []string{"Authorization", "Bearer " + text}
			}
			subject := fmt.Sprint("ada", i)
			gone, stays := p.subscribe(t, "/events/t", token(subject)...), p.subscribe(t, "/events/t", token("bob")...)
			if err := r.Revoke(access.Revocation{Subject: subject, Until: time.Now().Add(time.Hour)}); err != nil {
				t.Fatal(err)
			}
			gone.WantEnd()
			publishNumbers(t, r.Relay, "t", i, i)
			stays.WantNumbers(i, i)
			stays.Cut()
		})
	}
}

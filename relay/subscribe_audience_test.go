package relay

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/google/go-cmp/cmp"

	"freshet/relay/access"
)

const audiencePath = "/events/freshet/audience"

// audienceNews returns the data of the events that a reader has got since the last time, and the types of control events.
func audienceNews(s *sink) (news []string) {
	synctest.Wait()
	for _, e := range decode([]byte(s.take())) {
		if news = append(news, string(e.Data)); e.Control() {
			news[len(news)-1] = e.Type
		}
	}
	return news
}

// A publisher is told who comes and goes, and sees that the relay is alive meanwhile. When the relay drains it is sent away.
func TestAudienceStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestRelay(t, Config{Access: access.Config{Publishers: publishers("secret")}})
		ctx, stop := context.WithCancel(t.Context())
		over := make(chan error, 1)
		go func() { over <- r.Run(ctx) }()
		s, cancel, done := follow(r, audiencePath, "Authorization", "Bearer secret")
		defer cancel()
		expect := func(after time.Duration, want ...string) {
			t.Helper()
			time.Sleep(after)
			if d := cmp.Diff(want, audienceNews(s)); d != "" {
				t.Fatalf("after %v (-want +got):\n%s", after, d)
			}
		}
		expect(0, "freshet.open")
		_, leave, _ := follow(r, "/events/scores")
		_, leaveToo, _ := follow(r, "/events/scores?every=10s")
		expect(2*time.Second, `{"topic":"scores","subscribers":2}`)
		leave()
		expect(2*time.Second, `{"topic":"scores","subscribers":1}`)
		leaveToo()
		expect(9 * time.Second)
		expect(3*time.Second, `{"topic":"scores","subscribers":0}`)
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := s.take(); got != strings.Repeat(":\n", 4) {
			t.Errorf("got %q in a minute of silence", got)
		}
		stop()
		<-done
		if got := s.take(); !strings.HasPrefix(got, "retry: ") || strings.HasSuffix(got, "\n\n") {
			t.Errorf("got %q when the relay drained", got)
		}
		if err := <-over; err != nil {
			t.Error(err)
		}
		if n, m := r.admission.subscribers.Taken(), r.admission.publishes.Taken(); n+m != 0 {
			t.Errorf("%d subscribers and %d publish requests are left", n, m)
		}
	})
}

// The stream ends with the login, after it has said so, and when the token is revoked.
func TestAudienceEndsWithTheLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestRelay(t, Config{Access: access.Config{Publishers: publishers("secret"), Secret: testSecret}})
		token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, access.Claims{
			RegisteredClaims: jwt.RegisteredClaims{ExpiresAt: jwt.NewNumericDate(time.Now().Add(time.Minute))},
			Freshet:          access.Rights{Publish: []string{"*"}},
		}).SignedString([]byte(testSecret))
		if err != nil {
			t.Fatal(err)
		}
		s, cancel, done := follow(r, audiencePath, "Authorization", "Bearer "+token)
		defer cancel()
		time.Sleep(29 * time.Second)
		if d := cmp.Diff([]string{"freshet.open"}, audienceNews(s)); d != "" {
			t.Errorf("at first:\n%s", d)
		}
		time.Sleep(2 * time.Second)
		if d := cmp.Diff([]string{"freshet.auth"}, audienceNews(s)); d != "" {
			t.Errorf("half a minute before the end:\n%s", d)
		}
		time.Sleep(28 * time.Second)
		synctest.Wait()
		select {
		case <-done:
			t.Error("the stream ended before the login")
		default:
		}
		time.Sleep(2 * time.Second)
		<-done

		_, cancel, done = follow(r, audiencePath, "Authorization", "Bearer secret")
		defer cancel()
		synctest.Wait()
		if err := r.Revoke(access.Revocation{Token: access.TokenID("secret"), Until: time.Now().Add(time.Hour)}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		<-done
	})
}

// With -dev anybody on this machine sees everything, but not the pages of others. How many readers there are is bounded.
func TestAudienceIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestRelay(t, Config{Limits: Limits{Publishes: 1}})
		if w := ask(r, "HEAD", audiencePath, ""); w.Code != 200 {
			t.Errorf("%d %s", w.Code, w.Body)
		}
		r.admission.publish()
		if w := ask(r, "GET", audiencePath, ""); w.Code != 503 || !strings.Contains(w.Body.String(), `"limit":"limits.publishes"`) {
			t.Errorf("%d %s", w.Code, w.Body)
		}
		if w := ask(r, "GET", audiencePath, "", "Accept", "text/event-stream"); w.Code != 200 || !strings.HasPrefix(w.Body.String(), "retry: ") {
			t.Errorf("%d %s", w.Code, w.Body)
		}
		r.admission.published()
		for target, header := range map[string][]string{
			"http://evil.example" + audiencePath: nil, // a name that was rebound to this machine
			"http://localhost" + audiencePath:    {"Origin", "http://evil.example", "Sec-Fetch-Site", "cross-site"},
			"http://127.0.0.1" + audiencePath:    {"Origin", "http://evil.example"}, // an old browser
		} {
			s, cancel, done := follow(r, target, header...)
			synctest.Wait()
			if got := s.take(); !strings.Contains(got, `"status":403`) {
				t.Errorf("a page of another site got %q from %s", got, target)
			}
			cancel()
			<-done
		}
		if n := r.admission.subscribers.Taken(); n != 0 {
			t.Errorf("%d subscribers are left", n)
		}
	})
}

package relay

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"freshet/relay/access"
	"freshet/relay/audience"
)

const keysSecret = "a secret that is long enough for HS256"

func bearerWith(t *testing.T, rights string) []string {
	claims := jwt.MapClaims{"exp": time.Now().Add(time.Hour).Unix(), "freshet": json.RawMessage(rights)}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(keysSecret))
	if err != nil {
		t.Fatal(err)
	}
	return []string{"Authorization", "Bearer " + token}
}

// withKeyReader runs a relay. watch begins to read by_key=quotes, and returns a function that checks the news.
func withKeyReader(t *testing.T, test func(t *testing.T, r *Relay, watch func() func(time.Duration, ...string))) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestRelay(t, Config{Access: access.Config{Secret: keysSecret, Publishers: publishers("secret")}})
		ctx, stop := context.WithCancel(t.Context())
		over := make(chan error, 1)
		go func() { over <- r.Run(ctx) }()
		test(t, r, func() func(time.Duration, ...string) {
			s, _, _ := follow(r, audiencePath+"?control=off&by_key=quotes", "Authorization", "Bearer secret")
			return func(after time.Duration, want ...string) {
				t.Helper()
				time.Sleep(after)
				var got []string
				for _, data := range audienceNews(s) {
					var e audienceEvent
					if json.Unmarshal([]byte(data), &e) == nil && e.Topic == "quotes" {
						got = append(got, fmt.Sprint(e.Key, "=", e.Subscribers))
					}
				}
				slices.Sort(got)
				if !slices.Equal(got, want) {
					t.Fatalf("after %v: got %q, want %q", after, got, want)
				}
			}
		})
		stop()
		<-over
	})
}

func TestByKeyCountsWhatIsNamedAndMayBeRead(t *testing.T) {
	withKeyReader(t, func(t *testing.T, r *Relay, watch func() func(time.Duration, ...string)) {
		all := bearerWith(t, `{"read":["*"]}`)
		some := bearerWith(t, `{"grants":[{"topics":["quotes"],"keys":["A","B","fx/*"]}]}`)
		_, leaveEarly, _ := follow(r, "/events/quotes?keys=A,OLD", all...)
		synctest.Wait()
		if r.interest.Generation() != 0 {
			t.Error("keys are counted without a reader")
		}
		expect := watch()
		expect(200*time.Millisecond, "A=1", "OLD=1")

		follow(r, "/events/quotes", all...)
		follow(r, "/events/quotes", some...)
		follow(r, "/events/quotes?keys=*", some...)
		follow(r, "/events/other?keys=X", all...)
		expect(2 * time.Second)
		follow(r, "/events/quotes?keys=A,SECRET,fx/1,fx/*", some...)
		expect(200*time.Millisecond, "A=2", "fx/1=1")
		follow(r, "/events?topic=other&topic=quotes&keys=M", all...)
		expect(200*time.Millisecond, "M=1")

		ask(r, http.MethodGet, "/events/quotes?keys=PAGE&format=json", "", all...)
		leaveEarly()
		expect(2*time.Second, "A=1", "PAGE=1")
		expect(27 * time.Second)
		expect(3*time.Second, "OLD=0", "PAGE=0")
	})
}

func TestByKeyRefusals(t *testing.T) {
	withKeyReader(t, func(t *testing.T, r *Relay, _ func() func(time.Duration, ...string)) {
		other := bearerWith(t, `{"publish":["other"]}`)
		for query, want := range map[string]int{"quotes": 403, "": 400, "a//b": 400, "freshet/audience": 400, "a&by_key=b": 400} {
			if got := ask(r, http.MethodGet, audiencePath+"?by_key="+query, "", other...); got.Code != want {
				t.Errorf("by_key=%s: got %d %s, want %d", query, got.Code, got.Body, want)
			}
		}
	})
}

const reportPath = "/events/freshet/mirror?format=mirror.v1"

func TestOnlyMirrorsThatMayReadATopicCount(t *testing.T) {
	withKeyReader(t, func(t *testing.T, r *Relay, watch func() func(time.Duration, ...string)) {
		expect := watch()
		expect(time.Second)
		report := func(key string, header ...string) string {
			const form = `{"mirror":%q,"answers":{%q:{"next":"1","counts":[{"k":%[1]q,"n":7}]}}}`
			return ask(r, http.MethodPost, reportPath, fmt.Sprintf(form, key, r.keyScope("quotes").ID()), header...).Body.String()
		}
		limited := bearerWith(t, `{"grants":[{"topics":["quotes"],"keys":["A"]}]}`)
		if got := report("ANONYMOUS") + report("A", limited...); got != "{}\n{}\n" {
			t.Errorf("strangers learn %s", got)
		}
		var questions audience.MirrorQuestions
		if got := report("B", bearerWith(t, `{"read":["quotes"]}`)...); json.Unmarshal([]byte(got), &questions) != nil || len(questions) != 1 {
			t.Errorf("a mirror gets %s", got)
		}
		expect(200*time.Millisecond, "B=7")
		expect(35 * time.Second)
		expect(3*time.Second, "B=0")

		if got := ask(r, http.MethodPost, reportPath, strings.Repeat(" ", 1<<20)+"{}").Code; got != http.StatusRequestEntityTooLarge {
			t.Errorf("a large report gets %d", got)
		}
		if got := ask(r, http.MethodPost, reportPath, "[").Code; got != http.StatusBadRequest {
			t.Errorf("a broken report gets %d", got)
		}
	})
}

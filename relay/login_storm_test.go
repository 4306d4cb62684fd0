package relay

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"freshet/relay/access"
)

// A loginStorm is a crowd of pages that arrive within two seconds, each with a session and five private topics.
type loginStorm struct {
	pages, addresses int
	rate             int    // of the application's answers, per second
	caching          string // their Cache-Control
}

func TestLoginStorm(t *testing.T) {
	t.Run("uncached", loginStorm{600, 600, 60, "no-cache"}.play)
	t.Run("cached for ten seconds", loginStorm{600, 600, 60, ""}.play)
	t.Run("behind twenty addresses", loginStorm{600, 20, 60, "no-cache"}.play)
	t.Run("behind one address", loginStorm{600, 1, 60, "no-cache"}.play)
}

func TestLargeLoginStorm(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	t.Run("fast application", loginStorm{6000, 6000, 600, "no-cache"}.play)
	t.Run("slow application", loginStorm{6000, 6000, 60, "no-cache"}.play) // it lasts until rechecks begin
}

// play wants nine tenths of the pages to get in at 0.8 of the application's rate. The last ones are between two attempts.
func (s loginStorm) play(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var answers atomic.Int64
		app := roundTripper(func(req *http.Request) (*http.Response, error) {
			time.Sleep(access.DefaultQuestions * time.Second / time.Duration(s.rate))
			answers.Add(1)
			return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Cache-Control": {s.caching}}, Body: http.NoBody}, nil
		})
		r := newTestRelay(t, Config{Access: access.Config{Ask: "http://app.example/", Transport: app}, Heartbeat: time.Hour})
		ctx, leave := context.WithCancel(t.Context())
		var live atomic.Int64
		var pages sync.WaitGroup
		for page := range s.pages {
			pages.Go(func() { s.logIn(ctx, r, page, &live) })
		}
		wanted := int64(s.pages * 9 / 10)
		ideal := time.Duration(5*wanted) * time.Second / time.Duration(s.rate)
		began := time.Now()
		for live.Load() < wanted && time.Since(began) < ideal*10/8 {
			time.Sleep(250 * time.Millisecond)
		}
		t.Logf("%d pages are live after %v and %d answers; ideal: %v", live.Load(), time.Since(began), answers.Load(), ideal)
		if live.Load() < wanted {
			t.Errorf("want %d", wanted)
		}
		for live.Load() < int64(s.pages) && time.Since(began) < 2*ideal {
			time.Sleep(time.Second)
		}
		if n := live.Load(); n != int64(s.pages) {
			t.Errorf("in the end, %d of %d pages are live", n, s.pages)
		}
		leave()
		pages.Wait()
		time.Sleep(2 * time.Minute) // for the last rechecks
	})
}

// logIn retries as freshet.js does: it gives up its first attempt early, and then obeys Retry-After.
func (s loginStorm) logIn(ctx context.Context, r *Relay, page int, live *atomic.Int64) {
	random := rand.New(rand.NewPCG(uint64(page), 0))
	address := page % s.addresses
	target := fmt.Sprintf("/events?topic=a%[1]d&topic=b%[1]d&topic=c%[1]d&topic=d%[1]d&topic=e%[1]d", page)
	patience, pause := 9*time.Second, time.Duration(0)
	for ctx.Err() == nil {
		time.Sleep(pause + time.Duration(random.Int64N(int64(2*time.Second))))
		attempt, giveUp := context.WithCancel(ctx)
		req := httptest.NewRequestWithContext(attempt, "GET", target, nil)
		req.RemoteAddr = fmt.Sprintf("198.18.%d.%d:1", address>>8, address&255)
		req.Header.Set("Cookie", fmt.Sprint("session=", page))
		w := &loginAttempt{sink: newSink(), timeout: time.AfterFunc(patience, giveUp), live: live}
		r.Handler().ServeHTTP(w, req)
		w.timeout.Stop()
		giveUp()
		if w.isLive {
			live.Add(-1)
		}
		seconds, _ := strconv.Atoi(w.Header().Get("Retry-After"))
		patience, pause = time.Minute, time.Duration(seconds)*time.Second
	}
}

type loginAttempt struct {
	*sink
	timeout *time.Timer
	live    *atomic.Int64
	isLive  bool
}

func (a *loginAttempt) Write(p []byte) (int, error) {
	if strings.HasPrefix(a.Header().Get("Content-Type"), "text/event-stream") && a.timeout.Stop() {
		a.isLive = true
		a.live.Add(1)
	}
	return len(p), nil
}

func TestNoticesOfOneExpiryAreSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const crowd = 600
		r := newTestRelay(t, Config{Access: access.Config{Secret: testSecret}, Heartbeat: time.Hour})
		header := bearer(t, time.Minute, "*")
		var streams []*sink
		for range crowd {
			s, cancel, _ := follow(r, "/events?topic=a&topic=b", header...)
			defer cancel()
			streams = append(streams, s)
		}
		notice := regexp.MustCompile(`"reason":"expires","in":(\d+)`)
		time.Sleep(time.Second / 2)
		for left := 59; left >= 30; left-- {
			time.Sleep(time.Second)
			synctest.Wait()
			before := len(streams)
			streams = slices.DeleteFunc(streams, func(s *sink) bool {
				found := notice.FindStringSubmatch(s.take())
				if found != nil && (left > 36 || found[1] != strconv.Itoa(left)) {
					t.Fatalf("got %s with %d s left", found[0], left)
				}
				return found != nil
			})
			if told := before - len(streams); told > crowd/3 {
				t.Errorf("%d of %d streams were told in one second", told, crowd)
			}
		}
		if len(streams) > 0 {
			t.Errorf("%d streams were not told", len(streams))
		}
	})
}

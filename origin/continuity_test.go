package origin

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// OpenWith answers with a stream that has a header.
func (s *puppetStream) OpenWith(name, value string) *puppetStream {
	header := http.Header{"Content-Type": {"text/event-stream"}}
	header.Set(name, value)
	s.answer <- &http.Response{StatusCode: 200, Header: header, Body: s.r}
	return s
}

// Each row is one connection, a cut, and another connection.
func TestWhatIDsSayAfterAReconnect(t *testing.T) {
	events := func(ids ...int) (text string) {
		for _, id := range ids {
			text += fmt.Sprintf("id: %d\ndata: x\n\n", id)
		}
		return text
	}
	counting := events(1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17)
	const other, ping = "id: %d\ndata: other\n\n", "id: %d\nevent: ping\ndata: .\n\n"
	for name, c := range map[string]struct {
		before string
		after  []string // two seconds apart
		gaps   int
	}{
		"the next id":                    {counting, []string{events(18)}, 0},
		"a skip":                         {counting, []string{events(19)}, 1},
		"a skip behind repeats":          {counting, []string{events(16, 17, 19)}, 1},
		"a skip behind a greeting":       {counting, []string{"data: hello\n\n", events(19)}, 1},
		"a skip in a bare id":            {counting, []string{"id: 25\n\n"}, 1},
		"a skip that the origin reports": {counting, []string{"event: freshet.gap\ndata: {}\n\n" + events(19)}, 1},
		"a skipped type has the next id": {counting, []string{fmt.Sprintf(ping, 18) + events(19)}, 0},
		"ids have skipped before":        {"id: 0\ndata: x\n\n" + events(100, 101) + counting, []string{events(19)}, 0},
		"ids have skipped since":         {counting + events(19, 20), []string{events(22)}, 0},
		"bare ids have taken numbers":    {counting + "id: 18\n\n", []string{"id: 19\n\n" + events(20)}, 0},
		"a fall back":                    {events(5, 9), []string{fmt.Sprintf(other, 5)}, 1},
		"a fall back behind a repeat":    {events(1, 2, 3), []string{events(1) + fmt.Sprintf(other, 2)}, 1},
		"a fall back in heartbeats":      {events(5, 9), []string{fmt.Sprintf(ping, 1), fmt.Sprintf(ping, 2)}, 1},
		"a replay has heartbeats":        {events(5, 9), []string{fmt.Sprintf(ping, 3) + fmt.Sprintf(ping, 4) + events(5, 9, 12)}, 0},
		"a slow replay":                  {events(5, 7, 9), []string{events(5), events(7), events(9, 12)}, 0},
		"ids have no order":              {events(9, 5, 7), []string{events(2)}, 0},
		"a greeting has the cursor":      {counting, []string{fmt.Sprintf(other, 17) + events(18)}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			story(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
				o.WantRequest("").Open().Send(c.before).Cut()
				r := (<-o.requests).Open()
				for _, text := range c.after {
					r.Send(text)
					time.Sleep(2 * time.Second)
				}
				time.Sleep(gapInterval)
				synctest.Wait()
				l.mu.Lock()
				defer l.mu.Unlock()
				if got := strings.Count(strings.Join(l.lines, "\n"), "GAP"); got != c.gaps {
					t.Errorf("%d gaps, want %d: %q", got, c.gaps, l.lines)
				}
			}, func(s *Source) { s.Skip = []string{"ping"} })
		})
	}
}

func TestOriginSaysWhereItResumed(t *testing.T) {
	for _, header := range []string{"Last-Event-ID", "Mercure-Last-Event-ID"} {
		story(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
			o.WantRequest("").OpenWith(header, "earliest").Event("a", "x").Cut()
			o.WantRequest("a").OpenWith(header, "a").Event("b", "x").Cut()
			o.WantRequest("b").OpenWith(header, "earliest").Send(":\n").Send("event: freshet.gap\ndata:\n\n").Event("f", "x")
			l.Want(t, "t a x", "t b x", "t GAP", "t f x")
		})
	}
}

var refusals = map[string]func(*puppetStream){
	"404":              func(r *puppetStream) { r.Status(404) },
	"410":              func(r *puppetStream) { r.Status(410) },
	"400":              func(r *puppetStream) { r.Status(400) },
	"412":              func(r *puppetStream) { r.Status(412) },
	"416":              func(r *puppetStream) { r.Status(416) },
	"422":              func(r *puppetStream) { r.Status(422) },
	"an empty stream":  func(r *puppetStream) { r.Open().End() },
	"an empty nothing": func(r *puppetStream) { r.Status(200) },
}

func TestRefusedIDIsGivenUp(t *testing.T) {
	for name, refuse := range refusals {
		t.Run(name, func(t *testing.T) {
			story(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
				o.WantRequest("").Open().Event("1", "a").Cut()
				for range 3 {
					refuse(o.WantRequest("1"))
				}
				o.WantRequest("").Open().Event("8", "probed")
				refuse(o.WantRequest("1"))
				o.WantRequest("").Open().Event("9", "b").Cut()
				o.WantRequest("9")
				l.Want(t, "t 1 a", "t GAP", "t 9 b")
			})
		})
	}
}

// A probe would be a request without the id.
func TestOtherStatusesRefuseNoID(t *testing.T) {
	for _, status := range []int{401, 403, 409, 429, 500, 503} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			story(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
				o.WantRequest("").Open().Event("1", "a").Cut()
				for range 10 {
					o.WantRequest("1").Status(status)
				}
				o.WantRequest("1").Open().Event("2", "b")
				l.Want(t, "t 1 a", "t 2 b")
			})
		})
	}
}

func TestIDOutlastsWhatOnlyLooksLikeARefusal(t *testing.T) {
	for name, probed := range map[string]func(*puppetOrigin){
		"a proxy refuses all": func(o *puppetOrigin) { o.WantRequest("").Status(404) },
		"the probe ends":      func(o *puppetOrigin) { o.WantRequest("").Open().Event("1", "a").End() },
		"the probe gets 204":  func(o *puppetOrigin) { o.WantRequest("").Status(204) },
		"the deployment ends": func(o *puppetOrigin) { o.WantRequest("").Open().Event("3", "c") },
		"another failure follows": func(o *puppetOrigin) {
			o.WantRequest("").Open()
			o.WantRequest("1").Status(503)
			o.WantRequest("1").Status(404)
		},
	} {
		t.Run(name, func(t *testing.T) {
			story(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
				o.WantRequest("").Open().Event("1", "a").Cut()
				for range 3 {
					o.WantRequest("1").Status(404)
				}
				probed(o)
				o.WantRequest("1").Open().Event("2", "b")
				l.Want(t, "t 1 a", "t 2 b")
			})
		})
	}
	for name, answer := range map[string]func(*puppetStream){
		"retry":       func(r *puppetStream) { r.Open().Send("retry: 500\n\n").End() },
		"Retry-After": func(r *puppetStream) { r.OpenWith("Retry-After", "1").End() },
		"a long poll": func(r *puppetStream) { time.Sleep(2 * time.Second); r.Open().End() },
	} {
		t.Run(name, func(t *testing.T) {
			story(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
				o.WantRequest("").Open().Event("1", "a").Cut()
				for range 10 {
					answer(o.WantRequest("1"))
				}
				l.Want(t, "t 1 a")
			})
		})
	}
}

// A 410 for an old id must not be taken for the origin's word on the topic.
func TestTemplateGivesUpARefusedIDWhileViewersWait(t *testing.T) {
	followStory(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
		began, f := time.Now(), follow(t, s, "a", "7")
		o.WantRequest("7").Status(410)
		o.WantRequest("").Open()
		o.WantRequest("7").Status(410)
		o.WantRequest("").Open().Event("90", "x")
		l.Want(t, "a GAP", "a 90 x")
		if took := time.Since(began); f.opened != 1 || took > 2*time.Second {
			t.Errorf("opened %d times, after %v", f.opened, took)
		}
		f.Leave()
	})
}

func TestRepeatedGapsAreBoundedAndNotLost(t *testing.T) {
	const gap = "event: freshet.gap\ndata:\n\n"
	story(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
		r := o.WantRequest("").Open().Event("1", "a")
		for range 100 {
			r.Send(gap)
		}
		l.Want(t, "t 1 a", "t GAP")
		time.Sleep(gapInterval)
		l.Want(t, "t GAP")
		r.Send(gap).Event("2", "b")
		l.Want(t, "t GAP", "t 2 b")
		time.Sleep(2 * gapInterval)
		l.Want(t)
		r.Send(gap).Send(gap).Cut()
		l.Want(t, "t GAP", "t GAP")
	})
}

func TestCleanEndReconnectsAtOnce(t *testing.T) {
	for name, c := range map[string]struct {
		retry    time.Duration
		text     string
		lasts    time.Duration
		end      func(*puppetStream)
		isPrompt bool
	}{
		"a clean end":      {0, ":\n", 10 * time.Second, (*puppetStream).End, true},
		"a short stream":   {0, ":\n", 9 * time.Second, (*puppetStream).End, false},
		"a cut":            {0, ":\n", 10 * time.Second, (*puppetStream).Cut, false},
		"retry is set":     {2 * time.Second, ":\n", 10 * time.Second, (*puppetStream).End, false},
		"the origin's own": {0, "retry: 2000\n", 10 * time.Second, (*puppetStream).End, false},
	} {
		t.Run(name, func(t *testing.T) {
			story(t, func(t *testing.T, o *puppetOrigin, _ *ledger, _ *Source) {
				r := o.WantRequest("").Open().Send(c.text)
				time.Sleep(c.lasts)
				c.end(r)
				synctest.Wait()
				if isPrompt := len(o.requests) > 0; isPrompt != c.isPrompt {
					t.Errorf("reconnected at once: %v", isPrompt)
				}
			}, func(s *Source) { s.Retry = c.retry })
		})
	}
}

func TestStreamAsksForGzipOnlyIfItMust(t *testing.T) {
	want := func(o *puppetOrigin, coding string) *puppetStream {
		o.t.Helper()
		r := o.WantRequest("")
		if got := r.request.Header.Get("Accept-Encoding"); got != coding {
			o.t.Errorf("Accept-Encoding is %q, want %q", got, coding)
		}
		return r
	}
	for configured, sent := range map[string]string{"": "identity", "br": "identity", "gzip;q=0": "identity", "br, GZIP;q=0.5": "gzip"} {
		story(t, func(_ *testing.T, o *puppetOrigin, _ *ledger, _ *Source) { want(o, sent) },
			func(s *Source) { s.Header = http.Header{"Accept-Encoding": {configured}} })
	}
	story(t, func(_ *testing.T, o *puppetOrigin, _ *ledger, _ *Source) {
		want(o, "identity").Status(503)
		want(o, "identity").reply(403, "text/plain", io.NopCloser(strings.NewReader("this API needs gzip")))
		want(o, "gzip").Open().Cut()
		want(o, "identity").Status(406)
		want(o, "gzip").Open().Cut()
		want(o, "gzip").Status(502)
		want(o, "identity")
	})
}

package main

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"freshet/cmd/freshet/internal/relayclock"
	"freshet/origin/sse"
)

// A pulsePuppet plays a relay whose clock is an hour ahead, and notes what tail says.
type pulsePuppet struct {
	pulseWatch
	began time.Time
	heard []string
}

func newPulsePuppet(t *testing.T, segment time.Duration) *pulsePuppet {
	p := &pulsePuppet{began: time.Now()}
	p.clock.Segment = segment
	p.say = func(text string) { p.heard = append(p.heard, fmt.Sprintf("+%v %.24s", time.Since(p.began), text)) }
	t.Cleanup(p.stop)
	return p
}

func (p *pulsePuppet) timeOf(age time.Duration) int64 {
	return time.Now().Add(time.Hour - age).UnixMilli()
}

func (p *pulsePuppet) data(age time.Duration, more string) []byte {
	return fmt.Appendf(nil, `{"time":%d,"interval":3000%s}`, p.timeOf(age), more)
}

func (p *pulsePuppet) connect(data []byte, header http.Header) {
	p.request()
	p.open(data, header)
}

func (p *pulsePuppet) commentOf(age time.Duration) string {
	return ":" + strconv.FormatInt(p.timeOf(age), 36) + "\n"
}

func (p *pulsePuppet) want(t *testing.T, lines ...string) {
	t.Helper()
	synctest.Wait()
	if diff := cmp.Diff(lines, p.heard); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestTailSaysWhenItIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPulsePuppet(t, 0)
		p.connect(p.data(0, ""), nil)
		p.pulse(p.data(0, ""))
		time.Sleep(3 * time.Second)
		p.scan([]byte("data: :aaaaaaaa\n\n:"))
		p.scan([]byte(strconv.FormatInt(p.timeOf(0), 36) + "\n"))
		time.Sleep(10 * time.Second)
		p.pulse(p.data(7*time.Second, "")) // it has waited in a buffer
		time.Sleep(time.Second)
		p.pulse(p.data(0, `,"behind":["a"]`))
		time.Sleep(time.Second)
		p.pulse(p.data(0, ""))
		p.want(t, "+8s behind: no recent pulse ", "+14s behind: the relay may la", "+15s no longer behind")
	})
}

func TestTailTakesNoOtherCommentForAPulse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPulsePuppet(t, 0)
		p.connect(p.data(0, ""), nil)
		p.pulse(p.data(0, ""))
		for range 3 {
			time.Sleep(2 * time.Second)
			p.scan([]byte(":keepalive\n:continue\n:keepopen\n:keepopen\n:-0000001\n: 1234567\n:\n"))
			p.scan([]byte(strings.ToUpper(p.commentOf(0))))
		}
		p.connect(p.data(0, ""), nil)
		p.scan([]byte(p.commentOf(0))) // this response has no pulse yet that it could repeat
		time.Sleep(time.Second)
		p.pulse(p.data(0, ""))
		p.want(t, "+5s behind: no recent pulse ", "+7s no longer behind")
	})
}

func TestTailFollowsALeapOfTheRelaysClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPulsePuppet(t, 0)
		p.connect(p.data(0, ""), nil)
		p.pulse(p.data(0, ""))
		for range 4 {
			time.Sleep(3 * time.Second)
			p.scan([]byte(p.commentOf(-100 * time.Hour)))
		}
		p.want(t, "+5s behind: no recent pulse ", "+6s no longer behind")
	})
}

func TestTailReadsPulsesInTheOrderOfTheStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPulsePuppet(t, 0)
		first := p.data(time.Second, "")
		body := fmt.Sprintf("event: freshet.open\ndata: %s\n\nevent: freshet.pulse\ndata: %[1]s\n\n%s", first, p.commentOf(0))
		relay := &puppetRelay{t: t, start: time.Now(), steps: []step{{body: body}}}
		s := newSubscription(&http.Client{Transport: relay}, "http://relay.test/events/a")
		s.pulses = &p.pulseWatch
		s.event = func(sse.Event) error { return nil }
		_ = s.connect(t.Context()) // the stream ends
		if got, want := p.pulseTime.UnixMilli(), p.timeOf(0); got != want {
			t.Errorf("the last pulse has the time %d, want the comment's, %d", got, want)
		}
	})
}

func TestTailGetsPastACacheWhoseClockIsAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPulsePuppet(t, time.Second)
		s := newSubscription(nil, "http://relay.test/events/a")
		s.pulses, s.segments = &p.pulseWatch, new(segmentChain)
		var unique []int
		for i := range 40 {
			if s.request(t.Context()).URL.Query().Has("fresh") {
				unique = append(unique, i)
			}
			date := time.UnixMilli(p.timeOf(-8 * time.Second)).UTC().Format(http.TimeFormat)
			p.connect(p.data(0, ""), http.Header{"Age": {"0"}, "Date": {date}})
			p.pulse(p.data(0, ""))
			time.Sleep(time.Second)
		}
		p.want(t)
		if diff := cmp.Diff([]int{1}, unique); diff != "" {
			t.Errorf("segments with a URL of their own (-want +got):\n%s", diff)
		}
	})
}

func TestTailCountsTheAgeOfASegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPulsePuppet(t, time.Second)
		p.connect(p.data(20*time.Second, ""), http.Header{"Age": {"20"}})
		for range 7 {
			p.pulse(p.data(20*time.Second, ""))
			time.Sleep(time.Second)
		}
		p.want(t, "+6s behind: no recent pulse ")
	})
}

func TestTailReplacesALateConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPulsePuppet(t, 0)
		p.connect(p.data(0, ""), nil)
		p.pulse(p.data(time.Minute, "")) // the relay's clock was set back
		for p.checkLate() == nil && time.Since(p.began) < time.Minute {
			time.Sleep(3 * time.Second)
			p.pulse(p.data(time.Minute, ""))
		}
		if waited := time.Since(p.began); waited != relayclock.LatePatience {
			t.Errorf("it waited for %v", waited)
		}
		p.connect(p.data(time.Minute, ""), nil)
		p.pulse(p.data(time.Minute, ""))
		p.want(t, "+5s behind: no recent pulse ", "+30s no longer behind")
		if errors.Is(p.checkLate(), errPulsesAreLate) {
			t.Error("the new connection is late too")
		}
	})
}

func TestTailIsQuietWithoutPulses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPulsePuppet(t, 0)
		p.connect(nil, nil)
		p.scan([]byte(":00000000\n"))
		time.Sleep(time.Minute)
		p.want(t)

		p.connect(p.data(0, ""), nil)
		p.pulse(p.data(0, `,"behind":["a"]`))
		p.connect(nil, nil)
		time.Sleep(time.Minute)
		p.want(t, "+1m0s behind: the relay may la", "+1m0s no longer behind")
	})
}

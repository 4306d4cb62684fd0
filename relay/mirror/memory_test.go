package mirror

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/relay/internal/replication"
	"freshet/ringbuf"
)

var largeLimits = ringbuf.Limits{Events: 4096, Bytes: 16 << 20, Keys: 1000}

// fill publishes events of 10 KB, round-robin under so many keys.
func (s *site) fill(topic string, events, keys int) {
	for n := range events {
		s.change("POST", fmt.Sprintf("%s?key=k%d", topic, n%keys), fmt.Sprintf("%010000d", n))
	}
}

// Topics that do not fit lose old events, and are not copied again for each request.
func TestLittleMemoryCopiesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, largeLimits)
		m := newMirror(t, "", []*site{o}, withMemory(1<<20))
		for i := range testPulls {
			o.fill(fmt.Sprint(i), 30, 3)
		}
		for n := range 10 * testPulls {
			target := fmt.Sprint(n%testPulls, "?from=state")
			m.expect(target, "", 200, o.expect(target, "", 200))
			time.Sleep(time.Second)
		}
		if copies := m.metric("freshet_mirror_copies_total"); copies != testPulls {
			t.Errorf("%v copies of %d topics", copies, testPulls)
		}
	})
}

func TestLogLargerThanMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, largeLimits, except("*")) // so that the bytes sent show what was copied
		o.change("POST", "t?key=early", "once")
		first := o.relay.Topics().CompleteLog("t").Head()
		o.fill("t", 300, 3)
		m := newMirror(t, "", []*site{o}, withMemory(1<<20))
		for _, query := range []string{"t?from=state", "t?from=-20"} {
			m.expect(query, "", 200, o.expect(query, "", 200))
		}
		m.expect(fmt.Sprint("t?last_event_id=", first), "", 200, `"gap"`)
		if sent := o.sent.Load(); sent > 1<<20 {
			t.Errorf("the upstream sent %d bytes", sent)
		}

		// An upstream that ignores the headers, as 0.2.0 does, is asked rarely.
		old := &site{t: t, handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			req.Header.Del(replication.BacklogHeader)
			req.Header.Del(replication.StateFirstHeader)
			o.handler.ServeHTTP(w, req)
		})}
		old.restore()
		m = newMirror(t, "", []*site{old}, withMemory(1<<20))
		for range 120 {
			m.expect("t?", "", 503, "limits.memory")
			time.Sleep(time.Second)
		}
		if sent := old.sent.Load(); sent > 30<<20 {
			t.Errorf("the upstream sent %d MiB in two minutes", sent>>20)
		}
	})
}

func TestEvictedStateReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOrigin(t, largeLimits)
		m := newMirror(t, "", []*site{o}, withMemory(1<<20))
		for i := range 6 {
			o.fill(fmt.Sprint(i), 30, 30)
			m.expect(fmt.Sprint(i, "?"), "", 200)
		}
		take := m.watch("0?from=state", "")
		expectParts(t, take(), `"partial":true`)
		time.Sleep(outageNotice + 2*time.Second)
		m.expect("0?from=state", "", 200, o.expect("0?from=state", "", 200))
		time.Sleep(10 * time.Minute)
		if copies := m.metric("freshet_mirror_copies_total"); copies > 8 || strings.Contains(take(), streamOver) {
			t.Errorf("%v copies", copies)
		}
	})
}

package relay

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"freshet/ringbuf"
)

func TestBatchMemoryShare(t *testing.T) {
	r := newTestRelay(t, Config{})
	b, problem := r.openBatch(t.Context(), publisher{client: netip.MustParseAddr("127.0.0.2")})
	if problem != nil {
		t.Fatal(problem)
	}
	const largest = maxBatchBytes + maxBatchFanout + maxBatchEvents*batchEventMemory
	if problem := b.reserve(largest + 8<<20); problem != nil {
		t.Errorf("no room for the largest batch and some small ones: %v", problem)
	}
	for b.reserve(1<<20) == nil {
	}
	postBatch(t, r, 201, `{"topic":"a","data":1}`)
	b.close()
	if left := r.admission.batchShares.bytes; len(left) != 0 {
		t.Errorf("still reserved: %v", left)
	}
}

func TestSocketAckIsBounded(t *testing.T) {
	c := socketClient{relay: newTestRelay(t, Config{})}
	item := `{"topic":"` + strings.Repeat("a", 100) + `","data":1}`
	for n, want := range map[int]string{2: `{"count":2,"results":[{`, 700: `{"count":700}`} {
		receipt, err := c.Publish([]byte("[" + strings.Repeat(item+",", n-1) + item + "]"))
		if got, _ := json.Marshal(receipt); err != nil || !strings.HasPrefix(string(got), want) {
			t.Errorf("got %.80s, %v, want %s", got, err, want)
		}
	}
}

func TestEventSizeFollowsRule(t *testing.T) {
	r := newTestRelay(t, Config{})
	r.config.Topics.Bytes = 8 << 10
	rule := func(match string, bytes int) ringbuf.Rule {
		return ringbuf.Rule{Match: match, Limits: ringbuf.Limits{Events: 16, Bytes: bytes}}
	}
	r.topics.Retain(&ringbuf.Rules{
		List: []ringbuf.Rule{rule("small", 4<<10), rule("large", 1<<20)}, Default: rule("", 8<<10),
	}, 64<<20)
	for _, c := range []struct {
		topic        string
		size, status int
	}{{"small", 5000, 413}, {"other", 5000, 201}, {"other", 9000, 413}, {"large", 9000, 201}} {
		data := strings.Repeat("x", c.size)
		if w := ask(r, "POST", "/events/"+c.topic, data); w.Code != c.status {
			t.Errorf("%v: %d %s", c, w.Code, w.Body)
		}
		postBatch(t, r, c.status, fmt.Sprintf(`{"topic":["large",%q],"data":%q}`, c.topic, data))
	}
}

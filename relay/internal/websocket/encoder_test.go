package websocket

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gobwas/ws"

	"freshet/relay/topic"
	"freshet/ringbuf"
)

func TestEventIsEncodedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := new(Config)
		for _, size := range []int{0, 100, 70_000} { // the three forms of a length
			data := strings.Repeat("x", size)
			it := topic.Item{Topic: "a", Event: ringbuf.Event{Body: []byte("key: k\ndata: \"\ndata: " + data + "\n")}}
			for _, id := range []string{"7", "0.7.9"} {
				it.ID = []byte(id)
				encoder := NewSession(config).Encoder()
				wire := encoder.Append(nil, &it)
				want := `{"topic":"a","id":"` + id + `","key":"k","data":"\"\n` + data + `"}`
				if !bytes.Equal(wire, ws.MustCompileFrame(ws.NewTextFrame([]byte(want)))) {
					t.Errorf("got %.80q, want a frame of %.80q", wire, want)
				}
				if n := testing.AllocsPerRun(5, func() { encoder.Append(wire[:0], &it) }); n > 0 {
					t.Errorf("%v allocations for a cached event", n)
				}
			}
		}
		time.Sleep(2 * cacheLife)
		for i := range config.cache.slots {
			if config.cache.slots[i].Load() != nil {
				t.Fatal("the cache keeps an old event")
			}
		}
	})
}

package websocket

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"freshet/relay/internal/websocket/deflatetest"
	"freshet/relay/topic"
	"freshet/ringbuf"
)

func deflatingConfig() (*Config, *ringbuf.Deflater) {
	d, _ := ringbuf.NewDeflater(ringbuf.Compression{})
	return &Config{Deflate: d.DeflateAfter}, d
}

func newDeflatingEncoder(c *Config, o Offer, keepTopicsApart bool) *deflatingEncoder {
	return NewSession(c).Compress(o, http.Header{}, keepTopicsApart).(*deflatingEncoder)
}

func eventOf(name, id, data string) topic.Item {
	return topic.Item{Topic: name, ID: []byte(id), Event: ringbuf.Event{Body: []byte("data: " + data + "\n")}}
}

// randomText has few or many different bytes, and a length of any magnitude below 1<<bits.
func randomText(r *rand.Rand, bits int) string {
	text, letters := make([]byte, r.IntN(1<<r.IntN(bits+1))), []int{1, 3, 26, 256}[r.IntN(4)]
	for i := range text {
		text[i] = byte('a' + r.IntN(letters))
	}
	return strings.ReplaceAll(string(text), "\n", "\x00")
}

// Viewers with ids and terms of their own share blocks, and each decodes exactly its own messages.
func TestCompressedEventsDecode(t *testing.T) {
	for seed := range uint64(30) {
		r := rand.New(rand.NewPCG(seed, 0))
		config, deflater := deflatingConfig()
		isOverBudget := false
		config.Deflate = func(before, text []byte) []byte {
			if isOverBudget {
				return nil
			}
			return deflater.DeflateAfter(before, text)
		}
		events := make([]topic.Item, 50)
		for i := range events {
			events[i] = eventOf([]string{"a", "a", "a", "other"}[r.IntN(4)], randomText(r, 2), randomText(r, 12))
		}
		events[25] = eventOf("a", "large", randomText(r, 18))
		left, right := r.IntN(1<<r.IntN(10)), r.IntN(1<<r.IntN(10))
		for _, letter := range strings.Split("aaabbc", "") {
			offer := Offer{windowBits: []uint8{0, 0, 0, 8, 10, 15}[r.IntN(6)], serverForgets: r.IntN(8) == 0}
			e := newDeflatingEncoder(config, offer, r.IntN(3) == 0)
			client, lastTopic := deflatetest.Decoder{Window: 1 << cmp.Or(offer.windowBits, maxWindowBits)}, ""
			for i, it := range events {
				it.ID = []byte(strings.Repeat(letter, left) + string(it.ID) + strings.Repeat(letter, right))
				if r.IntN(8) == 0 { // as for the last value of a state
					it.ID = events[i].ID
				}
				isOverBudget = r.IntN(8) == 0
				for r.IntN(5) == 0 {
					e.AppendCompressed(nil, &events[r.IntN(len(events))])
					e.Discard()
				}
				encode := e.AppendCompressed
				if r.IntN(10) == 0 { // the topic is excluded
					encode = e.Append
				} else if offer.serverForgets || e.keepsTopicsApart && it.Topic != lastTopic {
					client.Forget()
					lastTopic = it.Topic
				}
				wire := bytes.NewReader(encode(make([]byte, 3, 3+r.IntN(1000)), &it)[3:])
				got, _, err := client.Next(wire)
				if want := it.AppendJSON(nil); err != nil || got != string(want) || wire.Len() > 0 {
					t.Fatalf("seed %d, viewer %s with %+v, event %d: got %.200q, %v; want %.200q", seed, letter, offer, i, got, err, want)
				}
			}
		}
	}
}

func TestEventBeyondTheWindowHasNoReferences(t *testing.T) {
	config, _ := deflatingConfig()
	for _, size := range []int{600, 6000} {
		data := strings.Repeat("x", size)
		it := eventOf("a", "1", data)
		if wire := newDeflatingEncoder(config, Offer{windowBits: 9}, false).AppendCompressed(nil, &it); !bytes.Contains(wire, []byte(data)) {
			t.Errorf("%d bytes were compressed for a window of 512", size)
		}
	}
}

func TestRepetitiveEventTakesItsShareOfATurn(t *testing.T) {
	const size = 200_000
	config, _ := deflatingConfig()
	it := eventOf("a", "1", strings.Repeat("x", size))
	wire := newDeflatingEncoder(config, Offer{}, false).AppendCompressed(nil, &it)
	if len(wire) < size/maxRatio || len(wire) > size/maxRatio+100 {
		t.Errorf("%d bytes became %d, want about %d", size, len(wire), size/maxRatio)
	}
	client := deflatetest.Decoder{Window: maxWindow}
	if got, _, err := client.Next(bytes.NewReader(wire)); err != nil || got != string(it.AppendJSON(nil)) {
		t.Errorf("decoded %d bytes, with the error %v", len(got), err)
	}
}

func TestViewersWithTheirOwnIDsShareTheWork(t *testing.T) {
	for _, format := range []string{"0.q-%[1]d,user-%[2]d", "1.user-%[2]d,q-%[1]d", "state-%[2]d"} {
		for _, size := range []int{200, 20_000} {
			synctest.Test(t, func(t *testing.T) {
				config, deflater := deflatingConfig()
				for viewer := range 10 {
					e := newDeflatingEncoder(config, Offer{}, true)
					for i := range 20 {
						it := eventOf("a", fmt.Sprintf(format, i, viewer), fmt.Sprintf("%*d", size, i))
						if wire := e.AppendCompressed(nil, &it); len(wire) > size/2 {
							t.Fatalf("%s: %d bytes became %d", it.ID, size, len(wire))
						}
					}
				}
				if n := deflater.Stats().Events; n != 20 {
					t.Errorf("%s: 20 events of %d bytes were compressed %d times", format, size, n)
				}
			})
		}
	}
}

func TestSharedEventAllocatesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config, _ := deflatingConfig()
		for _, size := range []int{200, 20_000} {
			e, it := newDeflatingEncoder(config, Offer{}, false), eventOf("a", "1", strings.Repeat("x", size))
			wire := e.AppendCompressed(make([]byte, 0, 3*size), &it)
			if n := testing.AllocsPerRun(5, func() { e.AppendCompressed(wire[:0], &it) }); n > 0 {
				t.Errorf("%v allocations for an event of %d bytes", n, size)
			}
		}
	})
}

// BenchmarkSharedQuote is the encoder's part of a delivery, for a thousand viewers and ten quotes a write.
func BenchmarkSharedQuote(b *testing.B) {
	config, _ := deflatingConfig()
	var quotes [10]topic.Item
	for i := range quotes {
		quotes[i] = eventOf("quotes", fmt.Sprint("0123456789abcdef-", i), fmt.Sprintf("%190d", i))
	}
	var viewers [1000]*deflatingEncoder
	for i := range viewers {
		viewers[i] = newDeflatingEncoder(config, Offer{}, false)
	}
	run := func(name string, encode func(*deflatingEncoder, []byte, *topic.Item) []byte) {
		b.Run(name, func(b *testing.B) {
			var wire []byte
			for i := 0; b.Loop(); i++ {
				wire = encode(viewers[i/len(quotes)%len(viewers)], wire[:0], &quotes[i%len(quotes)])
			}
		})
	}
	run("plain", (*deflatingEncoder).Append)
	run("compressed", (*deflatingEncoder).AppendCompressed)
}

// Package linktest has sample traffic for the tests and benchmarks of packages link and cluster.
package linktest

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"

	"freshet/cluster/agree"
)

// Frames returns frames with events like those of a stock ticker, a news feed and a football match.
func Frames(n int) (frames [][]byte, size int) {
	rnd := rand.New(rand.NewPCG(7, 7))
	pick := func(of ...string) string { return of[rnd.IntN(len(of))] }
	for i := range n {
		topic := rnd.IntN(200)
		var body []byte
		switch topic % 7 {
		default:
			bid := 100 + float64(topic) + rnd.NormFloat64()/4
			body = fmt.Appendf(nil, "data: {\"bid\":%.2f,\"ask\":%.2f}\n", bid, bid+0.01*float64(1+rnd.IntN(5)))
		case 4, 5:
			body = fmt.Appendf(nil, "event: trade\ndata: {\"symbol\":\"SYM%d\",\"side\":%q,\"price\":%.2f,\"size\":%d,\"n\":%d}\n",
				topic, pick("buy", "sell"), 189+rnd.NormFloat64()/4, 10*(1+rnd.IntN(40)), 10000+rnd.IntN(90000))
		case 6:
			body = fmt.Appendf(nil, "event: incident\ndata: {\"match\":\"match-%d\",\"minute\":%d,\"second\":%d,\"kind\":%q,\"team\":%q,"+
				"\"player\":%d,\"possession\":%d,\"x\":%.1f,\"y\":%.1f}\n", topic, i/120%90, i%60, pick("shot", "corner", "foul", "throw-in", "offside"),
				pick("Northport", "Ashvale"), 1+rnd.IntN(23), 40+rnd.IntN(20), 105*rnd.Float64(), 68*rnd.Float64())
		}
		e := agree.Entry{Key: agree.KeyOf(fmt.Sprint("relay and topic ", topic)), Number: uint64(i/200 + 1), Commit: 1_790_000_000_000 + int64(i), Body: body}
		e.Epoch, e.Seq = 1_790_000_000<<16|4711, uint64(i/200+1)
		m := agree.Entries{Topic: agree.Topic(fmt.Sprint("prices/sym-", topic)), Entries: []agree.Entry{e}, Visible: e.Seq}
		text := agree.AppendMessage(nil, m)
		frame := append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...)
		frames = append(frames, frame)
		size += len(frame)
	}
	return frames, size
}

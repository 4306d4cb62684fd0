package websocket

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/gobwas/ws"
	"github.com/klauspost/compress/flate"
)

// deflated returns the payloads of a client that keeps its context.
func deflated(texts ...string) (payloads []string) {
	var out bytes.Buffer
	w, _ := flate.NewWriter(&out, 7)
	for _, text := range texts {
		_, _ = w.Write([]byte(text))
		_ = w.Flush()
		payloads = append(payloads, strings.TrimSuffix(out.String(), flushMark))
		out.Reset()
	}
	return payloads
}

func withCompressedBit(frame string) string {
	return string([]byte{frame[0] | compressedBit}) + frame[1:]
}

func compressed(payload string) string { return withCompressedBit(text(payload)) }

func newInflatingPuppet(t testing.TB, o Offer) *puppet {
	p := newPuppet(t)
	p.session.Compress(o, http.Header{}, false)
	return p
}

const keysMessage = `{"keys":["one","two","three"],"ref":1}`

var (
	twice      = deflated(keysMessage, keysMessage)
	finalBlock = "\x01\x26\x00\xd9\xff" + keysMessage
)

var compressedInputs = []struct{ name, input, want string }{
	{"context", compressed(twice[0]) + text(`{"keys":[],"ref":2}`) + compressed(twice[1]), "ack1,ack2,ack1"},
	{"fragments", withCompressedBit(masked(ws.OpText, false, twice[0][:5])) + ping("p") + masked(0, true, twice[0][5:]), "pong p,ack1"},
	{"final block", compressed(finalBlock+"\x00") + compressed(twice[1]), "ack1,ack1"},
	{"empty", compressed("\x00"), "error"},
	{"largest", compressed(deflated(fmt.Sprintf("%400s", keysMessage))[0]), "ack1"},
	{"too large", compressed(deflated(fmt.Sprintf("%401s", keysMessage))[0]), "close 1009"},
	{"text after the final block", compressed(finalBlock + twice[0]), "close 1007"},
	{"unknown context", compressed(twice[1]), "close 1007"},
	{"truncated", compressed(finalBlock[:10]), "close 1007"},
	{"Latin-1", compressed(deflated("\xe4")[0]), "close 1007"},
	{"binary", withCompressedBit(masked(ws.OpBinary, true, twice[0])), "close 1003"},
	{"bit on a ping", withCompressedBit(ping("")), "close 1002"},
	{"bit on a continuation", masked(ws.OpText, false, "") + withCompressedBit(masked(0, true, "")), "close 1002"},
	{"another bit", "\xe1" + text(twice[0])[1:], "close 1002"},
}

func TestCompressedInput(t *testing.T) {
	for _, c := range compressedInputs {
		t.Run(c.name, func(t *testing.T) {
			want(t, newInflatingPuppet(t, Offer{}).feed(c.input, len(c.input)), strings.Split(c.want, ",")...)
		})
	}
	forgetful := newInflatingPuppet(t, Offer{clientForgets: true})
	want(t, forgetful.feed(compressed(twice[0])+compressed(twice[0])+compressed(twice[1]), 100), "ack1", "ack1", "close 1007")
}

func TestRateLimitCountsTheInflatedSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newInflatingPuppet(t, Offer{})
		p.session.config.Rate, p.session.config.MessageBytes = 1, 4*bytesPerCost
		message := compressed(deflated(fmt.Sprintf("%*s", 4*bytesPerCost, keysMessage))[0])
		want(t, p.feed(strings.Repeat(message, 3), 100), "ack1", "ack1", "close 1008")
	})
}

func TestRateLimitCountsEmptyBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		message := compressed(strings.Repeat(emptyBlock, deflatedPerCost) + twice[0])
		for publisher, third := range map[bool]string{false: "close 1008", true: "ack1"} {
			p := newInflatingPuppet(t, Offer{})
			p.publisher, p.session.config.Rate, p.session.config.MessageBytes = publisher, 1, bytesPerCost
			want(t, p.feed(strings.Repeat(message, 3), 1000), "ack1", "ack1", third)
		}
	})
}

func TestInflatingStopsAtTheLimit(t *testing.T) {
	_, violation := new(inflater).inflate([]byte(deflated(strings.Repeat(" ", 1<<20))[0]), func(size int64) *Closure {
		if size > maxWindow {
			t.Errorf("%d bytes were inflated", size)
		}
		return new(Closure)
	})
	if violation == nil {
		t.Error("the message was accepted")
	}
}

func TestClientWindowSlides(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	texts := make([]string, 200)
	for i := range texts {
		texts[i] = randomText(r, 16)
	}
	f := inflater{keepsWindow: true}
	for i, payload := range deflated(texts...) {
		got, violation := f.inflate([]byte(payload), func(int64) *Closure { return nil })
		if string(got) != texts[i] || violation != nil || cap(f.window) > maxWindow {
			t.Fatalf("message %d: got %.50q, %v, with a window of %d bytes; want %.50q", i, got, violation, cap(f.window), texts[i])
		}
	}
}

// Any compressed message, and any frames after it, get well-formed output, and the same however they are split.
func FuzzCompressedInput(f *testing.F) {
	for _, c := range compressedInputs {
		f.Add(twice[0], c.input, uint8(0), false)
	}
	f.Fuzz(func(t *testing.T, payload, frames string, piece uint8, clientForgets bool) {
		input, offer := compressed(payload)+frames, Offer{clientForgets: clientForgets}
		input = input[:min(len(input), 1000)] // below the rate limit, which depends on time
		want(t, newInflatingPuppet(t, offer).feed(input, 1+int(piece)), newInflatingPuppet(t, offer).feed(input, 1000)...)
	})
}

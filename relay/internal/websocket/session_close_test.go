package websocket

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gobwas/ws"

	"freshet/relay/topic"
)

// endStream ends the puppet's stream, and discards the close frame. It returns what begins a drain.
func (p *puppet) endStream(why topic.Ending) (drain func()) {
	p.t.Helper()
	p.session.config.UntilDrain, drain = context.WithCancel(p.t.Context())
	p.session.Encoder().Append(nil, &topic.Item{Kind: topic.ItemClose, Ending: why})
	for !p.over && p.pull() {
	}
	header, err := ws.ReadHeader(&p.wire)
	if err != nil || header.OpCode != ws.OpClose {
		p.t.Fatalf("got %+v and %v, want a close frame", header, err)
	}
	p.wire.Next(int(header.Length))
	return drain
}

// wantOverAfter runs the session whenever it asks for that. It must send nothing more.
func (p *puppet) wantOverAfter(want time.Duration) {
	p.t.Helper()
	began := time.Now()
	for !p.over {
		<-p.woken
		p.session.Receive(nil)
		p.pull()
	}
	if got := time.Since(began); got != want || p.wire.Len() > 0 {
		p.t.Errorf("the session ended after %v and sent %q; want %v and nothing", got, &p.wire, want)
	}
}

func TestOnlyFinalClosesWait(t *testing.T) {
	for why, wait := range map[topic.Ending]time.Duration{
		topic.EndingTopic: 5 * time.Second, topic.EndingLoss: 5 * time.Second,
		topic.EndingDrain: 0, topic.EndingRebalance: 0, topic.EndingLogin: 0,
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newPuppet(t)
			p.endStream(why)
			p.wantOverAfter(wait)
		})
	}
}

func TestCloseWaitsForTheAnswer(t *testing.T) {
	message := text(`{"publish":{},"ref":1}`)
	for _, c := range []struct {
		name, before, after string
		wait                time.Duration
	}{
		{"answer", "", closing("\x03\xe8"), 0},
		{"other frames", "", masked(ws.OpPong, true, "") + ping("p") + message, closeTimeout},
		{"a message across the close", message[:9], message[9:], closeTimeout},
		{"an answer behind it", message[:9], message[9:] + closing(""), 0},
		{"half an answer", "", closing("")[:3], closeTimeout},
		{"invalid frame", "", "\x81\x00", 0},
		{"large message", "", text(strings.Repeat("x", 401)), 0},
		{"flood", "", strings.Repeat(ping(""), 1100), 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPuppet(t)
				want(t, p.feed(c.before, 1))
				p.endStream(topic.EndingTopic)
				want(t, p.feed(c.after, 1))
				p.wantOverAfter(c.wait)
			})
		})
	}
}

func TestDrainEndsTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPuppet(t)
		time.AfterFunc(time.Second, p.endStream(topic.EndingTopic))
		p.wantOverAfter(time.Second)
	})
}

type slowKeys struct{ *puppet }

func (slowKeys) KeysDelay() time.Duration { return time.Second }

func TestDelayedKeysDoNotHideTheAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPuppet(t)
		p.session.handler = slowKeys{p}
		p.session.Receive([]byte(text(`{"keys":[],"ref":1}`) + closing("")))
		p.endStream(topic.EndingTopic)
		p.wantOverAfter(0)
	})
}

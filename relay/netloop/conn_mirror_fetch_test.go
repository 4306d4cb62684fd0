package netloop

import (
	"strings"
	"testing"
	"time"
)

// The path needs eight seconds for the short logs alone. A long log was asked for before them.
func TestFetchesEndOneAfterAnother(t *testing.T) {
	const fetches, short = 50, 20_000
	m := newMirrorRig(t, 1)
	fetch := func(bytes int) *mirroredBody {
		body := m.addTopic()
		body.isBacklog = true
		body.ticker.send(strings.Repeat("x", bytes))
		m.requestLast()
		return body
	}
	long := fetch(1 << 20)
	for range fetches {
		fetch(short)
	}
	for range 10 {
		m.topics[0].send(strings.Repeat("x", 5000))
		m.carry(time.Second / 2)
	}
	complete := 0
	for _, b := range m.bodies[2:] {
		if b.at >= short {
			complete++
		}
		if b.at < short/10 {
			t.Errorf("fetch %s has sent only %d bytes", b.topic, b.at)
		}
	}
	if complete < 10 {
		t.Errorf("after five seconds %d fetches are complete, want 10; the long one has sent %d bytes", complete, long.at)
	}
	if sent := m.bodies[0].at; sent < 50_000 {
		t.Errorf("the live topic has sent %d bytes, want 50000", sent)
	}
}

package netloop

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"freshet/relay/push"
)

// A slowPath is a socket whose kernel takes any write, and sends at a rate.
type slowPath struct {
	*fakeSocket
	rate    int
	limit   int
	waiting []byte
}

func (p *slowPath) write(b []byte) (int, error) {
	p.waiting = append(p.waiting, b...)
	return len(b), nil
}

func (p *slowPath) chooseCongestionControl() string { return "bbr" }
func (p *slowPath) limitUnsent(bytes int)           { p.limit = bytes }
func (p *slowPath) hasRoom() bool                   { return len(p.waiting) < p.limit }

func (p *slowPath) samplePath() (pathSample, bool) {
	return pathSample{pacingRate: int64(p.rate), windowRate: 2 * int64(p.rate)}, true
}

type mirroredBody struct {
	*tickerBody
	topic     string
	isBacklog bool
}

func (b *mirroredBody) IsBacklog() bool                  { return b.isBacklog }
func (*mirroredBody) SendsToRelay(string)                {}
func (b *mirroredBody) Describe() (client, topic string) { return "", b.topic }

// A mirrorRig is a mirror's connection over 1 Mbit/s, with a stream for each topic.
type mirrorRig struct {
	*rigConn
	mux     *http.ServeMux
	path    *slowPath
	topics  []*ticker
	bodies  []*mirroredBody
	arrived []byte
}

func newMirrorRig(t *testing.T, topics int) *mirrorRig {
	mux := http.NewServeMux()
	e := &Engine{Options: push.Options{Handler: mux, Stall: 30 * time.Second}}
	m := &mirrorRig{rigConn: newRig(t, e).connect(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30})}
	_ = m.WriteWindowUpdate(0, 1<<30)
	m.path = &slowPath{fakeSocket: m.socket, rate: 125_000}
	m.conn.socket = m.path
	m.mux = mux
	for range topics {
		m.addTopic()
		m.requestLast()
	}
	m.carry(time.Second)
	return m
}

func (m *mirrorRig) addTopic() *mirroredBody {
	e := m.conn.engine
	k := newTicker(e, 0)
	body := &mirroredBody{tickerBody: &tickerBody{ticker: k}, topic: fmt.Sprint(len(m.topics))}
	m.topics, m.bodies = append(m.topics, k), append(m.bodies, body)
	m.mux.HandleFunc("/"+body.topic, func(w http.ResponseWriter, req *http.Request) {
		_ = e.Take(w, req, body, k.fanout)
	})
	return body
}

func (m *mirrorRig) requestLast() {
	last := len(m.topics) - 1
	m.request(uint32(1+2*last), fmt.Sprint("/", last))
}

// carry lets time pass, in which the path carries what it can.
func (m *mirrorRig) carry(d time.Duration) {
	for range ticks(d) {
		n := min(len(m.path.waiting), m.path.rate/int(time.Second/tickLength))
		m.arrived, m.path.waiting = append(m.arrived, m.path.waiting[:n]...), m.path.waiting[n:]
		m.ready(false, m.path.hasRoom())
		m.r.pass(tickLength)
	}
}

func TestBusyTopicsDoNotHoldUpAQuietOne(t *testing.T) {
	for _, busy := range []int{1, 50, 500} {
		m := newMirrorRig(t, 1+busy)
		for range 10 { // while the path has room, the quiet topic is the busiest
			m.topics[0].send(strings.Repeat("x", 1000))
			m.carry(time.Second)
		}
		for second := range 20 {
			for _, k := range m.topics[1:] {
				k.send(strings.Repeat("x", 2*m.path.rate/busy))
			}
			m.carry(500 * time.Millisecond)
			goal := fmt.Sprintf("goal %d\n", second)
			m.topics[0].send(goal)
			m.carry(500 * time.Millisecond)
			hasHistory := second >= 2 // before that, any topic may be a quiet one
			if hasHistory && !strings.Contains(string(m.arrived), goal) {
				t.Fatalf("beside %d busy topics, %q took more than half a second", busy, goal)
			}
		}
		fairShare := 20 * m.path.rate / busy
		for s := range m.mirror.live.finish {
			if body := s.body.(*mirroredBody); body.topic != "0" && body.at < fairShare/2 {
				t.Fatalf("one of %d busy topics has sent %d bytes; its share is %d", busy, body.at, fairShare)
			}
		}
	}
}

func TestAMirrorThatTakesNothingIsNamedOnceAndClosed(t *testing.T) {
	m := newMirrorRig(t, 5)
	m.topics[3].send(strings.Repeat("x", 1<<20))
	m.r.pass(10 * time.Second)
	var named []string
	m.findSlow(func(b push.Body, _ net.Addr, _ time.Duration) { named = append(named, b.(*mirroredBody).topic) })
	if !slices.Equal(named, []string{"3"}) {
		t.Errorf("the slow topics are %q, want only 3", named)
	}
	m.r.pass(21 * time.Second)
	if causes := m.topics[0].closes(); len(causes) != 1 || !errors.Is(causes[0], push.ErrStalled) {
		t.Errorf("after 31 s, the stream has ended with %v", causes)
	}
}

// Rates are in percent of the path.
func TestBacklogsShareOnePartAndWhatIsIdle(t *testing.T) {
	const seconds = 20
	for _, x := range []struct{ live, backlogs, liveNeed, liveGet int }{
		{1, 100, 20, 20}, {1, 100, 200, 50}, {30, 100, 200, 50}, {9, 1, 200, 90},
	} {
		m := newMirrorRig(t, x.live+x.backlogs)
		percent := seconds * m.path.rate / 100
		for _, b := range m.bodies[x.live:] {
			b.isBacklog = true
			b.ticker.send(strings.Repeat("x", 200*percent/x.backlogs))
		}
		for range 2 * seconds {
			for _, k := range m.topics[:x.live] {
				k.send(strings.Repeat("x", x.liveNeed*percent/(2*seconds*x.live)))
			}
			m.carry(time.Second / 2)
		}
		sent := map[bool]int{}
		for _, b := range m.bodies {
			sent[b.isBacklog] += b.at
			if b.isBacklog && b.at < (100-x.liveGet)*percent/x.backlogs/2 {
				t.Fatalf("%+v: a backlog has sent only %d bytes", x, b.at)
			}
		}
		if live, backlogs := sent[false]/percent, sent[true]/percent; live < x.liveGet-4 || backlogs < 100-x.liveGet-4 {
			t.Errorf("%+v: the live topics got %d%%, and the backlogs %d%%", x, live, backlogs)
		}
	}
}

func TestAStreamBecomesABacklogWhileItWaits(t *testing.T) {
	m := newMirrorRig(t, 501)
	for _, k := range m.topics {
		k.send(strings.Repeat("x", 20_000))
	}
	m.carry(time.Second / 2)
	for _, b := range m.bodies[1:] {
		b.isBacklog = true
	}
	m.carry(time.Second)
	if sent := m.bodies[0].at; sent < 20_000 {
		t.Errorf("the live topic has sent %d bytes, want 20000", sent)
	}
}

package netloop

import (
	"fmt"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"freshet/relay/clients"
	"freshet/relay/internal/congestion"
	"freshet/relay/internal/quicpolicy"
)

// A lossRig is a rig whose handler invites, and whose sockets report what the test says.
type lossRig struct {
	*rig
	http.ServeMux
	isFull bool // there is no room for invitations
}

func newLossRig(t *testing.T, e *Engine) *lossRig {
	r := new(lossRig)
	e.Handler, e.Heartbeat = r, -1
	r.rig = newRig(t, e)
	r.Handle("/events", newTicker(e, 0))
	return r
}

func (r *lossRig) PortFor(req *http.Request) uint16 {
	if req.URL.Query().Has("program") {
		return 0
	}
	return 443
}

func (r *lossRig) Invite(client netip.Addr, port uint16) string {
	if r.isFull {
		return ""
	}
	return fmt.Sprint(client, " to ", port)
}

// rounds runs so many rounds of Engine.watchCongestion.
func (r *lossRig) rounds(n int) {
	for range n {
		r.pass(congestion.Patience)
		r.e.congestion.EndRound()
		for part := range sampleSockets(sampleParts) {
			r.e.sample(part)
		}
		r.settle()
	}
}

// A lossyViewer is a connection with one stream.
type lossyViewer struct {
	*rigConn
	kernel *reportedSocket
}

type reportedSocket struct {
	*fakeSocket
	congestion.Socket
}

func (s *reportedSocket) sendState() (congestion.Socket, bool) { return s.Socket, true }

func (r *lossRig) subscribe(path string) lossyViewer {
	c := r.connect()
	v := lossyViewer{c, &reportedSocket{fakeSocket: c.socket}}
	c.conn.socket = v.kernel
	c.request(1, path)
	c.frames()
	return v
}

func (v lossyViewer) send(packets, lost uint32) {
	v.kernel.Packets.Sent += packets
	v.kernel.Packets.Lost += lost
}

// wantInvitations reads what the viewer has got since the last call.
func (v lossyViewer) wantInvitations(when string, want int) {
	v.r.t.Helper()
	got := 0
	for v.socket.out.Len() > 0 {
		frame, err := v.ReadFrame()
		if err != nil {
			v.r.t.Fatal(err)
		}
		f, ok := frame.(*http2.UnknownFrame)
		if !ok || f.Type != 0xa || f.StreamID != 1 || string(f.Payload()) != "\x00\x00192.0.2.1 to 443" {
			v.r.t.Fatalf("%s: got %v, want ALTSVC without an origin on stream 1", when, frame)
		}
		got++
	}
	if got != want {
		v.r.t.Fatalf("%s: %d invitations, want %d", when, got, want)
	}
}

func TestLossyViewerIsInvitedOnceInEachPeriod(t *testing.T) {
	r := newLossRig(t, &Engine{})
	v := r.subscribe("/events")
	v.send(100, 30)
	r.rounds(3)
	v.wantInvitations("after losses in the first seconds", 0)

	v.send(100, 2)
	r.rounds(1)
	v.wantInvitations("after two losses", 0)
	v.send(100, 1)
	r.rounds(1)
	v.wantInvitations("after the third", 1)
	v.send(100, 10)
	r.rounds(1)
	v.wantInvitations("while it remembers that", 0)

	r.pass(quicpolicy.InviteFor)
	r.rounds(2)
	v.wantInvitations("in a period without losses", 0)
	v.send(100, 3)
	r.rounds(1)
	v.wantInvitations("after new losses", 1)
}

func TestLossesOnACongestedNetworkNeverCount(t *testing.T) {
	r := newLossRig(t, &Engine{})
	var viewers []lossyViewer
	for range 100 {
		viewers = append(viewers, r.subscribe("/events"))
	}
	wantOfEach := func(when string, want int) {
		t.Helper()
		for _, v := range viewers {
			v.wantInvitations(when, want)
		}
	}
	r.rounds(8)

	fill := func(lost uint32) {
		for _, v := range viewers {
			v.kernel.Written += 1000
			v.send(10, lost)
		}
		r.rounds(1)
	}
	for range 4 { // until the verdict, losses would count
		fill(0)
	}
	if !r.e.IsCongested() {
		t.Fatal("the network is not congested")
	}
	for range 4 {
		fill(5)
	}
	wantOfEach("on a full network", 0)

	for _, v := range viewers {
		v.kernel.Acked = v.kernel.Written
	}
	r.rounds(10)
	if r.e.IsCongested() {
		t.Fatal("the network is still congested")
	}
	wantOfEach("after it has recovered", 0)

	for _, v := range viewers {
		v.send(10, 3)
	}
	r.rounds(1)
	wantOfEach("after later losses", 1)
}

func TestLossyConnectionsThatAreNotInvited(t *testing.T) {
	for name, c := range map[string]struct {
		proxies clients.Proxies
		query   string
		prepare func(*lossRig, lossyViewer)
	}{
		"a program": {query: "?program"},
		"a proxy":   {proxies: clients.Proxies{netip.MustParsePrefix("192.0.2.0/24")}},
		"a client that does not answer": {prepare: func(_ *lossRig, v lossyViewer) {
			v.kernel.BackingOff = time.Second
		}},
		"at a relay that drains": {prepare: func(r *lossRig, v lossyViewer) {
			r.l.push(goAwayLoop{})
			r.settle()
			r.pass(5 * time.Second)
			v.frames()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			e := new(Engine)
			e.Proxies = c.proxies
			r := newLossRig(t, e)
			v := r.subscribe("/events" + c.query)
			r.rounds(2)
			if c.prepare != nil {
				c.prepare(r, v)
			}
			v.send(100, 10)
			r.rounds(2)
			v.wantInvitations("after ten losses", 0)
		})
	}
}

func TestInvitationWaitsForRoom(t *testing.T) {
	r := newLossRig(t, &Engine{})
	v := r.subscribe("/events")
	r.rounds(2)
	r.isFull = true
	v.send(100, 10)
	r.rounds(2)
	v.wantInvitations("without room", 0)
	r.isFull = false
	r.rounds(1)
	v.wantInvitations("with room", 1)
}

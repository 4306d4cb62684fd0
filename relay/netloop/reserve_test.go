package netloop

import (
	"net/http"
	"testing"

	"freshet/relay/clients"
	"freshet/relay/internal/reserve"
	"freshet/relay/push"
)

// Places allows more connections than there are descriptors for.
func TestReserveBeginsAtTheLimitOfOpenFiles(t *testing.T) {
	room := &reserve.Reserve{Descriptors: 1, RoleOf: func(*http.Request) reserve.Role { return reserve.Viewer }}
	e := &Engine{Options: push.Options{Reserve: room}}
	e.setup()
	a := &e.places
	first, second := newConn(e, nil, pipeEnd{}), newConn(e, nil, pipeEnd{})
	_ = a.add(first)
	if err := a.add(second); err != clients.ErrFull || !a.enterReserve(second, func() {}) || first.guest != nil || second.guest == nil || a.promote(second) {
		t.Fatalf("the second connection: %v, in the reserve: %v", err, second.guest != nil)
	}
	if got := a.fullDetail(); got != filesDetail {
		t.Errorf("a refusal says %q", got)
	}
	a.remove(first)
	if !a.promote(second) {
		t.Error("the guest did not get the place that became free")
	}
	a.remove(second)
	if a.open != 0 || a.guests != 0 || e.Places.Taken() != 0 {
		t.Errorf("%d connections, %d guests and %d places are left", a.open, a.guests, e.Places.Taken())
	}
}

func TestSetHandshakes(t *testing.T) {
	e := &Engine{Options: push.Options{Handshakes: 10}}
	e.SetHandshakes(1000, 0.1)
	e.SetAddressShare(0.5)
	if got := e.gate.Limits(); got.Handshakes != 1000 || got.AddressShare != 0.5 {
		t.Errorf("limits %+v", got)
	}
}

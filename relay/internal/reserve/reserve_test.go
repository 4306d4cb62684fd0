package reserve

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"freshet/relay/internal/admission"
)

// A caller is a connection from the address with a number.
type caller struct {
	*Guest
	closed chan struct{}
}

func address(n int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(n >> 8), byte(n)}), 32)
}

func call(r *Reserve, n int) caller {
	closed := make(chan struct{})
	return caller{r.Enter(address(n), func() { close(closed) }), closed}
}

func (c caller) isOpen() bool {
	synctest.Wait()
	select {
	case <-c.closed:
		return false
	default:
		return c.Guest != nil
	}
}

func TestOnlyCredentialsStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(Reserve)
		silent, visitor, mirror, publisher := call(r, 1), call(r, 2), call(r, 3), call(r, 4)
		time.Sleep(RequestTimeout - 1)
		if !silent.isOpen() {
			t.Error("a connection was closed before its time")
		}
		visitor.Asked(Visitor)
		mirror.Asked(Mirror)
		publisher.Asked(Publisher)
		time.Sleep(time.Nanosecond)
		if silent.isOpen() || !visitor.isOpen() {
			t.Errorf("open after two seconds: the silent one %v, one that has asked %v", silent.isOpen(), visitor.isOpen())
		}
		for range 10 {
			time.Sleep(responseTimeout / 2)
			visitor.Asked(Visitor)
		}
		if visitor.isOpen() || !mirror.isOpen() || !publisher.isOpen() {
			t.Errorf("open later: visitor %v, mirror %v, publisher %v", visitor.isOpen(), mirror.isOpen(), publisher.isOpen())
		}
	})
}

func TestAnAddressGetsFew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(Reserve)
		for range 2 * PerAddress {
			call(r, 1).Asked(Publisher)
		}
		for i := range PerAddress + 1 {
			if open := call(r, 1).isOpen(); open != (i < PerAddress) {
				t.Errorf("stranger %d: open is %v", i, open)
			}
		}
		if r.Enter(netip.Prefix{}, func() {}).Identify(address(1)) {
			t.Error("the address got one more through a proxy")
		}
	})
}

func TestRetriesDisplaceNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(Reserve)
		var viewers []int
		for n := range 2 * Places {
			viewer := call(r, n)
			viewer.Asked(Viewer)
			viewer.Leave()
		}
		for n := range 2 * Places {
			if r.RankOf(address(n)) == admission.WasTurnedAway { // all but a rare collision
				viewers = append(viewers, n)
			}
		}
		retry := func() {
			for _, n := range viewers {
				call(r, n)
			}
		}
		retry()
		newcomer := call(r, 1000)
		retry()
		if !newcomer.isOpen() || len(r.guests) != Places {
			t.Errorf("the newcomer is open: %v; %d places are taken", newcomer.isOpen(), len(r.guests))
		}
	})
}

func TestKnownPublisherOutlastsACrowd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(Reserve)
		r.NotePublisher(address(0))
		publisher := call(r, 0)
		for n := range 10 * Places {
			call(r, 1+n)
		}
		if !publisher.isOpen() {
			t.Error("new viewers have displaced the publisher")
		}
	})
}

func TestRecurringClientsLeaveRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(Reserve)
		for n := range 2 * Places {
			r.NoteRecurring(address(n))
			call(r, n)
		}
		if !call(r, 1000).isOpen() {
			t.Error("a new publisher found no place")
		}
	})
}

func TestCredentialsLeaveRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(Reserve)
		granted := map[Role]int{}
		for n := range 2 * Places {
			granted[call(r, n).Asked([]Role{Mirror, Publisher}[n/Places])]++
		}
		if granted[Mirror] != maxMirrors || granted[Publisher] != maxKept-maxMirrors || granted[Viewer] != Places-maxMirrors {
			t.Errorf("granted, by role: %v", granted)
		}
		if !call(r, 1000).isOpen() {
			t.Error("a health check found no place")
		}
	})
}

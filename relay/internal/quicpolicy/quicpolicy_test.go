package quicpolicy

import (
	"math"
	"net/netip"
	"testing"
	"time"

	"freshet/relay/internal/admission"
	"freshet/relay/internal/clientnet"
)

func TestCap(t *testing.T) {
	for name, c := range map[string]struct {
		memory            int64
		connections, want int
	}{
		"the default limit":     {2 << 30, 16384, NoCap},
		"unknown memory":        {math.MaxInt64, 1e6, NoCap},
		"a layout of 8 GiB":     {8 << 30 * 9 / 10, 150_000, 48_693},
		"too many even for TCP": {1 << 30, 1e6, 2048},
	} {
		if got := Cap(c.memory, c.connections); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func TestWhoGetsAPlace(t *testing.T) {
	office, phone, late, publisher := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2"),
		netip.MustParseAddr("192.0.2.3"), netip.MustParseAddr("192.0.2.4")
	var known admission.Known
	known.NotePublisher(clientnet.Of(publisher))
	p := New(0, &known)
	p.SetCap(10, 0.6)
	release, _ := p.Take(phone)
	for _, c := range []struct {
		client netip.Addr
		want   int
	}{{office, 6}, {phone, 3}, {late, 0}, {publisher, publisherPlaces}, {netip.Addr{}, 100}} {
		got := 0
		for range 100 {
			if _, ok := p.Take(c.client); ok {
				got++
			}
		}
		if got != c.want {
			t.Errorf("%v got %d places, want %d", c.client, got, c.want)
		}
	}
	release()
	if !p.hasRoomFor(late) || p.hasRoomFor(office) {
		t.Error("a free place is only for addresses within their share")
	}
}

func TestIdleTimeout(t *testing.T) {
	for pulse, want := range map[time.Duration]time.Duration{0: 30, 1: 8, 3: 8, 6: 16, 60: 30} {
		if got := New(pulse*time.Second, nil).IdleTimeout(30 * time.Second); got != want*time.Second {
			t.Errorf("a pulse of %v: %v, want %v", pulse*time.Second, got, want*time.Second)
		}
	}
}

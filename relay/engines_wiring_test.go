package relay

import (
	"net/netip"
	"runtime/debug"
	"testing"

	"freshet/relay/access"
	ranks "freshet/relay/internal/admission"
	"freshet/relay/internal/clientnet"
	"freshet/relay/internal/quicpolicy"
)

func TestHTTP3CapIsSetAndFollowsAReload(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1 << 30))
	r := newTestRelay(t, Config{Limits: Limits{Connections: 70_000, AddressShare: 1}})
	taken := 0
	wantCapFor := func(connections int) {
		t.Helper()
		for ; taken < connections; taken++ {
			if _, ok := r.quic.Take(netip.MustParseAddr("192.0.2.1")); !ok {
				break
			}
		}
		if want := quicpolicy.Cap(memoryOfProcess(), connections); taken != want {
			t.Errorf("%d of %d connections may use HTTP/3, want %d", taken, connections, want)
		}
	}
	wantCapFor(70_000)
	c := r.config
	c.Limits.Connections = 20_000
	if err := r.Reload(c); err != nil {
		t.Fatal(err)
	}
	wantCapFor(20_000)
}

func TestOnlyAnAuthorizedPublisherIsRemembered(t *testing.T) {
	const token = "the-token-of-a-publisher"
	r := newTestRelay(t, Config{Access: access.Config{Publishers: publishers(token)}})
	for _, sent := range []string{"a-wrong-token", token} {
		ask(r, "POST", "/events/t", "1:0", "Authorization", "Bearer "+sent)
		rank := r.reserve.Addresses().RankOf(clientnet.Of(netip.MustParseAddr("127.0.0.1")))
		if (rank == ranks.HasPublished) != (sent == token) {
			t.Errorf("after a publish with %s, the address has rank %d", sent, rank)
		}
	}
}

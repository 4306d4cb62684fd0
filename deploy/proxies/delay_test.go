package proxies

import (
	"net"
	"strings"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
	"freshet/deploy/internal/stage"
)

// By default HAProxy sends each chunk with MSG_MORE, and the kernel holds it for 200 ms. TLS hides that.
func TestHAProxyWithoutTLSHoldsNoEventBack(t *testing.T) {
	t.Parallel()
	relay := stage.Relay(t, "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0", "-set", "publish.tokens=secret")
	free, err := child.FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	host := func(listener string) string { return strings.TrimPrefix(relay.URL(listener), "http://") }
	_, adminPort, _ := net.SplitHostPort(host("admin"))
	conf := stage.AdaptHAProxy(t, ":443 ssl crt /etc/ssl/freshet.pem alpn h2,http/1.1", free[0],
		"127.0.0.1:8080", host("plain"), "port 8081", "port "+adminPort, "maxconn 100000", "maxconn 1000")
	stage.Serve(t, free[0], "haproxy", "-db", "-f", conf)
	viewer := subscribe(t, "http://"+free[0], "127.0.0.1", nil)
	viewer.want("freshet.open", "")

	// A busy machine delays some events, and an ACK can release a held one. So five quick ones suffice.
	var slow []time.Duration
	for quick := 0; quick < 5; {
		publish(t, relay.URL("plain"), "goal")
		published := time.Now()
		viewer.want("", "goal")
		if took := time.Since(published); took < 30*time.Millisecond {
			quick++
		} else {
			slow = append(slow, took)
		}
		if len(slow) == 50 {
			t.Fatalf("%d events came at once, and the others took %v", quick, slow)
		}
	}
}

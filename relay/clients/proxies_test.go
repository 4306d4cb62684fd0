package clients

import (
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"testing/iotest"
)

func TestClient(t *testing.T) {
	proxies := Proxies{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("2001:db8:ffff::/48"), netip.MustParsePrefix("192.0.2.1/32")}
	for _, c := range []struct {
		name, remote, want string
		header             http.Header
	}{
		{"nobody in between", "198.51.100.7:1234", "198.51.100.7:1234", nil},
		{"a client that claims to be another", "198.51.100.7:1234", "198.51.100.7:1234", http.Header{"X-Forwarded-For": {"203.0.113.9"}}},
		{"a proxy", "10.0.0.1:80", "203.0.113.9:0", http.Header{"X-Forwarded-For": {"203.0.113.9"}}},
		{"a proxy by its address alone", "192.0.2.1:80", "203.0.113.9:0", http.Header{"X-Forwarded-For": {"203.0.113.9"}}},
		{"a neighbour of it", "192.0.2.2:80", "192.0.2.2:80", http.Header{"X-Forwarded-For": {"203.0.113.9"}}},
		{"a proxy that says nothing", "10.0.0.1:80", "10.0.0.1:80", nil},
		{"a chain of proxies", "10.0.0.1:80", "203.0.113.9:0", http.Header{"X-Forwarded-For": {"203.0.113.9, 2001:db8:ffff::1", "10.1.1.1,192.0.2.1"}}},
		{"what a client wrote before its proxy did", "10.0.0.1:80", "203.0.113.9:0", http.Header{"X-Forwarded-For": {"8.8.8.8, 203.0.113.9"}}},
		{"the same in two lines", "10.0.0.1:80", "203.0.113.9:0", http.Header{"X-Forwarded-For": {"8.8.8.8", "203.0.113.9"}}},
		{"nonsense before its proxy's word", "10.0.0.1:80", "203.0.113.9:0", http.Header{"X-Forwarded-For": {`"," x, 203.0.113.9`}}},
		{"a client that a proxy does not name", "10.0.0.1:80", "10.1.1.1:0", http.Header{"X-Forwarded-For": {"unknown, 10.1.1.1"}}},
		{"proxies only", "10.0.0.1:80", "10.0.0.9:0", http.Header{"X-Forwarded-For": {"10.0.0.9, 10.1.1.1"}}},
		{"a port", "10.0.0.1:80", "203.0.113.9:4711", http.Header{"X-Forwarded-For": {"203.0.113.9:4711"}}},
		{"IPv6", "[2001:db8:ffff::1]:80", "[2001:db8::1]:0", http.Header{"X-Forwarded-For": {"2001:db8::1"}}},
		{"IPv4 in IPv6", "[::ffff:10.0.0.1]:80", "203.0.113.9:0", http.Header{"X-Forwarded-For": {"::ffff:203.0.113.9"}}},
		{"Forwarded", "10.0.0.1:80", "203.0.113.9:0", http.Header{"Forwarded": {`for=8.8.8.8, proto=https ;For=203.0.113.9; by="a;for=8.8.4.4,b"`}}},
		{"Forwarded with IPv6", "10.0.0.1:80", "[2001:db8::1]:4711", http.Header{"Forwarded": {`for="[2001:db8::1]:4711", for="[2001:db8:ffff::2]"`}}},
		{"Forwarded by a proxy that hides its client", "10.0.0.1:80", "10.0.0.1:80", http.Header{"Forwarded": {"for=8.8.8.8, for=_hidden"}}},
		{"Forwarded without for", "10.0.0.1:80", "10.0.0.1:80", http.Header{"Forwarded": {"for=8.8.8.8, proto=https"}}},
		{"both headers", "10.0.0.1:80", "203.0.113.9:0", http.Header{"X-Forwarded-For": {"203.0.113.9"}, "Forwarded": {"for=203.0.113.9"}}},
		{"both headers, one of them the client's", "10.0.0.1:80", "10.0.0.1:80", http.Header{"X-Forwarded-For": {"203.0.113.9"}, "Forwarded": {"for=8.8.8.8"}}},
		{"Forwarded has proxies only", "10.0.0.1:80", "203.0.113.9:0", http.Header{"X-Forwarded-For": {"203.0.113.9, 10.1.1.1"}, "Forwarded": {"for=10.1.1.1"}}},
		{"a proxy overwrites X-Forwarded-For, and passes on the client's Forwarded", "10.0.0.1:80", "10.0.0.1:80", http.Header{"X-Forwarded-For": {"10.1.1.1"}, "Forwarded": {"for=203.0.113.9, for=10.1.1.1"}}},
		{"no address", "@", "@", http.Header{"X-Forwarded-For": {"203.0.113.9"}}},
	} {
		if got := proxies.Client(c.remote, c.header); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
	if got := Proxies(nil).Client("10.0.0.1:80", http.Header{"X-Forwarded-For": {"203.0.113.9"}}); got != "10.0.0.1:80" {
		t.Errorf("without proxies: %s", got)
	}
}

func TestReadHeader(t *testing.T) {
	const v2 = "\r\n\r\n\x00\r\nQUIT\n"
	for _, c := range []struct{ name, text, client, rest string }{
		{"version 1", "PROXY TCP4 203.0.113.9 10.0.0.1 4711 443\r\nGET / HTTP/1.1\r\n", "203.0.113.9:4711", "GET / HTTP/1.1\r\n"},
		{"version 1, IPv6", "PROXY TCP6 2001:db8::1 2001:db8::2 4711 443\r\n\x16\x03\x01", "[2001:db8::1]:4711", "\x16\x03\x01"},
		{"version 1, as nginx writes it", "PROXY TCP6 203.0.113.9 ::1 4711 443\r\n", "203.0.113.9:4711", ""},
		{"version 1, not said", "PROXY UNKNOWN\r\nGET", "", "GET"},
		{"version 2", v2 + "\x21\x11\x00\x0c\xcb\x00\x71\x09\x0a\x00\x00\x01\x12\x67\x01\xbbGET", "203.0.113.9:4711", "GET"},
		{"version 2, a health check", v2 + "\x20\x00\x00\x00GET", "", "GET"},
		{"none", "GET / HTTP/1.1\r\n", "", "GET / HTTP/1.1\r\n"},
		{"none, HTTP/2", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"},
		{"none, TLS", "\x16\x03\x01\x02\x00", "", "\x16\x03\x01\x02\x00"},
		{"nothing", "", "", ""},
	} {
		client, rest, err := ReadHeader(strings.NewReader(c.text))
		got := ""
		if client != nil {
			got = client.String()
		}
		if err != nil || got != c.client || string(rest) != c.rest {
			t.Errorf("%s: %q and %q, %v, want %q and %q", c.name, got, rest, err, c.client, c.rest)
		}
	}
	for _, text := range []string{"PROXY TCP4 a b c d\r\n", "PROXY " + strings.Repeat("x", 200), v2 + "\x21\x11\x00\x0c\xcb"} {
		if client, _, err := ReadHeader(strings.NewReader(text)); err == nil {
			t.Errorf("%q is taken for the header of %v", text, client)
		}
	}
	if _, _, err := ReadHeader(iotest.ErrReader(io.ErrClosedPipe)); err != io.ErrClosedPipe {
		t.Errorf("a connection that breaks: %v", err)
	}
}

func FuzzClient(f *testing.F) {
	f.Add("203.0.113.9, 10.0.0.1", `for="[2001:db8::1]:4711", for=10.0.0.1;by=a`)
	proxies := Proxies{netip.MustParsePrefix("10.0.0.0/8")}
	f.Fuzz(func(t *testing.T, x, forwarded string) {
		got := proxies.Client("10.0.0.1:80", http.Header{"X-Forwarded-For": {x, "198.51.100.7"}, "Forwarded": {forwarded}})
		if got != "198.51.100.7:0" && got != "10.0.0.1:80" {
			t.Errorf("a client made itself %s", got)
		}
	})
}

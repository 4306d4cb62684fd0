package relay

import (
	"bytes"
	"log/slog"
	"net/netip"
	"strings"
	"testing"

	"freshet/relay/clients"
)

// Whoever runs a proxy and did not list it is told, and not with every subscriber.
func TestCrowdIsLoggedOnce(t *testing.T) {
	for _, c := range []struct {
		proxies clients.Proxies
		want    string
	}{
		{nil, "add it to listen.proxies"},
		{clients.Proxies{netip.MustParsePrefix("192.0.2.1/32")}, "have it send X-Forwarded-For"},
	} {
		var log bytes.Buffer
		r := newTestRelay(t, Config{Limits: Limits{Subscribers: 400, AddressShare: 0.1}, Proxies: c.proxies, Log: slog.New(slog.NewTextHandler(&log, nil))})
		come := func(from string, n int) {
			for range n {
				if _, over := r.admission.subscriber(from); over != "" {
					t.Fatal("refused: ", over)
				}
			}
		}
		come("192.0.2.2:1", 19)
		come("192.0.2.1:1", 19)
		if log.Len() > 0 {
			t.Errorf("19 subscribers are a crowd: %s", &log)
		}
		come("192.0.2.1:1", 10)
		come("192.0.2.2:1", 10)
		if text := log.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "address=192.0.2.1 subscribers=20") || !strings.Contains(text, c.want) {
			t.Errorf("the log says %q", text)
		}
	}
}

func TestAMirrorIsNoCrowd(t *testing.T) {
	var log bytes.Buffer
	r := newTestRelay(t, Config{Limits: Limits{Subscribers: 400, AddressShare: 0.1}, Log: slog.New(slog.NewTextHandler(&log, nil))})
	for range 30 {
		if _, over := r.admission.mirrorStream("192.0.2.1:1"); over != "" {
			t.Fatal("refused: ", over)
		}
	}
	if log.Len() > 0 {
		t.Errorf("the log says %q", &log)
	}
}

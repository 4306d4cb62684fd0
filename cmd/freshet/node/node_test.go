package node

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"freshet/cluster"
	"freshet/cmd/freshet/config"
	"freshet/relay"
)

// TestRelayConfigIsComplete makes every setting of the relay differ from its zero, and
// wants to find it there: a limit that is documented and handed on to nobody would be none.
func TestRelayConfigIsComplete(t *testing.T) {
	c := config.Default()
	c.Topics.Coalesce = time.Millisecond
	c.Limits.Connections, c.Limits.Handshakes = 1, 1
	c.DrainDelay = time.Second
	c.Log.Requests, c.Log.Authenticated = 1, true
	c.Publish.Tokens = []config.Token{{Token: "a"}}
	c.Access = config.Access{Public: []string{"a"}, Secret: "a", Keys: "a", Issuer: "a", Audience: "a", Cookie: "a", Query: true, Ask: "a", Claim: "a", Read: []string{"a"}}
	c.Access.OtherSecrets = []string{"b"}
	c.CDN.Vary = true
	c.Dev = true
	c.Listen.IOUring = false
	c.Compress.Except = []string{"c"}
	c.Compress.WebSocket = true
	c.Listen.AdminToken = "a"
	c.Listen.AdminHosts = []string{"b"}
	c.Listen.Proxies = []string{"::1"}
	c.Listen.HTTP3, c.Listen.HTTP3Advertise, c.Listen.Health = config.HTTP3On, 444, true
	rc := reflect.ValueOf(relayConfig(c))
	// These are the service's to set, or the cluster's.
	others := []string{"Public", "HTTP3", "TLS", "Plain", "AdminListener", "Pages", "AdminPages", "Upstream", "Archive", "Committer", "Logs", "Others", "Peers", "KeyScope", "Ready", "Log", "Metrics", "Transport"}
	for i := range rc.NumField() {
		name := rc.Type().Field(i).Name
		field := rc.Field(i)
		if slices.Contains(others, name) {
			continue
		}
		if field.IsZero() {
			t.Errorf("%s is not set", name)
		}
		if field.Kind() != reflect.Struct {
			continue
		}
		for j := range field.NumField() {
			if field.Field(j).IsZero() && !slices.Contains(others, field.Type().Field(j).Name) {
				t.Errorf("%s.%s is not set", name, field.Type().Field(j).Name)
			}
		}
	}
}

// TestNoOriginsMeansNone guards a difference that is easily lost: to the relay, nil is
// everybody.
func TestNoOriginsMeansNone(t *testing.T) {
	c := config.Default()
	c.CORS.Origins = nil
	if got := relayConfig(c).Origins; got == nil {
		t.Error("no origins in the file, and the relay takes it for all")
	}
}

// The zero value of relay.Config and the reference file must mean the same limits.
func TestDefaultsAgree(t *testing.T) {
	limits := func(c relay.Config) map[string]float64 {
		c.Logs, c.Metrics = cluster.New("alone", nil), prometheus.NewRegistry()
		if _, err := relay.New(c); err != nil {
			t.Fatal(err)
		}
		families, err := c.Metrics.Gather()
		if err != nil {
			t.Fatal(err)
		}
		all := map[string]float64{}
		for _, f := range families {
			if f.GetName() != "freshet_relay_limit" {
				continue
			}
			for _, m := range f.Metric {
				all[m.Label[0].GetValue()] = m.Gauge.GetValue()
			}
		}
		return all
	}
	got := limits(relay.Config{})
	if diff := cmp.Diff(limits(relayConfig(config.Default())), got); diff != "" || len(got) < 10 {
		t.Errorf("%d limits; in the reference and in package relay (-want +got):\n%s", len(got), diff)
	}
}

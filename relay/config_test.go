package relay

import (
	"net"
	"strings"
	"testing"
	"time"

	"freshet/cluster"
	"freshet/relay/access"
)

func TestConfigDefaults(t *testing.T) {
	c, err := Config{}.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	wantTopics := Topics{Events: 4096, Bytes: 1 << 20, Age: 24 * time.Hour, Forget: 24 * time.Hour}
	if c.Topics != wantTopics {
		t.Errorf("topics: %+v", c.Topics)
	}
	if c.Limits.Connections < 1 { // depends on the machine; a test of package node compares all limits with the reference
		t.Errorf("limits.connections: %d", c.Limits.Connections)
	}
	if c.Heartbeat != 15*time.Second || c.Stall != 30*time.Second || c.Drain != 30*time.Second || c.Retry != 2*time.Second {
		t.Errorf("times: %v %v %v %v", c.Heartbeat, c.Stall, c.Drain, c.Retry)
	}
	if len(c.Origins) != 1 || c.Origins[0] != "*" {
		t.Errorf("origins: %q", c.Origins)
	}
}

func TestConfigMistakes(t *testing.T) {
	for _, c := range []struct {
		config Config
		says   string
	}{
		{Config{Topics: Topics{Events: -1}}, "topics.events"},
		{Config{Topics: Topics{Coalesce: -1}}, "topics.coalesce"},
		{Config{Limits: Limits{Publishes: -1}}, "limits.publishes"},
		{Config{Limits: Limits{AddressShare: 1.5}}, "limits.address_share"},
		{Config{Limits: Limits{Memory: 1 << 20}, Topics: Topics{Bytes: 2 << 20}}, "limits.memory"},
		{Config{Stall: -time.Second}, "stall"},
		{Config{DrainDelay: -1}, "drain_delay"},
		{Config{Public: &net.TCPListener{}}, "TLS"},
		{Config{Origins: []string{"https://a.example", "b.example"}}, "cors.origins[1]"},
		{Config{Origins: []string{"https://a.example/app"}}, "cors.origins[0]"},
		{Config{Access: access.Config{Publishers: publishers("")}}, "publish.tokens[0]"},
	} {
		c.config.Logs = cluster.New("alone", nil)
		if _, err := New(c.config); err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%v, want an error about %s", err, c.says)
		}
	}
	if _, err := New(Config{}); err == nil || !strings.Contains(err.Error(), "Logs") {
		t.Errorf("%v, want an error about Logs", err)
	}
}

package cluster

import (
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"freshet/cluster/agree"
	"freshet/cluster/internal/link"
)

// A puppet of another release opens a link to a starting relay, and sends one message.
func TestLinkNegotiation(t *testing.T) {
	const survey, unknownKind = "\x21", "\x7f"
	for _, x := range []struct {
		name, min, max, message string
		protocol                uint8
		mismatch                string
	}{
		{name: "first release", min: "1", message: survey, protocol: 1},
		{name: "later release", min: "1", max: "5", message: unknownKind, protocol: 2},
		{name: "no common version", min: "3", max: "5", mismatch: "it speaks link protocol 3 to 5, this relay speaks 1 to 2"},
		{name: "unreleased build", min: "1", message: survey + "x", mismatch: "not link protocol 1"},
	} {
		t.Run(x.name, func(t *testing.T) {
			onNetwork(t, 0, func(t *testing.T, c *testCluster) {
				var log logRecorder
				r := c.add("r1", func(n *Node) { n.Log, n.Version = log.logger(), "v2" })
				identity, err := deriveIdentity("puppet", "test", c.keys)
				must(t, err)
				transport := (&Links{identity: identity, dial: c.net.Host("puppet").Dial}).transport(t.Context(), "r1")
				body, out := io.Pipe()
				defer out.Close()
				req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+r.members.Alive()[0].Link+linkPath, body)
				must(t, err)
				req.Header = http.Header{headerRelay: {"puppet"}, headerProtocol: {x.min}, headerMaxProtocol: {x.max}, headerFeatures: {"1f"}}
				res, err := transport.RoundTrip(req)
				must(t, err)
				defer res.Body.Close()
				if res.StatusCode == http.StatusOK {
					out.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(x.message))), x.message...))
				}
				time.Sleep(link.MaxSilence * 9 / 10)
				if got := r.links.protocol("puppet"); got != x.protocol {
					t.Errorf("the link speaks protocol %d, want %d", got, x.protocol)
				}
				if got := r.links.features("puppet"); x.protocol != 0 && got != 0x1f || featuresOf(res.Header) != agree.SupportedFeatures() {
					t.Errorf("the puppet's features read as %#x, and the relay declares %q", got, res.Header.Get(headerFeatures))
				}
				if err := r.RequireUpgraded("this"); (err != nil) != (x.protocol == 1) || err != nil && !strings.Contains(err.Error(), "runs on puppet") {
					t.Errorf("a feature that needs all relays gets %v", err)
				}
				time.Sleep(meetTimeout + time.Second/2)
				status, err := r.Status(t.Context())
				must(t, err)
				if status.Members[0].Version != "v2" || x.mismatch == "" && len(status.Incompatible) > 0 {
					t.Errorf("status: %+v", status)
				}
				for where, text := range map[string]string{
					"status": status.Incompatible["puppet"], "readiness": fmt.Sprint(r.Ready()), "log": fmt.Sprint(log.lines("level=ERROR")),
				} {
					if !strings.Contains(text, x.mismatch) {
						t.Errorf("the %s has %q, want %q", where, text, x.mismatch)
					}
				}
				time.Sleep(2 * mismatchAge) // the puppet is gone
				must(t, r.Ready())
				must(t, r.RequireUpgraded("this"))
			})
		})
	}
}

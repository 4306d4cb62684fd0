package story

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/internal/clusterflags"
	"freshet/cmd/freshet/internal/tools/testcert"
)

// BenchmarkTicketArrival compares a relay's CPU time for a viewer who connects over HTTP/2,
// subscribes and leaves: with a full handshake, and with another relay's session ticket.
// The target for resumed/full is 0.4 with RSA.
func BenchmarkTicketArrival(b *testing.B) {
	b.Run("ECDSA", func(b *testing.B) { measureArrivals(b, testcert.Options{Host: "localhost"}) })
	b.Run("RSA-2048", func(b *testing.B) { measureArrivals(b, testcert.Options{Host: "localhost", RSABits: 2048}) })
}

func measureArrivals(b *testing.B, certificate testcert.Options) {
	pair := testcert.WriteFile(b, testcert.New(certificate).PEM())
	gossip, err := child.FreeAddresses(2)
	if err != nil {
		b.Fatal(err)
	}
	members := clusterflags.New(gossip...)
	start := func(i int) *program {
		settings := members.Settings(fmt.Sprint("r", i), gossip[i], clusterflags.AnyPort, "tls.cert="+pair, "tls.key="+pair, "limits.address_share=1")
		return startProgram(b, clusterflags.Set(settings, "-public", "127.0.0.1:0", "-plain", "off", "-admin", "127.0.0.1:0")...)
	}
	issuer, measured := start(0), start(1)
	for _, curve := range []tls.CurveID{tls.X25519, tls.X25519MLKEM768} {
		b.Run(curve.String(), func(b *testing.B) {
			arrive := func(at *program, cache *firstTicket) (resumed bool) {
				client := &http.Client{Transport: &http.Transport{
					ForceAttemptHTTP2: true, DisableKeepAlives: true, DisableCompression: true,
					TLSClientConfig: &tls.Config{InsecureSkipVerify: true, ClientSessionCache: cache, CurvePreferences: []tls.CurveID{curve}},
				}}
				response, err := client.Get(at.URL("public") + "/events/scores")
				if err != nil || response.StatusCode != http.StatusOK {
					b.Error(response, err)
					return false
				}
				response.Body.Close()
				return response.TLS.DidResume
			}
			var issued firstTicket
			arrive(issuer, &issued)
			for deadline := time.Now().Add(time.Minute); !arrive(measured, &issued); time.Sleep(100 * time.Millisecond) {
				if time.Now().After(deadline) {
					b.Fatal("the other relay does not accept the ticket")
				}
			}
			const rounds, clients, each = 3, 20, 30
			cost := func(ticket *tls.ClientSessionState) float64 {
				before := measured.metric(b, "process_cpu_seconds_total")
				var all sync.WaitGroup
				for range clients {
					all.Go(func() {
						for range each {
							if resumed := arrive(measured, &firstTicket{ticket}); resumed != (ticket != nil) {
								b.Errorf("resumed = %v", resumed)
							}
						}
					})
				}
				all.Wait()
				return (measured.metric(b, "process_cpu_seconds_total") - before) * 1e6 / (rounds * clients * each)
			}
			var full, resumed float64
			for b.Loop() {
				for range rounds {
					full += cost(nil)
					resumed += cost(issued.state)
				}
			}
			b.ReportMetric(full/float64(b.N), "cpu-us/full")
			b.ReportMetric(resumed/float64(b.N), "cpu-us/resumed")
			b.ReportMetric(resumed/full, "resumed/full")
		})
	}
}

// firstTicket is a tls.ClientSessionCache that never replaces its ticket.
type firstTicket struct{ state *tls.ClientSessionState }

func (c *firstTicket) Get(string) (*tls.ClientSessionState, bool) { return c.state, c.state != nil }

func (c *firstTicket) Put(_ string, state *tls.ClientSessionState) {
	if c.state == nil {
		c.state = state
	}
}

package story

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	"freshet/cmd/freshet/internal/tools/world"
)

var narrowScript = flag.String("narrow.script", "../../../relay/script/freshet.js", "the script that the pages of BenchmarkNarrow run")

const narrowDelay = 20 * time.Millisecond // one way

// A narrowTicker is the relay's setting and the kind of data on which a page's bytes depend.
type narrowTicker struct {
	name          string
	coalesce      time.Duration
	hasRandomText bool // see farStage
}

var (
	coalescedTicker = narrowTicker{name: "coalesced", coalesce: 500 * time.Millisecond}
	narrowTickers   = []narrowTicker{{name: "defaults"}, {name: "random", hasRandomText: true}, coalescedTicker}
)

// BenchmarkNarrow measures pages with freshet.js on a ticker of 200 keys and 20 events a second: how
// they recover on a path with twice the bandwidth that they need, and what each option takes.
func BenchmarkNarrow(b *testing.B) {
	b.Run("outage", func(b *testing.B) {
		benchmarkRecovery(b, func(s *narrowStage) {
			s.SetPath(world.Path{Delay: narrowDelay, Loss: 1})
			time.Sleep(12 * time.Second)
		})
	})
	b.Run("burst", func(b *testing.B) {
		benchmarkRecovery(b, func(s *narrowStage) {
			for range 200 {
				s.quote(b.Context(), "ticker", 8, 200)
				time.Sleep(100 * time.Millisecond)
			}
		})
	})
	for _, row := range []struct{ name, followed string }{
		{"all", `["ticker"]`},
		{"every", `["ticker", {"every": "1s"}]`},
		{"delta", `["ticker", {"delta": true}]`},
		{"keys", `["ticker", {"keys": ["K000*", "K001*", "K002*", "K003*", "K004*"]}]`},
		{"two-topics", `[["ticker", "quiet"]]`},
		{"websocket", `["ticker", {"transport": "websocket"}]`},
	} {
		for _, ticker := range narrowTickers {
			b.Run("bytes/"+ticker.name+"/"+row.name, func(b *testing.B) {
				b.ReportMetric(float64(newNarrowStage(b, ticker, 1, row.followed).usualRate())/1000, "kB/s")
				b.ReportMetric(0, "ns/op")
			})
		}
	}
}

func benchmarkRecovery(b *testing.B, fault func(*narrowStage)) {
	const pages = 100
	s := newNarrowStage(b, coalescedTicker, pages, `["ticker"]`)
	path := world.Path{Delay: narrowDelay, Rate: 2 * s.usualRate()}
	s.SetPath(path)
	fault(s)
	s.SetPath(path)
	var lastMarked, congested float64
	for began, tick := time.Now(), time.Tick(time.Second); time.Since(began) < 2*time.Minute; <-tick {
		if s.current.Load() < pages {
			lastMarked = time.Since(began).Seconds()
		}
		congested += s.hubs[0].sum("freshet_relay_congested ")
	}
	if silence := time.Since(time.Unix(s.reportedAt.Load(), 0)); silence > 10*time.Second {
		b.Fatalf("Node has not reported for %v", silence)
	}
	b.ReportMetric(lastMarked, "s-until-all-current")
	b.ReportMetric(float64(s.current.Load()), "current-after-120s")
	b.ReportMetric(float64(s.sockets.Load()), "websockets")
	b.ReportMetric(congested, "s-congested")
	b.ReportMetric(0, "ns/op")
}

// A narrowStage has a single relay in one region, and its pages in the other.
type narrowStage struct {
	farStage
	current, sockets atomic.Int64
	reportedAt       atomic.Int64 // in Unix seconds
}

// newNarrowStage returns when all pages are current. followed has the arguments of follow, as JSON.
func newNarrowStage(b *testing.B, ticker narrowTicker, pages int64, followed string) *narrowStage {
	if _, err := os.Stat("../testdata/clients/node_modules/ws"); err != nil {
		b.Skip("needs the npm packages of make tools")
	}
	s := &narrowStage{farStage: farStage{World: world.New(b, world.Path{Delay: narrowDelay}), t: b}}
	s.hasRandomText = ticker.hasRandomText
	public := s.Near.Address + ":8443"
	s.hubs = []farRelay{s.start(s.Near, "relay", 8000, []string{
		"listen.public=" + public, "tls.self_signed=true", "publish.tokens=publisher-of-this-world",
		"topics.coalesce=" + ticker.coalesce.String(), "limits.address_share=1",
	})}
	s.quote(b.Context(), "ticker", 1000, 200)
	s.quote(b.Context(), "quiet", 1, 1)
	s.tick("ticker", 20)

	node := exec.CommandContext(b.Context(), "node", "../testdata/clients/pages.mjs", *narrowScript, public, fmt.Sprint(pages), followed)
	node.Stderr = os.Stderr
	reports, err := node.StdoutPipe()
	if err != nil {
		b.Fatal(err)
	}
	if err := s.Far.Do(node.Start); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := node.Wait(); node.ProcessState.Exited() { // and was not killed
			b.Error("the pages ended early:", err)
		}
	})
	go func() {
		for {
			var current, sockets int64
			if _, err := fmt.Fscan(reports, &current, &sockets); err != nil {
				return
			}
			s.current.Store(current)
			s.sockets.Store(sockets)
			s.reportedAt.Store(time.Now().Unix())
		}
	}()
	s.await("all pages are current", func() bool { return s.current.Load() == pages })
	return s
}

// usualRate returns the bytes a second that the pages take once they have settled, with TLS, TCP and IP.
func (s *narrowStage) usualRate() int {
	const seconds = 15
	time.Sleep(5 * time.Second)
	before := s.Carried()
	time.Sleep(seconds * time.Second)
	return int(s.Carried()-before) / seconds
}

package story

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
)

var withoutVersions = flag.Bool("database.unversioned", false, "run TestDatabaseMainJob without the version rule, to see it fail")

// Four workers race for 100 rows, through a hung relay, a kill and a rolling restart. No key goes back
// at any page, and each page ends equal to the table.
//
//	requests ─► gunicorn ─► PostgreSQL ─► snapshots.py
//	               └──────► three relays ◄─────┘
//	                             └─► a page at each
func TestDatabaseMainJob(t *testing.T) {
	t.Parallel()
	s := newDatabaseStage(t)
	s.runLine(s.workers, "schema.sql")
	s.db.query("insert into matches select 'm' || n, '0:0' from generate_series(0, 99) as n")
	config := examplesSource + "/database/versions.yaml"
	if *withoutVersions {
		config = s.editConfig("versions.yaml", `version: "{v}", version_for: 2m, `, "")
	}
	c := startScoresCluster(t, config)
	s.runLine(s.workers, "snapshots.py", frequentSnapshots, c.relaysFrom(c.relays[0]), "FRESHET_TOKEN="+chaosToken)
	for _, r := range c.relays {
		c.pages[r] = s.openPage(r.url)
		s.awaitTable(c.pages[r])
	}
	hung := c.owner()
	s.runLine(s.workers, "gunicorn", c.relaysFrom(hung), "FRESHET_TOKEN="+chaosToken)
	stopWrites := startRacingWrites(s)
	defer stopWrites()
	c.awaitTraffic()

	t.Log("the owner hangs, with the workers' requests in its sockets")
	c.step(hung.pause)
	c.pages[hung].shows("#marks", "stale")
	c.step(hung.resume)

	t.Log("the owner is killed")
	killed := c.owner()
	c.collectCounters(killed)
	c.step(killed.kill)
	c.step(killed.start)

	t.Log("a rolling restart")
	for _, r := range c.relays {
		c.owner()
		c.collectCounters(r)
		c.step(r.leave)
		c.step(r.start)
	}

	stopWrites()
	for _, r := range c.relays {
		page := c.pages[r]
		s.awaitTable(page)
		c.collectCounters(r)
		t.Logf("the page at %s got %s", r.name, page.evaluate("JSON.stringify(counts)"))
		page.await("it has seen removals and liveness events", "counts.removals > 0 && counts.livenessEvents > 0")
		for _, source := range []string{"event", "shown"} {
			back := page.strings(fmt.Sprintf("regressions.filter((r) => r.startsWith(%q))", source))
			if len(back) > 0 {
				t.Errorf("at %s, keys went back %d times, beginning with %q", r.name, len(back), back[:min(len(back), 5)])
			}
		}
	}
	t.Logf("%s changes, %v outdated events", s.db.query("select last_value - 100 from versions"), c.outdated)
	if c.outdated == 0 || c.unversioned > 0 {
		t.Errorf("%v events were outdated and %v unversioned, want some and none", c.outdated, c.unversioned)
	}
}

// startRacingWrites sends bursts of three concurrent requests for one row. Each score is unique.
func startRacingWrites(s *databaseStage) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		random := rand.New(rand.NewPCG(1, 1))
		pace := time.Tick(75 * time.Millisecond)
		for round := 1; ctx.Err() == nil && !s.t.Failed(); round++ {
			match := fmt.Sprint("m", random.IntN(100))
			var burst sync.WaitGroup
			for i := range 3 {
				if random.IntN(5) == 0 {
					burst.Go(func() { s.write("DELETE", match, "") })
				} else {
					burst.Go(func() { s.write("PUT", match, fmt.Sprintf("%d:%d", round, i)) })
				}
			}
			burst.Wait()
			<-pace
		}
	})
	return func() {
		cancel()
		writer.Wait()
	}
}

// A scoresCluster is three relays as processes, each with a page.
type scoresCluster struct {
	t      *testing.T
	relays []*chaosRelay
	pages  map[*chaosRelay]*siteTab

	outdated, unversioned float64 // the sums of collectCounters
}

func startScoresCluster(t *testing.T, config string) *scoresCluster {
	t.Helper()
	free, err := child.FreeAddresses(12)
	if err != nil {
		t.Fatal(err)
	}
	gossip := []string{free[2], free[6], free[10]}
	c := &scoresCluster{t: t, pages: map[*chaosRelay]*siteTab{}}
	for i := range 3 {
		r := newChaosRelay(t, fmt.Sprint("r", i+1), [4]string(free[4*i:]), gossip)
		r.args = append(r.args, "-config", config, "-set", "cluster.expect=3")
		r.keepHistory()
		c.relays = append(c.relays, r)
	}
	startAll(t, c.relays)
	return c
}

// relaysFrom returns the variable that has a publisher try all relays, beginning with one.
func (c *scoresCluster) relaysFrom(first *chaosRelay) string {
	urls := []string{first.url}
	for _, r := range c.relays {
		if r != first {
			urls = append(urls, r.url)
		}
	}
	return "RELAYS=" + strings.Join(urls, " ")
}

// owner waits until the cluster is whole and the topic has a standby.
func (c *scoresCluster) owner() *chaosRelay {
	c.t.Helper()
	var views []adminView
	for _, r := range c.relays {
		r.awaitMembers(len(c.relays))
		views = append(views, r.adminView)
	}
	name, _ := awaitOwner(c.t, "scores", views)
	return c.relays[slices.IndexFunc(c.relays, func(r *chaosRelay) bool { return r.name == name })]
}

// step does something to a relay, and waits until events flow again.
func (c *scoresCluster) step(action func() error) {
	c.t.Helper()
	if err := action(); err != nil {
		c.t.Fatal(err)
	}
	c.awaitTraffic()
}

// awaitTraffic waits until the page of each running relay has got more values, and has no mark.
func (c *scoresCluster) awaitTraffic() {
	c.t.Helper()
	for _, page := range c.pages {
		page.run("window.wanted = counts.values + 20")
	}
	for r, page := range c.pages {
		if r.up.Load() {
			page.await("values arrive at "+r.name, "counts.values >= wanted && !marks.textContent")
		}
	}
}

// collectCounters must be called once for each process, before it ends.
func (c *scoresCluster) collectCounters(r *chaosRelay) {
	c.outdated += r.count("freshet_relay_outdated_events_total")
	c.unversioned += r.count("freshet_relay_unversioned_events_total")
}

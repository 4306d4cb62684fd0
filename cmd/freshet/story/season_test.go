package story

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
)

var seasonFailovers = flag.Int("season.failovers", 6, "how many failovers TestSeason has")

const seasonForget = 30 * time.Second

// A season is the main job with short retention: one feed, three hubs with a history, an edge and a mirror.
type season struct {
	t            *testing.T
	origin       *countingOrigin
	hubs         []*chaosRelay
	edge, mirror *chaosRelay
	newcomer     *chaosRelay // has yet to start
	public       map[*chaosRelay]*feedRelay
	news         []string // all events of a topic that retains them
}

func newSeason(t *testing.T) *season {
	program := relayCommand(t).Path
	s := &season{t: t, origin: newCountingOrigin(t), public: map[*chaosRelay]*feedRelay{}}
	addresses, err := child.FreeAddresses(30)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "freshet.yaml")
	settings := fmt.Appendf(nil, "feeds: [{url: %q, topic: scores}]\n", s.origin.URL)
	if err := os.WriteFile(file, settings, 0o600); err != nil {
		t.Fatal(err)
	}
	var all []*chaosRelay
	for i, name := range []string{"r1", "r2", "r3", "newcomer", "edge", "mirror"} {
		at := addresses[5*i:]
		r := newChaosRelay(t, name, [4]string(at), []string{addresses[2], addresses[7], addresses[12]})
		switch name {
		case "mirror":
			r.args = []string{"-plain", at[0], "-admin", at[1],
				"-set", "mirror.of=" + strings.Join([]string{all[0].url, all[1].url, all[2].url}, ",")}
			r.useRelease(filepath.Dir(program)) // as a process that is no member
		case "edge":
			r.args = append(r.args, "-config", file, "-set", "cluster.role=edge")
		default:
			r.args = append(r.args, "-config", file, "-set", "cluster.role=hub", "-set", "cluster.expect=3")
			r.keepHistory()
		}
		r.args = append(r.args, "-public", at[4], "-self-signed", "-set", "topics.events=1000", "-set", "topics.linger=1s",
			"-set", fmt.Sprint("topics.forget=", seasonForget), "-set", fmt.Sprint("topics.ended=", seasonForget))
		r.args = append(r.args, "-set", "compress.memory=8MiB") // the default pool of compressors fills for too long
		s.public[r] = &feedRelay{adminView: adminView{url: "https://" + at[4]}}
		all = append(all, r)
	}
	s.hubs, s.newcomer, s.edge, s.mirror = all[:3], all[3], all[4], all[5]
	startAll(t, s.hubs)
	startAll(t, all[4:])
	return s
}

func (s *season) publish(path, data string) (id string) {
	return exchange{Method: "POST", Path: "/events/" + path, Token: chaosToken, Body: data, Status: http.StatusCreated}.check(s.t, s.edge.url)
}

// play publishes news and a match, and waits until the viewers have further scores. Every second match is ended.
func (s *season) play(viewers []*countingViewer) {
	round := len(s.news)
	s.news = append(s.news, fmt.Sprint(s.publish("news", fmt.Sprint(round)), " =", round))
	match, report := fmt.Sprint("matches/", round), strings.Repeat("x", 50_000)
	event := s.publish(match+"?key=report", report) + " =" + report
	exchange{Path: "/events/" + match + "?from=start", Status: http.StatusOK, Events: []string{event}}.check(s.t, s.mirror.url)
	if round%2 == 0 {
		exchange{Method: "DELETE", Path: "/events/" + match, Token: chaosToken, Status: http.StatusNoContent}.check(s.t, s.edge.url)
	}
	newest := s.origin.newest.Add(10)
	for _, v := range viewers {
		awaitOutcome(s.t, "a viewer has all scores", func() (string, bool) { return v.String(), v.newest() == newest })
	}
}

// rest lets unused topics be forgotten. Each failover starts their idle time again.
func (s *season) rest(viewers []*countingViewer) {
	for range 4 {
		time.Sleep(seasonForget / 3)
		s.play(viewers)
	}
}

// owner waits until the scores have a standby.
func (s *season) owner() *chaosRelay {
	name, _ := awaitOwner(s.t, "scores", []adminView{s.hubs[0].adminView, s.hubs[1].adminView, s.hubs[2].adminView})
	return s.hubs[slices.IndexFunc(s.hubs, func(r *chaosRelay) bool { return r.name == name })]
}

// The owner of the feed's topic is killed again and again, while other topics come and go. "make season" runs
// enough failovers to show that the relays' resources level off.
func TestSeason(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	s := newSeason(t)
	viewers := []*countingViewer{
		viewCount(t, 2, []*feedRelay{s.public[s.owner()], s.public[s.hubs[0]], s.public[s.hubs[1]], s.public[s.hubs[2]]}, ""),
		viewCount(t, 3, []*feedRelay{s.public[s.edge]}, ""),
		viewCount(t, 2, []*feedRelay{s.public[s.mirror]}, ""),
	}
	s.play(viewers)
	gapsAtStart := gapsOf(viewers) // the feed may have moved before it had an id
	samples := map[string][]float64{}
	for i := range *seasonFailovers {
		if i%50 == 49 {
			s.rest(viewers)
		}
		owner := s.owner()
		s.origin.newest.Add(10) // some are under way at the kill
		if err := owner.kill(); err != nil {
			t.Fatal(err)
		}
		s.play(viewers)
		startAll(t, []*chaosRelay{owner})
		s.play(viewers)
		for _, metric := range []string{"go_memstats_heap_alloc_bytes", "go_goroutines", "freshet_history_bytes"} {
			for _, r := range slices.Concat(s.hubs, []*chaosRelay{s.edge, s.mirror}) {
				name := metric + " at " + r.name
				samples[name] = append(samples[name], r.count(metric))
			}
		}
	}
	if gaps := gapsOf(viewers) - gapsAtStart; gaps > 0 {
		t.Errorf("the failovers caused %d gaps: %v", gaps, viewers)
	}

	startAll(t, []*chaosRelay{s.newcomer})
	s.play([]*countingViewer{viewCount(t, 2, []*feedRelay{s.public[s.newcomer]}, fmt.Sprint(s.origin.newest.Load()-20))})
	for r := range s.public {
		exchange{Path: "/events/news?from=start", Status: http.StatusOK, Events: s.news}.check(t, r.url)
	}
	status, _ := s.owner().topic("scores")
	t.Logf("the scores have %d epochs", len(status.Lineage))
	if *seasonFailovers >= 150 { // before that, the rings still fill
		wantLevel(t, samples)
	}
}

func gapsOf(viewers []*countingViewer) (gaps int) {
	for _, v := range viewers {
		v.mu.Lock()
		gaps += v.gaps
		v.mu.Unlock()
	}
	return gaps
}

// wantLevel compares the medians of the last two thirds of each series. A steady growth from zero gives 5:3.
func wantLevel(t *testing.T, samples map[string][]float64) {
	median := func(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
	for name, values := range samples {
		third := len(values) / 3
		middle, last := median(values[third:2*third]), median(values[2*third:])
		t.Logf("%s: %.0f, %.0f, %.0f", name, median(values[:third]), middle, last)
		if last > 1.25*middle {
			t.Errorf("%s has grown from %.0f to %.0f", name, middle, last)
		}
	}
}

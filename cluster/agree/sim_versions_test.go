package agree

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

// A race gives the publishers' events versions. Each event has waited for up to two seconds since it got its
// version, so they arrive out of order. It is the topics' ringbuf.VersionOrder: an event's data is its name.
type race struct {
	versions map[string]time.Duration
}

func (r *race) Compare(a, b []byte) (int, bool) {
	x, hasX := r.versions[string(a)]
	y, hasY := r.versions[string(b)]
	return cmp.Compare(x, y), hasX && hasY
}

// startRace changes a world's plan. The protection outlasts the run.
func (w *world) startRace() {
	w.race = &race{versions: map[string]time.Duration{}}
	w.rules.Default.Version, w.rules.Default.VersionFor = w.race, time.Hour
	w.origin, w.plan.feed, w.plan.places = nil, false, false
	w.plan.fewKeys, w.plan.limits.Keys, w.rules.Default.Keys = false, simKeys, simKeys
	w.pubs = append(w.pubs, &publisher{w: w, id: 3})
}

// giveVersion is called whenever an event is posted.
func (w *world) giveVersion(name string) {
	if w.race == nil {
		return
	}
	if _, isRetry := w.race.versions[name]; !isRetry {
		w.race.versions[name] = w.now + w.between(0, 2*time.Second)
	}
}

func (c *checker) versionOf(e Entry) time.Duration {
	return c.w.race.versions[eventName(Entry{Body: e.Body})]
}

// wasOutdated reports whether an acknowledged event was rightly left out: an owner had a higher version of its key.
func (c *checker) wasOutdated(topic string, e Entry) bool {
	if _, shown := c.first[topic][eventName(e)]; shown || c.w.race == nil {
		return false
	}
	for _, n := range c.w.nodes {
		if t := n.topicOf(topic); t != nil && t.staged != nil { // its owner commits without showing
			c.noteWrites(topic, t.staged.after(0, t.staged.head()))
		}
	}
	key, _ := parseValue(e.Body)
	for name, w := range c.writes[topic] {
		if w.key == key && c.w.race.versions[name] > c.versionOf(e) {
			c.notices["outdated"]++
			return true
		}
	}
	return c.showsHigherVersion(topic, e)
}

// showsHigherVersion looks at the logs themselves, since the checker may not have noted the current step's writes.
func (c *checker) showsHigherVersion(topic string, e Entry) bool {
	key, _ := parseValue(e.Body)
	for _, n := range c.w.nodes {
		t := n.topicOf(topic)
		if t == nil || t.own == nil || key == "" {
			continue
		}
		for _, shown := range t.log.after(t.log.base, t.log.visible) {
			if other, _ := parseValue(shown.Body); other == key && c.versionOf(shown) > c.versionOf(e) {
				return true
			}
		}
	}
	return false
}

// checkRises checks that a published event does not take its key back, on whichever branch it is shown.
func (c *checker) checkRises(n *node, topic string, e Entry) {
	key, _ := parseValue(e.Body)
	if c.w.race == nil || key == "" || e.Merged {
		return
	}
	for l, seq := n.r.topics[topic].log, e.Seq-1; seq > 0; seq-- {
		before := c.entries[topic][l.position(seq)]
		if other, _ := parseValue(before.Body); other == key && c.versionOf(before) > c.versionOf(e) {
			c.fail("key %s of %s goes back at %v: %q follows %q", key, topic, e.Position, e.Body, before.Body)
		}
	}
}

// rankWritesByVersion makes finalValues expect the highest version of each key, in place of its latest write.
func (c *checker) rankWritesByVersion(topic string) {
	if c.w.race == nil {
		return
	}
	writes := c.writes[topic]
	byVersion := func(a, b string) int { return cmp.Compare(c.w.race.versions[a], c.w.race.versions[b]) }
	for i, name := range slices.SortedFunc(maps.Keys(writes), byVersion) {
		w, rank := writes[name], int64(2*i+2)
		w.first, w.last = rank, rank+min(w.last-w.first, 1) // outcomes asks whether the two differ
		writes[name] = w
	}
}

// TestSchedulesWithVersions plays schedules in which publishers race: no key goes back, only outdated events are
// dropped, and each key ends on its highest version.
func TestSchedulesWithVersions(t *testing.T) {
	if *simSeed != 0 {
		w := newWorld(*simSeed)
		w.startRace()
		w.trace = t.Logf
		t.Logf("plan %+v", w.plan)
		if failure := w.run(); failure != "" {
			t.Fatal(failure)
		}
		return
	}
	n := *simSeeds / 2
	if testing.Short() {
		n /= 10
	}
	failed := func(seed uint64, failure string) { t.Errorf("seed %d: %s", seed, failure) }
	total := runWorlds(*simFrom, n, *simMost, (*world).startRace, failed)
	for _, what := range []string{"notice outdated", "notice fork", "notice expiry"} {
		if total[what] == 0 {
			t.Errorf("no schedule had a %s", what)
		}
	}
	t.Logf("%d schedules: %v", n, total)
}

func TestKeysGoBackWithoutVersions(t *testing.T) {
	w := newWorld(1)
	w.startRace()
	w.rules.Default.Version = nil
	if failure := w.run(); !strings.Contains(failure, "goes back") {
		t.Errorf("the checker says %q, want a key that goes back", failure)
	}
}

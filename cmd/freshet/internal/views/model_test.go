package views

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/ringbuf"
)

var (
	modelSeed = flag.Uint64("views.seed", 1, "the first seed of the models")
	modelRuns = flag.Uint64("views.runs", 60, "how many schedules TestModel plays")
)

// TestModel plays random schedules against views of all kinds, and compares their outputs with what a
// view without faults would have made of all that the publishers meant to send. Each value equals the
// model's or is marked, no event is early or repeated, a repair of the sources repairs the outputs,
// outputs are down while their sources are silent, and at rest nothing happens and no hold is left.
func TestModel(t *testing.T) {
	runs := *modelRuns
	if testing.Short() {
		runs = min(runs, 6)
	}
	for seed := *modelSeed; seed < *modelSeed+runs; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { playSchedule(t, seed) })
		})
	}
}

// A message is the data of an event.
type message struct {
	ID     int            `json:"id"`
	Fields map[string]int `json:"fields"`
	Whole  bool           `json:"whole,omitempty"` // it is no patch
	Bad    bool           `json:"bad,omitempty"`   // programs fail on it
}

// A truth is a key's value at the publisher.
type truth struct {
	last   message
	merged map[string]int
}

// A modelSource is what a source would have without losses.
type modelSource struct {
	name   string
	values map[string]truth
	// lost has the keys with an event that fell into a gap since the last repair, so the source itself may
	// lack them. failed has those with an event on which programs fail.
	lost    map[string]bool
	failed  map[string]bool
	events  []int // ids of what was published
	endedAt time.Time
	erased  bool
}

func (s *modelSource) hasEnded() bool { return !s.endedAt.IsZero() }

// isSmall reports whether the source's limits are so low that it loses events and keys.
func (s *modelSource) isSmall() bool { return s.name == smallSource }

// A kind is a view, and its model.
type kind struct {
	config.View
	reads *kind // nil = the sources
	// place returns the output and the key for a key of a source; "" = the view leaves it out.
	place func(source, key string) (topic, outputKey string)
	value func(truth) any
	added bool // by a reload, so it lacks earlier events
}

func lastOf(t truth) any   { return t.last }
func idOf(t truth) any     { return t.last.ID }
func mergedOf(t truth) any { return t.merged }

const (
	keyed     = `select($key != null) | if .bad and ($remove | not) then error("bad") end | `
	patchItem = `data: .fields, remove: $remove, merge: (.whole | not)}`
)

func allKinds() []*kind {
	below := func(prefix string) func(string, string) (string, string) {
		return func(source, key string) (string, string) { return prefix + source, key }
	}
	listed := func(list, prefix string) func(string, string) (string, string) {
		return func(source, key string) (string, string) {
			if key != "a" {
				return list, ""
			}
			return list, prefix + source
		}
	}
	const listProgram = `select($key == "a") | ` + keyed + `{key: $topic, `
	every := &kind{View: config.View{Match: "s/*", Prefix: "every/", Every: 2 * time.Second}, place: below("every/"), value: lastOf}
	plain := &kind{View: config.View{Match: "s/*", Prefix: "copy/"}, place: below("copy/"), value: lastOf}
	list := &kind{View: config.View{Match: "s/*", Topic: "list", Transform: listProgram + `data: .id, remove: $remove}`}, place: listed("list", ""), value: idOf}
	return []*kind{
		every, plain, list,
		{View: config.View{Match: "s/*", Prefix: "delay/", Delay: 3 * time.Second}, place: below("delay/"), value: lastOf},
		{View: config.View{Match: "every/*", Prefix: "then/", Delay: 2 * time.Second}, reads: every, place: below("then/every/"), value: lastOf},
		{View: config.View{Match: "list", Prefix: "slow/", Every: time.Second}, reads: list, place: listed("slow/list", ""), value: idOf},
		{
			View:  config.View{Match: "copy/*", Topic: "scores", Every: time.Second, Transform: listProgram + patchItem},
			reads: plain, place: listed("scores", "copy/"), value: mergedOf,
		},
		{View: config.View{Match: "s/*", Prefix: "whole/", Transform: keyed + `{key: $key, ` + patchItem}, place: below("whole/"), value: mergedOf},
		{
			View:  config.View{Match: "every/*", Prefix: "joined/", Transform: keyed + `{key: $key, ` + patchItem},
			reads: every, place: below("joined/every/"), value: mergedOf,
		},
		{
			// The item is built in a way that no look at the text sees through.
			View:  config.View{Match: "s/*", Prefix: "hidden/", Delay: time.Second, Transform: keyed + `{key: $key, data: .fields, remove: $remove, ("mer" + "ge"): (.whole | not)}`},
			place: below("hidden/"), value: mergedOf,
		},
		{
			View:  config.View{Match: "s/*", Prefix: "named/", Transform: keyed + `{topic: "named/\($key)/\($topic)", key: "v", ` + patchItem},
			place: func(source, key string) (string, string) { return "named/" + key + "/" + source, "v" }, value: mergedOf,
		},
		{
			View:  config.View{Match: "s/*", Topic: "wide", Transform: keyed + `{key: "\($key) of \($topic)", data: .id, remove: $remove}`},
			place: func(source, key string) (string, string) { return "wide", key + " of " + source }, value: idOf,
		},
	}
}

// delay returns the sum of the delays from the sources to the view's output.
func (k *kind) delay() time.Duration {
	if k.reads == nil {
		return k.Delay
	}
	return k.Delay + k.reads.delay()
}

// outputOf returns the default output that a source's events reach.
func (k *kind) outputOf(source string) string {
	if k.reads != nil {
		source = k.reads.outputOf(source)
	}
	return (&rules{View: k.View}).outputOf(source)
}

// copies reports whether the output has the source's own events.
func (k *kind) copies() bool {
	return k.Transform == "" && (k.reads == nil || k.reads.copies())
}

// A schedule of the model: the cluster, and what it should have.
type model struct {
	*world
	random  *rand.Rand
	kinds   []*kind // that are configured
	unused  []*kind
	sources []*modelSource
	sentAt  map[int]time.Time // by id
	// restored says that a backup has taken events from all logs.
	restored bool
}

const smallSource = "s/small"

var modelKeys = []string{"a", "b", "c"}

// newModel returns a model with some views, and no world yet.
func newModel(seed uint64) *model {
	m := &model{random: rand.New(rand.NewPCG(seed, 0)), unused: allKinds(), sentAt: map[int]time.Time{}}
	for range 1 + m.random.IntN(5) {
		m.addKind(false)
	}
	for _, name := range []string{"s/1", "s/2", "s/3", smallSource} {
		m.sources = append(m.sources, &modelSource{name: name, values: map[string]truth{}, lost: map[string]bool{}, failed: map[string]bool{}})
	}
	return m
}

func playSchedule(t *testing.T, seed uint64) {
	m := newModel(seed)
	relays := 1
	if seed%12 == 0 {
		relays = 3
	}
	m.world = newWorld(t, relays, m.views(""))
	defer m.close()
	for range 10 + m.random.IntN(30) {
		m.act()
	}
	m.settle()
	m.check(false)
	m.repairAll()
	m.check(true)
	m.pause(silentAfter)
	for _, k := range m.kinds {
		m.checkSilence(k)
	}
	m.checkRest()
}

// addKind configures one more view, and the one that it reads.
func (m *model) addKind(added bool) {
	if len(m.unused) == 0 {
		return
	}
	k := m.unused[m.random.IntN(len(m.unused))]
	for _, k := range []*kind{k.reads, k} {
		if i := slices.Index(m.unused, k); i >= 0 {
			k.added = added
			m.kinds, m.unused = append(m.kinds, k), slices.Delete(m.unused, i, i+1)
		}
	}
}

// views returns the configuration, with a comment in each program.
func (m *model) views(comment string) (views []config.View) {
	for _, k := range m.kinds {
		v := k.View
		if v.Transform != "" {
			v.Transform += comment
		}
		views = append(views, v)
	}
	return views
}

// act does one random thing.
func (m *model) act() {
	s := m.sources[m.random.IntN(len(m.sources))]
	switch n := m.random.IntN(100); {
	case n < 8:
		m.pause(time.Duration(m.random.IntN(4000)) * time.Millisecond)
	case n < 11:
		m.pause(forgetAfter + 15*time.Second)
	case n < 16:
		m.addKind(true)
		m.reload(m.views([]string{"", " # merge", " # key"}[m.random.IntN(3)]))
	case n < 23:
		m.restart(m.random.IntN(len(m.relays)), time.Duration(m.random.IntN(4))*time.Second)
	case n < 26:
		m.watch(m.random.IntN(len(m.relays)), "s/empty")
	case n < 30:
		m.settle()
		m.check(false)
	case s.hasEnded():
	case n < 33 && len(m.relays) == 1 && len(s.events) > 0: // nothing marks a topic that a backup lacks
		m.restore(func() { m.publish(s.name, m.change(s, m.anyKey(), false)) })
		m.restored = true
	case n < 37 && len(s.events) > 0:
		s.endedAt, s.erased = time.Now(), m.random.IntN(3) == 0
		m.end(s.name, s.erased)
	case n < 45:
		m.lose(s, m.random.IntN(2) == 0)
	case n < 50 && len(s.values) > 0:
		m.snapshot(s)
	case n >= 94 && len(s.values) > 0:
		m.publish(s.name, gapBody(s.name, new("")))
	default:
		m.publishAny(s)
	}
}

func (m *model) publishAny(s *modelSource) {
	var bodies [][]byte
	for range 1 + m.random.IntN(3)*m.random.IntN(6) {
		bodies = append(bodies, m.anyEvent(s))
	}
	m.publish(s.name, bodies...)
}

func (m *model) anyKey() string { return modelKeys[m.random.IntN(len(modelKeys))] }

func (m *model) newMessage(s *modelSource) message {
	id := len(m.sentAt) + 1
	m.sentAt[id] = time.Now()
	s.events = append(s.events, id)
	return message{ID: id, Fields: map[string]int{fmt.Sprint("f", m.random.IntN(4)): id}}
}

func bodyOf(key string, remove bool, data message) []byte {
	h := ringbuf.Header{Key: []byte(key)}
	if remove {
		h.Op = ringbuf.OpRemove
	}
	return fmt.Appendf(h.Append(nil), "data: %s\n", jsonOf(data))
}

func jsonOf(value any) string {
	text, _ := json.Marshal(value)
	return string(text)
}

func (m *model) anyEvent(s *modelSource) []byte {
	switch key, n := m.anyKey(), m.random.IntN(10); n {
	case 0:
		return bodyOf("", false, m.newMessage(s))
	case 1:
		delete(s.values, key)
		return bodyOf(key, true, m.newMessage(s))
	default:
		return m.change(s, key, false)
	}
}

// change gives a key a patch or a whole value, and returns the event for that.
func (m *model) change(s *modelSource, key string, bad bool) []byte {
	data := m.newMessage(s)
	data.Whole, data.Bad = m.random.IntN(4) == 0, bad
	merged := map[string]int{}
	if !data.Whole {
		maps.Copy(merged, s.values[key].merged)
	}
	maps.Copy(merged, data.Fields)
	s.values[key] = truth{data, merged}
	return bodyOf(key, false, data)
}

// lose changes a key by an event that programs fail on, or that the source reports as a gap.
func (m *model) lose(s *modelSource, byGap bool) {
	key := m.anyKey()
	_, existed := s.values[key]
	bodies := [][]byte{m.change(s, key, !byGap)}
	if byGap {
		bodies[0], s.events = originGap(s.name), s.events[:len(s.events)-1]
	}
	if !existed && byGap { // a gap names no key, so a view can tell that a new one lacks a patch only within its backlog
		bodies = append(bodies, m.change(s, key, false))
	}
	if byGap {
		s.lost[key] = true
	} else {
		s.failed[key] = true
	}
	m.publish(s.name, bodies...)
}

func originGap(topic string) []byte {
	return ringbuf.Gap{Topic: topic, Reason: ringbuf.GapOrigin}.Body()
}

// snapshot publishes all values of a source, and leaves some keys out. Nothing says that they are whole.
func (m *model) snapshot(s *modelSource) {
	var bodies [][]byte
	for _, key := range slices.Sorted(maps.Keys(s.values)) {
		if len(bodies) > 0 && m.random.IntN(4) == 0 || s.isSmall() && len(bodies) == smallKeys {
			delete(s.values, key)
			continue
		}
		data := m.newMessage(s)
		data.Fields = s.values[key].merged
		s.values[key] = truth{data, data.Fields}
		bodies = append(bodies, bodyOf(key, false, data))
	}
	m.publishSnapshot(s.name, bodies)
}

// repairAll makes each source partial that has events and goes on, and then repairs it.
func (m *model) repairAll() {
	live := slices.DeleteFunc(slices.Clone(m.sources), func(s *modelSource) bool { return s.hasEnded() || len(s.events) == 0 })
	for _, s := range live {
		m.publish(s.name, m.change(s, "a", false), originGap(s.name))
	}
	m.settle()
	for _, s := range live {
		m.snapshot(s)
		clear(s.lost)
		clear(s.failed)
	}
	m.settle()
}

// check compares all outputs with the model. They must have settled.
func (m *model) check(repaired bool) {
	for _, k := range m.kinds {
		for _, s := range m.sources {
			if s.hasEnded() {
				m.checkEnd(k, s)
			} else {
				m.checkValues(k, s, repaired)
			}
			m.checkEvents(k, s)
		}
		m.checkSilence(k)
	}
}

// checkSilence wants each output down at every relay just if all its unended sources are silent.
func (m *model) checkSilence(k *kind) {
	quiet := map[string]time.Duration{} // by output: since the newest event of its unended sources; 0 = it has none
	for _, s := range m.sources {
		output, log := k.outputOf(s.name), m.inspect(s.name)
		if _, known := quiet[output]; !known {
			quiet[output] = 0
		}
		if log.Ring == nil || log.Head == 0 || !log.Ended.IsZero() {
			continue
		}
		if log.Ring.LastEvent().IsZero() { // it has had only gaps
			return
		}
		if age := time.Since(log.Ring.LastEvent()); quiet[output] == 0 || age < quiet[output] {
			quiet[output] = age
		}
	}
	for output, age := range quiet {
		want := age > silentAfter+k.delay()
		isOnItsWay := age >= silentAfter && age <= silentAfter+k.delay()+time.Second
		for i, r := range m.relays {
			if down, _ := r.relay.Topics().SourceOf(output); down != want && !isOnItsWay {
				m.fail("wrong status: %s has down=%v at %s, %v after the last event", output, down, nameOf(i), age)
			}
		}
	}
}

func (m *model) checkValues(k *kind, s *modelSource, repaired bool) {
	for _, key := range modelKeys {
		topic, outputKey := k.place(s.name, key)
		if outputKey == "" {
			continue
		}
		want := ""
		if value, ok := s.values[key]; ok {
			want = jsonOf(k.value(value))
		}
		got, marked := m.valueOf(topic, outputKey)
		// Keys that are not a source's name stay in a topic with several sources, and stay marked.
		mayStay := k.Topic == "wide" || k.Prefix == "named/"
		// A topic that the program names exists only through its one key, so nothing can mark its absence.
		mayBeUnnamed := k.Prefix == "named/" && (s.failed[key] || s.isSmall())
		mayLack := s.lost[key] || mayBeUnnamed || m.restored
		switch {
		case repaired && len(s.events) > 0 && (want != "" || !mayStay):
			if got != want || marked && !mayStay {
				m.fail("unrepaired: %s has %s=%s, marked=%v; want %s", topic, outputKey, got, marked, want)
			}
		case got != want && !marked && (got != "" || !mayLack):
			m.fail("unmarked: %s has %s=%s; want %s", topic, outputKey, got, want)
		}
	}
}

// valueOf returns a key's value in the model's form, and whether subscribers see it as partial.
func (m *model) valueOf(topic, key string) (value string, marked bool) {
	ring := m.inspect(topic).Ring
	if ring == nil {
		return "", false
	}
	marked = ring.Partial() || ring.Outdated(ringbuf.NewKeySet([]string{key}, nil).Filter())
	e, _ := ring.Newest(key)
	if ringbuf.HeaderOf(e.Body).Op != ringbuf.OpSet {
		return "", marked
	}
	var fields map[string]int
	if data := ringbuf.DataOf(e.Body); json.Unmarshal(data, &fields) != nil {
		return string(data), marked
	}
	return jsonOf(fields), marked // sorted
}

func (m *model) checkEnd(k *kind, s *modelSource) {
	topic, key := k.place(s.name, "a")
	switch log := m.inspect(topic); {
	case strings.HasSuffix(key, "/"+s.name) || key == s.name:
		if value, _ := m.valueOf(topic, key); value != "" {
			m.fail("not ended: %s has %s=%s", topic, key, value)
		}
	case key != "a" || log.Ring == nil: // it goes on, or has expired
	case log.Ended.IsZero() || log.Erased != s.erased:
		m.fail("not ended: %s has the end %v, erased=%v", topic, log.Ended, log.Erased)
	case !s.erased && log.Ended.Before(s.endedAt.Add(k.delay()-time.Millisecond)):
		m.fail("early: %s has ended after %v", topic, log.Ended.Sub(s.endedAt))
	}
}

// checkEvents checks the log of an output that has a source's own events.
func (m *model) checkEvents(k *kind, s *modelSource) {
	topic, _ := k.place(s.name, "a")
	log := m.inspect(topic)
	if !k.copies() || log.Ring == nil || s.erased {
		return
	}
	var got []int
	for c := log.Ring.Oldest(); c.Seq() < log.Head; {
		e, _, _ := log.Ring.Step(&c)
		var data message
		_ = json.Unmarshal(ringbuf.DataOf(e.Body), &data)
		op := ringbuf.HeaderOf(e.Body).Op
		if op == ringbuf.OpControl && s.isSmall() {
			got = nil // the state follows an eviction's gap
		}
		if op == ringbuf.OpControl || op == ringbuf.OpRemove && slices.Contains(got, data.ID) {
			continue // a snapshot's removal has the last data
		}
		if waited := e.Commit.Sub(m.sentAt[data.ID]); waited < k.delay()-time.Millisecond {
			m.fail("early: %s has event %d after %v", topic, data.ID, waited)
		}
		if op != ringbuf.OpRemove && len(got) > 0 && data.ID <= slices.Max(got) {
			m.fail("repeated: %s has event %d after %v", topic, data.ID, got)
		}
		got = append(got, data.ID)
	}
	hasAll := k.Every == 0 && k.reads == nil && !k.added && !s.isSmall() && !m.restored
	if hasAll && !slices.Equal(got, s.events) {
		m.fail("incomplete: %s has the events %v, want %v", topic, got, s.events)
	}
}

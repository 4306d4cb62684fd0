package agree

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"freshet/ringbuf"
)

// A scenario is a scripted cluster. Each letter names a relay. Messages pass through the codec and
// arrive at once, in a fixed order.
type scenario struct {
	t      *testing.T
	topic  string
	names  []string
	rule   ringbuf.Rule
	now    time.Time
	skew   map[string]time.Duration
	relays map[string]*Relay
	disks  map[string]disk
	side   map[string]string // the relays that each one reaches
	region map[string]string // by relay; see setRegions
	old    string            // relays whose links speak protocol 1
	edges  string            // relays with the role Edge, from the next connect on
	mutate mutation

	hasNoLabels bool // lost branches are offered as by earlier releases

	onDecision func(relay string, d Decision) // can be nil
	loses      func(m Message) bool           // can be nil

	ticket  uint64
	answer  Result
	route   *Route
	reroute map[string]func(Place) Route // of the last Merged, by relay
	notices []string
	sourced []uint64          // the status of each Sourced
	epochs  map[string]uint64 // of the last Ownership, by topic
}

// newScenario returns connected relays, and a topic that they should own in the order of names.
func newScenario(t *testing.T, names string, rule ringbuf.Rule) *scenario {
	s := &scenario{
		t: t, names: strings.Split(names, ""), rule: rule, now: epochStart, skew: map[string]time.Duration{},
		relays: map[string]*Relay{}, disks: map[string]disk{}, side: map[string]string{}, epochs: map[string]uint64{},
	}
	s.topic = topicRanked("t", names)
	for _, name := range s.names {
		s.disks[name] = disk{}
		s.start(name)
	}
	s.split(names)
	return s
}

func membersOf(names string) (members []Member) {
	for _, name := range names {
		members = append(members, Member{Name: string(name), State: Ready})
	}
	return members
}

func topicRanked(prefix, names string) string {
	for i := 0; ; i++ {
		if topic := fmt.Sprint(prefix, i); slices.Equal(Order(topic, membersOf(names)), membersOf(names)) {
			return topic
		}
	}
}

// members is membersOf with the relays' regions.
func (s *scenario) members(names string) []Member {
	members := membersOf(names)
	for i := range members {
		members[i].Region = s.region[members[i].Name]
		if strings.Contains(s.edges, members[i].Name) {
			members[i].Role = Edge
		}
	}
	return members
}

// setRegions puts each group of relays into a region of its own, from the next connect on. It changes
// to a topic that they should still own in the order of names.
func (s *scenario) setRegions(groups ...string) {
	for _, group := range groups {
		for _, name := range strings.Split(group, "") {
			put(&s.region, name, group)
		}
	}
	members := s.members(strings.Join(s.names, ""))
	for i := 0; !slices.Equal(Order(s.topic, members), members); i++ {
		s.topic = fmt.Sprint("t", i)
	}
}

func (s *scenario) clock(name string) time.Time { return s.now.Add(s.skew[name]) }
func (s *scenario) log(name string) *Log        { return s.relays[name].topics[s.topic].log }

// start starts a relay from its disk, or restarts it, without links.
func (s *scenario) start(name string) {
	s.load(name)
	s.relays[name].View(s.clock(name), s.members(name))
}

// load is start for a relay that owns nothing until it is connected.
func (s *scenario) load(name string) {
	if r := s.relays[name]; r != nil {
		s.disks[name].flush(r)
	}
	s.ticket++
	r := New(Config{Name: name, Nonce: uint32(s.ticket), History: true, Rules: &ringbuf.Rules{Default: s.rule}})
	s.disks[name].restore(r, s.clock(name))
	s.relays[name], s.side[name] = r, name
}

// connect links the relays within each side, and no others.
func (s *scenario) connect(sides ...string) {
	for _, side := range sides {
		for _, name := range strings.Split(side, "") {
			r := s.relays[name]
			for _, other := range s.names {
				switch was, is := strings.Contains(s.side[name], other), strings.Contains(side, other); {
				case is && !was:
					r.LinkUp(s.clock(name), other)
				case was && !is:
					r.LinkDown(s.clock(name), other)
				}
			}
			s.side[name] = side
			r.View(s.clock(name), s.members(side))
		}
	}
	s.deliver()
}

// split is connect, and waits until each side has settled.
func (s *scenario) split(sides ...string) {
	s.connect(sides...)
	s.pass(10 * time.Second)
}

func (s *scenario) pass(d time.Duration) {
	for end := s.now.Add(d); s.now.Before(end); s.deliver() {
		s.now = s.now.Add(50 * time.Millisecond)
		for _, name := range s.names {
			s.relays[name].Tick(s.clock(name))
		}
	}
}

func (s *scenario) deliver() {
	for busy := true; busy; {
		busy = false
		for _, name := range s.names {
			out := s.relays[name].Take()
			for _, d := range out.Decisions {
				if s.onDecision != nil {
					s.onDecision(name, d)
				}
				switch d := d.(type) {
				case Answer:
					s.answer = d.Result
				case Resumed:
					s.route = &d.Route
				case Merged:
					put(&s.reroute, name, d.Route)
				case Notice:
					s.notices = append(s.notices, name+" "+d.Name)
				case Sourced:
					s.sourced = append(s.sourced, d.Status)
				case Ownership:
					s.epochs[d.Topic] = d.Epoch
				}
			}
			for _, m := range out.Messages {
				busy = true
				s.transmit(name, m.To, m.Message)
			}
		}
	}
}

func (s *scenario) transmit(from, to string, m Message) {
	if s.loses != nil && s.loses(m) {
		return
	}
	if m = (&world{mutate: s.mutate}).mutated(nil, &node{r: s.relays[to], alive: true}, m); m == nil || !strings.Contains(s.side[from], to) {
		return
	}
	if offer, ok := m.(Offer); ok && s.hasNoLabels {
		offer.Entries = slices.DeleteFunc(slices.Clone(offer.Entries), func(e Entry) bool { return e.isLabel() })
		m = offer
	}
	wire := AppendMessage(nil, m)
	if strings.ContainsAny(s.old, from+to) {
		if wire = AppendMessageFor(nil, m, Protocol1); len(wire) == 0 {
			return
		}
	}
	m, err := ParseMessage(wire, 0)
	if err != nil {
		s.t.Fatal(err)
	}
	s.relays[to].Receive(s.clock(to), from, m)
}

// scripted returns the entry for "text", "key=value" or the removals "key=" and "-key=value", each with an optional "#id".
func scripted(text string) Entry {
	text, id, _ := strings.Cut(text, "#")
	text, removes := strings.CutPrefix(text, "-")
	key, value, keyed := strings.Cut(text, "=")
	switch {
	case removes, keyed && value == "":
		text = "key: " + key + "\nremove: true\n" + text
	case keyed:
		text = "key: " + key + "\n" + text
	}
	return Entry{ID: id, Body: []byte(text)}
}

func (s *scenario) commit(at string, e Entry) Result {
	s.ticket++
	s.answer = Result{Outcome: Timeout}
	s.relays[at].Open(s.clock(at), s.topic, false)
	s.relays[at].Publish(s.clock(at), s.topic, []Entry{e}, s.ticket)
	s.deliver()
	s.pass(200 * time.Millisecond)
	return s.answer
}

// publish publishes events, separated by blanks. As over HTTP, an id is also the publish key.
func (s *scenario) publish(at, events string) {
	s.t.Helper()
	for text := range strings.FieldsSeq(events) {
		e := scripted(text)
		if e.ID != "" {
			e.Key = KeyOf(e.ID)
		}
		if res := s.commit(at, e); res.Outcome != Committed {
			s.t.Fatalf("%s at %s: %+v", text, at, res)
		}
	}
}

// pull commits events as one pull of a feed.
func (s *scenario) pull(at string, pull uint64, events string) {
	for text := range strings.FieldsSeq(events) {
		e := scripted(text)
		e.Feed = FeedMark{Name: theFeed, Epoch: 1, Pull: pull}
		s.commit(at, e)
	}
}

func scriptOf(entries []Entry) string {
	var texts []string
	for _, e := range entries {
		text := string(e.Body[strings.LastIndexByte(string(e.Body), '\n')+1:])
		if e.Kind == Gap {
			text = "GAP"
		} else if e.ID != "" {
			text += "#" + e.ID
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, " ")
}

// resume returns what a client gets that comes with an id.
func (s *scenario) resume(at, id string) string {
	s.route = nil
	s.relays[at].Resume(s.clock(at), s.topic, id, 1)
	for s.deliver(); s.route == nil; {
		s.pass(time.Second)
	}
	l := s.log(at)
	entries := slices.DeleteFunc(l.after(s.route.After, l.visible), func(e Entry) bool { return omits(s.route, e.Seq) })
	if s.route.Found != Known || s.route.Vanished {
		entries = slices.Insert(entries, 0, Entry{Kind: Gap})
	}
	return scriptOf(entries)
}

func (s *scenario) head(at string) string { return s.log(at).position(s.log(at).visible).String() }

func (s *scenario) want(what, got, want string) {
	s.t.Helper()
	if got != want {
		s.t.Errorf("%s: %q, want %q", what, got, want)
	}
}

// wantState checks the state at every relay: sorted, without ids, and PARTIAL first if it is.
func (s *scenario) wantState(want string) {
	s.t.Helper()
	for _, name := range s.names {
		state, partial := stateAt(s.log(name), s.log(name).visible)
		got := slices.Sorted(maps.Values(state))
		if partial {
			got = slices.Insert(got, 0, "PARTIAL")
		}
		s.want("state at "+name, strings.Join(got, " "), want)
	}
}

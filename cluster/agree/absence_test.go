package agree

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"freshet/ringbuf"
)

const fiveDays = 5 * 24 * time.Hour

var absenceSeeds = flag.Int("absence.seeds", 40, "schedules that TestOldDisksInAnyOrder plays")

// An outage is a scenario whose relays can be off, with the default retention.
type outage struct {
	*scenario
	presences map[string][]byte
	earlier   string // relays that do not say what they have forgotten
	expect    int    // Config.Expect
}

func newOutage(t *testing.T, names string) *outage {
	o := &outage{scenario: newScenario(t, names, ringbuf.Rule{Limits: Limits{Events: 100, Keys: 100}}), presences: map[string][]byte{}}
	for _, name := range o.names {
		o.side[name] = ""
	}
	o.boot(names)
	o.split(names)
	return o
}

// running returns the relays that are on.
func (o *outage) running() (names string) {
	for _, name := range o.names {
		if o.side[name] != "" {
			names += name
		}
	}
	return names
}

// halt stops relays at the same moment. The others go on.
func (o *outage) halt(names string) {
	for _, name := range strings.Split(names, "") {
		o.disks[name].flush(o.relays[name])
		o.presences[name] = o.relays[name].Presence(o.now)
		o.relays[name], o.side[name] = New(Config{Name: name}), ""
	}
	o.split(o.running())
}

// boot starts relays without links.
func (o *outage) boot(names string) {
	for _, name := range strings.Split(names, "") {
		o.ticket++
		r := New(Config{Name: name, Nonce: uint32(o.ticket), History: true, Rules: &ringbuf.Rules{Default: o.rule}, ForgetKeys: 30 * 24 * time.Hour})
		r.cfg.Expect = o.expect
		r.SetGapEvent(func(log string, _ Position) []byte { return ringbuf.Gap{Topic: log, Reason: ringbuf.GapUnknown}.Body() })
		for _, pages := range o.disks[name] {
			for _, p := range pages {
				r.Restore(o.now, p)
			}
		}
		r.RestorePresence(o.now, o.presences[name], time.Time{})
		r.Restored(o.now)
		o.relays[name], o.side[name] = r, name
	}
}

// rejoin starts relays, and links all that run.
func (o *outage) rejoin(names string) {
	o.boot(names)
	for _, name := range strings.Split(names, "") { // a relay knows the others before it links to them
		members := membersOf(o.running())
		for i := range members {
			if strings.Contains(o.earlier, members[i].Name) {
				members[i].MaxProtocol = Protocol2
			}
		}
		o.relays[name].View(o.now, members)
		for _, other := range strings.Split(o.earlier, "") {
			o.relays[name].Negotiated(other, Protocol2)
		}
	}
	o.split(o.running())
}

func (o *outage) wipe(names string) {
	for _, name := range strings.Split(names, "") {
		o.disks[name], o.presences[name] = disk{}, nil
	}
}

func (o *outage) skip(d time.Duration) {
	o.now = o.now.Add(d)
	o.pass(5 * time.Second)
}

// send publishes without leaving a subscriber behind.
func (o *outage) send(at, topic string, e Entry) {
	o.t.Helper()
	o.ticket++
	o.answer = Result{Outcome: Timeout}
	o.relays[at].Publish(o.now, topic, []Entry{e}, o.ticket)
	o.pass(time.Second)
	if o.answer.Outcome != Committed {
		o.t.Fatalf("%s at %s: %+v", topic, at, o.answer)
	}
}

func (o *outage) endAnother(at string) { o.send(at, fmt.Sprint("other", o.ticket), Entry{Kind: End}) }

// wantEverywhere is wantState for new subscribers.
func (o *outage) wantEverywhere(want string) {
	o.t.Helper()
	for _, name := range o.names {
		o.relays[name].Open(o.now, o.topic, false)
	}
	o.pass(5 * time.Second)
	o.wantState(want)
}

// inEachPlace plays a script with c as the topic's owner, as its standby, and as a follower.
func inEachPlace(t *testing.T, name string, script func(o *outage)) {
	for _, order := range []string{"cab", "acb", "abc"} {
		t.Run(name+"/"+order, func(t *testing.T) {
			o := newOutage(t, order)
			o.relays["c"].Open(o.now, o.topic, false)
			o.send("a", o.topic, scripted("k=monday"))
			o.relays["c"].Close(o.now, o.topic, false)
			script(o)
		})
	}
}

func TestOldDiskRevivesNothing(t *testing.T) {
	for change, e := range map[string]Entry{"ended": {Kind: End}, "erased": {Kind: Erase}, "removed": scripted("k=")} {
		for others, meanwhile := range map[string]func(o *outage){
			"run on":                    func(o *outage) { o.skip(fiveDays) },
			"are off":                   func(o *outage) { o.halt("ab"); o.skip(fiveDays); o.rejoin("ab") },
			"restart later":             func(o *outage) { o.skip(fiveDays); o.halt("ab"); o.rejoin("ab") },
			"restart twice":             func(o *outage) { o.halt("ab"); o.skip(fiveDays); o.rejoin("ab"); o.halt("ab"); o.rejoin("ab") },
			"are replaced":              func(o *outage) { o.halt("ab"); o.wipe("ab"); o.skip(fiveDays); o.rejoin("ab") },
			"are of an earlier release": func(o *outage) { o.skip(fiveDays); o.earlier = "ab" },
		} {
			leave := func(o *outage) {
				o.halt("c")
				o.send("a", o.topic, e)
				meanwhile(o)
			}
			inEachPlace(t, change+", the others "+others, func(o *outage) {
				leave(o)
				o.rejoin("c")
				o.wantEverywhere("PARTIAL k=monday")
			})
			inEachPlace(t, change+" and used again, the others "+others, func(o *outage) {
				leave(o)
				o.send("a", o.topic, scripted("new=saturday"))
				o.rejoin("c")
				o.wantEverywhere("PARTIAL k=monday new=saturday")
			})
		}
	}
}

func TestOldDiskThatStartsAlone(t *testing.T) {
	for name, c := range map[string]struct {
		change Entry
		want   string
	}{"ended": {Entry{Kind: End}, "PARTIAL k=monday"}, "updated": {scripted("k=tuesday"), "k=tuesday"}} {
		inEachPlace(t, name, func(o *outage) {
			o.halt("c")
			o.send("a", o.topic, c.change)
			o.endAnother("a")
			o.skip(fiveDays)
			for range 2 { // a restart keeps the doubt
				o.boot("c")
				o.relays["c"].View(o.now, membersOf("c"))
				o.pass(10 * time.Second)
				o.disks["c"].flush(o.relays["c"])
				o.presences["c"] = o.relays["c"].Presence(o.now)
			}
			o.split("abc")
			o.wantEverywhere(c.want)
		})
	}
}

func TestTwoOldDisksDoNotConfirmEachOther(t *testing.T) {
	for _, first := range []string{"abcd", "cd"} {
		o := newOutage(t, "cdab")
		o.send("a", o.topic, scripted("k=monday"))
		o.wantEverywhere("k=monday")
		for _, name := range o.names {
			o.relays[name].Close(o.now, o.topic, false)
		}
		o.halt("cd")
		o.send("a", o.topic, Entry{Kind: End})
		o.skip(fiveDays)
		o.halt("ab")
		o.rejoin(first)
		if first == "cd" {
			o.rejoin("ab")
		}
		o.wantEverywhere("PARTIAL k=monday")
	}
}

func TestAnAbsenceBringsNoNeedlessMark(t *testing.T) {
	inEachPlace(t, "the others have the topic", func(o *outage) {
		o.halt("c")
		o.endAnother("a")
		o.skip(fiveDays)
		o.rejoin("c")
		o.wantEverywhere("k=monday")
	})
	inEachPlace(t, "the only copy after a short stop", func(o *outage) {
		o.skip(fiveDays)
		o.wantEverywhere("k=monday")
		o.halt("abc")
		o.wipe("ab")
		o.rejoin("abc")
		o.wantEverywhere("k=monday")
	})
	inEachPlace(t, "restarts and a new relay after a long stop", func(o *outage) {
		o.halt("abc")
		o.skip(fiveDays)
		o.rejoin("abc")
		o.endAnother("a")
		o.halt("b")
		o.wipe("b")
		o.rejoin("b")
		o.skip(2 * time.Hour)
		o.halt("a")
		o.rejoin("a")
		o.wantEverywhere("k=monday")
	})
}

// After a weekend, a relay meets one with a new disk first. Only the third remembers as far back.
func TestANewDiskAtAColdStartBringsNoMark(t *testing.T) {
	inEachPlace(t, "the new disk starts first", func(o *outage) {
		o.halt("abc")
		o.skip(fiveDays)
		o.wipe("b")
		o.expect = 3
		o.boot("bc")
		starting := membersOf("bc")
		for i := range starting {
			starting[i].State = Joining
		}
		for name, other := range map[string]string{"b": "c", "c": "b"} {
			o.side[name] = "bc"
			o.relays[name].View(o.now, starting)
			o.relays[name].LinkUp(o.now, other)
		}
		o.pass(time.Minute)
		o.rejoin("a")
		o.wantEverywhere("k=monday")
	})
}

// A whole cluster stops and starts in any order, while other topics end all the time.
func TestAClusterRestartBringsNoMark(t *testing.T) {
	for seed := range uint64(60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			shuffled := func() (names []string) {
				for _, i := range random.Perm(3) {
					names = append(names, "abc"[i:i+1])
				}
				return names
			}
			o := newOutage(t, strings.Join(shuffled(), ""))
			o.send("a", o.topic, scripted("k=monday"))
			o.endAnother("a")
			o.skip(2 * time.Hour)
			for _, name := range shuffled() {
				o.endAnother(name)
				o.halt(name)
			}
			o.skip([]time.Duration{0, 2 * time.Hour, fiveDays}[seed%3])
			for _, name := range shuffled() {
				o.rejoin(name)
			}
			o.wantEverywhere("k=monday")
		})
	}
}

// Without a presence, the history's last write says when the relay stopped.
func TestAbsenceOfAnEarlierRelease(t *testing.T) {
	o := newOutage(t, "cab")
	o.send("a", o.topic, scripted("k=monday"))
	o.halt("c")
	for _, c := range []struct {
		lastWrite time.Time
		want      bool
	}{{o.now, true}, {o.now.Add(fiveDays - time.Minute), false}} {
		r, now := New(Config{Name: "c", History: true, Limits: o.rule.Limits, ForgetKeys: 2 * fiveDays}), o.now.Add(fiveDays)
		for _, p := range o.disks["c"][o.topic] {
			r.Restore(now, p)
		}
		r.RestorePresence(now, nil, c.lastWrite)
		r.Restored(now)
		if got := r.inDoubt(r.topics[o.topic]); got != c.want {
			t.Errorf("%v after the last write, the log is in doubt: %v", now.Sub(c.lastWrite), got)
		}
	}
}

// Some of five relays are off while a topic ends or changes. They return in any order, and the others
// may have been off too. Monday's value never comes back unmarked.
func TestOldDisksInAnyOrder(t *testing.T) {
	for seed := range uint64(*absenceSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			shuffled := func(names string) string {
				b := []byte(names)
				random.Shuffle(len(b), func(i, j int) { b[i], b[j] = b[j], b[i] })
				return string(b)
			}
			o := newOutage(t, shuffled("abcde"))
			o.send("a", o.topic, scripted("k=monday"))
			o.wantEverywhere("k=monday")
			for _, name := range o.names {
				o.relays[name].Close(o.now, o.topic, false)
			}
			away, others := "de"[:1+random.IntN(2)], "abc"
			if away == "d" {
				others += "e"
			}
			o.halt(away)
			o.send("a", o.topic, []Entry{{Kind: End}, {Kind: Erase}, scripted("k=")}[random.IntN(3)])
			o.pass(time.Minute) // followers drop the topic
			o.skip([]time.Duration{0, fiveDays}[random.IntN(2)])
			o.halt(others)
			o.skip(fiveDays)
			returning := shuffled(away + others)
			for returning != "" {
				together := 1 + random.IntN(len(returning))
				o.rejoin(returning[:together])
				returning = returning[together:]
				o.pass(time.Duration(random.IntN(2)) * time.Minute)
			}
			o.wantEverywhere("PARTIAL k=monday")
		})
	}
}

// On a detour, only gossip tells a relay's features. Logs in doubt wait for a relay that has them, so
// it must be asked, also if gossip is late.
func TestLateGossipOnADetour(t *testing.T) {
	o := newOutage(t, "cab")
	o.send("a", o.topic, scripted("k=monday"))
	o.halt("c")
	o.skip(fiveDays)
	o.boot("c")
	r, view := o.relays["c"], membersOf("abc")
	view[0].MaxProtocol = Protocol2
	r.View(o.now, view)
	r.LinkUp(o.now, "b")
	r.LinkDown(o.now, "a")
	r.Receive(o.now, "b", Pass{"a", "c", 1, probeTime, helloFor(r.peers["a"])})
	r.Take()

	view[0].Features = SupportedFeatures()
	r.View(o.now, view)
	isQuestion := func(e Envelope) bool {
		pass, _ := e.Message.(Pass)
		m, _ := ParseMessage(pass.Body, 0)
		_, ok := m.(absent)
		return ok && pass.To == "a"
	}
	if isAsked := slices.ContainsFunc(r.Take().Messages, isQuestion); !r.owesAnswer("a") || !isAsked {
		t.Errorf("a owes an answer: %v, and is asked: %v; want both", r.owesAnswer("a"), isAsked)
	}
}

// The relay cannot join at first, say for an outdated key, and its feed goes on. It is restarted with the right key.
func TestOwnWritesDoNotEndTheDoubt(t *testing.T) {
	inEachPlace(t, "ended", func(o *outage) {
		o.halt("c")
		o.send("a", o.topic, Entry{Kind: End})
		o.skip(fiveDays)
		o.boot("c")
		o.relays["c"].View(o.now, membersOf("c"))
		o.pass(10 * time.Second)
		o.send("c", "fed", scripted("k=saturday"))
		o.halt("c")
		o.rejoin("c")
		o.wantEverywhere("PARTIAL k=monday")
	})
}

package agree

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"freshet/ringbuf"
)

// A board is a scenario whose topic has four keys that are older than its log, and viewers at every relay.
type board struct {
	*scenario
	requests, copies int
}

const roomyKeys, tightKeys = 8, 2

func newBoard(t *testing.T, names, edges string) *board {
	b := &board{scenario: newScenario(t, names, ringbuf.Rule{Limits: Limits{Events: 4, Keys: roomyKeys}})}
	b.edges = edges
	b.loses = func(m Message) bool {
		switch m.(type) {
		case stateRequest:
			b.requests++
		case wholeState:
			b.copies++
		}
		return false
	}
	b.watch()
	b.publish("a", "p=1 q=1 r=1 s=1 . . . .")
	return b
}

func (b *board) watch() {
	for _, name := range b.names {
		b.relays[name].Open(b.clock(name), b.topic, false)
	}
	b.split(strings.Join(b.names, ""))
}

func (b *board) reload(name string, keys int) {
	b.rule.Keys = keys
	b.relays[name].Retain(b.clock(name), &ringbuf.Rules{Default: b.rule}, 0)
	b.pass(time.Second)
}

// restart first compacts the history, so that it cannot bring lost keys back.
func (b *board) restart(name string, keys int) {
	b.relays[name].Rerecord([]string{b.topic})
	b.rule.Keys = keys
	b.load(name)
	b.split(strings.ReplaceAll(strings.Join(b.names, ""), name, ""))
	b.watch()
}

func TestSmallerLimitDoesNoLastingDamage(t *testing.T) {
	for how, setKeys := range map[string]func(*board, string, int){"reload": (*board).reload, "restart": (*board).restart} {
		// The owner, the standby, a follower, an edge, and all but one hub.
		for _, wrong := range []string{"a", "b", "c", "d", "acd", "dba", "abd"} {
			t.Run(how+"/"+wrong, func(t *testing.T) {
				b := newBoard(t, "abcd", "d")
				for name := range strings.SplitSeq(wrong, "") {
					setKeys(b, name, tightKeys)
				}
				b.publish("c", "p= s=2 t=1 . . . .")
				for _, name := range b.names {
					if got, want := b.log(name).ring.Partial(), strings.Contains(wrong, name); got != want {
						t.Errorf("partial at %s: %v, want %v", name, got, want)
					}
				}
				for name := range strings.SplitSeq(wrong, "") {
					setKeys(b, name, roomyKeys)
				}
				b.wantState("q=1 r=1 s=2 t=1")
				for _, name := range b.names {
					b.load(name)
				}
				b.wantState("q=1 r=1 s=2 t=1")
			})
		}
	}
}

func TestCopyOfPartialStateIsRepaired(t *testing.T) {
	for how, mend := range map[string]func(*board){
		"corrected": func(b *board) { b.reload("a", roomyKeys) },
		"stopped":   func(b *board) { b.split("a", "bc"); b.names = b.names[1:] },
	} {
		t.Run(how, func(t *testing.T) {
			b := newBoard(t, "abc", "")
			b.reload("a", tightKeys)
			b.rule.Keys = roomyKeys
			b.load("c")
			b.split("ab")
			b.publish("a", "q=2 . . . .")
			b.watch()
			if !b.log("c").ring.Partial() {
				t.Fatal("the copy of a partial state has no mark")
			}
			mend(b)
			b.wantState("p=1 q=2 r=1 s=1")
		})
	}
}

func TestRepairKeepsLaterEvents(t *testing.T) {
	for later, want := range map[string]string{"p= q=2": "q=2 r=1 s=1", "p= q=2 . . .": "PARTIAL q=2 r=1 s=1"} {
		b := newBoard(t, "ab", "")
		var delayed Message
		b.loses = func(m Message) bool {
			_, isState := m.(wholeState)
			if isState {
				delayed = m
			}
			return isState
		}
		b.reload("a", tightKeys)
		b.reload("a", roomyKeys)
		b.publish("a", later)
		b.relays["a"].Receive(b.now, "b", delayed)
		b.names = b.names[:1]
		b.wantState(want)
	}
}

func TestStateThatFitsNowhereIsNotCopied(t *testing.T) {
	b := newBoard(t, "abc", "")
	for i := range 2 * roomyKeys {
		b.publish("a", fmt.Sprintf("k%d=1", i))
	}
	for _, keys := range []int{tightKeys, roomyKeys} {
		for _, name := range b.names {
			b.restart(name, keys)
		}
	}
	b.requests = 0
	b.publish("a", "u=1 v=1 w=1")
	b.pass(time.Minute)
	if b.copies+b.requests > 0 {
		t.Errorf("%d copies, and %d requests at rest; want none", b.copies, b.requests)
	}
}

func TestLimitLoweredRelayByRelay(t *testing.T) {
	b := newBoard(t, "abc", "")
	for _, name := range b.names {
		b.restart(name, tightKeys)
	}
	b.wantState("PARTIAL r=1 s=1")
	if b.copies > 0 {
		t.Errorf("%d copies of a state that does not fit", b.copies)
	}
}

// The owner cannot remove keys that it has lost.
func TestSnapshotAtOwnerWithSmallerLimit(t *testing.T) {
	b := newBoard(t, "ab", "")
	b.reload("a", tightKeys)
	b.snapshot("a", "", "q=2 r=2 s=2")
	b.reload("a", roomyKeys)
	b.wantState("q=2 r=2 s=2")
}

func TestKeysThatCannotExpireAreMarked(t *testing.T) {
	b := newBoard(t, "ab", "")
	b.rule.KeyTTL = time.Minute
	b.reload("a", tightKeys)
	if !b.log("b").ring.Partial() {
		t.Error("the standby has no mark")
	}
}

func TestKeysThatAViewCannotRemoveAreMarked(t *testing.T) {
	b := newBoard(t, "ab", "")
	b.relays["a"].SetDerived(func(string) bool { return true })
	b.reload("a", tightKeys)
	if !b.log("b").ring.Partial() {
		t.Error("the standby has no mark")
	}
}

// The messages that release 0.10.0 adds.
func TestGoldenStateRepair(t *testing.T) {
	if seen := checkGolden(t, "testdata/protocol2-state-repair.jsonl", Protocol2); len(seen) != 3 {
		t.Errorf("the file has %d kinds, want 3", len(seen))
	}
}

// A relay that has kept no state cannot tell that it lacks keys.
func TestStateWithFewerKeysRepairsNothing(t *testing.T) {
	b := newBoard(t, "ab", "")
	b.restart("b", 0)
	b.reload("b", roomyKeys)
	b.reload("a", tightKeys)
	b.names = b.names[:1]
	b.wantState("PARTIAL r=1 s=1")
}

package keyplan

import (
	"slices"
	"strings"
	"testing"
	"time"

	"freshet/cmd/freshet/config"
)

func wantPlanned(t *testing.T, p *places, subscribe, keep string) {
	t.Helper()
	subscribed, kept := p.planned()
	slices.Sort(subscribed)
	slices.Sort(kept)
	if strings.Join(subscribed, " ") != subscribe || strings.Join(kept, " ") != keep {
		t.Fatalf("subscribes to %q and keeps %q, want %q and %q", subscribed, kept, subscribe, keep)
	}
}

func TestKeysWaitInOrderAndEmptyOnesYield(t *testing.T) {
	now := time.Now()
	p := newPlaces(3, []string{"SPY"})
	for _, key := range []string{"QUIET", "TYPO", "Z", "A", "M"} {
		p.want(key)
	}
	wantPlanned(t, p, "QUIET SPY TYPO", "")
	p.tick(now.Add(time.Hour))
	wantPlanned(t, p, "QUIET SPY TYPO", "") // the provider was not asked yet

	p.setSubscribed([]string{"SPY", "QUIET", "TYPO"}, now)
	p.setValue("QUIET", true, now)
	p.tick(now.Add(yieldAfter - time.Second))
	wantPlanned(t, p, "QUIET SPY TYPO", "")
	p.tick(now.Add(yieldAfter))
	wantPlanned(t, p, "QUIET SPY Z", "")
	if s := p.status(); !slices.Equal(s.Waiting.Keys, []string{"A", "M", "TYPO"}) || s.Wanted.Count != 6 || s.Yields != 1 {
		t.Errorf("the status is %+v", s)
	}
	p.release("A")
	p.release("SPY")
	p.release("QUIET")
	wantPlanned(t, p, "M SPY Z", "")
}

func TestASuccessorKeepsThePlacesOfWantedKeys(t *testing.T) {
	now := time.Now()
	p := newPlaces(2, nil)
	p.inherit("OLD", now)
	p.inherit("KEPT", now)
	for _, key := range []string{"A", "B", "KEPT"} {
		p.want(key)
	}
	wantPlanned(t, p, "KEPT", "OLD")
	p.tick(now.Add(confirmWithin))
	wantPlanned(t, p, "A KEPT", "")
}

func TestMessages(t *testing.T) {
	keys := []string{"1", `a"\(.)`, "3"}
	for program, want := range map[string][]string{
		`{symbols: .}`:     {`{"symbols":["1","a\"\\(.)","3"]}`},
		`.[] | "sub \(.)"`: {"sub 1", `sub a"\(.)`, "sub 3"},
		`map(tonumber)`:    {"[1]", "[3]"}, // the key for which it fails is left out
		`$keys | length`:   {"4"},
		`range(0; length; 2) as $i | .[$i:$i + 2] | length`: {"2", "1"},
	} {
		p, err := New(config.Demand{Allow: ".*", Subscribe: program, Unsubscribe: "."}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := p.Messages(keys, append(keys, "4"), true); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", program, got, want)
		}
	}
}

func TestAllowMatchesWholeKeys(t *testing.T) {
	p, err := New(config.Demand{Allow: `A|AB|[.]+|C\s?`}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]bool{"A": true, "AB": true, "ABC": false, "xA": false, "..": false, "...": true, "C\n": false} {
		if p.Covers(key) != want {
			t.Errorf("%q: want %v", key, want)
		}
	}
}

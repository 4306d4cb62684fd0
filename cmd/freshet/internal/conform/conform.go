// Package conform is the conformance suite for clients that keep a keyed state over WebSocket. It
// checks the rules in docs/reference/writing-a-client.md. "freshet help conform" has the adapter's protocol.
//
//	scenario ─ commands ─▶ adapter ─▶ client ─▶ rig.Proxy ─▶ rig.Relay
//	    ▲──── reports ───────┘
//
// The scenarios run in parallel, each with a relay, a proxy and a client of its own. One adapter process
// holds all the clients. A scenario waits for conditions, and sets no upper bound on a client's
// latency other than Options.Patience, so a busy machine only makes it slower. Nor may a pause of
// either process hide a fault: see stage_scheduling.go.
//
// Each rule has a group of scenarios, which show what a user would see without it:
//
//  1. A key that was removed during a disconnect stays for ever, or a gap empties the screen.
//  2. Each reconnect downloads the state. If a publisher reuses its ids, changes are missed.
//  3. A frozen price looks current, and half a state looks like the whole list.
//  4. A proxy's 404 stops the app for good, or the whole audience returns in the same second.
//  5. A dead connection counts as live for minutes, or a large value on a slow link never arrives.
//  6. The screen stops at the first expiry, an invalid token is retried in a tight loop, or the last
//     user's values stay. The first 4401 has no wait, since tokens often expire during a long backoff.
//  7. An added key stays absent until its next change, and a dropped key stays frozen.
//  8. Offsets in characters work until the first accent, and one wrong value corrupts all later ones.
package conform

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"sync"
	"time"
)

// DefaultPatience is how long a scenario waits for a step, unless Options say otherwise.
const DefaultPatience = 30 * time.Second

// Options change how the suite runs.
type Options struct {
	Only     *regexp.Regexp                  // selects scenarios by name; nil = all
	Quick    bool                            // leaves out the scenarios that take over half a minute
	Patience func(step string) time.Duration // how long to wait for a step; nil = DefaultPatience
}

// A Result is the outcome of a scenario.
type Result struct {
	Scenario string // RULE/CASE
	Skipped  string // the feature that the client lacks; "" = the scenario ran
	Step     string // what the client failed to do; "" = it passed
	Details  string // of a failure: the last report and the connections, in several lines
}

// A scenario is a script that ends at its first failed step.
type scenario struct {
	name   string
	play   func(*stage)
	needs  string // a feature that a client may lack; "" = none
	isSlow bool   // it takes over half a minute
}

// The features that an adapter may declare itself to be without.
const (
	featureDelta = "delta"
	featurePause = "pause"
)

// The features that a client has only if its adapter declares them, since older adapters cannot
// know of them.
const (
	featurePulses = "pulses"
	featureEvery  = "every"
	featureLogout = "logout"
	featureReturn = "return"
)

var declaredFeatures = []string{featurePulses, featureEvery, featureLogout, featureReturn}

// scenarios are in the order of the rules. Those of pulses and returns come last.
var scenarios = slices.Concat(
	stateScenarios, resumeScenarios, markScenarios, reconnectScenarios,
	silenceScenarios, loginScenarios, keyScenarios, deltaScenarios, pulseScenarios, returnScenarios,
)

// Run starts an adapter, plays the scenarios with it, and ends it. It sets the command's standard
// input and output. The error says why the results are missing or void.
func Run(ctx context.Context, command *exec.Cmd, o Options) ([]Result, error) {
	selected := slices.DeleteFunc(slices.Clone(scenarios), func(s scenario) bool {
		isUnwanted := o.Only != nil && !o.Only.MatchString(s.name)
		return isUnwanted || (o.Quick && s.isSlow)
	})
	if len(selected) == 0 {
		return nil, fmt.Errorf("no scenario matches %q", o.Only)
	}
	if o.Patience == nil {
		o.Patience = func(string) time.Duration { return DefaultPatience }
	}
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(errors.New("the suite has ended"))
	a, err := startAdapter(ctx, command, abort)
	if err != nil {
		return nil, err
	}
	defer a.stop()

	results := make([]Result, len(selected))
	var playing sync.WaitGroup
	starting := make(chan struct{}, maxStarting)
	for i, s := range selected {
		results[i].Scenario = s.name
		if slices.Contains(a.without, s.needs) {
			results[i].Skipped = s.needs
			continue
		}
		starting <- struct{}{}
		whilePlaying, finish := context.WithCancel(ctx)
		playing.Go(func() {
			a.awaitFirstReport(whilePlaying, s.name)
			<-starting
		})
		playing.Go(func() {
			defer finish()
			for play := range maxPlays {
				stage := newStage(ctx, a, &results[i], o.Patience, abort)
				stage.mayReplay = play < maxPlays-1
				stage.run(s.play)
				if !stage.needsReplay {
					return
				}
			}
		})
	}
	playing.Wait()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return results, nil
}

package origin

import (
	"context"
	"time"

	"freshet/origin/internal/reconciler"
	"freshet/origin/sse"
)

// repairRetry is the wait after a failure to read or repair the state.
const repairRetry = time.Second

// repairState compares the topic's state with the plan, if that is due, and commits the difference.
func (kp *keyPlanner) repairState(ctx context.Context) (err error) {
	k := kp.keys
	if time.Now().Before(k.CompareAt()) {
		return nil
	}
	defer func() {
		if err != nil {
			k.PostponeCompare(time.Now().Add(repairRetry))
		}
	}()
	state, err := kp.stateToRepair(ctx)
	if err != nil {
		return err
	}
	values := state.values()
	repairs := k.Compare(time.Now(), kp.summary(ctx, state, values))
	for _, key := range repairs.Lost {
		kp.source.KeyPlan.HasValue(key, false)
	}
	for _, key := range repairs.Remove {
		e := values[key]
		kp.commits.add(kp.scope.topic, removal(sse.Event{Type: e.Type, Key: key, Data: e.Data}))
		kp.differ.allowRestating(kp.scope.topic) // the other keys may fit now
	}
	if repairs.Completes && len(repairs.Repeat) == 0 {
		kp.differ.restateEmpty(kp.scope.topic, state)
	}
	for _, key := range repairs.Repeat {
		e := values[key]
		kp.commits.add(kp.scope.topic, sse.Event{Type: e.Type, Key: key, Data: e.Data})
	}
	if repairs.Completes && len(repairs.Repeat) > 0 {
		kp.commits.batch.restate(kp.scope.topic, Restatement{Keys: len(repairs.Repeat)})
	}
	err = kp.commits.flushRefreshes(ctx)
	if err == nil {
		k.Repaired()
		k.hasCompared = true
	}
	return err
}

// stateToRepair returns the topic's state. The first time, it includes all that a predecessor has committed.
func (kp *keyPlanner) stateToRepair(ctx context.Context) (State, error) {
	if !kp.keys.hasCompared {
		return kp.store.currentState(ctx, kp.scope.topic)
	}
	if newest, _ := kp.source.newest(kp.scope.topic); newest == "" && !kp.position.begun { // reading would open an empty log
		return State{}, nil
	}
	states, err := kp.store.states(ctx, []string{kp.scope.topic})
	if err != nil {
		return State{}, err
	}
	return states[0], nil
}

// summary describes a state for the Reconciler.
func (kp *keyPlanner) summary(ctx context.Context, state State, values map[string]sse.Event) reconciler.State {
	s := reconciler.State{Values: make(map[string]reconciler.Held, len(values)), Partial: state.Partial}
	keepsChanges := kp.source.Snapshot != "" && kp.source.Updates == "" // so its newest events are not the whole state
	s.IsShared = state.Partial && (keepsChanges || kp.scope.shares(ctx, kp.scope.topic))
	for key := range values {
		s.Values[key] = reconciler.Held{}
	}
	if state.Outdated > 0 {
		current := State{Events: state.Events[state.Outdated:]}.values()
		for key, e := range values {
			if _, isCurrent := current[key]; !isCurrent {
				s.Values[key] = reconciler.Held{Digest: digestOf(e.Data), Outdated: true}
			}
		}
	}
	delete(s.Values, "")
	return s
}

// noteValues is called with committed events. hasDoubts says that some of them are doubtful values.
func (k *plannedKeys) noteValues(events []sse.Event, hasDoubts bool) {
	if k == nil || k.socket == nil {
		return
	}
	for i := range events {
		e := &events[i]
		if e.Remove || hasDoubts {
			k.socket.Committed(e.Key, 0)
		} else {
			k.socket.Committed(e.Key, digestOf(e.Data))
		}
	}
}

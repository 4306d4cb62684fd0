package trace

import (
	"cmp"
	"context"
	"maps"
	"slices"
)

// maxSteps ends a trace through relays whose views differ and form a cycle. A configuration has at most
// 100 views.
const maxSteps = 101

// An Ask returns the Findings of each relay that responds, by name, and the names of the others.
type Ask func(ctx context.Context, q Query) (found map[string]Findings, missing []string)

// Follow traces a key. If ctx ends, it returns the steps so far.
func Follow(ctx context.Context, q Query, ask Ask) Trace {
	var t Trace
	for {
		// Ask about one topic.
		found, missing := ask(ctx, q)
		t.Missing = append(t.Missing, missing...)
		step := stepOf(q, found)
		// If the source's events have no keys, its value is the event that the view made the key of.
		if n := len(t.Steps); n > 0 && q.Key == "" && t.Steps[n-1].View.Input != nil {
			step.Value = t.Steps[n-1].View.Input
		}
		t.Steps = append(t.Steps, step)
		// Continue at the view's source.
		view := step.View
		hasSource := view != nil && view.Source != ""
		if !hasSource || len(t.Steps) == maxSteps || ctx.Err() != nil {
			break
		}
		word := cmp.Or(q.Key, q.Word)
		q = Query{Topic: view.Source, Key: view.SourceKey}
		inputIsUnknown := view.Input == nil || view.Input.IsCut
		if q.Key == "" && (inputIsUnknown || Mentions(view.Input.Data, word)) {
			q.Word = word
		}
	}
	slices.Sort(t.Missing)
	t.Missing = slices.Compact(t.Missing)
	t.Cause = causeOf(t.Steps, t.Missing)
	return t
}

// IsOfNothing reports whether all relays agree that the topic does not exist, and that nothing writes to it.
func (t *Trace) IsOfNothing() bool {
	s := &t.Steps[0]
	hasCopy := s.Relay != "" || s.IsMirror
	hasWriter := s.View != nil || len(s.Feeds) > 0
	return !hasCopy && !hasWriter && len(t.Missing) == 0
}

// stepOf merges the findings of all relays.
func stepOf(q Query, byRelay map[string]Findings) Step {
	step := Step{Topic: q.Topic, Key: q.Key}
	relays := slices.Sorted(maps.Keys(byRelay))
	var best Findings
	for _, relay := range relays {
		found := byRelay[relay]
		if found.hasBetterCopy(&best) {
			best, step.Copy = found, *found.Copy
		}
		for _, view := range found.Views {
			if step.View == nil || view.IsLikelier(step.View) {
				step.View = &view
			}
		}
		for _, feed := range found.Feeds {
			step.addFeed(feed)
		}
	}
	for _, relay := range relays {
		found := byRelay[relay]
		lacksValue := found.Copy != nil && found.Head < best.Seq
		if lacksValue && step.Value.Age >= noticeableLag {
			step.Behind = append(step.Behind, relay)
		}
		if found.Copy != nil && found.Copy.has(MarkLostKeys) {
			step.lostKeysAt = append(step.lostKeysAt, relay)
		}
		if found.Pace != (Pace{}) {
			if step.Slow == nil {
				step.Slow = map[string]Pace{}
			}
			step.Slow[relay] = found.Pace
		}
		if step.View != nil && found.lacksView(step.View.Name) {
			step.withoutView = append(step.withoutView, relay)
		}
	}
	if best.Pace.Behind > 0 {
		step.Marks = append(slices.Clip(step.Marks), MarkBehind)
	}
	step.isFed = best.IsFed
	switch {
	case step.View != nil: // feeds skip a view's topics
		step.Feeds = nil
	case step.LastEvent != nil && !step.isFed: // a publisher writes below a feed's prefix
		step.Feeds = slices.DeleteFunc(step.Feeds, func(f Feed) bool {
			return f.IsShared && !(f.IsTemplate && f.Relay != "")
		})
	}
	return step
}

// lacksView reports whether the relay would fail to run a view for the sources that it owns.
func (f *Findings) lacksView(name string) bool {
	return !f.IsEdge && !slices.ContainsFunc(f.Views, func(v View) bool { return v.Name == name })
}

// hasBetterCopy prefers the owner's, and then the longer one.
func (f *Findings) hasBetterCopy(than *Findings) bool {
	switch {
	case f.Copy == nil || than.Copy == nil:
		return f.Copy != nil
	case f.Copy.IsOwner != than.Copy.IsOwner:
		return f.Copy.IsOwner
	}
	return f.Head > than.Head
}

// IsLikelier reports whether v is the better explanation of a key. Of two sources that both yield it,
// the one with the newer event counts.
func (v *View) IsLikelier(than *View) bool {
	if v.Input != nil && than.Input != nil {
		return v.Input.Time.After(than.Input.Time)
	}
	return v.evidence() > than.evidence()
}

func (v *View) evidence() int {
	switch {
	case v.Input != nil:
		return 4
	case v.Miss != nil:
		return 3
	case v.Relay != "":
		return 2
	case v.Source != "":
		return 1
	}
	return 0
}

// addFeed keeps one entry for each feed: that of the relay that pulls it, or else one that knows why none does.
func (s *Step) addFeed(feed Feed) {
	i := slices.IndexFunc(s.Feeds, func(f Feed) bool { return f.Name == feed.Name })
	switch {
	case i < 0:
		s.Feeds = append(s.Feeds, feed)
	case s.Feeds[i].Relay == "" && (feed.Relay != "" || feed.Error != ""):
		s.Feeds[i] = feed
	}
}

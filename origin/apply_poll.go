package origin

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"freshet/origin/sse"
)

// applyPoll compares the items of a response with the topics' state. A response that says nothing
// certain about the state fails the poll, and changes nothing.
func (ap *applier) applyPoll(ctx context.Context, outputs []Output) error {
	var items []sse.Event
	var unusable error
	for _, o := range outputs {
		switch {
		case o.Kind == OutputItem:
			items = append(items, o.Event)
		case o.Kind == OutputFail:
			ap.scope.drop(droppedFailure, o.Err)
			return o.Err
		case o.Kind == OutputLost && (errors.Is(o.Err, ErrMessageLimit) || reasonOf(o.Err) == droppedTransform || o.Event.Topic == "" && ap.scope.topic == ""):
			ap.scope.drop(reasonOf(o.Err), o.Err)
			return o.Err
		case o.Kind == OutputIgnored && !errors.Is(o.Err, errSkipped), o.Kind == OutputLost && reasonOf(o.Err) == droppedUnmapped:
			unusable = o.Err
		}
	}
	failed := len(items) == 0 && unusable != nil // unlike an empty list
	if !failed {
		ap.caller.session.Worked()
		ap.explainTruncatedPoll(outputs)
		if err := ap.settleGap(ctx, outputs); err != nil {
			return err
		}
	}
	var later []Output // what must follow the items
	changes, scope := ap.source.Transform != nil || ap.source.Updates != "", pollScope{whole: true}
	for i := range outputs {
		// A lost item's key is removed rather than left at an old value. Its gap comes last, or the other
		// items would make the state look complete.
		if o := &outputs[i]; failed && o.Kind == OutputLost {
			ap.scope.drop(reasonOf(o.Err), o.Err)
		} else if o.Kind == OutputLost && !changes {
			later, scope.lossy = append(later, *o), true
		} else if o.Kind == OutputCursor || o.Kind == OutputReconnect || o.Event.Type == sse.TypeEnd {
			later = append(later, *o)
		} else if o.Kind != OutputItem {
			if err := ap.applyOne(ctx, o); err != nil {
				return err
			}
		}
	}
	var err error
	switch {
	case failed:
		return fmt.Errorf("no item could be mapped: %w", unusable)
	case changes:
		err = ap.reconcileOutputs(ctx, outputs)
	case ap.source.Mapper != nil || len(items) > 0:
		err = ap.differ.reconcile(ctx, items, scope)
	}
	for i := 0; i < len(later) && err == nil; i++ {
		err = ap.applyOne(ctx, &later[i])
	}
	return err
}

// settleGap commits a gap if a response lacks what the Log has taken from the origin.
func (ap *applier) settleGap(ctx context.Context, response []Output) error {
	log := ap.source.optional.discards
	if log == nil {
		return nil
	}
	return log.SettleGap(ctx, response, func(named string) error {
		topic := ap.scope.address(&sse.Event{Topic: named})
		if named != "" && topic == "" { // the feed would have dropped the item
			return nil
		}
		return ap.gaps.gap(ctx, topic, ap.position.holeHere(gapNoID))
	})
}

// reconcileOutputs merges the items of a response, and commits what differs from the topics' state.
func (ap *applier) reconcileOutputs(ctx context.Context, outputs []Output) error {
	listings := ap.listings(outputs)
	scope := pollScope{topics: map[string]bool{}}
	var items []sse.Event
	for topic := range listings {
		scope.topics[topic] = true
	}
	for i := range outputs {
		o := &outputs[i]
		if o.Kind == OutputItem && !o.Event.Control() {
			if err := ap.merger.resolve(ctx, o); err != nil {
				return err
			}
			if o.Kind == OutputItem {
				items = append(items, o.Event)
			} else if err := ap.applyOne(ctx, o); err != nil {
				return err
			} else {
				scope.topics[ap.scope.address(&o.Event)] = false // the key still exists
			}
		}
		scope.lossy = scope.lossy || o.Kind == OutputLost
		scope.whole = scope.whole || o.Kind == OutputSnapshot && (ap.source.Updates == "" || o.Event.Topic == "")
	}
	scope.whole = scope.whole || len(items) > 0 && ap.source.Updates == ""
	if len(items) == 0 && len(listings) == 0 && !scope.whole {
		return nil
	}
	if err := ap.differ.reconcile(ctx, items, scope); err != nil {
		return err
	}
	for topic, l := range listings {
		if scope.topics[topic] {
			ap.bases.restate(topic, l.keys)
		}
	}
	return nil
}

// explainTruncatedPoll warns once if a poll takes some of a list's pages for the whole state. That may
// be meant, as for a top ten, so the poll takes effect.
func (ap *applier) explainTruncatedPoll(outputs []Output) {
	if !ap.conn.message.isTruncated || !slices.ContainsFunc(outputs, ap.source.replacesState) {
		return
	}
	if ap.source.mayExplain("poll truncated", "", math.MaxInt64) {
		ap.scope.log.Warn("poll had further pages, whose items count as vanished", "error", errTruncated)
	}
}

// replacesState reports whether a poll with this output removes what it does not list.
func (s *Source) replacesState(o Output) bool {
	if o.Kind != OutputItem {
		return o.Kind == OutputSnapshot
	}
	isValue := o.Event.Key != "" || !s.maps()
	return isValue && s.Updates == ""
}

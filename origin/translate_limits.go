package origin

import (
	"context"
	"fmt"
	"slices"

	"freshet/origin/mergepatch"
)

// A transformed message takes effect whole or not at all, so the limits of its items are checked
// before the first is applied.

// vetMessage returns a message's outputs, or the losses that replace them if an item exceeds a limit.
func (tr *translator) vetMessage(ctx context.Context, outputs []Output) (_ []Output, fits bool, err error) {
	// A key's value after the items so far. The patch is applied only if its result is needed.
	type draft struct{ base, patch []byte }
	drafts := map[[2]string]draft{}
	merges := slices.ContainsFunc(outputs, func(o Output) bool { return o.Merge })
	tr.bases.active = tr.bases.active || merges
	for i := range outputs {
		o := &outputs[i]
		if o.Kind != OutputItem || o.Event.Control() {
			continue
		}
		if tr.scope.vet(o) != OutputItem {
			return tr.reject(outputs, o.Err), false, nil
		}
		e := &o.Event
		if !merges || e.Key == "" {
			continue
		}
		topic, next := tr.scope.address(e), draft{base: e.Data}
		if e.Remove {
			next.base = nil
		} else if o.isPatch() && topic != "" {
			before, ok := drafts[[2]string{topic, e.Key}]
			if !ok {
				old, _, err := tr.merger.baseOf(ctx, topic, e.Key)
				if err != nil {
					return nil, false, err
				}
				if old.Outdated && !o.Always { // the patch is withheld
					continue
				}
				before.base = old.Data
			} else if before.patch != nil {
				before.base = mergepatch.Apply(before.base, before.patch)
			}
			next = draft{before.base, e.Data}
			if len(e.Type)+len(e.Key)+len(next.base)+len(next.patch) > tr.source.MaxEvent {
				merged := *o
				if merged.Event.Data = mergepatch.Apply(next.base, next.patch); tr.scope.vet(&merged) != OutputItem {
					return tr.reject(outputs, merged.Err), false, nil
				}
				next = draft{base: merged.Event.Data}
			}
		}
		if i < len(outputs)-1 {
			drafts[[2]string{topic, e.Key}] = next
		}
	}
	return outputs, true, nil
}

// reject replaces a message's outputs by a loss in each topic that they concern. The provider's errors
// are still reported, and its own id is still the place to resume.
func (tr *translator) reject(outputs []Output, why error) []Output {
	var losses, kept []Output
	named := map[string]bool{}
	for _, o := range outputs {
		switch topic := o.Event.Topic; o.Kind {
		case OutputItem, OutputLost, OutputSnapshot, OutputGap:
			if !named[topic] {
				named[topic] = true
				losses = append(losses, lost(topic, fmt.Errorf("%w: %w", ErrMessageLimit, why)))
			}
		case OutputFail:
			kept = append(kept, o)
		case OutputCursor:
			if !tr.ownCursor {
				kept = append(kept, o)
			}
		}
	}
	return append(losses, kept...)
}

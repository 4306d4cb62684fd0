package feeds

import "freshet/origin"

// An origin may hand out each change only once. What it has served to a probe is then lost, so the feed's
// topics get a gap. If the origin lists all keys instead, its next response clears the mark.

// noteDiscarded takes the result of a probe that another relay has made.
func (f *steadyFeed) noteDiscarded(r *refusal, result probeResult) {
	hasDiscarded := result.Outcome == probePassed && !result.IsEmpty
	if !hasDiscarded || r.hasLoss {
		return
	}
	f.mu.Lock()
	hasCursor := f.place.Cursor != ""
	f.mu.Unlock()
	if !hasCursor && needsGapAfterProbe(f.pulled.Load()) {
		r.hasLoss = true
		f.owesGap = true
	}
}

// needsGapAfterProbe is for a source without a cursor. A stream gets its gap when it reconnects.
func needsGapAfterProbe(source *origin.Source) bool {
	_, isPoll := source.Transport.(origin.HTTPPoll)
	if !isPoll || source.Updates == "" {
		return false
	}
	if source.Transform == nil {
		return true
	}
	// A gap would withhold the program's patches until a full value, which a poll cannot ask for.
	merges, _ := source.Transform.Uses()
	return !merges
}

// SettleGap is an optional method of origin.Log.
func (f *steadyFeed) SettleGap(commit func() error) error {
	if !f.owesGap {
		return nil
	}
	err := commit()
	f.owesGap = err != nil
	return err
}

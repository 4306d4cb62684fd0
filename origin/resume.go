package origin

import (
	"context"

	"freshet/origin/internal/continuity"
	"freshet/origin/sse"
)

// A resumer tells the pull's continuity.Machine what the origin did, and reports the losses that it finds.
type resumer struct {
	source    *Source
	scope     *scope
	conn      *connState
	caller    *caller
	keys      *plannedKeys
	repair    *repair
	bases     *bases
	position  *position
	gaps      *gapWriter
	ownership *ownership
	dedup     *deduplicator
	commits   *committer
	applier   *applier

	searched bool // inheritTopics has run
}

// checkOpening reports the loss that a new connection shows before its first message.
func (ru *resumer) checkOpening(ctx context.Context, resumed bool) error {
	var resumedAt string
	if response := ru.conn.reader.response; response != nil {
		resumedAt = response.resumedAt()
	}
	s := ru.source
	switch loss := ru.position.continuity.Opened(resumedAt); {
	case s.can.Poll > 0:
	case !resumed && ru.keys != nil && ru.keys.missedNone:
		ru.keys.missedNone = false
	case loss != continuity.None:
		return ru.reportReconnect(ctx, loss)
	case !resumed && s.Index != nil && s.Template == "" && !ru.searched:
		err := ru.gaps.inheritTopics(ctx)
		ru.searched = err == nil
		return err
	}
	ru.position.checkProof(ctx)
	return nil
}

// noteAccepted makes the next connection without an id a loss, if this one could bring events.
func (ru *resumer) noteAccepted() {
	if !ru.position.continuity.IsConnected() && !ru.conn.reader.isWaiting && !ru.keys.isIdle() {
		ru.position.continuity.Accepted()
		ru.position.saveBookmark()
	}
}

// reportReconnect reports a loss between two connections.
func (ru *resumer) reportReconnect(ctx context.Context, loss continuity.Loss) error {
	if err := ru.commits.flush(ctx); err != nil { // greetings and the like
		return err
	}
	if loss != continuity.NoID && loss != continuity.Refused { // see beginTransform
		ru.bases.gap("")
	}
	err := ru.applier.reportResendable(ctx, ru.scope.topic, ru.position.holeHere(gapReason(loss)))
	ru.ownership.setAllMarked(err == nil && !ru.repair.holdsPlace())
	return err
}

// checkID reports the loss that a message's id shows. Call it before the outputs take effect.
func (ru *resumer) checkID(ctx context.Context, m *sse.Event, outputs []Output) error {
	isLoss := m.Type == sse.TypeGap || m.Type == typeOversize || m.Type == typeLost
	if isLoss && (ru.scope.topic != "" || m.Topic == "") {
		ru.position.continuity.Reported()
	}
	if m.ID == "" {
		return nil
	}
	seen := continuity.New
	if isSuspect, isInherited := ru.position.continuity.Suspects(m.ID); isSuspect {
		seen = ru.dedup.recognize(ctx, outputs, isInherited)
	}
	loss, missing := ru.position.continuity.Message(m.ID, seen, ru.conn.waited)
	ru.conn.waited = 0
	ru.conn.message.isEcho = ru.dedup.isEcho(ctx, m.ID, ru.caller.cursor, outputs)
	ru.position.checkProof(ctx)
	return ru.reportIDs(ctx, m.ID, loss, missing)
}

// checkBareID is checkID for an id that has come without a message, at the end of a read.
func (ru *resumer) checkBareID(ctx context.Context) error {
	id := ru.conn.reader.place
	if id == ru.position.passedID || id == ru.position.continuity.Cursor() {
		return nil
	}
	loss, missing := ru.position.continuity.BareID(id)
	return ru.reportIDs(ctx, id, loss, missing)
}

func (ru *resumer) reportIDs(ctx context.Context, id string, loss continuity.Loss, missing uint64) error {
	if loss == continuity.None {
		return nil
	}
	if loss == continuity.Skipped {
		ru.source.Metrics.jumps.Inc()
		ru.source.Metrics.jumped.Add(float64(missing))
	}
	if ru.source.mayWarn() {
		ru.scope.log.Warn("ids do not continue after a reconnect", "from", ru.position.continuity.Cursor(), "to", id)
	}
	return ru.reportReconnect(ctx, loss)
}

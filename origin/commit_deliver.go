package origin

import (
	"context"
	"errors"
	"time"

	"freshet/origin/internal/continuity"
	"freshet/origin/sse"
)

// errTopicEnded says that the only topic of a pull has ended here.
var errTopicEnded = errors.New("the topic has ended here")

// deliver adds an event to the batch. original is its data before any merging. After an error the caller must reconnect.
func (cm *committer) deliver(ctx context.Context, topic string, e *sse.Event, original []byte) error {
	if loss := cm.position.continuity.Event(); loss != continuity.None {
		if err := cm.gaps.gap(ctx, topic, cm.position.holeHere(gapReason(loss))); err != nil {
			return err
		}
		cm.position.continuity.Reported()
	}
	cm.conn.hasEvents = true
	isRepeat := cm.dedup.isRepeat(topic, e)
	cm.noteResentValue(topic, e, isRepeat)
	if isRepeat {
		cm.source.Metrics.repeats.Inc()
		return nil
	}
	if err := cm.repairer.noteIncrement(ctx, e); err != nil {
		return err
	}
	cm.add(topic, *e)
	cm.noteTime(original)
	return nil
}

// follow moves the cursor to the newest id of the stream. If events before it are not committed yet, flush will do that.
// If the origin is repeating events, the cursor is already after them.
func (cm *committer) follow(place string) {
	if !cm.source.can.Resume || cm.position.continuity.IsBehind() {
		return
	}
	if len(cm.batch.groups) > 0 {
		cm.batch.place = place
		return
	}
	if !cm.dedup.isRepeating() && place != cm.position.continuity.Cursor() {
		cm.position.advance(place)
	}
}

// addPolled is add for a change that a poll has brought.
func (cm *committer) addPolled(topic string, e sse.Event) {
	cm.add(topic, e)
	if !e.Remove && cm.source.can.Poll > 0 {
		cm.noteTime(e.Data)
	}
}

// addRevived adds an unchanged item whose key has expired for lack of polls. Like a refresh, it is no news.
func (cm *committer) addRevived(topic string, e sse.Event) {
	hadNews := cm.batch.hasNews
	cm.add(topic, e)
	cm.batch.hasNews = hadNews
}

// noteTime is called for each item of the origin that joins the batch, with the data that it came with.
func (cm *committer) noteTime(data []byte) {
	times := cm.source.EventTime
	if times == nil || cm.conn.message.isEcho {
		return
	}
	if times.InMessage() {
		data, cm.conn.message.untimed = cm.conn.message.untimed, nil
	}
	if data == nil {
		return
	}
	at, err := times.Read(data)
	if err == nil {
		cm.batch.newest = later(cm.batch.newest, at)
	} else if cm.source.mayExplain("untimed", "", time.Hour) {
		cm.scope.log.Info("item has no event_time", "error", cm.source.Describe(err))
	}
}

// caughtUp counts time in which the origin had nothing to send.
func (cm *committer) caughtUp(ctx context.Context, waited time.Duration) error {
	if !cm.gaps.countPause(waited) {
		return nil
	}
	if err := cm.flush(ctx); err != nil { // what came before belongs to the backlog
		return err
	}
	cm.gaps.endBacklog()
	return nil
}

// lose drops data, and reports a gap in e's topic, or in all if it names none.
func (cm *committer) lose(ctx context.Context, e *sse.Event, why error) error {
	topic := cm.scope.address(e)
	if topic == "" && e.Topic != "" { // nobody can subscribe to it
		cm.scope.drop(droppedAddress, why)
		return nil
	}
	cm.scope.noteSkipped(why)
	if err := cm.flush(ctx); err != nil { // the events before it
		return err
	}
	return cm.reportLoss(ctx, topic, cm.position.holeHere(gapReasonOf(why)))
}

// reportLoss reports missing events in one topic, or if that is "", in all topics of the feed. If the
// reason may be resendable, call reportResendable instead.
func (cm *committer) reportLoss(ctx context.Context, topic string, h hole) error {
	isRepaired, err := cm.repairer.repairLoss(ctx, topic, h)
	if !isRepaired {
		err = cm.gaps.reportUnrepaired(ctx, topic, h)
	}
	if err == nil && cm.source.can.Poll == 0 && !cm.source.expectsResent(h.reason) {
		cm.resent = resent{hasContinued: true}
	}
	return err
}

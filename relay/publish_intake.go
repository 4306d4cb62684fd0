package relay

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"freshet/origin/sse"
	"freshet/ringbuf"
)

// An Intake checks and encodes the events of feeds, and commits them with a given function.
//
//	origin.Source ── Append, Gap, End ──▶ Intake ── commit ──▶ the topics' logs
type Intake struct {
	relay  *Relay
	commit CommitFeed
}

// CommitFeed commits events of a feed, or a gap, to the topic: all of them or none. It returns the id of the last one
// in the topic. Their bytes are valid until it returns.
type CommitFeed func(ctx context.Context, topic string, events []ringbuf.Entry, gap bool) (id string, err error)

// Intake returns an Intake that commits events with commit.
func (r *Relay) Intake(commit CommitFeed) *Intake { return &Intake{r, commit} }

// Append commits events of a feed, up to the first invalid one. It returns how many it has committed, and an error
// about the invalid one. The id is that of the last event: its own if that is usable and no other event of the topic
// has it, else its position.
func (in *Intake) Append(ctx context.Context, topic string, events []sse.Event) (committed int, id string, err error) {
	if err := in.checkTopic(topic); err != nil {
		return 0, "", err
	}
	entries := make([]ringbuf.Entry, 0, len(events))
	var refused error
	for _, e := range events {
		entry, err := in.entry(topic, e)
		if err != nil {
			refused = err
			break
		}
		entries = append(entries, entry)
	}
	if len(entries) > 0 {
		if id, err = in.commit(ctx, topic, entries, false); err != nil {
			return 0, "", err
		}
	}
	return len(entries), id, refused
}

// checkTopic refuses a view's output like an ended topic, which owes its subscribers no gap.
func (in *Intake) checkTopic(topic string) error {
	if _, err := sse.ParsePublishedTopic(topic); err != nil {
		return fieldProblem(err)
	}
	if in.relay.topics.IsDerived(topic) {
		return newProblem(http.StatusGone, "the topic %s is the output of a view", topic)
	}
	return nil
}

func (in *Intake) entry(topic string, e sse.Event) (entry ringbuf.Entry, err error) {
	if e.Control() {
		return entry, badField("event", "events of type %s are not passed on", clip(e.Type))
	}
	_, entry, err = in.relay.encode(nil, e, topic)
	if p, ok := errors.AsType[*Problem](err); ok && p.Limit != "" { // a log has only the text
		err = fmt.Errorf("%w (%s)", err, p.Limit)
	}
	return entry, err
}

// Gap tells all subscribers of the topic that its origin has lost events here. The gap is an event of the topic, so
// that a replay has it, too. See topic.Set.OriginGap.
func (in *Intake) Gap(ctx context.Context, topic, lastEventID, oldestID string) error {
	if err := in.checkTopic(topic); err != nil {
		return err
	}
	body, err := in.relay.topics.OriginGap(topic, lastEventID, oldestID).AppendBody(nil)
	if err != nil {
		return err
	}
	_, err = in.commit(ctx, topic, []ringbuf.Entry{{Body: body, Commit: time.Now()}}, true)
	return err
}

// End ends the topic, as Relay.End does.
func (in *Intake) End(ctx context.Context, topic string) error { return in.relay.End(ctx, topic) }

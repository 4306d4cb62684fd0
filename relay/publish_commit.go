package relay

import (
	"context"
	"errors"
	"net/http"
	"time"

	"freshet/origin/sse"
	"freshet/relay/clients"
	"freshet/ringbuf"
)

// A Receipt says what was committed.
type Receipt struct {
	ID        string // of the last event
	Count     uint64 // number of the last committed event, counted from 1: under the key, or without a key in the body
	Duplicate bool   // all events had been committed before

	isOutdated bool // the only event was dropped for its version
}

// commit commits the events. The arguments are those of Logs.Commit.
func (r *Relay) commit(ctx context.Context, topic, key string, number uint64, events ...ringbuf.Entry) (Receipt, error) {
	if err := r.checkPublishable(topic); err != nil {
		return Receipt{}, err
	}
	id, count, fresh, err := r.config.Logs.Commit(ctx, sse.LogName(topic), key, number, events)
	if err != nil {
		return Receipt{}, r.explain(err, key)
	}
	return Receipt{ID: id, Count: count, Duplicate: fresh == 0}, nil
}

// hasVersions reports whether the logs may drop a topic's keyed events for their version.
func (r *Relay) hasVersions(topic string) bool {
	rules := r.topics.Rules()
	return rules != nil && r.logs.batches != nil && rules.For(topic).Version != nil
}

// commitVersioned commits one event as a batch, since Logs.Commit cannot report a drop. It keeps the body.
func (r *Relay) commitVersioned(ctx context.Context, topic, key string, event ringbuf.Entry) (Receipt, error) {
	if err := r.checkPublishable(topic); err != nil {
		return Receipt{}, err
	}
	batch := []ringbuf.Submission{{Log: sse.LogName(topic), Key: key, Entry: event}}
	r.logs.batches.CommitBatch(ctx, batch)
	s := &batch[0]
	if s.Err != nil {
		return Receipt{}, r.explain(s.Err, key)
	}
	return Receipt{ID: s.ID, Count: 1, Duplicate: !s.Fresh, isOutdated: s.Outdated}, nil
}

// checkPublishable refuses a view's output, and a name that an older relay of the cluster would not serve to subscribers.
func (r *Relay) checkPublishable(topic string) error {
	if r.topics.IsDerived(topic) {
		p := newProblem(http.StatusForbidden, "the topic %s is the output of a view: publish to its source", topic)
		p.Limit = "views"
		return p
	}
	if logs := r.logs.upgrades; logs != nil && !sse.PlainTopic(topic) {
		return logs.RequireUpgraded("a topic name with characters other than A-Z a-z 0-9 . _ ~ - /")
	}
	return nil
}

// explain turns an error of Logs into a Problem that names the field or the limit. key is the key of the request.
func (r *Relay) explain(err error, key string) error {
	var about interface{ Field() string }
	if status(err) == http.StatusConflict && errors.As(err, &about) && about.Field() != "" {
		return conflict(about.Field())
	}
	if status(err) == http.StatusConflict && key != "" {
		return conflict(keyField(key))
	}
	var limited interface{ Limit() string }
	if errors.As(err, &limited) {
		switch limited.Limit() {
		case "limits.topics":
			return r.tooManyTopics(clients.ErrFull)
		case "limits.publish_keys":
			return r.tooManyKeys()
		}
	}
	return err
}

func conflict(field string) *Problem {
	p := newProblem(http.StatusConflict, "another event was published under the same %s", field)
	p.Field = field
	return p
}

// keepKey is how long Logs remember publish keys, at least. Publishers must not retry for longer.
const keepKey = 2 * time.Minute

func (r *Relay) tooManyKeys() *Problem {
	r.metrics.hits.add(limitPublishKeys)
	most := int64(r.config.Limits.PublishKeys)
	return overLimit(http.StatusServiceUnavailable, "limits.publish_keys", most, "%d publish keys were used within %v, no more can be remembered", most, keepKey)
}

// End ends the topic. Its subscribers get freshet.end, and their streams end, one after the other. Nobody can publish
// to it any more. Its events can be read for a while.
func (r *Relay) End(ctx context.Context, topic string) error {
	return r.end(ctx, topic, r.config.Logs.End)
}

// Erase ends the topic and deletes its events at once.
func (r *Relay) Erase(ctx context.Context, topic string) error {
	return r.end(ctx, topic, r.config.Logs.Erase)
}

func (r *Relay) end(ctx context.Context, topic string, how func(context.Context, string) error) error {
	if _, err := sse.ParsePublishedTopic(topic); err != nil {
		return fieldProblem(err)
	}
	return r.explain(how(ctx, sse.LogName(topic)), "")
}

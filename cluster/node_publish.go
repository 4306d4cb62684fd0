package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"freshet/cluster/agree"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A Refusal says why an event was not committed. Its status is the answer to the publisher.
type Refusal struct {
	Status int
	Reason string
	limit  string
	field  string
}

func (e *Refusal) Error() string { return e.Reason }

// HTTPStatus returns the status of the answer.
func (e *Refusal) HTTPStatus() int { return e.Status }

// Limit returns the setting whose limit is reached: limits.topics, limits.publish_keys, or "".
func (e *Refusal) Limit() string { return e.limit }

// Field returns the field of the event that is wrong: id, or "".
func (e *Refusal) Field() string { return e.field }

// ErrNoOwner is returned if no owner committed an event in time. It may still be committed, so the publisher should retry with the same
// key.
var ErrNoOwner = errors.New("cluster: the topic's owner did not commit the event in time")

// ErrStale is returned if a feed's events come from a relay that no longer pulls the feed.
var ErrStale error = &Refusal{Status: http.StatusConflict, Reason: "another relay pulls this feed now"}

func refusal(topic string, o agree.Outcome) error {
	switch o {
	case agree.Committed, agree.Duplicate:
		return nil
	case agree.Conflict:
		return &Refusal{Status: http.StatusConflict, Reason: "another event was published under the same key"}
	case agree.IDTaken:
		return &Refusal{Status: http.StatusConflict, Reason: "another event was published under the same id", field: "id"}
	case agree.Ended:
		return &Refusal{Status: http.StatusGone, Reason: fmt.Sprintf("the topic %s has ended", sse.TopicOfLog(topic))}
	case agree.Stale:
		return ErrStale
	case agree.Full:
		return &Refusal{Status: http.StatusServiceUnavailable, Reason: "too many publishes wait for the topic's owner"}
	case agree.TopicsFull:
		return &Refusal{Status: http.StatusServiceUnavailable, Reason: "the topic's owner has too many topics", limit: "limits.topics"}
	case agree.KeysFull:
		return &Refusal{Status: http.StatusServiceUnavailable, Reason: "the topic's owner remembers too many publish keys", limit: "limits.publish_keys"}
	}
	return ErrNoOwner
}

// Commit commits events in order, or returns an error if that is not possible; it implements relay.Logs. With a key, it leaves out events
// that were committed before under that key and number.
func (n *Node) Commit(ctx context.Context, topic, key string, number uint64, events []ringbuf.Entry) (id string, count uint64, fresh int, err error) {
	if err := n.checkPublish(topic); err != nil {
		return "", 0, 0, err // at once: waiting would not help
	}
	copied := copyOf(events)
	entries := copied.entries
	if key != "" {
		name := agree.KeyOf(key)
		for i := range entries {
			if entries[i].Key = name; number > 0 {
				entries[i].Number = number + uint64(i)
			}
		}
	}
	res, err := n.publish(ctx, topic, entries)
	if err == nil {
		err = refusal(topic, res.Outcome)
	}
	if err != nil {
		return "", 0, 0, err
	}
	if n.Alone && IsTopic(topic) { // otherwise a link or a log handler may still read them
		copied.recycle()
	}
	count = max(number, 1) - 1 + uint64(len(events))
	if key == "" { // if the owner had some, they came from an earlier try of this call
		return visibleID(res), count, len(events), nil
	}
	return visibleID(res), max(count, res.Count), int(res.Fresh), nil
}

// An eventCopy is a copy of events: the cluster may need them for longer than the caller waits.
type eventCopy struct {
	entries []agree.Entry
	bodies  []byte
}

// eventCopies has those that can be used again.
var eventCopies = sync.Pool{New: func() any { return new(eventCopy) }}

func copyOf(events []ringbuf.Entry) *eventCopy {
	size := 0
	for i := range events {
		size += len(events[i].Body)
	}
	b := eventCopies.Get().(*eventCopy)
	b.entries, b.bodies = slices.Grow(b.entries, len(events))[:len(events)], slices.Grow(b.bodies, size)
	for i := range events {
		first := len(b.bodies)
		b.bodies = append(b.bodies, events[i].Body...)
		b.entries[i].ID, b.entries[i].Body = events[i].ID, b.bodies[first:len(b.bodies):len(b.bodies)]
		if events[i].Last {
			b.entries[i].Kind = agree.Last
		}
	}
	return b
}

// recycle makes a copy available again. Nobody may read it any more.
func (b *eventCopy) recycle() {
	clear(b.entries)
	b.entries, b.bodies = b.entries[:0], b.bodies[:0]
	eventCopies.Put(b)
}

// visibleID returns the id under which subscribers get an event. Not every id that an origin sets can come back in a header.
func visibleID(res agree.Result) string {
	if sse.UsableID(res.ID) {
		return res.ID
	}
	return res.Position.String()
}

// Feed commits events of a feed in order. If their topic has no owner it waits until ctx ends. mark names the feed, its owner and the pull.
// Feed returns the id of the last event, or ErrStale if another relay owns the feed now.
func (n *Node) Feed(ctx context.Context, topic string, mark agree.FeedMark, kind agree.Kind, events ...ringbuf.Entry) (id string, err error) {
	for n.checkExpect() != nil {
		if !pause(ctx, readyInterval) {
			return "", context.Cause(ctx)
		}
	}
	entries := copyOf(events).entries
	for i := range entries {
		entries[i].Feed, entries[i].Kind = mark, kind
	}
	for {
		res, err := n.publish(ctx, topic, entries)
		if err != nil {
			return "", err
		}
		if res.Outcome != agree.Timeout {
			return visibleID(res), refusal(topic, res.Outcome)
		}
		// Some may be committed already. The next try has the same keys, so none is committed twice.
		n.warnOfWaitingFeed(mark.Name)
	}
}

// warnOfWaitingFeed logs once for all of a feed's topics.
func (n *Node) warnOfWaitingFeed(feed string) {
	n.mu.Lock()
	isFirst := n.waitingFeeds.allow(time.Now(), feed)
	n.mu.Unlock()
	if isFirst {
		n.Log.Warn("a feed's events wait for their topic's owner", "feed", feed)
	}
}

// CommitsAlone reports whether Commit never needs another relay.
func (n *Node) CommitsAlone() bool { return n.Alone }

// KeysRemembered returns how many publish keys this relay remembers.
func (n *Node) KeysRemembered() int { return int(n.keyCount.Load()) }

// End ends a topic at every relay.
func (n *Node) End(ctx context.Context, topic string) error { return n.end(ctx, topic, agree.End) }

// Erase ends a topic and deletes its events at every relay. A relay alone has deleted them on its disk, too, when it
// returns: it reads its whole history for that. Other relays do so in the background.
func (n *Node) Erase(ctx context.Context, topic string) error {
	if err := n.end(ctx, topic, agree.Erase); err != nil {
		return err
	}
	if err := n.historyWriter.updateNow(ctx); err != nil { // historyWriter logs it
		return &Refusal{Status: http.StatusServiceUnavailable, Reason: "the events are deleted, but not on the disk yet: try again"}
	}
	return nil
}

func (n *Node) end(ctx context.Context, topic string, kind agree.Kind) error {
	if err := n.checkPublish(topic); err != nil {
		return err
	}
	res, err := n.publish(ctx, topic, []agree.Entry{{Kind: kind}})
	if err != nil || res.Outcome == agree.Ended {
		return err
	}
	return refusal(topic, res.Outcome)
}

// publish hands events to the protocol, and waits for the result.
func (n *Node) publish(ctx context.Context, topic string, entries []agree.Entry) (res agree.Result, err error) {
	if len(entries) == 0 {
		return agree.Result{}, nil
	}
	return n.await(ctx, func(ticket uint64) { n.relay.Publish(n.now, topic, entries, ticket) })
}

// await has the protocol take a request, and waits for its Answer, and then for the history.
func (n *Node) await(ctx context.Context, request func(ticket uint64)) (res agree.Result, err error) {
	answer, isSpare := n.spareAnswers.Get().(chan agree.Answer)
	if !isSpare {
		answer = make(chan agree.Answer, 1)
	}
	ok := n.runOrPost(func() { request(n.issueTickets(1, answer)) })
	if !ok {
		return res, ErrClosed
	}
	select {
	case a := <-answer:
		n.spareAnswers.Put(answer) // only here: a caller that gives up leaves an answer to come
		if o := a.Result.Outcome; o == agree.Committed || o == agree.Duplicate || o == agree.Ended {
			n.historyWriter.awaitWrite()
		}
		return a.Result, nil
	case <-ctx.Done():
		return res, context.Cause(ctx)
	case <-n.ended:
		return res, ErrClosed
	}
}

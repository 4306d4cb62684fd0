package feeds

import (
	"bytes"
	"context"
	"encoding/json"
	"sync"
	"sync/atomic"

	"golang.org/x/time/rate"

	"freshet/cluster"
	"freshet/cluster/agree"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A cursorNode is the part of the cluster that a cursorLog needs; *cluster.Node implements it.
type cursorNode interface {
	Hold(log string) *cluster.Hold
	Inspect(ctx context.Context, log string) (agree.Inspection, error)
	CommitBatch(ctx context.Context, batch []ringbuf.Submission)
}

// A cursorLog is one pull's access to its topic's cursor log, where it leaves records for the next pull beside
// those of views. That log keeps the newest entry of each key, counts as a topic, and expires like the topic.
// Only reading or writing opens it.
type cursorLog struct {
	// Static after construction.
	node      cursorNode
	name      string
	eventless *rate.Limiter // see eventlessPerDay

	awaiting sync.Once
	ring     *ringbuf.Ring // set by awaiting; nil = the log has not come in time

	holding sync.Once
	hold    *cluster.Hold // set by holding

	isAdmitted atomic.Bool // see admit
}

func newCursorLog(node cursorNode, topic string, eventless *rate.Limiter) *cursorLog {
	return &cursorLog{node: node, name: agree.CursorLog + sse.LogName(topic), eventless: eventless}
}

// newest returns the body of a key's newest entry, or nil. The first call waits for the log until ctx ends.
// If that was in vain, isKnown is false in all calls.
func (l *cursorLog) newest(ctx context.Context, key string) (body []byte, isKnown bool) {
	l.awaiting.Do(func() { l.await(ctx) })
	if l.ring == nil {
		return nil, false
	}
	entry, _ := l.ring.Newest(key)
	return entry.Body, true
}

func (l *cursorLog) await(ctx context.Context) {
	opening := l.node.Hold(l.name)
	defer opening.Release()
	retryUntil(ctx, func() bool {
		log, err := l.node.Inspect(ctx, l.name)
		if err == nil {
			l.ring = log.Ring
		}
		return l.ring != nil
	})
	switch {
	case l.ring == nil: // it may have records
		l.keep()
	case l.ring.Head().Seq > 0:
		l.keep()
		l.isAdmitted.Store(true)
	}
}

// admit reports whether a topic without events may have records. Only its first one counts for eventlessPerDay.
func (l *cursorLog) admit() bool {
	if !l.isAdmitted.Load() && l.eventless.Allow() {
		l.isAdmitted.Store(true)
	}
	return l.isAdmitted.Load()
}

func (l *cursorLog) commit(ctx context.Context, body []byte) error {
	l.keep()
	batch := []ringbuf.Submission{{Log: l.name, Entry: ringbuf.Entry{Body: body}}}
	l.node.CommitBatch(ctx, batch)
	return batch[0].Err
}

// keep holds the log until close, or the records of a quiet topic would expire.
func (l *cursorLog) keep() {
	l.holding.Do(func() { l.hold = l.node.Hold(l.name) })
}

// close is called when all other calls have returned.
func (l *cursorLog) close() { l.hold.Release() }

// encodeRecord returns the body of an entry whose data is the record as JSON.
func encodeRecord(key string, record any) []byte {
	data, _ := json.Marshal(record) // records have only texts and numbers
	return []byte(recordPrefix(key) + string(data) + "\n")
}

func decodeRecord[R any](key string, body []byte) (record R, ok bool) {
	data, ok := bytes.CutPrefix(body, []byte(recordPrefix(key)))
	ok = ok && json.Unmarshal(data, &record) == nil
	return record, ok
}

func recordPrefix(key string) string { return "key: " + key + "\ndata: " }

package origin

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	batchformat "freshet/origin/batch"
	"freshet/origin/sse"
)

// An Item is one event for one or more topics.
type Item = batchformat.Item

// A Batcher publishes to any number of topics with few requests. It sends one batch at a time, so
// each topic keeps the order in which Send returned, and retries it at the next relay under one
// idempotency key.
//
// An item that the relay refuses does not hold up the others. A refusal of the whole request, such as
// a wrong token, stops the Batcher. Its methods can be called from any goroutine.
type Batcher struct {
	// Buffer is how many bytes of items may be uncommitted before Send blocks. 0 = 8 MiB.
	Buffer int
	// Interval is the shortest time between two batches that are not full. 0 = 10 ms.
	Interval time.Duration
	// Refused is called for each item that the relay refuses; Number counts the items that Send has
	// accepted, from 1. It must not wait for the Batcher. nil = Flush returns the first refusal,
	// and at most one a second is logged.
	Refused func(*PublishError)

	// static after construction
	publisher *Publisher
	ctx       context.Context
	cancel    context.CancelCauseFunc
	sender    sync.WaitGroup

	loggedAt time.Time // of the last refusal; owned by the sender

	mu      sync.Mutex // guards all below
	queue   itemQueue
	sending bool          // the sender's goroutine runs
	closing bool          // Send takes no more
	changed chan struct{} // closed and replaced when a batch has settled
	refusal error         // for the next Flush
	lastErr *PublishError // of the last attempt
	err     error         // why the Batcher has stopped
}

type itemQueue struct {
	items              []queuedItem // the batch in flight comes first
	bytes              int
	settled, committed uint64 // items that have left the queue; those of them that were not refused
}

type queuedItem struct {
	number uint64
	line   []byte
	topic  string // the first
	topics int

	snapshot bool // line has all items of one, which is a batch of its own
}

var errBatcherClosed = errors.New("the batcher is closed")

// Batcher returns a new Batcher. Set its fields before the first Send, and call Close in the end.
func (p *Publisher) Batcher() *Batcher {
	ctx, cancel := context.WithCancelCause(context.Background())
	return &Batcher{publisher: p, ctx: ctx, cancel: cancel, changed: make(chan struct{})}
}

// Send queues a copy of an event, and waits only while the buffer is full. After an error, which is a
// *PublishError, the event is not published.
func (b *Batcher) Send(ctx context.Context, topic string, e Event) error {
	return b.SendItem(ctx, Item{Topics: []string{topic}, Event: e})
}

// SendItem is Send for an event that goes to several topics, or ends them.
func (b *Batcher) SendItem(ctx context.Context, it Item) error {
	line, err := b.encode(make([]byte, 0, len(it.Event.Data)+96), it)
	if err != nil {
		return err
	}
	return b.enqueue(ctx, queuedItem{line: line, topic: it.Topics[0], topics: len(it.Topics)})
}

// SendSnapshot queues items, which all need a key, as the whole state of the topics that they name. The
// relay publishes those that have changed, and removes other keys. A snapshot is one request, within
// the relay's limits for a batch. It counts as one item, and is refused whole if any item is invalid.
func (b *Batcher) SendSnapshot(ctx context.Context, items []Item) (err error) {
	if len(items) == 0 {
		return invalid("", errors.New("a snapshot needs an item that names its topic"))
	}
	var lines []byte
	for _, it := range items {
		if lines, err = b.encode(lines, it); err != nil {
			return err
		}
	}
	return b.enqueue(ctx, queuedItem{line: lines, topic: items[0].Topics[0], snapshot: true})
}

func (b *Batcher) encode(dst []byte, it Item) ([]byte, error) {
	if len(it.Topics) == 0 {
		return nil, b.publisher.check("", it.Event)
	}
	for _, topic := range it.Topics {
		if err := b.publisher.check(topic, it.Event); err != nil {
			return nil, err
		}
	}
	dst, err := it.Append(dst)
	if field, ok := errors.AsType[*sse.FieldError](err); ok {
		return nil, &PublishError{Topic: it.Topics[0], Field: field.Field, Err: err, kind: ErrRefused}
	}
	return dst, nil
}

func (b *Batcher) enqueue(ctx context.Context, it queuedItem) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	q := &b.queue
	if err := b.await(ctx, func() bool { return q.bytes == 0 || q.bytes+cap(it.line) <= cmp.Or(b.Buffer, 8<<20) }); err != nil {
		return err
	}
	if b.closing {
		return invalid(it.topic, errBatcherClosed)
	}
	it.number = q.accepted() + 1
	q.items = append(q.items, it)
	q.bytes += cap(it.line)
	if !b.sending {
		b.sending = true
		b.sender.Go(b.run)
	}
	return nil
}

func (q *itemQueue) accepted() uint64 { return q.settled + uint64(len(q.items)) }

// Flush waits until the items sent so far are committed or refused. If ctx ends first, they are still
// retried.
func (b *Batcher) Flush(ctx context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	last := b.queue.accepted()
	err := b.await(ctx, func() bool { return b.queue.settled >= last })
	if err == nil {
		err, b.refusal = b.refusal, nil
	}
	return err
}

// Close flushes and stops the Batcher. If ctx ends first, the batch in flight may or may not be
// published, and later items are not.
func (b *Batcher) Close(ctx context.Context) error {
	b.mu.Lock()
	b.closing = true
	b.mu.Unlock()
	err := b.Flush(ctx)
	b.cancel(errBatcherClosed)
	b.sender.Wait()
	return err
}

// Acked returns how many items are committed to all their topics.
func (b *Batcher) Acked() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.queue.committed
}

// await waits until done is true. The caller holds mu, which is released meanwhile.
func (b *Batcher) await(ctx context.Context, done func() bool) error {
	for b.err == nil && !done() {
		if ctx.Err() != nil {
			return cmp.Or(b.lastErr, unavailable("", nil)).with(context.Cause(ctx))
		}
		changed := b.changed
		b.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		b.mu.Lock()
	}
	return b.err
}

package nats

import (
	"context"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	maxHistoryConsumers = 100              // of one Stream at a time
	defaultMaxConsumers = 1000             // what current servers allow a stream that sets no limit
	retryDeleteAfter    = 10 * time.Minute // the server logs each denied request
)

// A consumerBudget bounds the consumers that history reads have at the server. Any viewer can cause a
// read, and the stream's limit on consumers is shared with other programs.
type consumerBudget struct {
	mu     sync.Mutex
	used   int           // includes those that could not be deleted and have not expired
	freed  chan struct{} // closed when used falls; nil = nobody waits
	denied time.Time     // when the server last denied a deletion
}

// share returns how many consumers history reads may have: half of what others leave free. Other
// relays count as others, so a cluster leaves room too.
func (b *consumerBudget) share(info *jetstream.StreamInfo) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	limit := info.Config.MaxConsumers
	if limit <= 0 {
		limit = defaultMaxConsumers
	}
	others := max(0, info.State.Consumers-b.used)
	return max(1, min(maxHistoryConsumers, (limit-others)/2))
}

// acquire waits until fewer than share consumers exist, and counts one more.
func (b *consumerBudget) acquire(ctx context.Context, share int) error {
	for {
		b.mu.Lock()
		if b.used < share {
			b.used++
			b.mu.Unlock()
			return nil
		}
		if b.freed == nil {
			b.freed = make(chan struct{})
		}
		freed := b.freed
		b.mu.Unlock()
		select {
		case <-freed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (b *consumerBudget) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.used--; b.freed != nil {
		close(b.freed)
		b.freed = nil
	}
}

func (b *consumerBudget) mayDelete() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Since(b.denied) > retryDeleteAfter
}

func (b *consumerBudget) noteDenied() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.denied = time.Now()
}

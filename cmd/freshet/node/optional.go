package node

import (
	"context"

	"freshet/cluster"
	"freshet/cmd/freshet/internal/views"
	"freshet/relay"
	"freshet/relay/mirror"
	"freshet/relay/topic"
	"freshet/ringbuf"
)

// The relay and the cluster find these methods by type assertions, and work without them. So a renamed
// one would turn a feature off unnoticed: without Vouches, every topic would count as current.
var (
	_ interface {
		relay.Logs
		topic.Retainer
		CommitBatch(ctx context.Context, batch []ringbuf.Submission)
		CommitSnapshot(ctx context.Context, topic, key string, events []ringbuf.Entry) (string, int, error)
		RequireUpgraded(feature string) error
		AwaitRevocations(ctx context.Context) error
		CheckAlive() error
		CheckOwners() error
		Vouches(log string) bool
		VouchesEach(logs []string) []bool
		IsSingle() bool
	} = (*membership)(nil)

	_ interface {
		relay.Logs
		topic.Retainer
		ReadOnly() bool
		Vouches(log string) bool
	} = (*mirror.Mirror)(nil)

	_ interface {
		cluster.Rings
		LogMergedUpTo(topic string, seq uint64)
		LogRestated(topic string)
		LogLacksOlder(topic string)
		LogBackfilled(topic string, log *ringbuf.Ring)
		LogDeferred(topic string, isWaiting bool)
		IsDerived(topic string) bool
		DerivesFromStale(log string) bool
	} = (*views.Views)(nil)
)

package feeds

import (
	"context"
	"time"

	"freshet/cmd/freshet/internal/keyplan"
	"freshet/origin"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A Source works without its optional methods (origin/optional.go), so a renamed one would turn a
// feature off unnoticed.
var (
	_ interface {
		origin.Sink
		ExpectRepeats(topic string)
		Record(topic string, message *sse.Event, outputs []origin.Output)
		Forget()
		SetSnapshotFailure(failure string)
	} = recordingSink{}

	_ interface {
		origin.Store
		CurrentState(ctx context.Context, topic, after string) (origin.State, error)
		AppendDoubtful(ctx context.Context, topic string, events []sse.Event, keys []string) (int, string, error)
		AppendGap(ctx context.Context, gap ringbuf.Gap, completes bool) error
		KeyTTL(topic string) time.Duration
	} = store{}

	_ interface {
		origin.Index
		Shares(ctx context.Context, topic string) bool
		Watched(ctx context.Context, prefix string) ([]string, error)
	} = index{}

	_ = []interface {
		origin.Log
		AttemptEnded(cause error, wasServed bool)
		OriginRefused(ctx context.Context, cause error, wait, held time.Duration, keys []string) time.Duration
	}{(*steadyFeed)(nil), (*probeSink)(nil)}

	_ = []interface {
		SettleGap(ctx context.Context, response []origin.Output, commit func(topic string) error) error
	}{(*steadyFeed)(nil), (*probeSink)(nil)}

	_ interface{ IsDerived(topic string) bool } = logSources{}

	_ interface{ Replays(ctx context.Context) } = (*steadyFeed)(nil)

	_ interface {
		LoadSilence(ctx context.Context, topic string, inherit func(silence time.Duration) bool)
		SaveSilence(ctx context.Context, topic string, silence func() time.Duration)
	} = (*templates)(nil)

	_ = []interface {
		origin.Log
		Tail(ctx context.Context, topic string) []string
	}{(*steadyFeed)(nil), (*templates)(nil)}

	_ interface {
		origin.KeyPlan
		Pace() (minInterval, renew, replyWait time.Duration)
		MessagesWith(memory map[string]any, keys, all []string, subscribe bool) []string
		Sent(text string, subscribe bool)
	} = (*keyplan.Plan)(nil)
)

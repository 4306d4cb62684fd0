package redis

import (
	"context"
	"errors"
	"os"
	"strings"

	"github.com/redis/go-redis/v9"

	"freshet/origin"
	"freshet/origin/internal/queue"
	"freshet/origin/mapping"
	"freshet/origin/sse"
)

// A subscription reads channels. It owns one goroutine until Close.
type subscription struct {
	*queue.Queue
	cancel context.CancelFunc
	done   chan struct{}
}

func subscribe(ctx context.Context, cancel context.CancelFunc, client *redis.Client, channels []string, prefix string, maxBytes int) (origin.Reader, error) {
	pubsub := client.Subscribe(ctx)
	context.AfterFunc(ctx, func() { pubsub.Close() })
	command := pubsub.Subscribe
	if strings.ContainsAny(strings.Join(channels, ""), "*?[") {
		command = pubsub.PSubscribe
	}
	if err := command(ctx, channels...); err != nil {
		return nil, err
	}
	if _, err := pubsub.ReceiveTimeout(ctx, patience); err != nil { // the confirmation
		return nil, err
	}
	s := &subscription{queue.New(), cancel, make(chan struct{})}
	go func() {
		defer close(s.done)
		s.Fail(s.pump(ctx, pubsub, prefix, maxBytes))
	}()
	return s, nil
}

func (s *subscription) pump(ctx context.Context, pubsub *redis.PubSub, prefix string, maxBytes int) error {
	var last redis.Message
	for pinged := false; ; {
		reply, err := pubsub.ReceiveTimeout(ctx, patience)
		if pinged = errors.Is(err, os.ErrDeadlineExceeded) && !pinged; pinged {
			err = pubsub.Ping(ctx)
		}
		if err != nil {
			return err
		}
		m, ok := reply.(*redis.Message)
		// Redis sends a message once for each pattern that matches it.
		if !ok || m.Channel == last.Channel && m.Pattern != last.Pattern && m.Payload == last.Payload {
			continue
		}
		if last = *m; len(m.Payload) > maxBytes {
			s.Put(ctx, origin.Oversize())
		} else {
			s.Put(ctx, sse.Event{Topic: topicOf(m.Channel, prefix), Data: []byte(m.Payload)})
		}
	}
}

// topicOf returns the channel's name below the prefix. A name that begins with the prefix, written
// with slashes, colons or dots, does not repeat it: below "scores/", scores:42 is scores/42.
func topicOf(channel, prefix string) string {
	for _, separator := range []string{"/", ":", "."} {
		if rest, ok := strings.CutPrefix(channel, strings.ReplaceAll(prefix, "/", separator)); ok {
			return prefix + mapping.Escape(rest)
		}
	}
	return prefix + mapping.Escape(channel)
}

func (*subscription) Place() string { return "" }

func (s *subscription) Close() {
	s.cancel()
	<-s.done
}

package redis

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"freshet/origin"
	"freshet/origin/internal/blocking"
	"freshet/origin/mapping"
	"freshet/origin/sse"
)

// A subscription reads channels. It owns one goroutine until Close.
type subscription struct {
	messages    *blocking.Reader
	isReadAhead bool // a Reader that wraps this one may hide MayReadAhead

	cancel  context.CancelFunc
	running sync.WaitGroup
}

// subscribe takes the context of Dial as dialed, and one below it that cancel ends.
func subscribe(dialed, ctx context.Context, cancel context.CancelFunc, server *server, channels []string, prefix string, maxBytes int) (origin.Reader, error) {
	ctx, fail := context.WithCancelCause(ctx)
	pubsub := server.Subscribe(ctx)
	context.AfterFunc(ctx, func() { pubsub.Close() })
	command := pubsub.Subscribe
	if strings.ContainsAny(strings.Join(channels, ""), "*?[") {
		command = pubsub.PSubscribe
	}
	err := command(ctx, channels...)
	if err == nil {
		_, err = pubsub.Receive(ctx) // the confirmation
	}
	if err != nil {
		fail(err)
		return nil, err
	}
	server.reads.quiet.Store(int64(server.checkInterval() - linkInterval))
	var last redis.Message
	s := &subscription{cancel: cancel}
	s.messages = blocking.NewReader(dialed, func() (sse.Event, error) {
		if err := receive(ctx, pubsub, &last); err != nil {
			fail(err)
			return sse.Event{}, context.Cause(ctx)
		}
		return origin.Unpack(sse.Event{Topic: topicOf(last.Channel, prefix), Data: []byte(last.Payload)}, maxBytes), nil
	})
	s.running.Go(func() { fail(keepAlive(ctx, server, pubsub)) })
	return s, nil
}

// keepAlive makes a quiet server send something, and watches its role: a primary can become a replica
// without closing the connection.
func keepAlive(ctx context.Context, server *server, pubsub *redis.PubSub) (err error) {
	for tick := time.Tick(server.checkInterval()); err == nil; {
		select {
		case <-ctx.Done():
			return nil
		case <-tick:
		}
		if err = pubsub.Ping(ctx); err == nil {
			err = server.checkLink(ctx, 0)
		}
	}
	return err
}

// receive replaces last with the next message.
func receive(ctx context.Context, pubsub *redis.PubSub, last *redis.Message) error {
	for {
		reply, err := pubsub.Receive(ctx)
		if err != nil && !redis.IsPermissionError(err) { // a refused PING is a sign of life too
			return err
		}
		m, ok := reply.(*redis.Message)
		// Redis sends a message once for each pattern that matches it.
		if !ok || m.Channel == last.Channel && m.Pattern != last.Pattern && m.Payload == last.Payload {
			continue
		}
		*last = *m
		return nil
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

// MayReadAhead is an optional method of origin.Reader.
func (s *subscription) MayReadAhead() bool {
	s.isReadAhead = true
	return true
}

func (s *subscription) Next(ctx context.Context) ([]sse.Event, error) {
	if s.isReadAhead {
		return s.messages.Next(ctx)
	}
	return s.messages.NextAll(ctx)
}

func (*subscription) Place() string { return "" }

func (s *subscription) Close() {
	s.cancel()
	s.running.Wait()
}

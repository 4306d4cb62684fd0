package origin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"freshet/origin/internal/reconciler"
)

// A KeyPlan says which keys of its Topic a Source subscribes to at the provider. The Source sends the
// messages or puts the keys into a poll's URL, publishes no other key, and removes those that have left
// the plan. It asks again for keys that get no value, in ever smaller groups. It calls one method at a time.
type KeyPlan interface {
	// Keys waits until the plan is known. It returns the keys to subscribe to, the most urgent first, and
	// further ones whose values must stay. current ends when either has changed.
	Keys(ctx context.Context) (subscribe, keep []string, current context.Context, err error)
	// Covers reports whether a key of the topic's state is the feed's to remove.
	Covers(key string) bool
	// Messages returns the texts that make a WebSocket's provider send keys, or stop sending them.
	// all has the keys of the connection after that. It is also called for messages that are not sent.
	Messages(keys, all []string, subscribe bool) []string
	// Subscribed is called with all keys that the provider has been asked for on this connection.
	Subscribed(keys []string)
	// HasValue is called when a subscribed key has got a value, or lost it. It may be repeated.
	HasValue(key string, has bool)
	// EarlyPollInterval returns the least time between two polls that new keys bring forward.
	EarlyPollInterval() time.Duration
}

var (
	errUnwanted    = errors.New("demand has not subscribed to it")
	errInterrupted = errors.New("the subscriptions are due")
)

// plannedKeys connects a pull's Reconciler with the KeyPlan and the clock.
type plannedKeys struct {
	reconciler.Reconciler
	socket *reconciler.Socket // the Reconciler, or nil for a poll
	poll   *reconciler.Poll   // the Reconciler, or nil for a socket

	current context.Context // ends with the plan that it has; nil = none was read yet
	changed <-chan struct{} // of current; nil while the next plan cannot be read
	wanted  []string        // the keys that current subscribes to
	timer   *time.Timer

	hasCompared bool // with the topic's state
	hasKeyless  bool // the feed has brought an event without a key
	missedNone  bool // no key was wanted when the last connection ended

	conn keyConn
}

// A keyConn is what plannedKeys has of one connection.
type keyConn struct {
	ctx        context.Context // nil = there is none
	disconnect context.CancelCauseFunc
	memory     rememberingInterpreter // can be nil
	hasAsked   bool                   // for a key
}

func (s *Source) newPlannedKeys() *plannedKeys {
	if s.KeyPlan == nil {
		return nil
	}
	k := &plannedKeys{timer: time.NewTimer(0)}
	if s.can.Poll > 0 {
		k.poll = reconciler.NewPoll(reconciler.PollSettings{
			Interval: s.can.Poll, MinInterval: s.KeyPlan.EarlyPollInterval(), Covers: s.KeyPlan.Covers,
		})
		k.Reconciler = k.poll
		return k
	}
	settings := reconciler.SocketSettings{Messages: s.KeyPlan.Messages, Covers: s.KeyPlan.Covers}
	settings.MustSend = s.optional.messages == nil
	if plan := s.optional.messages; plan != nil {
		settings.MinInterval, settings.Renew, settings.ReplyWait = plan.Pace()
		settings.Messages = func(keys, all []string, subscribe bool) []string {
			var memory map[string]any
			if k.conn.memory != nil {
				memory = k.conn.memory.Memory()
			}
			return plan.MessagesWith(memory, keys, all, subscribe)
		}
	}
	k.socket = reconciler.NewSocket(settings)
	k.Reconciler = k.socket
	return k
}

// isIdle reports whether the feed has a KeyPlan that is known to want nothing.
func (k *plannedKeys) isIdle() bool { return k != nil && k.current != nil && k.IsIdle() }

// canSend reports whether the feed subscribes by messages, and has a connection for them.
func (k *plannedKeys) canSend() bool {
	return k.socket != nil && k.conn.ctx != nil && k.conn.ctx.Err() == nil
}

// use says that a connection is open, until the result is called.
func (k *plannedKeys) use(connection context.Context, disconnect context.CancelCauseFunc) (end func()) {
	if k == nil {
		return func() {}
	}
	k.conn = keyConn{ctx: connection, disconnect: disconnect}
	return func() { k.conn.ctx = nil }
}

// A keyPlanner keeps the subscriptions and the topic's state in line with the KeyPlan.
type keyPlanner struct {
	source   *Source
	scope    *scope
	conn     *connState
	caller   *caller
	keys     *plannedKeys
	bases    *bases
	store    *stateReader
	position *position
	commits  *committer
	differ   *differ
}

// followPlan does all that is due: it reads the plan, sends messages, and repairs the topic's state.
func (kp *keyPlanner) followPlan(ctx context.Context) error {
	if err := kp.readPlan(ctx); err != nil {
		return err
	}
	sendErr := kp.sendSubscriptions() // first, since the state can take a while to read
	kp.reportKeys()
	return errors.Join(sendErr, kp.repairState(ctx))
}

// followPlanWhileWaiting lets a failure end the connection. Without one, it is only tried again.
func (kp *keyPlanner) followPlanWhileWaiting(ctx context.Context) {
	if err := kp.followPlan(ctx); err != nil && kp.keys.conn.ctx != nil {
		kp.keys.conn.disconnect(err)
	}
}

// await waits until followPlan has something to do, or until a time; zero = never. It reports whether
// done was closed or ctx has ended instead.
func (k *plannedKeys) await(ctx context.Context, done <-chan struct{}, until time.Time) (isOver bool) {
	if k.canSend() {
		until = reconciler.Earliest(until, k.socket.MessageAt())
	}
	k.timer.Reset(time.Until(reconciler.Earliest(until, later(k.CompareAt(), time.Now()))))
	select {
	case <-done:
		return true
	case <-ctx.Done():
		return true
	case <-k.changed:
	case <-k.timer.C:
	}
	return false
}

// sleep waits between two attempts. The first key of a KeyPlan ends the wait.
func (kp *keyPlanner) sleep(ctx context.Context, wait time.Duration) error {
	if kp.keys == nil {
		return sleep(ctx, wait)
	}
	for until := time.Now().Add(wait); time.Now().Before(until); {
		wasIdle := kp.keys.isIdle()
		kp.followPlanWhileWaiting(ctx)
		if wasIdle && !kp.keys.isIdle() {
			return nil
		}
		if kp.keys.await(ctx, nil, until) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// readPlan takes the newest plan.
func (kp *keyPlanner) readPlan(ctx context.Context) error {
	k := kp.keys
	if k.current != nil && k.current.Err() == nil {
		return nil
	}
	wanted, keep, current, err := kp.source.KeyPlan.Keys(ctx)
	if err != nil {
		k.changed = nil
		k.PostponeCompare(time.Now().Add(repairRetry))
		return err
	}
	wasIdle := k.isIdle()
	k.current, k.changed, k.wanted = current, current.Done(), wanted
	k.Want(time.Now(), wanted, keep)
	kp.bases.dropWithheldExcept(kp.scope.topic, wanted)
	kp.scope.health.ExpectEvents(k.WantsKeys())
	if k.IsIdle() != wasIdle {
		kp.scope.health.SetIdle(k.IsIdle())
		kp.scope.countOpen(k.IsIdle() || k.conn.ctx != nil)
	}
	return nil
}

func (kp *keyPlanner) sendSubscriptions() error {
	k := kp.keys
	for k.canSend() {
		m, ok := k.socket.NextMessage(time.Now(), kp.conn.message.isFetching)
		if !ok {
			break
		}
		if err := kp.conn.send(k.conn.ctx, m.Text); err != nil {
			return fmt.Errorf("demand: %w", err)
		}
		k.conn.hasAsked = true
		if plan := kp.source.optional.messages; plan != nil {
			plan.Sent(m.Text, m.Subscribes)
		}
	}
	return nil
}

// reportKeys tells the KeyPlan what is subscribed.
func (kp *keyPlanner) reportKeys() {
	plan := kp.source.KeyPlan
	if all, withValue, ok := kp.keys.Subscribed(); ok {
		plan.Subscribed(all)
		for _, key := range withValue {
			plan.HasValue(key, true)
		}
	}
}

// beginKeys is called before each connection. For a poll it waits until one is due.
func (kp *keyPlanner) beginKeys(ctx context.Context) error {
	switch {
	case kp.keys == nil:
		return nil
	case kp.source.can.Poll > 0:
		return kp.awaitPoll(ctx, ctx, nil)
	}
	return kp.followPlan(ctx)
}

// endKeys is called after each connection, and each attempt.
func (kp *keyPlanner) endKeys() {
	k := kp.keys
	if k == nil {
		return
	}
	kp.commits.discard() // what a failed connection has left
	if kp.source.can.Poll == 0 && !k.conn.hasAsked {
		kp.caller.session.Unused()
	}
	if k.socket != nil && k.socket.IsConnected() {
		k.missedNone = k.isIdle() && !k.hasKeyless
	}
	k.conn = keyConn{}
	k.Disconnected(time.Now())
	kp.reportKeys()
}

// withoutUnsubscribed drops the items of keys that are not subscribed, such as a late message for a
// released key.
func (kp *keyPlanner) withoutUnsubscribed(outputs []Output) []Output {
	if kp.keys == nil {
		return outputs
	}
	return slices.DeleteFunc(outputs, func(o Output) bool {
		e := &o.Event
		if o.Kind != OutputItem || e.Control() {
			return false
		}
		if e.Key == "" {
			kp.keys.hasKeyless = true
			return false
		}
		isExpected, changed := kp.keys.Received(time.Now, e.Key, !e.Remove)
		if !isExpected {
			kp.scope.drop(droppedUnwanted, fmt.Errorf("the key %.256q: %w", e.Key, errUnwanted))
		}
		if changed {
			kp.source.KeyPlan.HasValue(e.Key, !e.Remove)
		}
		return !isExpected
	})
}

// awaitPoll waits until a poll is due, and gives the caller its keys. poll is nil before the first of a
// connection.
func (kp *keyPlanner) awaitPoll(ctx, connection context.Context, poll *poller) error {
	for {
		if err := kp.followPlan(ctx); err != nil {
			return err
		}
		var keys []string
		lookAt := kp.caller.advised
		if !time.Now().Before(lookAt) {
			keys, lookAt = kp.keys.poll.NextPoll(time.Now())
		}
		if len(keys) > 0 {
			if poll != nil {
				poll.due = time.Now()
			}
			if poll != nil && !slices.Equal(keys, kp.caller.keys) {
				poll.response, poll.tag = nil, "" // a 204 must not bring back the values of other keys
			}
			kp.caller.keys = keys
			return nil
		}
		kp.scope.lag.rest()
		if kp.keys.await(connection, nil, lookAt) {
			return context.Cause(connection)
		}
	}
}

// askedKeys returns the keys that the last attempt was for.
func (kp *keyPlanner) askedKeys() []string {
	if kp.keys != nil && kp.keys.socket != nil {
		return kp.keys.wanted
	}
	return kp.caller.keys
}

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

// followPlan does all that is due: it reads the plan, sends messages, and repairs the topic's state.
func (p *pull) followPlan(ctx context.Context) error {
	if err := p.readPlan(ctx); err != nil {
		return err
	}
	sendErr := p.sendSubscriptions() // first, since the state can take a while to read
	p.reportKeys()
	return errors.Join(sendErr, p.repairState(ctx))
}

// followPlanWhileWaiting lets a failure end the connection. Without one, it is only tried again.
func (p *pull) followPlanWhileWaiting(ctx context.Context) {
	if err := p.followPlan(ctx); err != nil && p.keys.conn.ctx != nil {
		p.keys.conn.disconnect(err)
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
func (p *pull) sleep(ctx context.Context, wait time.Duration) error {
	if p.keys == nil {
		return sleep(ctx, wait)
	}
	for until := time.Now().Add(wait); time.Now().Before(until); {
		wasIdle := p.keys.isIdle()
		p.followPlanWhileWaiting(ctx)
		if wasIdle && !p.keys.isIdle() {
			return nil
		}
		if p.keys.await(ctx, nil, until) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// readPlan takes the newest plan.
func (p *pull) readPlan(ctx context.Context) error {
	k := p.keys
	if k.current != nil && k.current.Err() == nil {
		return nil
	}
	wanted, keep, current, err := p.source.KeyPlan.Keys(ctx)
	if err != nil {
		k.changed = nil
		k.PostponeCompare(time.Now().Add(repairRetry))
		return err
	}
	wasIdle := k.isIdle()
	k.current, k.changed, k.wanted = current, current.Done(), wanted
	k.Want(time.Now(), wanted, keep)
	p.scope.health.ExpectEvents(k.WantsKeys())
	if k.IsIdle() != wasIdle {
		p.scope.health.SetIdle(k.IsIdle())
		p.scope.countOpen(k.IsIdle() || k.conn.ctx != nil)
	}
	return nil
}

func (p *pull) sendSubscriptions() error {
	k := p.keys
	for k.canSend() {
		m, ok := k.socket.NextMessage(time.Now(), p.conn.message.isFetching)
		if !ok {
			break
		}
		if err := p.conn.send(k.conn.ctx, m.Text); err != nil {
			return fmt.Errorf("demand: %w", err)
		}
		k.conn.hasAsked = true
		if plan := p.source.optional.messages; plan != nil {
			plan.Sent(m.Text, m.Subscribes)
		}
	}
	return nil
}

// reportKeys tells the KeyPlan what is subscribed.
func (p *pull) reportKeys() {
	plan := p.source.KeyPlan
	if all, withValue, ok := p.keys.Subscribed(); ok {
		plan.Subscribed(all)
		for _, key := range withValue {
			plan.HasValue(key, true)
		}
	}
}

// beginKeys is called before each connection. For a poll it waits until one is due.
func (p *pull) beginKeys(ctx context.Context) error {
	switch {
	case p.keys == nil:
		return nil
	case p.source.can.Poll > 0:
		return p.awaitPoll(ctx, ctx, nil)
	}
	return p.followPlan(ctx)
}

// endKeys is called after each connection, and each attempt.
func (p *pull) endKeys() {
	k := p.keys
	if k == nil {
		return
	}
	p.out.commits.discard() // what a failed connection has left
	if p.source.can.Poll == 0 && !k.conn.hasAsked {
		p.caller.session.Unused()
	}
	if k.socket != nil && k.socket.IsConnected() {
		k.missedNone = k.isIdle() && !k.hasKeyless
	}
	k.conn = keyConn{}
	k.Disconnected(time.Now())
	p.reportKeys()
}

// awaitReadWithKeys is awaitRead for a feed with a KeyPlan.
func (p *pull) awaitReadWithKeys(ctx, connection context.Context) {
	k, r := p.keys, &p.conn.reader
	if p.source.can.Poll > 0 {
		put(p.conn.queue, p.readPoll(ctx, connection))
		return
	}
	if !r.hasSteps && !k.socket.IsConnected() {
		k.socket.Connected(time.Now())
	}
	if k.socket.IsConnected() && r.duplex == nil && r.ahead == nil {
		put(p.conn.queue, p.readUntilDue(ctx, connection))
		return
	}
	p.awaitReadInCall(ctx, connection)
}

// readUntilDue is for a Reader that takes one call at a time. It returns no messages when followPlan
// has something to do.
func (p *pull) readUntilDue(ctx, connection context.Context) (result read) {
	if err := p.followPlan(ctx); err != nil {
		return failedRead(err, p.conn.reader.readerState)
	}
	defer p.saveWait()
	waiting, interrupt := context.WithCancelCause(connection)
	done := make(chan struct{})
	go func(r reader) {
		defer close(done)
		result = r.read(waiting)
	}(p.conn.reader)
	p.keys.await(ctx, done, time.Time{})
	interrupt(errInterrupted)
	<-done
	if errors.Is(result.err, errInterrupted) && connection.Err() == nil {
		result.messages, result.err = nil, nil
	}
	return result
}

// withoutUnsubscribed drops the items of keys that are not subscribed, such as a late message for a
// released key.
func (p *pull) withoutUnsubscribed(outputs []Output) []Output {
	if p.keys == nil {
		return outputs
	}
	return slices.DeleteFunc(outputs, func(o Output) bool {
		e := &o.Event
		if o.Kind != OutputItem || e.Control() {
			return false
		}
		if e.Key == "" {
			p.keys.hasKeyless = true
			return false
		}
		isExpected, changed := p.keys.Received(time.Now, e.Key, !e.Remove)
		if !isExpected {
			p.scope.drop(droppedUnwanted, fmt.Errorf("the key %.256q: %w", e.Key, errUnwanted))
		}
		if changed {
			p.source.KeyPlan.HasValue(e.Key, !e.Remove)
		}
		return !isExpected
	})
}

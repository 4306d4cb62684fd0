package websocket

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/coder/websocket"

	"freshet/origin"
	"freshet/origin/sse"
)

const (
	waitTimeout  = 10 * time.Second // for each Wait
	maxHeldBytes = 32 << 20         // of messages that come before Dial returns
	heldOverhead = 128              // counted for each of them
)

// A script is the progress of a connection through its steps. They run within Next, so what a
// transform sends in reply to an awaited message precedes the next step; see MayReadAhead.
type script struct {
	steps       []Step // with their placeholders replaced
	dropAwaited bool

	step     int       // the first that is not done
	matched  int       // the waits before this step have had their message
	deadline time.Time // of the current wait or pause

	held       []sse.Event // messages that Dial has taken
	reply      []byte      // of the messages during a wait, the one most likely to say why it fails
	complained bool

	isOpen      bool // Dial has returned
	isReadAhead bool // a Reader that wraps this one may hide MayReadAhead
}

func newScript(t *Transport, r origin.Request) (s script, err error) {
	s = script{steps: slices.Clone(t.Send), dropAwaited: t.DropAwaited}
	for i := range s.steps {
		for _, text := range []*string{&s.steps[i].Text, &s.steps[i].Wait} {
			if r.FillLogin != nil && err == nil {
				*text, err = r.FillLogin(*text)
			}
			*text = r.Expand(*text)
		}
	}
	return s, err
}

// Waiting reports whether a Wait is still to end.
func (s *script) Waiting() bool {
	return slices.ContainsFunc(s.steps[s.step:], func(step Step) bool { return step.Wait != "" })
}

// HasSteps reports whether a step is still to end. The subscriptions of an origin.KeyPlan follow the last.
func (s *script) HasSteps() bool { return s.step < len(s.steps) }

// MayReadAhead is false from an awaited message until the step after its wait, which must follow a
// transform's reply.
func (s *script) MayReadAhead() bool {
	s.isReadAhead = true
	return s.matched <= s.step
}

// start runs the first steps. Without a transform it also runs all waits, and holds their messages, so
// that a refused login publishes nothing.
func (c *connection) start(ctx context.Context) error {
	err := c.runSteps()
	for room := maxHeldBytes; err == nil && c.Waiting() && !c.request.Transformed; {
		var messages []sse.Event
		messages, err = c.advance(ctx)
		for _, m := range messages {
			room -= len(m.Data) + heldOverhead
		}
		if c.held = append(c.held, messages...); room < 0 {
			err = c.stepError(fmt.Errorf("more than %d bytes came before the awaited message", maxHeldBytes))
		}
	}
	return err
}

// Next implements origin.Reader.
func (c *connection) Next(ctx context.Context) (messages []sse.Event, err error) {
	c.isOpen = true
	if messages, c.held = c.held, nil; len(messages) > 0 {
		return messages, nil
	}
	return c.advance(ctx)
}

// Send sends a text message.
func (c *connection) Send(ctx context.Context, text string) error {
	ctx, cancel := context.WithTimeout(ctx, c.request.IdleTimeout)
	defer cancel()
	return c.socket.Write(ctx, websocket.MessageText, []byte(text))
}

// SendsWhileWaiting tells an origin.Source that Send may be called while Next waits.
func (*connection) SendsWhileWaiting() {}

// runSteps runs the steps up to one that must wait or pause.
func (c *connection) runSteps() error {
	for ; c.step < len(c.steps); c.step, c.deadline = c.step+1, (time.Time{}) {
		step := c.steps[c.step]
		if c.deadline.IsZero() {
			c.deadline = time.Now().Add(cmp.Or(step.Pause, waitTimeout))
		}
		switch due := !time.Now().Before(c.deadline); {
		case step.Wait != "" && c.step < c.matched, step.Pause > 0 && due:
		case step.Wait != "" && due:
			return c.stepError(fmt.Errorf("the awaited message did not come within %v", waitTimeout))
		case step.Wait != "", step.Pause > 0:
			return nil
		case step.Every > 0:
			c.repeat(c.ctx, step.Every, func() error { return c.Send(c.ctx, step.Text) })
		default:
			if err := c.Send(c.ctx, step.Text); err != nil {
				return c.stepError(cmp.Or(context.Cause(c.ctx), err))
			}
		}
	}
	return nil
}

var errDue = errors.New("the step's time is over")

// advance runs the steps that are due, and returns the next message. It returns
// none when a pause, the last wait or the last step has ended.
func (c *connection) advance(ctx context.Context) (messages []sse.Event, err error) {
	waited, hadSteps := c.Waiting(), c.HasSteps()
	if err := c.runSteps(); err != nil {
		return nil, err
	}
	if waited && !c.Waiting() || hadSteps && !c.HasSteps() {
		return nil, nil
	}
	if c.step < len(c.steps) {
		var cancel func()
		ctx, cancel = context.WithDeadlineCause(ctx, c.deadline, errDue)
		defer cancel()
	}
	next := c.messages.Next
	if c.isOpen && !c.isReadAhead && !c.Waiting() {
		next = c.messages.NextAll
	}
	messages, err = next(ctx)
	switch {
	case err == errDue:
		return nil, nil
	case !c.Waiting():
		return messages, err
	case err != nil:
		return nil, c.stepError(err)
	}
	return c.await(messages[0])
}

// complaint finds a refusal that fail does not describe, among data and heartbeats.
var complaint = regexp.MustCompile(`(?i)error|fail|invalid|unknown|denied|reject|refus|unauthori|forbid|exceed|not found`)

// await looks at a message that may be the awaited one, and returns it unless it is dropped. It may come during
// a pause before its wait.
func (c *connection) await(m sse.Event) ([]sse.Event, error) {
	next := max(c.step, c.matched)
	for next < len(c.steps) && c.steps[next].Pause > 0 {
		next++
	}
	if err := c.request.Failure(m.Data); err != nil {
		c.reply = nil
		return nil, c.stepError(err)
	}
	if next < len(c.steps) && c.steps[next].Wait != "" && m.Type == "" && bytes.Contains(m.Data, []byte(c.steps[next].Wait)) {
		c.matched, c.reply, c.complained = next+1, nil, false
		if c.dropAwaited {
			return nil, nil
		}
	} else if complains := complaint.Match(m.Data[:min(len(m.Data), 1000)]); complains || !c.complained {
		c.reply, c.complained = m.Data, complains
	}
	return []sse.Event{m}, nil
}

// stepError names the step by its number, since its text may be secret.
func (s *script) stepError(err error) error {
	if s.reply != nil {
		return fmt.Errorf("send[%d]: %w; the provider sent: %.1000s", s.step, err, s.reply)
	}
	return fmt.Errorf("send[%d]: %w", s.step, err)
}

package origin

import (
	"cmp"
	"context"
	"time"

	"freshet/origin/sse"
)

// A Reader is one connection of a Transport, or of Source.Open. It returns the origin's messages as
// events.
//
// A Reader of a log should also have the method Behind() bool, which reports whether the origin had
// more messages than Next last returned. It tells the Source where the backlog behind a gap ends.
type Reader interface {
	// Next waits for the next event, and returns it with those that have already come after it, a few hundred events at
	// most. They are committed together.
	//
	// The record sets the event's Topic and ID; the ID is the same for every reader. If the log has lost records, an
	// event of type sse.TypeGap without a Topic comes before the record after them.
	//
	// After an error, the log is opened again. If the origin refused, the error has a method HTTPStatus() int.
	Next(ctx context.Context) ([]sse.Event, error)
	// Place returns the place after the last event that Next returned; before the first call, the place where the
	// reader began. Every relay can give it to Open.
	Place() string
	// Close closes the connection.
	Close()
}

// read delivers the messages of a connection until it ends. Commits run under ctx, so that the end
// of the connection leaves none in doubt.
func (p *pull) read(ctx, connection context.Context, opening *opening) error {
	r := p.reader
	p.followReader() // a log knows its place before the first message
	for {
		behind := r.backlog != nil && r.backlog.Behind()
		p.lag.wait()
		messages, err := p.next(ctx, connection)
		waited := p.lag.got()
		if err != nil {
			return cmp.Or(context.Cause(connection), err)
		}
		opening.noteReceived()
		p.health.Received()
		p.beginRound(messages, waited)
		p.fetches.waitedFor(waited)
		if !behind {
			p.caughtUp(waited)
		}
		size := r.received(messages)
		p.source.Metrics.bytes.Add(float64(size))
		for i := range messages {
			if err := p.receive(ctx, &messages[i]); err != nil {
				return err
			}
			p.passedID = cmp.Or(messages[i].ID, p.passedID)
		}
		if err := p.checkBareID(ctx); err != nil {
			return err
		}
		p.followReader() // an id can come without a message
		p.noteAccepted()
		if err := p.flush(ctx); err != nil {
			return err
		}
		// A gap alone says nothing of what follows it.
		if r.backlog != nil && !r.backlog.Behind() && p.losses.open.len() > 0 {
			p.caughtUp(backlogPause)
		}
		p.health.Handled(size > 0, p.fetches.catchUpTime())
		opening.noteCommitted(&r)
	}
}

// beginRound is called after each read. What a connection begins with belongs to the round of its opening, so
// that a loss which both the relay and the origin notice gets one gap.
func (p *pull) beginRound(messages []sse.Event, waited time.Duration) {
	if p.hasMessages && p.passedType != sse.TypeOpen || waited >= backlogPause {
		p.losses.round++
	}
	if !p.continuity.IsBehind() {
		p.stored = nil
	}
	p.waited += waited
	if len(messages) > 0 {
		p.hasMessages, p.passedType = true, messages[len(messages)-1].Type
	}
}

// nextWithGaps is Reader.Next while gaps are owed. In next, its closure would cost each read allocations.
func (p *pull) nextWithGaps(ctx, connection context.Context) (messages []sse.Event, err error) {
	r := p.reader
	p.call(ctx, func(*caller) { messages, err = r.Next(connection) })
	return messages, err
}

// next waits for the connection's next messages.
func (p *pull) next(ctx, connection context.Context) (messages []sse.Event, err error) {
	p.caller.cursor = p.continuity.Cursor()
	p.repeatGapsIfDue(ctx)
	switch {
	case p.keys != nil:
		messages, err = p.nextWithKeys(ctx, connection)
	case len(p.losses.repeats.owed) > 0:
		messages, err = p.nextWithGaps(ctx, connection)
	default:
		messages, err = p.reader.Next(connection)
		p.saveWait()
	}
	if p.source.can.Poll > 0 {
		p.noteRequest()
	}
	return messages, err
}

// received returns how many bytes the last call of Next has read, with framing where that is known.
func (r reader) received(messages []sse.Event) (bytes int) {
	if r.counter != nil {
		return r.counter.received()
	}
	for i := range messages {
		if !messages[i].Control() {
			bytes += len(messages[i].Data)
		}
	}
	return bytes
}

package origin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"freshet/origin/mergepatch"
	"freshet/origin/sse"
)

// A Transform is a program that turns a provider's messages into outputs, in place of a Mapper. Its
// methods may be called concurrently.
type Transform interface {
	// Topics is like that of a Mapper.
	Topics() (names, prefixes []string)
	// Uses reports whether the program may output patches, and cursors.
	Uses() (merge, cursor bool)
	// Start returns the Interpreter for one connection, or for all polls of a pull. topic is that of a
	// Template, or the Source's.
	Start(topic string) Interpreter
}

// An Interpreter runs a Transform for successive messages.
type Interpreter interface {
	// Interpret appends a message's outputs to dst. cursor is what the connection resumed from. fetch
	// is nil unless the message is a poll's response. After an error the message has no outputs.
	Interpret(dst []Output, message sse.Event, cursor string, fetch PageFunc) ([]Output, error)
	// Commit says that the last message has taken effect. Otherwise the Interpreter forgets it.
	Commit()
}

// A PageFunc fetches a further page of a poll or of the SnapshotURL, and returns its address. link is relative
// to base, which is such an address, or "" for the first page.
type PageFunc func(base, link string) (address string, body []byte, err error)

var errNoOutput = errors.New("the transform has no output")

// A transformError is an error that a Transform has raised.
type transformError struct{ err error }

func (e *transformError) Error() string { return "transform: " + e.err.Error() }

func (e *transformError) Unwrap() error { return e.err }

// maps reports whether events are made from messages, and so have none of the origin's ids.
func (s *Source) maps() bool { return s.Mapper != nil || s.Transform != nil }

// noteRequest is called after each connection or poll.
func (tr *translator) noteRequest() {
	r := &tr.caller.last
	tr.conn.url, tr.conn.resumedFrom = r.URL, r.After
	tr.fetches.begin(r.After != "" && tr.source.can.Poll == 0)
}

// beginTransform is called when a connection is made, and its gap is committed.
func (tr *translator) beginTransform(ctx context.Context, resumed bool) {
	s := tr.source
	if s.Transform != nil && (tr.interpreter == nil || s.can.Poll == 0) {
		tr.interpreter = s.Transform.Start(tr.scope.topic)
	}
	fetching, remembering := optionalsOf(tr.interpreter)
	if fetching != nil {
		fetching.SetFetch(func(link string) ([]byte, error) { return tr.fetch(ctx, link) })
	}
	if tr.keys != nil {
		tr.keys.conn.memory = remembering
	}
	if !resumed && s.can.Poll == 0 && (tr.position.begun || len(tr.bases.tables) > 0 || s.mergesAll()) {
		tr.bases.gap("")
	}
}

// transform appends the outputs of a message.
func (tr *translator) transform(ctx context.Context, dst []Output, m sse.Event) []Output {
	var fetch PageFunc
	if pages := tr.conn.reader.pages; pages != nil && tr.source.can.Poll > 0 {
		fetch = func(base, link string) (address string, body []byte, err error) {
			tr.callForMessage(ctx, func(*caller) { address, body, err = pages.Page(ctx, base, link) })
			if observe := tr.source.Observe; observe != nil && err == nil {
				observe(sse.Event{Data: body})
			}
			return address, body, err
		}
	}
	if tr.isAbandoned(&m) {
		return dst
	}
	tr.conn.message.fetchRoom = tr.source.MaxMessage
	all, err := tr.interpreter.Interpret(dst, m, tr.conn.resumedFrom, fetch)
	if tr.conn.message.failedFetch.err != nil {
		return tr.abandon(dst, all[len(dst):], &m)
	}
	if err != nil {
		return append(dst, lost("", &transformError{err}))
	}
	tr.conn.message.isInterpreted = true
	outputs, id := all[len(dst):], m.ID
	if len(outputs) == 0 && tr.source.can.Poll == 0 {
		tr.scope.unmapped(tr.conn.arrived, errNoOutput)
	}
	for i := range outputs {
		switch o := &outputs[i]; {
		case o.Kind == OutputCursor:
			tr.ownCursor, id = true, cmp.Or(m.ID, o.Text)
		case o.Kind == OutputItem && !o.Event.Control() && tr.source.skips(o.Event):
			*o = skipped(o.Event)
		}
	}
	for i := 0; i < len(outputs) && id != "" && tr.source.can.Resume && tr.source.can.Poll == 0; i++ {
		outputs[i].Event.ID = itemID(id, i)
	}
	// A reconnect or an end leaves the connection, so it waits for the message's other outputs.
	leaves := func(o Output) bool {
		return o.Kind == OutputReconnect || o.Event.Type == sse.TypeEnd && tr.scope.topic != ""
	}
	if i := slices.IndexFunc(outputs, leaves); i >= 0 {
		last := outputs[i]
		all = append(all[:len(dst)+len(slices.DeleteFunc(outputs, leaves))], last)
	}
	return all
}

// isTruncatedPoll reports whether the message just interpreted is only some of a list's pages.
func (tr *translator) isTruncatedPoll() bool {
	links := tr.conn.reader.links
	return links != nil && links.lacksNextPage() && !sawLastPage(tr.interpreter)
}

// A transformed message takes effect whole or not at all, so the limits of its items are checked
// before the first is applied.

// vetMessage returns a message's outputs, or the losses that replace them if an item exceeds a limit.
func (tr *translator) vetMessage(ctx context.Context, outputs []Output) (_ []Output, fits bool, err error) {
	// A key's value after the items so far. The patch is applied only if its result is needed.
	type draft struct{ base, patch []byte }
	drafts := map[[2]string]draft{}
	merges := slices.ContainsFunc(outputs, func(o Output) bool { return o.Merge })
	tr.bases.active = tr.bases.active || merges
	for i := range outputs {
		o := &outputs[i]
		if o.Kind != OutputItem || o.Event.Control() {
			continue
		}
		if tr.scope.vet(o) != OutputItem {
			return tr.reject(outputs, o.Err), false, nil
		}
		e := &o.Event
		if !merges || e.Key == "" {
			continue
		}
		topic, next := tr.scope.address(e), draft{base: e.Data}
		if e.Remove {
			next.base = nil
		} else if o.isPatch() && topic != "" {
			before, ok := drafts[[2]string{topic, e.Key}]
			if !ok {
				old, _, err := tr.merger.baseOf(ctx, topic, e.Key)
				if err != nil {
					return nil, false, err
				}
				if old.Outdated && !o.Always { // the patch is withheld
					continue
				}
				before.base = old.Data
			} else if before.patch != nil {
				before.base = mergepatch.Apply(before.base, before.patch)
			}
			next = draft{before.base, e.Data}
			if len(e.Type)+len(e.Key)+len(next.base)+len(next.patch) > tr.source.MaxEvent {
				merged := *o
				if merged.Event.Data = mergepatch.Apply(next.base, next.patch); tr.scope.vet(&merged) != OutputItem {
					return tr.reject(outputs, merged.Err), false, nil
				}
				next = draft{base: merged.Event.Data}
			}
		}
		if i < len(outputs)-1 {
			drafts[[2]string{topic, e.Key}] = next
		}
	}
	return outputs, true, nil
}

// reject replaces a message's outputs by a loss in each topic that they concern. The provider's errors
// are still reported, and its own id is still the place to resume.
func (tr *translator) reject(outputs []Output, why error) []Output {
	var losses, kept []Output
	named := map[string]bool{}
	for _, o := range outputs {
		switch topic := o.Event.Topic; o.Kind {
		case OutputItem, OutputLost, OutputSnapshot, OutputGap:
			if !named[topic] {
				named[topic] = true
				losses = append(losses, lost(topic, fmt.Errorf("%w: %w", ErrMessageLimit, why)))
			}
		case OutputFail:
			kept = append(kept, o)
		case OutputCursor:
			if !tr.ownCursor {
				kept = append(kept, o)
			}
		}
	}
	return append(losses, kept...)
}

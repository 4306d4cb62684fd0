package transform

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"freshet/origin"
	"freshet/origin/sse"
)

// Limits of one connection.
const (
	sendBurst = 1000 // messages to the provider
	sendRate  = 100  // per second, after the burst
	maxCursor = 4096 // bytes

	maxFetches  = 1000 // for one message
	maxFetchURL = 8192 // bytes
)

// A Feed is the origin.Transform of a feed. Set its fields, then call Compile.
type Feed struct {
	Topic, Prefix string // see Runner; a template has neither

	// Which outputs the transport can obey.
	Sends, Resumes bool

	// Trace is called with each output as JSON, and with $memory after it has changed; can be nil.
	Trace func(label, text string)

	program *Program
	text    string
}

// Compile sets the program.
func (f *Feed) Compile(text string) (err error) {
	f.program, err = Compile(text, "$event", "$memory", "$cursor", "$url")
	f.text = text
	return err
}

// Topics implements origin.Transform.
func (f *Feed) Topics() (names, prefixes []string) {
	return strings.Fields(f.Topic), strings.Fields(f.Prefix)
}

// Uses implements origin.Transform. It errs towards yes.
func (f *Feed) Uses() (merge, cursor bool) {
	return strings.Contains(f.text, "merge"), f.Resumes && strings.Contains(f.text, "cursor")
}

// Start implements origin.Transform.
func (f *Feed) Start(topic string) origin.Interpreter {
	return &interpreter{
		Runner: Runner{Program: f.program, Prefix: f.Prefix},
		feed:   f, feedTopic: cmp.Or(f.Topic, topic), memory: newMemory(), sends: rate.NewLimiter(sendRate, sendBurst),
	}
}

// An interpreter runs a feed's program for the messages of one connection.
type interpreter struct {
	Runner
	feed        *Feed
	feedTopic   string // "" = the feed has only a prefix
	memory      memory
	sends       *rate.Limiter
	fetch       func(link string) ([]byte, error) // nil = the feed cannot fetch
	snapshotURL any                               // a string; nil = the messages are the stream's

	// For the current message.
	snapshot bool
	sent     int
	pages    []page // that are still to be read
	address  string // of the current page; "" = the first
	hasPages bool
	fetches  []string // all that the program has asked for

	isLastPage bool // the program has output {next: false} for the current page
}

// SetFetch gives the interpreter the means to obey {fetch: URL}.
func (in *interpreter) SetFetch(fetch func(link string) ([]byte, error)) { in.fetch = fetch }

// SetSnapshotURL gives the only message a $url.
func (in *interpreter) SetSnapshotURL(url string) { in.snapshotURL = url }

// SawLastPage reports whether the program has output {next: false} for the page that it read last.
func (in *interpreter) SawLastPage() bool { return in.isLastPage }

// A skippedFetch is the error of a fetch without which the message still takes effect.
type skippedFetch interface {
	error
	Skipped()
}

// Memory returns $memory, for the programs of demand.
func (in *interpreter) Memory() map[string]any { return in.memory.members }

// A Source works without these methods, so a renamed one would turn a feature off unnoticed.
var _ interface {
	SetFetch(fetch func(link string) ([]byte, error))
	SetSnapshotURL(url string)
	SawLastPage() bool
	Memory() map[string]any
} = (*interpreter)(nil)

// A page is a link, and the address of the page that has it.
type page struct{ base, link string }

// Interpret implements origin.Interpreter.
func (in *interpreter) Interpret(dst []origin.Output, m sse.Event, cursor string, nextPage origin.PageFunc) ([]origin.Output, error) {
	in.memory.rollBack()
	in.begin(dst)
	in.Topic = cmp.Or(in.feedTopic, m.Topic)
	in.snapshot, in.sent, in.pages, in.address, in.hasPages = false, 0, nil, "", nextPage != nil
	in.fetches, in.isLastPage = nil, false
	variables := [...]any{nil, in.memory.members, nil, nil}
	if cursor != "" {
		variables[2] = cursor
	}
	run := func(data []byte, event string, url any) error {
		variables[0], variables[3] = event, url
		return in.run(data, event, variables[:], in.output, in.remember)
	}
	err := run(m.Data, m.Type, in.snapshotURL)
	for fetched := 0; err == nil && len(in.pages)+len(in.fetches) > fetched; {
		var body []byte
		if len(in.pages) > 0 {
			next := in.pages[0]
			in.pages = in.pages[1:]
			in.isLastPage = false
			if in.address, body, err = nextPage(next.base, next.link); err == nil {
				err = run(body, m.Type, in.snapshotURL)
			}
			continue
		}
		link := in.fetches[fetched]
		fetched++
		body, err = in.fetch(link)
		if _, skipped := errors.AsType[skippedFetch](err); skipped {
			err = nil
			continue
		}
		if err != nil {
			in.memory.rollBack()
			return in.keepCursors(len(dst)), err
		}
		err = run(body, "fetch", link)
	}
	if err == nil && in.sent > 0 && !in.sends.AllowN(time.Now(), in.sent) {
		err = fmt.Errorf("send exceeds %d messages at once, or %d a second", sendBurst, sendRate)
	}
	switch {
	case err != nil:
		in.memory.rollBack()
		return dst, err
	case in.snapshot:
		return slices.Insert(in.outputs, len(dst), in.snapshots(in.outputs[len(dst):])...), nil
	}
	return in.outputs, nil
}

// keepCursors returns the outputs before the message's own, and of those only the cursors.
func (in *interpreter) keepCursors(before int) []origin.Output {
	cursors := slices.DeleteFunc(in.outputs[before:], func(o origin.Output) bool { return o.Kind != origin.OutputCursor })
	return in.outputs[:before+len(cursors)]
}

// Commit implements origin.Interpreter.
func (in *interpreter) Commit() { in.memory.commit() }

// snapshots returns an output for each topic of which the items are the whole state. There is none
// if all items were dropped, which says nothing about the state.
func (in *interpreter) snapshots(outputs []origin.Output) (snapshots []origin.Output) {
	named, dropped := map[string]bool{"": true}, false
	add := func(topic string) {
		if !named[topic] {
			named[topic] = true
			snapshots = append(snapshots, origin.Output{Kind: origin.OutputSnapshot, Event: sse.Event{Topic: topic}})
		}
	}
	for _, o := range outputs {
		if dropped = dropped || o.Kind == origin.OutputIgnored; o.Kind == origin.OutputItem && !o.Event.Control() {
			add(o.Event.Topic)
		}
	}
	if len(snapshots) > 0 || !dropped {
		add(in.Topic)
	}
	if len(snapshots) == 0 && !dropped && (in.hasPages || in.snapshotURL != nil) { // a poll's snapshot is about all its topics
		return []origin.Output{{Kind: origin.OutputSnapshot}}
	}
	return snapshots
}

// remember applies the changes of one run to $memory.
func (in *interpreter) remember() error {
	changed, err := in.memory.update()
	if changed && err == nil && in.feed.Trace != nil {
		in.feed.Trace("$memory", show(in.memory.members))
	}
	return err
}

// output takes one output of the program.
func (in *interpreter) output(fields map[string]any) error {
	if in.feed.Trace != nil {
		in.feed.Trace("output", show(fields))
	}
	if len(fields) <= 2 {
		for name, value := range fields {
			if _, named := fields["topic"]; len(fields) == 1 || name == "gap" && named {
				if known, err := in.command(name, value, fields); known {
					return err
				}
			}
		}
	}
	err := in.item(fields)
	if _, ok := errors.AsType[unknownField](err); ok {
		return fmt.Errorf("%w; snapshot, send, remember, cursor, gap, reconnect, next, fetch and fail each need an output of their own", err)
	}
	return err
}

// command takes an output that is not an item.
func (in *interpreter) command(name string, value any, fields map[string]any) (known bool, err error) {
	text, isText := value.(string)
	switch name {
	case "snapshot", "gap", "reconnect":
		if value != true {
			return true, fmt.Errorf("%s must be true; leave the output out with select(...)", name)
		}
	case "next":
		if !isText && value != false { // null is what a mistyped field gives
			return true, errors.New("next must be a string, or false on the last page; or leave the output out with select(...)")
		}
	case "send", "cursor", "fetch", "fail":
		if !isText {
			return true, fmt.Errorf("%s must be a string; use tojson or tostring, or leave the output out with select(...)", name)
		}
	case "remember":
		return true, in.memory.propose(value)
	default:
		return false, nil
	}
	var o origin.Output
	switch name {
	case "snapshot":
		in.snapshot = true
		return true, nil
	case "gap":
		if o.Kind = origin.OutputGap; len(fields) > 1 {
			if o.Event.Topic, err = in.topic(fields["topic"]); err == errEmptyTopic {
				err = nil // a gap in all topics
			}
		}
	case "reconnect":
		o.Kind = origin.OutputReconnect
	case "fail":
		o.Kind, o.Err = origin.OutputFail, &origin.ProviderError{Err: errors.New(text)}
	case "send":
		if o.Kind, o.Text, in.sent = origin.OutputSend, text, in.sent+1; !in.feed.Sends {
			err = errors.New("send is for WebSocket feeds only")
		}
	case "cursor":
		if o.Kind, o.Text = origin.OutputCursor, strings.Clone(text); !in.feed.Resumes {
			err = errors.New("cursor is not for Redis, NATS, or resume: none")
		} else if len(text) > maxCursor || strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r == 0x7f }) {
			err = fmt.Errorf("cursor must have at most %d bytes, and no control character", maxCursor)
		}
	case "next":
		if !in.hasPages {
			return true, errors.New("next is for snapshot_url and polls only")
		}
		if !isText {
			in.isLastPage = true
			return true, nil
		}
		in.pages = append(in.pages, page{in.address, text})
		return true, in.spend(0, len(text))
	case "fetch":
		return true, in.queueFetch(text)
	}
	in.outputs = append(in.outputs, o)
	return true, cmp.Or(err, in.spend(0, len(text)))
}

// queueFetch takes a URL to request when the current run has ended.
func (in *interpreter) queueFetch(link string) error {
	switch {
	case in.snapshotURL != nil:
		return errors.New("fetch is not for the response of snapshot_url")
	case in.fetch == nil:
		return errors.New("fetch is for HTTP and WebSocket feeds only")
	case len(link) > maxFetchURL:
		return fmt.Errorf("the URL of a fetch has %d bytes, the limit is %d", len(link), maxFetchURL)
	case len(in.fetches) == maxFetches:
		return fmt.Errorf("a message may have %d fetches", maxFetches)
	}
	in.fetches = append(in.fetches, strings.Clone(link))
	return nil
}

package origin

import (
	"context"
	"errors"
	"net/http"
	"time"

	"freshet/origin/internal/login"
	"freshet/origin/sse"
)

// A Transport connects to one kind of origin and yields its messages. The Source does the rest:
// reconnects, mapping, deduplication, gaps and commits. A Transport only reports what happened, and
// never retries. One whose origin can be read again also implements History.
type Transport interface {
	// Capabilities returns the same value at every call.
	Capabilities() Capabilities
	// Dial makes one connection, which lasts until ctx ends or the Reader is closed. If the origin
	// refuses, the error has a method HTTPStatus() int. Any error of Dial or Reader.Next may have a
	// method RetryAfter() time.Duration; one that wraps context.DeadlineExceeded means silence. An
	// error of Dial has a method Accepted() bool if it came after the origin had accepted the connection.
	Dial(ctx context.Context, r Request) (Reader, error)
}

// A Reader is one connection of a Transport, or of Source.Open. It returns the origin's messages as
// events.
//
// A Reader of a log should also have the method Behind() bool, which reports whether the origin had
// more messages than Next last returned. It tells the Source where the backlog behind a gap ends.
//
// A Reader should also have the method MayReadAhead() bool, which is called first, and then after each Next.
// While it returns true, the Source calls Next again during a commit, on another goroutine, and commits together all
// that has come meanwhile. The events must then stay valid, and Next must return when its context ends. Without that
// method the Source commits the events before it calls Next again, so each call costs a round trip between relays.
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

// Capabilities are what a Transport's origin guarantees.
type Capabilities struct {
	// Resume says that Dial continues after Request.After. Otherwise every reconnect is a gap.
	Resume bool
	// UniqueIDs says that the origin is a log: an id names one message, and a Reader knows its
	// place before the first message.
	UniqueIDs bool
	// Checkpoints says that a message's id is no place to resume from. Only Reader.Place and
	// Checkpoint give one.
	Checkpoints bool
	// Poll, if positive, says that one message comes per interval and lists the whole state. The
	// Source commits what differs from the topics' state, and a reconnect is no gap.
	Poll time.Duration
}

// A Request has what a Transport needs for one connection.
type Request struct {
	URL   string // one of Source.URLs, or the expanded template; "" if the Source has neither
	After string // the place to resume from; "" = from now on

	// Expand replaces {topic} and {name} in a text, unescaped, if the feed is a template. A backslash
	// before either makes it stand for itself.
	Expand func(text string) string
	// Failure returns an error if a message is the provider's error report.
	Failure func(message []byte) error

	// FillLogin replaces {login.PATH} and {login_header.NAME} in a text, JSON-escaped. It is nil if the
	// feed has no Login.
	FillLogin func(text string) (string, error)
	// Transformed says that a Transform takes the messages. It takes any text, and may have to answer
	// while the Transport logs in.
	Transformed bool

	credential *login.Credential // nil = the feed has no Login

	Header      http.Header  // a copy, which the Transport may change
	Client      *http.Client // follows only the redirects that the feed allows
	IdleTimeout time.Duration
	MaxMessage  int // bytes; a Reader returns Oversize in place of a larger message

	caller *caller // nil = no Source has made the Request
}

// heed takes the Retry-After of a successful response. Only Dial and Next may call it.
func (r Request) heed(wait time.Duration) {
	if r.caller != nil {
		r.caller.heed(wait)
	}
}

// retries takes the error of a request, and reports whether to repeat it at once, with another login.
// A Retry-After leaves that to the pull, which waits first.
func (r Request) retries(err error) bool {
	if !r.credential.Retries(outcomeOf(err)) {
		return false
	}
	status, ok := errors.AsType[*StatusError](err)
	return !ok || status.after == 0
}

// throttled reports whether another pull of the feed was told to wait.
func (r Request) throttled() bool { return r.caller != nil && r.caller.source.Throttle.left(r.URL) > 0 }

// The types of placeholders have a line feed, so that no event stream can forge them.
const (
	typeOversize   = sse.ReservedPrefix + "\noversize"
	typeLost       = sse.ReservedPrefix + "\nlost"
	typeIgnored    = sse.ReservedPrefix + "\nignored"
	typeCheckpoint = sse.ReservedPrefix + "\ncheckpoint"
)

// Lost returns the placeholder for a message with data that cannot be published. The Source counts
// it, logs why, and reports a gap: in the placeholder's Topic if that is set, otherwise in all.
func Lost(why string) sse.Event { return sse.Event{Type: typeLost, Data: []byte(why)} }

// Oversize is Lost for a message that exceeds Request.MaxMessage.
func Oversize() sse.Event { return sse.Event{Type: typeOversize} }

// Ignored is like Lost for a message without data, so there is no gap.
func Ignored(why string) sse.Event { return sse.Event{Type: typeIgnored, Data: []byte(why)} }

// Checkpoint returns the placeholder for the place to resume from, once the messages before it are
// committed.
func Checkpoint(place string) sse.Event { return sse.Event{Type: typeCheckpoint, Data: []byte(place)} }

// logTransport adapts Source.Open.
type logTransport func(ctx context.Context, after string) (Reader, error)

func (logTransport) Capabilities() Capabilities { return Capabilities{Resume: true, UniqueIDs: true} }

func (open logTransport) Dial(ctx context.Context, r Request) (Reader, error) {
	return open(ctx, r.After)
}

// request returns the Request for a connection. topic matters only to a template.
func (s *Source) request(url, topic, after string) Request {
	header := http.Header{"User-Agent": {"freshet"}}
	for name, values := range s.Header {
		header[http.CanonicalHeaderKey(name)] = values
	}
	r := Request{
		URL: url, After: after, Failure: s.failure, Expand: func(text string) string { return text },
		Header: header, Client: s.clients.Newest(), IdleTimeout: s.IdleTimeout,
	}
	_, r.MaxMessage = s.messageLimit()
	if s.Template != "" {
		r.Expand = func(text string) string { return expandText(text, s.Prefix, topic) }
	}
	return r
}

// messageLimit returns the setting that bounds a message, and its value.
func (s *Source) messageLimit() (setting string, bytes int) {
	if !s.maps() || s.MaxEvent > s.MaxMessage {
		return "max_event", s.MaxEvent
	}
	return "max_message", s.MaxMessage
}

package origin

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"freshet/origin/internal/clientpool"
	"freshet/origin/internal/continuity"
	"freshet/origin/internal/queue"
	"freshet/origin/internal/steady"
	"freshet/origin/sse"
)

// A Sink takes the events of a Source. For each topic there is one call at a time. During a call, the Source reads on,
// up to a bound; the next call has the events that have come meanwhile.
//
// A Sink that can recognise repeats which the Log does not know may have a method ExpectRepeats(topic string). It is
// called when the next events of the topic may be such repeats.
type Sink interface {
	// Append commits events to the topic's log, in their order, and then returns how many it has committed, and the id
	// of the last of them in the log. An event's ID is the origin's, or "" if the origin gave it none. Its Topic is
	// empty. The events are valid during the call.
	//
	// An error is about the first event that is not committed. If it has a method HTTPStatus() int that returns 410,
	// the topic has ended here, and the Source stops pulling it. Another 4xx refuses the event: the Source skips it and
	// calls Gap. After any other error, the Source asks the origin for the event again.
	Append(ctx context.Context, topic string, events []sse.Event) (committed int, id string, err error)
	// Gap says that events are missing after the last event of the topic. The ids are the origin's: that of the last
	// event before the gap, and that of the first event after it; "" = unknown.
	Gap(ctx context.Context, topic, lastEventID, oldestID string) error
	// End says that the origin has ended the topic.
	End(ctx context.Context, topic string) error
}

// A Log says what a topic's log contains from before this Source: from another relay that pulled the feed, or from an
// earlier Follow.
//
// A Log that knows who wrote each event should have a method Tail(ctx context.Context, topic string) []string. It
// returns the ids of the last events, oldest first, with "" for each id that this feed's origin did not give. A pull
// without a cursor then resumes after the last of them, and not after Newest.
type Log interface {
	// Holds reports whether the log has an event with e's id and the same
	// type, key and data.
	Holds(topic string, e sse.Event) bool
	// Newest returns the id of the log's newest event, as Append returned it, or "" if the log never had one. given
	// says whether the id is the origin's.
	Newest(topic string) (id string, given bool)
}

// A Source pulls one feed. Set exactly one of these:
//
//	Topic     all events of the stream belong to this topic; Run pulls it
//	Prefix    each event names its topic; Run pulls it
//	Template  a URL for each topic; Follow pulls one of them
//	Mapper    if it names topics; Run pulls it. So does a Transform
//
// With a Template, Prefix can limit the topics. Set the fields before the first call, and do not change them after.
type Source struct {
	// Name is the feed's name in logs. "" = feed.
	Name string
	// URLs are tried in turn: after a failure, the next one. They must serve the same events with the same ids.
	URLs []string
	// Topic is the topic of all events.
	Topic string
	// Prefix is the beginning of every topic that the feed can name. With a Template, only topics with this prefix are
	// pulled; "" = all.
	Prefix string
	// Template is a URL with {topic} in its path or query. The topic replaces it, and the topic
	// without Prefix replaces {name}, both percent-encoded.
	Template string

	// Open replaces URLs if the origin is not an SSE stream, but a log. It reads the log after the place that another
	// Reader returned, or after the event with that id; "" = from now on. Header, TLS, Client, IdleTimeout and MaxEvent
	// are not used then.
	Open func(ctx context.Context, after string) (Reader, error)

	// Transport connects to the origin. nil = Open if that is set, else HTTPStream{}.
	Transport Transport

	// Mapper turns each message into events, which get the relay's ids. nil = a message is an event.
	Mapper Mapper
	// Transform takes the place of Mapper and Snapshot. It needs a Store.
	Transform Transform
	// Updates says whether items are whole values or patches. It needs a Store.
	Updates Updates
	// ResumeParameter is a query parameter that carries the cursor of a Transform, with any Transport.
	ResumeParameter string
	// Login supplies the credentials of connections; can be nil.
	Login *Login
	// Fail returns an error if a message is the provider's error report. Such a message changes no
	// state. nil = none is.
	Fail func(message []byte) error
	// Skip lists the types of events that are dropped; "message" stands for those without one.
	Skip []string
	// Snapshot is the type of the events that replace all before them. It needs a Store.
	Snapshot string
	// SnapshotURL responds with the whole state of a stream's topics. Run requests it if those are empty or
	// partial, and after each gap, like a Transform's fetch. It needs a Store, and a Mapper or a Transform that gives keys.
	SnapshotURL string
	// SnapshotMapper takes the place of Mapper for that response; can be nil.
	SnapshotMapper Mapper
	// EventTime reads the time of each item, for EventDelay. It changes no event; can be nil.
	EventTime EventTime
	// SharedKeys says that another feed writes keys of the same form to the same topics. A poll or a
	// snapshot then removes only keys that this pull has published.
	SharedKeys bool

	// KeyPlan says which keys of Topic to subscribe to, over a WebSocket or in a poll's {keys}. It needs a
	// Store. nil = the provider sends what it has.
	KeyPlan KeyPlan

	// Redirects lists other hosts to which redirects are followed, without Header: HOST, HOST:PORT or
	// *.DOMAIN.
	Redirects []string
	// Header is sent with every request.
	Header http.Header
	// TLS is for origins with a private certificate authority, or which ask for a client certificate. nil = the
	// system's authorities, no certificate.
	TLS *tls.Config
	// Client makes the requests. It must not have a Timeout, which would end the stream. Whatever its CheckRedirect
	// allows, redirects are followed only to the same scheme, host and port, and to Redirects. nil = a client of its own, which speaks
	// HTTP/1.1 and HTTP/2 and uses TLS from above. After a failed attempt the Source's own client takes a new connection.
	// So does one whose Transport has a method Clone() http.RoundTripper. Any other only closes its idle connections.
	Client *http.Client

	// Retry is the base of the backoff between attempts. The origin can change it with a retry field. 0 = 2 s,
	// and no wait after a response that has lasted ten seconds and ended cleanly, except with a Template.
	Retry time.Duration
	// MaxRetry is the longest wait between attempts. 0 = 30 s.
	MaxRetry time.Duration
	// A connection that brings nothing for IdleTimeout is closed, and the Source reconnects. 0 = 45 s.
	IdleTimeout time.Duration
	// A stream that has brought only unmappable messages for UnmappedTimeout is reported to Health as failed, until one
	// yields an event. 0 = never, since they may be the heartbeats of a quiet origin.
	UnmappedTimeout time.Duration
	// After EventTimeout without an event, whatever else arrives, the feed is reported to Health as failed until its
	// next event, and the Source reconnects. 0 = never.
	EventTimeout time.Duration
	// MaxEvent is the largest event, in bytes. Larger ones are skipped, and leave a gap. 0 = 256 KiB.
	MaxEvent int
	// MaxMessage is the largest message for the Mapper, in bytes, and at least MaxEvent. 0 = 8 MiB.
	MaxMessage int
	// MaxPulls is how many topics of a Template are pulled at once, at most. 0 = 1,000.
	MaxPulls int
	// MakeRoom is called if another topic is to be pulled beyond MaxPulls. It ends a pull that nobody needs, or returns
	// false if there is none. nil = there is never one.
	MakeRoom func(ctx context.Context) bool
	// If the origin does not have a topic, it is not asked for it again for MissFor. 0 = 5 s.
	MissFor time.Duration
	// MissRate is how many topics the origin is asked for each second that it does not have, on average. Above that, it
	// is asked only for topics that it had in the last hour. 0 = 50.
	MissRate int

	Sink    Sink         // takes the events; required
	Log     Log          // nil = there are no logs from before
	Moved   func(Place)  // Run calls it with its place after each commit; it must not block; can be nil
	Logger  *slog.Logger // nil = discard
	Metrics *Metrics     // nil = not registered

	// Bookmarked is like Moved, and is also called when only the rest of the Bookmark has changed.
	Bookmarked func(Bookmark)
	// TopicBookmarked is Bookmarked for the topics of a Template, without a LastEvent. See FollowFrom.
	TopicBookmarked func(topic string, b Bookmark)

	// Store is required for polling and for Snapshot.
	Store Store
	// Journal lets Run finish a Snapshot that an earlier Run has begun. It needs Store; can be nil.
	Journal Journal
	// Index names the topics that get a gap when Run loses events of an unknown topic. nil = Run remembers the last
	// 100,000 that it has written to, and writes a gap even if they have expired.
	Index Index
	// Backlog says that Run is reading the backlog behind such a gap, so that new topics get the gap, too. It is
	// current whenever Moved is called. Save it with the Place, and set it before a Run from there.
	Backlog atomic.Bool
	// Throttle keeps the origin's Retry-After. Share it with the Source that replaces this one; nil = one of its own.
	Throttle *Throttle
	// Health is called with nil when a pull begins to work, and with the cause whenever it fails or
	// stops. That includes a Lag of over five seconds, until it is under one; the error then has a method
	// Late() bool. topic is "" for a feed of many topics. It must not block; can be nil.
	Health func(topic string, err error)
	// Dropped is told why a message or an item did not become an event; can be nil.
	Dropped func(why error)
	// Observe is called with each message before it is interpreted; can be nil.
	Observe func(message sse.Event)
	// ObserveText is called with each chunk of an HTTPStream's event stream, inflated and in UTF-8, before
	// it is parsed. It runs beside the other callbacks, and must not keep the chunk; can be nil.
	ObserveText func(chunk []byte)
	// Redact removes secrets from the text of an error before it is logged; can be nil.
	Redact func(text string) string

	transport       Transport
	can             Capabilities
	names, prefixes []string     // of the topics that Run writes to
	warned          atomic.Int64 // when mayWarn last agreed, by steady.Now
	lastEvent       atomic.Int64 // see EventAge; by steady.Now
	following       sync.Map     // the pull of each topic that is followed
	explained       sync.Map     // when each kind of drop was last logged

	once     sync.Once
	err      error // set if a field above is invalid
	clients  clientpool.Pool
	isPrompt bool            // Retry was not set
	template *templateTopics // the topics of Template
	lag      lag             // for Run
	budget   queue.Budget
	delays   eventDelays

	fetchLimiter *rate.Limiter
	optional     optionals
	compression  compression
}

// Run pulls the feed of one topic or of many until ctx ends, or the origin says that the feed has ended, and returns
// nil. It returns an error only if a field is invalid.
//
// It resumes from the place of an earlier Run, perhaps of another process. With a zero Place it resumes from the Log's
// newest event if the feed has a Topic and an origin gave that event's id. Otherwise it begins with the events from now
// on. Run can be called again after it has returned.
func (s *Source) Run(ctx context.Context, from Place) error {
	return s.RunFrom(ctx, Bookmark{Place: from})
}

// RunFrom is Run with all that an earlier one has passed to Bookmarked.
func (s *Source) RunFrom(ctx context.Context, from Bookmark) error {
	if err := s.setUp(); err != nil {
		return err
	}
	if s.Template != "" {
		return fmt.Errorf("origin: feed %s has a template: its topics are followed one by one", s.Name)
	}
	s.lag.connecting()
	defer s.lag.rest()
	silence := silenceSince(from.LastEvent)
	s.lastEvent.Store(steady.Now() - int64(silence))
	p := s.newPull(s.Topic, s.URLs, s.start(ctx, s.Topic, from, continuity.Stored{}), pause{}, silence)
	p.scope.lag = &s.lag
	p.out.position.unproven = from.Cursor
	p.out.remover.loadJournal()
	if from.Begun {
		p.out.position.resumeEarlier()
	}
	if s.Backlog.Load() {
		p.out.gaps.beginBacklog(hole{reason: gapOrigin})
	}
	if p.out.position.place() != (Place{}) || !s.can.UniqueIDs { // a log reports its place itself
		p.out.position.save()
	}
	p.run(ctx)
	return nil
}

// Check returns an error that names the invalid field.
func (s *Source) Check() error { return s.setUp() }

// Topics returns the constant topics that Run writes to, and the prefixes of the other ones.
func (s *Source) Topics() (names, prefixes []string) {
	switch {
	case s.Topic != "":
		return []string{s.Topic}, nil
	case s.Prefix != "":
		return nil, []string{s.Prefix}
	case s.Mapper != nil:
		return s.Mapper.Topics()
	case s.Transform != nil:
		return s.Transform.Topics()
	}
	return nil, nil
}

func (s *Source) setUp() error {
	s.once.Do(func() {
		if s.Name == "" {
			s.Name = "feed"
		}
		switch {
		case s.Transport != nil:
			s.transport = s.Transport
		case s.Open != nil:
			s.transport = logTransport(s.Open)
		default:
			s.transport = HTTPStream{}
		}
		if s.can = s.transport.Capabilities(); s.Transform != nil {
			_, cursor := s.Transform.Uses()
			s.can.Resume = s.can.Resume || cursor
		}
		s.names, s.prefixes = s.Topics()
		if err := s.check(); err != nil {
			s.err = fmt.Errorf("origin: feed %s: %w", s.Name, err)
			return
		}
		s.isPrompt = s.Retry == 0
		def(&s.Retry, 2*time.Second)
		def(&s.MaxRetry, 30*time.Second)
		def(&s.IdleTimeout, 45*time.Second)
		def(&s.MaxEvent, sse.DefaultMaxEvent)
		def(&s.MaxMessage, 8<<20)
		def(&s.MaxPulls, 1000)
		def(&s.MissFor, 5*time.Second)
		def(&s.MissRate, 50)
		if s.Logger == nil {
			s.Logger = slog.New(slog.DiscardHandler)
		}
		if s.Metrics == nil {
			s.Metrics = NewMetrics(nil)
		}
		def(&s.Throttle, new(Throttle))
		s.setUpOptionals()
		s.clients.Start(s.newClient(), s.Client == nil)
		s.fetchLimiter = rate.NewLimiter(fetchRate, fetchBurst)
		s.template = newTemplateTopics(s.MaxPulls, s.MissRate, s.MissFor)
	})
	return s.err
}

func def[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

func (s *Source) check() error {
	if s.Sink == nil {
		return errors.New("Sink is missing")
	}
	switch {
	case s.Store == nil && (s.Snapshot != "" || s.can.Poll > 0):
		return errors.New("Store is missing: polling and Snapshot need it")
	case s.Store == nil && (s.Transform != nil || s.Updates != ""):
		return errors.New("Store is missing: Transform and Updates need it")
	case s.KeyPlan != nil && (s.Store == nil || s.Topic == ""):
		return errors.New("KeyPlan needs Store and Topic")
	case s.Transform != nil && (s.Mapper != nil || s.Snapshot != ""):
		return errors.New("Transform excludes Mapper and Snapshot")
	case s.Updates != "" && s.Updates != UpdatesMerge && s.Updates != UpdatesReplace:
		return fmt.Errorf("updates is %q, not merge or replace", s.Updates)
	case s.can.Poll > 0 && !s.maps() && s.Topic == "" && s.Template == "":
		return errors.New("polling needs topic, template or a Mapper")
	case s.Template != "":
		if s.Topic != "" || len(s.URLs) > 0 || s.Open != nil {
			return errors.New("template excludes topic and url: set only one of them")
		}
		if s.Transport == nil && !strings.Contains(s.Template, "{topic}") && !strings.Contains(s.Template, "{name}") {
			return fmt.Errorf("template %q does not contain {topic}", s.Template)
		}
		// Check the URL with {topic} in it. It is invalid in a host, where a subscriber could choose who gets Header.
		if err := s.checkURL(s.Template); err != nil {
			return fmt.Errorf("template: %w", err)
		}
	case len(s.URLs) == 0 && s.Open == nil && s.Transport == nil:
		return errors.New("url is missing")
	case len(s.URLs) > 0 && s.Open != nil:
		return errors.New("url and Open exclude each other: set only one of them")
	case s.Topic != "":
		if s.Prefix != "" {
			return errors.New("topic and prefix exclude each other: set only one of them")
		}
		if _, err := sse.ParseTopic(s.Topic); err != nil {
			return err
		}
	case len(s.names)+len(s.prefixes) == 0:
		return errors.New("topic, prefix or template is missing: set one of them")
	}
	if err := s.checkSnapshotURL(); err != nil {
		return fmt.Errorf("snapshot_url: %w", err)
	}
	if s.Prefix != "" && !sse.ValidTopic(s.Prefix+"x") {
		return fmt.Errorf("prefix %q cannot begin a topic", s.Prefix)
	}
	for _, u := range s.URLs {
		if err := s.checkURL(u); err != nil {
			return fmt.Errorf("url: %w", err)
		}
	}
	for _, d := range []struct {
		name  string
		value int64
	}{
		{"retry", int64(s.Retry)}, {"max_retry", int64(s.MaxRetry)}, {"idle_timeout", int64(s.IdleTimeout)},
		{"max_message", int64(s.MaxMessage)}, {"unmapped_timeout", int64(s.UnmappedTimeout)}, {"event_timeout", int64(s.EventTimeout)},
		{"max_event", int64(s.MaxEvent)}, {"max_pulls", int64(s.MaxPulls)}, {"miss_for", int64(s.MissFor)}, {"miss_rate", int64(s.MissRate)},
	} {
		if d.value < 0 {
			return fmt.Errorf("%s is negative", d.name)
		}
	}
	return nil
}

// checkURL leaves the scheme to a Transport that the caller has chosen.
func (s *Source) checkURL(text string) error {
	if s.Transport == nil {
		return checkURL(text)
	}
	_, err := url.Parse(text)
	return reason(err)
}

func checkURL(text string) error {
	u, err := url.Parse(text)
	if err != nil {
		return err
	}
	if u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return fmt.Errorf("%q is not an http or https URL", u.Redacted())
	}
	return nil
}

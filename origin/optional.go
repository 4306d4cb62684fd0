package origin

import (
	"context"
	"time"

	"freshet/origin/sse"
	"freshet/ringbuf"
)

// This file has every optional method that a Source looks for, except that in internal/clientpool.
// Their names and signatures are API.

// optionals has what a Source's Sink, Log, Store, Index and KeyPlan can do beyond those interfaces. A field is nil if
// they cannot.
type optionals struct {
	repeats  repeatingSink
	recorder recordingSink
	repairs  repairsSink
	verdicts verdictLog
	discards discardingLog
	silence  silenceKeeper
	replica  replicaStore
	doubts   doubtingStore
	gaps     gapStore
	expiry   expiringStore
	sharing  sharingIndex
	viewers  viewersIndex
	tail     tailLog
	replays  replayedLog
	messages messagingPlan
}

func (s *Source) setUpOptionals() {
	o := &s.optional
	o.repeats, _ = s.Sink.(repeatingSink)
	o.recorder, _ = s.Sink.(recordingSink)
	o.repairs, _ = s.Sink.(repairsSink)
	o.verdicts, _ = s.Log.(verdictLog)
	o.discards, _ = s.Log.(discardingLog)
	o.silence, _ = s.Log.(silenceKeeper)
	o.replica, _ = s.Store.(replicaStore)
	o.doubts, _ = s.Store.(doubtingStore)
	o.gaps, _ = s.Store.(gapStore)
	o.expiry, _ = s.Store.(expiringStore)
	o.sharing, _ = s.Index.(sharingIndex)
	o.viewers, _ = s.Index.(viewersIndex)
	o.tail, _ = s.Log.(tailLog)
	o.replays, _ = s.Log.(replayedLog)
	o.messages, _ = s.KeyPlan.(messagingPlan)
	if s.Login != nil && o.recorder != nil {
		s.Login.shared.OnForget(o.recorder.Forget)
	}
}

type repeatingSink interface {
	// ExpectRepeats says that the topic's next events may be repeats which the Log does not know.
	ExpectRepeats(topic string)
}

// A recordingSink keeps recent messages, so that an operator can see what became of them.
type recordingSink interface {
	// Record is called after a message has taken effect. topic is the pull's only one, or "". Each output
	// with an Err has its dropReason as Text. The arguments are valid during the call.
	Record(topic string, message *sse.Event, outputs []Output)
	// Forget is called when Login.Redact is about to lose secrets that earlier messages may quote.
	Forget()
}

type repairsSink interface {
	// SetSnapshotFailure says why the SnapshotURL has not made the state whole, without secrets; "" = it has.
	SetSnapshotFailure(failure string)
}

// A verdictLog learns whether the origin serves this process, so that another can pull instead.
type verdictLog interface {
	// AttemptEnded is called after an attempt that was not refused. wasServed says that the origin has served a stream,
	// however quiet. Otherwise this side has ended the attempt before that was clear.
	AttemptEnded(cause error, wasServed bool)
	// OriginRefused is called when attempts at all URLs have failed because of the origin or the way to it. wait is
	// the backoff before the next, held what is left of a Retry-After, and keys are those of the KeyPlan. The pull
	// makes no request until it returns, and then backs off for mostWait at most; 0 = for the rest of wait.
	OriginRefused(ctx context.Context, cause error, wait, held time.Duration, keys []string) (mostWait time.Duration)
}

// A discardingLog is a verdictLog that may read from the origin during OriginRefused, and discard that.
type discardingLog interface {
	// SettleGap gets each usable response of a poll, before it is applied. If that shows a loss, it calls
	// commit, which gives a topic a gap ("" = all of the feed's), and returns its error.
	SettleGap(ctx context.Context, response []Output, commit func(topic string) error) error
}

// A silenceKeeper is a Log that keeps the EventTimeout of a Template's topics for another Source. It takes
// one call at a time for each topic, and must bound their time.
type silenceKeeper interface {
	// LoadSilence is called first, while the Follow connects. It passes to inherit what the Bookmark lacked.
	// That returns false if an event has come meanwhile.
	LoadSilence(ctx context.Context, topic string, inherit func(silence time.Duration) bool)
	// SaveSilence is called after each tenth of EventTimeout, after the commit of an echo or a refresh, and at
	// the end of a Follow. silence returns how long the topic has had viewers without news; 0 = less than a
	// tenth. Its result holds for the last event that the Log had before silence was called.
	SaveSilence(ctx context.Context, topic string, silence func() time.Duration)
}

type replicaStore interface {
	// CurrentState is like Store.State, and also includes what other Sources have committed before.
	CurrentState(ctx context.Context, topic, after string) (State, error)
}

type doubtingStore interface {
	// AppendDoubtful is like Sink.Append, and follows the events with a gap for each of the keys.
	AppendDoubtful(ctx context.Context, topic string, events []sse.Event, keys []string) (committed int, id string, err error)
}

type gapStore interface {
	// AppendGap is like Sink.Gap, for a gap with a Key or Partial. With completes, it says instead that the
	// topic has no keys, and lacks none.
	AppendGap(ctx context.Context, gap ringbuf.Gap, completes bool) error
}

type expiringStore interface {
	// KeyTTL returns after how long the topic removes a key that is not updated; 0 = never.
	KeyTTL(topic string) time.Duration
}

type sharingIndex interface {
	// Shares reports whether another feed writes to the topic.
	Shares(ctx context.Context, topic string) bool
}

type viewersIndex interface {
	// Watched lists the topics with a prefix that have viewers at any relay, and are the feed's or empty.
	Watched(ctx context.Context, prefix string) ([]string, error)
}

type tailLog interface {
	// Tail returns the ids of a topic's last events, oldest first; "" = this feed's origin did not give it.
	Tail(ctx context.Context, topic string) []string
}

type replayedLog interface {
	// Replays is called before the events that follow the cursor with which Run began, if the origin has proven
	// that none is missing. It may commit events.
	Replays(ctx context.Context)
}

// A messagingPlan says more about the messages of a KeyPlan.
type messagingPlan interface {
	// Pace returns the least time between two messages, and after how long each key is subscribed
	// again; 0 = none, and never. An unsubscription waits up to replyWait for the subscription's reply.
	Pace() (minInterval, renew, replyWait time.Duration)
	// MessagesWith replaces Messages. memory is that of a rememberingInterpreter, or nil. It is also called
	// to count messages, which are then not sent.
	MessagesWith(memory map[string]any, keys, all []string, subscribe bool) []string
	// Sent is called with each message that is sent.
	Sent(text string, subscribe bool)
}

// A reader is a Reader, with what it can do beyond that interface. A field is nil if it cannot.
type reader struct {
	Reader
	readerState // after the read that the pull has got to

	ahead     aheadReader
	backlog   backlogReader
	counter   countingReader
	framing   framingReader
	response  responseReader
	waits     waitingReader
	steps     steppingReader
	pages     pagingReader
	links     linkingReader
	recording replayingReader
	sender    sendingReader
	duplex    duplexReader
}

func readerOf(r Reader) reader {
	o := reader{Reader: r}
	o.backlog, _ = r.(backlogReader)
	o.counter, _ = r.(countingReader)
	o.framing, _ = r.(framingReader)
	o.response, _ = r.(responseReader)
	o.waits, _ = r.(waitingReader)
	o.steps, _ = r.(steppingReader)
	o.pages, _ = r.(pagingReader)
	o.links, _ = r.(linkingReader)
	o.recording, _ = r.(replayingReader)
	o.sender, _ = r.(sendingReader)
	o.duplex, _ = r.(duplexReader)
	if ahead, ok := r.(aheadReader); ok && ahead.MayReadAhead() {
		o.ahead = ahead
	}
	o.readerState = o.describe()
	return o
}

type aheadReader interface {
	// MayReadAhead reports whether Next may be called again before the messages so far are committed.
	// If it is false before the first Next, it is not asked again. Otherwise Send may be called while Next waits.
	MayReadAhead() bool
}

type backlogReader interface {
	// Behind reports whether the origin had more messages than Next last returned.
	Behind() bool
}

type countingReader interface {
	// received returns how many bytes the last call of Next has read.
	received() int
}

type framingReader interface {
	// isInMessage reports whether the bytes so far end in the middle of a message.
	isInMessage() bool
}

// A responseReader reads the body of an HTTP response.
type responseReader interface {
	// resumedAt returns the id after which the origin says that the stream begins, or "".
	resumedAt() string
	// isAdvised reports whether the origin has said when to return.
	isAdvised() bool
}

type waitingReader interface {
	// Waiting reports whether the origin has yet to accept the login. Messages may come meanwhile.
	Waiting() bool
}

type steppingReader interface {
	// HasSteps reports whether the subscriptions of a KeyPlan must still wait for steps after connecting.
	HasSteps() bool
}

type pagingReader interface {
	// Page is the PageFunc of the response that Next has returned.
	Page(ctx context.Context, base, link string) (address string, body []byte, err error)
}

type linkingReader interface {
	// lacksNextPage reports whether the last page that was read has a Link to one that was not.
	lacksNextPage() bool
}

type replayingReader interface {
	// Fetched returns the response to the next fetch, in place of the network.
	Fetched(ctx context.Context) (body []byte, err error)
}

type sendingReader interface {
	// Send sends a message to the provider.
	Send(ctx context.Context, text string) error
}

type duplexReader interface {
	// SendsWhileWaiting says that Send may be called while Next waits. Otherwise the messages of a KeyPlan
	// end the context of Next, which must then return its cause and keep the connection.
	SendsWhileWaiting()
}

// optionalsOf returns what an Interpreter can do beyond that interface; nil = it cannot.
func optionalsOf(i Interpreter) (fetching fetchingInterpreter, remembering rememberingInterpreter) {
	fetching, _ = i.(fetchingInterpreter)
	remembering, _ = i.(rememberingInterpreter)
	return fetching, remembering
}

type rememberingInterpreter interface {
	// Memory returns $memory. It is valid until the next call of another method, or the end of a fetch.
	Memory() map[string]any
}

// A fetchingInterpreter is an Interpreter that requests URLs. If fetch fails, Interpret must return an
// error, and of the message's outputs only the cursors. After an error with a method Skipped(), it
// should go on without the response.
type fetchingInterpreter interface {
	SetFetch(fetch func(link string) (body []byte, err error))
}

type snapshotInterpreter interface {
	// SetSnapshotURL says that the only message is the response to that URL, and so about all topics of the feed.
	SetSnapshotURL(url string)
}

type pagingInterpreter interface {
	// SawLastPage reports whether the program has said that no page follows the one that it read last.
	SawLastPage() bool
}

// sawLastPage takes any Interpreter, or nil.
func sawLastPage(i Interpreter) bool {
	paging, ok := i.(pagingInterpreter)
	return ok && paging.SawLastPage()
}

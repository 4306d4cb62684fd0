package origin

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/url"
	"slices"
	"sync"
	"time"

	"freshet/origin/internal/continuity"
	"freshet/origin/internal/health"
)

// A pull keeps one stream of a feed open: it connects, delivers the events, and after a failure reconnects and resumes.
type pull struct {
	// static after construction
	source *Source
	topic  string // of all events; "" = each event names its own
	urls   []string
	log    *slog.Logger
	level  slog.Level // for log lines about normal changes
	lag    *lag
	opener opener

	health *health.Monitor
	saver  *silenceSaver // nil = nobody keeps its silence
	caller *caller       // see call

	// owned by the goroutine in run
	nextURL    int   // index of the URL in use, or to try next
	pause      pause // after the last failure
	continuity *continuity.Machine
	attempt    continuity.Attempt // the last one
	unproven   string             // the cursor with which Run began, until the origin has proven a replay
	deliveryState
	pendingRemovals
	transformState
	losses losses
	polls  polls
	keys   *plannedKeys // nil = the Source has no KeyPlan
	repair *repair
	isOpen bool // it counts as an open stream

	begun     bool // the feed has committed an event or a gap
	inherited bool // an earlier pull has
	searched  bool // inheritTopics has run

	conn connState
}

// newPull returns a pull whose first attempt follows a pause. silence has passed of its EventTimeout.
func (s *Source) newPull(topic string, urls []string, from *continuity.Machine, after pause, silence time.Duration) *pull {
	p := &pull{
		source: s,
		caller: &caller{source: s, topic: topic, session: s.newSession()},
		keys:   s.newPlannedKeys(),
		repair: s.newRepair(),
		topic:  topic,
		urls:   urls,
		log:    s.Logger.With("feed", s.Name),
		level:  slog.LevelInfo,
		lag:    new(lag),
		pause:  after,
		polls:  polls{restated: map[string]time.Time{}},
		losses: newLosses(),

		continuity:    from,
		deliveryState: deliveryState{repeats: newRepeats()},
	}
	if s.Template != "" {
		p.level, p.log = slog.LevelDebug, p.log.With("topic", topic)
	}
	if s.Snapshot != "" || s.can.Poll > 0 || s.KeyPlan != nil {
		p.unread = map[string]string{}
	}
	p.owed = Removals{}
	p.setUpTransform()
	rules := health.Rules{Idle: s.IdleTimeout, Event: s.EventTimeout, Unmapped: s.UnmappedTimeout, Poll: s.can.Poll, URLs: len(urls)}
	_, isHTTP := s.transport.(HTTPStream)
	rules.IsPrompt = isHTTP && s.isPrompt && s.Template == ""
	backoff := health.Backoff{Base: min(s.Retry, s.MaxRetry), Most: s.MaxRetry, Failures: after.failures}
	p.health = health.NewMonitor(rules, backoff, func(down error) {
		if s.Health != nil {
			s.Health(topic, reason(down))
		}
	}, &s.lastEvent)
	p.health.Inherit(silence, p.saveBookmark)
	return p
}

// run pulls until ctx ends or the feed has ended, and returns why. If somebody waits for the first connection, it also
// returns an answer of the origin that is final for them.
func (p *pull) run(ctx context.Context) error {
	defer p.health.Stop()
	defer p.caller.session.Close()
	defer p.countOpen(false)
	defer p.repair.stop()
	for wait := time.Until(p.pause.until); p.await(ctx, wait) == nil; {
		client := p.source.clients.acquire()
		p.caller.client = client.Client
		isRetry := p.opener.wasCutShort
		err := p.stream(ctx)
		if ctx.Err() == nil || !errors.Is(err, context.Cause(ctx)) && !errors.Is(err, ctx.Err()) { // else the attempt has not failed
			p.caller.failed(err)
			p.saveWait()
		}
		if p.blameKeys(err) {
			p.release(client, false)
			wait = p.reportBlame(ctx, err)
			continue
		}
		verdict, cause := p.judge(err)
		p.endKeys()
		p.countOpen(p.keys.isIdle())
		var served bool
		p.nextURL, wait, served = p.health.Ended(err)
		if ctx.Err() != nil {
			p.release(client, false)
			// This end is no failure, and the connection may have reset the backoff.
			p.pause.failures = min(p.pause.failures, max(p.health.Failures()-1, 0))
			break
		}
		endedCleanly := served && errors.Is(err, io.EOF) || errors.Is(err, errReconnect)
		p.release(client, !endedCleanly && !p.isFinalAnswer(err))
		_ = p.repeatGaps(ctx) // after an error they stay owed
		if p.caller.session.Ended(outcomeOf(err)) {
			p.log.Log(ctx, p.level, "feed retries with a new login", "error", p.source.Describe(err))
			wait = 0
			continue
		}
		retries, err := p.checkRefusal(ctx, err)
		if retries {
			p.nextURL, wait = p.attempt.URL, 0
			continue
		}
		if p.final(ctx, err) {
			return err
		}
		if p.opener.wasCutShort && !isRetry && p.isAwaited() {
			wait = 0 // retry once without delay: the origin's retry interval may exceed the viewers' wait
		}
		p.pause = pause{time.Now().Add(wait), p.health.Failures()}
		level := p.level
		if p.keys.isIdle() { // some providers close such a connection
			level = slog.LevelDebug
		} else if !served && (level == slog.LevelInfo || p.source.mayWarn()) {
			level = slog.LevelWarn
		}
		p.log.Log(ctx, level, "feed interrupted", "error", p.source.Describe(err), "resume", p.continuity.Cursor())
		wait, _ = p.reportVerdict(ctx, verdict, cause, wait)
	}
	return context.Cause(ctx)
}

// release ends the use of an attempt's client. With retire, the next attempt gets a new connection.
func (p *pull) release(client *pooledClient, retire bool) {
	p.caller.client = nil
	p.source.clients.release(client, retire)
}

func (p *pull) url() string {
	if len(p.urls) == 0 {
		return ""
	}
	return p.urls[p.nextURL]
}

// isAwaited reports whether somebody waits for the first connection.
func (p *pull) isAwaited() bool { return p.opener.opened != nil && !p.opener.everOpen }

// isFinalAnswer reports whether err is an answer of the origin for those who wait.
func (p *pull) isFinalAnswer(err error) bool {
	status, isAnswer := errors.AsType[*StatusError](err)
	return isAnswer && p.isAwaited() && slices.Contains([]int{204, 400, 401, 403, 404, 410}, status.Status)
}

// final reports whether err ends the pull.
func (p *pull) final(ctx context.Context, err error) bool {
	status, _ := errors.AsType[*StatusError](err)
	if p.isFinalAnswer(err) {
		if slices.Contains([]int{400, 401, 403}, status.Status) && p.source.mayWarn() {
			p.log.Warn("topic refused by its origin", "error", p.source.Describe(status))
		}
		if status.Status == 204 {
			return p.checkEnd(ctx) == nil // else ask again
		}
		return true
	}
	switch {
	case errors.Is(err, errTopicEnded):
		p.log.Log(ctx, p.level, "feed stopped: its topic has ended here")
		return true
	case errors.Is(err, errEnded), status != nil && status.Status == 204:
		// Stop only if the end is committed. Otherwise ask the origin again.
		if p.topic != "" {
			if err := p.source.Sink.End(ctx, p.topic); err != nil {
				p.log.Warn("end of feed not committed", "error", err)
				return false
			}
		}
		p.log.Log(ctx, p.level, "feed ended by its origin")
		return true
	}
	return false
}

// reason removes the URL from an HTTP client's error, since it may name a topic or contain a secret.
func reason(err error) error {
	var u *url.Error
	if errors.As(err, &u) {
		return u.Err
	}
	return err
}

// stream makes one connection and delivers its events until it ends. It returns why the connection ended, and never
// nil.
func (p *pull) stream(ctx context.Context) (err error) {
	p.caller.url, p.attempt = p.url(), continuity.Attempt{URL: p.nextURL}
	p.conn = connState{}
	if err := p.beginKeys(ctx); err != nil {
		return err
	}
	p.lag.connecting()
	if err := p.startRepair(ctx); err != nil {
		return err
	}
	metrics := p.source.Metrics
	began, resume := time.Now(), p.continuity.Request()
	p.caller.cursor = resume
	connection, disconnect := context.WithCancelCause(ctx)
	defer disconnect(nil)
	var r Reader
	defer func() { p.attempt = p.describeAttempt(began, resume != "", r, err) }()
	p.call(ctx, func(c *caller) { r, err = c.dial(connection) })
	p.noteRequest()
	if err != nil {
		if ctx.Err() == nil {
			metrics.attempt(err)
		}
		p.conn.hasOriginFailed = true
		return err
	}
	defer r.Close()
	awaited := time.Since(began)
	p.conn.open(r, disconnect)
	p.caller.session.Accepted()
	metrics.attempt(nil)
	p.countOpen(true)
	defer p.keys.use(connection, disconnect)()
	p.log.Log(ctx, p.level, "feed open", "resume", resume)

	stopReading := sync.OnceFunc(p.startReading(connection))
	defer stopReading()
	wasOpen := p.opener.everOpen
	if err := p.begin(ctx, resume != ""); err != nil {
		return err
	}
	p.beginTransform(ctx, resume != "")
	opening, whenUp := p.newOpening(resume != "")
	p.health.Connected(disconnect, whenUp)
	if _, isHTTP := p.source.transport.(HTTPStream); isHTTP {
		p.health.Awaited(awaited)
	}
	err = p.read(ctx, connection, opening, resume != "" && p.source.can.Resume)
	stopReading()
	if isInterrupted := opening.finish(err, p.opener.wasCutShort); isInterrupted {
		p.opener.wasCutShort, p.opener.everOpen = true, wasOpen
	}
	if p.conn.reader.isWaiting {
		p.health.Stalled(health.LoginFailed)
	}
	p.health.Progressed(p.progressOf(resume, err))
	if stream, ok := r.(*sseReader); ok {
		if base, ok := stream.retry(); ok {
			p.health.SetRetry(base)
		}
	}
	return err
}

// call runs a function that waits for the origin. With a KeyPlan, or while gaps are owed, it does so on another
// goroutine, and sees to those meanwhile. So wait must not use the pull, and with a KeyPlan the batch must be empty.
func (p *pull) call(ctx context.Context, wait func(*caller)) {
	defer p.saveWait()
	if p.keys == nil && !p.owesGaps() {
		wait(p.caller)
		return
	}
	done := make(chan struct{})
	go func(c *caller) {
		defer close(done)
		wait(c)
	}(p.caller)
	for isOver := false; !isOver; {
		until := p.repeatGapsIfDue(ctx)
		if p.keys != nil {
			p.followPlanWhileWaiting(ctx)
			isOver = p.keys.await(ctx, done, until)
		} else {
			isOver = until.IsZero() || isDoneBy(done, until)
		}
	}
	<-done
}

func isDoneBy(done <-chan struct{}, until time.Time) bool {
	select {
	case <-done:
		return true
	case <-time.After(time.Until(until)):
		return false
	}
}

// countOpen says whether the pull has a connection, or needs none.
func (p *pull) countOpen(isOpen bool) {
	if isOpen && !p.isOpen {
		p.source.Metrics.open.Inc()
	} else if !isOpen && p.isOpen {
		p.source.Metrics.open.Dec()
	}
	p.isOpen = isOpen
}

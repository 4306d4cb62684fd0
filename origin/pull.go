package origin

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/url"
	"slices"
	"sync"
	"time"

	"freshet/origin/internal/clientpool"
	"freshet/origin/internal/continuity"
	"freshet/origin/internal/health"
)

// A pull keeps one stream of a feed open: it connects, has its parts deliver the events, and after a failure
// reconnects and resumes. It and its parts belong to the goroutine in run.
type pull struct {
	// What its parts share.
	source *Source
	scope  scope
	conn   connState
	caller *caller
	keys   *plannedKeys // nil = the Source has no KeyPlan
	repair *repair
	bases  bases

	in  inbound
	out outbound

	opener  opener
	nextURL int                // index of the URL in use, or to try next
	pause   pause              // after the last failure
	attempt continuity.Attempt // the last one
}

// newPull returns a pull whose first attempt follows a pause. silence has passed of its EventTimeout.
func (s *Source) newPull(topic string, urls []string, from *continuity.Machine, after pause, silence time.Duration) *pull {
	p := &pull{
		source: s,
		caller: &caller{source: s, topic: topic, session: s.newSession()},
		keys:   s.newPlannedKeys(),
		repair: s.newRepair(),
		pause:  after,
		scope:  scope{source: s, topic: topic, urls: urls, log: s.Logger.With("feed", s.Name), level: slog.LevelInfo, lag: new(lag)},
	}
	p.wireOutbound(from)
	p.wireInbound()
	if s.Template != "" {
		p.scope.level, p.scope.log = slog.LevelDebug, p.scope.log.With("topic", topic)
	}
	comparesState := s.Snapshot != "" || s.can.Poll > 0 || s.KeyPlan != nil
	if comparesState || s.Transform != nil || s.Updates != "" {
		p.out.store.unread = map[string]string{}
	}
	p.bases.merging = s.mergesAll()
	if s.Transform != nil {
		p.bases.merging, _ = s.Transform.Uses()
		p.in.translator.ownCursor = !s.transport.Capabilities().Resume
	}
	p.bases.active = p.bases.merging
	rules := health.Rules{Idle: s.IdleTimeout, Event: s.EventTimeout, Unmapped: s.UnmappedTimeout, Poll: s.can.Poll, URLs: len(urls)}
	_, isHTTP := s.transport.(HTTPStream)
	rules.IsPrompt = isHTTP && s.isPrompt && s.Template == ""
	backoff := health.Backoff{Base: min(s.Retry, s.MaxRetry), Most: s.MaxRetry, Failures: after.failures}
	p.scope.health = health.NewMonitor(rules, backoff, func(down error) {
		if s.Health != nil {
			s.Health(topic, reason(down))
		}
	}, &s.lastEvent)
	p.scope.health.Inherit(silence, p.out.position.saveBookmark)
	return p
}

// run pulls until ctx ends or the feed has ended, and returns why. If somebody waits for the first connection, it also
// returns an answer of the origin that is final for them.
func (p *pull) run(ctx context.Context) error {
	defer p.scope.health.Stop()
	defer p.caller.session.Close()
	defer p.scope.countOpen(false)
	defer p.repair.stop()
	for wait := time.Until(p.pause.until); p.await(ctx, wait) == nil; {
		client := p.source.clients.Acquire()
		p.caller.client = client.Client
		isRetry := p.opener.wasCutShort
		err := p.stream(ctx)
		if ctx.Err() == nil || !errors.Is(err, context.Cause(ctx)) && !errors.Is(err, ctx.Err()) { // else the attempt has not failed
			p.caller.failed(err)
			p.in.waiter.saveWait()
		}
		if p.blameKeys(err) {
			p.release(client, false)
			wait = p.reportBlame(ctx, err)
			continue
		}
		verdict, cause := p.judge(err)
		p.in.planner.endKeys()
		p.scope.countOpen(p.keys.isIdle())
		var served bool
		p.nextURL, wait, served = p.scope.health.Ended(err)
		if ctx.Err() != nil {
			p.release(client, false)
			// This end is no failure, and the connection may have reset the backoff.
			p.pause.failures = min(p.pause.failures, max(p.scope.health.Failures()-1, 0))
			break
		}
		endedCleanly := served && errors.Is(err, io.EOF) || errors.Is(err, errReconnect)
		p.release(client, !endedCleanly && !p.isFinalAnswer(err))
		_ = p.out.gaps.repeatGaps(ctx) // after an error they stay owed
		if p.caller.session.Ended(outcomeOf(err)) {
			p.scope.log.Log(ctx, p.scope.level, "feed retries with a new login", "error", p.source.Describe(err))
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
		p.pause = pause{time.Now().Add(wait), p.scope.health.Failures()}
		level := p.scope.level
		if p.keys.isIdle() { // some providers close such a connection
			level = slog.LevelDebug
		} else if !served && (level == slog.LevelInfo || p.source.mayWarn()) {
			level = slog.LevelWarn
		}
		p.scope.log.Log(ctx, level, "feed interrupted", "error", p.source.Describe(err), "resume", p.out.position.continuity.Cursor())
		wait, _ = p.reportVerdict(ctx, verdict, cause, wait)
	}
	return context.Cause(ctx)
}

// release ends the use of an attempt's client. With retire, the next attempt gets a new connection.
func (p *pull) release(client *clientpool.Client, retire bool) {
	p.caller.client = nil
	p.source.clients.Release(client, retire)
}

func (p *pull) url() string {
	if len(p.scope.urls) == 0 {
		return ""
	}
	return p.scope.urls[p.nextURL]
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
			p.scope.log.Warn("topic refused by its origin", "error", p.source.Describe(status))
		}
		if status.Status == 204 {
			return p.checkEnd(ctx) == nil // else ask again
		}
		return true
	}
	switch {
	case errors.Is(err, errTopicEnded):
		p.scope.log.Log(ctx, p.scope.level, "feed stopped: its topic has ended here")
		return true
	case errors.Is(err, errEnded), status != nil && status.Status == 204:
		// Stop only if the end is committed. Otherwise ask the origin again.
		if p.scope.topic != "" {
			if err := p.source.Sink.End(ctx, p.scope.topic); err != nil {
				p.scope.log.Warn("end of feed not committed", "error", err)
				return false
			}
		}
		p.scope.log.Log(ctx, p.scope.level, "feed ended by its origin")
		return true
	}
	return false
}

// checkEnd is for a topic that has ended while nobody pulled it. If the origin was not asked for a replay, the
// topic's last events may be missing.
func (p *pull) checkEnd(ctx context.Context) error {
	at := &p.out.position
	if !p.opener.awaitsReplay || at.newest == "" {
		return nil
	}
	if loss := cmp.Or(at.continuity.Opened(""), at.continuity.Event()); loss != continuity.None {
		return p.out.gaps.gap(ctx, p.scope.topic, at.holeHere(gapReason(loss)))
	}
	return nil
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
	if err := p.in.planner.beginKeys(ctx); err != nil {
		return err
	}
	p.scope.lag.connecting()
	if err := p.out.repairer.startRepair(ctx); err != nil {
		return err
	}
	metrics := p.source.Metrics
	began, resume := time.Now(), p.out.position.continuity.Request()
	p.caller.cursor = resume
	connection, disconnect := context.WithCancelCause(ctx)
	defer disconnect(nil)
	var r Reader
	defer func() { p.attempt = p.describeAttempt(began, resume != "", r, err) }()
	p.in.waiter.call(ctx, func(c *caller) { r, err = c.dial(connection) })
	p.in.translator.noteRequest()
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
	p.scope.countOpen(true)
	defer p.keys.use(connection, disconnect)()
	p.scope.log.Log(ctx, p.scope.level, "feed open", "resume", resume)

	stopReading := sync.OnceFunc(p.in.loop.startReading(connection))
	defer stopReading()
	wasOpen := p.opener.everOpen
	if err := p.begin(ctx, resume != ""); err != nil {
		return err
	}
	p.in.translator.beginTransform(ctx, resume != "")
	opening, whenUp := p.newOpening(resume != "")
	p.scope.health.Connected(disconnect, whenUp)
	if _, isHTTP := p.source.transport.(HTTPStream); isHTTP {
		p.scope.health.Awaited(awaited)
	}
	err = p.in.loop.read(ctx, connection, opening, resume != "" && p.source.can.Resume)
	stopReading()
	wasAskedFor := errors.Is(err, errEnded) || errors.Is(err, errTopicEnded) || errors.Is(err, errReconnect)
	if isInterrupted := opening.Finish(err, wasAskedFor, p.opener.wasCutShort); isInterrupted {
		p.opener.wasCutShort, p.opener.everOpen = true, wasOpen
	}
	if p.conn.reader.isWaiting {
		p.scope.health.Stalled(health.LoginFailed)
	}
	p.scope.health.Progressed(p.out.dedup.progressOf(resume, err))
	if stream, ok := r.(*sseReader); ok {
		if base, ok := stream.retry(); ok {
			p.scope.health.SetRetry(base)
		}
	}
	return err
}

// begin is called when a connection is made.
func (p *pull) begin(ctx context.Context, resumed bool) error {
	p.opener.everOpen = true
	p.out.dedup.beginOverlap(resumed)
	p.out.commits.beginCommits()
	p.out.gaps.losses.beginConnection()
	if err := p.out.remover.resumeRemovals(ctx); err != nil {
		return err
	}
	if err := p.in.resumer.checkOpening(ctx, resumed); err != nil {
		return err
	}
	p.out.repairer.awaitFirstResponse(ctx)
	p.in.resumer.noteAccepted()
	return nil
}

// await waits for so long, and then until one of the URLs may be called.
func (p *pull) await(ctx context.Context, wait time.Duration) error {
	for {
		if wait > 0 {
			if err := p.in.planner.sleep(ctx, wait); err != nil {
				return err
			}
		}
		wait = maxRetryAfter
		for range max(len(p.scope.urls), 1) {
			if wait = min(wait, p.source.Throttle.left(p.url())); wait == 0 {
				p.scope.health.Use(p.nextURL)
				return nil
			}
			p.nextURL = (p.nextURL + 1) % max(len(p.scope.urls), 1)
		}
		p.scope.log.Log(ctx, p.scope.level, "feed waits for Retry-After", "seconds", int(wait.Seconds()+.5))
		if p.source.Template != "" { // its topics must not all return at once
			wait += rand.N(p.source.Retry)
		}
	}
}

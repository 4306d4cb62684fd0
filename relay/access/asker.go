package access

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"freshet/relay/clients"
)

const (
	askTimeout  = 5 * time.Second
	mostWaiting = 4096        // clients' questions without an answer; as many rechecks can wait
	mostSubject = 256         // bytes of Freshet-Subject
	logEvery    = time.Minute // shortest time between two log lines of one kind
)

// An asker asks the application a limited number of questions at once. The others wait in a line, for as long as
// somebody needs their answer.
type asker struct {
	// static after construction
	url        *url.URL
	client     http.Client
	atOnce     int
	quota      *clients.Quota // of the clients' questions without an answer
	background *background
	remember   func(fingerprint, *question, *reply) *Grant
	log        *slog.Logger

	// mu guards what follows, and the requests and questions
	mu       sync.Mutex
	open     map[fingerprint]*openQuestion
	requests map[<-chan struct{}]*clientRequest // by the Done of their Request.Context
	line     line
	workers  int

	lastLogged struct{ failure, line, page, redirect time.Time } // for each kind of log line
}

// openQuestion is a question without an answer.
type openQuestion struct {
	key       fingerprint
	question  *question
	request   *clientRequest  // the first that needed it; nil = a recheck did
	who       *clients.Holder // of that request
	waiters   map[*waiter]bool
	isRecheck bool // open streams need the answer
}

func (x *openQuestion) awaitsTurn() bool { return x.request != nil && !x.request.hadTurn }

// A clientRequest has the questions whose answers a client needs together.
type clientRequest struct {
	ticket  ticket
	waiters []*waiter
	hadTurn bool
	hasLeft bool // it is abandoned, or was refused
}

// A waiter is a request's need of one answer.
type waiter struct {
	question *openQuestion
	answer   func(Verdict)
}

var tooManyQuestions = Verdict{Answer: Later, Reason: busy, Detail: "too many authorization requests are pending", Setting: "limits.questions"}

func (a *Authorizer) newAsker(c *Config) (*asker, error) {
	u, err := url.Parse(c.Ask)
	if err != nil || !isURL(c.Ask) || u.Host == "" {
		return nil, fmt.Errorf("access.ask: %q is not a URL of the form http(s)://HOST/PATH", c.Ask)
	}
	return &asker{
		url:        u,
		client:     http.Client{Transport: c.Transport, CheckRedirect: noRedirects},
		atOnce:     a.host.Questions,
		quota:      clients.NewTurns(mostWaiting, a.host.Share),
		background: a.background,
		remember:   a.remember,
		log:        a.log,
		open:       make(map[fingerprint]*openQuestion),
		requests:   make(map[<-chan struct{}]*clientRequest),
		line:       newLine(),
	}, nil
}

// ask asks the application a question, unless an equal one is open, and calls answer once. If the client, or all
// clients together, have too many open questions, the whole request is refused.
func (a *asker) ask(key fingerprint, q *question, r *Request, answer func(Verdict)) {
	a.mu.Lock()
	request := a.requestOf(r.Context, key)
	x := a.open[key]
	if x == nil && !request.hasLeft {
		if who, err := a.quota.Take(r.Client); err == nil {
			x = &openQuestion{key: key, question: q, request: request, who: who}
			a.enqueue(x)
		}
	}
	isAccepted := x != nil && !request.hasLeft
	if isAccepted {
		w := &waiter{x, answer}
		x.waiters[w] = true
		request.waiters = append(request.waiters, w)
	}
	a.mu.Unlock()
	if !isAccepted {
		a.withdraw(request)
		a.warnOfLine()
		answer(tooManyQuestions)
	}
}

// recheck asks a question for open streams. If too many rechecks wait, the streams call it again later.
func (a *asker) recheck(key fingerprint, q *question) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if x := a.open[key]; x != nil {
		x.isRecheck = true
	} else if len(a.line.rechecks) < mostWaiting {
		a.enqueue(&openQuestion{key: key, question: q, isRecheck: true})
	}
}

// requestOf returns the request that a question belongs to. ctx can be nil. The caller holds a.mu.
func (a *asker) requestOf(ctx context.Context, key fingerprint) *clientRequest {
	if ctx == nil || ctx.Done() == nil {
		return &clientRequest{ticket: a.line.ticketFor(key)}
	}
	if request := a.requests[ctx.Done()]; request != nil {
		return request
	}
	request, began := &clientRequest{ticket: a.line.ticketFor(key)}, time.Now()
	a.requests[ctx.Done()] = request
	context.AfterFunc(ctx, func() {
		a.mu.Lock()
		delete(a.requests, ctx.Done())
		a.mu.Unlock()
		if a.withdraw(request) && time.Since(began) > askTimeout {
			a.warnOfLine()
		}
	})
	return request
}

// enqueue opens a question, and starts a worker if one is free. The caller holds a.mu.
func (a *asker) enqueue(x *openQuestion) {
	x.waiters = map[*waiter]bool{}
	a.open[x.key] = x
	a.line.add(x)
	if a.workers == a.atOnce {
		return
	}
	first := a.line.next()
	if a.background.run(func(ctx context.Context) { a.work(ctx, first) }) {
		a.workers++
	}
}

// withdraw refuses a request's questions that await their turn, and reports whether it had any. Those that
// nobody else needs leave the line.
func (a *asker) withdraw(request *clientRequest) bool {
	var refused []*waiter
	a.mu.Lock()
	for _, w := range request.waiters {
		x := w.question
		if !x.awaitsTurn() {
			continue
		}
		refused = append(refused, w)
		delete(x.waiters, w)
		if len(x.waiters) == 0 && !x.isRecheck {
			a.line.remove(x)
			a.close(x)
		}
	}
	request.waiters, request.hasLeft = nil, true
	a.mu.Unlock()
	for _, w := range refused {
		w.answer(tooManyQuestions)
	}
	return len(refused) > 0
}

// close ends a question that has left the line. The caller holds a.mu.
func (a *asker) close(x *openQuestion) {
	delete(a.open, x.key)
	if x.request != nil {
		a.quota.Give(x.who)
	}
}

func (a *asker) openQuestions() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.open)
}

func (a *asker) warnOfLine() {
	if a.mayLog(&a.lastLogged.line) {
		a.log.Warn("access.ask did not keep up, so clients had to retry", "url", serverOf(a.url.String()),
			"waiting", a.openQuestions(), "limits.questions", a.atOnce)
	}
}

// mayLog limits a kind of log line, whose last time it updates.
func (a *asker) mayLog(last *time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Since(*last) <= logEvery {
		return false
	}
	*last = time.Now()
	return true
}

// work asks one question after the other, until none is left.
func (a *asker) work(ctx context.Context, first *openQuestion) {
	for x := first; x != nil; x = a.next() {
		latest, err := a.get(ctx, x.question)
		v := latest.verdict(a.remember(x.key, x.question, latest))
		a.mu.Lock()
		a.close(x)
		a.line.forgetPlace(x.key)
		a.mu.Unlock()
		log := err != nil && a.mayLog(&a.lastLogged.failure)
		if log && latest.mistake != nil {
			a.log.Error("access.ask sent a malformed header, so clients were denied", "url", serverOf(a.url.String()), "error", err)
		} else if log {
			a.log.Error("access.ask gave no usable answer, so clients were told to come back later", "url", serverOf(a.url.String()), "error", err)
		}
		for w := range x.waiters { // nobody joins or leaves a closed question
			w.answer(v)
		}
	}
}

// next returns a worker's next question; nil = the worker ends.
func (a *asker) next() *openQuestion {
	a.mu.Lock()
	defer a.mu.Unlock()
	x := a.line.next()
	if x == nil {
		a.workers--
	}
	return x
}

// get asks the application. If there is no usable answer, the reply is Later, and the error says why.
func (a *asker) get(ctx context.Context, q *question) (*reply, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	latest := &reply{answer: Later}
	status, header, err := a.request(ctx, q)
	age := maxAge(header)
	if err == nil {
		if latest.answer = answerOf(status); latest.answer == Later {
			err = fmt.Errorf("it answered %d %s", status, http.StatusText(status))
		}
	}
	if latest.answer == Allowed {
		subject := header.Get("Freshet-Subject")
		latest.subject = strings.Clone(subject[:min(len(subject), mostSubject)])
		if latest.keys, err = askedKeys(header); err != nil {
			err = fmt.Errorf("the application's Freshet-Keys grants nothing: %w", err)
			latest.answer, latest.mistake = Forbidden, err
		}
	}
	latest.at = time.Now()
	switch latest.answer {
	case Later:
		age = keepSilence
	case Allowed:
		latest.allowed = latest.at
	}
	latest.until = latest.at.Add(age)
	return latest, err
}

func (a *asker) request(ctx context.Context, q *question) (status int, header http.Header, err error) {
	target := *a.url
	query := target.Query()
	query.Set("topic", q.topic)
	query.Set("action", string(Read))
	target.RawQuery = query.Encode()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target.String(), nil)
	if err != nil {
		return 0, nil, err
	}
	req.Header.Set("Freshet-Limits", "keys")
	if q.cookie != "" {
		req.Header.Set("Cookie", q.cookie)
	}
	if q.authorization != "" {
		req.Header.Set("Authorization", q.authorization)
	}
	res, err := a.client.Do(req)
	if err != nil {
		return 0, nil, withoutURL(err)
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(res.Body, 4<<10)) // also so that the connection can be used again
	a.warnOfResponse(res, body)
	return res.StatusCode, res.Header, nil
}

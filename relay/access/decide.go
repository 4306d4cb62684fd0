package access

import (
	"context"
	"net/netip"
	"time"

	"freshet/ringbuf"
)

// Action is what a client wants to do with a topic.
type Action string

const (
	Read    Action = "read"
	Publish Action = "publish" // events, or end the topic
	Watch   Action = "watch"   // see the number of subscribers of the topics to which the client may publish
)

// A Request asks whether a client may do something.
type Request struct {
	Action Action
	Topic  string // its canonical name; "" for Watch
	Credentials
	Client netip.Addr // its share of the limits counts

	// Batch asks to Publish without a Topic. If that is allowed, Verdict.Shows tells to which topics.
	Batch bool

	// Context must end when the client no longer waits. The application gets the questions of Requests with
	// the same one together. Those that await their turn when it ends are not asked, and their verdict is Later.
	// nil = the question stands alone, and is always asked.
	Context context.Context
}

// Answer is the answer to a client.
type Answer uint8

const (
	NotLoggedIn Answer = iota // 401: other credentials may help
	Allowed
	Forbidden // 403: the client is known, and may not
	Later     // the relay cannot decide now
)

// A Verdict is the decision about a Request.
type Verdict struct {
	Answer Answer
	Reason Reason // why it is not Allowed, for metrics
	Detail string // Reason as a sentence for the client

	Setting string // the setting that an operator may have to change; "" = none
	Subject string // of a refused token whose signature is valid, for logs; "" = none

	// If Allowed.
	Grant     *Grant            // ends the permission; nil = it does not end
	Keys      []*ringbuf.KeySet // for Read: only events with a key of one of these sets; nil = all events
	Publisher string            // owner of the client's idempotency keys: the same at every relay, and for all tokens of a subject; "" = none

	topics patterns // for Watch and Request.Batch
	open   bool     // no token has decided, so the application can be asked
}

// Shows reports whether a client that may Watch sees the subscribers of a topic.
func (v *Verdict) Shows(topic string) bool { return v.topics.match(topic) }

func no(a Answer, why Reason, detail string) Verdict {
	return Verdict{Answer: a, Reason: why, Detail: detail}
}

// Decide returns the verdict. If ask is not nil, the relay must first ask a key server or the application. Then call
// ask. It calls answer once with the verdict, perhaps before ask returns. Neither Decide nor ask blocks, and answer
// must not block either. The caller must limit how many clients wait for an answer.
func (a *Authorizer) Decide(r Request) (v Verdict, ask func(answer func(Verdict))) {
	rs := a.rules.Load()
	fetches := rs.keys.fetchCount()
	v = rs.judge(&r)
	lacksKey := v.Reason == unknownKey || v.Reason == noKeys
	if lacksKey && rs.keys.mayFetch() {
		return v, rs.fetchKeysFor(r) // the key may be new
	}
	if lacksKey && rs.keys.fetchCount() != fetches { // the key may have just arrived
		v = rs.judge(&r)
	}
	return rs.conclude(&r, v)
}

// fetchKeysFor returns a function that fetches the keys and decides again. It takes a copy,
// so that only requests that wait are moved to the heap.
func (rs *rules) fetchKeysFor(r Request) func(answer func(Verdict)) {
	return func(answer func(Verdict)) {
		again := func() {
			v, ask := rs.conclude(&r, rs.judge(&r))
			if ask != nil {
				ask(answer)
			} else {
				answer(v)
			}
		}
		if !rs.keys.fetch(again) {
			again()
		}
	}
}

// conclude asks the application if no token has decided.
func (rs *rules) conclude(r *Request, v Verdict) (Verdict, func(func(Verdict))) {
	if v.open && rs.asker != nil {
		key := fingerprintOf(rs.config.Ask, r.Topic, r.cookie, r.authorization)
		g, o := rs.remembered(key)
		if g == nil {
			waiting, ofToken := *r, v
			return v, func(answer func(Verdict)) { rs.ask(key, &waiting, ofToken, answer) }
		}
		v = combine(v, o.verdict(g))
	}
	rs.metrics.decision(r.Action, v.Reason).Inc()
	return v, nil
}

// judge decides without asking anybody.
func (rs *rules) judge(r *Request) Verdict {
	switch r.Action {
	case Publish:
		if r.Batch {
			return rs.judgeBatch(r)
		}
		return rs.judgePublisher(r)
	case Watch:
		return rs.judgeWatcher(r)
	}
	if !rs.restricted || rs.public.match(r.Topic) {
		return Verdict{Answer: Allowed}
	}
	v := no(NotLoggedIn, noToken, "reading this topic needs a login")
	if r.unread {
		v.Detail += "; a token in the query counts only where access.query is on"
	}
	v.open = true
	if rs.tokens == nil {
		return v
	}
	for token := range r.tokens() {
		g, refused := r.known.login(rs, token)
		switch {
		case refused == nil:
			return rs.judgeReader(g, r.Topic)
		case !refused.open:
			return *refused
		case v.Answer != Later: // otherwise an earlier token may yet prove valid
			v = *refused
		}
	}
	return v
}

func (rs *rules) judgePublisher(r *Request) Verdict {
	token := r.bearer
	switch g, allowed := rs.publisherOf(token, r.Topic); {
	case rs.tokens == nil && len(rs.publishers) == 0:
		v := no(Forbidden, noToken, `publishing needs a token, and this relay has none: set publish.tokens, or start it with "freshet run -dev" to try it out on one machine`)
		v.Setting = "publish.tokens"
		return v
	case token == "":
		return no(NotLoggedIn, noToken, "publishing needs a bearer token")
	case g != nil && rs.revoked.has(g.login):
		return tokenRevoked
	case allowed:
		return Verdict{Answer: Allowed, Grant: g, Publisher: g.login.publisher}
	case g != nil:
		return no(Forbidden, wrongTopic, "the token may not publish to this topic")
	case rs.tokens == nil:
		return no(NotLoggedIn, signature, "the bearer token is not one of publish.tokens")
	}
	g, refused := rs.login(token)
	switch {
	case refused != nil:
		v := *refused
		v.open = false
		return v
	case !g.login.publish.match(r.Topic):
		return *no(Forbidden, wrongTopic, "the token may not publish to this topic; its claim "+rs.config.claimName()+".publish says what it may").about(g)
	}
	return Verdict{Answer: Allowed, Grant: g, Publisher: g.login.publisher}
}

func (rs *rules) judgeWatcher(r *Request) Verdict {
	v := rs.judgePublisher(r) // the topic has no name, so this only checks whether the token is valid
	if v.Answer != Allowed && v.Reason != wrongTopic {
		if v.Detail = "only publishers see who subscribes: " + v.Detail; r.bearer == "" && v.Answer == NotLoggedIn {
			v.Detail = "only publishers see who subscribes: send a bearer token that may publish"
		}
		return v
	}
	g, topics := rs.publishable(r.bearer)
	if len(topics) == 0 {
		return no(Forbidden, wrongTopic, "the token may publish to no topic, so there is nothing to see; its claim "+rs.config.claimName()+".publish says where it may")
	}
	return Verdict{Answer: Allowed, Grant: g, topics: topics}
}

// login returns the grant of a token, or why the token is invalid.
func (rs *rules) login(token string) (*Grant, *Verdict) {
	key := fingerprintOf(token)
	g := rs.cache.find(key)
	if g != nil && g.login.signer.gone.Load() != 0 {
		rs.cache.forget(g)
		g = nil
	}
	if g == nil {
		l, refused := rs.tokens.read(token)
		if refused != nil {
			return nil, refused
		}
		size := len(token) + len(l.grants)*keyGrantBytes
		for _, pattern := range rs.config.Read {
			size += len(pattern)
		}
		g = rs.cache.add(&Grant{authorizer: rs.Authorizer, key: key, size: size, login: l, subject: l.name})
	}
	switch {
	case rs.revoked.has(g.login):
		return nil, tokenRevoked.about(g)
	case !time.Now().Before(g.login.expires):
		return nil, tokenExpired.about(g)
	}
	return g, nil
}

// about returns a copy of a refusal that names the subject of the refused grant.
func (v Verdict) about(g *Grant) *Verdict {
	v.Subject = g.subject
	return &v
}

var (
	tokenExpired = no(NotLoggedIn, expired, "the token has expired")
	tokenRevoked = no(Forbidden, revoked, "the token was revoked")
)

package access

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"freshet/ringbuf"
)

const (
	// For open streams.
	askAgain    = 5 * time.Minute  // how often the relay asks the application about them
	askRetry    = 30 * time.Second // the same, if it did not answer
	answerDelay = 5 * time.Second  // how long after the question they look for the answer
	trustAnswer = 15 * time.Minute // how long they continue after its last permission

	// For new requests.
	keepAnswer  = 10 * time.Second // how long an answer is used if the application does not say
	keepAnswers = 24 * time.Hour   // the longest time, whatever the application says
	keepSilence = time.Second      // how long the relay does not ask again if the application did not answer
)

// A question asks the application whether a client may read a topic.
type question struct {
	topic, cookie, authorization string
	url                          string // Config.Ask
}

// A reply is the application's answer to a question.
type reply struct {
	answer  Answer
	at      time.Time
	until   time.Time // used for equal questions until then
	allowed time.Time // when it was last Allowed; zero = never

	keys     *ringbuf.KeySet // Freshet-Keys; nil = no limit
	subject  string          // Freshet-Subject
	mistake  error           // in Freshet-Keys, which makes the answer Forbidden
	replaced bool            // see Grant.Replaced
}

// remembered returns the reply to an equal question, if it is still valid.
func (a *Authorizer) remembered(key fingerprint) (*Grant, *reply) {
	if g := a.cache.find(key); g != nil {
		if latest := g.reply.Load(); time.Now().Before(latest.until) {
			return g, latest
		}
	}
	return nil, nil
}

// ask asks the application, and calls answer with the verdict. ofToken is the one without the application.
func (rs *rules) ask(key fingerprint, r *Request, ofToken Verdict, answer func(Verdict)) {
	tell := func(asked Verdict) {
		v := combine(ofToken, asked)
		rs.metrics.decision(Read, v.Reason).Inc()
		answer(v)
	}
	// Clones, so that the question does not keep the whole request in memory.
	q := &question{r.Topic, strings.Clone(r.cookie), strings.Clone(r.authorization), rs.config.Ask}
	rs.asker.ask(key, q, r, tell)
}

// combine returns the application's verdict, unless that does not know a client whose token may yet prove valid.
func combine(ofToken, asked Verdict) Verdict {
	if ofToken.Answer == Later && asked.Answer == NotLoggedIn {
		return ofToken
	}
	return asked
}

// remember remembers a reply.
func (a *Authorizer) remember(key fingerprint, q *question, latest *reply) *Grant {
	allowed := latest.answer == Allowed
	known := a.cache.find(key)
	if known != nil && (!allowed || known.question != nil && known.keys.Equal(latest.keys)) {
		if latest.keys, latest.subject = known.keys, known.subject; !allowed { // one copy of each
			latest.allowed = known.reply.Load().allowed
		}
		known.reply.Store(latest)
		return known
	}
	g := &Grant{authorizer: a, key: key}
	if allowed { // otherwise no stream gets the grant, and nobody repeats the question
		g.question, g.size = q, len(q.topic)+len(q.cookie)+len(q.authorization)+len(latest.subject)
		if g.keys, g.subject = latest.keys, latest.subject; g.keys != nil {
			g.size += keyGrantBytes + g.keys.Bytes() + 2*g.keys.Len()
		}
		if known != nil {
			if a.cache.forget(known); known.question != nil {
				known.replace()
			}
		}
	}
	g.reply.Store(latest)
	return a.cache.add(g)
}

func (latest *reply) verdict(g *Grant) Verdict {
	switch latest.answer {
	case Allowed:
		if latest.keys != nil {
			return Verdict{Answer: Allowed, Grant: g, Keys: []*ringbuf.KeySet{latest.keys}}
		}
		return Verdict{Answer: Allowed, Grant: g}
	case Forbidden:
		if latest.mistake != nil {
			return no(Forbidden, askedForbidden, latest.mistake.Error())
		}
		return no(Forbidden, askedForbidden, "the application does not let this client read the topic")
	case NotLoggedIn:
		return no(NotLoggedIn, askedUnknown, "the application does not know this client; it has to log in")
	}
	return no(Later, askedSilence, "the application did not say whether this client may read the topic")
}

// reconsider is Ends for a grant that is the application's answer. From time to time it asks the application again.
func (g *Grant) reconsider(now time.Time) (ends, again time.Time) {
	latest, rs := g.reply.Load(), g.authorizer.rules.Load()
	if rs.config.Ask != g.question.url { // whoever answered has no say any more
		return latest.at, time.Time{}
	}
	due := latest.at.Add(askAgain - askAgain/10*time.Duration(g.key[0])/256) // spread, so that the relay does not ask all at once
	switch latest.answer {
	case Forbidden, NotLoggedIn:
		return latest.at, time.Time{}
	case Later:
		due = latest.at.Add(askRetry)
	}
	if !now.Before(due) {
		rs.asker.recheck(g.key, g.question)
		due = now.Add(answerDelay)
	}
	return latest.allowed.Add(trustAnswer), due
}

// answerOf returns the Answer that a status stands for. A redirect leads to a login page.
func answerOf(status int) Answer {
	switch {
	case status >= 200 && status < 300:
		return Allowed
	case status == http.StatusForbidden:
		return Forbidden
	case status == http.StatusUnauthorized, status >= 300 && status < 400:
		return NotLoggedIn
	}
	return Later
}

// maxAge returns how long an answer may be used (RFC 9111, section 5.2.2).
func maxAge(h http.Header) time.Duration {
	age := keepAnswer
	for directive := range strings.SplitSeq(strings.Join(h["Cache-Control"], ","), ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(directive), "=")
		switch strings.ToLower(name) {
		case "no-store", "no-cache":
			return 0
		case "max-age":
			if n, err := strconv.ParseUint(strings.Trim(value, `"`), 10, 31); err == nil {
				age = min(time.Duration(n)*time.Second, keepAnswers)
			}
		}
	}
	return age
}

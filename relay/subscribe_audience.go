package relay

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"time"

	"freshet/origin/sse"
	"freshet/relay/access"
	"freshet/relay/audience"
	"freshet/relay/clients"
	"freshet/relay/push"
	"freshet/relay/topic"
	"freshet/ringbuf"
)

// audienceTopic has no log. Its events are computed, and say how many subscribers the other topics have.
const audienceTopic = sse.ReservedTopics + "audience"

// Audience answers another relay that asks how many subscribers the topics have here; see audience.Others.
func (r *Relay) Audience(next string) audience.Answer { return r.audience.Answer(next) }

// SubscribersOf returns how many subscribers a topic has here.
func (r *Relay) SubscribersOf(topic string) int { return r.topics.Subscribers(topic) }

func (r *Relay) newAudience() *audience.Audience {
	r.audienceFanout = r.blocking.NewFanout(0)
	return audience.New(audience.Config{
		Topics:  r.topics.EachAudience,
		Others:  r.config.Others,
		Most:    r.config.Limits.Topics,
		Skipped: func(int) { r.metrics.hits.add(limitTopics) },
		Wake:    r.audienceFanout.Wake,
	})
}

// checkReserved returns a Problem if one of the names is reserved, and cannot be read in this way.
func checkReserved(names []string, req *topic.Request, f *format) *Problem {
	for _, name := range names {
		var p *Problem
		switch {
		case !strings.HasPrefix(name, sse.ReservedTopics):
			continue
		case name != audienceTopic:
			p = badField("topic", "names that begin with %q are the relay's own, and of these only %s can be read", sse.ReservedTopics, audienceTopic)
		case len(names) > 1:
			p = badField("topic", "%s needs a stream of its own", audienceTopic)
		case req.Keys != nil:
			return badField("keys", "the events of %s have no keys", audienceTopic)
		case f.page != nil:
			return badField("format", "%s is only available as a stream", audienceTopic)
		case req.Every > 0:
			return badField("every", "%s has no pace: it changes once a second at most", audienceTopic)
		default:
			continue
		}
		if len(names) > 1 {
			p.Topic = clip(name)
		}
		return p
	}
	return nil
}

// watch answers a subscriber of audienceTopic. The stream stays in its handler's goroutine: to search 100,000 topics
// for those that a reader may see takes too long for an event loop. So it counts as a publish request, since the number
// of these is limited.
func (r *Relay) watch(a *arrival, query url.Values) *refusal {
	part := &a.wanted.Parts[0]
	a.format.Gzip = false
	byKey, problem := parseByKey(query)
	if problem != nil {
		return rejected(problem)
	}
	v, problem := r.mayPublish(a.request, query, access.Watch, "")
	switch {
	case problem != nil && r.config.Dev:
		return rejected(problem)
	case problem != nil:
		return a.accessRefusal(part, &v)
	case byKey != "" && v.Answer == access.Allowed && !v.Shows(byKey):
		return rejected(newProblem(http.StatusForbidden, "by_key needs a token that may publish to %s", clip(byKey)))
	case a.request.Method == http.MethodHead:
		return &refusal{kind: refusalHead}
	}
	if refusal := a.count(); refusal != nil {
		return refusal
	}
	if !r.admission.publish() {
		r.admission.left(a.holder)
		return deferred(r.tooManyPublishes())
	}
	defer r.admission.published()
	s := &watcher{relay: r, holder: a.holder, verdict: v, quiet: part.From.Quiet, id: ringbuf.Position{Epoch: uint64(time.Now().UnixNano())}}
	if err := s.open(byKey); err != nil {
		r.admission.left(a.holder)
		return deferred(newProblem(http.StatusServiceUnavailable, "%v", err))
	}
	var body push.Body = s
	if u := a.upgrade; u != nil {
		s.encoder, body = u.session.Encoder(), u.accept(a.w.Header(), s)
	} else {
		s.encoder = a.format.Encoder()
		a.format.streamHeaders(a.w.Header())
	}
	open := topic.Item{Kind: topic.ItemOpen, Retry: r.retry()}
	if !s.quiet {
		open.Type = sse.TypeOpen
	}
	s.encode(open)
	defer context.AfterFunc(r.untilDrain, r.audienceFanout.Wake)()
	r.metrics.joined(joinedLive)
	if err := r.blocking.Take(a.w, a.request, body, r.audienceFanout); err != nil {
		body.Close(err)
	}
	return nil
}

// A watcher is the push.Body of a subscriber of audienceTopic.
type watcher struct {
	relay   *Relay
	holder  *clients.Holder
	encoder topic.Encoder
	reader  countReader
	byKey   string         // the topic whose keys it reports; "" = it reports topics
	verdict access.Verdict // with Config.Dev it is not Allowed, and the client sees all topics
	quiet   bool           // the client gets no control events
	id      ringbuf.Position
	text    []byte // is sent next
	noticed bool   // the client knows that its login ends soon
	over    bool   // the stream ends after text
}

// A countReader is an audience.Reader of topics or of keys.
type countReader interface {
	Next(take func(name string, subscribers int) (more bool)) bool
	Close()
}

func (s *watcher) open(byKey string) (err error) {
	r := s.relay
	s.byKey = byKey
	if byKey != "" {
		s.reader, err = r.readKeysOf(byKey)
		return err
	}
	s.reader = r.audience.Read(func(work func(context.Context)) { r.background.Go(func() { work(r.untilStop) }) })
	return nil
}

// Start implements push.Body, as the methods below do.
func (*watcher) Start(int) {}

func (s *watcher) Next(max int) (p []byte, end bool) {
	if len(s.text) == 0 && !s.over {
		s.fill(time.Now())
	}
	n := min(max, len(s.text))
	p, s.text = s.text[:n], s.text[n:]
	return p, s.over && len(s.text) == 0
}

// fill makes the next text.
func (s *watcher) fill(now time.Time) {
	s.text = s.text[:0]
	ends := now.Add(time.Hour)
	if g := s.verdict.Grant; g != nil {
		ends, _ = g.Ends(now)
	}
	if s.relay.draining() {
		s.end(topic.EndingDrain)
		return
	}
	if !now.Before(ends) {
		s.end(topic.EndingLogin)
		return
	}
	if left := ends.Sub(now); left > topic.AuthNotice {
		s.noticed = false
	} else if !s.noticed && !s.quiet {
		s.noticed = true
		s.encode(topic.ExpiryNotice(left))
	}
	const most = 32 << 10 // bytes at once
	if !s.reader.Next(func(name string, subscribers int) bool {
		switch {
		case s.byKey != "":
			s.append(audienceEvent{s.byKey, name, subscribers})
		case s.verdict.Answer != access.Allowed || s.verdict.Shows(name):
			s.append(audienceEvent{Topic: name, Subscribers: subscribers})
		}
		return len(s.text) < most
	}) {
		s.end(topic.EndingRebalance) // the client comes back, and gets the list again
	}
}

// append appends an event about a topic or a key.
func (s *watcher) append(e audienceEvent) {
	s.id.Seq++
	data, _ := json.Marshal(e)                       // strings and a number cannot fail
	body, _ := sse.Event{Data: data}.AppendBody(nil) // nor can data alone
	s.encode(topic.Item{Kind: topic.ItemEvent, Topic: audienceTopic, Event: ringbuf.Event{Body: body}})
}

func (s *watcher) encode(it topic.Item) {
	it.ID = []byte(s.id.String())
	s.text = s.encoder.Append(s.text, &it)
}

// audienceEvent is the data of an event of audienceTopic.
type audienceEvent struct {
	Topic       string `json:"topic"`
	Key         string `json:"key,omitempty"`
	Subscribers int    `json:"subscribers"`
}

func (s *watcher) end(why topic.Ending) {
	s.over = true
	s.encode(topic.Item{Kind: topic.ItemClose, Ending: why, Retry: s.relay.retry()})
}

func (s *watcher) Heartbeat(int) []byte { return s.encoder.Heartbeat() }

func (s *watcher) InItem() bool { return len(s.text) > 0 }

func (s *watcher) Close(error) {
	s.reader.Close()
	s.relay.admission.left(s.holder)
}

package relay

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"freshet/origin/sse"
	"freshet/relay/access"
	"freshet/relay/clients"
	"freshet/relay/internal/replication"
	"freshet/relay/internal/websocket"
	"freshet/relay/push"
	"freshet/relay/topic"
)

// NeedsLogin reports whether anonymous clients may not read a topic.
func (r *Relay) NeedsLogin(topic string) bool { return r.access.NeedsLogin(topic) }

// readOnly is the verdict on every publisher at a mirror.
var readOnly = access.Verdict{
	Answer: access.Forbidden, Setting: "mirror.of",
	Detail: "this relay is a read-only mirror; publishers must use a relay of the cluster",
}

func (r *Relay) isReadOnly() bool { return r.logs.readOnly != nil && r.logs.readOnly.ReadOnly() }

func isFromMirror(query url.Values) bool {
	return strings.HasPrefix(query.Get("format"), replication.FormatPrefix)
}

// parseMirror is parseSubscription for the request of a mirror.
func parseMirror(req *http.Request, query url.Values, names []string) (wanted topic.Request, f format, problem *Problem) {
	switch version := query.Get("format"); {
	case version != replication.Format:
		problem = badField("format", "format is %q; this relay supports %s", clip(version), replication.Format)
	case len(names) > 1 || query.Has("keys") || query.Has("every") || req.Method != http.MethodGet || websocket.Requested(req):
		problem = badField("format", "%s needs a plain GET of one topic, without keys and every", version)
	case strings.HasPrefix(names[0], sse.ReservedTopics) && names[0] != replication.ControlTopic:
		problem = badField("topic", "%s cannot be mirrored", clip(names[0]))
	}
	from := topic.Start{From: topic.FromOldest}
	if id := req.Header.Get("Last-Event-ID"); sse.UsableID(id) {
		from = topic.Start{After: strings.Clone(id)}
	}
	wanted = topic.Request{Parts: []topic.Part{{Topic: names[0], From: from}}, Mirror: true}
	wanted.Pulses = query.Get("pulse") == "true"
	wanted.StateFirst = req.Header.Get(replication.StateFirstHeader) == "1"
	deflates := req.Header.Get(replication.DeflateHeader) == "1"
	return wanted, format{route: query.Has("route"), backlog: backlogOf(req), deflates: deflates}, problem
}

// backlogOf returns the value of replication.BacklogHeader; 0 = there is none.
func backlogOf(req *http.Request) int {
	n, _ := strconv.ParseUint(req.Header.Get(replication.BacklogHeader), 10, 31) // too large = the largest
	return int(n)
}

func (a *arrival) mirrorHeaders() {
	h := a.w.Header()
	a.format.streamHeaders(h)
	h.Set("Content-Type", replication.ContentType)
	h.Set(replication.HeartbeatHeader, a.relay.config.Heartbeat.String())
	if a.subscription != nil && a.subscription.HasPulses() {
		h.Set(replication.PulseHeader, "true")
	}
}

// replicate returns the stream of a mirror, and sets its headers.
func (a *arrival) replicate() push.Body {
	a.mirrorHeaders()
	if !a.format.deflates {
		return a.subscription.ReplicateWithin(a.holder, a.format.backlog)
	}
	a.w.Header().Set(replication.DeflateHeader, "1")
	return a.subscription.ReplicateDeflated(a.holder, a.format.backlog)
}

// A mirrorBody has the engine choose the congestion control and the order of streams for a path between relays.
type mirrorBody struct {
	push.Wrapper
	relay        *Relay
	events       backlogReporter // nil = they never yield
	fetchesOlder bool            // see replication.OlderHeader
}

// A backlogReporter is a stream that says whether its next bytes may yield to live topics.
type backlogReporter interface{ IsBacklog() bool }

// IsBacklog is called between calls of Next.
func (b *mirrorBody) IsBacklog() bool {
	return b.fetchesOlder || b.events != nil && b.events.IsBacklog()
}

// SendsToRelay is called with the algorithm that the connection has.
func (b *mirrorBody) SendsToRelay(congestionControl string) {
	b.relay.metrics.mirrorStreams.WithLabelValues(congestionControl).Inc()
}

func (a *arrival) sendRoute() {
	a.mirrorHeaders()
	_, _ = a.w.Write(a.subscription.RouteFrame())
}

// mirrorControls is what the control streams of all mirrors share.
type mirrorControls struct {
	revocations atomic.Pointer[[]byte] // as a frame
	stale       atomic.Bool            // see SetRevocationsStale
	invitations atomic.Uint64          // see inviteReports
	verified    verifiedMirrors

	mu      sync.Mutex // guards fanouts, and orders the updates of revocations
	fanouts map[push.Engine]push.Fanout
}

var (
	noRevocations = replication.Append(nil, replication.KindRevocations, nil)
	invitation    = replication.Append(nil, replication.KindInvitation, nil)
)

// notifyMirrors sends the revocations to the mirrors that have a token.
func (r *Relay) notifyMirrors() {
	m := &r.mirrors
	m.mu.Lock()
	defer m.mu.Unlock()
	frame := replication.Append(nil, replication.KindRevocations, r.Revocations())
	m.revocations.Store(&frame)
	for _, f := range m.fanouts {
		f.Wake()
	}
}

// SetRevocationsStale says whether this relay is a mirror that is denied revocations. If so, it
// refuses the tokens of its own mirrors, which then stop admitting clients to private topics.
func (r *Relay) SetRevocationsStale(stale bool) {
	if r.mirrors.stale.Swap(stale) != stale {
		r.notifyMirrors()
	}
}

func (r *Relay) controlFanout(e push.Engine) push.Fanout {
	m := &r.mirrors
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.fanouts == nil {
		m.fanouts = map[push.Engine]push.Fanout{}
	}
	if m.fanouts[e] == nil {
		const hold = 100 * time.Millisecond // revocations come in bursts, and each frame has all
		m.fanouts[e] = e.NewFanout(hold)
		context.AfterFunc(r.untilDrain, m.fanouts[e].Wake)
	}
	return m.fanouts[e]
}

// beginControl responds to a request for replication.ControlTopic.
func (a *arrival) beginControl(credentials access.Credentials) {
	if refusal := a.count(); refusal != nil {
		a.refuse(refusal)
		return
	}
	r := a.relay
	v := r.access.Identify(credentials)
	if v.Grant != nil && r.mirrors.stale.Load() {
		v = access.Verdict{Answer: access.Later, Detail: "this mirror's own token was refused"}
	}
	s, fanout := &controlStream{relay: r, holder: a.holder}, r.controlFanout(a.engine)
	switch {
	case v.Answer != access.Allowed:
		s.rest = replication.Append(nil, replication.KindTokenRefused, []byte(v.Detail))
	case v.Grant == nil:
		if s.rest = noRevocations; a.request.Header.Get("Authorization") != "" {
			s.unverified = r.policy.Load()
		}
	default:
		if s.grant = v.Grant.Hold(); s.grant == nil {
			s.Close(nil)
			a.refuse(deferred(r.tooManyLogins()))
			return
		}
		client := clientOf(a.request.RemoteAddr)
		s.unlist = r.mirrors.verified.add(client)
		r.reserve.NoteRecurring(client)
		r.mirrors.revocations.CompareAndSwap(nil, &noRevocations)
		ends, _ := s.grant.Ends(time.Now())
		s.expiry = time.AfterFunc(time.Until(ends), fanout.Wake)
	}
	a.mirrorHeaders()
	a.take(s, fanout)
}

// A controlStream is the push.Body that tells a mirror that this relay is up, and what is revoked.
type controlStream struct {
	relay      *Relay
	holder     *clients.Holder
	grant      *access.Grant // nil = it gets no revocations
	expiry     *time.Timer   // wakes it when grant ends
	unlist     func()        // removes it from mirrorControls.verified, if it has a grant
	unverified *policy       // under which its token was not checked; after a reload it may be
	sent       *[]byte
	invited    uint64 // mirrorControls.invitations when it last looked
	rest       []byte
}

func (*controlStream) Start(int) {}

func (s *controlStream) Next(max int) (p []byte, end bool) {
	if s.relay.draining() || s.unverified != nil && s.unverified != s.relay.policy.Load() {
		return nil, true
	}
	if s.grant != nil && len(s.rest) == 0 {
		ends, _ := s.grant.Ends(time.Now())
		if !time.Now().Before(ends) || s.relay.mirrors.stale.Load() {
			return nil, true
		}
		s.expiry.Reset(time.Until(ends)) // it has fired early if the clock was set back
		if frame := s.relay.mirrors.revocations.Load(); frame != s.sent {
			s.sent, s.rest = frame, *frame
		}
	}
	if invitations := s.relay.mirrors.invitations.Load(); len(s.rest) == 0 && invitations != s.invited {
		s.invited = invitations
		if s.relay.wantedKeys.Counting() {
			s.rest = invitation
		}
	}
	n := min(max, len(s.rest))
	p, s.rest = s.rest[:n], s.rest[n:]
	return p, false
}

func (s *controlStream) Heartbeat(max int) []byte {
	if len(s.rest) > 0 || max < len(replication.Heartbeat) {
		return nil
	}
	if s.relay.wantedKeys.Counting() { // the mirror may have been refused, and may read a topic by now
		return invitation // as long as a heartbeat
	}
	return replication.Heartbeat
}

func (s *controlStream) Close(error) {
	if s.grant != nil {
		s.expiry.Stop()
		s.unlist()
		s.grant.Release()
	}
	s.relay.admission.left(s.holder)
}

package node

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"freshet/cluster/agree"
	"freshet/cmd/freshet/internal/trace"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

const traceNeedsToken = "a trace shows values of private topics, so the admin listener serves it only if listen.admin_token is set, " +
	"or under -dev if the topic and its sources are public"

// serveTrace responds with the trace of a key.
func (n *Node) serveTrace(w http.ResponseWriter, r *http.Request) {
	q, err := trace.ParseQuery(r.URL.RawQuery)
	if err != nil {
		writeProblem(w, http.StatusBadRequest, err.Error())
		return
	}
	if !n.relay.MayInspect(r, q.Topic) {
		writeProblem(w, http.StatusForbidden, traceNeedsToken)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), adminTimeout)
	defer cancel()
	result := trace.Follow(ctx, q, func(_ context.Context, q trace.Query) (map[string]trace.Findings, []string) {
		return n.askFindings(r.Context(), q) // a step that has begun is completed
	})
	isHidden := func(s trace.Step) bool { return !n.relay.MayInspect(r, s.Topic) }
	if slices.ContainsFunc(result.Steps, isHidden) { // a public view can have a private source
		writeProblem(w, http.StatusForbidden, traceNeedsToken)
		return
	}
	warning := ""
	if !slices.Contains(result.Missing, n.traceName()) {
		warning = n.clusterWarning()
	}
	switch {
	case !result.IsOfNothing():
		result.Cause = result.Cause.WithWarning(warning)
		writeJSON(w, http.StatusOK, result)
	case warning != "":
		writeProblem(w, http.StatusNotFound, "the topic "+q.Topic+" was not found, but "+warning)
	default:
		writeProblem(w, http.StatusNotFound, "no relay has the topic "+q.Topic+", and no feed or view writes to it; \"freshet topics\" lists the topics")
	}
}

// askFindings is a trace.Ask. All relays look at the same time, so that their ages compare.
func (n *Node) askFindings(ctx context.Context, q trace.Query) (map[string]trace.Findings, []string) {
	var own trace.Findings
	var err error
	var looking sync.WaitGroup
	looking.Go(func() { own, err = n.findings(ctx, q) })
	peers := n.member.PeerNames()
	all := traceQuestion.AskAll(ctx, n.member.Node, q)
	looking.Wait()
	if err == nil {
		all[n.traceName()] = own
	}
	missing := slices.DeleteFunc(append(peers, n.traceName()), func(name string) bool {
		_, responded := all[name]
		return responded
	})
	return all, missing
}

// traceName is what traces call this relay. A single one has the same name in GET /top.
func (n *Node) traceName() string {
	if n.member.Alone {
		return "relay"
	}
	return n.member.Name
}

// findings returns what this relay knows. It fails while the relay is starting, stopping or stuck.
func (n *Node) findings(ctx context.Context, q trace.Query) (found trace.Findings, _ error) {
	if n.mirror != nil {
		return n.mirrorFindings(q), nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	log, inspectErr := n.member.Inspect(ctx, sse.LogName(q.Topic))
	status, _, statusErr := n.member.Topic(ctx, sse.LogName(q.Topic))
	if err := cmp.Or(inspectErr, statusErr); err != nil {
		return found, err
	}
	if log.Ring != nil {
		found = n.readLog(q, log.Ring, !log.Ended.IsZero())
		found.Copy.IsOwner = status.Owner == n.member.Name
		found.IsFed = len(log.Feeds) > 0
		found.Pace = trace.PaceOf(trace.Seconds(status.Behind), status.Skipped)
	}
	found.IsEdge = n.member.Role == agree.Edge
	found.Feeds = n.feeds.Trace(q, n.traceName())
	found.Views = n.views.Trace(ctx, q, n.traceName())
	return found, nil
}

// mirrorFindings has only the mirror's copy: a mirror holds no credential for its upstream's admin listener.
func (n *Node) mirrorFindings(q trace.Query) trace.Findings {
	found := trace.Findings{Copy: &trace.Copy{}}
	// A name sorts before all others that begin with it.
	if topics := n.mirror.Topics(q.Topic, "", 1); len(topics) == 1 && topics[0].Name == q.Topic {
		found = n.readLog(q, topics[0].Ring, topics[0].Ended)
		found.Pace = trace.PaceOf(trace.SecondsOf(topics[0].Behind), topics[0].Skipped)
	}
	found.Copy.IsMirror = true
	return found
}

func (n *Node) readLog(q trace.Query, ring *ringbuf.Ring, ended bool) trace.Findings {
	topics := n.relay.Topics()
	rule := topics.Rules().For(q.Topic)
	log := trace.Log{Ring: ring, HasEnded: ended, KeyTTL: rule.KeyTTL, VersionFor: rule.VersionFor}
	log.IsDown, log.EventTimeout = topics.SourceOf(q.Topic)
	found := log.Read(q.Key)
	found.Copy.Relay = n.traceName()
	return found
}

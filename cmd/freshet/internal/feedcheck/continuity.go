package feedcheck

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"freshet/cmd/freshet/config"
	"freshet/origin"
)

const (
	adviseLonger     = "Check again while the origin is busy, or watch for longer with -for."
	adviseUnbuffered = "End any buffering, and check again."
	adviseNone       = "Set resume: none, so that viewers get a gap at each reconnect."

	adviseCursor = "Make the transform output {gap: true} when the origin cannot replay."
	factCursor   = "The transform keeps a cursor, which this check does not try."
)

func (e *examination) resumes() bool { return e.Feed.Resume != config.NoResume }

// hasNoIDs reports whether enough events have come to say so.
func (e *examination) hasNoIDs() bool {
	const enough = 2 // one may be a greeting
	return len(e.watch.ids()) == 0 && e.watch.live > 0 && len(e.watch.entries) >= enough
}

func (e *examination) judgeIDs() Finding {
	finding := func(v Verdict, fact, advice string) Finding { return Finding{"ids", v, fact, advice} }
	ids, events := e.watch.ids(), eventsOf(e.watch.entries)
	seen := fmt.Sprintf("%s in %v", plural(len(events), "event"), round(e.watch.lasted))
	stepsLeft, mayCount := origin.StepsUntilCounting(ids)
	switch {
	case e.HasCursor:
		return finding(OK, seen+". The transform's cursor takes the place of ids.", "")
	case e.hasNoIDs():
		return finding(Warning, seen+", none with an id. Viewers get a gap at each reconnect.",
			"To avoid that, make the origin give each event an id, and replay after Last-Event-ID.")
	case len(ids) == 0:
		return finding(Unknown, seen+", and no id so far.", adviseLonger)
	case mayCount && stepsLeft == 0:
		return finding(OK, fmt.Sprintf("%s. The ids count, from %s to %s.", seen, ids[0], ids[len(ids)-1]), "")
	}
	return finding(OK, fmt.Sprintf("%s, with ids such as %q.", seen, ids[len(ids)-1]), "")
}

// mayHoldBack reports whether the reaction to a probe may have been left in a buffer, or come too late.
func (e *examination) mayHoldBack(r *record) bool {
	if r.responses == 0 && !e.isBuffered() {
		return e.watch.latency < heldAfter && e.watch.responses == 1 // a long poll holds its header
	}
	return e.isBuffered() && len(r.entries) == 0
}

func (e *examination) judgeReplay() Finding {
	finding := func(v Verdict, fact, advice string) Finding { return Finding{"replay", v, fact, advice} }
	r := e.replay
	switch {
	case e.HasCursor:
		return finding(Unknown, factCursor, adviseCursor)
	case e.hasNoIDs():
		return finding(OK, "Without ids, the relay expects none.", "")
	case !e.resumes() && r != nil && r.isComplete() && e.objectsToUnknownID():
		return finding(Warning, "The origin replays, and reports an unknown id. Yet viewers get a gap at each reconnect.",
			"Remove resume: none.")
	case !e.resumes():
		return finding(OK, "With resume: none, viewers get a gap at each reconnect.", "")
	case r == nil:
		return finding(Unknown, "Too few events with ids came to ask for one again.", adviseLonger)
	case r.isComplete() && r.surplus > origin.RememberedEvents:
		return finding(Warning,
			fmt.Sprintf("The origin also repeats %d earlier events. Beyond %d, viewers get them again.", r.surplus, origin.RememberedEvents),
			"Make the origin replay only what follows Last-Event-ID.")
	case r.isComplete() && r.surplus > 0:
		return finding(OK, fmt.Sprintf("The origin replays, and also repeats %s, which the relay drops.", plural(r.surplus, "earlier event")), "")
	case r.isComplete():
		return finding(OK, fmt.Sprintf("The origin replayed the %s after %q.", plural(len(r.wanted), "event"), r.after), "")
	case r.hasObjected() && e.isBuffered():
		return finding(Unknown, "The newest id may have expired while it was held back.", adviseUnbuffered)
	case r.hasObjected():
		return finding(Warning, fmt.Sprintf("After the recent id %q, the origin %s. Viewers get a gap at each reconnect.", r.after, describe(r.record)),
			"Make the origin keep a history to replay. If it has none, set resume: none.")
	case r.err != nil:
		return finding(Unknown, fmt.Sprintf("After the recent id %q, the origin %s.", r.after, describe(r.record)),
			"If it always does, a feed cannot reconnect: set resume: none.")
	case e.mayHoldBack(r.record):
		return finding(Unknown, "The origin sent nothing in time.", adviseUnbuffered)
	case r.isTentative:
		return finding(Unknown, "Events came only at the start of the stream, and the origin did not replay those.", adviseLonger)
	}
	fact := fmt.Sprintf("The origin did not replay the %s after %q.", plural(len(r.wanted), "event"), r.after)
	if e.numbersEachConnection() {
		fact += " Each connection begins with the same id."
	}
	return finding(Loss, fact, adviseNone+" If the origin takes the id in a query parameter, set resume: NAME instead.")
}

func (e *examination) numbersEachConnection() bool {
	first, again := e.watch.ids(), e.replay.ids()
	return len(again) > 0 && again[0] == first[0]
}

// judgeOtherURLs has a finding for each further URL, if the first replays.
func (e *examination) judgeOtherURLs() (findings []Finding) {
	for url := range e.urls() {
		r := e.others[url]
		if r == nil || !e.resumes() {
			continue
		}
		f := Finding{Subject: fmt.Sprintf("url %d", url+1), Advice: "Give all URLs the same events and ids, or remove this one."}
		switch {
		case r.isComplete():
			f.Verdict, f.Fact, f.Advice = OK, fmt.Sprintf("It replays after an id of url %d.", e.url+1), ""
		case r.hasObjected():
			f.Verdict, f.Fact = Warning, fmt.Sprintf("After an id of url %d, it %s.", e.url+1, describe(r.record))
		case r.err != nil, e.mayHoldBack(r.record):
			f.Verdict, f.Fact, f.Advice = Unknown, fmt.Sprintf("It %s.", describe(r.record)), "Check again when it is up."
		default:
			f.Verdict, f.Fact = Loss, fmt.Sprintf("It does not replay after an id of url %d, and does not say so.", e.url+1)
		}
		findings = append(findings, f)
	}
	return findings
}

func (e *examination) judgeUnknownIDs() Finding {
	switch {
	case e.HasCursor:
		return Finding{"unknown id", Unknown, factCursor, adviseCursor}
	case e.hasNoIDs():
		return Finding{"unknown id", OK, "The relay sends no id.", ""}
	case len(e.unknown) == 0:
		return Finding{"unknown id", Unknown, "No id came from which to make one up.", adviseLonger}
	}
	var worst Finding
	bySeverity := []Verdict{OK, Unknown, Warning, Loss}
	for _, m := range e.unknown {
		verdict, consequence, advice := e.judgeMadeUp(m)
		if slices.Index(bySeverity, verdict) > slices.Index(bySeverity, worst.Verdict) {
			fact := fmt.Sprintf("After the made-up id %q, the origin %s. %s", m.id, describe(m.record), consequence)
			worst = Finding{"unknown id", verdict, fact, advice}
		}
	}
	return worst
}

func (e *examination) judgeMadeUp(m madeUp) (_ Verdict, consequence, advice string) {
	status := statusOf(m.err)
	isPassing := status == 0 || status == http.StatusTooManyRequests || e.fresh.responses == 0
	switch {
	case !e.resumes():
		return OK, "With resume: none, the relay sends no id.", ""
	case e.isStuckAfter(m):
		return Warning, "A feed with such an id stays down: it gives an id up only for a stream that stays open.", e.adviseReporting()
	case m.hasObjected():
		return OK, "Viewers get a gap.", ""
	case m.responses == 0 && status == http.StatusNoContent:
		return Loss, "That ends the topic for good.", e.adviseReporting()
	case m.responses == 0 && m.err != nil && isPassing:
		return Unknown, "", "Check again."
	case m.responses == 0 && m.err != nil, m.endedAtOnce():
		return Warning, "A feed with such an id stays down.", e.adviseReporting()
	case e.waitsFor(m):
		return e.judgeWaiting()
	case e.mayHoldBack(m.record):
		return Unknown, "", adviseUnbuffered
	}
	return e.judgeAcceptance(m)
}

// mayWaitFor reports whether the origin has sent nothing after an id beyond its newest.
func (e *examination) mayWaitFor(m madeUp) bool {
	return !m.isOld && m.err == nil && m.isSilent(m.record) && !e.isBuffered()
}

// waitsFor reports whether it has also had events meanwhile.
func (e *examination) waitsFor(m madeUp) bool {
	wasBusy := e.watch.live > 0 && m.lasted >= e.telltaleSilence()
	return e.mayWaitFor(m) && wasBusy && e.meanwhile != nil && e.hasNews(e.meanwhile)
}

// judgeWaiting is for an origin that sends nothing until its ids have passed the one in the request. So does a
// query of a database, whose ids outlast a restart. But only ids that count can be the index into a list.
func (e *examination) judgeWaiting() (_ Verdict, consequence, advice string) {
	const fact = "It sent no event, although it was busy. "
	const risk = "If its ids start again at a restart, events are lost without a gap until they pass the old ones."
	advice = "Make the origin send an event of type freshet.gap, and then live events, after an id beyond its newest. " +
		"If the ids come from a database and never start again, nothing is lost."
	if _, mayCount := origin.StepsUntilCounting(e.watch.ids()); mayCount || !e.replays() {
		return Loss, fact + risk, advice
	}
	return Warning, strings.TrimSpace(fact + risk + " " + e.reach), advice
}

// judgeAcceptance is for a made-up id that the origin has taken like any other.
func (e *examination) judgeAcceptance(m madeUp) (_ Verdict, consequence, advice string) {
	stepsLeft, mayCount := origin.StepsUntilCounting(e.watch.ids())
	isConfirmed, _ := m.reaction.Confirmation()
	seesSkips := mayCount && !isConfirmed
	otherObjected, replays := e.objectsToUnknownID(), e.replays()
	isReplayUnknown := e.replay == nil || e.replay.isTentative
	const risk = "Events that it cannot replay, after a long outage or its restart, are lost without a gap."
	const factNeedsReplay = "The relay sees a loss only if the origin replays."
	switch {
	case replays && mayCount && e.mayWaitFor(m):
		return Unknown, "It sent no event, but was too quiet to tell whether it waits for that id.", adviseLonger
	case otherObjected && !m.isOld:
		return OK, "It does report an expired id.", ""
	case replays && seesSkips && stepsLeft == 0:
		return OK, "The relay sees a loss when the ids skip or fall back, but only with the next event.",
			"Keep the ids counting through the origin's restarts, or make it send freshet.gap for an id that it lacks."
	case otherObjected:
		return Unknown, "It reports an id beyond its newest, so its history may still reach back that far.",
			"Check again once the origin has dropped old events."
	case mayCount && e.replay != nil && e.mayHoldBack(e.replay.record):
		return Unknown, factNeedsReplay, adviseUnbuffered
	case seesSkips && stepsLeft == 0 && isReplayUnknown:
		return Unknown, factNeedsReplay, adviseLonger
	case seesSkips && (replays || isReplayUnknown):
		return Unknown, fmt.Sprintf("The relay sees a loss only if the ids count, which takes %s to tell.", plural(stepsLeft, "more event")), adviseLonger
	case replays:
		return Warning, e.reach + " " + risk, "Keep its history through restarts, and for longer than any outage. " + e.adviseReporting()
	}
	return Loss, risk, e.adviseReporting()
}

// isLongPoll reports whether the origin ends its responses as soon as it has begun them.
func (e *examination) isLongPoll() bool { return e.watch.responses > 1 && !e.watch.stayedOpen }

func (e *examination) adviseReporting() string {
	how := "send an event of type freshet.gap, or respond 410,"
	if e.isLongPoll() {
		how = "send an event of type freshet.gap, and its newest id,"
	}
	advice := fmt.Sprintf("Make the origin %s when it cannot replay after an id.", how)
	if e.replays() { // resume: none would lose events at every reconnect
		return advice
	}
	return advice + " Otherwise set resume: none."
}

// isStuckAfter reports whether a feed would keep an id that the origin refuses.
func (e *examination) isStuckAfter(m madeUp) bool {
	isRefusal, isAmbiguous := m.reaction.Refusal()
	return isRefusal && isAmbiguous && e.isLongPoll()
}

func (e *examination) objectsToUnknownID() bool {
	return slices.ContainsFunc(e.unknown, func(m madeUp) bool { return m.hasObjected() && !e.isStuckAfter(m) })
}

// describe says what an origin did with an id.
func describe(r *record) string {
	switch status := statusOf(r.err); {
	case r.reaction.sentGap:
		return "sent freshet.gap"
	case r.resumedElsewhere():
		return "named another id in its response's Last-Event-ID"
	case r.endedAtOnce() && (r.reaction.HasRetry || r.reaction.Header.Get("Retry-After") != ""):
		return "ended its response at once, asking for a retry"
	case r.endedAtOnce():
		return "ended its response at once"
	case r.responses > 0:
		return "served a stream, and reported nothing"
	case status != 0:
		return fmt.Sprintf("responded %d", status)
	case r.err != nil:
		return fmt.Sprintf("failed (%v)", r.err)
	}
	return fmt.Sprintf("sent no response in %v", round(r.lasted))
}

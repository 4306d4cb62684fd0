package relay

import (
	"cmp"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"freshet/relay/internal/move"
	"freshet/relay/internal/websocket"
	"freshet/relay/topic"
	"freshet/ringbuf"
)

// A format says in which form a client wants its response.
type format struct {
	topic.SSEOptions                 // Gzip applies to a page, too
	page             *pageRequest    // nil = a stream
	segment          *segmentRequest // nil = the stream is not cut
	eventSource      bool            // its Accept names text/event-stream, as that of an EventSource does
	charset          bool            // Content-Type names the charset
	route            bool            // a mirror asks only where its id leads
	deflates         bool            // a mirror accepts replication.DeflateHeader
	backlog          int             // of a mirror, see replication.BacklogHeader; 0 = no limit
	lastID           string          // "" = none
}

// parseSubscription returns what a GET asks for. The results keep no part of the request in memory.
func (r *Relay) parseSubscription(req *http.Request, query url.Values) (wanted topic.Request, f format, problem *Problem) {
	names, problem := requestTopics(req, query)
	if problem != nil {
		return wanted, f, problem
	}
	if isFromMirror(query) {
		return parseMirror(req, query, names)
	}
	f.lastID = strings.Clone(lastEventID(req.Header, req.URL.RawQuery))
	var starts []topic.Start
	var problems [5]*Problem
	starts, problems[0] = parseStarts(f.lastID, query, len(names))
	wanted.Every, problems[1] = parseEvery(query)
	wanted.Keys, problems[2] = parseKeys(query, "keys")
	if wanted.Keys != nil {
		wanted.Added, problems[3] = parseKeys(query, "added")
	}
	if query.Get("format") == "json" && !websocket.Requested(req) {
		if f.page, problems[4] = parsePage(req.Header, query); wanted.Added != nil {
			problems[4] = badField("added", "added is for streams; with format=json, request from=state for those keys")
		}
	}
	if problem = cmp.Or(cmp.Or(problems[:]...), checkReserved(names, &wanted, &f)); problem != nil {
		return wanted, f, problem
	}
	wanted.Parts = make([]topic.Part, len(names))
	for i, name := range names {
		wanted.Parts[i] = topic.Part{Topic: name, From: starts[i]}
	}
	if query.Get("delta") == "true" && starts[0].Stateful && f.page == nil {
		wanted.Deltas = func(topic string) bool { return !r.isUncompressed(topic, false) } // their length leaks, too
	}
	if f.page == nil && !starts[0].Quiet {
		parsePulses(query, names, &wanted)
	}
	f.Gzip = f.page != nil || len(names) == 1 && wanted.Keys == nil && !starts[0].Quiet
	for _, name := range names {
		f.Gzip = f.Gzip && r.compresses(name, req.Header)
	}
	f.Bare = query.Get("control") == "bare"
	f.eventSource = f.page == nil && accepts(req.Header, "text/event-stream")
	f.charset = needsCharset(req.Header, query)
	problem = parseSegment(req, query, &wanted, &f)
	if f.page == nil && f.segment == nil && !starts[0].Quiet {
		wanted.CatchUp = query.Get("catch_up") == "state" && starts[0].Stateful
		wanted.Move = parseMove(req, query)
		f.Gzip = f.Gzip && !buffersGzip(req.Header) // not for a segment, which a cache serves to other clients
	}
	return wanted, f, problem
}

// parsePulses completes a request for pulses. Other values are ignored, as 0.4.0 ignored the parameters.
func parsePulses(query url.Values, names []string, wanted *topic.Request) {
	if query.Get("pulse") != "true" {
		return
	}
	wanted.Pulses, wanted.Log = true, strings.Clone(clip(query.Get("log")))
	for _, name := range names {
		if slices.Contains(query["partial"], name) || slices.Contains(query["partial"], "true") {
			wanted.Partial = append(wanted.Partial, name)
		}
	}
}

// parseMove returns how the stream ends when the relay drains.
func parseMove(req *http.Request, query url.Values) move.Manner {
	switch {
	case query.Get("move") != "true":
		return move.Never
	case req.ProtoMajor == 3: // see Relay.Yield
		return move.AtHandover
	}
	return move.InTurn
}

// needsCharset reports whether a stream's Content-Type should name UTF-8. Some clients compare the
// header exactly, so it does only on request, and for clients that would otherwise assume Latin-1.
func needsCharset(h http.Header, query url.Values) bool {
	namesUTF8 := func(s string) bool { return strings.Contains(strings.ToLower(s), "utf-8") }
	return strings.Contains(h.Get("User-Agent"), "python-requests") ||
		slices.ContainsFunc(h["Accept"], namesUTF8) || namesUTF8(h.Get("Accept-Charset")) || namesUTF8(query.Get("charset"))
}

// idParameters are the names under which polyfills and the clients of other hubs send the last id,
// in any case.
var idParameters = []string{"last_event_id", "lasteventid", "last-event-id", "evs_last_event_id"}

// lastEventID returns the last id that the client has seen; "" = none (WHATWG HTML, section 9.2.3).
// A client that reconnects repeats its URL, and adds the header or appends a parameter. So the header
// wins, and after it the last parameter.
func lastEventID(h http.Header, rawQuery string) string {
	var id string
	for parameter := range strings.SplitSeq(rawQuery, "&") {
		name, value, _ := strings.Cut(parameter, "=")
		if name, _ = url.QueryUnescape(name); value != "" && slices.Contains(idParameters, strings.ToLower(name)) {
			id, _ = url.QueryUnescape(value) // requestQuery reports an error
		}
	}
	return cmp.Or(h.Get("Last-Event-Id"), id) // the canonical form, or Get would allocate
}

// parseKeys returns the filter in a parameter; nil = the query does not have it.
func parseKeys(query url.Values, name string) (*ringbuf.KeySet, *Problem) {
	if !query.Has(name) {
		return nil, nil
	}
	return checkKeys(name, topic.ParseKeys, query[name])
}

// checkKeys parses the filter in a parameter or a message.
func checkKeys(name string, parse func([]string) (*ringbuf.KeySet, error), items []string) (*ringbuf.KeySet, *Problem) {
	keys, err := parse(items)
	if err == nil {
		return keys, nil
	}
	p := badField(name, "%s: %v", name, err)
	if err == topic.ErrTooManyKeys {
		p.Max = topic.MaxKeys
	}
	return nil, p
}

// parseStarts returns where the client asks to begin in each of so many topics.
func parseStarts(id string, query url.Values, topics int) ([]topic.Start, *Problem) {
	quiet := false
	switch control := query.Get("control"); control {
	case "", "on":
	case "off", "bare":
		quiet = true
	default:
		return nil, badField("control", "control is %q; it may be on, off or bare", clip(control))
	}
	starts := make([]topic.Start, topics)
	if topics > 1 {
		starts = topic.AfterAll(id, topics)
	} else if id != "" {
		starts[0] = topic.After(id)
	}
	for i := range starts {
		if starts[i] == (topic.Start{}) {
			first, problem := parseFrom(query.Get("from"))
			if problem != nil {
				return nil, problem
			}
			starts[i] = first
		}
		starts[i].Quiet, starts[i].Stateful = quiet, query.Get("from") == "state"
	}
	return starts, nil
}

// parseEvery returns the pace that the client asks for; 0 = every event at once.
func parseEvery(query url.Values) (time.Duration, *Problem) {
	s := query.Get("every")
	switch s {
	case "":
		return 0, nil
	case "100ms", "250ms", "500ms", "1s", "2s", "5s", "10s", "30s", "60s":
		every, _ := time.ParseDuration(s)
		return every, nil
	}
	return 0, badField("every", "every is %q; it may be 100ms, 250ms, 500ms, 1s, 2s, 5s, 10s, 30s or 60s", clip(s))
}

func parseFrom(s string) (topic.Start, *Problem) {
	switch s {
	case "", "live":
		return topic.Start{}, nil
	case "oldest":
		return topic.Start{From: topic.FromOldest}, nil
	case "start":
		return topic.Start{From: topic.FromStart}, nil
	case "state":
		return topic.Start{From: topic.FromState}, nil
	}
	if digits, ok := strings.CutPrefix(s, "-"); ok {
		// ParseUint accepts no second sign.
		n, err := strconv.ParseUint(digits, 10, 31)
		if err == nil {
			return topic.Start{From: topic.FromLast, Last: int(n)}, nil
		}
	}
	if t, ok := parseTime(s, time.Now()); ok {
		return topic.Start{From: topic.FromSince, Since: t}, nil
	}
	return topic.Start{}, badField("from", "from is %q; it may be live, oldest, start, state, -10 for the last ten, -5m for the last five minutes, a Unix time, or a time like 2026-11-21T15:00:00Z", clip(s))
}

// unixTime matches seconds with an optional fraction, or milli-, micro- or nanoseconds. Shorter
// numbers are more likely a mistaken count or id.
var unixTime = regexp.MustCompile(`^(?:(\d{9,10})(?:\.(\d{1,9}))?|(\d{10})((?:\d{3}){1,3}))$`)

// parseTime parses an age such as -5m or -2d, a Unix time, or an ISO 8601 time with a zone.
func parseTime(s string, now time.Time) (time.Time, bool) {
	if age, ok := strings.CutPrefix(s, "-"); ok {
		if days, ok := strings.CutSuffix(age, "d"); ok {
			n, err := strconv.ParseUint(days, 10, 16)
			return now.Add(-time.Duration(n) * 24 * time.Hour), err == nil
		}
		d, err := time.ParseDuration(s)
		return now.Add(d), err == nil
	}
	if m := unixTime.FindStringSubmatch(s); m != nil {
		seconds, _ := strconv.ParseInt(m[1]+m[3], 10, 64)
		nanoseconds, _ := strconv.ParseInt((m[2] + m[4] + "000000000")[:9], 10, 64)
		return time.Unix(seconds, nanoseconds), true
	}
	if date := len(time.DateOnly); len(s) > date && s[date] == ' ' {
		s = s[:date] + "T" + s[date+1:]
	}
	s = strings.ToUpper(strings.Replace(s, " ", "+", 1)) // a plus sign that was not escaped arrives as a space
	for _, clock := range []string{"15:04:05", "15:04"} {
		for _, zone := range []string{"Z07:00", "Z0700", "Z07"} {
			if t, err := time.Parse(time.DateOnly+"T"+clock+zone, s); err == nil {
				return t, true
			}
		}
	}
	return time.Time{}, false
}

// clip shortens a client's text for an answer.
func clip(s string) string {
	const most = 64
	if len(s) <= most {
		return s
	}
	return s[:most] + "..."
}

package relay

import (
	"cmp"
	"context"
	"encoding/hex"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"freshet/relay/internal/duplex"
	"freshet/relay/push"
	"freshet/relay/topic"
)

// A requestRecord is a log line about one request, written when its answer has ended. It is between the handler and the
// engine: it is the handler's ResponseWriter, and it wraps the Body of a stream. Requests that are not logged have
// none.
type requestRecord struct {
	http.ResponseWriter

	// static after construction
	log           *slog.Logger
	began         time.Time
	drawn         bool // belongs to the share of requests that are logged; others are logged only if they succeed
	connect       bool // the method is CONNECT, which opens a WebSocket without switching protocols
	onlyWithLogin bool // it is logged for Config.LogAuthenticated; cleared when a login admits it
	reportsUsage  bool // Config.LogAuthenticated applies

	later  atomic.Bool // the answer continues after the handler has returned
	finish sync.Once

	// owned by the goroutine that answers
	attrs    []slog.Attr
	status   int
	bytes    uint64
	usage    *topic.Usage // nil = it reads no topic
	hasLogin bool         // a login has admitted it
	problem  *Problem     // nil = it was not refused
	subject  string       // of the client's login, or of its refused token if a known key signed it
}

// record returns the record of a request; nil = it is not logged. The relay logs the share Config.LogRequests of all
// requests. It also logs each publish request that its sender traces, so that the trace can be followed here, unless
// the request is refused: anybody can cause that. With Config.LogAuthenticated every read gets a
// record, since access is not decided yet.
func (r *Relay) record(w http.ResponseWriter, req *http.Request) *requestRecord {
	policy := r.policy.Load()
	mayLogIn := policy.logAuthenticated && (req.Method == http.MethodGet || req.Method == http.MethodConnect)
	if policy.logRequests == 0 && !mayLogIn {
		return nil
	}
	drawn := rand.Float64() < policy.logRequests
	trace, span, sampled := parseTrace(req.Header.Get("Traceparent"))
	if !drawn && !mayLogIn && !(sampled && req.Method == http.MethodPost) {
		return nil
	}
	record := &requestRecord{ResponseWriter: w, log: r.config.Log, began: time.Now(), drawn: drawn, onlyWithLogin: mayLogIn && !drawn}
	record.reportsUsage = mayLogIn
	record.connect = req.Method == http.MethodConnect
	record.add(
		slog.String("client", r.config.Proxies.Client(req.RemoteAddr, req.Header)),
		slog.String("protocol", req.Proto),
		slog.String("method", clip(req.Method)),
		slog.String("path", strings.Clone(req.URL.Path)), // without the query, which may have a token
	)
	if topics := req.URL.Query()["topic"]; len(topics) > 0 {
		record.add(slog.String("topic", clip(strings.Join(topics, ","))))
	}
	if trace != "" {
		record.add(slog.String("trace_id", trace), slog.String("span_id", span))
	}
	return record
}

// parseTrace parses a traceparent header (https://www.w3.org/TR/trace-context/, section 3.2). trace is "" if it is
// invalid.
func parseTrace(header string) (trace, span string, sampled bool) {
	fields := strings.Split(header, "-")
	if len(fields) < 4 || len(fields[0]) != 2 || len(fields[1]) != 32 || len(fields[2]) != 16 || len(fields[3]) != 2 {
		return "", "", false
	}
	flags, err := hex.DecodeString(fields[3])
	if _, bad := hex.DecodeString(fields[1] + fields[2]); err != nil || bad != nil {
		return "", "", false
	}
	return strings.Clone(fields[1]), strings.Clone(fields[2]), flags[0]&1 != 0
}

// recordOf returns the record behind a ResponseWriter; nil = there is none. Its own methods can be called on nil.
func recordOf(w http.ResponseWriter) *requestRecord {
	record, _ := w.(*requestRecord)
	return record
}

func (q *requestRecord) add(attrs ...slog.Attr) {
	if q != nil {
		q.attrs = append(q.attrs, attrs...)
	}
}

// admitted notes who reads which topics, and has the response counted.
func (q *requestRecord) admitted(a *arrival) {
	if q == nil {
		return
	}
	q.identify(a)
	topics := make([]string, len(a.verdicts))
	for i := range a.verdicts {
		topics[i] = a.wanted.Parts[i].Topic
		if a.verdicts[i].Load().Grant != nil {
			q.onlyWithLogin = false
			q.hasLogin = true
		}
	}
	if q.onlyWithLogin {
		return
	}
	q.add(slog.Any("topics", topics))
	q.usage = new(topic.Usage)
	a.wanted.Usage = q.usage
}

// identify notes the subject of a subscriber's login, as far as access is decided.
func (q *requestRecord) identify(a *arrival) {
	if q == nil {
		return
	}
	for i := range a.verdicts {
		if v := a.verdicts[i].Load(); v != nil && v.Grant != nil {
			q.subject = cmp.Or(q.subject, v.Grant.Subject())
		}
	}
}

// refused notes why the request is refused; nil = it is not.
func (q *requestRecord) refused(p *Problem) {
	if q != nil && p != nil {
		q.problem = p
		q.subject = cmp.Or(p.subject, q.subject)
	}
}

// addRefusal adds the reason, and makes the refusal's status the logged one. An EventSource or a
// browser's WebSocket is told inside a successful response, whose status is kept as sent_status.
func (q *requestRecord) addRefusal() {
	q.add(slog.String("reason", q.problem.Detail))
	if q.problem.Topic != "" {
		q.add(slog.String("refused_topic", q.problem.Topic))
	}
	if q.status != q.problem.Status {
		q.add(slog.Int("sent_status", q.status))
		q.status = q.problem.Status
	}
}

func (q *requestRecord) addUsage() {
	keys := make([]string, len(q.usage.Keys))
	for i, set := range q.usage.Keys {
		if keys[i] = "*"; set != nil {
			keys[i] = set.String()
		}
	}
	if q.status == http.StatusNotModified {
		q.usage.Events = 0
	}
	if q.add(slog.Any("keys", keys), slog.Int("events", q.usage.Events)); q.usage.Truncated {
		q.add(slog.Bool("keys_truncated", true))
	}
}

// returned is called when the handler has returned.
func (q *requestRecord) returned() {
	if !q.later.Load() {
		q.over()
	}
}

// postponed is called when the answer comes after the handler has returned.
func (q *requestRecord) postponed() {
	if q != nil {
		q.later.Store(true)
	}
}

// over is called when the answer has ended.
func (q *requestRecord) over() {
	if q == nil {
		return
	}
	q.finish.Do(func() {
		if q.status == 0 {
			q.status = http.StatusOK
		}
		if q.onlyWithLogin || !q.drawn && q.status >= http.StatusBadRequest {
			return
		}
		if q.subject != "" {
			q.add(slog.String("subject", q.subject))
		}
		if q.usage != nil {
			q.addUsage()
		}
		if q.problem != nil {
			q.addRefusal()
		}
		q.add(slog.Int("status", q.status), slog.Uint64("bytes", q.bytes), slog.Duration("duration", time.Since(q.began)))
		q.writeLine()
	})
}

// writeLine logs the request. A usage report is for billing, so it is written at any level of the log.
func (q *requestRecord) writeLine() {
	ctx := context.Background()
	isUsage := q.reportsUsage && q.hasLogin
	if !isUsage && !q.log.Enabled(ctx, slog.LevelInfo) {
		return
	}
	line := slog.NewRecord(time.Now(), slog.LevelInfo, "request", 0)
	line.AddAttrs(q.attrs...)
	_ = q.log.Handler().Handle(ctx, line) // as slog.Logger does
}

// Unwrap is for http.ResponseController and the engines.
func (q *requestRecord) Unwrap() http.ResponseWriter { return q.ResponseWriter }

func (q *requestRecord) WriteHeader(status int) {
	if status >= 200 && q.status == 0 {
		q.status = status
	}
	q.ResponseWriter.WriteHeader(status)
}

func (q *requestRecord) Write(p []byte) (int, error) {
	n, err := q.ResponseWriter.Write(p)
	q.bytes += uint64(n)
	return n, err
}

// stream returns the body for an engine.
func (q *requestRecord) stream(b push.Body) push.Body {
	if q == nil || q.onlyWithLogin {
		return b
	}
	q.later.Store(true)
	if input, ok := b.(duplex.Body); ok {
		if !q.connect {
			q.status = http.StatusSwitchingProtocols
		}
		return &recordedDuplex{recordedBody{push.Wrapper{Body: b}, q}, input}
	}
	return &recordedBody{push.Wrapper{Body: b}, q}
}

// A recordedDuplex is a recordedBody that passes input through.
type recordedDuplex struct {
	recordedBody
	duplex.Body
}

// A recordedBody is the body of a stream that is logged when it has ended.
type recordedBody struct {
	push.Wrapper
	record *requestRecord
}

func (b *recordedBody) Next(most int) (p []byte, end bool) {
	p, end = b.Body.Next(most)
	b.record.bytes += uint64(len(p))
	return p, end
}

func (b *recordedBody) Close(cause error) {
	b.Body.Close(cause)
	why := "the relay ended the stream"
	if cause != nil {
		why = cause.Error()
	}
	b.record.add(slog.String("ended", why))
	b.record.over()
}

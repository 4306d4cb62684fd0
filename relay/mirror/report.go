package mirror

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"time"

	"freshet/relay/audience"
	"freshet/relay/internal/replication"
)

const (
	reportTimeout     = 3 * time.Second
	maxQuestionsBytes = 8 << 20
)

// inviteReport makes the mirror ask its upstream whose keys it counts.
func (m *Mirror) inviteReport() {
	select {
	case m.invited <- struct{}{}:
	default:
	}
}

// report sends the keys that viewers want to the upstream of the control stream. An upstream that
// refuses the request, as 0.3.0 does, has no questions.
func (m *Mirror) report(ctx context.Context, report audience.MirrorReport) (audience.MirrorQuestions, error) {
	l := m.link.Load()
	if l.err != nil {
		return nil, l.err
	}
	if l.searching {
		return nil, errSilent
	}
	token := m.token.Load().text
	if l.tokenRefused {
		token = ""
	}
	u := m.upstreams[l.upstream]
	questions, err := u.report(ctx, token, report)
	if err != nil && ctx.Err() == nil {
		m.warnOfReport(u, err)
	}
	status := statusOf(err)
	isFinal := status >= 400 && status < 500 && status != http.StatusRequestTimeout && status != http.StatusTooManyRequests
	if isFinal {
		return nil, nil
	}
	return questions, err
}

// warnOfReport logs at most once a minute. Only the goroutine of the reports calls it.
func (m *Mirror) warnOfReport(u *upstream, err error) {
	if time.Since(m.reportWarned) >= time.Minute {
		m.reportWarned = time.Now()
		m.config.Log.Warn("wanted keys not reported: this mirror's viewers may not count for demand", "url", u.url, "error", err)
	}
}

func (u *upstream) report(ctx context.Context, token string, report audience.MirrorReport) (questions audience.MirrorQuestions, err error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	body, err := json.Marshal(report)
	if err != nil {
		return nil, err
	}
	target := u.url + "/events/" + replication.ControlTopic + "?format=" + replication.Format
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("User-Agent", "freshet-mirror")
	req.Header.Set("Content-Type", "application/json")
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	transport := u.queries
	if u.noH2C.Load() {
		transport = u.http1
	}
	res, err := transport.RoundTrip(req.WithContext(watchConnection(ctx, transport)))
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	decoder := json.NewDecoder(io.LimitReader(res.Body, maxQuestionsBytes))
	if res.StatusCode != http.StatusOK {
		refusal := &statusError{status: res.StatusCode}
		_ = decoder.Decode(&refusal.problem) // a proxy sends none
		return nil, refusal
	}
	err = decoder.Decode(&questions)
	return questions, err
}

package origin

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"

	"freshet/origin/internal/outage"
)

// A batch stays well within the relay's limits, and within the 1 MiB that many proxies allow. Both
// count an item once for each of its topics.
const (
	batchEvents = 5000
	batchBytes  = 512 << 10
)

// maxBatchResponse is how many bytes are read of a response, which names every topic.
const maxBatchResponse = 64 << 20

// run sends batches until the queue is empty or the Batcher has stopped.
func (b *Batcher) run() {
	for {
		items, full := b.nextBatch()
		if len(items) == 0 {
			return
		}
		next := time.Now().Add(cmp.Or(b.Interval, 10*time.Millisecond))
		committed, err := b.deliver(items)
		if err != nil && b.ctx.Err() == nil {
			outage.Report(slog.Error, "freshet: a Batcher was refused, and has stopped", "error", err)
		}
		b.settle(len(items), committed, err)
		if !full {
			_ = sleep(b.ctx, time.Until(next)) // after Close, the next batch fails
		}
	}
}

func (b *Batcher) nextBatch() (items []queuedItem, full bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.sending = b.err == nil && len(b.queue.items) > 0; !b.sending {
		return nil, false
	}
	events, size := 0, 0
	for i, it := range b.queue.items {
		events, size = events+it.topics, size+it.topics*len(it.line)
		if i > 0 && (events > batchEvents || size > batchBytes || it.snapshot || b.queue.items[0].snapshot) {
			return slices.Clone(b.queue.items[:i]), true
		}
	}
	return slices.Clone(b.queue.items), false
}

// settle takes the first n items out of the queue.
func (b *Batcher) settle(n, committed int, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	q := &b.queue
	for _, it := range q.items[:n] {
		q.bytes -= cap(it.line)
	}
	q.items = slices.Delete(q.items, 0, n)
	q.settled += uint64(n)
	q.committed += uint64(committed)
	b.err, b.lastErr = err, nil
	close(b.changed)
	b.changed = make(chan struct{})
}

// deliver posts a batch until each item is committed or refused. An error stops the Batcher.
func (b *Batcher) deliver(items []queuedItem) (committed int, _ error) {
	key := rand.Text()
	for len(items) > 0 {
		var response batchResponse
		err := b.publisher.try(b.ctx, func(ctx context.Context, base string) error {
			response = batchResponse{}
			failure := b.post(ctx, base, key, items, &response)
			if failure == nil {
				return nil
			}
			return failure
		}, b.noteRetry)
		failure, failed := errors.AsType[*PublishError](err)
		switch {
		case !failed:
			return len(items), nil
		case !failure.final():
			return 0, err
		case items[0].snapshot && (response.Item > 0 || failure.kind == ErrTooLarge):
			b.report(items[0], failure)
			return 0, nil
		case len(response.Failed) > 0: // all others are committed
			return len(items) - b.reportFailed(items, &response), nil
		case len(items) == 1 && failure.kind == ErrTooLarge:
			response.Item = 1
		case response.Item < 1 || response.Item > len(items):
			return 0, err
		}
		// Nothing was committed. Go on without that item, and without others for a forbidden topic.
		named := items[response.Item-1].number
		items = slices.DeleteFunc(items, func(it queuedItem) bool {
			refused := it.number == named || failure.kind == ErrUnauthorized && it.topic == response.Topic
			if refused {
				b.report(it, response.error(response.Topic))
			}
			return refused
		})
	}
	return 0, nil
}

func (b *Batcher) noteRetry(failure *PublishError) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lastErr = failure
}

// reportFailed reports the items that failed during the commit, and returns their number.
func (b *Batcher) reportFailed(items []queuedItem, response *batchResponse) (n int) {
	last := 0
	for _, f := range response.Failed {
		if f.Item > last && f.Item <= len(items) {
			b.report(items[f.Item-1], (&problem{Status: f.Status}).error(f.Topic))
			last, n = f.Item, n+1
		}
	}
	return n
}

func (b *Batcher) report(it queuedItem, refusal *PublishError) {
	refusal.Number, refusal.Topic = it.number, cmp.Or(refusal.Topic, it.topic)
	if b.Refused != nil {
		b.Refused(refusal)
		return
	}
	if time.Since(b.loggedAt) >= time.Second {
		outage.Report(slog.Error, "freshet: an event was refused", "error", refusal.Error())
		b.loggedAt = time.Now()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.refusal == nil {
		b.refusal = refusal
	}
}

// A batchResponse has what a Batcher needs of a receipt or a problem.
type batchResponse struct {
	problem
	HasResults namesTopics `json:"results"`
	Item       int
	Topic      string
	Failed     []struct {
		Item, Status int
		Topic        string
	}
}

// namesTopics recognizes a receipt's results, without the cost of decoding them.
type namesTopics bool

func (n *namesTopics) UnmarshalJSON(results []byte) error {
	*n = namesTopics(bytes.Contains(results, []byte(`"topic"`)))
	return nil
}

// urlFault says why a 2xx is not the receipt of a batch; "" = it is one.
func (r *batchResponse) urlFault(status int) string {
	switch {
	case bool(r.HasResults):
		return ""
	case r.Topic == "events": // the relay took the batch for one event
		return wrongSuffix
	}
	return notARelay(status)
}

// post makes one attempt.
func (b *Batcher) post(ctx context.Context, base, key string, items []queuedItem, response *batchResponse) *PublishError {
	var body bytes.Buffer
	for _, it := range items {
		body.Write(it.line)
	}
	snapshot, target := items[0].snapshot, base+"/events"
	if snapshot {
		target += "?snapshot=true"
	}
	req, err := b.publisher.request(ctx, http.MethodPost, target, &body)
	if err != nil {
		return invalid("", err)
	}
	req.Header.Set("Content-Type", "application/x-ndjson")
	req.Header.Set("Idempotency-Key", key)
	resp, err := b.publisher.client.Do(req)
	if err != nil {
		return unavailable("", reason(err))
	}
	defer discard(resp.Body)
	ok := resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusCreated
	if !ok && !strings.HasPrefix(resp.Header.Get("Content-Type"), "application/problem+json") {
		response.Status = resp.StatusCode
		return answerError("", resp)
	}
	host := req.URL.Host
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxBatchResponse)).Decode(response); err != nil {
		return decodeError("", host, resp.StatusCode, err)
	}
	if ok {
		fault := response.urlFault(resp.StatusCode)
		if !snapshot && response.Count < uint64(len(items)) {
			return unavailable("", fmt.Errorf("%s: %s", host, cmp.Or(fault, notARelay(resp.StatusCode))))
		}
		if fault != "" {
			b.publisher.warnOfURL(req, fault)
		}
		b.publisher.diagnosis.skipsProbe.Store(true)
		return nil
	}
	refusesFormat := response.Field == "topic" || snapshot && response.Field == "snapshot"
	switch {
	case !refusesFormat || response.Item != 0:
	case b.publisher.suspectsSuffix(base):
		return unavailable("", fmt.Errorf("%s: %s", host, wrongSuffix))
	case snapshot:
		return unavailable("", fmt.Errorf("%s does not take snapshots; is it an older relay?", host))
	default:
		return unavailable("", fmt.Errorf("%s does not take batches; is it an older relay?", host))
	}
	response.Detail = b.publisher.redact(response.Detail)
	if response.Status = resp.StatusCode; !snapshot { // the caller's numbers are not those within the batch
		response.Detail = strings.TrimPrefix(response.Detail, fmt.Sprintf("item %d: ", response.Item))
	}
	failure := response.error(response.Topic)
	failure.isPartial = failure.final() && response.Count > 0
	failure.after = retryAfter(resp.Header)
	return failure
}

//go:build linux

package bench

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"freshet/cmd/freshet/internal/measure"
)

// A publisher sends events at fixed times. It does not wait for answers, so a slow relay gets as many events as a fast
// one.
type publisher struct {
	*run
	client  *http.Client
	ctx     context.Context // of all requests
	cancel  context.CancelFunc
	answers sync.WaitGroup

	sent   []uint64 // how many events, by topic
	next   int      // the topic whose turn it is
	buffer []byte

	write func(topic int, events []byte) error
	end   func() // ends the requests' bodies
}

func newPublisher(ctx context.Context, r *run) *publisher {
	const mostStreams = 500 // a relay accepts only some publish requests at a time (limits.publishes)
	p := &publisher{run: r, sent: make([]uint64, r.Topics), client: &http.Client{Transport: &http.Transport{
		ForceAttemptHTTP2: true, MaxIdleConnsPerHost: 16, TLSClientConfig: &tls.Config{InsecureSkipVerify: r.Insecure},
	}}}
	p.ctx, p.cancel = context.WithCancel(ctx)
	if r.Topics <= mostStreams {
		p.openStreams()
	} else {
		p.openQueues()
	}
	return p
}

// openStreams publishes to each topic with one request, whose body lasts as long as the run.
func (p *publisher) openStreams() {
	bodies := make([]*io.PipeWriter, p.Topics)
	refusals := make([]error, p.Topics)
	answered := make([]chan struct{}, p.Topics) // closed when the refusal is there
	for topic := range bodies {
		var body *io.PipeReader
		body, bodies[topic] = io.Pipe()
		answered[topic] = make(chan struct{})
		p.answers.Go(func() {
			refusals[topic] = p.post(topic, body)
			close(answered[topic])
			body.CloseWithError(refusals[topic])
		})
	}
	p.write = func(topic int, events []byte) error {
		_, err := bodies[topic].Write(events)
		if err == io.ErrClosedPipe { // HTTP/2 closes the body before it returns the answer
			<-answered[topic]
			err = cmp.Or(refusals[topic], err)
		}
		return err
	}
	p.end = func() {
		for _, body := range bodies {
			body.Close()
		}
	}
}

// openQueues publishes each burst with its own request. The requests for a topic follow one another.
func (p *publisher) openQueues() {
	type burst struct {
		topic  int
		events []byte
	}
	queues := make([]chan burst, 16)
	for i := range queues {
		queue := make(chan burst, 256) // so that a slow answer does not delay the schedule
		queues[i] = queue
		p.answers.Go(func() {
			for b := range queue {
				if err := p.post(b.topic, bytes.NewReader(b.events)); err != nil {
					p.fail(err)
				}
			}
		})
	}
	p.write = func(topic int, events []byte) error {
		queues[topic%len(queues)] <- burst{topic, bytes.Clone(events)}
		return p.err()
	}
	p.end = func() {
		for _, queue := range queues {
			close(queue)
		}
	}
}

// post publishes the events of a body.
func (p *publisher) post(topic int, body io.Reader) error {
	request, err := http.NewRequestWithContext(p.ctx, http.MethodPost, p.PublishURL+"/events/"+p.topics[topic], body)
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "text/event-stream")
	if p.Token != "" {
		request.Header.Set("Authorization", "Bearer "+p.Token)
	}
	answer, err := p.client.Do(request)
	if err != nil {
		return fmt.Errorf("publish: %w", err)
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(answer.Body, 1024))
	if answer.StatusCode/100 != 2 {
		return fmt.Errorf("publish: the relay answered %s: %s", answer.Status, text)
	}
	return nil
}

// publish sends events to the topics in turn, at the load's rate.
func (p *publisher) publish(ctx context.Context, duration time.Duration) error {
	return p.eachBurst(ctx, duration, func(due time.Time) error {
		topic := p.next
		p.next = (p.next + 1) % p.Topics
		return p.send(topic, due, p.Burst)
	})
}

// send publishes n events, which are due at that time.
func (p *publisher) send(topic int, due time.Time, n int) error {
	p.buffer = p.buffer[:0]
	for range n {
		p.sent[topic]++
		p.due[topic].add(due.UnixNano())
		if p.Keys > 0 {
			p.buffer = fmt.Appendf(p.buffer, "%s%d\n", keyPrefix, p.sent[topic]%uint64(p.Keys))
		}
		p.buffer = append(p.buffer, dataPrefix...)
		p.buffer = appendData(p.buffer, p.sent[topic], due.UnixNano(), p.Size)
		p.buffer = append(p.buffer, blockEnd...)
	}
	return p.write(topic, p.buffer)
}

// close waits for the answers, for two seconds at most.
func (p *publisher) close() {
	p.end()
	defer time.AfterFunc(2*time.Second, p.cancel).Stop()
	p.answers.Wait()
	p.cancel()
}

// eachBurst calls f at the load's rate of bursts.
func (r *run) eachBurst(ctx context.Context, duration time.Duration, f func(due time.Time) error) error {
	rate := r.Rate / float64(r.Burst)
	return measure.AtRate(ctx, rate, int(duration.Seconds()*rate), f)
}

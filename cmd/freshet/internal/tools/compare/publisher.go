//go:build linux

package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"time"
)

const eventBytes = 200

// incident fills an event with text that compresses about as a score's JSON does. Each ? becomes a digit.
const incident = "match=northport-ashvale kind=corner team=northport player=?? minute=?? second=?? " +
	"home=1 away=0 possession=?? x=??.? y=??.? venue=harbour-road competition=league-cup."

// appendEvent appends an event that carries its number, the time it was due, and its lane. Each lane
// numbers its events in each topic from 1.
func appendEvent(b []byte, lane, number int, due time.Time) []byte {
	b = fmt.Appendf(b, "#%09d %019d %03d ", number, due.UnixNano(), lane)
	digits := rand.Uint64()
	for _, c := range []byte(incident) {
		if c == '?' {
			c, digits = byte('0'+digits%10), digits/10
		}
		b = append(b, c)
	}
	return b
}

func eventData(number int, due time.Time) string { return string(appendEvent(nil, 0, number, due)) }

// A publisher posts to its topics round-robin, over up to 16 keep-alive connections. It does not
// wait for responses, so a server that stalls is charged the latency of every event held up.
type publisher struct {
	topics int
	queues []chan string // of requests; a topic always uses the same one
	server *server
	sent   int
}

func newPublisher(ctx context.Context, s *server, topics int, fail func(error)) *publisher {
	p := &publisher{topics: topics, server: s}
	for range min(topics, 16) {
		queue := make(chan string, 4096)
		p.queues = append(p.queues, queue)
		go func() { fail(postAll(ctx, s.plain, queue)) }()
	}
	return p
}

func (p *publisher) publishNext(ctx context.Context) error {
	topic := p.sent % p.topics
	request := p.server.dialect.eventRequest(p.server.plain, topicName(topic), eventData(p.sent/p.topics+1, time.Now()))
	select {
	case p.queues[topic%len(p.queues)] <- request:
		p.sent++
	case <-ctx.Done():
	}
	return ctx.Err()
}

func postRequest(host, path, contentType, data string) string {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: %s\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s",
		path, host, contentType, len(data), data)
}

// postAll sends requests on one connection until the queue is closed or ctx ends.
func postAll(ctx context.Context, address string, queue <-chan string) error {
	tcp, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	closeWith(ctx, tcp)
	in := bufio.NewReader(tcp)
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case request, ok := <-queue:
			if !ok {
				return nil
			}
			if err := roundTrip(tcp, in, request); err != nil {
				return fmt.Errorf("publish: %w", err)
			}
		}
	}
}

func roundTrip(tcp net.Conn, in *bufio.Reader, request string) error {
	_ = tcp.SetDeadline(time.Now().Add(stallLimit))
	if _, err := io.WriteString(tcp, request); err != nil {
		return err
	}
	response, err := http.ReadResponse(in, nil)
	if err != nil {
		return err
	}
	body, err := io.ReadAll(response.Body)
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("%s: %q", response.Status, body)
	}
	return err
}

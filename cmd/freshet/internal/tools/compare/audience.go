//go:build linux

package main

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// An audience is the viewers of one trial.
type audience struct {
	address   string
	transport transport
	greeted   bool          // see server.greets
	fromState bool          // streams are open at their first event, which may have any number
	browser   bool          // requests ask for gzip and pulses
	deflates  bool          // WebSockets offer permessage-deflate
	options   string        // further parameters of a browser, each after "&"
	roundTrip time.Duration // that is added to each TLS handshake
	fail      func(error)   // reports a broken connection or a wrong event

	delivered atomic.Int64
	received  atomic.Int64 // bytes of streams

	mu         sync.Mutex
	deliveries []delivery
}

type delivery struct {
	number  int64
	latency time.Duration
}

// takeDeliveries returns the deliveries since the previous call.
func (a *audience) takeDeliveries() []delivery {
	a.mu.Lock()
	defer a.mu.Unlock()
	taken := a.deliveries
	a.deliveries = nil
	return taken
}

// A stream checks the events of one viewer.
type stream struct {
	last    []int64 // number of each lane's latest event
	partial []byte
	open    bool
	gzip    *gunzipper // nil = the response is not compressed

	check func(block []byte) error // replaces that of numbered events; nil = none
}

// receive takes the next bytes of a stream, cut anywhere.
func (a *audience) receive(s *stream, p []byte) error {
	a.received.Add(int64(len(p)))
	if s.gzip != nil {
		var err error
		if p, err = s.gzip.decode(p); err != nil {
			return err
		}
	}
	s.partial = append(s.partial, p...)
	rest := s.partial
	for {
		block, after, complete := bytes.Cut(rest, []byte("\n\n"))
		if !complete {
			s.partial = append(s.partial[:0], rest...)
			return nil
		}
		rest = after
		if s.check != nil {
			if err := s.check(block); err != nil {
				return err
			}
			continue
		}
		_, data, _ := bytes.Cut(block, []byte("data: "))
		data, _, _ = bytes.Cut(data, []byte("\n"))
		if err := a.receiveMessage(s, data); err != nil {
			return err
		}
	}
}

// receiveMessage takes a bare event, or JSON that has any number of events as strings.
func (a *audience) receiveMessage(s *stream, message []byte) error {
	for {
		_, data, isEvent := bytes.Cut(message, []byte("#"))
		s.open = s.open || isEvent || !a.fromState
		if !isEvent {
			return nil
		}
		data, message, _ = bytes.Cut(data, []byte(`"`))
		if err := a.count(s, data); err != nil {
			return err
		}
	}
}

// count checks and records a delivery. data follows the event's "#".
func (a *audience) count(s *stream, data []byte) error {
	if len(data)+1 != eventBytes {
		return fmt.Errorf("an event has %d bytes instead of %d", len(data)+1, eventBytes)
	}
	number, badNumber := strconv.ParseInt(string(data[:9]), 10, 64)
	due, badTime := strconv.ParseInt(string(data[10:29]), 10, 64)
	lane, badLane := strconv.ParseUint(string(data[30:33]), 10, 8)
	if err := errors.Join(badNumber, badTime, badLane); err != nil {
		return err
	}
	for len(s.last) <= int(lane) {
		s.last = append(s.last, 0)
	}
	if last := s.last[lane]; number != last+1 && !(a.fromState && last == 0) {
		return fmt.Errorf("event %d followed event %d", number, last)
	}
	s.last[lane] = number
	latency := time.Since(time.Unix(0, due))
	a.mu.Lock()
	a.deliveries = append(a.deliveries, delivery{number, latency})
	a.mu.Unlock()
	a.delivered.Add(1)
	return nil
}

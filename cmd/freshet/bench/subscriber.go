//go:build linux

package bench

import (
	"bytes"
	"time"
)

// A subscriber checks the events of one stream. The bytes can come in any pieces.
type subscriber struct {
	next    uint64      // number of the next event
	partial []byte      // the beginning of a block that is not complete
	gzip    *gzipStream // nil: the stream is not compressed
	kind    uint8       // plainStream or otherStream
	opened  bool        // the first block has come
	mirror  bool        // it gets frames, not text
	resumed bool        // it has a new stream, which begins with events that it already has
	skipped bool        // a gap has come, and no numbered event since
	topic   int         // of run.topics
	paced   bool        // the relay can skip events that are not the newest
	all     []uint64    // numbers of the next events, if the stream has several topics
	others  uint64      // events of other keys between two that pass its filter
	end     *segmentEnd // of the segment that it has read; nil = that is not complete
}

var (
	blockEnd    = []byte("\n\n")
	keyPrefix   = []byte("key: ")
	dataPrefix  = []byte("data: ")
	retryPrefix = []byte("retry: ")
	idPrefix    = []byte("\nid: ")
	heartbeat   = []byte(":\n")
)

// receive handles bytes that arrived at a time.
func (s *subscriber) receive(p []byte, now time.Time, c *counts) error {
	c.bytes += uint64(len(p))
	if s.gzip != nil {
		return s.gzip.receive(s, p, now, c)
	}
	if s.mirror {
		s.frames(p, now, c)
		return nil
	}
	s.text(p, now, c)
	return nil
}

// text handles text of the event stream.
func (s *subscriber) text(p []byte, now time.Time, c *counts) {
	if len(s.partial) > 0 {
		s.partial = append(s.partial, p...)
		p = s.partial
	}
	for {
		for bytes.HasPrefix(p, heartbeat) {
			p = p[len(heartbeat):]
		}
		end := bytes.Index(p, blockEnd)
		if end < 0 {
			break
		}
		s.block(p[:end+1], now, c)
		p = p[end+len(blockEnd):]
	}
	s.partial = append(s.partial[:0], p...)
}

// block checks one block, whose lines end in LF.
func (s *subscriber) block(block []byte, now time.Time, c *counts) {
	s.open(c)
	next := &s.next
	if s.all != nil {
		next = &s.all[topicOf(block)]
	}
	if bytes.HasPrefix(block, keyPrefix) {
		_, block, _ = bytes.Cut(block, []byte("\n"))
	}
	data, isEvent := bytes.CutPrefix(block, dataPrefix)
	number, due, ok := parseData(data)
	switch {
	case !isEvent && bytes.Contains(block, []byte("event: freshet.")):
		if bytes.Contains(block, []byte("event: freshet.gap\n")) {
			c.gaps++
			s.skipped = true
		}
	case bytes.HasPrefix(block, retryPrefix):
		s.end = parseSegmentEnd(block)
	case !isEvent || !ok:
		c.foreign++
	case number < *next && s.resumed:
	case number < *next:
		c.doubled++
	case s.others > 0 && (number-*next)%(s.others+1) != 0:
		c.foreign++
	default:
		if left := (number - *next) / (s.others + 1); s.paced {
			c.delivered += left
		} else {
			c.lost += left
		}
		c.delivered++
		c.latency.record(now.Sub(time.Unix(0, due)))
		*next = number + 1 + s.others
		s.resumed, s.skipped = false, false
	}
}

// topicOf returns the number of a block's topic in the stream. The block's id begins with it.
func topicOf(block []byte) (topic int) {
	id := block[bytes.LastIndex(block, idPrefix)+len(idPrefix):]
	for i := 0; i < len(id) && id[i] != '.'; i++ {
		topic = 10*topic + int(id[i]-'0')
	}
	return topic % mostTogether
}

func (s *subscriber) open(c *counts) {
	if !s.opened {
		s.opened = true
		c.opened++
	}
}

// compressed counts an event that is not decompressed. The first block of a stream is not an event.
func (s *subscriber) compressed(due *schedule, now time.Time, c *counts) {
	if !s.opened {
		s.open(c)
		return
	}
	if at, ok := due.of(s.next); ok {
		c.latency.record(now.Sub(time.Unix(0, at)))
	}
	s.next++
	c.delivered++
}

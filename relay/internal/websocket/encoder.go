package websocket

import (
	"bytes"
	"hash/maphash"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/gobwas/ws"

	"freshet/relay/topic"
)

// typeProgress is the control event for what SSE says with an id alone.
const typeProgress = "freshet.progress"

// An encoder is a Session in its role as topic.Encoder.
type encoder Session

// Encoder returns the encoder for the session's stream.
func (s *Session) Encoder() topic.Encoder { return (*encoder)(s) }

func (e *encoder) Heartbeat() []byte { return ws.CompiledPing }

func (e *encoder) Append(dst []byte, it *topic.Item) []byte {
	var buffer [256]byte
	switch it.Kind {
	case topic.ItemEvent:
		// Only the id depends on the stream.
		envelope := topic.Item{Kind: topic.ItemControl, Topic: it.Topic, ID: it.ID}
		head := bytes.TrimSuffix(envelope.AppendJSON(buffer[:0]), []byte(`"data":""}`))
		tail := e.config.cache.members(it)
		return append(append(appendHeader(dst, ws.OpText, len(head)+len(tail)), head...), tail...)
	case topic.ItemClose:
		e.closure = closureOf(it) // the session sends it, after the replies that it owes
		return dst
	case topic.ItemOpen:
		e.quiet = it.Type == ""
	}
	if e.quiet {
		return dst
	}
	control := *it
	if it.Kind == topic.ItemProgress {
		control.Type = typeProgress
	}
	return appendFrame(dst, ws.OpText, control.AppendJSON(buffer[:0]))
}

func closureOf(it *topic.Item) *Closure {
	switch it.Ending {
	case topic.EndingTopic:
		return Refusal(http.StatusNoContent, "", 0)
	case topic.EndingLogin:
		return Refusal(http.StatusUnauthorized, "the login has expired or was revoked", it.Retry)
	case topic.EndingLoss:
		return Refusal(http.StatusGone, "events are missing", 0)
	}
	return retryAfter(ws.StatusGoingAway, "the relay is draining or rebalancing", it.Retry)
}

const (
	cacheSlots = 4096
	cacheBytes = 16 << 20
	cacheLife  = 2 * time.Second // an entry keeps its event in memory, even after eviction or erasure
)

// An eventCache holds the JSON of recent events, so that each is encoded once for all viewers. It is
// direct-mapped and lock-free. An event is identified by the address of its immutable bytes.
type eventCache struct {
	slots    [cacheSlots]atomic.Pointer[cachedEvent]
	added    atomic.Int64 // bytes since the last clear
	expiring atomic.Bool  // a timer will clear it
}

type cachedEvent struct {
	body    *byte
	members []byte
}

var cacheSeed = maphash.MakeSeed()

// members returns what follows the id in the JSON object of an event.
func (c *eventCache) members(it *topic.Item) []byte {
	body := it.Event.Body
	slot := &c.slots[maphash.Comparable(cacheSeed, &body[0])%cacheSlots]
	if found := slot.Load(); found != nil && found.body == &body[0] {
		return found.members
	}
	bare := topic.Item{Kind: topic.ItemEvent, Event: it.Event}
	members := bare.AppendJSON(make([]byte, 0, len(body)+len(body)/4+16))[len("{"):]
	if c.added.Add(int64(cap(members))) > cacheBytes {
		c.clear()
	}
	slot.Store(&cachedEvent{&body[0], members})
	if !c.expiring.Swap(true) {
		time.AfterFunc(cacheLife, func() {
			c.expiring.Store(false)
			c.clear()
		})
	}
	return members
}

func (c *eventCache) clear() {
	c.added.Store(0)
	for i := range c.slots {
		c.slots[i].Store(nil)
	}
}

package origin

import (
	"context"
	"errors"
	"time"

	"freshet/origin/internal/queue"
)

// A connState is what the parts of a pull know about its connection. Each attempt has a new one.
type connState struct {
	// Set when the connection opens.
	reader     reader
	queue      *queue.Queue[read]
	disconnect context.CancelCauseFunc
	openedAt   time.Time

	// Of its request, or of its last poll.
	url         string
	resumedFrom string

	arrived     time.Time     // when the current message did
	waited      time.Duration // for the messages that are being read, until one of them has had an id
	passedType  string        // of the last message that was read
	hasMessages bool
	hasEvents   bool
	message     messageState

	anonymous       bool // keyed events get no ids, so that none is dropped as a repeat
	replaced        bool // the log has replaced an id
	hasOriginFailed bool // the attempt has ended with an error of its Transport
}

// A messageState is what the parts of a pull know about the current message. Each message has a new one.
type messageState struct {
	isResumeEvent bool // it has the id after which the connection has resumed
	isEcho        bool // it seems to repeat what an earlier pull has published
	isInterpreted bool // its outputs are the Interpreter's
	isTruncated   bool // it is a poll's response, and names a next page that was not read
	hasSnapshot   bool
	untimed       []byte // its data, until noteTime has read that

	isFetching  bool // it waits for a response
	fetchRoom   int  // bytes for more responses
	failedFetch failedFetch
}

// open is called when the origin has accepted the connection.
func (c *connState) open(r Reader, disconnect context.CancelCauseFunc) {
	c.reader, c.disconnect = readerOf(r), disconnect
	c.openedAt = time.Now()
	c.arrived = c.openedAt
}

// lossTime returns a time by which the loss had happened that the current message shows.
func (c *connState) lossTime() time.Time {
	if !c.hasEvents && c.arrived.Sub(c.openedAt) < backlogPause {
		return c.openedAt
	}
	return c.arrived
}

// send passes a Transform's message to the provider.
func (c *connState) send(ctx context.Context, text string) error {
	if to := c.reader.sender; to != nil {
		return to.Send(ctx, text)
	}
	return errors.New("the feed's transport cannot send")
}

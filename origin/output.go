package origin

import (
	"errors"

	"freshet/origin/mergepatch"
	"freshet/origin/sse"
)

// An Output is one effect of a message. Every message becomes a list of them, whatever its transport
// and mapping, and they take effect in order.
type Output struct {
	Kind   OutputKind
	Event  sse.Event
	Text   string
	Err    error
	Merge  bool // the item's data is a JSON merge patch for its key's value
	Always bool // the patch applies even if that value is older than a gap, or unknown
	Object bool // the item's data is known to be a valid JSON object
}

// An OutputKind says what an Output does, and which of its fields count.
type OutputKind int

// The kinds of outputs. An empty Event.Topic stands for the feed's Topic; in a gap or a loss, for all
// topics of the feed.
const (
	OutputItem      OutputKind = iota // Event is published. The type sse.TypeEnd ends its topic
	OutputSnapshot                    // the items of Event.Topic that follow in this message are its whole state
	OutputCursor                      // Text is the place to resume, once the outputs before it are committed
	OutputGap                         // the origin has lost events of Event.Topic
	OutputLost                        // data of Event.Topic cannot be published, because of Err: a gap
	OutputIgnored                     // something that is no data is dropped, because of Err
	OutputFail                        // Err is the provider's error
	OutputReconnect                   // the connection is replaced, with backoff
	OutputSend                        // Text is sent to the provider
)

// isPatch reports whether an item needs a base. Any patch but an object replaces the value.
func (o *Output) isPatch() bool { return o.Merge && (o.Object || mergepatch.IsObject(o.Event.Data)) }

func lost(topic string, why error) Output {
	return Output{Kind: OutputLost, Event: sse.Event{Topic: topic}, Err: why}
}

var errReconnect = errors.New("a message asked for a new connection")

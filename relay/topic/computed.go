package topic

import (
	"time"

	"freshet/origin/sse"
)

// Encoder returns the encoder of Server-Sent Events, for a stream that is computed and not read from a
// log. It does not compress.
func (o SSEOptions) Encoder() Encoder { return sseEncoder{o.Bare} }

// ExpiryNotice returns the freshet.auth event, without an id, for a login that ends in that time.
func ExpiryNotice(in time.Duration) Item {
	return Item{Kind: ItemControl, Type: sse.TypeAuth, Data: mustJSON(expiresIn(in))}
}

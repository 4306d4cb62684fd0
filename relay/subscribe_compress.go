package relay

import (
	"fmt"
	"net/http"
	"strings"

	"freshet/ringbuf"
)

// Compress says how streams are compressed for clients that accept gzip. Each event is compressed once for all subscribers.
type Compress struct {
	ringbuf.Compression

	// Except has patterns of topics that are not compressed. "*" matches any characters, so "*" alone turns compression
	// off. A pattern after "!" matches topics that are compressed. The last matching pattern counts.
	//
	// List the topics whose events contain a secret together with text that a stranger can choose: the length of the
	// compressed stream tells how similar they are (breachattack.com).
	Except []string

	// WebSocket has the relay accept permessage-deflate (RFC 7692) from new connections.
	WebSocket bool
}

func (c *Compress) newDeflater() (*ringbuf.Deflater, error) {
	d, err := ringbuf.NewDeflater(c.Compression)
	if err != nil {
		return nil, fmt.Errorf("relay: compress: %w", err)
	}
	return d, nil
}

// validate checks Except.
func (c *Compress) validate() error {
	for i, pattern := range c.Except {
		if strings.TrimPrefix(pattern, "!") == "" {
			return fmt.Errorf("relay: compress.except[%d] is empty", i)
		}
	}
	return nil
}

// covers reports whether the pattern matches the topic.
func covers(pattern, topic string) bool {
	head, rest, ok := strings.Cut(pattern, "*")
	if !ok {
		return pattern == topic
	}
	topic, ok = strings.CutPrefix(topic, head)
	if !ok {
		return false
	}
	for {
		var part string
		if part, rest, ok = strings.Cut(rest, "*"); !ok {
			return strings.HasSuffix(topic, part)
		}
		_, after, found := strings.Cut(topic, part) // the first match leaves the most text for the rest
		if !found {
			return false
		}
		topic = after
	}
}

// compresses reports whether the client's stream of the topic is compressed.
func (r *Relay) compresses(topic string, h http.Header) bool {
	return prefersGzip(h) && !r.isUncompressed(topic, false)
}

// gainsFromGzip reports whether the response may have compressed text. A stream with deltas has
// none but its state. Call it after the subscription, if there is one, has finished.
func (a *arrival) gainsFromGzip() bool {
	sub := a.subscription
	if sub != nil && sub.IsUncompressed() {
		return false
	}
	unpaced := a.wanted
	unpaced.Every = 0
	hasCompressedState := sub != nil && sub.HasCompressedState()
	return a.format.page != nil || unpaced.Shares() || hasCompressedState
}

// isUncompressed reports whether the last pattern of Compress.Except that matches the topic is one without "!".
// If none matches, a mirror's upstream decides.
func (r *Relay) isUncompressed(topic string, upstream bool) bool {
	is := upstream
	for _, pattern := range r.policy.Load().uncompressed {
		if name, again := strings.CutPrefix(pattern, "!"); covers(name, topic) {
			is = !again
		}
	}
	return is
}

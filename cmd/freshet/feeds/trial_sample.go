package feeds

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/origin"
	"freshet/origin/sse"
)

const maxSampleBytes = 64 << 20

var (
	errSampleEnded = errors.New("the sample has ended")

	sseField       = regexp.MustCompile(`(?m)(^|\r)data:`)
	transcriptLine = regexp.MustCompile(`(?m)(?:^|\r)< ([^\r\n]*)`)
)

// A sample is an origin.Transport for saved messages: an event stream, JSON values, or a WebSocket
// transcript whose lines from the provider begin with "< ". It is its own Reader, and a reconnect
// continues at the next message.
type sample struct {
	text   []byte
	format origin.Format
	polled bool

	reader  origin.Reader
	pending []sse.Event
}

func newSample(from io.Reader, feed config.Feed) (*sample, error) {
	text, err := io.ReadAll(io.LimitReader(from, maxSampleBytes+1))
	text = bytes.TrimPrefix(text, []byte("\ufeff"))
	s := &sample{text: text, format: origin.FormatJSON, polled: feed.Poll > 0}
	switch {
	case err != nil:
		return nil, fmt.Errorf("read the sample: %w", err)
	case len(text) > maxSampleBytes:
		return nil, fmt.Errorf("the sample is larger than %d MiB", maxSampleBytes>>20)
	case bytes.IndexByte(text, 0) >= 0:
		return nil, errors.New("the sample is UTF-16 or binary: save it as UTF-8")
	case sseField.Match(text):
		s.text, s.format = append(text, "\n\n\n"...), origin.FormatSSE // editors strip the last blank line
	default:
		for _, match := range transcriptLine.FindAllSubmatch(text, -1) {
			s.text, s.pending = nil, append(s.pending, sse.Event{Data: match[1]})
		}
	}
	return s, nil
}

func (s *sample) Capabilities() (c origin.Capabilities) {
	if s.polled {
		c.Poll = time.Nanosecond
	}
	return c
}

func (s *sample) Dial(_ context.Context, r origin.Request) (origin.Reader, error) {
	if s.reader == nil {
		s.reader = origin.NewStreamReader(io.NopCloser(bytes.NewReader(s.text)), s.format, r)
	}
	return s, nil
}

func (s *sample) Next(ctx context.Context) (messages []sse.Event, err error) {
	for len(s.pending) == 0 && err == nil {
		s.pending, err = s.reader.Next(ctx)
	}
	if err != nil || ctx.Err() != nil {
		return nil, errSampleEnded
	}
	messages, s.pending = s.pending[:1], s.pending[1:]
	return messages, nil
}

// Page takes the next message for a poll's next page.
func (s *sample) Page(ctx context.Context, _, link string) (address string, body []byte, err error) {
	messages, err := s.Next(ctx)
	if err != nil {
		return "", nil, fmt.Errorf("the sample has no message for the page %q", link)
	}
	return link, messages[0].Data, nil
}

// Fetched takes the next message for the response to a fetch. In an event stream that has the type
// "fetch", and a fetch that failed has left none.
func (s *sample) Fetched(ctx context.Context) ([]byte, error) {
	messages, err := s.Next(ctx)
	if err == nil && (s.format != origin.FormatSSE || messages[0].Type == "fetch") {
		return messages[0].Data, nil
	}
	s.pending = slices.Concat(messages, s.pending)
	return nil, errors.New("the sample has no response for it")
}

// Send discards a transform's message.
func (*sample) Send(context.Context, string) error { return nil }

func (*sample) Place() string { return "" }

func (*sample) Close() {}

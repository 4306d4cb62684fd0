package sse

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The longest names, in bytes.
const (
	MaxTopic = 256
	MaxID    = 256
)

// UsableID reports whether a client can send the id back unchanged in a Last-Event-ID
// header: 1 to 256 bytes of valid UTF-8 without control characters (RFC 9110, section 5.5),
// and without a space at either end, which parsers of headers remove.
func UsableID(id string) bool {
	if id == "" || len(id) > MaxID || id[0] == ' ' || id[len(id)-1] == ' ' {
		return false
	}
	for i := 0; i < len(id); i++ {
		if id[i] < ' ' || id[i] == 0x7f {
			return false
		}
	}
	return utf8.ValidString(id)
}

// ValidTopic reports whether s is the name of a topic.
func ValidTopic(s string) bool { return topicFault(s) == "" }

// ParseTopic returns s if it is the name of a topic, else a *FieldError. A topic has 1 to
// 256 bytes: segments of TopicRune characters, joined by "/". No segment is empty, "." or "..".
// Names are compared byte for byte, without case folding or Unicode normalization.
func ParseTopic(s string) (string, error) {
	if fault := topicFault(s); fault != "" {
		return "", &FieldError{Field: "topic", Reason: fault}
	}
	return s, nil
}

// ReservedTopics is the prefix of the relays' own topics, to which nobody else publishes.
const ReservedTopics = "freshet/"

// ParsePublishedTopic is ParseTopic for publishers. It refuses reserved topics, too.
func ParsePublishedTopic(s string) (string, error) {
	if strings.HasPrefix(s, ReservedTopics) {
		return "", &FieldError{Field: "topic", Reason: fmt.Sprintf("is reserved: names that begin with %q are the relay's own", ReservedTopics)}
	}
	return ParseTopic(s)
}

func topicFault(s string) string {
	if s == "" {
		return "is empty"
	}
	if len(s) > MaxTopic {
		return fmt.Sprintf("is %d bytes long, the limit is %d", len(s), MaxTopic)
	}
	start := 0
	for i := 0; i <= len(s); i++ {
		if i < len(s) && s[i] != '/' {
			if topicByte[s[i]] {
				continue
			}
			r, size := utf8.DecodeRuneInString(s[i:])
			if !TopicRune(r) {
				what := "byte"
				if size > 1 {
					what = "character"
				}
				return fmt.Sprintf("has the %s %q at %d; allowed are letters, digits and ._~-%s in segments joined by /", what, s[i:i+size], i, topicSymbols)
			}
			i += size - 1
			continue
		}
		switch s[start:i] {
		case "":
			return "has an empty segment"
		case ".", "..":
			return fmt.Sprintf("has the segment %q", s[start:i])
		}
		start = i + 1
	}
	return ""
}

// topicSymbols are the ASCII characters that a topic may have beyond those of a PlainTopic.
const topicSymbols = ":@=!^&+$|"

// TopicRune reports whether a segment of a topic may have r: a Unicode letter, mark or decimal
// digit, or one of "._~-:@=!^&+$|".
func TopicRune(r rune) bool {
	if r >= 0 && r < utf8.RuneSelf {
		return topicByte[r] || strings.ContainsRune(topicSymbols, r)
	}
	return unicode.In(r, unicode.L, unicode.M, unicode.Nd)
}

var topicByte = func() (ok [256]bool) {
	for _, c := range []byte("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._~-") {
		ok[c] = true
	}
	return ok
}()

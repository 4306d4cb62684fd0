package sse

import (
	"net/url"
	"strings"
)

// EscapeTopic percent-encodes a topic for the path or the query of a URL. Slashes and the
// characters of a PlainTopic stay as they are, since relays refuse them encoded in a path.
func EscapeTopic(topic string) string {
	if PlainTopic(topic) {
		return topic
	}
	return strings.ReplaceAll(strings.ReplaceAll(url.QueryEscape(topic), "+", "%20"), "%2F", "/")
}

// PlainTopic reports whether s has only ASCII letters and digits, "._~-" and slashes. Such a name
// needs no escaping in a URL, and relays of every release accept its characters.
func PlainTopic(s string) bool {
	for i := 0; i < len(s); i++ {
		if !topicByte[s[i]] && s[i] != '/' {
			return false
		}
	}
	return true
}

// LogName returns the name of a topic's log in a cluster and on disk. There a colon marks the
// relays' internal logs, so a topic's colons become semicolons, which no topic has.
func LogName(topic string) string { return strings.ReplaceAll(topic, ":", ";") }

// TopicOfLog is the inverse of LogName.
func TopicOfLog(log string) string { return strings.ReplaceAll(log, ";", ":") }

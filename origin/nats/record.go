package nats

import (
	"strings"

	"github.com/nats-io/nats.go"

	"freshet/origin/sse"
)

// Headers of a record that set fields of its event, in whatever case.
const (
	headerEvent  = "Freshet-Event"  // the type
	headerKey    = "Freshet-Key"    // the key
	headerRemove = "Freshet-Remove" // "true" removes the key
)

// event returns the event of a record.
func event(subject string, header nats.Header, data []byte, at place) sse.Event {
	e := sse.Event{Topic: topicOf(subject), ID: at.String(), Data: data}
	for name, values := range header {
		switch {
		case strings.EqualFold(name, headerEvent):
			e.Type = values[0]
		case strings.EqualFold(name, headerKey):
			e.Key = values[0]
		case strings.EqualFold(name, headerRemove):
			e.Remove = values[0] == "true"
		}
	}
	e.RepairUTF8() // also for history, which does not pass through a Source
	return e
}

// isDeleteMarker reports whether a record only says that its subject has no messages any more. The
// server writes such markers when messages expire, and key-value clients when a key is deleted.
func isDeleteMarker(header nats.Header, data []byte) bool {
	operation := header.Get("KV-Operation")
	return len(data) == 0 && (header.Get("Nats-Marker-Reason") != "" || operation == "DEL" || operation == "PURGE")
}

// A slash in a subject would give two subjects the same topic. So it becomes a character that no topic has.
var topicOf = strings.NewReplacer(".", "/", "/", "%").Replace

// subjectOf returns the subject whose records belong to the topic; "" = none.
func subjectOf(topic string) string {
	if strings.Contains(topic, ".") {
		return ""
	}
	return strings.ReplaceAll(topic, "/", ".")
}

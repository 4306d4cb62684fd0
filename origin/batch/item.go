// Package batch reads and writes the JSON items that POST /events takes:
//
//	{"topic":["match/42","league/1"],"event":"goal","key":"42","data":{"score":"1:0"}}
//
// It checks their form. Whether a name or an event may be published is decided in package sse.
package batch

import (
	"github.com/go-json-experiment/json/jsontext"

	"freshet/origin/sse"
)

// An Item is one event for one or more topics.
type Item struct {
	Topics []string
	Event  sse.Event // its Topic is not used
	End    bool      // the topics end after the event
}

// OnlyEnds reports whether the item ends its topics without an event: Data is nil, and no other
// field of the event is set.
func (it *Item) OnlyEnds() bool {
	e := &it.Event
	return it.End && e.Data == nil && e.ID == "" && e.Type == "" && e.Key == "" && !e.Remove
}

// Append appends the item as a line of JSON. If a field is not valid UTF-8, it returns dst
// unchanged and a *sse.FieldError.
func (it *Item) Append(dst []byte) ([]byte, error) {
	invalid := func(field string) ([]byte, error) {
		return dst, &sse.FieldError{Field: field, Reason: "is not valid UTF-8"}
	}
	var err error
	line := append(dst, `{"topic":[`...)
	for i, topic := range it.Topics {
		if i > 0 {
			line = append(line, ',')
		}
		if line, err = jsontext.AppendQuote(line, topic); err != nil {
			return invalid("topic")
		}
	}
	line = append(line, ']')
	e := &it.Event
	for _, f := range [...]struct{ name, value string }{{"id", e.ID}, {"event", e.Type}, {"key", e.Key}} {
		if f.value == "" {
			continue
		}
		if line, err = jsontext.AppendQuote(append(line, `,"`+f.name+`":`...), f.value); err != nil {
			return invalid(f.name)
		}
	}
	if !it.OnlyEnds() {
		if line, err = jsontext.AppendQuote(append(line, `,"data":`...), e.Data); err != nil {
			return invalid("data")
		}
	}
	if e.Remove {
		line = append(line, `,"remove":true`...)
	}
	if it.End {
		line = append(line, `,"end":true`...)
	}
	return append(line, "}\n"...), nil
}

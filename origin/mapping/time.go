package mapping

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"
)

// An EventTime reads the time that an origin gave an item. It implements origin.EventTime.
type EventTime struct{ field part }

// NewEventTime takes one placeholder: {path} into the item, or {$.path} into the message.
func NewEventTime(text string) (*EventTime, error) {
	p, err := parsePattern(strings.TrimSpace(text))
	if err != nil {
		return nil, fmt.Errorf("event_time: %w", err)
	}
	if !p.isOneField() {
		return nil, fmt.Errorf(`event_time: %q is not one placeholder: write "{path}" or "{$.path}"`, text)
	}
	return &EventTime{p[0]}, nil
}

// InMessage implements origin.EventTime.
func (t *EventTime) InMessage() bool { return t.field.inMessage }

// Read implements origin.EventTime. Of an array or several values, it returns the newest time.
func (t *EventTime) Read(data []byte) (newest time.Time, err error) {
	values, err := parseValues(make([]gjson.Result, 0, 1), data)
	if err != nil {
		return newest, err
	}
	path := t.field.path
	read := func(v gjson.Result) (isFound bool) {
		text := scalar(path.in(v))
		if text == "" {
			return false
		}
		var at time.Time
		if at, err = parseTime(text); at.After(newest) {
			newest = at
		}
		return true
	}
	for _, whole := range values {
		if !read(whole) && whole.IsArray() {
			elements(whole, nil, read)
		}
	}
	switch {
	case !newest.IsZero():
		return newest, nil
	case err != nil:
		return newest, fmt.Errorf("the value at %q %w", path.text, err)
	case t.field.inMessage:
		return newest, &missingError{"message", path.text, values[0]}
	}
	return newest, &missingError{"item", path.text, values[0]}
}

var errNoTime = errors.New("is neither RFC 3339 with a time zone, nor Unix seconds, milliseconds, microseconds or nanoseconds")

// A Unix time in any unit is taken to lie between 1973 and 5138, so its size tells the unit.
const (
	minUnixSeconds = 1e8
	maxUnixSeconds = 1e11
)

// timeLayouts has RFC 3339, and the other offsets of ISO 8601: +0100, as from strftime, and +01, as from PostgreSQL.
var timeLayouts = [...]string{time.RFC3339, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07"}

// parseTime does not quote the text, since a provider may echo a secret.
func parseTime(text string) (time.Time, error) {
	seconds, err := strconv.ParseFloat(text, 64)
	if err != nil {
		if at, ok := parseTimestamp(text); ok && at.Unix() >= minUnixSeconds {
			return at, nil
		}
		return time.Time{}, errNoTime
	}
	for _, perSecond := range [...]float64{1, 1e3, 1e6, 1e9} {
		if s := seconds / perSecond; s >= minUnixSeconds && s < maxUnixSeconds {
			return time.UnixMicro(int64(math.Round(s * 1e6))), nil
		}
	}
	return time.Time{}, errNoTime
}

// parseTimestamp reads a time in one of timeLayouts.
func parseTimestamp(text string) (time.Time, bool) {
	// RFC 3339, section 5.6, allows lower case, and a space before the time.
	text = strings.Replace(strings.ToUpper(text), " ", "T", 1)
	for _, layout := range timeLayouts {
		if at, err := time.Parse(layout, text); err == nil {
			return at, true
		}
	}
	return time.Time{}, false
}

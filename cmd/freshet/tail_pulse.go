package main

import (
	"encoding/json"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"freshet/cmd/freshet/internal/relayclock"
)

// pulseComment matches a pulse's Unix time in milliseconds, in base 36, but also a word such as ":continue".
var pulseComment = regexp.MustCompile(`^:[0-9a-z]{8}$`)

var errPulsesAreLate = errors.New("the pulses arrive late")

// pulseData is the data of freshet.pulse, and of freshet.open on a stream that has asked for pulses.
type pulseData struct {
	Time     int64 // of the relay, in Unix milliseconds
	Interval int64 // in milliseconds; 0 = the relay sends no pulses
	Behind   []string
	Log      string
}

// A pulseWatch says when a subscription falls behind, and when it is current again.
type pulseWatch struct {
	// Static after construction.
	say func(text string) // also called by a timer

	// Owned by the subscription.
	log       string        // identifies the log that a publisher's ids belong to; "" = not known
	bound     time.Duration // the greatest age of a pulse that counts; 0 = the connection has none
	clock     relayclock.Clock
	pulseTime time.Time // of the last pulse of this response; zero = it has had none
	strayTime time.Time // the value of the last comment that was too far from pulseTime
	comment   []byte    // the beginning of the current line

	mu        sync.Mutex // guards what follows
	expiry    *time.Timer
	isExpired bool
	behind    []string // topics that the relay cannot vouch for
	said      string
}

// request notes that a request is about to be sent.
func (w *pulseWatch) request() {
	w.clock.RequestedAt = time.Now()
	w.pulseTime = time.Time{}
	w.comment = w.comment[:0]
}

// open takes the opening block of a response.
func (w *pulseWatch) open(data []byte, header http.Header) {
	var open pulseData
	_ = json.Unmarshal(data, &open) // without pulses there is no data
	if open.Interval <= 0 {
		w.bound = 0
		w.clock.ForgetDoubts()
		w.stop()
		w.forgetMarks()
		return
	}
	w.setBound(&open)
	w.clock.Open(time.UnixMilli(open.Time), header)

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.expiry == nil {
		w.expiry = time.AfterFunc(w.bound, w.expire)
	}
}

func (w *pulseWatch) setBound(data *pulseData) {
	w.bound = time.Duration(data.Interval)*time.Millisecond + w.clock.Slack()
	if data.Log != "" {
		w.log = data.Log
	}
}

// pulse takes a freshet.pulse.
func (w *pulseWatch) pulse(data []byte) {
	var pulse pulseData
	if w.bound == 0 || json.Unmarshal(data, &pulse) != nil || pulse.Interval <= 0 {
		return
	}
	w.setBound(&pulse)
	w.mu.Lock()
	w.behind = pulse.Behind
	w.mu.Unlock()
	w.prove(time.UnixMilli(pulse.Time))
}

// scan takes the bytes of a stream, for the comment lines that repeat the last pulse with a new time.
func (w *pulseWatch) scan(p []byte) {
	const length = len(":") + 8
	for _, c := range p {
		if c != '\n' {
			if len(w.comment) <= length {
				w.comment = append(w.comment, c)
			}
			continue
		}
		if at, ok := w.commentTime(w.comment); ok {
			w.prove(at)
		}
		w.comment = w.comment[:0]
	}
}

// commentTime returns the time in a line that repeats a pulse of this response. That is within a day of
// the last pulse. After a leap of the relay's clock, the second such line counts again.
func (w *pulseWatch) commentTime(line []byte) (at time.Time, ok bool) {
	const day = 24 * time.Hour
	if w.pulseTime.IsZero() || !pulseComment.Match(line) {
		return time.Time{}, false
	}
	millis, _ := strconv.ParseInt(string(line[1:]), 36, 64) // eight digits always fit
	at = time.UnixMilli(millis)
	followsPulse := at.Sub(w.pulseTime).Abs() < day
	followsStray := at.After(w.strayTime) && at.Sub(w.strayTime) < day
	if !followsPulse && !followsStray {
		w.strayTime = at
		return time.Time{}, false
	}
	return at, true
}

// prove notes that the subscription has had all events up to a time of the relay.
func (w *pulseWatch) prove(at time.Time) {
	w.pulseTime = at
	left := w.bound - w.clock.Pulse(at, w.bound)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.expiry != nil && left > 0 {
		w.isExpired = false
		w.expiry.Reset(left)
	}
	w.report()
}

// checkLate returns errPulsesAreLate if the stream should be replaced. A segment soon ends by itself.
func (w *pulseWatch) checkLate() error {
	if w.clock.NeedsCheck() && w.clock.Segment == 0 && !w.pulseTime.IsZero() {
		return errPulsesAreLate
	}
	return nil
}

func (w *pulseWatch) expire() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.expiry != nil {
		w.isExpired = true
		w.report()
	}
}

// stop ends the watch until the next response that has pulses.
func (w *pulseWatch) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.expiry != nil {
		w.expiry.Stop()
		w.expiry = nil
	}
}

// forgetMarks ends what earlier pulses have said, at a relay that sends none.
func (w *pulseWatch) forgetMarks() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isExpired, w.behind = false, nil
	w.report()
}

// report says what has changed. The caller holds mu.
func (w *pulseWatch) report() {
	var text string
	switch {
	case w.isExpired:
		text = "behind: no recent pulse from the relay, so newer events may exist"
	case len(w.behind) > 0:
		text = "behind: the relay may lack events of " + strings.Join(slices.Sorted(slices.Values(w.behind)), ", ")
	}
	switch {
	case text == w.said:
	case text == "":
		w.say("no longer behind")
	default:
		w.say(printable(text))
	}
	w.said = text
}

package views

import (
	"net/url"
	"strconv"
	"strings"
	"time"

	"freshet/ringbuf"
)

const (
	recordEvery = 5 * time.Second
	// A busy source is recorded sooner, so that a successor finds the cursor in the log.
	recordBusyEvery = 20 * time.Millisecond
)

// A record is what a successor needs to continue a source. It is an event of the source's cursor log:
//
//	event: backlog=1766730000000&damaged=1&ending=1&failed=e8b7be43.71beeff9&key-lost=1&missing=1&opening=2&skipped=1&strays=1&unconfirmed=1
//	key: VIEW
//	data: POSITION
//
// The first line and each of its fields are optional, and a relay ignores those that it does not know.
type record struct {
	at     ringbuf.Position
	losses losses
	ending ending // passed on again, an end would revive an output that has expired
}

func (rec record) body(view string) []byte {
	fields := url.Values{}
	if until := rec.losses.backlogUntil; !until.IsZero() {
		fields.Set("backlog", strconv.FormatInt(until.UnixMilli(), 10))
	}
	if rec.ending != notEnded {
		fields.Set("ending", strconv.Itoa(int(rec.ending)))
	}
	if rec.losses.damaged {
		fields.Set("damaged", "1")
	}
	if len(rec.losses.failed) > 0 {
		var sums []string
		for _, sum := range rec.losses.failed {
			sums = append(sums, strconv.FormatUint(uint64(sum), 16))
		}
		fields.Set("failed", strings.Join(sums, "."))
	}
	if rec.losses.skipped {
		fields.Set("skipped", "1")
	}
	if rec.losses.keyLost {
		fields.Set("key-lost", "1")
	}
	if rec.losses.missing != noOutput {
		fields.Set("missing", strconv.Itoa(int(rec.losses.missing)))
	}
	if rec.losses.opening != opensUnknown {
		fields.Set("opening", strconv.Itoa(int(rec.losses.opening)))
	}
	if rec.losses.strays {
		fields.Set("strays", "1")
	}
	if rec.losses.unconfirmed {
		fields.Set("unconfirmed", "1")
	}
	h := ringbuf.Header{Type: []byte(fields.Encode()), Key: []byte(view)}
	return append(h.Append(nil), "data: "+rec.at.String()+"\n"...)
}

func parseRecord(body []byte) (rec record, ok bool) {
	at, err := ringbuf.ParsePosition(string(ringbuf.DataOf(body)))
	if err != nil {
		return rec, false
	}
	fields, _ := url.ParseQuery(string(ringbuf.HeaderOf(body).Type)) // it keeps the valid ones
	rec = record{at: at, losses: losses{keyLost: fields.Has("key-lost"), strays: fields.Has("strays"), damaged: fields.Has("damaged")}}
	rec.losses.skipped, rec.losses.unconfirmed = fields.Has("skipped"), fields.Has("unconfirmed")
	for text := range strings.SplitSeq(fields.Get("failed"), ".") {
		if sum, err := strconv.ParseUint(text, 16, 32); err == nil {
			rec.losses.failed = append(rec.losses.failed, uint32(sum))
		}
	}
	if n, err := strconv.ParseUint(fields.Get("ending"), 10, 8); err == nil {
		rec.ending = min(ending(n), erased)
	}
	if n, err := strconv.ParseUint(fields.Get("missing"), 10, 8); err == nil {
		rec.losses.missing = min(scope(n), allOutputs)
	}
	if n, err := strconv.ParseUint(fields.Get("opening"), 10, 8); err == nil {
		rec.losses.opening = min(opening(n), opensWithPatch)
	}
	if ms, err := strconv.ParseInt(fields.Get("backlog"), 10, 64); err == nil {
		rec.losses.backlogUntil = time.UnixMilli(ms)
	}
	return rec, true
}

// A milestone is the part of progress whose change calls for a new record.
type milestone struct {
	next        uint64 // the sequence of the event at the cursor; 0 = there is no record
	ending      ending
	unconfirmed bool
}

func (p *progress) milestone() milestone {
	return milestone{p.cursor.Seq() + 1, p.ending, p.losses.unconfirmed}
}

// isUnrecorded reports whether the reader has moved, and a successor could continue from there.
func (r *reader) isUnrecorded() bool {
	midway := r.trial != nil || len(r.queue) > 0 || r.repair.isDue()
	return r.placed && !midway && r.recorded != r.milestone()
}

// recordDue returns when the cursor is to be recorded; zero = it need not be.
func (r *reader) recordDue(now time.Time) time.Time {
	switch {
	case !r.isUnrecorded():
		return time.Time{}
	case r.recordedAt.IsZero():
		return now
	case r.cursor.Seq() > r.recorded.next+max(64, uint64(r.log.Ring.Len()/8)):
		return r.recordedAt.Add(recordBusyEvery)
	}
	return r.recordedAt.Add(recordEvery)
}

// record returns the event that records the reader's progress.
func (r *reader) record() []byte {
	return record{r.log.Ring.Before(r.cursor), r.losses, r.ending}.body(r.name)
}

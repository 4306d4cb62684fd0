package views

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"freshet/origin"
	"freshet/origin/mergepatch"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

const (
	itemBits    = 18 // of an output's number, which count the items of one event; see mapping.MaxItems
	openTimeout = 5 * time.Second
)

// emit appends the outputs of an input to the batch.
func (s *source) emit(ctx context.Context, in *input) {
	v := s.view
	out := ringbuf.Submission{Log: s.outputLog, Key: in.key, Number: in.number, Entry: ringbuf.Entry{Body: in.Body}}
	if v.Transform != "" {
		out.Number <<= itemBits
	}
	h, data := ringbuf.CutHeader(in.Body)
	switch {
	case string(h.Type) == sse.TypeState: // all values follow, but a program need not pass them on
		if v.Prefix != "" && v.Transform == "" {
			s.removeForgotten(ctx, in)
			out.Entry.Body = ringbuf.Reset(s.output)
			v.batch = append(v.batch, out)
		}
	case h.Op == ringbuf.OpControl:
		s.emitGap(ctx, out, h.GapKey)
	case v.Transform != "":
		if err := s.transform(ctx, &h, in.Body, out); err != nil {
			s.count(reasonTransform, err)
			s.emitGap(ctx, out, nil)
		}
	default:
		// A mark is about a whole topic, and Completes also about the events before it.
		if h.Mark != ringbuf.Unmarked && v.Topic != "" || h.Mark == ringbuf.Completes && (in.restated || in.At.Seq < s.step.wholeAfter+uint64(h.Restated)) {
			h.Mark = ringbuf.Unmarked
			out.Entry.Body = append(h.Append(nil), data...)
		}
		v.batch = append(v.batch, out)
	}
}

// removeForgotten removes the output's keys that the source lost before it restated its values. Later
// values are left alone, since the step may be a repeat.
func (s *source) removeForgotten(ctx context.Context, reset *input) {
	v, ring := s.view, s.open(ctx, s.outputLog)
	if ring == nil {
		return
	}
	before := ring.Since(v.dueOf(reset.Commit, time.Now()))
	values, _, _ := ring.Changes(new(ringbuf.Cursor), ringbuf.StateQuery{UpTo: before, Bytes: math.MaxInt})
	out := ringbuf.Submission{Log: s.outputLog, Key: s.publishKey("reset " + reset.At.String())}
	for _, e := range values {
		key, removed := ringbuf.KeyOf(e.Body)
		source, _ := s.in.Ring.Newest(string(key))
		if _, gone := ringbuf.KeyOf(source.Body); len(key) > 0 && !removed && !gone && source.At.Seq < reset.At.Seq {
			out.Number, out.Entry.Body = e.At.Seq, ringbuf.Removal(e.Body)
			v.batch = append(v.batch, out)
		}
	}
}

// gapBody has the reason of an origin's gap, which marks the output's values as outdated.
func (s *source) gapBody(key *string) []byte {
	return ringbuf.Gap{Topic: s.output, Reason: ringbuf.GapOrigin, Key: key}.Body()
}

// emitGap appends a gap. key is the one that the source's gap names, if any.
func (s *source) emitGap(ctx context.Context, out ringbuf.Submission, key *string) {
	if s.view.Transform != "" {
		if key = nil; s.view.keyPerSource {
			key = new(string) // a source that the program keeps out of the list is not named
			if !s.listed {
				value, _ := s.valueOf(ctx, out.Log, s.topic)
				s.listed = value != nil
			}
			if s.listed {
				*key = s.topic
			}
		}
		s.basesOf(out.Log).gaps++
	}
	out.Entry.Body = s.gapBody(key)
	s.view.batch = append(s.view.batch, out)
}

// transform appends the items of an event: all of them, or after an error none.
func (s *source) transform(ctx context.Context, h *ringbuf.Header, body []byte, out ringbuf.Submission) (err error) {
	v := s.view
	var key any
	if len(h.Key) > 0 {
		key = string(h.Key)
	}
	v.runner.Topic, v.runner.Prefix = s.output, v.Prefix
	kind, first := string(h.Type), len(v.batch)
	if v.items, err = v.runner.Items(v.items[:0], dataOf(body), kind, kind, s.topic, key, h.Op == ringbuf.OpRemove); err != nil {
		return err
	}
	defer clear(v.items)
	for i := range v.items {
		item, e := &v.items[i], &v.items[i].Event
		out.Log, out.Entry.Body = sse.LogName(e.Topic), nil
		out.Number++
		s.listed = s.listed || e.Key == s.topic
		v.keyPerSource = v.keyPerSource && (e.Key == "" || e.Key == s.topic)
		switch {
		case item.Kind == origin.OutputIgnored:
			s.count(reasonDropped, item.Err)
			continue
		case e.Type == sse.TypeEnd:
		case e.Key != "" && !s.resolve(ctx, out.Log, item):
			continue
		case len(e.Data) > v.all.maxEvent:
			err = fmt.Errorf("an item has %d bytes, more than limits.event_bytes (%d)", len(e.Data), v.all.maxEvent)
		default:
			out.Entry.Body, err = e.AppendBody(nil)
		}
		if err != nil {
			for _, b := range s.step.bases { // some of their values are not committed
				b.gaps++
			}
			v.batch = v.batch[:first]
			return err
		}
		v.batch = append(v.batch, out)
	}
	return nil
}

// bases are the values of an output topic during a step.
type bases struct {
	ring     *ringbuf.Ring   // as committed; nil = not needed yet
	outdated bool            // the ring has values from before a gap
	gaps     int             // in the step
	values   map[string]base // that the step has set
}

type base struct {
	data []byte // nil = removed
	gaps int    // that precede it in the step
}

func (s *source) basesOf(log string) *bases {
	st := &s.step
	if st.bases == nil {
		st.bases = map[string]*bases{}
	}
	if st.bases[log] == nil {
		st.bases[log] = &bases{values: map[string]base{}}
	}
	return st.bases[log]
}

var errWithheld = errors.New("a patch was withheld: its key's value precedes a gap or was lost, and needs a whole value")

// resolve gives a patch its whole value, and a bare removal its last. It reports whether the item
// is to be committed.
func (s *source) resolve(ctx context.Context, log string, item *origin.Output) bool {
	e := &item.Event
	switch {
	case e.Remove && e.Data == nil:
		e.Data, _ = s.valueOf(ctx, log, e.Key)
	case item.Merge && mergepatch.IsObject(e.Data):
		base, sure := s.valueOf(ctx, log, e.Key)
		if !sure {
			s.count(reasonWithheld, errWithheld)
			return false
		}
		e.Data = mergepatch.Apply(base, e.Data)
	}
	if b := s.basesOf(log); e.Remove {
		b.values[e.Key] = base{nil, b.gaps}
	} else if len(e.Data) <= s.view.all.maxEvent {
		b.values[e.Key] = base{e.Data, b.gaps}
	}
	return true
}

// valueOf returns a key's value in an output topic, or nil, and whether that is surely its newest.
func (s *source) valueOf(ctx context.Context, log, key string) (value []byte, sure bool) {
	b := s.basesOf(log)
	if value, found := b.values[key]; found {
		return value.data, value.gaps == b.gaps
	}
	if b.ring == nil {
		if b.ring = s.open(ctx, log); b.ring == nil {
			return nil, true // the step has failed
		}
		b.outdated = b.ring.Outdated(nil)
	}
	e, found := b.ring.Newest(key)
	if _, removed := ringbuf.KeyOf(e.Body); !found || removed {
		return nil, found || !b.ring.Partial()
	}
	return dataOf(e.Body), b.gaps == 0 && !(b.outdated && b.ring.Outdated(ringbuf.NewKeySet([]string{key}, nil).Filter()))
}

// open returns an output's log once this relay has all that the source has committed to it. If it
// returns nil, the step has failed.
func (s *source) open(ctx context.Context, log string) *ringbuf.Ring {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	s.keep(log, true)
	for pause := time.Millisecond / 4; s.step.err == nil; pause = min(2*pause, 50*time.Millisecond) {
		in, err := s.view.all.node.Inspect(ctx, log)
		if s.step.err = err; err != nil {
			s.pinned[log] = "" // that event may have died with its relays
		} else if in.Ring != nil {
			if _, found := in.Ring.Find(s.pinned[log]); found != ringbuf.Ahead {
				return in.Ring
			}
		}
		time.Sleep(pause)
	}
	return nil
}

// end passes on the source's end or erasure.
func (s *source) end(ctx context.Context) {
	v := s.view
	out := ringbuf.Submission{Log: s.outputLog}
	switch {
	case v.Topic != "":
		last, _ := s.valueOf(ctx, out.Log, s.topic)
		if last == nil {
			return
		} else if s.in.Erased {
			last = nil
		}
		out.Key, out.Number = s.publishKey(fmt.Sprint("end ", s.in.Ended.UnixMilli())), 1
		out.Entry.Body, s.step.err = sse.Event{Key: s.topic, Remove: true, Data: last}.AppendBody(nil)
	case s.in.Erased:
		s.step.err = v.all.node.Erase(ctx, out.Log)
		return
	}
	v.batch = append(v.batch, out)
}

// arrange makes the step's outputs for each topic adjacent, and conflates them.
func (s *source) arrange() {
	v := s.view
	outputs := v.batch[s.step.first:]
	if v.Transform != "" && v.Prefix != "" {
		slices.SortStableFunc(outputs, func(a, b ringbuf.Submission) int { return strings.Compare(a.Log, b.Log) })
	}
	if v.Every == 0 || len(outputs) < 2 {
		return
	}
	var newest ringbuf.Compaction[int]
	var name []byte
	for i := range outputs {
		name = name[:0]
		if h := ringbuf.HeaderOf(outputs[i].Entry.Body); len(h.Key) > 0 && h.Mark != ringbuf.Replaces { // that is about all keys
			name = append(append(append(name, outputs[i].Log...), 0), h.Key...)
		}
		newest.Add(name, i)
	}
	v.batch = v.batch[:s.step.first]
	for i := range newest.All() {
		v.batch = append(v.batch, outputs[i])
	}
	clear(outputs[len(v.batch)-s.step.first:])
}

// dataOf returns a copy of an event's data. It is never nil.
func dataOf(body []byte) []byte { return append([]byte{}, ringbuf.DataOf(body)...) }

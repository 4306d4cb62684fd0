package views

import (
	"cmp"
	"context"
	"iter"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"freshet/cmd/freshet/internal/trace"
	"freshet/cmd/freshet/internal/transform"
	"freshet/origin"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A view keeps no record of which event made which item. So a trace runs the program again, on the
// events that the sources retain, with a Runner of its own.

const (
	// searchTime is how long a trace runs programs. Another relay waits a second for the answer.
	searchTime = 400 * time.Millisecond
	// recentEvents is how much of a source's log a search reads, before it turns to the state.
	recentEvents = 10_000
	maxErrorText = 500
)

// searches bounds the cores that traces take. A run of a program cannot be stopped, and may outlast its trace.
var searches = make(chan struct{}, 2)

// Trace returns, for each view that may write to a topic, the likeliest origin of a key among the sources
// that this relay owns. relay is its name.
func (all *Views) Trace(ctx context.Context, q trace.Query, relay string) (found []trace.View) {
	ctx, cancel := context.WithTimeout(ctx, searchTime)
	defer cancel()
	set := all.current.Load()
	for _, w := range set.layout.writersOf(q.Topic) {
		v := set.views[slices.Index(set.layout, w.rules)]
		s := search{view: v, query: q, pattern: w.sources}
		derived := s.find(ctx)
		derived.Name, derived.HasProgram = v.name, v.program != nil
		derived.Delay, derived.Every = trace.SecondsOf(v.Delay), trace.SecondsOf(v.Every)
		v.describeSource(&derived, relay)
		found = append(found, derived)
	}
	return found
}

// describeSource adds the view's progress, if this relay reads the source.
func (v *view) describeSource(derived *trace.View, relay string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	s := v.sources[sse.LogName(derived.Source)]
	if s == nil {
		return
	}
	derived.Relay = relay
	if !s.due.IsZero() {
		derived.Lag = trace.Since(s.due)
	}
	if text, ok := strings.CutPrefix(v.counts.LastError, s.topic+": "); ok {
		derived.LastError = clipError(text)
	}
}

func clipError(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), maxErrorText)], "")
}

// A search looks for the origin of a key in one view's sources.
type search struct {
	view    *view
	query   trace.Query
	pattern string // of the sources

	runner transform.Runner
	items  []origin.Output
}

// A candidate is a source at this relay.
type candidate struct {
	topic string
	ring  *ringbuf.Ring
}

func (s *search) find(ctx context.Context) trace.View {
	candidates := s.candidates(ctx)
	guess := s.guess(candidates)
	if s.view.program == nil {
		return guess
	}
	guess.IsAssumed, guess.Input = true, nil
	select {
	case searches <- struct{}{}:
	case <-ctx.Done():
		return guess
	}
	result := make(chan trace.View, 1)
	go func() {
		defer func() { <-searches }()
		result <- s.rerun(ctx, candidates, guess)
	}()
	select {
	case found := <-result:
		return found
	case <-time.After(searchTime + searchTime/2): // rerun notices the end of ctx only between two runs
		return guess
	}
}

// candidates returns the sources, first the one that is named like the key.
func (s *search) candidates(ctx context.Context) (list []candidate) {
	var topics []string
	s.view.mu.Lock()
	for _, source := range s.view.sources {
		if sse.Matches(s.pattern, source.topic) {
			topics = append(topics, source.topic)
		}
	}
	s.view.mu.Unlock()
	slices.Sort(topics)
	if i := slices.IndexFunc(topics, s.isNamesake); i > 0 {
		topics[0], topics[i] = topics[i], topics[0]
	}
	for _, topic := range topics {
		if log, err := s.view.all.node.Inspect(ctx, sse.LogName(topic)); err == nil && log.Ring != nil {
			list = append(list, candidate{topic, log.Ring})
		}
	}
	return list
}

// isNamesake reports whether the key is a source's name, or its last segments.
func (s *search) isNamesake(topic string) bool {
	return topic == s.query.Key || strings.HasSuffix(topic, "/"+s.query.Key)
}

// guess returns the origin as far as names tell it. Without a program, that is the truth.
func (s *search) guess(candidates []candidate) (best trace.View) {
	key, hasProgram := s.query.Key, s.view.program != nil
	for _, c := range candidates {
		e, ok := trace.Newest(c.ring, key)
		isNewest := best.Input == nil || e.Commit.After(best.Input.Time)
		if ok && isNewest {
			best = trace.View{Source: c.topic, SourceKey: key, Input: trace.ValueOf(&e)}
		}
	}
	isOnlySource := !strings.HasSuffix(s.pattern, "*")
	mayMakeKey := hasProgram && len(candidates) > 0 // of the first candidate's events
	switch {
	case best.Input != nil:
		return best
	case mayMakeKey && s.isNamesake(candidates[0].topic):
		return trace.View{Source: candidates[0].topic}
	case mayMakeKey && isOnlySource && candidates[0].ring.Keys() == 0:
		return trace.View{Source: s.pattern}
	case isOnlySource:
		return trace.View{Source: s.pattern, SourceKey: key}
	}
	return best
}

// rerun runs the program until an event yields the key: first on the likely ones, then on all.
func (s *search) rerun(ctx context.Context, candidates []candidate, guess trace.View) trace.View {
	if i := slices.IndexFunc(candidates, func(c candidate) bool { return c.topic == guess.Source }); i >= 0 {
		c := candidates[i]
		candidates[0], candidates[i] = c, candidates[0]
		if e, ok := trace.Newest(c.ring, guess.SourceKey); ok {
			if found, _ := s.try(c.topic, &e); found != nil {
				return *found
			}
		}
		if found := s.tryNamesakes(ctx, c); found != nil {
			guess = *found
		} else {
			guess.Miss = s.missAfter(ctx, c, 0, guess.SourceKey)
		}
	}
	for _, c := range candidates {
		for e := range newestFirst(c.ring) {
			if ctx.Err() != nil {
				return guess
			}
			if found, _ := s.try(c.topic, &e); found != nil {
				found.Miss = s.missAfter(ctx, c, e.At.Seq, found.SourceKey)
				return *found
			}
		}
	}
	return guess
}

// tryNamesakes runs the program on the events whose key is a part of the traced name. In a large state,
// the time may not suffice for all.
func (s *search) tryNamesakes(ctx context.Context, c candidate) *trace.View {
	for e := range newestFirst(c.ring) {
		if ctx.Err() != nil {
			break
		}
		if !s.isNamedAfter(string(ringbuf.HeaderOf(e.Body).Key)) {
			continue
		}
		if found, _ := s.try(c.topic, &e); found != nil {
			found.Miss = s.missAfter(ctx, c, e.At.Seq, found.SourceKey)
			return found
		}
	}
	return nil
}

// isNamedAfter reports whether a source's key is a part of the traced key, or of its topic's last segment.
func (s *search) isNamedAfter(sourceKey string) bool {
	name := cmp.Or(s.query.Key, s.query.Word) + " " + path.Base(s.query.Topic)
	mayBePart := strings.Contains(strings.ToLower(name), strings.ToLower(sourceKey)) // much cheaper
	return mayBePart && trace.IsPartOf(sourceKey, name)
}

// missAfter returns the newest event about the key behind a sequence, if it yields nothing for the key.
func (s *search) missAfter(ctx context.Context, c candidate, seq uint64, sourceKey string) *trace.Message {
	for e := range newestFirst(c.ring) {
		if e.At.Seq <= seq || ctx.Err() != nil {
			break
		}
		if s.isAboutKey(c.topic, &e, sourceKey) {
			_, miss := s.try(c.topic, &e)
			return miss
		}
	}
	return nil
}

// isAboutKey reports whether a source's event would be expected to yield the key.
func (s *search) isAboutKey(source string, e *ringbuf.Event, sourceKey string) bool {
	key := string(ringbuf.HeaderOf(e.Body).Key)
	word := cmp.Or(s.query.Key, s.query.Word)
	switch {
	case sourceKey != "" && key != sourceKey:
		return false
	case s.isNamedAfter(sourceKey), s.isNamesake(source):
		return true
	}
	return trace.Mentions(string(ringbuf.DataOf(e.Body)), word)
}

// try runs the program on an event. It returns either the origin, or why the event is none.
func (s *search) try(source string, e *ringbuf.Event) (*trace.View, *trace.Message) {
	var err error
	s.items, err = s.view.rules.run(&s.runner, s.items[:0], source, e.Body)
	for i := range slices.Backward(s.items) {
		item := &s.items[i]
		hasKey := s.query.Key == "" || item.Event.Key == s.query.Key
		if item.Kind == origin.OutputItem && item.Event.Topic == s.query.Topic && hasKey {
			key := string(ringbuf.HeaderOf(e.Body).Key)
			found := &trace.View{Source: source, SourceKey: key, Input: trace.ValueOf(e)}
			if isPatch(item) && !item.Always {
				found.IsPatch, found.Patch = true, trace.PatchOf(item.Event.Data)
			}
			return found, nil
		}
	}
	miss := &trace.Message{
		Text:   trace.Excerpt(string(ringbuf.DataOf(e.Body)), s.query.Key),
		Age:    trace.Since(e.Commit),
		Reason: trace.ReasonNoOutput,
	}
	switch {
	case err != nil:
		miss.Reason, miss.Error = trace.ReasonTransform, clipError(err.Error())
	case len(s.items) > 0:
		miss.Reason = trace.ReasonOtherKeys
	}
	return nil, miss
}

// newestFirst yields the recent events of a log, and then the older values of its state.
func newestFirst(ring *ringbuf.Ring) iter.Seq[ringbuf.Event] {
	return func(yield func(ringbuf.Event) bool) {
		head := ring.Head().Seq
		unread := head // the newest event that was not yielded
		for ; unread > 0 && head-unread < recentEvents; unread-- {
			at := ringbuf.CursorAfter(unread - 1)
			e, _, ok := ring.Step(&at)
			if !ok {
				break
			}
			if !ringbuf.IsControl(e.Body) && !yield(e) {
				return
			}
		}
		older, _ := ring.State(new(ringbuf.StateCursor), ringbuf.CursorAfter(unread), math.MaxInt)
		for _, e := range slices.Backward(older) {
			if !ringbuf.IsControl(e.Body) && !yield(e) {
				return
			}
		}
	}
}

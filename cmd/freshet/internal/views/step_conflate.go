package views

import (
	"bytes"
	"encoding/json"
	"slices"

	"freshet/origin"
	"freshet/origin/mergepatch"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// Conflation keeps the newest output of each key. But another view may read that output and make a patch
// of it, which does not replace what came before. So the programs of those views run here, too, and an
// older output stays if the patch builds on it.

// A survivor is the oldest output of a key that conflation has kept so far.
type survivor struct {
	index int // in the step's outputs

	examined bool
	items    []origin.Output // that later views make of it, once it is examined
}

// conflate drops the step's outputs that a newer one replaces.
func (s *step) conflate() {
	outputs := s.round.batch[s.first:]
	dropped := make([]bool, len(outputs))
	var survivors []survivor
	byName := map[string]int{}
	var name []byte
	for i := range slices.Backward(outputs) {
		h := ringbuf.HeaderOf(outputs[i].Entry.Body)
		if len(h.Key) == 0 || h.Mark == ringbuf.Replaces { // that is about all keys
			continue
		}
		name = append(append(append(name[:0], outputs[i].Log...), 0), h.Key...)
		name = append(append(name, '\n'), s.seriesOf(outputs, i)...)
		if newer, found := byName[string(name)]; found {
			dropped[i] = !s.keeps(outputs, i, &survivors[newer])
		} else {
			byName[string(name)] = len(survivors)
			survivors = append(survivors, survivor{index: i})
		}
	}
	kept := outputs[:0]
	for i := range outputs {
		if !dropped[i] {
			kept = append(kept, outputs[i])
		}
	}
	if len(kept) < len(outputs) { // a view that is added later may make patches of those
		s.noteSkip()
	}
	clear(outputs[len(kept):])
	s.round.batch = s.round.batch[:s.first+len(kept)]
}

// seriesOf returns the publish key within which an output is conflated. With a program, a successor may
// end its step earlier than this one. The output's owner drops what it then repeats only if each series
// has committed its last number, so the events of a later epoch replace none of an earlier one.
func (s *step) seriesOf(outputs []ringbuf.Submission, i int) string {
	isEnd := s.ending != s.reader.ending && i == len(outputs)-1
	switch {
	case s.program == nil:
		return ""
	case isEnd:
		return s.current.key
	}
	return outputs[i].Key
}

// keeps reports whether output i must stay beside a newer one of its key. It then is the survivor.
func (s *step) keeps(outputs []ringbuf.Submission, i int, newer *survivor) bool {
	itemsOf := func(i int) ([]origin.Output, bool) {
		return s.itemsBehind(sse.TopicOfLog(outputs[i].Log), outputs[i].Entry.Body)
	}
	if !newer.examined {
		items, known := itemsOf(newer.index)
		if !known && s.round.stopping() {
			return true
		}
		newer.items, newer.examined = items, true
	}
	if !hasPatch(newer.items) {
		return false
	}
	items, known := itemsOf(i)
	if known && !buildsOn(newer.items, items) {
		return false
	}
	*newer = survivor{index: i, examined: !s.round.stopping(), items: items}
	return true
}

// itemsBehind returns the patches that all later views make of an event, and their other items with a key.
// known is false if a program has failed, or has not run because the view is being stopped.
func (s *step) itemsBehind(topic string, body []byte) (items []origin.Output, known bool) {
	known = true
	for _, view := range s.round.layout {
		if !sse.Matches(view.Match, topic) {
			continue
		}
		if view.program == nil {
			later, ok := s.itemsBehind(view.outputOf(topic), body)
			items, known = append(items, later...), known && ok
			continue
		}
		if s.round.stopping() {
			return nil, false
		}
		made, err := view.run(s.round.runner, nil, topic, body)
		known = known && err == nil
		made = slices.DeleteFunc(made, func(item origin.Output) bool { return item.Event.Key == "" })
		for i := range made {
			made[i].Event.Data = bytes.Clone(made[i].Event.Data) // the runner runs again
		}
		items = append(items, made...)
		for i := range made {
			if isPatch(&made[i]) { // later views get its whole value
				continue
			}
			passed, _ := made[i].Event.AppendBody(nil) // if that fails, so does the view's own run
			later, ok := s.itemsBehind(made[i].Event.Topic, passed)
			items, known = append(items, later...), known && ok
		}
	}
	return items, known
}

// hasPatchesBehind reports whether a later view makes a patch of a copy of one of the source's events.
func (s *step) hasPatchesBehind(events []ringbuf.Event) bool {
	return slices.ContainsFunc(events, func(e ringbuf.Event) bool {
		items, known := s.itemsBehind(s.output, e.Body)
		return hasPatch(items) || !known && s.round.stopping()
	})
}

func hasPatch(items []origin.Output) bool {
	return slices.ContainsFunc(items, func(item origin.Output) bool { return isPatch(&item) })
}

// buildsOn reports whether the values after the newer items depend on the older ones.
func buildsOn(newer, older []origin.Output) bool {
	for i := range older {
		old := &older[i]
		at := slices.IndexFunc(newer, func(item origin.Output) bool {
			return item.Event.Topic == old.Event.Topic && item.Event.Key == old.Event.Key
		})
		switch {
		case at < 0:
			if isPatch(old) {
				return true
			}
		case !isPatch(&newer[at]): // it replaces the value
		case !isPatch(old), old.Event.Remove, !overwrites(newer[at].Event.Data, old.Event.Data):
			return true
		}
	}
	return false
}

// overwrites reports whether a merge patch leaves no trace of an older one, whatever the base.
func overwrites(newer, older []byte) bool {
	if !mergepatch.IsObject(newer) {
		return true
	}
	var set, before map[string]json.RawMessage
	if !mergepatch.IsObject(older) || json.Unmarshal(newer, &set) != nil || json.Unmarshal(older, &before) != nil {
		return false
	}
	for name, value := range before {
		if set[name] == nil || !overwrites(set[name], value) {
			return false
		}
	}
	return true
}

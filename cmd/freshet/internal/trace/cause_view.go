package trace

import (
	"bytes"
	"strings"

	"freshet/origin/mergepatch"
)

// viewCause explains a view's output, or else its source. further has the steps from the source on.
func viewCause(s *Step, further []Step, complete bool) Cause {
	v := s.View
	switch {
	case len(s.withoutView) > 0 && v.Input == nil: // the source may be at one of them, or no view may be meant
		return causef(Unknown, "The view %s writes to %s, but not at %s. Give all relays the same views.",
			v.Name, s.Topic, strings.Join(s.withoutView, ", "))
	case v.Source == "" && v.HasProgram:
		return causef(Unknown, "The view %s writes to %s, but none of the source events that were tried yields %s. "+
			"Either no source has sent it, or the view's transform drops it.", v.Name, s.Topic, s.subject())
	case v.Source == "":
		return causef(Unknown, "The view %s writes to %s, but none of its sources has %s.", v.Name, s.Topic, s.subject())
	case len(further) == 0:
		return causef(Unknown, "The trace ran out of time before %s. Trace that topic next.", v.Source)
	}
	source := &further[0]
	if v.Relay == "" && source.IsOwner && source.Value != nil {
		return causef(Unknown, "%s owns %s, but does not run the view %s for it. Give all relays the same views.", source.Relay, v.Source, v.Name)
	}
	if c, ok := s.viewFault(); ok {
		return c
	}
	behind := causeFrom(further, complete)
	if c, ok := s.viewDelay(); ok {
		return c.after(behind)
	}
	if c, ok := s.unusedSource(source); ok {
		return c.after(behind)
	}
	// The output's value must have come from somewhere, so a source that lacks the key is the wrong guess.
	blamesSender := behind.Code == Provider || behind.Code == Publisher || behind.Code == NoDemand
	onlyOutputHasKey := s.Value != nil && source.Value == nil
	if v.IsAssumed && blamesSender && onlyOutputHasKey {
		return causef(Unknown, "None of the events of %s that were tried yields %s in the view %s. Trace what it is made from in %s.",
			v.Source, s.subject(), v.Name, v.Source)
	}
	if v.IsAssumed && behind.Code == None && !s.isFresh() {
		return causef(Unknown, "%s is current, but none of its events that were tried yields %s. "+
			"Either it has not sent that, or the transform of the view %s drops it.", v.Source, s.subject(), v.Name)
	}
	if v.IsAssumed {
		return behind.and("This assumes that the view %s makes %s from %s.", v.Name, s.traced(), v.Source)
	}
	if behind.Code == None && s.has(MarkGap) {
		return causef(Gap, "The value in %s precedes a gap, or was built on one that does. The view %s has had no whole value for it since.", s.Topic, v.Name)
	}
	return behind
}

// hold returns how long the view may keep an event back.
func (v *View) hold() Seconds { return max(v.Delay, v.Every) }

// lacksInput reports whether the view's input is newer than the output.
func (s *Step) lacksInput() bool {
	in := s.View.Input
	switch {
	case in == nil:
		return false
	case s.Value == nil:
		return !in.IsRemoval
	}
	return in.Time.After(s.Value.Time) || s.lacksPatch()
}

// lacksPatch reports whether the input's patch would change an outdated value. Commit times cannot
// tell: a view with a delay or a backlog commits an older value after the patch has reached its source.
func (s *Step) lacksPatch() bool {
	if !s.has(MarkGap) || s.View.Patch == "" || s.Value.IsCut {
		return false
	}
	value := []byte(s.Value.Data)
	patched := mergepatch.Apply(value, []byte(s.View.Patch))
	unpatched := mergepatch.Apply(value, []byte("{}")) // with the same spacing
	return !bytes.Equal(patched, unpatched)
}

// viewFault explains why a view has not passed on what its source has.
func (s *Step) viewFault() (_ Cause, ok bool) {
	v := s.View
	// The output of a view that works off a backlog has a recent commit, and an old value.
	inBacklog := v.Input != nil && v.Input.Age <= v.Lag+v.hold()+noticeableLag
	mayBeLate := inBacklog || s.lacksInput() || v.IsAssumed && v.Miss == nil
	if v.Lag >= noticeableLag && mayBeLate {
		c := causef(ViewLag, "The view %s lags: its output for %s is %v overdue.", v.Name, v.Source, v.Lag)
		if v.LastError != "" {
			return c.and("Its last error: %s", v.LastError), true
		}
		return c, true
	}
	if m := v.Miss; m != nil && m.Age >= v.Delay {
		if m.Reason == ReasonTransform || !s.isFresh() {
			return s.viewMissCause(), true
		}
	}
	if !s.lacksInput() || v.Input.Age < v.hold() {
		return Cause{}, false
	}
	hasNoBase := s.has(MarkGap) || s.Value == nil && s.has(MarkLostKeys)
	if v.IsPatch && hasNoBase {
		return causef(Withheld, "The view %s withholds patches for %s: its value in %s precedes a gap or was lost. "+
			"It needs a whole value or a snapshot.", v.Name, s.subject(), s.Topic), true
	}
	isOverdue := v.Input.Age >= v.hold()+noticeableLag
	isBeyondSkew := s.Value == nil || s.Value.Age-v.Input.Age >= noticeableLag
	if !isOverdue || !isBeyondSkew {
		return Cause{}, false
	}
	if s.Value == nil && s.has(MarkLostKeys) {
		return causef(Evicted, "%s has a value for %s, but the state of %s has lost keys. Check that topic's keys and bytes, and limits.memory.",
			v.Source, s.traced(), s.Topic), true
	}
	return causef(Unknown, "%s had an event %v ago that %s lacks, although the view %s does not lag. "+
		"The view may have had another transform then, or the output no longer retains it.", v.Source, v.Input.Age, s.Topic, v.Name), true
}

func (s *Step) viewMissCause() Cause {
	v, m := s.View, s.View.Miss
	if m.Reason == ReasonTransform {
		return causef(Transform, "The transform of the view %s fails on an event that %s had %v ago: %s", v.Name, v.Source, m.Age, m.Error)
	}
	return causef(Transform, "The transform of the view %s makes no item for %s of an event that %s had %v ago.",
		v.Name, s.subject(), v.Source, m.Age)
}

// unusedSource explains an old value whose source key has had newer events, none of which yields it.
func (s *Step) unusedSource(source *Step) (_ Cause, ok bool) {
	v := s.View
	switch {
	case !v.HasProgram || v.Input == nil || v.Input.Age < v.hold()+freshFor:
		return Cause{}, false
	case v.Miss != nil: // a delay still holds it back, as it always does the newest of a busy key
		return s.viewMissCause(), true
	case source.Value == nil || v.Input.Age-source.Value.Age < noticeableLag:
		return Cause{}, false
	}
	return causef(Unknown, "The last event that yields %s in the view %s is %v old, and %s has had newer ones for %q. "+
		"Either they are about something else, or the view's transform drops them.", s.subject(), v.Name, v.Input.Age, v.Source, v.SourceKey), true
}

// viewDelay explains an event that the view holds back on purpose.
func (s *Step) viewDelay() (_ Cause, ok bool) {
	v := s.View
	switch {
	case v.Input == nil || v.Input.Age >= v.hold():
		return Cause{}, false
	case v.Delay > 0:
		return causef(ViewDelay, "The view %s delays events by %v, as configured. The newest value is due in %v.", v.Name, v.Delay, v.Delay-v.Input.Age), true
	case s.lacksInput() && !s.isFresh():
		return causef(ViewDelay, "The view %s passes a key on only every %v, as configured. A newer value is waiting.", v.Name, v.Every), true
	}
	return Cause{}, false
}

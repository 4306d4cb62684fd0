package trace

import (
	"context"
	"strings"
	"testing"
	"time"
)

func valueAged(age Seconds) *Value {
	return &Value{Age: age, Time: time.Unix(1e9-int64(age), 0)}
}

// owned returns the findings of an owner whose value has this age, while its topic has other events.
func owned(age Seconds, marks ...Mark) Findings {
	c := &Copy{Relay: "a", IsOwner: true, Value: valueAged(age), LastEvent: new(Seconds(0)), Marks: marks}
	return Findings{Copy: c, Head: 9, Seq: 9, IsFed: true}
}

func (f Findings) fedBy(feed Feed) Findings {
	feed.Name, feed.Relay = "f", "a"
	if feed.Status == "" {
		feed.Status = "up"
	}
	f.Feeds = append(f.Feeds, feed)
	return f
}

func (f Findings) derivedBy(view View) Findings {
	view.Name, view.Relay, view.Source, view.SourceKey = "v", "a", "source", "k"
	f.Views = []View{view}
	return f
}

func missed(reason string, ages ...Seconds) (r Recording) {
	for _, age := range ages {
		r.Misses = append(r.Misses, Message{Reason: reason, Age: age})
	}
	return r
}

// missedLike returns a miss of a second ago, whose kind first came so long ago.
func missedLike(since Seconds, isSimilar bool) Feed {
	m := Message{Reason: ReasonNoOutput, Age: 1, KindSince: since, IsSimilar: isSimilar}
	return Feed{Recording: Recording{Misses: []Message{m}}}
}

func TestFeedThatRefusesAKeyIsNotBlamedForAnothers(t *testing.T) {
	for _, c := range []struct {
		first, second Feed
		want          string
	}{
		{Feed{Demand: DemandRefused}, Feed{Demand: DemandSubscribed}, "The feed second is connected"},
		{Feed{Demand: DemandRefused, Status: "down"}, Feed{Demand: DemandWaiting}, "The feed second has not subscribed"},
		{Feed{Demand: DemandRefused}, Feed{Demand: DemandRefused}, "demand.allow does not match"},
	} {
		at := owned(60).fedBy(c.first).fedBy(c.second)
		at.Feeds[1].Name, at.Feeds[1].SilentFor = "second", new(Seconds(60))
		got := Follow(t.Context(), Query{Topic: "t", Key: "k"}, func(context.Context, Query) (map[string]Findings, []string) {
			return map[string]Findings{"a": at}, nil
		})
		if !strings.Contains(got.Cause.Text, c.want) {
			t.Errorf("got %q, want %q", got.Cause.Text, c.want)
		}
	}
}

func TestCauses(t *testing.T) {
	follower := Findings{Copy: &Copy{Relay: "b", Value: valueAged(90)}, Head: 3, Seq: 3}
	unfed := owned(60)
	unfed.IsFed = false
	keyless := owned(60)
	keyless.Copy.Value = nil
	failing := Feed{Recording: Recording{Latest: &Message{Reason: ReasonTransform, Error: "cannot add"}}}
	delayedMiss := View{HasProgram: true, Delay: 10, Input: valueAged(70), Miss: &Message{Reason: ReasonNoOutput}}
	kept := func(s Seconds) Feed { return Feed{Recording: Recording{Kept: &s, KeptAll: &s}} }
	for name, c := range map[string]struct {
		at, source, atOther Findings
		missing             []string
		code                Code
		text                string
	}{
		"fresh":                      {at: owned(1).fedBy(Feed{}), code: None},
		"fresh, other kinds skip":    {at: owned(1).fedBy(Feed{Recording: missed(ReasonNoOutput, 0)}), code: None, text: "A newer message"},
		"miss before the value":      {at: owned(60).fedBy(Feed{Recording: missed(ReasonNoOutput, 70)}), code: Provider},
		"miss after the value":       {at: owned(60).fedBy(Feed{Recording: missed(ReasonNoOutput, 50)}), code: Transform},
		"one notice after a gap":     {at: owned(60, MarkGap).fedBy(Feed{Recording: missed(ReasonNoOutput, 50)}), code: Unknown},
		"a new kind of miss":         {at: owned(60).fedBy(missedLike(59, false)), code: Transform},
		"heartbeats list the key":    {at: owned(60).fedBy(missedLike(300, false)), code: Unknown, text: "also came before"},
		"another spelling":           {at: owned(60).fedBy(missedLike(59, true)), code: Unknown, text: "resembles"},
		"heartbeats resemble it":     {at: owned(60).fedBy(missedLike(300, true)), code: Provider},
		"gaps of other keys' errors": {at: owned(0, MarkGap).fedBy(failing), code: Gap, text: "cannot add"},
		"only the log has it":        {at: owned(1, MarkEvicted), code: Evicted},
		"a delayed view drops it":    {at: owned(60).derivedBy(delayedMiss), source: owned(0), code: Transform},
		"newer events yield nothing": {at: owned(60).derivedBy(View{HasProgram: true, Input: valueAged(60)}), source: owned(0), code: Unknown},
		"wrong guess of the source":  {at: owned(60).derivedBy(View{HasProgram: true, IsAssumed: true}), source: keyless, code: Unknown},
		"short memory is admitted":   {at: owned(60).fedBy(kept(30)), code: Provider, text: "only for the last 30s"},
		"hardly any memory":          {at: owned(60).fedBy(kept(1)), code: Unknown},
		"feed was removed":           {at: owned(60), code: Publisher, text: "A feed has written"},
		"gap":                        {at: owned(60, MarkGap).fedBy(Feed{}), code: Gap},
		"withheld, then published":   {at: owned(1, MarkGap).fedBy(Feed{Recording: missed(ReasonWithheld, 9)}), code: Withheld},
		"down":                       {at: owned(60).fedBy(Feed{Status: "down", DownFor: 20, Error: "401", Recording: missed(ReasonNoOutput, 30)}), code: FeedDown, text: "401"},
		"down since nothing maps":    {at: owned(60).fedBy(Feed{Status: "down", DownFor: 20, Recording: missed(ReasonNoOutput, 1)}), code: Transform},
		"feed is down for its lag":   {at: owned(0).fedBy(Feed{Status: "down", IsLate: true, Lag: 8}), code: FeedLag},
		"provider is late":           {at: owned(0).fedBy(Feed{EventDelay: new(Seconds(60))}), code: Provider},
		"provider is on time":        {at: owned(0).fedBy(Feed{EventDelay: new(Seconds(0.3))}), code: None},
		"delay of a poll":            {at: owned(0).fedBy(Feed{EventDelay: new(Seconds(50)), Poll: 60}), code: None},
		"feed lags":                  {at: owned(0).fedBy(Feed{Lag: 8}), code: FeedLag},
		"poll repeats":               {at: owned(60).fedBy(Feed{Poll: 5, Recording: Recording{LastItem: new(Seconds(1))}}), code: Provider, text: "not changed"},
		"before the next poll":       {at: owned(40).fedBy(Feed{Poll: 60}), code: None},
		"publisher below a prefix":   {at: unfed.fedBy(Feed{IsShared: true}), code: Publisher, text: `not sent "k" for 1m0s`},
		"ended":                      {at: owned(60, MarkEnded), code: Ended},
		"follower behind":            {at: owned(4), atOther: follower, code: Replication, text: "viewers at b"},
		"follower just behind":       {at: owned(0), atOther: follower, code: None},
		"owner is older":             {atOther: follower, missing: []string{"old"}, code: Unknown, text: "no response from old"},
		"puller is older":            {at: Findings{Copy: owned(60).Copy, Feeds: []Feed{{Name: "f"}}}, missing: []string{"old"}, code: Unknown},
		"backlog":                    {at: owned(0).derivedBy(View{Lag: 30, Input: valueAged(20)}), source: owned(20), code: ViewLag},
		"lag of other keys":          {at: owned(600).derivedBy(View{Lag: 30, Input: valueAged(601)}), source: owned(601), code: Publisher},
		"delay":                      {at: owned(0).derivedBy(View{Delay: 900, Input: valueAged(1)}), source: owned(1), code: ViewDelay},
		"delay has passed":           {at: owned(100).derivedBy(View{Delay: 900, Input: valueAged(1000)}), source: owned(1000), code: Publisher},
		"every":                      {at: owned(20).derivedBy(View{Every: 30, Input: valueAged(1)}), source: owned(1), code: ViewDelay},
		"output lacks it, no lag":    {at: owned(60).derivedBy(View{Input: valueAged(30)}), source: owned(30), code: Unknown},
		"clock skew is no evidence":  {at: owned(31).derivedBy(View{Input: valueAged(30)}), source: owned(30), code: Publisher},
	} {
		got := Follow(t.Context(), Query{Topic: "t", Key: "k"}, func(_ context.Context, q Query) (map[string]Findings, []string) {
			if q.Topic == "source" {
				return map[string]Findings{"a": c.source}, c.missing
			}
			for _, view := range c.at.Views { // both relays have the same views
				c.atOther.Views = append(c.atOther.Views, View{Name: view.Name})
			}
			return map[string]Findings{"a": c.at, "b": c.atOther}, c.missing
		}).Cause
		if got.Code != c.code || !strings.Contains(got.Text, c.text) {
			t.Errorf("%s: got %+v, want %s with %q", name, got, c.code, c.text)
		}
	}
}

func TestFollowEndsInACycle(t *testing.T) {
	got := Follow(t.Context(), Query{Topic: "source", Key: "k"}, func(context.Context, Query) (map[string]Findings, []string) {
		return map[string]Findings{"a": owned(1).derivedBy(View{})}, nil
	})
	if len(got.Steps) != maxSteps || got.Cause.Code != Unknown {
		t.Errorf("%d steps, %+v", len(got.Steps), got.Cause)
	}
}

func TestViewThatOnlySomeRelaysHave(t *testing.T) {
	configured := func(v View) Findings {
		v.Name = "v"
		return Findings{Views: []View{v}}
	}
	edge := Findings{IsEdge: true}
	for name, c := range map[string]struct {
		a, b Findings
		want string
	}{
		"a feed writes instead":          {owned(60).fedBy(Feed{}), configured(View{Source: "source"}), "but not at a."},
		"the source's owner lacks it":    {owned(60), configured(View{HasProgram: true}), "but not at a."},
		"only the source's owner has it": {owned(60), Findings{}.derivedBy(View{Lag: 30, Input: valueAged(20)}), "The view v lags"},
		"only an edge lacks it":          {edge, configured(View{Source: "source"}), "No event has been published to source"},
	} {
		got := Follow(t.Context(), Query{Topic: "t", Key: "k"}, func(_ context.Context, q Query) (map[string]Findings, []string) {
			if q.Topic == "source" {
				return map[string]Findings{"a": {}, "b": {}}, nil
			}
			return map[string]Findings{"a": c.a, "b": c.b}, nil
		}).Cause
		if !strings.Contains(got.Text, c.want) {
			t.Errorf("%s: got %+v, want %q", name, got, c.want)
		}
	}
}

// In a ticker the owner's value is always fresh, so its age shows nothing.
func TestARelayThatDoesNotKeepUpIsNamed(t *testing.T) {
	pace := PaceOf(6, time.Now().Add(-20*time.Second))
	edge := Findings{Copy: &Copy{Relay: "e", Value: valueAged(6)}, Head: 2, Pace: pace}
	mirror := Findings{Copy: &Copy{Relay: "relay", IsMirror: true}, Pace: PaceOf(7, time.Now().Add(-time.Hour))}
	for want, found := range map[string]map[string]Findings{
		"e is 6s behind, and skipped events 2": {"a": owned(0), "e": edge},
		"This mirror is 7s behind.":            {"relay": mirror},
	} {
		got := Follow(t.Context(), Query{Topic: "t", Key: "k"}, func(context.Context, Query) (map[string]Findings, []string) {
			return found, nil
		})
		if got.Cause.Code != Replication || !strings.Contains(got.Cause.Text, want) {
			t.Errorf("got %+v, want %q", got.Cause, want)
		}
		if s := &got.Steps[0]; s.has(MarkBehind) != s.IsMirror {
			t.Errorf("the copy at %s has the marks %q", s.Relay, s.Marks)
		}
	}
}

func TestASlowRelayHidesNoOtherFault(t *testing.T) {
	owner := owned(600)
	owner.Copy.LastEvent = new(Seconds(600))
	edge := Findings{Copy: &Copy{Relay: "e", Value: valueAged(600)}, Head: owner.Head, Pace: PaceOf(0, time.Now())}
	got := Follow(t.Context(), Query{Topic: "t", Key: "k"}, func(context.Context, Query) (map[string]Findings, []string) {
		return map[string]Findings{"a": owner, "e": edge}, nil
	})
	for _, want := range []string{"e skipped events", "Further back: The publisher is quiet"} {
		if !strings.Contains(got.Cause.Text, want) {
			t.Errorf("got %q, want %q", got.Cause.Text, want)
		}
	}
}

package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"freshet/origin/sse"
)

// A View derives topics from those that Match selects. Exactly one of Prefix and Topic is set.
type View struct {
	Match     string        `key:"match"`
	Prefix    string        `key:"prefix"`
	Topic     string        `key:"topic"`
	Every     time.Duration `key:"every"`     // 0 = no conflation
	Delay     time.Duration `key:"delay"`     // 0 = none
	Transform string        `key:"transform"` // a jq program; "" = events pass unchanged
}

// mostViews bounds the linear search for a topic's views.
const mostViews = 100

// Name identifies the view in metrics, and its cursors across reloads and restarts.
func (v View) Name() string { return v.Match + " -> " + cmp.Or(v.Topic, v.Prefix+"*") }

// Outputs returns the topic that the view writes, or the prefix of all of them with a final "*".
func (v View) Outputs() string {
	switch {
	case v.Topic != "":
		return v.Topic
	case v.Transform != "":
		return v.Prefix + "*"
	}
	return v.Prefix + v.Match
}

// includes reports whether pattern a has all topics of pattern b.
func includes(a, b string) bool {
	prefix, wild := strings.CutSuffix(a, "*")
	return a == b || wild && strings.HasPrefix(b, prefix)
}

func overlap(a, b string) bool { return includes(a, b) || includes(b, a) }

func parseViews(text string) ([]View, error) {
	return parseYAML(text, "views", "[{match: quotes/*, prefix: slow/, every: 30s}]", sections[View])
}

// checkViews checks all but the programs, which are compiled when the views are opened.
func (l *loader) checkViews() {
	views, before := l.config.Views, len(l.problems)
	if len(views) > mostViews {
		l.complain("views", fmt.Sprintf("has %d views, at most %d are allowed", len(views), mostViews))
		return
	}
	if len(views) > 0 && l.config.Mirror.On() {
		l.complain("mirror.of", "a mirror is read-only: configure views at the cluster")
	}
	for i, v := range views {
		path := fmt.Sprintf("views[%d]", i)
		if v.Match == "" {
			l.complain(path+".match", "is missing: want a topic, or a prefix like quotes/*")
		} else if err := sse.CheckPattern(v.Match); err != nil {
			l.complain(path+".match", err.Error())
		}
		_, err := sse.ParsePublishedTopic(cmp.Or(v.Topic, v.Prefix+"x"))
		copies := slices.IndexFunc(views[:i], func(o View) bool {
			return o.Prefix == v.Prefix && o.Topic == v.Topic && o.Transform == v.Transform && overlap(o.Match, v.Match)
		})
		switch twin := slices.IndexFunc(views, func(o View) bool { return o.Name() == v.Name() }); {
		case (v.Prefix == "") == (v.Topic == ""):
			l.complain(path, "needs either prefix or topic")
		case err != nil && v.Topic != "":
			l.complain(path+".topic", err.Error())
		case err != nil:
			l.complain(path+".prefix", fmt.Sprintf("%q cannot begin a topic's name: write it like slow/", v.Prefix))
		case twin < i:
			l.complain(path, fmt.Sprintf("has the match and the output of views[%d]: one transform can output several items", twin))
		case copies >= 0:
			l.complain(path+".match", fmt.Sprintf("overlaps views[%d], which has the same output: all matching views run, so each event would appear twice", copies))
		case v.Every > 0 && v.Delay > 0:
			l.complain(path+".delay", "cannot be combined with every: chain two views, every first")
		}
		within(l, path+".every", v.Every, 0, 24*time.Hour)
		within(l, path+".delay", v.Delay, 0, year)
	}
	if len(l.problems) > before {
		return
	}
	for i, v := range views {
		path := fmt.Sprintf("views[%d]", i)
		if circle := findCircle(views, []int{i}, map[int]bool{}); circle != "" {
			l.complain(path, "reads its own output, which is a circle: "+circle)
			return
		}
		if key, age := l.shortestAge(v.Match); age <= v.Delay {
			l.complain(path+".delay", fmt.Sprintf("%v is not less than %s (%v): %s would lose events before they are due; raise it", v.Delay, key, age, v.Match))
		}
	}
}

// findCircle describes a chain of views that continues path and leads back to its first; "" = none does.
func findCircle(views []View, path []int, visited map[int]bool) string {
	last := views[path[len(path)-1]]
	for i, next := range views {
		if visited[i] || !overlap(last.Outputs(), next.Match) {
			continue
		}
		if visited[i] = true; i == path[0] {
			return last.Name()
		}
		if rest := findCircle(views, append(path, i), visited); rest != "" {
			return last.Name() + ", " + rest
		}
	}
	return ""
}

// shortestAge returns the least age that applies to a topic of the pattern, and its setting.
func (l *loader) shortestAge(pattern string) (key string, age time.Duration) {
	topics := &l.config.Topics
	for i, r := range append(slices.Clone(topics.Rules.List()), Rule{Match: "*"}) {
		if its := *cmp.Or(r.Age, &topics.Age); overlap(r.Match, pattern) && (key == "" || its < age) {
			if key, age = "topics.age", its; r.Age != nil {
				key = fmt.Sprintf("topics.rules[%d].age", i)
			}
		}
		if includes(r.Match, pattern) {
			break
		}
	}
	return key, age
}

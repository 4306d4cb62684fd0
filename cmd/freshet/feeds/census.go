package feeds

import (
	"cmp"
	"slices"

	"freshet/cmd/freshet/internal/keyplan"
	"freshet/origin"
)

// A Census describes a feed that a relay pulls.
type Census struct {
	Feed   string  `json:"feed"`
	Lag    float64 `json:"lag"`              // see origin.Source.Lag; seconds
	Topics int     `json:"topics,omitempty"` // how many topics of a template are pulled now
	Status string  `json:"status,omitempty"` // up, connecting or down; of a template, that of its worst topic

	EventDelay *float64 `json:"event_delay,omitempty"` // see origin.Source.EventDelay; seconds; nil = unknown

	Demand *keyplan.Status `json:"demand,omitempty"` // nil = the feed has none
}

// Census lists the feeds that this relay pulls now, by name.
func (f *Feeds) Census() []Census {
	list := []Census{}
	for _, source := range f.steadySources() {
		feed := censusOf(source)
		if plan := planOf(source); plan != nil {
			feed.Demand = new(plan.Status())
		}
		list = append(list, feed)
	}
	for source, topics := range f.templates.pulled() {
		feed := censusOf(source)
		feed.Topics = topics
		list = append(list, feed)
	}
	troubled := f.outages.statuses()
	for i := range list {
		list[i].Status = cmp.Or(troubled[list[i].Feed], "up")
	}
	slices.SortFunc(list, func(a, b Census) int { return cmp.Compare(a.Feed, b.Feed) })
	return list
}

func censusOf(source *origin.Source) Census {
	feed := Census{Feed: source.Name, Lag: source.Lag().Seconds()}
	if delay, ok := source.EventDelay(); ok {
		feed.EventDelay = new(delay.Seconds())
	}
	return feed
}

// steadySources returns those that this relay pulls now.
func (f *Feeds) steadySources() (sources []*origin.Source) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, feed := range f.steady {
		if source := feed.pulled.Load(); source != nil {
			sources = append(sources, source)
		}
	}
	return sources
}

// statuses returns the Census.Status of each feed that is not up, by name.
func (o *outages) statuses() map[string]string {
	o.mu.Lock()
	defer o.mu.Unlock()
	status := map[string]string{}
	for s, since := range o.pulled {
		switch {
		case since.IsZero():
		case o.isDown(s):
			status[s.Feed] = "down"
		case status[s.Feed] == "":
			status[s.Feed] = "connecting"
		}
	}
	return status
}

// pulled returns how many topics are pulled from each source.
func (ts *templates) pulled() map[*origin.Source]int {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	count := map[*origin.Source]int{}
	for _, t := range ts.topics {
		if t.pulled() {
			count[t.newest.source]++
		}
	}
	return count
}

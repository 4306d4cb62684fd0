package feeds

import (
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"freshet/cmd/freshet/internal/trace"
	"freshet/origin"
)

// A sink is what steadyFeed and templates are to a source.
type sink interface {
	origin.Sink
	ExpectRepeats(topic string)
}

// A recordingSink has the optional methods with which a source passes on its messages. It belongs to
// one source, so no message outlives the settings that say which of its words are secret.
type recordingSink struct {
	sink
	*trace.Recorder
}

// recordMessages gives a source a recorder. Call it after its Sink and Health are set.
func recordMessages(source *origin.Source) {
	recorder, health := trace.NewRecorder(), source.Health
	source.Sink = recordingSink{source.Sink.(sink), recorder}
	source.Health = func(topic string, err error) {
		var failure string
		if err != nil {
			failure = source.Describe(err) // now, while the login still knows the secrets that it may quote
		}
		recorder.SetHealth(topic, failure)
		health(topic, err)
	}
}

func recorderOf(source *origin.Source) *trace.Recorder { return source.Sink.(recordingSink).Recorder }

// Trace describes the feeds that may write to a topic. relay is this one's name, for those that it pulls.
func (f *Feeds) Trace(q trace.Query, relay string) (feeds []trace.Feed) {
	all := f.configured.Load()
	pulled := f.steadySources()
	for _, source := range all.steady {
		if !brings(source, q.Topic) {
			continue
		}
		names, _ := source.Topics()
		feed := trace.Feed{Name: source.Name, IsShared: !slices.Contains(names, q.Topic)}
		if slices.Contains(pulled, source) {
			feed.Relay = relay
			feed.Lag = trace.SecondsOf(source.Lag())
			feed.SilentFor = new(trace.SecondsOf(source.EventAge()))
			f.outages.describe(&feed, scopesOf(source)[0]) // they all have the same health
		}
		feeds = append(feeds, all.completed(feed, source, source.Topic, q))
	}
	if source := all.template(q.Topic); source != nil {
		feed := trace.Feed{Name: source.Name, IsTemplate: true, IsShared: true}
		if f.templates.isPulled(q.Topic) {
			feed.Relay = relay
			feed.Lag = trace.SecondsOf(source.TopicLag(q.Topic))
			f.outages.describe(&feed, scope{source.Name, q.Topic})
		}
		feeds = append(feeds, all.completed(feed, source, q.Topic, q))
	}
	slices.SortFunc(feeds, func(a, b trace.Feed) int { return strings.Compare(a.Name, b.Name) })
	return feeds
}

// completed adds what a source has recorded. pullTopic is the topic under which it reports its health.
func (c *configured) completed(feed trace.Feed, source *origin.Source, pullTopic string, q trace.Query) trace.Feed {
	settings, recorder := c.settings[source].feed, recorderOf(source)
	feed.Poll = trace.SecondsOf(settings.Poll)
	if feed.Status != "up" {
		feed.Error = recorder.Failure(pullTopic)
	}
	if plan := planOf(source); plan != nil && q.Key != "" {
		feed.Demand = plan.StandingOf(q.Key) // without a pull it is only known whether the key is refused
	}
	if feed.Relay == "" {
		return feed
	}
	feed.SnapshotError = recorder.SnapshotFailure()
	if delay, ok := source.EventDelay(); ok {
		feed.EventDelay = new(trace.Seconds(delay.Round(time.Millisecond).Seconds()))
	}
	configured := secretsOf(settings, os.Environ()).inEvents()
	feed.Recording = recorder.Search(q, trace.Redactor{
		Message: func(text string) string {
			if source.Login != nil {
				text = source.Login.Redact(text)
			}
			return configured(text)
		},
		Error: func(text string) string { return source.Describe(errors.New(text)) },
	})
	return feed
}

// describe sets the status of a feed that this relay pulls.
func (o *outages) describe(feed *trace.Feed, s scope) {
	o.mu.Lock()
	defer o.mu.Unlock()
	since, known := o.pulled[s]
	switch {
	case !known:
		feed.Status = "connecting"
	case since.IsZero():
		feed.Status = "up"
	case !o.isDown(s):
		feed.Status, feed.DownFor = "connecting", trace.Since(since)
	default:
		feed.Status, feed.DownFor = "down", trace.Since(since)
		feed.IsLate = o.causes[s] == causeLag
	}
}

// isPulled reports whether this relay pulls a template's topic.
func (ts *templates) isPulled(topic string) bool {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t := ts.topics[topic]
	return t != nil && t.pulled()
}

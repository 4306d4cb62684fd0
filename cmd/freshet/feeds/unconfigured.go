package feeds

import (
	"context"
	"slices"
	"strings"
	"time"

	"freshet/cluster"
)

// A feed's log outlives its configuration. So a relay that owns the log and lacks the feed must ask
// the others: either the feed was removed everywhere, or it is expected and nobody pulls it.

const configuredQuestion cluster.Question[struct{}, map[string][]scope] = "feeds-configured"

const unconfiguredCheck = 3 * time.Second

// answerConfigured returns the scopes of this relay's steady feeds, by the names of their logs.
func (f *Feeds) answerConfigured(context.Context, struct{}) (map[string][]scope, error) {
	scopes := map[string][]scope{}
	for log, source := range f.configured.Load().steady {
		scopes[log] = scopesOf(source)
	}
	return scopes, nil
}

// watchUnconfigured reports feeds that only other relays have and this one must pull, until ctx ends.
func (f *Feeds) watchUnconfigured(ctx context.Context, n *cluster.Node) {
	var before map[string][]scope
	every(ctx, unconfiguredCheck, func() {
		now := f.unconfigured(ctx, n)
		for log, scopes := range before {
			if now[log] == nil && f.steadyFeed(log).pulled.Load() == nil { // else the pull has taken over
				f.outages.forget(scopes...)
			}
		}
		for log, scopes := range now {
			f.outages.set(false, scopes...)
			if before[log] == nil {
				f.log.Warn("feed not pulled by any relay: this one has to, and it is not configured here; "+
					"configure the same feeds on every relay that can own topics", "feed", strings.TrimPrefix(log, feedLog))
			}
		}
		f.metrics.unconfigured.Set(float64(len(now)))
		before = now
	})
}

func (f *Feeds) unconfigured(ctx context.Context, n *cluster.Node) map[string][]scope {
	feeds := f.steadyFeeds()
	if !slices.ContainsFunc(feeds, (*steadyFeed).lacksSource) {
		return nil
	}
	found := map[string][]scope{}
	for _, theirs := range configuredQuestion.AskAll(ctx, n, struct{}{}) {
		for _, feed := range feeds {
			if scopes := theirs[feed.topic]; scopes != nil && feed.lacksSource() {
				found[feed.topic] = scopes
			}
		}
	}
	return found
}

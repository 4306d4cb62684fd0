package feeds

import (
	"context"
	"errors"
	"net/http"
	"time"

	"freshet/cluster"
)

// The cluster gives a steady feed to a relay at a start, a drain or a failover. From then on that relay decides
// where the feed goes. Its home is the relay that the hash names.
//
//	the feed                               goes to                        when
//	is at another relay                    its home                       that has been ready for homeAfter
//	began as the cluster formed            its home                       at once, before viewers are there
//	was refused while its home was away    its home                       at once: nothing is lost by trying
//	is refused                             a relay whose probe passes     see placement_refusal.go
//	cannot be pulled here at all           the first relay that has it    after unableFor; to its home at once
//
// A feed does not return to a home that was refused, until that restarts. A relay of a release before 0.10.0
// hands each feed to its home at once. So it gets the feeds whose home it is, and no others.

const (
	placementTick = time.Second
	// homeAfter is how long a relay must have been ready. One that keeps crashing would cause two gaps each time.
	homeAfter = 2 * time.Minute
	// Relays that became ready within startSpread form a cluster together, for formingTime. The first of them
	// takes all feeds by chance.
	startSpread = 3 * time.Second
	formingTime = 10 * time.Second
	// unableFor lets a new feed's configuration reach its home before the feed starts elsewhere.
	unableFor = 5 * time.Second
)

const fitnessQuestion cluster.Question[struct{}, fitness] = "feeds-fitness"

// A fitness says which feeds a relay can take. The zero value can take none.
type fitness struct {
	ReadyFor int64                  `json:"ready_for"`       // in milliseconds
	Feeds    map[string]feedFitness `json:"feeds,omitempty"` // those that are configured, by log; none unless it is ready

	isOlder bool // its release lacks the question
}

type feedFitness struct {
	WasRefused bool `json:"was_refused,omitempty"` // the relay has given the feed up since it started
}

var errUnconfigured = errors.New("the feed is not configured here")

func (f *Feeds) answerFitness(context.Context, struct{}) (fitness, error) {
	readyAt := f.readyAt.Load()
	if readyAt == nil {
		return fitness{}, nil
	}
	answer := fitness{ReadyFor: time.Since(*readyAt).Milliseconds(), Feeds: map[string]feedFitness{}}
	for log := range f.configured.Load().steady {
		answer.Feeds[log] = feedFitness{WasRefused: f.steadyFeed(log).standing.wasRefused()}
	}
	return answer, nil
}

// A survey asks each relay for its fitness at most once, and only if that is needed.
type survey struct {
	node    *cluster.Node
	answers map[string]fitness
}

func (s survey) of(ctx context.Context, relay string) fitness {
	answer, isKnown := s.answers[relay]
	if isKnown {
		return answer
	}
	answer, err := fitnessQuestion.Ask(ctx, s.node, relay, struct{}{})
	if err != nil {
		answer = fitness{isOlder: statusOf(err) == http.StatusNotFound}
	}
	s.answers[relay] = answer
	return answer
}

// firstWith returns the first other relay that can pull a feed, and prefers one that was not refused; "" = none can.
func (s survey) firstWith(ctx context.Context, log string) (fallback string) {
	for _, relay := range s.node.PossibleOwners(log) {
		if relay == s.node.Name {
			continue
		}
		feed, has := s.of(ctx, relay).Feeds[log]
		if has && !feed.WasRefused {
			return relay
		}
		if has && fallback == "" {
			fallback = relay
		}
	}
	return fallback
}

// statusOf returns the HTTP status of an error, or 0.
func statusOf(err error) int {
	var status interface{ HTTPStatus() int }
	if errors.As(err, &status) {
		return status.HTTPStatus()
	}
	return 0
}

// noteReady waits until this relay is ready, and records when that was.
func (f *Feeds) noteReady(ctx context.Context, n *cluster.Node) {
	select {
	case <-n.Joined():
		f.readyAt.Store(new(time.Now()))
	case <-ctx.Done():
	}
}

// placeFeeds tells the cluster where the feeds of this relay belong, until ctx ends.
func (f *Feeds) placeFeeds(ctx context.Context, n *cluster.Node) {
	every(ctx, placementTick, func() {
		others := survey{n, map[string]fitness{}}
		for _, feed := range f.steadyFeeds() {
			feed.reviewPlace(ctx, others)
		}
	})
}

func (f *steadyFeed) reviewPlace(ctx context.Context, others survey) {
	inability := f.inability()
	now := f.standing.review(inability != nil)
	if now.isBlamed && inability == errUnconfigured && others.firstWith(ctx, f.topic) == "" {
		f.standing.acquit() // the feed is removed everywhere
	}
	if now.isOwner {
		f.standing.propose(f.chooseMove(ctx, others, now, inability))
	}
}

// inability returns why this relay cannot even try the origin, or nil.
func (f *steadyFeed) inability() error {
	if f.all.configured.Load().steady[f.topic] == nil {
		return errUnconfigured
	}
	return f.store.node.CheckPublishing()
}

// chooseMove applies the table above to a feed that this relay owns.
func (f *steadyFeed) chooseMove(ctx context.Context, others survey, now situation, inability error) move {
	order := others.node.PossibleOwners(f.topic)
	var home fitness
	if len(order) > 0 && order[0] != others.node.Name {
		home = others.of(ctx, order[0])
	}
	atHome, isHomeAble := home.Feeds[f.topic]
	if !isHomeAble {
		f.homeAwayAt = time.Now()
	}
	isWelcome := isHomeAble && !atHome.WasRefused
	switch {
	case home.isOlder, isWelcome && inability != nil, isWelcome && f.isDueAtHome(home, now):
		return move{to: order[0]}
	case inability != nil && now.unableFor >= unableFor:
		return move{to: others.firstWith(ctx, f.topic), cause: inability}
	}
	return move{}
}

func (f *steadyFeed) isDueAtHome(home fitness, now situation) bool {
	readyAt := time.Now().Add(-time.Duration(home.ReadyFor) * time.Millisecond)
	own := f.all.readyAt.Load()
	isForming := own != nil && time.Since(*own) < formingTime && readyAt.Sub(*own).Abs() < startSpread
	if isForming || time.Since(readyAt) >= homeAfter {
		return true
	}
	if now.refusedSince.IsZero() {
		return false
	}
	return now.refusedSince.Before(readyAt) || now.refusedSince.Before(f.homeAwayAt)
}

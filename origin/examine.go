package origin

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"time"

	"freshet/origin/internal/continuity"
	"freshet/origin/internal/health"
	"freshet/origin/internal/repeats"
	"freshet/origin/internal/replay"
	"freshet/origin/sse"
)

// This file has a Source's rules for a program that examines an origin, as "freshet feed check" does. It
// decides nothing itself.

// What a Source expects of an origin. The values may change between releases.
const (
	RememberedEvents = repeats.Size       // how many repeats it recognizes after a reconnect
	ReplayQuiet      = replay.Quiet       // the pause after which FollowFrom takes a replay as over
	LastingTime      = health.LastingTime // a response that ends sooner, without an event, is a failure
	SnapshotWait     = repairWait         // how long a stream waits for the response of the SnapshotURL
)

// A Resumption is an origin's response to a request of an HTTPStream.
type Resumption struct {
	After    string        // the id in the request
	Err      error         // of Dial; nil = the status was 200
	Header   http.Header   // of a 200 response
	IsEmpty  bool          // the origin has ended the response, without a message or an id
	HasRetry bool          // the stream has had the field retry
	Took     time.Duration // from the request to the end
}

// Refusal reports whether a Source takes the response for a refusal of the id. After an ambiguous one, it
// gives the id up only for a stream that stays open, and so never for a long poll.
func (r Resumption) Refusal() (isRefusal, isAmbiguous bool) {
	a := continuity.Attempt{Resumed: r.After != "", IsEmpty: r.IsEmpty, Took: r.Took}
	if status, ok := errors.AsType[*StatusError](r.Err); ok {
		a.Status, a.Advised = status.Status, status.after > 0
	} else if r.Err == nil {
		a.Status, a.Advised = http.StatusOK, r.HasRetry || (&chunks{header: r.Header}).isAdvised()
	}
	return a.IsRefusal(), a.IsAmbiguous()
}

// Confirmation reports whether the header confirms the id, after which ids may skip without a gap, or names
// another, which is a gap.
func (r Resumption) Confirmation() (isConfirmed, isElsewhere bool) {
	m := continuity.Start(continuity.Rules{Resumes: true}, continuity.Stored{Given: continuity.Bookmark{Cursor: r.After}})
	loss := m.Opened((&chunks{header: r.Header}).resumedAt())
	return m.IsProven(), loss == continuity.ResumedElsewhere
}

// StepsUntilCounting takes the ids of one connection. It returns after how many more steps of one a Source takes
// them for a count, and so sees a loss when they skip. mayCount is false if they are no such numbers.
func StepsUntilCounting(ids []string) (steps int, mayCount bool) {
	return continuity.StepsUntilCounting(ids)
}

// TrySnapshot requests the SnapshotURL as after a gap on the connection to URLs[url], and publishes nothing. It
// returns the items with their topics, and the response's header and Age. Dropped gets the other items' errors.
func (s *Source) TrySnapshot(ctx context.Context, url int) (items []sse.Event, h http.Header, age time.Duration, err error) {
	if err := s.setUp(); err != nil {
		return nil, nil, 0, err
	}
	if s.SnapshotURL == "" || url < 0 || url >= len(s.URLs) {
		return nil, nil, 0, errors.New("origin: TrySnapshot needs a SnapshotURL, and the index of one of URLs")
	}
	p := s.newPull(s.Topic, s.URLs, continuity.Start(continuity.Rules{}, continuity.Stored{}), pause{}, 0)
	defer p.scope.health.Stop()
	defer p.caller.session.Close()
	p.caller.url, p.conn.url = s.URLs[url], s.URLs[url]
	var result response
	for range 2 { // a reused login may have expired
		request, err := p.out.repairer.snapshotRequest(ctx)
		if err != nil {
			return nil, nil, 0, err
		}
		result = s.loadSnapshot(ctx, request)
		if !request.retries(result.err) {
			break
		}
	}
	if result.err != nil {
		return nil, nil, 0, result.err
	}
	p.repair.lost.add("")
	byTopic, losses := p.out.differ.itemsByTopic(ctx, result.outputs)
	for _, loss := range losses {
		p.scope.drop(reasonOf(loss.Err), loss.Err)
	}
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		for _, item := range byTopic[topic] {
			item.Topic = topic
			items = append(items, item)
		}
	}
	return items, result.header, ageOf(result.header), nil
}

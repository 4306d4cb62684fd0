package node

import (
	"context"
	"errors"
	"time"
)

// A starting relay refuses viewers until it is ready, but takes publishes before that. Those wait for
// the cluster's revocations, since a relay without a history starts with none.

const (
	revocationsPoll  = 20 * time.Millisecond
	revocationsGrace = 2 * time.Second // how long a relay that is ready still waits for them
	publishPatience  = 5 * time.Second // as long as a publish waits for an owner
)

var errNoRevocations = errors.New("this relay is starting, and does not know the revoked tokens yet")

// AwaitRevocations returns nil once the relay can judge a publisher's token.
func (m *membership) AwaitRevocations(ctx context.Context) error {
	select {
	case <-m.hasRevocations:
		return nil
	default:
	}
	if err := m.CheckPublishing(); err != nil {
		return err // at once, so that the publisher tries another relay
	}
	select {
	case <-m.hasRevocations:
		return nil
	case <-time.After(publishPatience):
	case <-ctx.Done():
	case <-m.ended:
	}
	return errNoRevocations
}

// catchUp learns records until the relay has the cluster's, or is ready without them. Its result is
// that of learn.
func (v *revocations) catchUp(ctx context.Context) (lacking bool) {
	poll := time.NewTicker(revocationsPoll)
	defer poll.Stop()
	for lastUnready := time.Now(); ; {
		isReady := v.member.ready() == nil
		if !isReady {
			lastUnready = time.Now()
		}
		isCurrent := v.isComplete(ctx) && (isReady || v.isShared(ctx))
		givesUp := isReady && time.Since(lastUnready) >= revocationsGrace
		select {
		case <-v.news:
			lacking = v.learn()
		default:
		}
		if isCurrent || givesUp {
			close(v.member.hasRevocations)
			return lacking
		}
		select {
		case <-poll.C:
		case <-v.news: // viewers may come before the next poll
			lacking = v.learn()
		case <-ctx.Done():
			return lacking
		}
	}
}

// isComplete reports whether show has had all that the log's owner had.
func (v *revocations) isComplete(ctx context.Context) bool {
	log, err := v.member.Inspect(ctx, revocationLog)
	if err != nil || log.Ring == nil {
		return false
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return log.Ring.Len() == 0 || v.shown >= log.Head
}

// isShared reports whether another relay has the same log. One that this relay began alone proves nothing.
func (v *revocations) isShared(ctx context.Context) bool {
	s, ok, _ := v.member.Topic(ctx, revocationLog)
	isCopied := s.Standby != "" || len(s.Followers) > 0
	return ok && (s.Owner != v.member.Name || isCopied)
}

package origin

import (
	"sync"
	"time"

	"freshet/origin/internal/queue"
)

// A lag says how far a pull is behind its origin. Any goroutine may ask it.
type lag struct {
	mu    sync.Mutex
	queue *queue.Queue[read] // of the connection; nil = there is none
	since time.Time          // without a connection: when the pull last had all events; zero = it needs none
}

// connecting is called before each attempt.
func (l *lag) connecting() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.since.IsZero() {
		l.since = time.Now()
	}
}

// rest is called while no poll is due, and when the pull has ended.
func (l *lag) rest() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since = time.Time{}
}

func (l *lag) connected(q *queue.Queue[read]) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue = q
}

func (l *lag) disconnected() {
	since := time.Now().Add(-l.ofQueue())
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue, l.since = nil, since
}

// ofQueue returns 0 without a connection.
func (l *lag) ofQueue() time.Duration {
	l.mu.Lock()
	q := l.queue
	l.mu.Unlock()
	if q == nil {
		return 0
	}
	return q.Lag()
}

// ofOutage returns 0 with a connection.
func (l *lag) ofOutage() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.queue != nil || l.since.IsZero() {
		return 0
	}
	return time.Since(l.since)
}

// Lag returns how long the oldest message that is not committed has waited. While the Source has stopped reading
// because too much is waiting, that includes the messages which the origin holds. While Run has no connection, it
// is the time since Run last had all events. With a Template, it is the largest of the connected topics' lags.
func (s *Source) Lag() time.Duration {
	longest := max(s.lag.ofQueue(), s.lag.ofOutage())
	for _, p := range s.following.Range {
		longest = max(longest, p.(*pull).scope.lag.ofQueue())
	}
	return longest
}

// TopicLag is Lag for one topic of a Template. It is 0 unless that has a connection.
func (s *Source) TopicLag(topic string) time.Duration {
	if p, ok := s.following.Load(topic); ok {
		return p.(*pull).scope.lag.ofQueue()
	}
	return 0
}

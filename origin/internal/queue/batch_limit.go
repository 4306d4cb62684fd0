package queue

import (
	"cmp"
	"slices"
	"time"
)

// Limits of a batch, which is what the pull commits together. It has at least one read.
const (
	// A commit may take batchTrips times as long as the fastest one, plus batchTransferTime: a relay that answers
	// much later is taken for dead. The size of a batch is chosen to fit that time.
	batchTrips        = 3
	batchTransferTime = 400 * time.Millisecond
	maxBatchGrowth    = 8
	batchMemory       = 30 * time.Second // how long a size that has worked stays the limit
	minBatchBytes     = 64 << 10
	slowestLink       = 128 << 10 // bytes a second that every link is assumed to carry
	maxBatchBytes     = MaxBytes / 2

	// One topic gets only as much as keeps it at topicRate, given the latency of a commit. More at once would
	// overrun a short ring before its viewers have had a turn.
	topicRate     = 50 << 20 // bytes a second
	minTopicBytes = 64 << 10
	MinEventBytes = 256

	// The latency is measured anew after slowCommits in a row have taken slowFactor times as long as it explains,
	// as when a failover has moved the standby to another region.
	slowCommits = 3
	slowFactor  = 8

	EventFraming = 32 // about what an event takes on a link, besides its data

	MaxBatchEvents = 1 << 15                // a topic's owner recognizes the repeats of several such batches
	MaxBatchTime   = 250 * time.Millisecond // for a mapping or a transform, while viewers get nothing
)

// A BatchLimit says when a batch is full. It follows the speed of a connection's commits.
type BatchLimit struct {
	bytes      int
	topicBytes int
	events     int
	fastest    time.Duration // the shortest commit so far
	setAt      time.Time     // when bytes was last set
	latency    commitLatency
}

// A commitLatency is how long a commit takes regardless of its size. The duration of the last commit is no
// measure of that: it grows with the batch, which would then grow with it.
type commitLatency struct {
	least  time.Duration
	recent [slowCommits]time.Duration // the newest first; 0 = there were fewer commits
}

func (l *commitLatency) add(commit time.Duration) {
	const negligible = minTopicBytes * time.Second / topicRate
	copy(l.recent[1:], l.recent[:])
	l.recent[0] = commit
	l.least = min(cmp.Or(l.least, commit), commit)
	lately := slices.Min(l.recent[:])
	if lately > slowFactor*max(l.least, negligible) {
		l.least = lately
	}
}

// NewBatchLimit returns the limit for a connection's first batch. Its limit of events stays.
func NewBatchLimit(events int) BatchLimit {
	return BatchLimit{bytes: minBatchBytes, topicBytes: minTopicBytes, events: events}
}

// IsReached takes the size of a batch, and that of its largest topic.
func (l *BatchLimit) IsReached(events, bytes, topicBytes int) bool {
	return bytes >= l.bytes || topicBytes >= l.topicBytes || events >= l.events
}

// Follow takes how long the commit of so many bytes has taken. One commit at most doubles a topic's share.
func (l *BatchLimit) Follow(bytes int, commit time.Duration) {
	commit = max(commit, time.Microsecond)
	l.fastest = min(cmp.Or(l.fastest, commit), commit)
	allowed := (batchTrips*l.fastest + batchTransferTime).Seconds()
	growth := min(allowed/commit.Seconds(), maxBatchGrowth)
	carried := min(int(max(growth*float64(bytes), slowestLink*allowed, minBatchBytes)), maxBatchBytes)
	if carried >= l.bytes || growth < 1 || time.Since(l.setAt) > batchMemory {
		l.bytes, l.setAt = carried, time.Now()
	}
	l.latency.add(commit)
	l.topicBytes = max(int(min(topicRate*l.latency.least.Seconds(), 2*float64(l.topicBytes))), minTopicBytes)
}

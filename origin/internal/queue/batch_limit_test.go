package queue

import (
	"testing"
	"time"
)

func TestBatchShrinksOnASlowLink(t *testing.T) {
	var l BatchLimit
	for _, c := range []struct {
		bytes int
		took  time.Duration
		want  int
	}{
		{300, 200 * time.Millisecond, slowestLink},
		{1 << 20, 250 * time.Millisecond, 4 << 20},
		{300, 200 * time.Millisecond, 4 << 20},
		{8 << 20, 4 * time.Second, 2 << 20},
		{2 << 20, 0, maxBatchBytes},
	} {
		if l.Follow(c.bytes, c.took); l.bytes != c.want {
			t.Errorf("after %d bytes in %v: %d, want %d", c.bytes, c.took, l.bytes, c.want)
		}
	}
	l.setAt = l.setAt.Add(-2 * batchMemory)
	if l.Follow(300, 0); l.bytes != minBatchBytes {
		t.Errorf("long after the last large batch: %d", l.bytes)
	}
}

// At a single relay, a commit takes time in proportion to its size.
func TestAReplayDoesNotRaiseItsTopicsShare(t *testing.T) {
	const bytesPerSecond = topicRate / 4
	l := NewBatchLimit(MaxBatchEvents)
	l.Follow(300, 50*time.Microsecond)
	for range 100 {
		l.Follow(l.topicBytes, time.Duration(l.topicBytes)*time.Second/bytesPerSecond)
	}
	if l.topicBytes != minTopicBytes {
		t.Errorf("the topic's share is %d bytes, want %d", l.topicBytes, minTopicBytes)
	}
}

func TestTopicGetsLargeBatchesOnlyWhileCommitsAreSlow(t *testing.T) {
	l := NewBatchLimit(MaxBatchEvents)
	for _, c := range []struct {
		commit      time.Duration
		times, want int
	}{
		{100 * time.Microsecond, 3, minTopicBytes},
		{3 * time.Second, 1, minTopicBytes},
		{100 * time.Millisecond, 8, 5 << 20},
		{time.Millisecond, 1, minTopicBytes},
	} {
		for range c.times {
			l.Follow(1, c.commit)
		}
		if l.topicBytes != c.want {
			t.Errorf("after %d commits of %v: %d, want %d", c.times, c.commit, l.topicBytes, c.want)
		}
	}
}

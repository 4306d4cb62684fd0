package feedstate

import (
	"strconv"
	"testing"
)

func TestEvictsRemovalsThenTheOldestValues(t *testing.T) {
	var s State
	for i := range MaxKeys {
		s.Put("t", strconv.Itoa(i), &Event{}, i == 7)
	}
	s.Put("t", "0", &Event{ID: "newer"}, false)
	if s.Put("t", "a", &Event{}, false) || s.Has("t", "7") {
		t.Error("the removal was not evicted first")
	}
	if !s.Put("t", "b", &Event{}, false) || s.Has("t", "1") || !s.Has("t", "0") {
		t.Error("the oldest value was not evicted next")
	}
	s.Free("t")
	if s.bytes != 0 || len(s.topics) != 0 || s.values.Len() != 0 {
		t.Errorf("%d bytes, %d topics and %d values are left", s.bytes, len(s.topics), s.values.Len())
	}
}

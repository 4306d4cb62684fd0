package agree

import (
	"math"
	"math/rand/v2"
	"testing"
)

func TestStepsMissNoTopicThatStays(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		var list topicList
		for range 100 {
			list.add(new(topic))
		}
		unvisited := map[*topic]bool{}
		for _, each := range list.all {
			unvisited[each] = true
		}
		for left := math.MaxInt; left > 0; {
			var step []*topic
			if step, left = list.some(left, 7); len(step) > 7 {
				t.Fatalf("seed %d: a step has %d topics", seed, len(step))
			}
			for _, each := range step {
				delete(unvisited, each)
			}
			for range random.IntN(4) {
				dropped := list.all[random.IntN(len(list.all))]
				list.remove(dropped)
				delete(unvisited, dropped)
			}
			if random.IntN(2) == 0 {
				list.add(new(topic))
			}
		}
		if len(unvisited) > 0 {
			t.Errorf("seed %d: %d topics were missed", seed, len(unvisited))
		}
	}
}

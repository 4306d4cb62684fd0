package netloop

import (
	"testing"

	"freshet/relay/internal/congestion"
	"freshet/relay/push"
)

// A countedSocket is stuck, and counts how often the kernel is asked.
type countedSocket struct {
	*fakeSocket
	looks *int
}

func (s countedSocket) sendState() (congestion.Socket, bool) {
	*s.looks++
	return congestion.Socket{Written: 2, Acked: 1}, true
}

func stuckViewers(t *testing.T, viewers int) (r *lossRig, looks *int) {
	r, looks = newLossRig(t, &Engine{Options: push.Options{AddressShare: 1}}), new(int)
	for range viewers {
		v := r.subscribe("/events")
		v.conn.socket = countedSocket{v.kernel.fakeSocket, looks}
	}
	return r, looks
}

func TestSocketsAreSampledInParts(t *testing.T) {
	for viewers, sampled := range map[int]int{3: 3, 500: 500, 2000: 500} {
		r, looks := stuckViewers(t, viewers)
		r.rounds(1)
		r.pass(congestion.Patience)
		all := 0
		for part := range sampleSockets(sampleParts) {
			*looks = 0
			r.e.sample(part)
			r.settle()
			if all += *looks; *looks > 2*congestion.SampleSize/sampleParts {
				t.Errorf("%d viewers: one step looked at %d sockets", viewers, *looks)
			}
		}
		if all != 2*sampled {
			t.Errorf("%d viewers: a round looked %d times, want twice at each of %d", viewers, all, sampled)
		}
	}
}

// One round draws the sample, one judges it, and the end of that one has the verdict.
func TestOneSampleShowsCongestion(t *testing.T) {
	r, _ := stuckViewers(t, 100)
	r.rounds(2)
	if status := r.e.congestion.EndRound(); !status.IsCongested || status.Share != 1 {
		t.Errorf("the status is %+v", status)
	}
}

func TestSamplingWakesNoLoopWithoutConnections(t *testing.T) {
	r, _ := stuckViewers(t, 0)
	for part := range sampleSockets(sampleParts) {
		r.e.sample(part)
	}
	if tasks := r.l.inbox.Take(); len(tasks) > 0 {
		t.Errorf("the loop got %d tasks", len(tasks))
	}
}

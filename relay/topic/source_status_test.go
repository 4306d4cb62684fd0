package topic

import (
	"net/netip"
	"testing"

	"freshet/relay/push"
)

// An operator can list the topics while a subscriber still waits for a log from another relay.
func TestTopicThatAwaitsItsLogIsNotDown(t *testing.T) {
	s := newTestSet(t, Config{Logs: newFakeLogs()})
	p, err := s.Join("t", Start{}, netip.Addr{}, make(push.Signal, 1))
	if err != nil {
		t.Fatal(err)
	}
	if s.IsDown("t") {
		t.Error("the topic counts as down")
	}
	if err := p.Finish(); err != ErrNoLog {
		t.Errorf("the subscriber gets %v, want ErrNoLog", err)
	}
	p.Leave()
}

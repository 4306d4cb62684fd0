package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

// An owner whose links all have a backlog may have been replaced without having heard of it.
func TestOwnerBehindABacklogDoesNotVouch(t *testing.T) {
	onNetwork(t, 3, func(t *testing.T, c *testCluster) {
		c.relays[0].commitOnce(t, "t", "first")
		c.watching(t, "t")
		time.Sleep(time.Second)
		owner := c.owner("t")
		synctest.Wait()
		if !owner.Vouches("t") {
			t.Fatal("the owner does not vouch at rest")
		}
		owner.links.mu.Lock()
		for _, p := range owner.links.peers {
			p.link.delay.Store(int64(2 * maxPromptRoundTrip))
		}
		owner.links.mu.Unlock()
		if owner.Vouches("t") {
			t.Error("the owner vouches though no link is prompt")
		}
	})
}

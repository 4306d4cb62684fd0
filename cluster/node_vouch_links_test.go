package cluster

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster/internal/link"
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
		owner.links.setRoundTrips(t.Context(), time.Millisecond)
		if !owner.Vouches("t") {
			t.Fatal("the owner does not vouch with prompt links")
		}
		owner.links.setRoundTrips(t.Context(), 4*time.Second)
		if owner.Vouches("t") {
			t.Error("the owner vouches though no link is prompt")
		}
	})
}

// setRoundTrips replaces each link by one that has just read the answer to a ping. The protocol is not told.
func (ls *Links) setRoundTrips(ctx context.Context, roundTrip time.Duration) {
	const pingHeader = "\x80\x00\x00\x08"
	answer := binary.BigEndian.AppendUint64([]byte(pingHeader), uint64(-time.Now().Add(-roundTrip).UnixNano()))
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for name, p := range ls.peers {
		w := link.Wire{Reader: bytes.NewReader(answer), Writer: io.Discard, Flush: func() error { return nil }, Close: func() {}}
		p.link = link.New(name, w, link.Config{Route: &p.route})
		_ = p.link.Run(ctx, nil) // until the end of its input
	}
}

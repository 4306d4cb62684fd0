package node

import (
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"slices"

	"freshet/cmd/freshet/internal/tickets"
)

const ticketKeyPeers = 3 // asked in each exchange

// shareTicketKeys lets TLS sessions resume at every relay of the cluster. Keys travel only over
// authenticated links; without those, crypto/tls rotates keys for this process alone.
func (n *Node) shareTicketKeys(secure *tls.Config) {
	if n.member.Alone || !n.member.isAuthenticated() {
		return
	}
	n.tickets = tickets.Install(secure)
	n.background = append(n.background, func(ctx context.Context) {
		select {
		case <-n.member.Joined():
			n.tickets.Run(ctx, n.fetchTicketKeys)
		case <-ctx.Done():
		}
	})
}

func (n *Node) ticketKeys(context.Context, struct{}) ([]tickets.Key, error) {
	if n.tickets == nil {
		return nil, errors.New("this relay shares no ticket keys")
	}
	return n.tickets.Keys(), nil
}

// fetchTicketKeys asks a few random relays at a time until one has keys. Relays of an older release
// and those without TLS have none.
func (n *Node) fetchTicketKeys(ctx context.Context) (keys []tickets.Key) {
	peers := n.member.PeerNames()
	rand.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
	for chosen := range slices.Chunk(peers, ticketKeyPeers) {
		isChosen := func(relay string) (struct{}, bool) { return struct{}{}, slices.Contains(chosen, relay) }
		answers := ticketKeysQuestion.AskEach(ctx, n.member.Node, isChosen)
		for _, theirs := range answers {
			keys = append(keys, theirs...)
		}
		if len(keys) > 0 || ctx.Err() != nil {
			break
		}
	}
	return keys
}

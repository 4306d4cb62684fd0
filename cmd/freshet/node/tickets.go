package node

import (
	"context"
	"crypto/tls"
	"math/rand/v2"
	"slices"

	"freshet/cluster"
	"freshet/cmd/freshet/internal/tickets"
)

const (
	ticketKeysQuestion = "ticket-keys"
	ticketKeyPeers     = 3 // asked in each exchange
)

// shareTicketKeys lets TLS sessions resume at every relay of the cluster. Keys travel only over
// authenticated links; without those, crypto/tls rotates keys for this process alone.
func (n *Node) shareTicketKeys(secure *tls.Config) {
	if m := n.member; m.Alone || len(m.Keys) == 0 && m.TLS.Cert == "" {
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

func (n *Node) answerTicketKeys(string) any {
	if n.tickets == nil {
		return nil
	}
	return n.tickets.Keys()
}

// fetchTicketKeys asks a few random relays at a time until one has keys. Relays of an older release
// and those without TLS have none.
func (n *Node) fetchTicketKeys(ctx context.Context) (keys []tickets.Key) {
	peers := n.member.PeerNames()
	rand.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
	for chosen := range slices.Chunk(peers, ticketKeyPeers) {
		answers := cluster.Ask[[]tickets.Key](ctx, n.member.Node, func(relay string) string {
			if slices.Contains(chosen, relay) {
				return ticketKeysQuestion
			}
			return ""
		})
		for _, theirs := range answers {
			keys = append(keys, theirs...)
		}
		if len(keys) > 0 || ctx.Err() != nil {
			break
		}
	}
	return keys
}

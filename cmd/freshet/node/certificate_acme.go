package node

import (
	"context"
	"errors"
	"net/http"

	"freshet/cluster"
	"freshet/cmd/freshet/internal/acme"
)

// openACME makes the client run. A member without a public listener takes part too: it may be the one
// that reaches the CA, or that keeps its folder.
func (n *Node) openACME(client *acme.Client) error {
	m := n.member
	if m.Alone && n.listeners.public == nil {
		return nil
	}
	if !m.Alone && !m.isAuthenticated() { // an embedder's configuration may be unchecked
		return errors.New("tls.acme in a cluster needs cluster.key or cluster.tls")
	}
	if err := client.PrepareDir(); err != nil {
		return err
	}
	if !m.Alone {
		client.Cluster = acmeCluster{m.Node}
		certificateQuestion.Handle(m.Node, func(_ context.Context, theirs acme.Status) (*acme.Answer, error) {
			return client.Answer(theirs), nil
		})
	}
	client.Load() // before another relay can ask
	n.background = append(n.background, client.Run)
	return nil
}

// acmeCluster implements acme.Cluster.
type acmeCluster struct{ *cluster.Node }

func (c acmeCluster) Names() (own string, others []string) { return c.Name, c.PeerNames() }

func (c acmeCluster) Exchange(ctx context.Context, relay string, own acme.Status) (*acme.Answer, error) {
	answer, err := certificateQuestion.Ask(ctx, c.Node, relay, own)
	var refusal interface{ HTTPStatus() int }
	if errors.As(err, &refusal) && refusal.HTTPStatus() == http.StatusNotFound {
		return nil, nil
	}
	return answer, err
}

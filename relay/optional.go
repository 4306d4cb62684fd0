package relay

import (
	"freshet/relay/access"
	"freshet/relay/h3"
	"freshet/relay/internal/quicpolicy"
	"freshet/relay/netloop"
)

// A handshakingEngine is a push.Engine that accepts connections itself.
type handshakingEngine interface {
	SetHandshakes(most int, share float64)
	Arrivals() (waiting int, abandoned uint64)
}

// These methods are found by type assertions, so a renamed one would turn a feature off unnoticed.
// Those of Logs are guarded in cmd/freshet/node.
var (
	_ handshakingEngine = (*netloop.Engine)(nil)
	_ handshakingEngine = (*h3.Server)(nil)

	_ quicpolicy.Inviter = lossInviter{}

	_ interface{ Replaced() bool } = (*access.Grant)(nil) // as a topic.Login
)

package node

import (
	"cmp"
	"freshet/cmd/freshet/config"
	"freshet/relay"
	"freshet/relay/access"
	"freshet/ringbuf"
)

// relayConfig returns the relay's part of c.
func relayConfig(c *config.Config) relay.Config {
	return relay.Config{
		AdminHosts:   c.Listen.AdminHosts,
		AdminToken:   c.Listen.AdminToken,
		Proxies:      c.Listen.Networks(),
		PublicHealth: c.Listen.Health,
		InviteAll:    c.Listen.HTTP3 == config.HTTP3On,
		HTTP3Port:    c.Listen.HTTP3Advertise,
		HTTP3Secret:  http3Secret(c),
		Topics: relay.Topics{
			Events:   c.Topics.Events,
			Bytes:    int(c.Topics.Bytes),
			Age:      c.Topics.Age,
			Forget:   c.Topics.Forget,
			Coalesce: c.Topics.Coalesce,
			Rules:    topicRules(c.Topics),
		},
		Limits: relay.Limits{
			Connections:          c.Limits.Connections,
			Handshakes:           c.Limits.Handshakes,
			StreamsPerConnection: c.Limits.StreamsPerConnection,
			Subscribers:          c.Limits.Subscribers,
			Topics:               c.Limits.Topics,
			EventBytes:           int(c.Limits.EventBytes),
			HeaderBytes:          int(c.Limits.HeaderBytes),
			WebSocketMessages:    c.Limits.WebSocketMessages,
			Publishes:            c.Limits.Publishes,
			PublishKeys:          c.Limits.PublishKeys,
			Logins:               int(c.Limits.Logins),
			Questions:            c.Limits.Questions,
			AddressShare:         c.Limits.AddressShare,
			Memory:               int(c.Limits.Memory),
		},
		Compress: relay.Compress{
			Compression: ringbuf.Compression{
				Level:  c.Compress.Level,
				Window: int(c.Compress.Window),
				Memory: int(c.Compress.Memory),
			},
			Except:    c.Compress.Except,
			WebSocket: c.Compress.WebSocket,
		},
		Access:           AccessConfig(c),
		Dev:              c.Dev,
		Origins:          append([]string{}, c.CORS.Origins...), // nil would allow all
		CDNVary:          c.CDN.Vary,
		LogRequests:      c.Log.Requests,
		LogAuthenticated: c.Log.Authenticated,
		Heartbeat:        c.Heartbeat,
		Pulse:            cmp.Or(c.Pulse, -1),
		Stall:            c.Stall,
		Drain:            c.Drain,
		DrainDelay:       c.DrainDelay,
		Retry:            c.Retry,

		DisableIOUring: !c.Listen.IOUring,
	}
}

// takesTokens reports whether there are tokens that can be revoked.
func takesTokens(c *config.Config) bool {
	return len(c.Publish.Tokens) > 0 || c.Access.Secret != "" || c.Access.Keys != ""
}

// AccessConfig returns the settings of c that say who may read and who may publish.
func AccessConfig(c *config.Config) access.Config {
	a := access.Config{
		Public:       c.Access.Public,
		Secret:       c.Access.Secret,
		OtherSecrets: c.Access.OtherSecrets,
		Keys:         c.Access.Keys,
		Issuer:       c.Access.Issuer,
		Audience:     c.Access.Audience,
		Cookie:       c.Access.Cookie,
		Query:        c.Access.Query,
		Ask:          c.Access.Ask,
		Claim:        c.Access.Claim,
		Read:         c.Access.Read,
	}
	for _, t := range c.Publish.Tokens {
		a.Publishers = append(a.Publishers, access.Publisher(t))
	}
	return a
}

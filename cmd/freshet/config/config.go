// Package config reads what an operator may set.
//
// Each setting has a key, such as topics.events. Four layers may set it, and the
// later ones win:
//
//	defaults  ->  file (YAML)  ->  environment  ->  flags
//	Default()     topics:           FRESHET_         -set topics.events=100,
//	                events: 100     TOPICS_EVENTS    or a flag of its own
//
// Durations, sizes and lists are written the same way in every layer. An error
// names the place of the mistake:
//
//	freshet.yaml:12: topics.bytes: "1 megabyte" is not a size: write it like 64KiB, 1MiB or 4096
//
// [Load] returns all mistakes at once, as [Problems]. Unknown keys are mistakes too.
//
// The package holds values, and knows nothing of relays. freshet.yaml beside this
// file documents every key, and has the defaults.
package config

import (
	_ "embed"
	"reflect"
	"sync"
	"time"

	"go.yaml.in/yaml/v3"
)

// Reference is the file that documents every key, and has the defaults.
//
//go:embed freshet.yaml
var Reference string

// Config is everything an operator may set. freshet.yaml says what each key means.
type Config struct {
	Listen   Listen   `key:"listen"`
	TLS      TLS      `key:"tls"`
	Topics   Topics   `key:"topics"`
	Limits   Limits   `key:"limits"`
	Compress Compress `key:"compress"`
	Publish  Publish  `key:"publish"`
	Access   Access   `key:"access"`
	CORS     CORS     `key:"cors"`
	CDN      CDN      `key:"cdn"`
	Cluster  Cluster  `key:"cluster"`
	History  History  `key:"history"`
	Mirror   Mirror   `key:"mirror"`

	Heartbeat  time.Duration `key:"heartbeat"`   // silence after which a stream gets a comment line
	Pulse      time.Duration `key:"pulse"`       // between two pulses of a stream that asks for them; 0: there are none
	Stall      time.Duration `key:"stall"`       // a subscriber that takes no byte for this long is closed
	Drain      time.Duration `key:"drain"`       // how long it may take to send all subscribers away
	DrainDelay time.Duration `key:"drain_delay"` // how long the relay serves on, not ready any more, before that
	Rebalance  time.Duration `key:"rebalance"`   // how long it takes to send a surplus of subscribers to other relays; 0: none is sent
	Retry      time.Duration `key:"retry"`       // the shortest reconnect delay of clients

	Log   Log    `key:"log"`
	Feeds []Feed `key:"feeds"`
	Views []View `key:"views"`

	// Dev takes events from anyone without a token. It has no key, so that no file and no
	// variable can set it: see Layers.
	Dev bool
}

// Listen holds the addresses to listen on, HOST:PORT each. Empty is off.
type Listen struct {
	Public         string `key:"public"`          // TLS
	HTTP3          HTTP3  `key:"http3"`           // also over UDP on the port of Public
	HTTP3Advertise int    `key:"http3_advertise"` // that browsers are told; 0: the port of Public as they know it
	Plain          string `key:"plain"`           // HTTP/1.1 and h2c
	Admin          string `key:"admin"`

	AdminHosts []string `key:"admin_hosts"` // names it is reached by, besides localhost and addresses
	AdminToken string   `key:"admin_token"` // for all of Admin but health and metrics; empty: none

	Health bool `key:"health"` // /healthz and /readyz on Public and Plain too

	Proxies []string `key:"proxies"` // addresses and networks that are believed about their clients; see Networks

	HTTP3Secret string `key:"http3_secret"` // by which a relay can end the connections of a dead one

	IOUring bool `key:"io_uring"` // batch writes with io_uring where the kernel allows it
}

// TLS says which certificate the public listener shows.
type TLS struct {
	Cert       string     `key:"cert"` // file, PEM
	Key        string     `key:"key"`  // file, PEM
	SelfSigned SelfSigned `key:"self_signed"`

	Certificates []KeyPair `key:"certificates"` // more of them, selected by SNI
	ACME         ACME      `key:"acme"`
}

// Topics bounds what is kept of each topic, and for how long.
type Topics struct {
	Events     int           `key:"events"`
	Bytes      Bytes         `key:"bytes"`
	Age        time.Duration `key:"age"`
	Keys       int           `key:"keys"`
	Ended      time.Duration `key:"ended"`
	Linger     time.Duration `key:"linger"`
	Forget     time.Duration `key:"forget"`
	ForgetKeys time.Duration `key:"forget_keys"`
	Coalesce   time.Duration `key:"coalesce"`
	IDs        string        `key:"ids"`   // origin or relay
	Rules      *Rules        `key:"rules"` // nil: none
}

// Limits bounds what the relay takes in all.
type Limits struct {
	Connections          int     `key:"connections"` // 0: from the limit of open files
	Handshakes           int     `key:"handshakes"`
	StreamsPerConnection int     `key:"streams_per_connection"`
	Subscribers          int     `key:"subscribers"`
	Topics               int     `key:"topics"`
	EventBytes           Bytes   `key:"event_bytes"`
	HeaderBytes          Bytes   `key:"header_bytes"`
	WebSocketMessages    int     `key:"websocket_messages"`
	Publishes            int     `key:"publishes"`
	PublishKeys          int     `key:"publish_keys"`
	Logins               Bytes   `key:"logins"`
	Questions            int     `key:"questions"`
	AddressShare         float64 `key:"address_share"` // of the others, for one client
	Memory               Bytes   `key:"memory"`
}

// Compress says how streams are compressed for those who accept gzip.
type Compress struct {
	Level  int      `key:"level"`
	Window Bytes    `key:"window"`
	Memory Bytes    `key:"memory"`
	Except []string `key:"except"` // topics, with * for any characters; those after a ! are compressed all the same

	WebSocket bool `key:"websocket"` // accept permessage-deflate
}

// Publish says who may publish.
type Publish struct {
	Tokens []Token `key:"tokens"`
}

// Token is what a publisher sends as bearer token. One of Token and File is set.
type Token struct {
	Token  string   `key:"token"`
	File   string   `key:"file"`   // with a token a line
	Topics []string `key:"topics"` // patterns; none: all
}

// Access says who may read. Where none of Secret, Keys and Ask is set, everybody may.
type Access struct {
	Public   []string `key:"public"` // patterns of topics
	Secret   string   `key:"secret"` // of HS256
	Keys     string   `key:"keys"`   // file, PEM; or URL of a JWKS
	Issuer   string   `key:"issuer"`
	Audience string   `key:"audience"`
	Cookie   string   `key:"cookie"`
	Query    bool     `key:"query"`
	Ask      string   `key:"ask"`   // URL of the application
	Claim    string   `key:"claim"` // that has a token's rights
	Read     []string `key:"read"`  // patterns for any valid token, with {sub}

	// OtherSecrets follow Secret where the file gives a list. They verify tokens, and sign none.
	OtherSecrets []string
}

// CORS says which pages of other sites may subscribe.
type CORS struct {
	Origins []string `key:"origins"`
}

// CDN describes the shared caches in front of the relay.
type CDN struct {
	Vary bool `key:"vary"`
}

// History says where the events of all topics are kept for the next start.
type History struct {
	Dir   string        `key:"dir"` // empty: nowhere
	Flush time.Duration `key:"flush"`
}

// Log says what is logged, to standard error.
type Log struct {
	Level    string  `key:"level"`
	Format   string  `key:"format"`
	Requests float64 `key:"requests"` // the share of requests that are logged

	Authenticated bool `key:"authenticated"` // all reads with a login are logged
}

// Feed is one origin to pull, and where its events go: exactly one of Topic,
// Prefix and Template is set.
type Feed struct {
	Name     string            `key:"name"`
	URL      []string          `key:"url"`      // of one kind, with the same events and ids, tried in turn; see Kind
	Topic    string            `key:"topic"`    // all events go here
	Prefix   string            `key:"prefix"`   // each event names its topic, which must begin so
	Template string            `key:"template"` // a URL with {topic}, pulled while somebody subscribes
	HTTP3    bool              `key:"http3"`    // spoken with the origin, whose URLs are https then
	Headers  map[string]string `key:"headers"`
	Retry    time.Duration     `key:"retry"` // base of the backoff
	HasRetry bool              // retry is given, perhaps with its default value
	Idle     time.Duration     `key:"idle_timeout"`
	MaxEvent Bytes             `key:"max_event"`
	MaxPulls int               `key:"max_pulls"` // topics of a template pulled at once
	MissFor  time.Duration     `key:"miss_for"`  // how long the origin is not asked again for a topic that it does not have
	MissRate int               `key:"miss_rate"` // how many topics that it does not have it is asked for a second
	CA       string            `key:"ca"`        // file, PEM: trusted besides the system's
	Cert     string            `key:"cert"`      // file, PEM: shown to the origin
	Key      string            `key:"key"`       // file, PEM

	// The login at an origin that is not asked over HTTP.
	User     string `key:"user"`
	Password string `key:"password"`
	Token    string `key:"token"`
	Creds    string `key:"creds"` // file

	// How the origin is read.
	Format    string        `key:"format"`    // sse or json; "" = by the content type
	Poll      time.Duration `key:"poll"`      // 0 = the response is a stream
	Send      []Step        `key:"send"`      // after each WebSocket connect
	Resume    string        `key:"resume"`    // a query parameter for the last id, or NoResume
	Redirects []string      `key:"redirects"` // other hosts that may be followed

	// How its messages become events.
	Each       string            `key:"each"`
	MoreTopics []string          // if topic is a list: those after the first
	EventKey   string            `key:"event_key"`
	Event      string            `key:"event"`
	Fail       map[string]string `key:"fail"`
	Skip       []string          `key:"skip"`
	Snapshot   string            `key:"snapshot"`
	MaxMessage Bytes             `key:"max_message"` // before the mapping

	EventTimeout time.Duration `key:"event_timeout"` // 0 = a feed without events is not down
	Transform    string        `key:"transform"`     // a jq program, in place of each, event_key and event
	Updates      string        `key:"updates"`       // UpdatesMerge, UpdatesReplace or ""
	Login        Login         `key:"login"`
	Demand       Demand        `key:"demand"`

	SnapshotURL     string        `key:"snapshot_url"`     // responds with the whole state of a stream's topics
	SnapshotEach    string        `key:"snapshot_each"`    // in place of each, for that response
	EventTime       string        `key:"event_time"`       // {path} to the time that the origin gave an item; only for monitoring
	UnmappedTimeout time.Duration `key:"unmapped_timeout"` // 0 = unmappable messages never make a stream count as down
}

// Default returns the configuration of a relay that was told nothing. The Reference has the values.
func Default() *Config {
	l := &loader{config: &Config{}, origin: map[string]string{}}
	(&document{loader: l, name: "freshet.yaml"}).section("", parsedReference(), reflect.ValueOf(l.config).Elem())
	if len(l.problems) > 0 {
		panic(l.problems)
	}
	return l.config
}

// parsedReference returns the root of the Reference. Its callers share it, and must not change it.
var parsedReference = sync.OnceValue(func() *yaml.Node {
	var root yaml.Node
	if err := yaml.Unmarshal([]byte(Reference), &root); err != nil {
		panic(err)
	}
	return root.Content[0]
})

// defaultFeed has the values of a feed that sets nothing.
func defaultFeed() Feed {
	return Feed{
		Retry: 2 * time.Second, Idle: 45 * time.Second, MaxEvent: 256 << 10, MaxMessage: 8 << 20,
		MaxPulls: 1000, MissFor: 5 * time.Second, MissRate: 50,
	}
}

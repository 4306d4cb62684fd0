# Every setting, with its default.
#
# "freshet config" prints this reference. Keep the lines that you change, validate
# the file with "freshet check FILE", and use it with "freshet run -config FILE".
#
# Precedence: flags, environment, file, defaults. Every key except a feed's has a
# variable and a flag: "topics.events" is "FRESHET_TOPICS_EVENTS" and
# "-set topics.events=100". Lists are comma-separated, but "topics.rules" and
# "views" take YAML. Flags are visible to other users of the machine, so do not
# put secrets in them. "check", "run" and "reload" warn of each setting in the
# file that a variable or flag overrides with another value.
#
# ${NAME} is replaced by the environment variable NAME, ${NAME:-text} by text
# if NAME is unset or empty, $$ by a dollar sign. An empty variable that would
# turn an access check off is an error; write ${NAME:-} to allow it.
#
# Write durations like 500ms, 30s, 5m, 24h, 7d, and sizes like 64KiB, 1.5MiB, or
# in bytes. Mi and MiB are binary, M and MB decimal. Switches are true/false,
# yes/no or on/off. Sizes and switches may be in any case.

listen:                       # the addresses that the relay serves, and the proxies in front of them
  public: ""                  # HOST:PORT for TLS (HTTP/1.1 and HTTP/2); needs a certificate; "" or off:
                              # none
  http3: auto                 # HTTP/3 on the same port number over UDP. auto: advertised after a
                              # client's stream broke, if CPU and memory allow, and capped by memory;
                              # on: advertised to all, without that cap; off: disabled
  http3_advertise: 0          # UDP port in Alt-Svc, if a load balancer maps it; 0: the TCP port
  http3_secret: ""            # stateless reset key of at least 32 characters, the same across restarts:
                              # a restarted relay then ends its old connections at once; "": derived
                              # from cluster.key and cluster.name; a single relay has none
  plain: 127.0.0.1:8080       # HOST:PORT without TLS (HTTP/1.1, and HTTP/2 with prior knowledge); "" or
                              # off: none
  admin: 127.0.0.1:8081       # /healthz, /readyz, /metrics, /debug/pprof: not for the public; "" or
                              # off: none
  health: false               # also serve /healthz and /readyz on the public and plain listeners
  admin_hosts: []             # allowed Host names of the admin listener, besides localhost, IP
                              # addresses and names without a dot
  admin_token: ""             # bearer token for all of the admin listener but health and metrics, at
                              # least 16 characters. It also allows reading every topic there.
                              # "": no authentication, and no access to events
  proxies: []                 # trusted proxies and load balancers, like 10.0.0.0/8. The client address
                              # is the rightmost untrusted one in the PROXY protocol (1 or 2),
                              # X-Forwarded-For or Forwarded. List only proxies that always set it
  io_uring: true              # batch writes with io_uring where Linux allows it. false: never call it,
                              # for a seccomp filter that kills the caller

tls:                          # certificates for listen.public
  cert: ""                    # PEM file with the certificate chain; read again when it changes, and on
                              # SIGHUP
  key: ""                     # PEM file with its private key
  self_signed: false          # true: generate a certificate for localhost; or a list of additional
                              # names. It is cached in ~/.config/freshet/self-signed.pem
  certificates: []            # more certificates, selected by SNI and reloaded like cert
  acme:                       # automatic certificates. In a cluster, give each relay the same
                              # settings, and set cluster.key or cluster.tls
    domains: []               # port 443 of each must reach listen.public. Setting this accepts the CA's
                              # terms of service; []: off
    dir: ""                   # a persistent directory for the account key and the certificates; required
                              # with domains
    email: ""                 # contact address of the account
    url: https://acme-v02.api.letsencrypt.org/directory # the CA's directory
    ca: ""                    # PEM file with additional roots to trust for url, for a private CA
#tls:
#  certificates:
#    - cert: b.pem                      # PEM file with the chain of this additional certificate
#      key: b.key                       # PEM file with the private key of this additional certificate

topics:                       # what each topic retains: a log of events for replay, and its state
  events: 4096                # maximum events in the log; up to 262144 in a cluster or with history.dir
  bytes: 1MiB                 # maximum size of the log and the state; up to 256MiB in a cluster or with
                              # history.dir. A larger event gets 413. Lowering it never evicts the newest
                              # event
  age: 24h                    # maximum age of events in the log; keys stay in the state
  keys: 1024                  # maximum keys in the state, which may use half of bytes. Beyond that, the
                              # least recently updated keys are evicted and the state is partial
  ended: 1h                   # how long an ended topic stays readable
  linger: 30s                 # how long a topic or key is read on demand after its last
                              # subscriber leaves
  forget: 24h                 # a topic without subscribers and events for this long is deleted, and a
                              # later resume gets a gap. Also how long an erased topic stays unusable
  forget_keys: 30d            # replaces forget for a topic that has keys, which are deleted with it. Not
                              # for a template's topics, or at mirrors. If only forget is set, this has
                              # the same value
  coalesce: 0s                # batch deliveries for this long: fewer writes, higher latency
  ids: origin                 # origin: viewers get the source's ids, until one is reused; relay: always
                              # the relay's own
  rules: []                   # settings by topic. Only the first matching rule applies, and what it
                              # leaves out comes from the defaults, never from a later rule
#topics:
#  rules:
#    - match: scores/*                  # required: the topics of this rule, as one topic, PREFIX/* or "*"
#      events: 10000                    # maximum events in the log; unset: topics.events
#      bytes: 8MiB                      # maximum size of the log and the state; unset: topics.bytes
#      age: 7d                          # maximum age of events in the log; keys stay in the state. Unset: topics.age
#      keys: 5000                       # maximum keys in the state, which may use half of bytes; unset: topics.keys
#      ended: 7d                        # how long an ended topic stays readable; unset: topics.ended
#      coalesce: 50ms                   # batch deliveries for this long; unset: topics.coalesce
#      ids: relay                       # origin: viewers get the source's ids, until one is reused; relay: always the
#                                       # relay's own; unset: topics.ids
#      compress_window: 32KiB           # how far back a compressed event may refer; unset: compress.window
#      key_ttl: 0s                      # a key that is not updated for this long is removed: 100ms to a year; 0s or
#                                       # unset: never
#      event_timeout: 0s                # after this long without an event, viewers are told that the source is down:
#                                       # 100ms to a year; 0s or unset: never
#      version: "{v}"                   # the field of the data that orders a key's events, such as "{v}". A
#                                       # publisher's event with a lower version is dropped
#      version_for: 2m                  # how long an event keeps lower versions out: 1s to a year; unset: 2m
#      priority: high                   # low, normal or high: at limits.memory, topics with a lower priority lose
#                                       # their events and keys first; unset: normal

limits:                       # errors name the exceeded limit
  connections: 0              # TCP and QUIC connections; 0: the open-file limit (ulimit -n), but at
                              # most one per 128KiB of memory
  handshakes: 0               # TLS handshakes in progress; more wait, and displace those older than
                              # 5s. 0: one per 512KiB of memory, up to connections; at least 512, and
                              # 512 per core beyond the first up to a quarter of connections
  streams_per_connection: 1000 # on HTTP/2 and HTTP/3; at most 128 on HTTP/3, except for listen.proxies
  subscribers: 1000000        # open streams, counted once per topic
  topics: 100000              # topics with events. A new topic evicts an ended one, else the least
                              # recently used idle one (template topics first), else it is rejected. The
                              # same number of empty topics may have subscribers
  event_bytes: 256KiB         # size of one event
  header_bytes: 16KiB         # size of a request's URL and headers
  websocket_messages: 100     # messages per second from one WebSocket client; the burst is ten times
                              # that
  publishes: 1024             # concurrent publish requests
  publish_keys: 1000000       # remembered ids and idempotency keys
  logins: 256MiB              # cache of tokens and access.ask responses; when it is full, new
                              # authenticated streams are told to retry
  questions: 64               # concurrent requests to access.ask; more wait
  address_share: 0.1          # one client address's quota of connections, handshakes, subscribers, empty
                              # topics, max_pulls, demand.max_keys, and of memory and CPU for filters and
                              # JSON responses; 1: no limit
  memory: 256MiB              # events and state of all topics together. Eviction goes by priority: old
                              # events of the largest logs first, state and topics with subscribers last.
                              # Unless set, it is lower in a container below 600MiB, as is compress.memory

compress:                     # gzip; each event is compressed once for all subscribers
  level: 7                    # 1 (fast) to 9 (small); below 7, events under 128 bytes hardly get
                              # smaller
  window: 4KiB                # how far back an event may refer, 512 to 32KiB; raise it for large events
                              # that resemble each other. A new client gets about as much uncompressed
                              # first
  memory: 64MiB               # cache of compressed events and initial states; when it is full, they are
                              # sent uncompressed
  except: []                  # topics that are not compressed. * matches any characters, and
                              # "!scores/*" negates earlier patterns. List topics that mix secrets with
                              # untrusted text (BREACH)
  websocket: false            # compress WebSockets too (permessage-deflate). Test Apple's clients first

publish:                      # authentication of publishers
  tokens: []                  # bearer tokens that may publish and end topics; without any, publishing
                              # needs -dev. An entry is the token itself, {token: ...} or {file: PATH}
#publish:
#  tokens:
#    - token: ${SCORES_TOKEN}           # a bearer token; an entry has either token or file
#      topics: [scores/*]               # the topics that this entry may publish to and end; unset: all
#    - file: publishers.txt             # a file with one token per line and optional # comments; reloaded on change

access:                       # authentication of readers; all topics are public until secret, keys or
                              # ask is set. The first rule that applies decides
  public: []                  # topics that anyone may read: an exact name, a prefix like scores/*, or
                              # "*"
  secret: ""                  # HS256 secret for JWTs, at least 32 characters. The claim "freshet"
                              # gives access: {"read": ["account/7"], "publish": ["scores/*"]}. See
                              # "freshet token". For a rotation, a list of up to 8 in this file: the
                              # first signs, and all verify
  keys: ""                    # public keys for JWTs: a PEM file, reloaded on change, or a JWKS URL
  issuer: ""                  # required "iss" claim; "": not checked
  audience: ""                # required "aud" claim (a token without it is refused); "": not checked
  claim: freshet              # the claim with a token's permissions: a name such as
                              # https://example.com/relay, or a path such as app_metadata.relay
  read: []                    # topics that any valid token may read, also without that claim, like
                              # ["news/*", "users/{sub}/*"]. {sub} is the token's subject; one that is
                              # not a single part of a topic name matches nothing
  cookie: ""                  # name of a cookie that may carry the JWT; "": bearer tokens only
  query: false                # also accept ?access_token=; URLs end up in logs and browser history
  ask: ""                     # URL of your authorization endpoint for all other clients. It gets a GET
                              # with ?topic=NAME&action=read and the client's cookies. 2xx: allow; 403:
                              # deny; 401 or a redirect: not logged in

cors:                         # access by pages of other sites
  origins: ["*"]              # sites whose pages may subscribe, like https://example.com or
                              # https://*.example.com (all its subdomains). "*" allows every site, but
                              # without cookies

cdn:                          # shared caches in front of the relay
  vary: false                 # the caches in front obey all of Vary. Then they may also store segments
                              # for a plain EventSource, and for the sites that cors.origins names

cluster:                      # relays that share all topics; off until name, gossip, links, join, key
                              # or tls is set
  name: ""                    # this relay's unique name; "": the host name
  label: ""                   # the cluster's name; relays with another label are ignored
  gossip: ""                  # IP:PORT for membership, UDP and TCP; an empty IP means all. "": port
                              # 7946 on 127.0.0.1 without a key, else on the own address that join names
                              # or the private one, or on all addresses if advertise is set
  links: ""                   # HOST:PORT for replication, TCP; "": port 7947 on the gossip address
  advertise: ""               # gossip HOST or HOST:PORT as other relays reach it, behind NAT or in a
                              # container; links use the same HOST. "": the listen address
  expect: 0                   # relays, including itself, that a starting relay must see before it is
                              # ready, accepts publishes and commits its feeds' events. Set it to a
                              # majority, such as 2 of 3; 0: it also starts alone
  join: []                    # seed addresses, HOST or HOST:PORT; a DNS name expands to all its
                              # addresses
  key: []                     # shared key for gossip and links, from "freshet key". For rotation list
                              # two: the first is used, both are accepted. None: loopback only
  region: ""                  # replicas are placed in different regions, and each event enters a region
                              # once
  role: any                   # any; hub: owns topics, and if there are hubs, no other relay does; edge:
                              # never owns one
  tls:                        # your own certificates for links, instead of those derived from the key
    cert: ""                  # PEM file with this relay's certificate chain
    key: ""                   # PEM file with its private key
    ca: ""                    # PEM file with a CA that signs relay certificates only

history:                      # persistence across restarts
  dir: ""                     # this relay's own directory, with room for four times limits.memory. It
                              # is not encrypted: restrict it to the relay's user. "" or off: none
  flush: 1s                   # sync interval: the most that a power failure loses

mirror:                       # a read-only relay outside the cluster, which reads topics while they
                              # have subscribers
  of: []                      # URLs of the public listeners of relays or other mirrors, with failover
                              # among them
  token: ""                   # a read token, for admission at a full upstream; with access.keys, ask
                              # or secret also for private topics and revocations
  token_file: ""              # a file with that token instead, which each reload reads again
  ca: ""                      # PEM file with a CA to trust besides the system's
  max_pulls: 10000            # maximum topics read concurrently

heartbeat: 15s                # keep-alive interval of idle streams
pulse: 3s                     # interval of pulses, which tell a viewer that it is current: 1s to 15s;
                              # 0s: off
stall: 30s                    # disconnect a subscriber that accepts no data for this long
drain: 30s                    # on SIGTERM, disconnect subscribers at 1,000 per second (500 for freshet's
                              # own clients), or faster to finish within this time
drain_delay: 0s               # before draining, keep serving for this long while /readyz responds 503
rebalance: 5m                 # period over which a relay sheds surplus viewers to the others in its
                              # region; 0s: never
retry: 2s                     # clients are told to reconnect after 1 to 2 times this; longer under load

log:                          # what the relay logs, and in which format
  level: info                 # the lowest level that is logged: debug, info, warn or error
  format: text                # format of log lines: text or json
  requests: 0                 # sampling rate of the access log, from 0 to 1. Above 0, every publish
                              # with a sampled traceparent is logged too
  authenticated: false        # log every stream and JSON response that a token or access.ask admitted,
                              # with its subject, topics, keys and number of events

# A view derives topics from other topics, once for the cluster. It has "match" (a topic or a prefix),
# and either "prefix" or "topic" for its output. It may have "transform" (a jq program), and either
# "every" or "delay". Configure the same views on every relay.
views: []                     # topics that are derived from others: delayed, conflated or transformed
#views:
#  - match: quotes/*                    # required: the source topics, as one topic or PREFIX/*
#    prefix: delayed/                   # each output is named by this prefix plus its source's name, unless a
#                                       # transform names it. A view has either prefix or topic
#    delay: 15m                         # events, removals and ends reach the output this much later; not with every
#  - match: matches/*
#    topic: today                       # the one output topic for all sources. A view has either prefix or topic
#    every: 1s                          # conflate each source: pass only each key's newest event, at most this often.
#                                       # Up to 24h; not with delay
#    transform: 'select($key) | {key: $topic, data: ., remove: $remove}' # a jq program that turns a source's
#                                       # event into output events; unset: events pass unchanged

# A feed reads an origin by SSE, JSON streaming, polling, WebSocket, Redis or NATS. With "topic", all
# its events go to one topic. With "prefix", each event names its topic. With "template", each topic has
# its own URL, which is opened on demand. On the command line, repeat "-feed URL=TOPIC". In a cluster
# one relay reads a feed for all, so configure the same feeds on every relay that can own topics.
feeds: []                     # origins that the relay reads events from
#feeds:
#  - name: scores                       # identifies the feed in logs and in a cluster; unset: its topic or prefix.
#                                       # Set it when you add a second feed for a topic or prefix. Otherwise both default
#                                       # names get a URL hash appended, and the first feed loses its resume position
#    url: https://origin.example/scores # the origin's URL, or a list of URLs that serve the same ids, tried in turn
#    topic: scores/all                  # the topic for the feed's events. With a mapping, it may be a list, and have
#                                       # {path} into the item
#    http3: false                       # true: connect over HTTP/3; requires https URLs
#    headers:                           # request headers; sent to this scheme, host and port only, even after a
#                                       # redirect
#      Authorization: Bearer ${ORIGIN_TOKEN}
#    retry: 2s                          # initial reconnect backoff, unless the origin sends retry:
#    idle_timeout: 45s                  # reconnect after this long without a byte
#    max_event: 256KiB                  # a larger event is dropped, with a gap. Raise limits.event_bytes with it
#    format: ""                         # sse, or json for a sequence of JSON values; unset: by the content type
#    resume: ""                         # the query parameter for the last id; none: the origin never replays
#    skip: []                           # event types that are dropped
#    snapshot: ""                       # the event type that replaces all before it
#    redirects: []                      # other hosts for redirects and fetches, without headers: HOST, HOST:PORT or *.DOMAIN
#    ca: ""                             # PEM file: CAs trusted besides the system's
#    cert: ""                           # PEM file with a client certificate
#    key: ""                            # PEM file with the client certificate's private key
#  - url: https://origin.example/all
#    prefix: tickers/                   # the start of the names of the feed's topics. With url, each event names its
#                                       # topic; with template, this selects the topics that the feed serves
#  - url: nats://nats.example:4222/SCORES # a JetStream stream, or a list of servers that have it; tls:// requires TLS.
#                                       # ca, cert, key and retry are as above
#    prefix: scores/                    # a record's subject names its topic: scores.match-42 is scores/match-42
#    user: relay                        # user name for NATS or Redis
#    password: ${NATS_PASSWORD}         # password for NATS or Redis
#    token: ""                          # a NATS token, in place of user and password
#    creds: ""                          # a NATS credentials file, in place of a user or token
#  - template: https://origin.example/live/{name} # the URL of each topic, opened on demand. Its path or query has {topic}, or
#                                       # {name}, the topic without the prefix
#    prefix: live/                      # only for topics that begin with this; unset: all topics without another feed
#    max_pulls: 1000                    # topics that one relay reads at once; those without subscribers are closed first
#    miss_for: 5s                       # negative cache: how long a missing topic is not requested again
#    miss_rate: 50                      # sustained requests per second for missing topics
#  - url: wss://provider.example/stocks
#    send:                              # steps to take on a WebSocket after each connect, in order
#      - login ${ORIGIN_TOKEN}          # a message to send
#      - wait: welcome                  # wait for a message that contains this text
#      - pause: 250ms                   # wait this long before the next step
#      - text: ping                     # the message that this step sends
#        every: 10s                     # repeat this step's text at this interval
#    fail: {status: denied}             # {path: value} marks the provider's errors; "*": anything not empty
#    each: data                         # path to a message's items; arrays are walked. Unset: the message
#    topic: ["stocks/{sym}", stocks/all] # one or a list, with {path} into the item or {$.path} into the message
#    event_key: "{sym}"                 # the event's key, with {path} into the item
#    event: "{$.type}"                  # the event's type; unset: the SSE type
#    event_time: "{time}"               # the origin's time of an item, as RFC 3339 or Unix time; shows a late origin
#    max_message: 8MiB                  # a larger message is dropped, with a gap; max_event limits its items
#    event_timeout: 0s                  # after this long without an event the feed is down, and reconnects; 0s: never
#    unmapped_timeout: 0s               # a stream is down after this long with only unmappable messages; 0s: never
#    updates: merge                     # a key's later items are JSON merge patches; replace: all are whole values
#  - url: wss://provider.example/tickers?token={login.token}
#    login:                             # a request for credentials. Its response supplies {login.PATH} (a JSON value)
#                                       # and {login_header.NAME}
#      url: https://provider.example/session # URL of the login request
#      method: POST                     # method of the login request; unset: POST with a body, else GET
#      headers: {X-Api-Key: "${ORIGIN_TOKEN}"} # headers of the login request
#      body: scope=tickers              # body of the login request
#      reuse: true                      # share a response that has expires_in, or any in a poll; false: never
#    topic: tickers
#    transform: '{key: .id, data: .}'   # a jq program, in place of each, event_key and event; takes topic, prefix or both
#  - url: https://origin.example/changes
#    topic: board
#    event_key: "{match}"
#    snapshot_url: https://origin.example/current # URL of all current values; requested at the start and after each gap
#    snapshot_each: matches             # the path to the items in the response of snapshot_url; unset: each
#  - url: wss://provider.example/us
#    topic: quotes/us
#    event_key: "{symbol}"
#    demand:                            # subscribe to the keys that viewers name; a poll has {keys} in its url
#      subscribe: '{subscribe: .}'      # jq: from an array of keys to messages; a string is sent as it is
#      unsubscribe: '{unsubscribe: .}'  # jq: from an array of keys that are no longer wanted to messages
#      allow: '^[A-Z.]{1,8}$'           # required: a regular expression for whole keys, since viewers choose them
#      always: [SPY]                    # keys that are subscribed even without viewers
#      max_keys: 1000                   # the provider's limit of subscribed keys; further keys wait
#      mirrors: [10.0.0.0/8]            # addresses and networks of mirrors, which are exempt from one client's quota
#      min_interval: 0s                 # the least time between two messages of subscribe and unsubscribe, or between
#                                       # a poll's requests that new keys bring forward
#      renew: 0s                        # subscribe each key again after this long, if subscriptions lapse; 0s: never
#  - url: https://provider.example/funds?symbols={keys}
#    poll: 1m
#    topic: quotes/funds
#    event_key: "{symbol}"
#    demand:
#      allow: '^[A-Z]{5}$'
#      min_interval: 750ms              # the least time between requests that new keys bring forward
#  - url: https://provider.example/live
#    poll: 15s                          # request this often; publish what changed, remove the keys that vanished
#    topic: matches/live
#  - url: redis://redis.example:6379/0?stream=orders # or ?channel=orders:*; rediss:// for TLS; user and password as above
#    prefix: orders/                    # the entry's field topic, or the channel, names the topic

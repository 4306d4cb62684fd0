# freshet.yaml: every key, its meaning, and its default.
#
# Print this file with "freshet config", keep the lines you change, check the
# rest with "freshet check FILE", and run it with "freshet run -config FILE".
#
# Flags win over the environment, that over this file, that over the defaults.
# Every key but those of a feed can be set there too: topics.events is
# FRESHET_TOPICS_EVENTS, and -set topics.events=100. Separate lists by commas.
# Every user of a machine can read the flags of its programs: set secrets elsewhere.
#
# ${NAME} is replaced by the environment variable NAME, ${NAME:-text} by text
# if NAME is unset or empty, $$ by a dollar sign. An empty variable that would
# turn an access check off is an error; write ${NAME:-} to allow it.
#
# Write durations like 500ms, 30s, 5m, 24h, 7d, and sizes like 64KiB, 1.5MiB, or
# in bytes. Mi and MiB are binary, M and MB decimal. Switches are true/false,
# yes/no or on/off. Sizes and switches may be in any case.

listen:
  public: ""                  # HOST:PORT for TLS (HTTP/1.1 and HTTP/2); needs a certificate; "" or off: none
  http3: auto                 # HTTP/3 too, on the UDP port with the same number; open it in the firewall. auto: browsers learn of
                              # it after their stream broke, if the relay has processors and memory to spare; on: all browsers
                              # learn of it at once; off: no HTTP/3
  http3_advertise: 0          # the UDP port that browsers are told, if a load balancer gives HTTP/3 another number than TCP; 0: the same
  http3_secret: ""            # at least 32 characters, the same at each start and on all relays behind one address. With it, a
                              # relay that starts tells the HTTP/3 clients of a dead one at once; "": they wait for up to 30 s
  plain: 127.0.0.1:8080       # HOST:PORT without TLS (HTTP/1.1, and HTTP/2 with prior knowledge); "" or off: none
  admin: 127.0.0.1:8081       # /healthz, /readyz, /metrics, /debug/pprof: not for the public; "" or off: none
  health: false               # true: /healthz and /readyz on the public and the plain listener too, for load balancers that check the
                              # port that they send viewers to
  admin_hosts: []             # names of the admin listener, besides localhost, IP addresses and names without a dot
  admin_token: ""             # bearer token for all of the admin listener but health and metrics, at least 16 characters. It also
                              # grants read access to every topic there. "": no authentication, and no access to events
  proxies: []                 # addresses and networks of proxies and load balancers before the relay, like 10.0.0.0/8. The relay
                              # believes what they say about their clients, by the PROXY protocol (1 and 2), X-Forwarded-For or
                              # Forwarded. Limits and logs are then about the client: the last in the chain that is not listed
                              # here. So list only proxies that always say who their client is

tls:
  cert: ""                    # PEM file with the certificate chain; read again when it changes, and on SIGHUP
  key: ""                     # PEM file with its private key
  self_signed: false          # true: make a certificate for localhost; or a list of names: for them too. It is kept for the next
                              # start, in freshet/self-signed.pem below the user's configuration folder (~/.config)
  certificates: []            # more certificates, selected by SNI and reloaded like cert. Example: [{cert: b.pem, key: b.key}]
  acme:                       # automatic certificates, for a single relay or a mirror
    domains: []               # port 443 of each must reach listen.public. Setting this accepts the CA's terms of service; []: off
    dir: ""                   # a persistent folder for the account key and the certificates; required with domains
    email: ""                 # contact address of the account
    url: https://acme-v02.api.letsencrypt.org/directory # the CA's directory
    ca: ""                    # PEM file with additional roots to trust for url, for a private CA

topics:                       # what is kept of each topic, for clients that reconnect
  events: 4096                # at most this many events (262144 is the most in a cluster) ...
  bytes: 1MiB                 # ... of this many bytes together (256MiB is the most in a cluster) ...
  age: 24h                    # ... and none older than this
  keys: 1024                  # how many keys have a newest event that stays beyond these limits (from=state); keys that changed longest
                              # ago give way, also if these events take more than half of bytes
  ended: 1h                   # how long a topic that has ended can be read
  linger: 30s                 # how long a feed's template pulls a topic after its last subscriber has left
  forget: 24h                 # how long the newest id of an idle topic is remembered; after that, a client that comes back with
                              # it may be told of a gap that there was not. An erased topic cannot be used again before that
  coalesce: 0s                # how long events are collected before they are sent: fewer writes, later events; 0s: send at once
  ids: origin                 # origin: subscribers get a publisher's ids, until one is reused; relay: always positions
  rules: []                   # settings by topic; the first match wins. A rule has match (a topic, PREFIX/* or "*") and any of
                              # events, bytes, age, keys, ended, coalesce, ids, compress_window, and priority (low, normal,
                              # high: the order of eviction). Example: [{match: chat/*, age: 30d, priority: high}]

limits:                       # whoever meets one gets an answer that names it, with few exceptions, and a metric counts that
  connections: 0              # open connections, by TCP and UDP together; 0: as many as the limit of open files (ulimit -n)
                              # allows, but at most one for each 128KiB of memory
  handshakes: 512             # connections that have not sent their first request yet; more have to wait
  streams_per_connection: 1000 # of one HTTP/2 or HTTP/3 connection; of HTTP/3 at most 128, unless it is from one of listen.proxies
  subscribers: 1000000        # open streams; one of several topics counts once for each
  topics: 100000              # topics with events. At the limit, a new topic takes the place of one that has ended, else of one
                              # that is not in use: first of those that a feed's template pulled, the least recently used first.
                              # If all are in use, the new one is refused. As many topics again may have subscribers only
  event_bytes: 256KiB         # one event
  header_bytes: 16KiB         # the header of one request
  websocket_messages: 100     # that one WebSocket client may send per second, in bursts of up to ten times as many
  publishes: 1024             # publishing requests at a time
  publish_keys: 1000000       # ids and Idempotency-Keys that are remembered, so that a repeated publish makes no second event
  logins: 256MiB              # memory for logins: tokens, and answers of access.ask. Above it, new streams with a login are told to
                              # come again
  questions: 64               # requests to access.ask at a time; more have to wait
  address_share: 0.1          # the part that one client may take of connections, handshakes, subscribers, topics that nobody has
                              # published to, and max_pulls of a feed; 1: all. A client is an IPv4 address or an IPv6 /64; an IPv6
                              # /48 may take twice as much. With 20,000 open files, a tenth is 2,000 connections. That is enough for
                              # a large office or for many phones behind one address, and leaves room for everybody else
  memory: 256MiB              # events and state of all topics together. Eviction goes by priority: old events of the largest
                              # logs first, state and topics with subscribers last

compress:                     # for clients that accept gzip; each event is compressed once, however many get it
  level: 7                    # 1 (fast) to 9 (small); below 7, events under 128 bytes hardly get smaller
  window: 4KiB                # how far back an event may refer, 512 to 32KiB; a new client gets about as much uncompressed first
  memory: 64MiB               # the compressed events of all topics together; above it, events are sent uncompressed
  except: []                  # topics that are not compressed. * stands for any characters, and "!scores/*" makes an exception to
                              # the patterns before it. List topics that have a secret beside text that strangers choose: the
                              # length of compressed events would reveal it (BREACH)

publish:
  tokens: []                  # whoever sends one of these as bearer token may publish and end topics; none: nobody may, unless the
                              # relay was started with "freshet run -dev". An entry may also be {file: /run/secrets/publishers},
                              # with a token on each line and # comments, which is read again when it changes. {token: ..., topics: [scores/*]}
                              # or {file: ..., topics: [...]} allows these topics only

access:                       # who may read: everybody, until secret, keys or ask is set. The first rule that applies decides:
  public: []                  # topics that anybody may read: scores/match-42; scores/*, all that begin with scores/; or *, all
  secret: ""                  # tokens (JWT) signed with this secret, HS256, of 32 characters or more. Their claim "freshet"
                              # says what they allow: {"read": ["account/7"], "publish": ["scores/*"]}. "freshet token" makes one to try out
  keys: ""                    # tokens signed with a public key in this PEM file, read again when it changes, or in the JWKS at this URL
  issuer: ""                  # what a token must have as "iss"; "": anything
  audience: ""                # what it must have as "aud"; "": anything
  claim: freshet              # the claim that has a token's rights: a name such as https://example.com/relay, or a path such as
                              # app_metadata.relay
  read: []                    # topics that any valid token may read, also without that claim, like ["news/*", "users/{sub}/*"]. {sub}
                              # is the token's subject; one that is not a single segment of a topic name matches nothing
  cookie: ""                  # the cookie that may hold a token; "": tokens come as "Authorization: Bearer" only
  query: false                # true: also as ?access_token=..., for clients that can send neither; URLs end up in logs and histories
  ask: ""                     # URL of your application, which decides about everybody else. It gets a GET with
                              # ?topic=NAME&action=read and the client's cookies. 2xx: may read; 403: may not; 401 or a redirect:
                              # not logged in

cors:
  origins: ["*"]              # sites whose pages may subscribe, like https://example.com or https://*.example.com (all its
                              # subdomains). "*" allows every site, but without cookies

cluster:                      # relays that share all topics; off until name, gossip, links, join, key or tls is set
  name: ""                    # of this relay, unique in the cluster; "": the name of the host
  label: ""                   # of the cluster, the same on all its relays, which ignore relays with another label
  gossip: ""                  # HOST:PORT, UDP and TCP, by which relays know of one another; HOST is an IP address, or empty for all.
                              # "": port 7946, on 127.0.0.1 without a key; with a key on this machine's private address, or on all
                              # addresses if advertise is set
  links: ""                   # HOST:PORT, TCP, by which relays send events to one another; "": port 7947, on the same address
  advertise: ""               # HOST or HOST:PORT at which other relays reach this one's gossip, if that is not where it listens:
                              # behind NAT, in a container. They reach its links at the same HOST. "": where it listens
  expect: 0                   # how many relays must be here, this one included, before a relay that starts is ready
  join: []                    # HOST or HOST:PORT of other relays' gossip; a name stands for all its addresses
  key: []                     # the same on all relays: it encrypts gossip and authenticates links. "freshet key" prints one. To change
                              # it, set two: the first is used, the other accepted. None: loopback addresses only
  region: ""                  # where the relay is. Each topic has copies in two regions, and each event enters a region once
  role: any                   # any; hub: owns topics, and if there are hubs, no other relay does; edge: never owns one
  tls:                        # certificates of your own for links, instead of those that the key makes
    cert: ""                  # PEM file with this relay's certificate chain
    key: ""                   # PEM file with its private key
    ca: ""                    # PEM file with the authority that signs relays' certificates, and nothing else

history:                      # what topics keep, on the disk too, so that a relay that starts has it again
  dir: ""                     # a folder for this relay alone. It needs up to four times limits.memory of room, and what is there can be
                              # read as the topics can, so keep it to the relay's user; "" or off: a restart forgets everything
  flush: 1s                   # when the power fails, or the relay is killed, at most so much is missing, and who has seen it is told

mirror:                       # a read-only relay outside the cluster, which pulls topics while they have subscribers
  of: []                      # URLs of the public listeners of relays or other mirrors, with failover among them
  token: ""                   # a read token, for private topics and revocations; used only with access.keys, ask or secret
  ca: ""                      # PEM file with an authority to trust besides the system's
  max_pulls: 10000            # topics that are pulled at once

heartbeat: 15s                # a silent stream gets a comment line this often
stall: 30s                    # a subscriber that takes no byte for this long is closed
drain: 30s                    # on SIGTERM, send the subscribers away, one a millisecond, over this time at most
drain_delay: 0s               # before that, serve on for this time while /readyz answers 503, until load balancers have noticed
rebalance: 5m                 # in a cluster, a relay with far more viewers than others of its region sends the surplus there, over this
                              # time; 0s: it keeps them. They miss nothing
retry: 2s                     # when clients come back after a cut, on average; later under load

log:
  level: info                 # debug, info, warn or error
  format: text                # text or json
  requests: 0                 # the access log: the share of requests that are logged when their answers are over, 0.01 for one in a
                              # hundred, 1 for all. Above 0, it also has each publish whose sender traces it (traceparent, sampled)

# Feeds: origins to pull, Server-Sent Events over HTTP or a stream of NATS JetStream. All events of a feed go to one
# topic ("topic"); or each event names its topic, below a prefix ("prefix"); or there is a URL for each topic
# ("template"), which is opened when somebody subscribes. On the command line: -feed URL=TOPIC, repeatable.
# In a cluster one relay pulls a feed for all. Configure the same feeds on every relay that can own topics.
feeds: []
#feeds:
#  - name: scores                       # in logs, and among the relays of a cluster; unset: its topic or prefix, and a hash of
#                                       # its URLs if several have the same. That changes the first one's name, and it starts
#                                       # over: so give the second a name
#    url: https://origin.example/scores # or a list of URLs that serve the same ids, tried in turn
#    topic: scores/all                  # all its events go here
#    http3: false                       # true: speak HTTP/3 with the origin; its URLs must be https
#    headers:                           # sent to this scheme, host and port only, whatever it redirects to
#      Authorization: Bearer ${ORIGIN_TOKEN}
#    retry: 2s                          # base of the backoff between attempts, unless the origin names one
#    idle_timeout: 45s                  # a connection that is silent for this long is cut and made anew
#    max_event: 256KiB                  # a larger event is left out, with a gap. Raise limits.event_bytes with it
#    format: ""                         # sse, or json for a sequence of JSON values; unset: by the content type
#    resume: ""                         # the query parameter for the last id; none: the origin never replays
#    skip: []                           # event types that are dropped
#    snapshot: ""                       # the event type that replaces all before it
#    redirects: []                      # other hosts that may be followed, without headers: HOST, HOST:PORT or *.DOMAIN
#    ca: ""                             # PEM file: authorities trusted besides the system's
#    cert: ""                           # PEM files: a certificate to show to the origin,
#    key: ""                            # and its private key
#  - url: https://origin.example/all
#    prefix: tickers/                   # each event names its topic, which begins with this
#  - url: nats://nats.example:4222/SCORES # a stream of JetStream, or a list of servers that have it; tls:// insists on TLS
#    prefix: scores/                    # a record's subject names its topic: scores.match-42 is scores/match-42
#    user: relay                        # the login: user and password,
#    password: ${NATS_PASSWORD}
#    token: ""                          # or a token,
#    creds: ""                          # or a credentials file. ca, cert, key and retry are as above
#  - template: https://origin.example/live/{name} # in the path or the query: {topic}, or {name}, the topic without the prefix
#    prefix: live/                      # only for topics that begin with this; unset: for all that no other feed has
#    max_pulls: 1000                    # each relay pulls at most this many topics at a time. Those without subscribers give way
#    miss_for: 5s                       # how long the origin is not asked again for a topic that it does not have
#    miss_rate: 50                      # how many topics that it does not have the origin is asked for a second, in the long run
#  - url: wss://provider.example/stocks
#    send:                              # after each connect, in order
#      - login ${ORIGIN_TOKEN}          # a text,
#      - wait: welcome                  # part of a message to wait for,
#      - {every: 10s, text: ping}       # or a text to repeat
#    fail: {status: denied}             # {path: value} marks the provider's errors; "*": anything not empty
#    each: data                         # path to a message's items; arrays are walked. Unset: the message
#    topic: ["stocks/{sym}", stocks/all] # one or a list, with {path} into the item or {$.path} into the message
#    event_key: "{sym}"                 # the event's key
#    event: "{$.type}"                  # its type; unset: the SSE type
#    max_message: 8MiB                  # a larger message is left out, with a gap; max_event limits its items
#  - url: https://provider.example/live
#    poll: 15s                          # request this often; publish what changed, remove the keys that vanished
#    topic: matches/live
#  - url: redis://redis.example:6379/0?stream=orders # or ?channel=orders:*; rediss:// for TLS; user and password as above
#    prefix: orders/                    # the entry's field topic, or the channel, names the topic

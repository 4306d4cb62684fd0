# /etc/freshet/freshet.yaml of a hub: a relay in the region of the origin, one of three. It owns topics, and also serves viewers.
# Add your feeds here. docs/operations/regions.md describes the topology, and how one file can serve all relays.
listen:
  public: ":443"                       # TCP and UDP
  plain: off
  health: true                         # serve /readyz on port 443, for health checks
tls:                                   # the same at hubs and edges; this accepts the terms of Let's Encrypt
  acme:
    domains: [events.example.com]
    dir: /var/lib/freshet/acme

cluster:
  region: frankfurt
  role: hub
  join: [hub1.example.com, hub2.example.com, hub3.example.com]
  expect: 2                            # a starting hub waits for one other relay, which may be an edge
  advertise: ${PUBLIC_ADDRESS}         # must be reachable from all regions

history:
  dir: /var/lib/freshet                # topics survive a restart of all hubs

access:                                # the same at hubs and edges: a relay without it serves all topics to anybody
  secret: ${FRESHET_ACCESS_SECRET}     # or keys, or ask. If all topics are public, delete the section everywhere
  public: [scores, scores/*]

topics:                                # the same at hubs and edges, or an edge's state becomes partial
  keys: 5000                           # more than your feed has
  bytes: 8MiB                          # for each topic; at least twice the size of all its values

drain_delay: 5s                        # time for health checks to notice a shutdown

# /etc/freshet/freshet.yaml of a mirror: a read-only relay that only dials out, and holds no
# cluster key. See docs/operations/mirrors.md.
listen:
  public: ":443"                       # TCP and UDP
  plain: off
  health: true                         # /readyz, for GeoDNS
tls:
  cert: /etc/freshet/tls/fullchain.pem
  key: /etc/freshet/tls/privkey.pem

mirror:
  of: [https://relay1.example.com, https://relay2.example.com]
  token_file: /etc/freshet/mirror.token # to rotate it, replace the file and reload. To serve only
                                       # public topics, remove the section access

access:                                # as at the cluster, but never access.secret
  public: [scores/*]
  ask: https://app.example.com/may-read # "freshet revoke" has no effect on whom this admits

drain_delay: 5s                        # time for health checks to notice a shutdown

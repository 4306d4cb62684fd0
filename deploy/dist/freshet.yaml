# /etc/freshet/freshet.yaml: a public relay, one of three. "freshet config" prints every setting, and
# "freshet check /etc/freshet/freshet.yaml" validates this file. Secrets are in /etc/freshet/secrets.
listen:
  public: ":443"                       # TCP and UDP
  plain: off
  health: true                         # serve /readyz on port 443, for health checks
tls:
  cert: /etc/freshet/tls/fullchain.pem # reloaded when the files change
  key: /etc/freshet/tls/privkey.pem

cluster:
  join: [relay1.internal, relay2.internal, relay3.internal]
  expect: 2                            # a majority: a starting relay waits for one other

history:
  dir: /var/lib/freshet                # topics survive a restart of all relays

drain_delay: 5s                        # time for health checks to notice a shutdown

# Three relays on one Linux machine: docs/three-relays.md#rehearsing-on-one-machine.
# Flags give each relay its name, addresses, directory and self-signed certificate.
listen:
  plain: off
  health: true                         # serve /readyz on the public port

cluster:
  join: [127.0.0.1, 127.0.0.2, 127.0.0.3]
  expect: 2                            # a majority: a starting relay waits for one other

drain_delay: 5s                        # time for health checks to notice a shutdown

topics:
  keys: 5000                           # more than a topic has, or it becomes partial
  bytes: 8MiB                          # for each topic; at least twice the size of all its values

# The settings with which release 0.10.0 wrote history/ and gave the answers in responses.json.
# It was a single relay. "crowded" has lost a key to topics.keys, and the values of "board" have a
# field "v" that arrived out of order.
topics:
  keys: 3
  rules: [{match: silent, event_timeout: 1s}]
publish: {tokens: [publisher]}

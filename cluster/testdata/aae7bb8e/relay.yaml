# The settings with which release 0.7.0 wrote history/ and gave the answers in responses.json.
# It was a single relay. While the history was written, a feed with snapshot_url repaired "board".
topics:
  events: 32
  keys: 4
publish: {tokens: [publisher]}
views:
  - {match: scores/*, prefix: slow/, every: 1s}

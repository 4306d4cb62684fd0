# The settings with which release 0.12.0 wrote history/ and gave the answers in responses.json.
# It was a single relay. "crowded" has lost a key to topics.keys, "board" has dropped two outdated
# events, and "table" has had three snapshots, of which the second changed nothing.
topics:
  keys: 3
  rules: [{match: silent, event_timeout: 1s}, {match: board, version: "{v}"}]
publish: {tokens: [publisher]}

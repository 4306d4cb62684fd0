# The settings with which release 0.11.0 wrote history/ and gave the answers in responses.json.
# It was a single relay. "crowded" has lost a key to topics.keys, and "board" has dropped two outdated
# events, one of them after its key's removal.
topics:
  keys: 3
  rules: [{match: silent, event_timeout: 1s}, {match: board, version: "{v}"}]
publish: {tokens: [publisher]}

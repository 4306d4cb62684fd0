# The settings with which release 0.3.0 wrote history/ and gave the answers in responses.json.
topics:
  events: 8
  keys: 4
  rules: [{match: brief, key_ttl: 1s}]
publish: {tokens: [publisher]}
access:
  secret: the secret of a test fixture, which protects nothing
  public: [scores/*, copy/*, today, quotes, overflow, brief, ended, erased]
views:
  - {match: scores/*, prefix: copy/}
  - {match: scores/*, topic: today, transform: '{key: $topic, data: .}'}

# The settings with which release 0.6.0 wrote history/ and gave the answers in responses.json.
# The feeds' origin and a second relay ran only while the history was written.
topics:
  events: 32
  keys: 4
publish: {tokens: [publisher]}
feeds:
  - {name: counted, url: "http://127.0.0.1:1/counted", topic: counted, event_timeout: 2s}
  - {name: matches, template: "http://127.0.0.1:1/{name}", prefix: live/, event_key: "{match}", event_timeout: 10s}
views:
  - {match: scores/*, prefix: slow/, every: 1s}

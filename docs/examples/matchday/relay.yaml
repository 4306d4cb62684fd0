# The list. It is public, so its program must copy no field that viewers pay for.
views:
  - match: matches/*
    topic: scores/today
    transform: |
      select($key == "summary")
      | if $remove or .status == "finished" then {key: $topic, remove: true}
        else {key: $topic, data: {home, away, score}} end
topics:
  rules:
    - {match: matches/*, ended: 7d}       # an ended match stays readable for a week
    - {match: scores/today, key_ttl: 7d}  # a match leaves the list a week after its last summary

access:
  public: [scores/*]   # the list; matches/* needs a token
  secret: a-secret-of-at-least-32-characters
publish:
  tokens: [change-me]

# The cache.
listen:
  proxies: [127.0.0.1]
  health: true
cdn:
  vary: true

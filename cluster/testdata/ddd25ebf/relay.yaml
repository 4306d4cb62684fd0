# The settings with which release 0.9.0 wrote history/ and gave the answers in responses.json.
# It was a single relay. "news" and "board" got an event after each of 140 starts, and the files were then
# rewritten. So their whole records have long lineages, and that of "board" has the time at which it began.
topics:
  events: 140
  rules: [{match: silent, event_timeout: 1s}, {match: filler, events: 1}]
publish: {tokens: [publisher]}

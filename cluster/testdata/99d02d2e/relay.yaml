# The settings with which release 0.8.0 wrote history/ and gave the answers in responses.json.
# It was a single relay. "news" and "board" got an event after each of 140 starts, and the files were then
# rewritten. So the lineages lack epochs of retained events, and 0.8.0 crashes when it loads this history.
topics:
  events: 140
publish: {tokens: [publisher]}

# A small chart needs a price every few seconds, not every tick. This view conflates the quotes into
# a second topic, whose retained events are the chart's points.
views:
  - {match: quotes/*, prefix: chart/, every: 5s}

# chart/* must retain the whole period for all symbols. Otherwise the JSON response has
# "truncated": true, and the chart covers less than it asked for. For 1,000 symbols and 15 minutes:
#
#   events  symbols × (the period and a margin) ÷ every     1,000 × 1,200 s ÷ 5 s = 240,000
#   bytes   events × an event's size with its key and id    240,000 × about 60 bytes, and a margin
#
# age should outlast a closed market. If all events have expired, the next charts are reported as
# truncated for one period, although they lack nothing.
#
# In a cluster or with history.dir, a topic retains at most 262,144 events. A longer period or more
# symbols then need a longer every: an hour of 3,000 symbols fits with every: 1m.
# With history.dir, the chart survives a restart.
#
# event_timeout dims the chart if the publisher stops. Send liveness events while the market is closed.
topics:
  rules:
    - {match: quotes/*, keys: 10000, events: 50000, bytes: 16MiB, event_timeout: 2m}
    - {match: chart/*, keys: 10000, events: 240000, bytes: 32MiB, age: 7d}

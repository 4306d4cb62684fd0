# The relay of the guide "A match page".
history:
  dir: history                  # results survive a restart

views:
  - match: matches/*            # the list has the summary of each match that has not ended
    topic: scores/today
    transform: 'select($key == "summary") | {key: $topic, data: ., remove: $remove}'
  - match: chances/*            # the chart has the last value of each minute
    prefix: chart/
    every: 1s
    transform: 'select($key == "now" and ($remove | not)) | {key: (.minute | floor | tostring), data: .}'

topics:
  rules:
    - {match: matches/*, ended: 7d, event_timeout: 30s}
    - {match: commentary/*, ended: 7d, event_timeout: 30s, keys: 5000, bytes: 8MiB}
    - {match: chances/*, event_timeout: 30s}
    - {match: chart/*, ended: 7d}
    - {match: scores/today, keys: 5000, bytes: 8MiB}

topics:
  rules:
    - {match: scores, event_timeout: 30s}

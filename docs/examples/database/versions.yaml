topics:
  rules:
    - {match: scores, version: "{v}", version_for: 2m, event_timeout: 30s}

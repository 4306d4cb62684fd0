# What Prometheus should wake somebody for: what viewers and publishers notice, or soon will. Each alert has a section in runbook.md.
#
# Relays are scraped by jobs whose names begin with "freshet", one for each cluster. All that may be called at night is
# "critical"; a "warning" can wait for the morning.
groups:
  - name: freshet
    rules:
      - alert: FreshetRelayNotReady
        expr: up{job=~"freshet.*"} == 0 or freshet_relay_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} takes no viewers; the other relays of {{ $labels.job }} must carry them"
          runbook: runbook.md#freshetrelaynotready

      - alert: FreshetViewersTurnedAway
        expr: |
          sum by (job, instance) (rate(freshet_relay_subscribes_total{answer="overload"}[5m]) or rate(freshet_relay_limit_hits_total{limit=~"connections|handshakes"}[5m]))
            > 0.05 * sum by (job, instance) (rate(freshet_relay_subscribes_total[5m]))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} tells more than one viewer in twenty to come again later"
          runbook: runbook.md#freshetviewersturnedaway

      - alert: FreshetViewersMissEvents
        expr: |
          sum by (job, instance) (increase(freshet_relay_gaps_total{reason=~"evicted|lapped|unknown"}[10m]))
            > 10 + 0.01 * sum by (job, instance) (freshet_relay_subscribers)
        labels: {severity: critical}
        annotations:
          summary: "Viewers of {{ $labels.instance }} asked for events that are not kept any more"
          runbook: runbook.md#freshetviewersmissevents

      - alert: FreshetPublishingFails
        expr: |
          sum by (job, instance) (rate(freshet_relay_publishes_total{outcome="failed"}[5m]))
            > 0.05 * sum by (job, instance) (rate(freshet_relay_publishes_total[5m]))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} could not commit more than one publish in twenty"
          runbook: runbook.md#freshetpublishingfails

      - alert: FreshetEventsLate
        expr: histogram_quantile(0.9, sum by (job, instance, le) (rate(freshet_cluster_delivery_delay_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Events take more than half a second to {{ $labels.instance }}"
          runbook: runbook.md#fresheteventslate

      - alert: FreshetFeedDown
        expr: freshet_feeds_pulled + freshet_feed_topics_pulled > freshet_origin_open_streams or freshet_feed_outages > 0 or freshet_feeds_unconfigured > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not get a feed that it should pull"
          runbook: runbook.md#freshetfeeddown

      - alert: FreshetFeedSilent
        expr: freshet_feed_event_age_seconds > 1800
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Feed {{ $labels.feed }} has had no event for half an hour"
          runbook: runbook.md#freshetfeedsilent

      - alert: FreshetClusterDivided
        expr: min by (job) (sum by (job, instance) (freshet_cluster_members)) < count by (job) (freshet_cluster_members{state="ready"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Relays of {{ $labels.job }} do not see one another: viewers of one half miss what the other half gets"
          runbook: runbook.md#freshetclusterdivided

      - alert: FreshetTopicsAtRisk
        expr: sum by (job, instance) (freshet_cluster_topics{standing=~"alone|without_standby|without_owner"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} topics that would lose events if one more relay died"
          runbook: runbook.md#freshettopicsatrisk

      - alert: FreshetTakeoversRepeat
        expr: rate(freshet_cluster_delayed_takeovers_total[5m]) > 0
        for: 6m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} takes the same topic over again and again"
          runbook: runbook.md#freshettakeoversrepeat

      - alert: FreshetNearlyFull
        expr: |
          freshet_relay_subscribers > ignoring (limit) 0.8 * freshet_relay_limit{limit="subscribers"}
            or (freshet_relay_connections + freshet_relay_http3_connections or freshet_relay_connections) > ignoring (limit) 0.8 * freshet_relay_limit{limit="connections"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has room for a fifth of its viewers more, and no others"
          runbook: runbook.md#freshetnearlyfull

      - alert: FreshetCertificateExpires
        expr: freshet_certificate_expires_timestamp_seconds - time() < 7 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          runbook: runbook.md#freshetcertificateexpires

      - alert: FreshetHistoryNotWritten
        expr: freshet_history_failing_seconds > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write to its history.dir, and would forget events in a restart"
          runbook: runbook.md#freshethistorynotwritten

      - alert: FreshetStateLosesKeys
        expr: increase(freshet_relay_state_losses_total[15m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops current values because of {{ $labels.limit }}"
          runbook: runbook.md#freshetstateloseskeys

      - alert: FreshetReloadFailed
        expr: freshet_config_last_reload_successful == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejected its new configuration, and may not start with it"
          runbook: runbook.md#freshetreloadfailed

      - alert: FreshetSettingsDiffer
        expr: max by (job) (freshet_cluster_other_settings) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The relays of {{ $labels.job }} disagree on topic rules or other shared settings"
          runbook: runbook.md#freshetsettingsdiffer

      - alert: FreshetFeedsDiffer
        expr: max by (job) (freshet_cluster_other_feeds) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The relays of {{ $labels.job }} have different feeds or views"
          runbook: runbook.md#freshetfeedsdiffer

      - alert: FreshetMirrorCutOff
        expr: freshet_mirror_up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The mirror {{ $labels.instance }} cannot pull from any upstream"
          runbook: runbook.md#freshetmirrorcutoff

      - alert: FreshetMirrorTopicsDisconnected
        expr: freshet_mirror_disconnected_topics > 0 and freshet_mirror_up == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.instance }} cannot pull {{ $value }} of its topics"
          runbook: runbook.md#freshetmirrortopicsdisconnected

      - alert: FreshetViewLosesEvents
        expr: increase(freshet_view_errors_total{reason=~"retention|transform|withheld"}[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The view {{ $labels.view }} loses events at {{ $labels.instance }}: {{ $labels.reason }}"
          runbook: runbook.md#freshetviewlosesevents

      - alert: FreshetViewBehind
        expr: freshet_view_lag_seconds > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The view {{ $labels.view }} is {{ $value | humanizeDuration }} behind at {{ $labels.instance }}"
          runbook: runbook.md#freshetviewbehind

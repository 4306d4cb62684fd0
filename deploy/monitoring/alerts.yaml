# Prometheus alerting rules for freshet. Each alert has a section in runbook.md.
#
# Scrape each cluster with its own job, whose name begins with "freshet". Page for "critical": viewers or
# publishers are affected now. A "warning" can wait for working hours.
groups:
  - name: freshet
    rules:
      # A relay that cannot be scraped has only "up". The last clause is for targets that have left service
      # discovery, as deleted pods do.
      - alert: FreshetClusterDown
        expr: |
          max by (job) (freshet_relay_ready or up{job=~"freshet.*"}) == 0
            or (count by (job) (max_over_time(up{job=~"freshet.*"}[6h])) unless count by (job) (up{job=~"freshet.*"}))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Total outage: no relay of {{ $labels.job }} is up and ready"
          runbook: runbook.md#freshetclusterdown

      # One alert if most relays are down. Otherwise one for each relay that is cut off, with its target's labels.
      - alert: FreshetMajorityLost
        expr: |
          (avg by (job) (freshet_relay_ready or up{job=~"freshet.*"}) > 0) < 0.5
            or on (job) freshet_cluster_majority_lost == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ if $labels.instance -}}
            {{ $labels.instance }}{{ with $labels.region }} in {{ . }}{{ end }} is cut off from most relays of {{ $labels.job }} that may own topics
            {{- else -}}
            More than half of the relays of {{ $labels.job }} are down or not ready:
            {{- range printf "(freshet_relay_ready{job=%q} or up{job=%q}) == 0" $labels.job $labels.job | query | sortByLabel "instance" }}
            {{ .Labels.instance }}{{ end }}
            {{- end }}
          runbook: runbook.md#freshetmajoritylost

      - alert: FreshetRelayNotReady
        expr: up{job=~"freshet.*"} == 0 or freshet_relay_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} is down or not ready"
          runbook: runbook.md#freshetrelaynotready

      # An upgrade, a rollback and a second upgrade are three restarts. The range holds five at Kubernetes' longest
      # back-off. A scrape shows at most one restart, so the second clause takes the count of the relay's peers,
      # without the extrapolation of increase(). If no process has restarted, only the network is flapping.
      - alert: FreshetRelayKeepsRestarting
        expr: |
          changes(process_start_time_seconds{job=~"freshet.*"}[30m]) > 3
            or on (job) (
              min by (job, peer) (freshet_cluster_link_reconnects_total - min_over_time(freshet_cluster_link_reconnects_total[30m])) > 4
                and on (job) changes(process_start_time_seconds{job=~"freshet.*"}[30m]) > 0
            )
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.instance $labels.peer }} of {{ $labels.job }} keeps restarting"
          runbook: runbook.md#freshetrelaykeepsrestarting

      # A relay rejects requests while it starts or drains, so this rule and FreshetPublishingFails ignore it until
      # that has left the range. The minimum count keeps a few requests on an idle relay from paging.
      - alert: FreshetViewersTurnedAway
        expr: |
          (sum by (job, instance) (increase(freshet_relay_subscribes_total{answer="overload"}[5m]) or increase(freshet_relay_limit_hits_total{limit=~"connections|handshakes"}[5m])
              or increase(freshet_relay_arrivals_abandoned_total[5m])) > 10)
            > 0.05 * sum by (job, instance) (increase(freshet_relay_subscribes_total[5m]))
            unless on (job, instance) (changes(freshet_relay_ready[6m]) > 0 or changes(process_start_time_seconds{job=~"freshet.*"}[6m]) > 0)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects more than 5% of subscribe requests"
          runbook: runbook.md#freshetviewersturnedaway

      # Unknown ids are expected after a restore, or a full restart without history.dir.
      # The gaps of a relay that skips are left to FreshetRelayBehind.
      - alert: FreshetViewersMissEvents
        expr: |
          sum by (job, instance) (
            increase(freshet_relay_gaps_total{reason=~"evicted|lapped"}[10m])
              or increase(freshet_relay_gaps_total{reason="unknown"}[10m])
                unless on (job, instance) process_start_time_seconds{job=~"freshet.*"} > time() - 20 * 60
          ) > 10 + 0.01 * sum by (job, instance) (freshet_relay_subscribers)
            unless on (job, instance) (increase(freshet_cluster_skips_total[10m]) > 0 or increase(freshet_mirror_skips_total[10m]) > 0)
        labels: {severity: critical}
        annotations:
          summary: "Viewers of {{ $labels.instance }} get gaps: the events that they need are no longer retained"
          runbook: runbook.md#freshetviewersmissevents

      - alert: FreshetPublishingFails
        expr: |
          (sum by (job, instance) (increase(freshet_relay_publishes_total{outcome="failed"}[5m])) > 3)
            > 0.05 * sum by (job, instance) (increase(freshet_relay_publishes_total[5m]))
            unless on (job, instance) (changes(freshet_relay_ready[6m]) > 0 or changes(process_start_time_seconds{job=~"freshet.*"}[6m]) > 0)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "More than 5% of publish requests fail at {{ $labels.instance }}"
          runbook: runbook.md#freshetpublishingfails

      - alert: FreshetEventsLate
        expr: histogram_quantile(0.9, sum by (job, instance, le) (rate(freshet_cluster_delivery_delay_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The p90 replication latency to {{ $labels.instance }} exceeds 500 ms"
          runbook: runbook.md#fresheteventslate

      # Only the last minute counts, so a late burst in a quiet night pages nobody; irate is for a relay's first minute.
      # In a minute without events, only slow readers have deliveries.
      - alert: FreshetDeliveriesLate
        expr: |
          histogram_quantile(0.5, sum by (job, instance, le) (
            freshet_relay_delivery_delay_seconds_bucket - freshet_relay_delivery_delay_seconds_bucket offset 1m
              or irate(freshet_relay_delivery_delay_seconds_bucket[5m])
          )) > 5
            unless on (job, instance) freshet_relay_events_total == freshet_relay_events_total offset 1m
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Most events reach the viewers of {{ $labels.instance }} more than 5 s after their commit"
          runbook: runbook.md#freshetdeliverieslate

      - alert: FreshetNetworkCongested
        expr: freshet_relay_congested == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The network of {{ $labels.instance }} does not carry what its viewers need"
          runbook: runbook.md#freshetnetworkcongested

      # The lag also grows without a connection, as while a long poll waits. Such a feed is not late.
      - alert: FreshetFeedBehind
        expr: |
          (freshet_feed_lag_seconds > 5 unless on (job, instance) freshet_feed_late_outages == 0)
            or (freshet_feed_lag_seconds >= 1 and on (job, instance) freshet_feed_late_outages > 0)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Feed {{ $labels.feed }} is {{ $value | humanizeDuration }} behind: it brings more than {{ $labels.instance }} commits"
          runbook: runbook.md#freshetfeedbehind

      # The offsets bridge the pauses of a sparse feed. They are too short for one old item to fire the alert.
      - alert: FreshetOriginLate
        expr: |
          (freshet_feed_event_delay_seconds or freshet_feed_event_delay_seconds offset 1m or freshet_feed_event_delay_seconds offset 2m) > 10
            unless freshet_feed_lag_seconds > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The origin of feed {{ $labels.feed }} is {{ $value | humanizeDuration }} late, by event_time"
          runbook: runbook.md#freshetoriginlate

      # An origin that responds but has no events is FreshetFeedSilent, and a feed that lags is FreshetFeedBehind.
      # Older relays lack the metrics that tell them apart.
      - alert: FreshetFeedDown
        expr: |
          freshet_feed_outages
            > (freshet_feed_silent_outages or 0 * freshet_feed_outages) + (freshet_feed_late_outages or 0 * freshet_feed_outages)
            or freshet_feeds_unconfigured > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A feed is down at {{ $labels.instance }}: its origin is unreachable or failing, or it is not configured"
          runbook: runbook.md#freshetfeeddown

      # A change of settings that reaches all relays within the five minutes does not fire it.
      - alert: FreshetFeedUnreadable
        expr: freshet_feed_unreadable > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not read the feed {{ $labels.feed }}, which has moved to another relay"
          runbook: runbook.md#freshetfeedunreadable

      - alert: FreshetFeedSilent
        expr: freshet_feed_event_age_seconds > 1800
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Feed {{ $labels.feed }} has had no event for 30 minutes"
          runbook: runbook.md#freshetfeedsilent

      # One alert for the cluster, since viewers move between relays. The gauge leaves out feeds that are down.
      - alert: FreshetTopicsQuiet
        expr: max by (job) (freshet_relay_quiet_topics) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Watched topics of {{ $labels.job }} are past their event_timeout: a publisher may have stopped"
          runbook: runbook.md#freshettopicsquiet

      # Relays are scraped at different times, so their counts disagree now and then during a rollout.
      # A relay that cannot join serves nobody, and is FreshetRelayNotReady.
      - alert: FreshetClusterDivided
        expr: |
          min by (job) (sum by (job, instance) (freshet_cluster_members) unless on (job, instance) freshet_relay_ready == 0)
            < count by (job) (freshet_cluster_members{state="ready"} unless on (job, instance) freshet_relay_ready == 0)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} is partitioned: viewers get only the events of their own side"
          runbook: runbook.md#freshetclusterdivided

      - alert: FreshetTopicsAtRisk
        expr: sum by (job, instance) (freshet_cluster_topics{standing=~"alone|without_standby|without_owner"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} topics without a replica or an owner"
          runbook: runbook.md#freshettopicsatrisk

      - alert: FreshetTakeoversRepeat
        expr: rate(freshet_cluster_delayed_takeovers_total[5m]) > 0
        for: 6m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} repeatedly takes over the same topic: ownership is flapping"
          runbook: runbook.md#freshettakeoversrepeat

      - alert: FreshetNearlyFull
        expr: |
          freshet_relay_subscribers > ignoring (limit) 0.8 * freshet_relay_limit{limit="subscribers"}
            or (freshet_relay_connections + freshet_relay_http3_connections or freshet_relay_connections) > ignoring (limit) 0.8 * freshet_relay_limit{limit="connections"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is above 80% of its subscriber or connection limit"
          runbook: runbook.md#freshetnearlyfull

      # Only a warning, since one stranger can cause it.
      - alert: FreshetAddressOverQuota
        expr: |
          (sum by (job, instance) (increase(freshet_relay_limit_hits_total{limit="address_share"}[5m])) > 10)
            > 0.05 * sum by (job, instance) (increase(freshet_relay_subscribes_total[5m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects many requests for limits.address_share: a proxy may be missing from listen.proxies"
          runbook: runbook.md#freshetaddressoverquota

      - alert: FreshetCertificateExpires
        expr: freshet_certificate_expires_timestamp_seconds - time() < 7 * 86400 unless freshet_certificate_expiring == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          runbook: runbook.md#freshetcertificateexpires

      - alert: FreshetCertificateReloadFailed
        expr: freshet_certificate_last_reload_successful == 0 or freshet_cluster_certificate_last_reload_successful == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot load its certificate files, and may not start with them"
          runbook: runbook.md#freshetcertificatereloadfailed

      - alert: FreshetHistoryNotWritten
        expr: freshet_history_failing_seconds > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write to history.dir: a restart may lose events"
          runbook: runbook.md#freshethistorynotwritten

      - alert: FreshetStateLosesKeys
        expr: increase(freshet_relay_state_losses_total[15m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} evicts keys from a topic's state: {{ $labels.limit }} is reached"
          runbook: runbook.md#freshetstateloseskeys

      - alert: FreshetTopicsPartial
        expr: max by (job) (freshet_relay_marked_topics > 0 or freshet_relay_partial_topics > 0)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Topics of {{ $labels.job }} have been marked partial for 30 minutes"
          runbook: runbook.md#freshettopicspartial

      - alert: FreshetReloadFailed
        expr: freshet_config_last_reload_successful == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} failed to reload its configuration, and may not start with it"
          runbook: runbook.md#freshetreloadfailed

      # Each restart opens new links, so this rule and the next wait for the end of a rollout, however long it takes.
      - alert: FreshetSettingsDiffer
        expr: max by (job) (freshet_cluster_other_settings) > 0 unless on (job) increase(freshet_cluster_links_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The relays of {{ $labels.job }} differ in topic rules or other shared settings"
          runbook: runbook.md#freshetsettingsdiffer

      - alert: FreshetFeedsDiffer
        expr: max by (job) (freshet_cluster_other_feeds) > 0 unless on (job) increase(freshet_cluster_links_total[5m]) > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "The relays of {{ $labels.job }} have different feeds or views"
          runbook: runbook.md#freshetfeedsdiffer

      - alert: FreshetMirrorCutOff
        expr: freshet_mirror_up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The mirror {{ $labels.instance }} cannot reach any upstream"
          runbook: runbook.md#freshetmirrorcutoff

      # A relay that keeps skipping can be current for minutes after each skip, so a skip that follows
      # another counts for longer. A mirror without any upstream is left to FreshetMirrorCutOff.
      - alert: FreshetRelayBehind
        expr: |
          max by (job, instance) (
            freshet_cluster_behind_topics > 0
              or (freshet_mirror_behind_topics > 0 unless freshet_mirror_up + freshet_mirror_up offset 1m == 0)
              or freshet_cluster_skips_total > freshet_cluster_skips_total offset 1m
              or freshet_mirror_skips_total > freshet_mirror_skips_total offset 1m
              or (freshet_cluster_skips_total > freshet_cluster_skips_total offset 5m
                and increase(freshet_cluster_skips_total[10m] offset 5m) > 0)
              or (freshet_mirror_skips_total > freshet_mirror_skips_total offset 5m
                and increase(freshet_mirror_skips_total[10m] offset 5m) > 0)
          )
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot keep up with its topics: the path to it is too slow"
          runbook: runbook.md#freshetrelaybehind

      - alert: FreshetMirrorTopicsDisconnected
        expr: freshet_mirror_disconnected_topics > 0 and freshet_mirror_up == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.instance }} cannot replicate {{ $value }} of its topics"
          runbook: runbook.md#freshetmirrortopicsdisconnected

      - alert: FreshetViewLosesEvents
        expr: increase(freshet_view_errors_total{reason=~"retention|transform|withheld"}[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The view {{ $labels.view }} drops events at {{ $labels.instance }}: {{ $labels.reason }}"
          runbook: runbook.md#freshetviewlosesevents

      - alert: FreshetViewBehind
        expr: freshet_view_lag_seconds > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The view {{ $labels.view }} lags by {{ $value | humanizeDuration }} at {{ $labels.instance }}"
          runbook: runbook.md#freshetviewbehind

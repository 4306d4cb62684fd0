# promtool test rules alerts.promtool.yaml: when each alert fires, in minutes as it is deployed.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: nothing is wrong
    interval: 1m
    input_series:
      - {series: 'up{job="freshet", instance="a"}', values: "1x60"}
      - {series: 'freshet_relay_ready{job="freshet", instance="a"}', values: "1x60"}
      - {series: 'freshet_relay_subscribes_total{job="freshet", instance="a", answer="live"}', values: "0+600x60"}
      - {series: 'freshet_relay_subscribes_total{job="freshet", instance="a", answer="overload"}', values: "0+6x60"}
      - {series: 'freshet_relay_publishes_total{job="freshet", instance="a", outcome="committed"}', values: "0+600x60"}
      - {series: 'freshet_relay_publishes_total{job="freshet", instance="a", outcome="failed"}', values: "0+6x60"}
      - {series: 'freshet_relay_subscribers{job="freshet", instance="a"}', values: "700000x60"}
      - {series: 'freshet_relay_limit{job="freshet", instance="a", limit="subscribers"}', values: "1000000x60"}
      - {series: 'freshet_relay_gaps_total{job="freshet", instance="a", reason="evicted"}', values: "0+600x60"}
      - {series: 'freshet_cluster_members{job="freshet", instance="a", state="ready"}', values: "1x60"}
      - {series: 'freshet_cluster_topics{job="freshet", instance="a", standing="alone"}', values: "0 9 9 9 0x60"}
    alert_rule_test:
      - {eval_time: 4m, alertname: FreshetTopicsAtRisk}
      - {eval_time: 30m, alertname: FreshetRelayNotReady}
      - {eval_time: 30m, alertname: FreshetViewersTurnedAway}
      - {eval_time: 30m, alertname: FreshetPublishingFails}
      - {eval_time: 30m, alertname: FreshetViewersMissEvents}
      - {eval_time: 30m, alertname: FreshetNearlyFull}
      - {eval_time: 30m, alertname: FreshetClusterDivided}

  - name: a relay restarts within five minutes, another does not
    interval: 1m
    input_series:
      - {series: 'freshet_relay_ready{job="freshet", instance="a"}', values: "1 0 0 0 1x60"}
      - {series: 'freshet_relay_ready{job="freshet", instance="b"}', values: "1 0x60"}
    alert_rule_test:
      - {eval_time: 5m, alertname: FreshetRelayNotReady}
      - eval_time: 6m
        alertname: FreshetRelayNotReady
        exp_alerts:
          - exp_labels: {severity: warning, job: freshet, instance: b}
            exp_annotations:
              summary: b takes no viewers; the other relays of freshet must carry them
              runbook: runbook.md#freshetrelaynotready

  - name: one viewer in ten is turned away
    interval: 1m
    input_series:
      - {series: 'freshet_relay_subscribes_total{job="freshet", instance="a", answer="live"}', values: "0+540x60"}
      - {series: 'freshet_relay_subscribes_total{job="freshet", instance="a", answer="overload"}', values: "0+60x60"}
    alert_rule_test:
      - {eval_time: 2m, alertname: FreshetViewersTurnedAway}
      - eval_time: 4m
        alertname: FreshetViewersTurnedAway
        exp_alerts:
          - exp_labels: {severity: critical, job: freshet, instance: a}
            exp_annotations:
              summary: a tells more than one viewer in twenty to come again later
              runbook: runbook.md#freshetviewersturnedaway

  - name: a certificate is not renewed
    interval: 1m
    input_series:
      - {series: 'freshet_certificate_expires_timestamp_seconds{job="freshet", instance="a"}', values: "691200x1600"} # 8 days
    alert_rule_test:
      - {eval_time: 24h, alertname: FreshetCertificateExpires}
      - eval_time: 26h
        alertname: FreshetCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: freshet, instance: a}
            exp_annotations:
              summary: The certificate of a expires in 6d 22h 0m 0s
              runbook: runbook.md#freshetcertificateexpires

  - name: a disk is full for longer than it takes to make room
    interval: 1m
    input_series:
      - {series: 'freshet_history_failing_seconds{job="freshet", instance="a"}', values: "0 60 120 0 0 60+60x60"}
      - {series: 'freshet_history_failing_seconds{job="freshet", instance="b"}', values: "0x60"}
    alert_rule_test:
      - {eval_time: 9m, alertname: FreshetHistoryNotWritten}
      - eval_time: 11m
        alertname: FreshetHistoryNotWritten
        exp_alerts:
          - exp_labels: {severity: warning, job: freshet, instance: a}
            exp_annotations:
              summary: a cannot write to its history.dir, and would forget events in a restart
              runbook: runbook.md#freshethistorynotwritten

  - name: a state loses keys once
    interval: 1m
    input_series:
      - {series: 'freshet_relay_state_losses_total{job="freshet", instance="a", limit="topics.keys"}', values: "0x5 1x60"}
    alert_rule_test:
      - {eval_time: 5m, alertname: FreshetStateLosesKeys}
      - eval_time: 8m
        alertname: FreshetStateLosesKeys
        exp_alerts:
          - exp_labels: {severity: warning, job: freshet, instance: a, limit: topics.keys}
            exp_annotations:
              summary: a drops current values because of topics.keys
              runbook: runbook.md#freshetstateloseskeys
      - {eval_time: 30m, alertname: FreshetStateLosesKeys}

  - name: a mirror loses topics briefly, then for long, and then its upstream
    interval: 1m
    input_series:
      - {series: 'freshet_mirror_disconnected_topics{job="freshet", instance="a"}', values: "0x4 3 0x4 3x30"}
      - {series: 'freshet_mirror_up{job="freshet", instance="a"}', values: "1x19 0x20"}
    alert_rule_test:
      - {eval_time: 7m, alertname: FreshetMirrorTopicsDisconnected}
      - eval_time: 15m
        alertname: FreshetMirrorTopicsDisconnected
        exp_alerts:
          - exp_labels: {severity: warning, job: freshet, instance: a}
            exp_annotations:
              summary: The mirror a cannot pull 3 of its topics
              runbook: runbook.md#freshetmirrortopicsdisconnected
      - {eval_time: 25m, alertname: FreshetMirrorTopicsDisconnected}
      - eval_time: 25m
        alertname: FreshetMirrorCutOff
        exp_alerts:
          - exp_labels: {severity: critical, job: freshet, instance: a}
            exp_annotations:
              summary: The mirror a cannot pull from any upstream
              runbook: runbook.md#freshetmirrorcutoff

  - name: one rollout of rules completes, and the next misses a relay
    interval: 1m
    input_series:
      - {series: 'freshet_cluster_other_settings{job="freshet", instance="a"}', values: "1x9 0x9 1x60"}
    alert_rule_test:
      - {eval_time: 9m, alertname: FreshetSettingsDiffer}
      - eval_time: 36m
        alertname: FreshetSettingsDiffer
        exp_alerts:
          - exp_labels: {severity: warning, job: freshet}
            exp_annotations:
              summary: The relays of freshet disagree on topic rules or other shared settings
              runbook: runbook.md#freshetsettingsdiffer

  - name: one reload of feeds reaches all relays, and the next misses one
    interval: 1m
    input_series:
      - {series: 'freshet_cluster_other_feeds{job="freshet", instance="a"}', values: "1 0x8 1x9"}
    alert_rule_test:
      - {eval_time: 1m, alertname: FreshetFeedsDiffer}
      - eval_time: 12m
        alertname: FreshetFeedsDiffer
        exp_alerts:
          - exp_labels: {severity: critical, job: freshet}
            exp_annotations:
              summary: The relays of freshet have different feeds or views
              runbook: runbook.md#freshetfeedsdiffer

  - name: one feed pauses for twenty minutes, another stops
    interval: 1m
    input_series:
      - {series: 'freshet_feed_event_age_seconds{job="freshet", instance="a", feed="odds"}', values: "0+60x20 0+60x20"}
      - {series: 'freshet_feed_event_age_seconds{job="freshet", instance="a", feed="quotes"}', values: "0+60x40"}
    alert_rule_test:
      - {eval_time: 30m, alertname: FreshetFeedSilent}
      - eval_time: 32m
        alertname: FreshetFeedSilent
        exp_alerts:
          - exp_labels: {severity: warning, job: freshet, instance: a, feed: quotes}
            exp_annotations:
              summary: Feed quotes has had no event for half an hour
              runbook: runbook.md#freshetfeedsilent

  - name: one relay meets the limit on takeovers once, another keeps meeting it
    interval: 1m
    input_series:
      - {series: 'freshet_cluster_delayed_takeovers_total{job="freshet", instance="a"}', values: "0x4 3x20"}
      - {series: 'freshet_cluster_delayed_takeovers_total{job="freshet", instance="b"}', values: "0x4 60+60x20"}
    alert_rule_test:
      - {eval_time: 10m, alertname: FreshetTakeoversRepeat}
      - eval_time: 11m
        alertname: FreshetTakeoversRepeat
        exp_alerts:
          - exp_labels: {severity: warning, job: freshet, instance: b}
            exp_annotations:
              summary: b takes the same topic over again and again
              runbook: runbook.md#freshettakeoversrepeat

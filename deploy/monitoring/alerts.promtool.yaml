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

  - name: the origin refuses one relay, and another gets a new key three minutes late
    interval: 1m
    input_series:
      - {series: 'freshet_feed_unreadable{job="freshet", instance="a", feed="scores"}', values: "1x20"}
      - {series: 'freshet_feed_unreadable{job="freshet", instance="b", feed="odds"}', values: "1x3 stale"}
    alert_rule_test:
      - {eval_time: 3m, alertname: FreshetFeedUnreadable}
      - eval_time: 6m
        alertname: FreshetFeedUnreadable
        exp_alerts:
          - exp_labels: {job: freshet, instance: a, feed: scores, severity: warning}
            exp_annotations:
              summary: a could not read the feed scores, which has moved to another relay
              runbook: runbook.md#freshetfeedunreadable

  - name: a publisher dies and its viewers change relays, another pauses, and a feed is down
    interval: 1m
    input_series:
      - {series: 'freshet_relay_quiet_topics{job="freshet", instance="a"}', values: "2x3 0x20"}
      - {series: 'freshet_relay_quiet_topics{job="freshet", instance="b"}', values: "0x3 2x6 0x10"}
      - {series: 'freshet_relay_quiet_topics{job="freshet-pause", instance="c"}', values: "0x2 1x3 0x20"}
      - {series: 'freshet_relay_quiet_topics{job="freshet-feed", instance="d"}', values: "0x20"}
      - {series: 'freshet_relay_down_topics{job="freshet-feed", instance="d"}', values: "5x20"}
    alert_rule_test:
      - {eval_time: 4m, alertname: FreshetTopicsQuiet}
      - eval_time: 6m
        alertname: FreshetTopicsQuiet
        exp_alerts:
          - exp_labels: {job: freshet, severity: warning}
            exp_annotations:
              summary: "Watched topics of freshet are past their event_timeout: a publisher may have stopped"
              runbook: runbook.md#freshettopicsquiet
      - {eval_time: 11m, alertname: FreshetTopicsQuiet}

  - name: viewers give up while they wait at one relay, and turn from HTTP/3 to TCP at another
    interval: 1m
    input_series:
      - {series: 'freshet_relay_subscribes_total{job="freshet", instance="a", answer="live"}', values: "0+6000x20"}
      - {series: 'freshet_relay_subscribes_total{job="freshet", instance="a", answer="overload"}', values: "0x20"}
      - {series: 'freshet_relay_arrivals_abandoned_total{job="freshet", instance="a"}', values: "0+600x20"}
      - {series: 'freshet_relay_subscribes_total{job="freshet", instance="b", answer="live"}', values: "0+6000x20"}
      - {series: 'freshet_relay_arrivals_abandoned_total{job="freshet", instance="b"}', values: "0+60x20"}
      - {series: 'freshet_relay_http3_capped_total{job="freshet", instance="b"}', values: "0+6000x20"}
    alert_rule_test:
      - eval_time: 10m
        alertname: FreshetViewersTurnedAway
        exp_alerts:
          - exp_labels: {severity: critical, job: freshet, instance: a}
            exp_annotations:
              summary: "a rejects more than 5% of subscribe requests"
              runbook: runbook.md#freshetviewersturnedaway

  - name: a relay that cannot join is no partition, until it becomes ready alone
    interval: 1m
    input_series:
      - {series: 'freshet_relay_ready{job="freshet", instance="a"}', values: "1x30"}
      - {series: 'freshet_cluster_members{job="freshet", instance="a", state="ready"}', values: "2x30"}
      - {series: 'freshet_relay_ready{job="freshet", instance="b"}', values: "1x30"}
      - {series: 'freshet_cluster_members{job="freshet", instance="b", state="ready"}', values: "2x30"}
      - {series: 'freshet_relay_ready{job="freshet", instance="c"}', values: "0x14 1x15"}
      - {series: 'freshet_cluster_members{job="freshet", instance="c", state="ready"}', values: "0x14 1x15"}
      - {series: 'freshet_cluster_members{job="freshet", instance="c", state="joining"}', values: "1x14 0x15"}
    alert_rule_test:
      - {eval_time: 14m, alertname: FreshetClusterDivided}
      - eval_time: 21m
        alertname: FreshetClusterDivided
        exp_alerts:
          - exp_labels: {severity: critical, job: freshet}
            exp_annotations:
              summary: "freshet is partitioned: viewers get only the events of their own side"
              runbook: runbook.md#freshetclusterdivided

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
              summary: b of freshet is down or not ready
              runbook: runbook.md#freshetrelaynotready

  - name: 10% of subscribe requests are rejected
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
              summary: a rejects more than 5% of subscribe requests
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
              summary: "a cannot write to history.dir: a restart may lose events"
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
              summary: "a evicts keys from a topic's state: topics.keys is reached"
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
              summary: The mirror a cannot replicate 3 of its topics
              runbook: runbook.md#freshetmirrortopicsdisconnected
      - {eval_time: 25m, alertname: FreshetMirrorTopicsDisconnected}
      - eval_time: 25m
        alertname: FreshetMirrorCutOff
        exp_alerts:
          - exp_labels: {severity: critical, job: freshet, instance: a}
            exp_annotations:
              summary: The mirror a cannot reach any upstream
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
              summary: The relays of freshet differ in topic rules or other shared settings
              runbook: runbook.md#freshetsettingsdiffer

  - name: one reload of feeds reaches all relays, and the next misses one
    interval: 1m
    input_series:
      - {series: 'freshet_cluster_other_feeds{job="freshet", instance="a"}', values: "1x9 0x9 1x60"}
    alert_rule_test:
      - {eval_time: 34m, alertname: FreshetFeedsDiffer}
      - eval_time: 36m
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
              summary: Feed quotes has had no event for 30 minutes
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
              summary: "b repeatedly takes over the same topic: ownership is flapping"
              runbook: runbook.md#freshettakeoversrepeat

  # The cases below list every alert that has fired until eval_time. Without exp_samples, none has.
  - name: a quiet night in which the origin is up, and event_timeout expires
    interval: 1m
    input_series:
      - {series: 'up{job="freshet", instance="a"}', values: "1x480"}
      - {series: 'freshet_relay_ready{job="freshet", instance="a"}', values: "1x480"}
      - {series: 'freshet_feeds_pulled{job="freshet", instance="a"}', values: "1x480"}
      - {series: 'freshet_origin_open_streams{job="freshet", instance="a"}', values: "1x4 0 1x4 0 1x470"}
      - {series: 'freshet_feed_outages{job="freshet", instance="a"}', values: "0x5 1x475"}
      - {series: 'freshet_feed_silent_outages{job="freshet", instance="a"}', values: "0x5 1x6 0 1x467"}
      - {series: 'freshet_feed_event_age_seconds{job="freshet", instance="a", feed="scores"}', values: "0+60x480"}
      - {series: 'freshet_relay_subscribes_total{job="freshet", instance="a", answer="live"}', values: "0x10 1x470"}
      - {series: 'freshet_relay_subscribes_total{job="freshet", instance="a", answer="overload"}', values: "0x10 2x470"}
      - {series: 'freshet_relay_publishes_total{job="freshet", instance="a", outcome="failed"}', values: "0x15 1x465"}
    promql_expr_test:
      - {eval_time: 30m, expr: &fired 'max by (alertname, severity) (max_over_time(ALERTS{alertstate="firing"}[1d]))'}
      - eval_time: 8h
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetFeedSilent", severity="warning"}', value: 1}

  - name: a cold start, with two viewers and a publisher that retry
    interval: 1m
    input_series:
      - {series: 'up{job="freshet", instance="a"}', values: "1x60"}
      - {series: 'freshet_relay_ready{job="freshet", instance="a"}', values: "0 0 1x58"}
      - {series: 'up{job="freshet", instance="b"}', values: "0 0 1x58"}
      - {series: 'freshet_relay_ready{job="freshet", instance="b"}', values: "_ _ 1x58"}
      - {series: 'freshet_relay_subscribes_total{job="freshet", instance="a", answer="overload"}', values: "10 50 70x58"}
      - {series: 'freshet_relay_subscribes_total{job="freshet", instance="a", answer="live"}', values: "0 0 2x58"}
      - {series: 'freshet_relay_publishes_total{job="freshet", instance="a", outcome="failed"}', values: "10 70 90x58"}
    promql_expr_test:
      - {eval_time: 1h, expr: *fired}

  - name: a restore between two scrapes
    interval: 1m
    input_series:
      - {series: 'up{job="freshet", instance="a"}', values: "1x60"}
      - {series: 'freshet_relay_ready{job="freshet", instance="a"}', values: "1x60"}
      - {series: 'process_start_time_seconds{job="freshet", instance="a"}', values: "-86400x9 570x50"}
      - {series: 'freshet_relay_subscribes_total{job="freshet", instance="a", answer="overload"}', values: "0x9 400x50"}
      - {series: 'freshet_relay_subscribes_total{job="freshet", instance="a", answer="gap"}', values: "0x9 200 500x49"}
      - {series: 'freshet_relay_publishes_total{job="freshet", instance="a", outcome="failed"}', values: "0x9 20x50"}
      - {series: 'freshet_relay_gaps_total{job="freshet", instance="a", reason="unknown"}', values: "0x9 200 500x49"}
      - {series: 'freshet_relay_subscribers{job="freshet", instance="a"}', values: "500x60"}
      - {series: 'freshet_relay_partial_topics{job="freshet", instance="a"}', values: "0x9 3x10 0x40"}
    promql_expr_test:
      - {eval_time: 1h, expr: *fired}

  - name: a slow rollout of new feeds
    interval: 1m
    input_series:
      - {series: 'up{job="freshet", instance="a"}', values: "1x4 0 1x60"}
      - {series: 'freshet_relay_ready{job="freshet", instance="a"}', values: "1x3 0 stale 0 1x59"}
      - {series: 'up{job="freshet", instance="b"}', values: "1x65"}
      - {series: 'freshet_relay_ready{job="freshet", instance="b"}', values: "1x14 0 0 1x49"}
      - {series: 'up{job="freshet", instance="c"}', values: "1x65"}
      - {series: 'freshet_relay_ready{job="freshet", instance="c"}', values: "1x24 0 0 1x39"}
      - {series: 'freshet_cluster_links_total{job="freshet", instance="c"}', values: "2+0.25x24 2x40"}
      - {series: 'freshet_cluster_other_feeds{job="freshet", instance="c"}', values: "0x5 1x18 0x40"}
      - {series: 'freshet_cluster_other_settings{job="freshet", instance="c"}', values: "0x5 1x18 0x40"}
      - {series: 'freshet_cluster_members{job="freshet", instance="b", state="ready"}', values: "3x4 2x3 3x57"}
      - {series: 'freshet_cluster_members{job="freshet", instance="c", state="ready"}', values: "3x65"}
      - {series: 'freshet_cluster_members{job="freshet", instance="a", state="ready"}', values: "3x65"}
      - {series: 'freshet_cluster_topics{job="freshet", instance="c", standing="without_standby"}', values: "0x4 9 9 0x58"}
      - {series: 'freshet_feed_outages{job="freshet", instance="c"}', values: "0x4 1 0x59"}
    promql_expr_test:
      - {eval_time: 1h, expr: *fired}

  - name: one relay of three dies
    interval: 1m
    input_series:
      - {series: 'up{job="freshet", instance="a"}', values: "1x60"}
      - {series: 'freshet_relay_ready{job="freshet", instance="a"}', values: "1x60"}
      - {series: 'up{job="freshet", instance="b"}', values: "1x60"}
      - {series: 'freshet_relay_ready{job="freshet", instance="b"}', values: "1x60"}
      - {series: 'up{job="freshet", instance="c"}', values: "1x4 0x60"}
      - {series: 'freshet_relay_ready{job="freshet", instance="c"}', values: "1x4 stale"}
    promql_expr_test:
      - eval_time: 1h
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetRelayNotReady", severity="warning"}', value: 1}

  - name: two relays of three are stopped
    interval: 1m
    input_series:
      - {series: 'up{job="freshet", instance="a"}', values: "1x60"}
      - {series: 'freshet_relay_ready{job="freshet", instance="a"}', values: "1x60"}
      - {series: 'up{job="freshet", instance="b"}', values: "1x4 0x60"}
      - {series: 'freshet_relay_ready{job="freshet", instance="b"}', values: "1x4 stale"}
      - {series: 'up{job="freshet", instance="c"}', values: "1x4 0x60"}
      - {series: 'freshet_relay_ready{job="freshet", instance="c"}', values: "1x4 stale"}
    promql_expr_test:
      - {eval_time: 6m, expr: *fired}
      - eval_time: 7m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetMajorityLost", severity="critical"}', value: 1}

  - name: a relay loses the hubs, which are not most of the targets
    interval: 1m
    input_series:
      - {series: 'up{job="freshet", instance="a"}', values: "1x60"}
      - {series: 'freshet_relay_ready{job="freshet", instance="a"}', values: "1x60"}
      - {series: 'freshet_cluster_majority_lost{job="freshet", instance="a"}', values: "0x4 1x60"}
    promql_expr_test:
      - {eval_time: 6m, expr: *fired}
      - eval_time: 7m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetMajorityLost", severity="critical"}', value: 1}

  - name: the alert names a site that is cut off, or the relays that are down
    interval: 1m
    input_series:
      - {series: 'freshet_relay_ready{job="freshet", instance="hub", region="frankfurt"}', values: "1x60"}
      - {series: 'freshet_cluster_majority_lost{job="freshet", instance="hub", region="frankfurt"}', values: "0x60"}
      - {series: 'freshet_relay_ready{job="freshet", instance="edge1", region="virginia"}', values: "1x9 0x50"}
      - {series: 'freshet_relay_ready{job="freshet", instance="edge2", region="virginia"}', values: "1x9 stale"}
      - {series: 'up{job="freshet", instance="edge2", region="virginia"}', values: "1x9 0x50"}
      - {series: 'freshet_cluster_majority_lost{job="freshet", instance="edge1", region="virginia"}', values: "1x60"}
    alert_rule_test:
      - eval_time: 5m
        alertname: FreshetMajorityLost
        exp_alerts:
          - exp_labels: {severity: critical, job: freshet, instance: edge1, region: virginia}
            exp_annotations:
              summary: edge1 in virginia is cut off from most relays of freshet that may own topics
              runbook: runbook.md#freshetmajoritylost
      - eval_time: 15m
        alertname: FreshetMajorityLost
        exp_alerts:
          - exp_labels: {severity: critical, job: freshet}
            exp_annotations:
              summary: "More than half of the relays of freshet are down or not ready: edge1 edge2"
              runbook: runbook.md#freshetmajoritylost

  - name: all relays die
    interval: 1m
    input_series:
      - {series: 'up{job="freshet", instance="a"}', values: "1x4 0x60"}
      - {series: 'freshet_relay_ready{job="freshet", instance="a"}', values: "1x4 stale"}
      - {series: 'up{job="freshet", instance="b"}', values: "1x4 0x60"}
      - {series: 'freshet_relay_ready{job="freshet", instance="b"}', values: "1x4 stale"}
      - {series: 'up{job="freshet", instance="c"}', values: "1x4 0x60"}
      - {series: 'freshet_relay_ready{job="freshet", instance="c"}', values: "1x4 stale"}
    promql_expr_test:
      - {eval_time: 6m, expr: *fired}
      - eval_time: 7m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetClusterDown", severity="critical"}', value: 1}

  - name: no relay becomes ready
    interval: 1m
    input_series:
      - {series: 'up{job="freshet", instance="a"}', values: "1x60"}
      - {series: 'freshet_relay_ready{job="freshet", instance="a"}', values: "0x60"}
      - {series: 'up{job="freshet", instance="b"}', values: "0x60"}
    promql_expr_test:
      - eval_time: 2m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetClusterDown", severity="critical"}', value: 1}

  - name: all pods are deleted
    interval: 1m
    input_series:
      - {series: 'up{job="freshet", instance="a"}', values: "1x4 stale"}
      - {series: 'freshet_relay_ready{job="freshet", instance="a"}', values: "1x4 stale"}
    promql_expr_test:
      - {eval_time: 6m, expr: *fired}
      - eval_time: 7m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetClusterDown", severity="critical"}', value: 1}

  - name: the origin dies in a quiet night
    interval: 1m
    input_series:
      - {series: 'freshet_feed_outages{job="freshet", instance="a"}', values: "1x60"}
      - {series: 'freshet_feed_silent_outages{job="freshet", instance="a"}', values: "1x9 0x50"}
    promql_expr_test:
      - {eval_time: 14m, expr: *fired}
      - eval_time: 15m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetFeedDown", severity="critical"}', value: 1}

  - name: one feed is quiet, and another is down
    interval: 1m
    input_series:
      - {series: 'freshet_feed_outages{job="freshet", instance="a"}', values: "2x60"}
      - {series: 'freshet_feed_silent_outages{job="freshet", instance="a"}', values: "1x60"}
    promql_expr_test:
      - eval_time: 5m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetFeedDown", severity="critical"}', value: 1}

  - name: a feed is down at a relay of 0.5.0
    interval: 1m
    input_series:
      - {series: 'freshet_feed_outages{job="freshet", instance="a"}', values: "1x60"}
    promql_expr_test:
      - eval_time: 5m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetFeedDown", severity="critical"}', value: 1}

  - name: a feed is missing from the configuration
    interval: 1m
    input_series:
      - {series: 'freshet_feeds_unconfigured{job="freshet", instance="a"}', values: "1x60"}
    promql_expr_test:
      - eval_time: 5m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetFeedDown", severity="critical"}', value: 1}

  - name: a relay is still full and failing after a restart
    interval: 1m
    input_series:
      - {series: 'up{job="freshet", instance="a"}', values: "1x60"}
      - {series: 'freshet_relay_ready{job="freshet", instance="a"}', values: "1x60"}
      - {series: 'process_start_time_seconds{job="freshet", instance="a"}', values: "-86400 30x59"}
      - {series: 'freshet_relay_subscribes_total{job="freshet", instance="a", answer="overload"}', values: "0+60x60"}
      - {series: 'freshet_relay_publishes_total{job="freshet", instance="a", outcome="failed"}', values: "0+1x60"}
    promql_expr_test:
      - {eval_time: 6m, expr: *fired}
      - eval_time: 10m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetPublishingFails", severity="critical"}', value: 1}
          - {labels: '{alertname="FreshetViewersTurnedAway", severity="critical"}', value: 1}

  - name: retention is too short, also just after a start
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="freshet", instance="a"}', values: "0x60"}
      - {series: 'freshet_relay_gaps_total{job="freshet", instance="a", reason="evicted"}', values: "0+100x60"}
      - {series: 'freshet_relay_subscribers{job="freshet", instance="a"}', values: "1000x60"}
    promql_expr_test:
      - eval_time: 2m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetViewersMissEvents", severity="critical"}', value: 1}

  - name: viewers keep coming with the ids of another cluster
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="freshet", instance="a"}', values: "0x60"}
      - {series: 'freshet_relay_gaps_total{job="freshet", instance="a", reason="unknown"}', values: "0+100x60"}
      - {series: 'freshet_relay_subscribers{job="freshet", instance="a"}', values: "1000x60"}
    promql_expr_test:
      - {eval_time: 19m, expr: *fired}
      - eval_time: 21m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetViewersMissEvents", severity="critical"}', value: 1}

  - name: a partition into two halves
    interval: 1m
    input_series:
      - {series: 'freshet_cluster_members{job="freshet", instance="a", state="ready"}', values: "2x4 1x60"}
      - {series: 'freshet_cluster_members{job="freshet", instance="b", state="ready"}', values: "2x4 1x60"}
      - {series: 'freshet_cluster_topics{job="freshet", instance="a", standing="alone"}', values: "0x4 9x60"}
    promql_expr_test:
      - {eval_time: 9m, expr: *fired}
      - eval_time: 10m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetClusterDivided", severity="critical"}', value: 1}
          - {labels: '{alertname="FreshetTopicsAtRisk", severity="warning"}', value: 1}

  - name: relays that wait for the same topics each report their own count
    interval: 1m
    input_series:
      - {series: 'freshet_cluster_topics{job="freshet", instance="a", standing="without_owner"}', values: "2000x10"}
      - {series: 'freshet_cluster_topics{job="freshet", instance="a", standing="without_standby"}', values: "80x10"}
      - {series: 'freshet_cluster_topics{job="freshet", instance="b", standing="without_owner"}', values: "1900x10"}
    alert_rule_test:
      - eval_time: 6m
        alertname: FreshetTopicsAtRisk
        exp_alerts:
          - exp_labels: {job: freshet, instance: a, severity: warning}
            exp_annotations: {summary: a has 2080 topics without a replica or an owner, runbook: "runbook.md#freshettopicsatrisk"}
          - exp_labels: {job: freshet, instance: b, severity: warning}
            exp_annotations: {summary: b has 1900 topics without a replica or an owner, runbook: "runbook.md#freshettopicsatrisk"}

  - name: events take a second
    interval: 1m
    input_series:
      - {series: 'freshet_cluster_delivery_delay_seconds_bucket{job="freshet", instance="a", le="0.5"}', values: "0+1x60"}
      - {series: 'freshet_cluster_delivery_delay_seconds_bucket{job="freshet", instance="a", le="1"}', values: "0+60x60"}
      - {series: 'freshet_cluster_delivery_delay_seconds_bucket{job="freshet", instance="a", le="+Inf"}', values: "0+60x60"}
    promql_expr_test:
      - {eval_time: 5m, expr: *fired}
      - eval_time: 7m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetEventsLate", severity="warning"}', value: 1}

  - name: a relay is at 90% of its connections
    interval: 1m
    input_series:
      - {series: 'freshet_relay_connections{job="freshet", instance="a"}', values: "900x60"}
      - {series: 'freshet_relay_limit{job="freshet", instance="a", limit="connections"}', values: "1000x60"}
    promql_expr_test:
      - {eval_time: 4m, expr: *fired}
      - eval_time: 5m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetNearlyFull", severity="warning"}', value: 1}

  - name: a certificate is copied slowly, and later with the wrong key
    interval: 1m
    input_series:
      - {series: 'freshet_certificate_last_reload_successful{job="freshet", instance="a"}', values: "1 0 1x7 0x50"}
    promql_expr_test:
      - {eval_time: 14m, expr: *fired}
      - eval_time: 15m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetCertificateReloadFailed", severity="warning"}', value: 1}

  - name: the certificate for links cannot be loaded
    interval: 1m
    input_series:
      - {series: 'freshet_cluster_certificate_last_reload_successful{job="freshet", instance="a"}', values: "0x60"}
    promql_expr_test:
      - eval_time: 5m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetCertificateReloadFailed", severity="warning"}', value: 1}

  - name: a topic is partial briefly, and then stays so
    interval: 1m
    input_series:
      - {series: 'freshet_relay_partial_topics{job="freshet", instance="a"}', values: "1x9 0x9 1x60"}
    promql_expr_test:
      - {eval_time: 49m, expr: *fired}
      - eval_time: 50m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetTopicsPartial", severity="warning"}', value: 1}

  - name: a reload fails
    interval: 1m
    input_series:
      - {series: 'freshet_config_last_reload_successful{job="freshet", instance="a"}', values: "0x60"}
    promql_expr_test:
      - {eval_time: 4m, expr: *fired}
      - eval_time: 5m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetReloadFailed", severity="warning"}', value: 1}

  - name: a view drops events and lags
    interval: 1m
    input_series:
      - {series: 'freshet_view_errors_total{job="freshet", instance="a", view="late/", reason="retention"}', values: "0x4 1+1x60"}
      - {series: 'freshet_view_lag_seconds{job="freshet", instance="a", view="late/"}', values: "0x4 30x60"}
    promql_expr_test:
      - {eval_time: 4m, expr: *fired}
      - eval_time: 7m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetViewBehind", severity="warning"}', value: 1}
          - {labels: '{alertname="FreshetViewLosesEvents", severity="warning"}', value: 1}

  - name: a feed falls behind, and stays marked while it recovers
    interval: 1m
    input_series:
      - {series: 'freshet_feed_lag_seconds{job="freshet", instance="a", feed="f"}', values: "0 30+30x9 3x9"}
      - {series: 'freshet_feed_event_delay_seconds{job="freshet", instance="a", feed="f"}', values: "0 30+30x9 3x9"}
      - {series: 'freshet_feed_outages{job="freshet", instance="a"}', values: "0 1x20"}
      - {series: 'freshet_feed_late_outages{job="freshet", instance="a"}', values: "0 1x20"}
    promql_expr_test:
      - {eval_time: 2m, expr: *fired}
      - eval_time: 3m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetFeedBehind", severity="critical"}', value: 1}
      - eval_time: 10m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetFeedBehind", severity="critical"}', value: 1}
      - eval_time: 18m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetFeedBehind", severity="critical"}', value: 1}

  - name: a replay keeps a feed behind for a minute
    interval: 1m
    input_series:
      - {series: 'freshet_feed_lag_seconds{job="freshet", instance="a", feed="f"}', values: "0 10 70 0x9"}
      - {series: 'freshet_feed_event_delay_seconds{job="freshet", instance="a", feed="f"}', values: "0 600 300 0x9"}
      - {series: 'freshet_feed_outages{job="freshet", instance="a"}', values: "0 1 1 0x9"}
      - {series: 'freshet_feed_late_outages{job="freshet", instance="a"}', values: "0 1 1 0x9"}
    promql_expr_test:
      - {eval_time: 2m, expr: *fired}
      - {eval_time: 3m, expr: *fired}
      - {eval_time: 7m, expr: *fired}

  - name: a long poll waits through a quiet night
    interval: 1m
    input_series:
      - {series: 'freshet_feed_lag_seconds{job="freshet", instance="a", feed="f"}', values: "0+60x20"}
      - {series: 'freshet_feed_outages{job="freshet", instance="a"}', values: "0x20"}
      - {series: 'freshet_feed_late_outages{job="freshet", instance="a"}', values: "0x20"}
    promql_expr_test:
      - {eval_time: 20m, expr: *fired}

  - name: the origin is a minute late
    interval: 1m
    input_series:
      - {series: 'freshet_feed_lag_seconds{job="freshet", instance="a", feed="f"}', values: "0x20"}
      - {series: 'freshet_feed_event_delay_seconds{job="freshet", instance="a", feed="f"}', values: "60x20"}
    promql_expr_test:
      - {eval_time: 4m, expr: *fired}
      - eval_time: 5m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetOriginLate", severity="warning"}', value: 1}

  - name: the origin of a sparse score feed is a minute late
    interval: 1m
    input_series:
      - {series: 'freshet_feed_event_delay_seconds{job="freshet", instance="a", feed="f"}', values: "60 stale 60 stale 60 stale 60 stale 60 stale"}
    promql_expr_test:
      - {eval_time: 4m, expr: *fired}
      - eval_time: 5m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetOriginLate", severity="warning"}', value: 1}

  - name: a sparse score feed corrects one old item before half-time
    interval: 1m
    input_series:
      - {series: 'freshet_feed_event_delay_seconds{job="freshet", instance="a", feed="f"}', values: "1 600 600 stale"}
    promql_expr_test:
      - {eval_time: 5m, expr: *fired}
      - {eval_time: 6m, expr: *fired}
      - {eval_time: 7m, expr: *fired}

  - name: a network recovers by itself, and then stays full
    interval: 15s
    input_series:
      - {series: 'freshet_relay_congested{job="freshet", instance="a"}', values: "0 1x5 0x4 1x12"}
    promql_expr_test:
      - {eval_time: 4m, expr: *fired}
      - eval_time: 5m30s
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetNetworkCongested", severity="critical"}', value: 1}

  - name: a score every 20 s is delivered late
    interval: 15s
    input_series:
      - {series: 'freshet_relay_delivery_delay_seconds_bucket{job="freshet", instance="a", le="5"}', values: "0x16"}
      - {series: 'freshet_relay_delivery_delay_seconds_bucket{job="freshet", instance="a", le="10"}', values: "0x16"}
      - {series: 'freshet_relay_delivery_delay_seconds_bucket{job="freshet", instance="a", le="+Inf"}', values: "0 16 32 48 48 64 80 96 96 112 128 144 144 160 176 192 192"}
      - {series: 'freshet_relay_events_total{job="freshet", instance="a"}', values: "0 1 2 3 3 4 5 6 6 7 8 9 9 10 11 12 12"}
    promql_expr_test:
      - {eval_time: 2m, expr: *fired}
      - eval_time: 3m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetDeliveriesLate", severity="critical"}', value: 1}

  - name: a score every 20 s is late only for a few slow readers
    interval: 15s
    input_series:
      - {series: 'freshet_relay_delivery_delay_seconds_bucket{job="freshet", instance="a", le="5"}', values: "0 16 32 48 48 64 80 96 96 112 128 144 144 160 176 192 192"}
      - {series: 'freshet_relay_delivery_delay_seconds_bucket{job="freshet", instance="a", le="10"}', values: "0 16 32 48 48 64 80 96 96 112 128 144 144 160 176 192 192"}
      - {series: 'freshet_relay_delivery_delay_seconds_bucket{job="freshet", instance="a", le="+Inf"}', values: "0 17 34 51 52 69 86 103 104 121 138 155 156 173 190 207 208"}
      - {series: 'freshet_relay_events_total{job="freshet", instance="a"}', values: "0 1 2 3 3 4 5 6 6 7 8 9 9 10 11 12 12"}
    promql_expr_test:
      - {eval_time: 3m, expr: *fired}
      - {eval_time: 4m, expr: *fired}

  - name: slow readers work off their backlog at half-time
    interval: 1m
    input_series:
      - {series: 'freshet_relay_delivery_delay_seconds_bucket{job="freshet", instance="a", le="5"}', values: "900x10"}
      - {series: 'freshet_relay_delivery_delay_seconds_bucket{job="freshet", instance="a", le="10"}', values: "900x10"}
      - {series: 'freshet_relay_delivery_delay_seconds_bucket{job="freshet", instance="a", le="+Inf"}', values: "950+50x10"}
      - {series: 'freshet_relay_events_total{job="freshet", instance="a"}', values: "100x10"}
    promql_expr_test:
      - {eval_time: 3m, expr: *fired}
      - {eval_time: 10m, expr: *fired}

  - name: a quarter of the viewers are refused for their address
    interval: 1m
    input_series:
      - {series: 'freshet_relay_limit_hits_total{job="freshet", instance="a", limit="address_share"}', values: "0+500x20"}
      - {series: 'freshet_relay_subscribes_total{job="freshet", instance="a", answer="live"}', values: "0+1500x20"}
    promql_expr_test:
      - {eval_time: 5m, expr: *fired}
      - eval_time: 7m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetAddressOverQuota", severity="warning"}', value: 1}

  - name: a few viewers are refused for their address
    interval: 1m
    input_series:
      - {series: 'freshet_relay_limit_hits_total{job="freshet", instance="a", limit="address_share"}', values: "0+15x20"}
      - {series: 'freshet_relay_subscribes_total{job="freshet", instance="a", answer="live"}', values: "0+1500x20"}
    promql_expr_test:
      - {eval_time: 20m, expr: *fired}

  - name: deliveries are late
    interval: 1m
    input_series:
      - {series: 'freshet_relay_delivery_delay_seconds_bucket{job="freshet", instance="a", le="5"}', values: "0x20"}
      - {series: 'freshet_relay_delivery_delay_seconds_bucket{job="freshet", instance="a", le="10"}', values: "0x20"}
      - {series: 'freshet_relay_delivery_delay_seconds_bucket{job="freshet", instance="a", le="+Inf"}', values: "0+60x20"}
    promql_expr_test:
      - {eval_time: 2m, expr: *fired}
      - eval_time: 3m
        expr: *fired
        exp_samples:
          - {labels: '{alertname="FreshetDeliveriesLate", severity="critical"}', value: 1}

  - name: the only event of a quiet night is late
    interval: 1m
    input_series:
      - {series: 'freshet_relay_delivery_delay_seconds_bucket{job="freshet", instance="a", le="5"}', values: "0x20"}
      - {series: 'freshet_relay_delivery_delay_seconds_bucket{job="freshet", instance="a", le="10"}', values: "0x20"}
      - {series: 'freshet_relay_delivery_delay_seconds_bucket{job="freshet", instance="a", le="+Inf"}', values: "0x4 1x15"}
    promql_expr_test:
      - {eval_time: 6m, expr: *fired}
      - {eval_time: 7m, expr: *fired}
      - {eval_time: 8m, expr: *fired}

  - name: an edge skips every three minutes, a mirror every eight, and another edge in one episode
    interval: 1m
    input_series:
      - {series: 'freshet_cluster_skips_total{job="freshet", instance="edge"}', values: "0x4 1x2 2x2 3x2 4x20"}
      - {series: 'freshet_mirror_skips_total{job="freshet", instance="mirror"}', values: "0x4 1x7 2x20"}
      - {series: 'freshet_cluster_skips_total{job="freshet", instance="once"}', values: "0x8 10 40x25"}
    alert_rule_test:
      - eval_time: 16m
        alertname: FreshetRelayBehind
        exp_alerts:
          - exp_labels: {severity: critical, job: freshet, instance: edge}
            exp_annotations:
              summary: "edge cannot keep up with its topics: the path to it is too slow"
              runbook: runbook.md#freshetrelaybehind
          - exp_labels: {severity: critical, job: freshet, instance: mirror}
            exp_annotations:
              summary: "mirror cannot keep up with its topics: the path to it is too slow"
              runbook: runbook.md#freshetrelaybehind
      - {eval_time: 20m, alertname: FreshetRelayBehind}

  - name: an edge keeps skipping, a mirror is behind, another skips once, and a third is cut off
    interval: 1m
    input_series:
      - {series: 'freshet_cluster_skips_total{job="freshet", instance="edge"}', values: "0x4 6+6x30"}
      - {series: 'freshet_cluster_behind_topics{job="freshet", instance="edge"}', values: "0x4 1 0 1 0 1 0x30"}
      - {series: 'freshet_relay_gaps_total{job="freshet", instance="edge", reason="evicted"}', values: "0x4 600+600x30"}
      - {series: 'freshet_relay_subscribers{job="freshet", instance="edge"}', values: "100x35"}
      - {series: 'freshet_mirror_behind_topics{job="freshet", instance="mirror"}', values: "0x4 2x30"}
      - {series: 'freshet_mirror_skips_total{job="freshet", instance="once"}', values: "0x4 1x30"}
      - {series: 'freshet_mirror_up{job="freshet", instance="mirror"}', values: "1x35"}
      - {series: 'freshet_mirror_behind_topics{job="freshet", instance="cut"}', values: "0x4 2x30"}
      - {series: 'freshet_mirror_up{job="freshet", instance="cut"}', values: "1x4 0x30"}
    alert_rule_test:
      - {eval_time: 6m, alertname: FreshetRelayBehind}
      - eval_time: 8m
        alertname: FreshetRelayBehind
        exp_alerts:
          - exp_labels: {severity: critical, job: freshet, instance: edge}
            exp_annotations:
              summary: "edge cannot keep up with its topics: the path to it is too slow"
              runbook: runbook.md#freshetrelaybehind
          - exp_labels: {severity: critical, job: freshet, instance: mirror}
            exp_annotations:
              summary: "mirror cannot keep up with its topics: the path to it is too slow"
              runbook: runbook.md#freshetrelaybehind
      - {eval_time: 15m, alertname: FreshetViewersMissEvents}

  - name: a relay crashes six times between two scrapes
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="freshet", instance="a:8081"}', values: "0x9 590x50"}
      - {series: 'freshet_cluster_link_reconnects_total{job="freshet", instance="b:8081", peer="a"}', values: "0x9 6x50"}
      - {series: 'freshet_cluster_link_reconnects_total{job="freshet", instance="c:8081", peer="a"}', values: "2x9 8x50"}
    alert_rule_test:
      - {eval_time: 9m, alertname: FreshetRelayKeepsRestarting}
      - eval_time: 10m
        alertname: FreshetRelayKeepsRestarting
        exp_alerts:
          - exp_labels: {severity: warning, job: freshet, peer: "a"}
            exp_annotations:
              summary: "a of freshet keeps restarting"
              runbook: runbook.md#freshetrelaykeepsrestarting
      - {eval_time: 41m, alertname: FreshetRelayKeepsRestarting}

  - name: a lasting crash loop is one alert
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="freshet", instance="a:8081"}', values: "0+60x60"}
      - {series: 'freshet_cluster_link_reconnects_total{job="freshet", instance="b:8081", peer="a"}', values: "0+10x60"}
    alert_rule_test:
      - eval_time: 20m
        alertname: FreshetRelayKeepsRestarting
        exp_alerts:
          - exp_labels: {severity: warning, job: freshet, instance: "a:8081"}
            exp_annotations:
              summary: "a:8081 of freshet keeps restarting"
              runbook: runbook.md#freshetrelaykeepsrestarting

  - name: a single relay crashes after each back-off of five minutes
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="freshet", instance="a:8081"}', values: "0 stale _x4 360 stale _x4 720 stale _x4 1080 stale _x4 1440 stale _x4 1800 stale _x4 2160 stale _x4 2520 stale _x4 2880 stale _x4 3240 stale _x4"}
    alert_rule_test:
      - {eval_time: 23m, alertname: FreshetRelayKeepsRestarting}
      - eval_time: 24m
        alertname: FreshetRelayKeepsRestarting
        exp_alerts:
          - exp_labels: {severity: warning, job: freshet, instance: "a:8081"}
            exp_annotations:
              summary: "a:8081 of freshet keeps restarting"
              runbook: runbook.md#freshetrelaykeepsrestarting
      - eval_time: 53m
        alertname: FreshetRelayKeepsRestarting
        exp_alerts:
          - exp_labels: {severity: warning, job: freshet, instance: "a:8081"}
            exp_annotations:
              summary: "a:8081 of freshet keeps restarting"
              runbook: runbook.md#freshetrelaykeepsrestarting

  - name: a rolling upgrade, a rollback and a second upgrade are no crash loop
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="freshet", instance="a:8081"}', values: "0 50x2 230x2 410x53"}
      - {series: 'process_start_time_seconds{job="freshet", instance="b:8081"}', values: "0x1 110x2 290x2 470x52"}
      - {series: 'process_start_time_seconds{job="freshet", instance="c:8081"}', values: "0x60"}
      - {series: 'freshet_cluster_link_reconnects_total{job="freshet", instance="b:8081", peer="a"}', values: "40 41 0 0 1 0 0 1 0x52"}
      - {series: 'freshet_cluster_link_reconnects_total{job="freshet", instance="c:8081", peer="a"}', values: "0 1x2 2x2 3x53"}
      - {series: 'freshet_cluster_link_reconnects_total{job="freshet", instance="c:8081", peer="b"}', values: "0x1 1x2 2x2 3x52"}
    promql_expr_test:
      - {eval_time: 1h, expr: *fired, exp_samples: []}

  - name: a flapping network is no crash loop, and other programs do not count
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="freshet", instance="a:8081"}', values: "0x60"}
      - {series: 'freshet_cluster_link_reconnects_total{job="freshet", instance="b:8081", peer="a"}', values: "0+2x60"}
      - {series: 'process_start_time_seconds{job="other", instance="x:8081"}', values: "0+60x60"}
    promql_expr_test:
      - {eval_time: 1h, expr: *fired, exp_samples: []}

  - name: one flapping link and a restart are no crash loop
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="freshet", instance="a:8081"}', values: "0x9 590x50"}
      - {series: 'freshet_cluster_link_reconnects_total{job="freshet", instance="b:8081", peer="a"}', values: "0+2x60"}
      - {series: 'freshet_cluster_link_reconnects_total{job="freshet", instance="c:8081", peer="a"}', values: "0x9 1x50"}
    promql_expr_test:
      - {eval_time: 1h, expr: *fired, exp_samples: []}

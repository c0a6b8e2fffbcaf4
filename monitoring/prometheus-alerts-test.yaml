# Tests of the alert rules: promtool test rules monitoring/prometheus-alerts-test.yaml
rule_files: [prometheus-alerts.yaml]
evaluation_interval: 1m
tests:
  - name: nothing is reported about a cluster that works
    interval: 1m
    input_series:
      - {series: 'cairn_connections{job="cairn",instance="gateway1"}', values: 3x600}
      - {series: 'cairn_raft_has_leader{job="cairn",instance="gateway1"}', values: 1x600}
      - {series: 'cairn_requests_total{job="cairn",instance="gateway1",operation="GetObject",status="200"}', values: 0+6000x600}
      # Operations that do not exist, and a few errors.
      - {series: 'cairn_requests_total{job="cairn",instance="gateway1",operation="GetObjectTorrent",status="501"}', values: 0+600x600}
      - {series: 'cairn_requests_total{job="cairn",instance="gateway1",operation="GetObject",status="503"}', values: 0+30x600}
      - {series: 'cairn_disk_ready{job="cairn",instance="gateway1",node="2a",disk="d1"}', values: 1x600}
      - {series: 'cairn_disk_free_bytes{job="cairn",instance="gateway1",node="2a",disk="d1"}', values: 300x600}
      - {series: 'cairn_disk_total_bytes{job="cairn",instance="gateway1",node="2a",disk="d1"}', values: 1000x600}
      - {series: 'cairn_node_silent_seconds{job="cairn",instance="gateway1",node="2a"}', values: 2x600}
      - {series: 'cairn_chunks_owed{job="cairn",instance="gateway1"}', values: 7x300 0x300}
      - {series: 'cairn_protection_bytes{job="cairn",instance="gateway1",spare="0",state="whole"}', values: 5000x600}
      - {series: 'cairn_repair_state_known{job="cairn",instance="gateway1"}', values: 0x30 1x570}
      - {series: 'cairn_mark_discrepancies{job="cairn",instance="gateway1"}', values: 0x600}
      - {series: 'cairn_session_oldest_seconds{job="cairn",instance="gateway1"}', values: 70x600}
      - {series: 'cairn_metadata_copies{job="cairn",instance="gateway1"}', values: 1x600}
      - {series: 'cairn_notification_lag_seconds{job="cairn",instance="gateway1",target="orders"}', values: 5x600}
      - {series: 'cairn_job_failures_total{job="cairn",instance="gateway1",kind="delete"}', values: 4x600}
      - {series: 'cairn_audit_lines_dropped_total{job="cairn",instance="gateway1"}', values: 4x600}
      - {series: 'cairn_site_lag_seconds{job="cairn",instance="gateway1",site="west"}', values: 900x600}
      - {series: 'cairn_site_failing{job="cairn",instance="gateway1",site="west"}', values: 0x600}
      - {series: 'cairn_site_clock_offset_milliseconds{job="cairn",instance="gateway1",site="west"}', values: -30000x600}
      - {series: 'cairn_site_catching_up{job="cairn",instance="gateway1"}', values: 1x30 0x570}
      - {series: 'cairn_site_undecided_conflicts{job="cairn",instance="gateway1"}', values: 0x600}
      - {series: 'cairn_site_shadowed_buckets{job="cairn",instance="gateway1"}', values: 0x600}
      - {series: 'cairn_site_tombstones{job="cairn",instance="gateway1"}', values: 0+100000x600}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 1h, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 9h, exp_samples: []}

  - name: a lost disk is reported until its last slot has moved
    interval: 1m
    input_series:
      - {series: 'cairn_slots_lost{job="cairn",instance="gateway1"}', values: 12x10 0x10}
    alert_rule_test:
      - eval_time: 5m
        alertname: CairnLostDiskNotRebuilt
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: The shards of a lost disk are not all rebuilt yet.
              description: 12 slots are left. Until they have moved, the store survives fewer losses.
      - {eval_time: 15m, alertname: CairnLostDiskNotRebuilt, exp_alerts: []}

  - name: a recoding stalls
    interval: 1m
    input_series:
      - {series: 'cairn_repair_left_bytes{job="cairn",instance="gateway1",kind="recoding"}', values: 1024x100}
      - {series: 'cairn_repair_bytes_per_second{job="cairn",instance="gateway1"}', values: 5x30 0x70}
    alert_rule_test:
      - {eval_time: 80m, alertname: CairnRecodingStalled, exp_alerts: []}
      - eval_time: 95m
        alertname: CairnRecodingStalled
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: The recoding does not advance, so data keeps its old protection.
              description: "`cairn admin repair` names what holds it up."

  - name: a repair stalls while data has no protection left
    interval: 1m
    input_series:
      - {series: 'cairn_protection_bytes{job="cairn",instance="gateway1",spare="0",state="degraded"}', values: 2048x60 0x20}
      - {series: 'cairn_protection_bytes{job="cairn",instance="gateway1",spare="-1",state="degraded"}', values: 1024x5 0x75}
      - {series: 'cairn_repair_left_bytes{job="cairn",instance="gateway1",kind="repair"}', values: 1024x60 0x20}
      - {series: 'cairn_repair_bytes_per_second{job="cairn",instance="gateway1"}', values: 5x30 0x50}
      - {series: 'cairn_connections{job="cairn",instance="gateway1"}', values: 3x80}
      - {series: 'cairn_repair_deadline_missed{job="cairn",instance="gateway1"}', values: 1x60 0x20}
    alert_rule_test:
      - eval_time: 3m
        alertname: CairnDataUnreadable
        exp_alerts:
          - exp_labels: {severity: critical, job: cairn}
            exp_annotations:
              summary: 1kiB of data cannot be read, because too many shards are missing.
              description: Bring back the disks that are away. `cairn admin repair` lists them.
      - eval_time: 10m
        alertname: CairnDataUnprotected
        exp_alerts:
          - exp_labels: {severity: critical, job: cairn}
            exp_annotations:
              summary: 2kiB of data have no protection left.
              description: One more failure loses them. Stop no machine. `cairn admin repair` shows the repair and its expected end.
      - {eval_time: 29m, alertname: CairnRepairStalled, exp_alerts: []}
      - eval_time: 50m
        alertname: CairnRepairStalled
        exp_alerts:
          - exp_labels: {severity: critical, job: cairn}
            exp_annotations:
              summary: The repair does not advance, and 1kiB are left.
              description: "`cairn admin repair` names what holds it up."
      - eval_time: 20m
        alertname: CairnRepairMissesDeadline
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: Repair and balancing will not end by their deadline.
              description: "`cairn admin repair` shows the expected end, and the rate that the deadline needs."
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 70m, exp_samples: []}

  - name: a repair does not begin, and the protection is not known
    interval: 1m
    input_series:
      - {series: 'cairn_disks_away{job="cairn",instance="gateway1",remedy="old_level"}', values: 1x70}
      - {series: 'cairn_disks_away{job="cairn",instance="gateway1",remedy="maintenance"}', values: 1x70}
      - {series: 'cairn_repair_state_known{job="cairn",instance="gateway1"}', values: 0x70}
    alert_rule_test:
      - eval_time: 20m
        alertname: CairnRepairDoesNotBegin
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, remedy: old_level}
            exp_annotations:
              summary: "The shards of disks that are away are not rebuilt: old_level."
              description: "`cairn admin repair` names the disks, and docs/runbooks/degraded-data.md what to do."
      - eval_time: 65m
        alertname: CairnProtectionUnknown
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: The protection of the data has not been known for an hour, so its alerts cannot fire.
              description: After an upgrade the chunks are counted, once all metadata nodes and gateways run the new release.

  - name: no metrics arrive
    interval: 1m
    input_series: []
    alert_rule_test:
      - eval_time: 3m
        alertname: CairnUnreachable
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: No gateway of Cairn can be reached.
              description: Prometheus gets no metrics. Check that the gateways run, and the scrape configuration.

  - name: one of two clusters does not answer any more
    interval: 1m
    input_series:
      - {series: 'cairn_connections{job="paris",instance="gateway1"}', values: 0x30}
      - {series: 'cairn_connections{job="rome",instance="gateway2"}', values: 0x9 stale}
    alert_rule_test:
      - {eval_time: 9m, alertname: CairnUnreachable, exp_alerts: []}
      - eval_time: 15m
        alertname: CairnUnreachable
        exp_alerts:
          - exp_labels: {severity: critical, job: rome}
            exp_annotations:
              summary: No gateway of Cairn can be reached.
              description: Prometheus gets no metrics. Check that the gateways run, and the scrape configuration.

  - name: one of two clusters has no majority
    interval: 1m
    input_series:
      - {series: 'cairn_raft_has_leader{job="paris",instance="gateway1"}', values: 1x10}
      - {series: 'cairn_raft_has_leader{job="rome",instance="gateway2"}', values: 0x10}
    alert_rule_test:
      - eval_time: 2m
        alertname: CairnWithoutLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: rome}
            exp_annotations:
              summary: The metadata has no majority, and nothing is read or written.
              description: Start the voters that are missing. If they are lost, docs/runbooks/degraded-data.md explains how to continue without them.

  - name: one of two gateways does not reach the metadata, and repeats the last state of the disks
    interval: 1m
    input_series:
      - {series: 'cairn_raft_has_leader{job="cairn",instance="gateway1"}', values: 1x10}
      - {series: 'cairn_raft_has_leader{job="cairn",instance="gateway2"}', values: 1 0x10}
      - {series: 'cairn_disk_ready{job="cairn",instance="gateway1",node="2a",disk="d1"}', values: 1 1 0x10}
      - {series: 'cairn_disk_ready{job="cairn",instance="gateway2",node="2a",disk="d1"}', values: 1x10}
    alert_rule_test:
      - {eval_time: 5m, alertname: CairnWithoutLeader, exp_alerts: []}
      - eval_time: 5m
        alertname: CairnGatewayCutOff
        exp_alerts:
          - exp_labels: {severity: critical, job: cairn, instance: gateway2}
            exp_annotations:
              summary: The gateway gateway2 does not reach the metadata, and its requests fail.
              description: Other gateways do. Check the network between it and the voters, which `cairn admin cluster` lists.
      - eval_time: 5m
        alertname: CairnDiskUnavailable
        exp_alerts:
          - exp_labels: {severity: critical, job: cairn, node: 2a, disk: d1}
            exp_annotations:
              summary: The disk d1 is not available.
              description: It failed, or its node is silent. `cairn admin cluster` shows the state of all disks, and docs/runbooks/degraded-data.md how to replace one.

  - name: requests fail
    interval: 1m
    input_series:
      - {series: 'cairn_requests_total{job="cairn",instance="gateway1",operation="PutObject",status="200"}', values: 0+950x20}
      - {series: 'cairn_requests_total{job="cairn",instance="gateway1",operation="PutObject",status="507"}', values: 0+50x20}
    alert_rule_test:
      - eval_time: 12m
        alertname: CairnServerErrors
        exp_alerts:
          - exp_labels: {severity: critical, job: cairn}
            exp_annotations:
              summary: 5% of the requests fail with a server error.
              description: The logs of the gateways name the reason of each. Usual ones are disks that are full or away, and clients that exceed a rate limit.

  - name: a node is away, and a disk of another one is almost full
    interval: 1m
    # Both gateways report the same.
    input_series:
      - {series: 'cairn_disk_ready{job="cairn",instance="gateway1",node="2a",disk="d1"}', values: 1 1 0x20}
      - {series: 'cairn_disk_ready{job="cairn",instance="gateway2",node="2a",disk="d1"}', values: 1 1 0x20}
      - {series: 'cairn_disk_info{job="cairn",instance="gateway1",node="2a",disk="d1",directory="/srv/cairn",address="10.0.0.7:9100"}', values: 1x20}
      - {series: 'cairn_disk_info{job="cairn",instance="gateway2",node="2a",disk="d1",directory="/srv/cairn",address="10.0.0.7:9100"}', values: 1x20}
      - {series: 'cairn_node_silent_seconds{job="cairn",instance="gateway1",node="2a"}', values: 0 30+60x20}
      - {series: 'cairn_node_silent_seconds{job="cairn",instance="gateway2",node="2a"}', values: 0 30+60x20}
      - {series: 'cairn_disk_free_bytes{job="cairn",instance="gateway1",node="2b",disk="d2"}', values: 50x20}
      - {series: 'cairn_disk_total_bytes{job="cairn",instance="gateway1",node="2b",disk="d2"}', values: 1000x20}
    alert_rule_test:
      - eval_time: 5m
        alertname: CairnDiskUnavailable
        exp_alerts:
          - exp_labels: {severity: critical, job: cairn, node: 2a, disk: d1}
            exp_annotations:
              summary: The disk /srv/cairn of the node 10.0.0.7:9100 is not available.
              description: It failed, or its node is silent. `cairn admin cluster` shows the state of all disks, and docs/runbooks/degraded-data.md how to replace one.
      - eval_time: 5m
        alertname: CairnNodeSilent
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, node: 2a}
            exp_annotations:
              summary: The storage node 10.0.0.7:9100 has not answered for 4m 30s.
              description: Start it, or replace it as docs/runbooks/degraded-data.md describes.
      - eval_time: 11m
        alertname: CairnDiskAlmostFull
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, node: 2b, disk: d2}
            exp_annotations:
              # The place of this disk is not known.
              summary: The disk d2 is almost full.
              description: New objects can fill another 5% of it. After that, uploads are refused with the status 507. Add disks, or delete data.

  - name: a disk with the metadata fills up
    interval: 1m
    input_series:
      - {series: 'cairn_metadata_full{job="cairn",instance="gateway1"}', values: 0x3 1x5}
    alert_rule_test:
      - {eval_time: 3m, alertname: CairnMetadataFull, exp_alerts: []}
      - eval_time: 6m
        alertname: CairnMetadataFull
        exp_alerts:
          - exp_labels: {severity: critical, job: cairn}
            exp_annotations:
              summary: New objects are refused, because a disk with the metadata is full.
              description: Free space on its file system, or delete objects. Writes resume without a restart.

  - name: the scrub of one of two disks is overdue
    interval: 1m
    input_series:
      - {series: 'cairn_disk_scrub_age_seconds{job="cairn",instance="gateway1",node="2a",disk="d1"}', values: 1296000x70}
      - {series: 'cairn_disk_scrub_period_seconds{job="cairn",instance="gateway1",node="2a",disk="d1"}', values: 1209600x70}
      - {series: 'cairn_disk_scrub_age_seconds{job="cairn",instance="gateway1",node="2a",disk="d2"}', values: 1100000x70}
      - {series: 'cairn_disk_scrub_period_seconds{job="cairn",instance="gateway1",node="2a",disk="d2"}', values: 1209600x70}
    alert_rule_test:
      - eval_time: 65m
        alertname: CairnScrubOverdue
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, node: 2a, disk: d1}
            exp_annotations:
              summary: The disk d1 has data that was not checked for 15d 0h 0m 0s.
              description: If `cairn doctor` finds no files that cannot be accessed on its node, the disk is too slow for the period. Raise --scrub-period.

  - name: a server with four directories has lost a copy of its metadata
    interval: 1m
    input_series:
      - {series: 'cairn_metadata_copies{job="cairn",instance="server"}', values: 2x5}
      - {series: 'cairn_disk_total_bytes{job="cairn",instance="server",node="1",disk="a"}', values: 9x5}
      - {series: 'cairn_disk_total_bytes{job="cairn",instance="server",node="1",disk="b"}', values: 9x5}
      - {series: 'cairn_disk_total_bytes{job="cairn",instance="server",node="1",disk="c"}', values: 9x5}
      - {series: 'cairn_disk_total_bytes{job="cairn",instance="server",node="1",disk="d"}', values: 9x5}
    alert_rule_test:
      - eval_time: 2m
        alertname: CairnMetadataCopyMissing
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, instance: server}
            exp_annotations:
              summary: The server server has lost a copy of its metadata.
              description: 2 are left. Replace the disk that failed, as docs/runbooks/degraded-data.md describes.

  - name: background work has problems
    interval: 1m
    input_series:
      - {series: 'cairn_chunks_owed{job="cairn",instance="gateway1"}', values: 7x400}
      - {series: 'cairn_mark_discrepancies{job="cairn",instance="gateway1"}', values: 0x30 2x400}
      - {series: 'cairn_clock_suspended{job="cairn",instance="gateway1"}', values: 0x30 1x400}
      - {series: 'cairn_clock_refuses_writes{job="cairn",instance="gateway1"}', values: 0x30 1x400}
      - {series: 'cairn_session_oldest_seconds{job="cairn",instance="gateway1"}', values: 86000+60x400}
      - {series: 'cairn_notification_lag_seconds{job="cairn",instance="gateway1",target="orders"}', values: 0+60x400}
      - {series: 'cairn_job_failures_total{job="cairn",instance="gateway1",kind="delete"}', values: 0x360 3x40}
      - {series: 'cairn_audit_lines_dropped_total{job="cairn",instance="gateway1"}', values: 0x360 3x40}
    alert_rule_test:
      - {eval_time: 30m, alertname: CairnClockSuspended, exp_alerts: []}
      - eval_time: 50m
        alertname: CairnClockSuspended
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: Lifecycle rules and the ends of retentions and leases wait because of the clock.
              description: Check the clocks of the machines. `cairn admin clock show` names the cause and the remedy.
      - {eval_time: 30m, alertname: CairnClockRefusesWrites, exp_alerts: []}
      - eval_time: 50m
        alertname: CairnClockRefusesWrites
        exp_alerts:
          - exp_labels: {severity: critical, job: cairn}
            exp_annotations:
              summary: Writes are refused, because they could get a wrong date.
              description: Check the clocks of the machines. `cairn admin clock show` names the cause and the remedy.
      - {eval_time: 5h, alertname: CairnRepairTakesLong, exp_alerts: []}
      - eval_time: 6h5m
        alertname: CairnRepairTakesLong
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: Chunks have been waiting for their repair for six hours.
              description: 7 chunks lack a shard. Repairs need enough disks with free space.
      - eval_time: 1h
        alertname: CairnMetadataAuditFailed
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: The daily audit of the metadata has found wrong counts.
              description: It changed nothing. Report it with the error lines in the log of the leading metadata node.
      - eval_time: 1h
        alertname: CairnSessionOld
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, instance: gateway1}
            exp_annotations:
              summary: A request at gateway1 has been running for more than a day.
              description: Deleted data takes up space until it ends.
      - eval_time: 1h
        alertname: CairnNotificationsLate
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, target: orders}
            exp_annotations:
              summary: Notifications reach orders with a delay of 1h 0m 0s.
              description: The target is away or too slow. Notifications are lost once the change log no longer has them.
      - eval_time: 6h5m
        alertname: CairnJobFailures
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, kind: delete}
            exp_annotations:
              summary: Jobs of the kind delete could not handle some objects.
              description: "`cairn admin job list` names the jobs, and `cairn admin job show NAME --failures` the objects."
      - eval_time: 6h5m
        alertname: CairnAuditLogIncomplete
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, instance: gateway1}
            exp_annotations:
              summary: The audit log of gateway1 lacks lines.
              description: Its file cannot be written, or not fast enough.

  - name: replication falls behind, fails for some versions, and recovers
    interval: 1m
    input_series:
      - {series: 'cairn_replication_highest_lag_seconds{job="cairn",instance="gateway1"}', values: 0+60x60 0x30}
      - {series: 'cairn_replication_highest_lag_seconds{job="cairn",instance="gateway2"}', values: 0+60x60 0x30}
      - {series: 'cairn_replication_all_failures{job="cairn",instance="gateway1"}', values: 0x20 3x39 0x30}
      - {series: 'cairn_replication_all_failures{job="cairn",instance="gateway2"}', values: 0x20 3x39 0x30}
    alert_rule_test:
      - {eval_time: 20m, alertname: CairnReplicationLate, exp_alerts: []}
      - {eval_time: 20m, alertname: CairnReplicationFailures, exp_alerts: []}
      - eval_time: 30m
        alertname: CairnReplicationLate
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: A change has been waiting for its replication for 30m 0s.
              description: The destination is away or too slow. `cairn admin replication` names the rule and the problem.
      - eval_time: 30m
        alertname: CairnReplicationFailures
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: Replication could not copy 3 versions.
              description: "`cairn admin replication` names the buckets, and `cairn admin replication failures BUCKET` the versions and the reasons."
      - {eval_time: 70m, alertname: CairnReplicationLate, exp_alerts: []}
      - {eval_time: 70m, alertname: CairnReplicationFailures, exp_alerts: []}

  - name: the line to one of two other sites is down for an hour
    interval: 1m
    input_series:
      - {series: 'cairn_site_lag_seconds{job="cairn",instance="gateway1",site="west"}', values: 0+60x60 0x30}
      - {series: 'cairn_site_lag_seconds{job="cairn",instance="gateway2",site="west"}', values: 0+60x60 0x30}
      - {series: 'cairn_site_lag_seconds{job="cairn",instance="gateway1",site="north"}', values: 2x90}
      - {series: 'cairn_site_failing{job="cairn",instance="gateway1",site="west"}', values: 1x60 0x30}
      - {series: 'cairn_site_failing{job="cairn",instance="gateway2",site="west"}', values: 1x60 0x30}
      # A short outage.
      - {series: 'cairn_site_failing{job="cairn",instance="gateway1",site="north"}', values: 0x21 1x8 0x60}
    alert_rule_test:
      - {eval_time: 9m, alertname: CairnSiteFailing, exp_alerts: []}
      - {eval_time: 20m, alertname: CairnSiteLate, exp_alerts: []}
      - eval_time: 30m
        alertname: CairnSiteLate
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, site: west}
            exp_annotations:
              summary: The site west has lacked a change of this site for 30m 0s.
              description: It is away, or the line is too slow. `cairn site list` at that site names the problem.
      - eval_time: 30m
        alertname: CairnSiteFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, site: west}
            exp_annotations:
              summary: Changes of the site west do not arrive.
              description: "`cairn site list` names the problem, and docs/features/sites.md what to do."
      - {eval_time: 70m, alertname: CairnSiteLate, exp_alerts: []}
      - {eval_time: 70m, alertname: CairnSiteFailing, exp_alerts: []}

  - name: a witness is away for half an hour
    interval: 1m
    input_series:
      - {series: 'cairn_receipt_logs_failing{job="cairn",instance="gateway1"}', values: 2x30 0x10}
      - {series: 'cairn_receipt_logs_failing{job="cairn",instance="gateway2"}', values: 0x40}
    alert_rule_test:
      - {eval_time: 9m, alertname: CairnReceiptsFailing, exp_alerts: []}
      - eval_time: 20m
        alertname: CairnReceiptsFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: Logs of receipts do not grow, or lack the signature of a witness.
              description: "`cairn admin receipts list` names the problem, and docs/features/receipts.md what to do."
      - {eval_time: 35m, alertname: CairnReceiptsFailing, exp_alerts: []}

  - name: a bucket differs from that of another site
    interval: 1m
    input_series:
      - {series: 'cairn_site_different_buckets{job="cairn",instance="gateway1",site="west"}', values: 1x30 0x10}
    alert_rule_test:
      - {eval_time: 14m, alertname: CairnSitesDiffer, exp_alerts: []}
      - eval_time: 20m
        alertname: CairnSitesDiffer
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, site: west}
            exp_annotations:
              summary: Buckets differ between this site and west.
              description: "The automatic repair has not made them equal. `cairn site compare` lists the differences, and `--repair` mends them."
      - {eval_time: 35m, alertname: CairnSitesDiffer, exp_alerts: []}

  - name: accounts differ, and a merge restricts access
    interval: 1m
    input_series:
      - {series: 'cairn_site_accounts_differ{job="cairn",instance="gateway1",site="west"}', values: 1x30}
      - {series: 'cairn_site_restrictions{job="cairn",instance="gateway1"}', values: 1x15 2x15}
    alert_rule_test:
      - {eval_time: 14m, alertname: CairnSiteAccountsDiffer, exp_alerts: []}
      - eval_time: 20m
        alertname: CairnSiteAccountsDiffer
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, site: west}
            exp_annotations:
              summary: Accounts differ between this site and west.
              description: Compare the users, policies and access keys of both sites, and make the missing change again.
      - {eval_time: 14m, alertname: CairnSiteMergeRestricted, exp_alerts: []}
      - eval_time: 20m
        alertname: CairnSiteMergeRestricted
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: Conflicting changes of two sites have restricted access.
              description: "`cairn site list` names the buckets, policies, names and accounts."

  - name: the clock of one site is ahead, and that of another is behind
    interval: 1m
    input_series:
      - {series: 'cairn_site_clock_offset_milliseconds{job="cairn",instance="gateway1",site="west"}', values: 45000x20 12x20}
      - {series: 'cairn_site_clock_offset_milliseconds{job="cairn",instance="gateway1",site="north"}', values: -31000x20 -12x20}
    alert_rule_test:
      - {eval_time: 4m, alertname: CairnSiteClockOffset, exp_alerts: []}
      - eval_time: 10m
        alertname: CairnSiteClockOffset
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, site: west}
            exp_annotations:
              summary: The clocks of this site and of west differ by 45s.
              description: Changes that are more than 60 seconds ahead wait. Check the time service of both sites.
          - exp_labels: {severity: warning, job: cairn, site: north}
            exp_annotations:
              summary: The clocks of this site and of north differ by 31s.
              description: Changes that are more than 60 seconds ahead wait. Check the time service of both sites.
      - {eval_time: 30m, alertname: CairnSiteClockOffset, exp_alerts: []}

  - name: a certificate is reported from two weeks before its end until it is renewed
    interval: 1m
    input_series:
      - {series: 'cairn_tls_certificate_expiry_timestamp_seconds{job="cairn",instance="gateway1"}', values: 1210800x40 7776000x10}
    alert_rule_test:
      - {eval_time: 19m, alertname: CairnCertificateExpires, exp_alerts: []}
      - eval_time: 35m
        alertname: CairnCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, instance: gateway1}
            exp_annotations:
              summary: The certificate of gateway1 expires within 14 days, or has expired.
              description: Replace its files. If they are renewed already, the log says why they cannot be used.
      - {eval_time: 45m, alertname: CairnCertificateExpires, exp_alerts: []}

  - name: a site catches up slowly, and has conflicts and shadowed buckets for a while
    interval: 1m
    input_series:
      - {series: 'cairn_site_catching_up{job="cairn",instance="gateway1"}', values: 1x70 0x20}
      - {series: 'cairn_site_undecided_conflicts{job="cairn",instance="gateway1"}', values: 3x70 0x20}
      - {series: 'cairn_site_undecided_conflicts{job="cairn",instance="gateway2"}', values: 3x70 0x20}
      - {series: 'cairn_site_shadowed_buckets{job="cairn",instance="gateway1"}', values: 2x70 0x20}
    alert_rule_test:
      - {eval_time: 4m, alertname: CairnSiteBucketsShadowed, exp_alerts: []}
      - {eval_time: 14m, alertname: CairnSiteConflictsUndecided, exp_alerts: []}
      - {eval_time: 59m, alertname: CairnSiteCatchingUp, exp_alerts: []}
      - eval_time: 65m
        alertname: CairnSiteCatchingUp
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: This site has accepted no writes for an hour, because it is joining or was restored.
              description: It waits for the changes of the other sites. `cairn site list` shows whether they arrive.
      - eval_time: 65m
        alertname: CairnSiteConflictsUndecided
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: 3 conflicts between sites wait for a decision.
              description: "`cairn site conflicts BUCKET` and the settings of the bucket in the console list them."
      - eval_time: 65m
        alertname: CairnSiteBucketsShadowed
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: 2 buckets of other sites cannot be reached at this site.
              description: Buckets of other owners have their names. `cairn site list` names them. Delete one bucket of each name.
      - {eval_time: 80m, alertname: CairnSiteCatchingUp, exp_alerts: []}
      - {eval_time: 80m, alertname: CairnSiteConflictsUndecided, exp_alerts: []}
      - {eval_time: 80m, alertname: CairnSiteBucketsShadowed, exp_alerts: []}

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

  - name: a faulty part is reported once, for as long as it has a series
    interval: 1m
    input_series:
      - {series: 'cairn_fault{job="cairn",instance="gateway1",node="2a",address="m2:9100",kind="shard-disk",part="/mnt/d3"}', values: 1x5 stale}
      - {series: 'cairn_fault{job="cairn",instance="gateway2",node="2a",address="m2:9100",kind="shard-disk",part="/mnt/d3"}', values: 1x5 stale}
    alert_rule_test:
      - eval_time: 2m
        alertname: CairnPartFaulty
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, node: 2a, address: "m2:9100", kind: shard-disk, part: /mnt/d3}
            exp_annotations:
              summary: "m2:9100 reports a fault of the kind shard-disk: /mnt/d3."
              description: "`cairn admin cluster` describes the problem and the remedy. The alert ends when the part works again."
              runbook: docs/runbooks/faulty-part.md
      - {eval_time: 7m, alertname: CairnPartFaulty, exp_alerts: []}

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
              summary: The shards of a lost disk have not all been rebuilt yet.
              description: 12 slots remain. The store tolerates fewer failures until the rebuild has finished.
              runbook: docs/runbooks/degraded-data.md
      - {eval_time: 15m, alertname: CairnLostDiskNotRebuilt, exp_alerts: []}

  - name: data is lost, and later a disk is offline too
    interval: 1m
    input_series:
      - {series: 'cairn_lost_bytes{job="cairn",instance="gateway1"}', values: 1024x20}
      - {series: 'cairn_protection_bytes{job="cairn",instance="gateway1",spare="-1",state="degraded"}', values: 1024x10 3072x10}
    alert_rule_test:
      - eval_time: 5m
        alertname: CairnDataLost
        exp_alerts:
          - exp_labels: {severity: critical, job: cairn}
            exp_annotations:
              summary: 1kiB of data is lost, and waiting cannot bring it back.
              description: "`cairn admin lost` lists the affected objects. Upload them again, or delete them."
              runbook: docs/runbooks/degraded-data.md
      - {eval_time: 5m, alertname: CairnDataUnreadable, exp_alerts: []}
      - eval_time: 15m
        alertname: CairnDataUnreadable
        exp_alerts:
          - exp_labels: {severity: critical, job: cairn}
            exp_annotations:
              summary: 2kiB of data is unreadable because too many shards are missing.
              description: Bring the offline disks back. `cairn admin repair` lists them.
              runbook: docs/runbooks/degraded-data.md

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
              summary: Re-encoding has stalled, so some data still uses the old erasure-coding scheme.
              description: "`cairn admin repair` shows what is blocking the re-encoding."
              runbook: docs/runbooks/degraded-data.md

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
              summary: 1kiB of data is unreadable because too many shards are missing.
              description: Bring the offline disks back. `cairn admin repair` lists them.
              runbook: docs/runbooks/degraded-data.md
      - eval_time: 10m
        alertname: CairnDataUnprotected
        exp_alerts:
          - exp_labels: {severity: critical, job: cairn}
            exp_annotations:
              summary: 2kiB of degraded data has no redundancy left.
              description: One more failure can lose this data, so do not stop any machine. `cairn admin repair` shows the progress of the repair.
              runbook: docs/runbooks/degraded-data.md
      - {eval_time: 29m, alertname: CairnRepairStalled, exp_alerts: []}
      - eval_time: 50m
        alertname: CairnRepairStalled
        exp_alerts:
          - exp_labels: {severity: critical, job: cairn}
            exp_annotations:
              summary: The repair has stalled with 1kiB remaining.
              description: "`cairn admin repair` shows what is blocking the repair."
              runbook: docs/runbooks/degraded-data.md
      - eval_time: 20m
        alertname: CairnRepairMissesDeadline
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: Repair and rebalancing will miss their deadline.
              description: "`cairn admin repair` shows the estimated completion time and the rate that the deadline requires."
              runbook: docs/runbooks/degraded-data.md
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 70m, exp_samples: []}

  - name: a repair does not begin, and the protection is not known
    interval: 1m
    input_series:
      - {series: 'cairn_disks_away{job="cairn",instance="gateway1",remedy="no_room"}', values: 1x70}
      - {series: 'cairn_disks_away{job="cairn",instance="gateway1",remedy="maintenance"}', values: 1x70}
      - {series: 'cairn_repair_state_known{job="cairn",instance="gateway1"}', values: 0x70}
    alert_rule_test:
      - eval_time: 20m
        alertname: CairnRepairDoesNotBegin
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, remedy: no_room}
            exp_annotations:
              summary: "The shards of offline disks are not being rebuilt: no_room."
              description: "`cairn admin repair` lists the disks and the reason."
              runbook: docs/runbooks/degraded-data.md
      - eval_time: 65m
        alertname: CairnProtectionUnknown
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: The redundancy of the data has been unknown for an hour, so the alerts for degraded data cannot fire.
              description: After an upgrade, Cairn counts the chunks once all voters and gateways run the new release.
              runbook: docs/runbooks/degraded-data.md

  - name: no metrics arrive
    interval: 1m
    input_series: []
    alert_rule_test:
      - eval_time: 3m
        alertname: CairnUnreachable
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: No Cairn server or gateway can be scraped.
              description: Prometheus receives no metrics. Check that the servers are running, and check the scrape configuration.
              runbook: docs/runbooks/troubleshoot.md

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
              summary: No Cairn server or gateway can be scraped.
              description: Prometheus receives no metrics. Check that the servers are running, and check the scrape configuration.
              runbook: docs/runbooks/troubleshoot.md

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
              summary: The metadata has lost its quorum, so all reads and writes fail.
              description: Start the voters that are offline. `cairn admin cluster` shows which voters respond.
              runbook: docs/runbooks/lost-quorum.md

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
              summary: The gateway gateway2 cannot reach the metadata, so its requests fail.
              description: Other gateways still work. Take this gateway out of the load balancer, and check its network path to the voters.
              runbook: docs/runbooks/lost-quorum.md
      - eval_time: 5m
        alertname: CairnDiskUnavailable
        exp_alerts:
          - exp_labels: {severity: critical, job: cairn, node: 2a, disk: d1}
            exp_annotations:
              summary: The disk d1 is unavailable.
              description: The disk has failed, hangs or is slow, or its node is offline. `cairn admin cluster` shows the state of all disks.
              runbook: docs/runbooks/failed-disk.md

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
              summary: 5% of requests fail with a server error.
              description: The gateway logs give the reasons. Common causes are full or offline disks, and clients that exceed a rate limit.
              runbook: docs/runbooks/troubleshoot.md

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
              summary: The disk /srv/cairn of the node 10.0.0.7:9100 is unavailable.
              description: The disk has failed, hangs or is slow, or its node is offline. `cairn admin cluster` shows the state of all disks.
              runbook: docs/runbooks/failed-disk.md
      - eval_time: 5m
        alertname: CairnNodeSilent
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, node: 2a}
            exp_annotations:
              summary: The storage node 10.0.0.7:9100 has been offline for 4m 30s.
              description: Start the node, or replace it if it will not come back.
              runbook: docs/runbooks/failed-machine.md
      - eval_time: 11m
        alertname: CairnDiskAlmostFull
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, node: 2b, disk: d2}
            exp_annotations:
              # The place of this disk is not known.
              summary: The disk d2 is almost full.
              description: 5% of the disk is still available for new objects. After that, uploads fail with status 507. Add disks or delete data.
              runbook: docs/runbooks/full-disks.md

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
              summary: Uploads are rejected because no majority of the voters has free space for metadata.
              description: Free some space in the directories that `cairn admin cluster` names, or delete objects. Writes resume without a restart.
              runbook: docs/runbooks/full-disks.md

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
              summary: The disk d1 has data that has not been scrubbed for 15d 0h 0m 0s.
              description: Run `cairn doctor` on the node to find inaccessible files. If there are none, the disk is too slow for the scrub period, so raise --scrub-period.
              runbook: docs/runbooks/degraded-data.md

  - name: a server has lost a copy of its metadata, and a member with one disk has not
    interval: 1m
    input_series:
      - {series: 'cairn_metadata_copies{job="cairn",instance="server"}', values: 2x5}
      - {series: 'cairn_metadata_copies_wanted{job="cairn",instance="server"}', values: 3x5}
      - {series: 'cairn_metadata_copies{job="cairn",instance="small"}', values: 1x5}
      - {series: 'cairn_metadata_copies_wanted{job="cairn",instance="small"}', values: 1x5}
      - {series: 'cairn_disk_total_bytes{job="cairn",instance="small",node="1",disk="a"}', values: 9x5}
      - {series: 'cairn_disk_total_bytes{job="cairn",instance="small",node="2",disk="b"}', values: 9x5}
      - {series: 'cairn_disk_total_bytes{job="cairn",instance="small",node="3",disk="c"}', values: 9x5}
    alert_rule_test:
      - eval_time: 2m
        alertname: CairnMetadataCopyMissing
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, instance: server}
            exp_annotations:
              summary: The server server has lost a copy of its metadata.
              description: "Remaining copies: 2. `cairn admin cluster` names the directory. The copy returns by itself when the disk works."
              runbook: docs/runbooks/failed-disk.md

  - name: one node restarts repeatedly, and another node is upgraded once
    interval: 1m
    input_series:
      - {series: 'cairn_node_start_time_seconds{job="cairn",instance="g1",node="1",address="a"}', values: 10 10 stale 170 170 290 stale}
      - {series: 'cairn_node_start_time_seconds{job="cairn",instance="g1",node="1",address="b"}', values: _x7 410x50}
      - {series: 'cairn_node_start_time_seconds{job="cairn",instance="g1",node="2",address="c"}', values: 10x2 170x50}
      - {series: 'cairn_node_start_time_seconds{job="cairn",instance="g2",node="2",address="c"}', values: 10x3 170x50}
    alert_rule_test:
      - eval_time: 9m
        alertname: CairnNodeRestarting
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, node: "1"}
            exp_annotations:
              summary: The node 1 has restarted 3 times in 30 minutes.
              description: "`cairn admin cluster` shows its address. Look for the cause in its log, and for out-of-memory kills in the kernel log."
              runbook: docs/runbooks/troubleshoot.md
      - eval_time: 40m
        alertname: CairnNodeRestarting

  - name: a restored store is not released
    interval: 1m
    input_series:
      - {series: 'cairn_restore_unreleased{job="cairn",instance="server"}', values: 1x400}
    alert_rule_test:
      - {eval_time: 5h, alertname: CairnRestoreUnreleased, exp_alerts: []}
      - eval_time: 6h10m
        alertname: CairnRestoreUnreleased
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: The store was restored from a backup and has not been released.
              description: Jobs, lifecycle rules, replication and backups are waiting. If the original store is gone for good, run `cairn backup release`.
              runbook: docs/runbooks/restore.md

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
              summary: Lifecycle rules and the expiry of retentions and leases are suspended because of a clock jump.
              description: Check the clocks of all machines. `cairn admin clock show` explains the cause and what to do.
              runbook: docs/runbooks/clock.md
      - {eval_time: 30m, alertname: CairnClockRefusesWrites, exp_alerts: []}
      - eval_time: 50m
        alertname: CairnClockRefusesWrites
        exp_alerts:
          - exp_labels: {severity: critical, job: cairn}
            exp_annotations:
              summary: Writes are rejected because the clock may be wrong.
              description: Check the clocks of all machines. `cairn admin clock show` explains the cause and what to do.
              runbook: docs/runbooks/clock.md
      - {eval_time: 5h, alertname: CairnRepairTakesLong, exp_alerts: []}
      - eval_time: 6h5m
        alertname: CairnRepairTakesLong
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: Chunks have been waiting for repair for six hours.
              description: 7 chunks are degraded. Repair needs enough online disks with free space.
              runbook: docs/runbooks/degraded-data.md
      - eval_time: 1h
        alertname: CairnMetadataAuditFailed
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: The daily metadata audit has found wrong reference counts.
              description: The audit changed nothing. Report this as a bug, with the error lines from the log of the metadata leader.
              runbook: docs/runbooks/damaged-metadata.md
      - eval_time: 1h
        alertname: CairnSessionOld
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, instance: gateway1}
            exp_annotations:
              summary: A request on gateway1 has been running for more than a day.
              description: Garbage collection cannot free the space of deleted data until the request ends.
              runbook: docs/runbooks/full-disks.md
      - eval_time: 1h
        alertname: CairnNotificationsLate
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, target: orders}
            exp_annotations:
              summary: Notifications to orders are delayed by 1h 0m 0s.
              description: The target is offline or too slow. Events are lost when they expire from the change log.
              runbook: docs/runbooks/troubleshoot.md
      - eval_time: 6h5m
        alertname: CairnJobFailures
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, kind: delete}
            exp_annotations:
              summary: Jobs of the kind delete have failed for some objects.
              description: "`cairn admin job list` shows the jobs, and `cairn admin job show NAME --failures` lists the objects."
              runbook: docs/runbooks/troubleshoot.md
      - eval_time: 6h5m
        alertname: CairnAuditLogIncomplete
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, instance: gateway1}
            exp_annotations:
              summary: gateway1 has dropped lines from its audit log.
              description: The audit log file is not writable, or its disk is full or too slow.
              runbook: docs/runbooks/troubleshoot.md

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
              summary: Bucket replication lags by 30m 0s.
              description: The destination is offline or too slow. `cairn admin replication` shows the rule and the problem.
              runbook: docs/runbooks/troubleshoot.md
      - eval_time: 30m
        alertname: CairnReplicationFailures
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: Bucket replication has failed for 3 versions.
              description: "`cairn admin replication` lists the buckets, and `cairn admin replication failures BUCKET` lists the versions and the reasons."
              runbook: docs/runbooks/troubleshoot.md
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
              summary: The site west lags behind this site by 30m 0s.
              description: That site is offline or full, or the link is too slow. `cairn site list` at that site shows the problem.
              runbook: docs/runbooks/lost-site.md
      - eval_time: 30m
        alertname: CairnSiteFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, site: west}
            exp_annotations:
              summary: This site is not receiving changes from the site west.
              description: "`cairn site list` shows the problem."
              runbook: docs/runbooks/lost-site.md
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
              summary: Receipt logs have stalled or lack a witness signature.
              description: "`cairn admin receipts list` shows the problem."
              runbook: docs/runbooks/troubleshoot.md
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
              description: The automatic repair has not resolved the differences. `cairn site compare` lists them, and `--repair` fetches what is missing.
              runbook: docs/runbooks/troubleshoot.md
      - {eval_time: 35m, alertname: CairnSitesDiffer, exp_alerts: []}

  - name: another site cannot read its data
    interval: 1m
    input_series:
      - {series: 'cairn_site_unreadable_chunks{job="cairn",instance="gateway1",site="west"}', values: 3x40 0x10}
    alert_rule_test:
      - {eval_time: 29m, alertname: CairnSiteDataUnreadable, exp_alerts: []}
      - eval_time: 35m
        alertname: CairnSiteDataUnreadable
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, site: west}
            exp_annotations:
              summary: The site west cannot read some of its data.
              description: This site may have the only copy. `cairn site compare` lists the objects.
              runbook: docs/runbooks/degraded-data.md
      - {eval_time: 45m, alertname: CairnSiteDataUnreadable, exp_alerts: []}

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
              description: Compare the users, policies and access keys of both sites, and repeat the missing change.
              runbook: docs/runbooks/troubleshoot.md
      - {eval_time: 14m, alertname: CairnSiteMergeRestricted, exp_alerts: []}
      - eval_time: 20m
        alertname: CairnSiteMergeRestricted
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: A merge of conflicting changes from two sites has restricted access.
              description: "`cairn site list` shows the affected buckets, policies, names and accounts."
              runbook: docs/runbooks/troubleshoot.md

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
              summary: The clocks of this site and west differ by 45s.
              description: Changes from a site that is more than 60 seconds ahead are held back. Check NTP at both sites.
              runbook: docs/runbooks/clock.md
          - exp_labels: {severity: warning, job: cairn, site: north}
            exp_annotations:
              summary: The clocks of this site and north differ by 31s.
              description: Changes from a site that is more than 60 seconds ahead are held back. Check NTP at both sites.
              runbook: docs/runbooks/clock.md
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
              summary: The TLS certificate of gateway1 has expired or expires within 14 days.
              description: Renew the certificate. If you already have, the log says why the new files were rejected.
              runbook: docs/runbooks/troubleshoot.md
      - {eval_time: 45m, alertname: CairnCertificateExpires, exp_alerts: []}

  - name: backups fail and grow old until one target recovers and the other is forgotten
    interval: 1m
    input_series:
      - {series: 'cairn_backup_age_seconds{job="cairn",instance="gateway1",target="/daily"}', values: 176400x19 180000x40 60x20}
      - {series: 'cairn_backup_interval_seconds{job="cairn",instance="gateway1",target="/daily"}', values: 86400x80}
      - {series: 'cairn_backup_failed{job="cairn",instance="gateway1",target="/daily"}', values: 1x60 0x20}
      - {series: 'cairn_backup_failed{job="cairn",instance="gateway2",target="/daily"}', values: 1x60 0x20}
      - {series: 'cairn_backup_age_seconds{job="cairn",instance="gateway1",target="/manual"}', values: 604800x19 777600x40 stale}
      - {series: 'cairn_backup_damaged{job="cairn",instance="gateway1",target="/daily"}', values: 0x9 1x50 0x20}
      - {series: 'cairn_backup_maintenance_failed{job="cairn",instance="gateway1",target="/daily"}', values: 0x9 1x50 0x20}
      # Nine days are no problem for a monthly backup.
      - {series: 'cairn_backup_age_seconds{job="cairn",instance="gateway1",target="/monthly"}', values: 777600x80}
      - {series: 'cairn_backup_interval_seconds{job="cairn",instance="gateway1",target="/monthly"}', values: 2592000x80}
    alert_rule_test:
      - {eval_time: 25m, alertname: CairnBackupTooOld, exp_alerts: []}
      - {eval_time: 25m, alertname: CairnBackupFailed, exp_alerts: []}
      - eval_time: 50m
        alertname: CairnBackupTooOld
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, target: /daily}
            exp_annotations:
              summary: There has been no good backup to /daily for 2d 2h 0m 0s.
              description: "`cairn backup schedule` shows the last failure and the running job."
              runbook: docs/runbooks/failed-backup.md
          - exp_labels: {severity: warning, job: cairn, target: /manual}
            exp_annotations:
              summary: There has been no good backup to /manual for 9d 0h 0m 0s.
              description: "`cairn backup schedule` shows the last failure and the running job."
              runbook: docs/runbooks/failed-backup.md
      - eval_time: 50m
        alertname: CairnBackupFailed
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, target: /daily}
            exp_annotations:
              summary: The last backup to /daily has failed, is incomplete or cannot be read.
              description: "`cairn backup schedule` shows the reason."
              runbook: docs/runbooks/failed-backup.md
      - {eval_time: 70m, alertname: CairnBackupTooOld, exp_alerts: []}
      - {eval_time: 70m, alertname: CairnBackupFailed, exp_alerts: []}
      - eval_time: 50m
        alertname: CairnBackupDamaged
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, target: /daily}
            exp_annotations:
              summary: Backups in /daily are damaged.
              description: "`cairn backup list` shows them. Check the storage of the target."
              runbook: docs/runbooks/failed-backup.md
      - {eval_time: 70m, alertname: CairnBackupDamaged, exp_alerts: []}
      - eval_time: 50m
        alertname: CairnBackupMaintenanceFailed
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, target: /daily}
            exp_annotations:
              summary: Pruning or verifying the backups in /daily has failed.
              description: "`cairn backup schedule` shows the reason."
              runbook: docs/runbooks/failed-backup.md
      - {eval_time: 70m, alertname: CairnBackupMaintenanceFailed, exp_alerts: []}

  - name: a site catches up slowly, and has conflicts and shadowed buckets for a while
    interval: 1m
    input_series:
      - {series: 'cairn_site_catching_up{job="cairn",instance="gateway1"}', values: 1x70 0x20}
      - {series: 'cairn_site_cut_off{job="cairn",instance="gateway1"}', values: 1x70 0x20}
      - {series: 'cairn_site_owed_versions{job="cairn",instance="gateway1",site="west"}', values: 2x70 0x20}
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
              summary: This site has rejected writes for an hour because it is joining or was restored.
              description: The site is waiting for changes from the other sites. `cairn site list` shows whether they are arriving.
              runbook: docs/runbooks/lost-site.md
      - eval_time: 65m
        alertname: CairnSiteConflictsUndecided
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: 3 conflicts between sites are unresolved.
              description: List them with `cairn site conflicts BUCKET`, or in the bucket settings in the console.
              runbook: docs/runbooks/troubleshoot.md
      - eval_time: 65m
        alertname: CairnSiteBucketsShadowed
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: 2 buckets from other sites are hidden at this site by name collisions.
              description: "`cairn site list` shows the names that collide. Delete one bucket of each name."
              runbook: docs/runbooks/troubleshoot.md
      - eval_time: 65m
        alertname: CairnSiteCutOff
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn}
            exp_annotations:
              summary: This store replicates nothing to or from its sites.
              description: It runs without the options for sites, was removed, or was restored from an old backup. `cairn site list` names the remedy.
              runbook: docs/runbooks/lost-site.md
      - eval_time: 65m
        alertname: CairnSiteVersionsOwed
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, site: west}
            exp_annotations:
              summary: Buckets are incomplete because the site west cannot read some versions.
              description: "`cairn site list` names the versions. Upload them again or delete them at that site."
              runbook: docs/runbooks/lost-site.md
      - {eval_time: 80m, alertname: CairnSiteCutOff, exp_alerts: []}
      - {eval_time: 80m, alertname: CairnSiteVersionsOwed, exp_alerts: []}
      - {eval_time: 80m, alertname: CairnSiteCatchingUp, exp_alerts: []}
      - {eval_time: 80m, alertname: CairnSiteConflictsUndecided, exp_alerts: []}
      - {eval_time: 80m, alertname: CairnSiteBucketsShadowed, exp_alerts: []}

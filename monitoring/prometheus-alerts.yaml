# Alert rules of Prometheus for Cairn. Load the file with `rule_files` in prometheus.yml.
#
# Every gateway reports the state of the whole cluster, so most rules combine the values of all gateways of a scrape
# job. If one Prometheus watches several clusters, give each a job of its own. A gateway that does not reach the metadata
# repeats what it knew last, so the worst value of all gateways counts.
groups:
  - name: cairn
    rules:
      - alert: CairnUnreachable
        expr: |
          max by (job) (max_over_time(cairn_connections[1d])) unless on (job) max by (job) (cairn_connections)
            or on () absent(cairn_connections)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No gateway of Cairn can be reached.
          description: Prometheus gets no metrics. Check that the gateways run, and the scrape configuration.

      - alert: CairnWithoutLeader
        expr: max by (job) (cairn_raft_has_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The metadata has no majority, and nothing is read or written.
          description: Start the voters that are missing. If they are lost, docs/runbooks/degraded-data.md explains how to continue without them.

      - alert: CairnGatewayCutOff
        expr: cairn_raft_has_leader == 0 unless on (job) max by (job) (cairn_raft_has_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The gateway {{ $labels.instance }} does not reach the metadata, and its requests fail.
          description: Other gateways do. Check the network between it and the voters, which `cairn admin cluster` lists.

      # 501 is the answer to operations that Cairn does not have.
      - alert: CairnServerErrors
        expr: |
          sum by (job) (rate(cairn_requests_total{status=~"5..",status!="501"}[5m]))
            / sum by (job) (rate(cairn_requests_total[5m])) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests fail with a server error."
          description: The logs of the gateways name the reason of each. Usual ones are disks that are full or away, and clients that exceed a rate limit.

      - alert: CairnDiskUnavailable
        expr: min by (job, node, disk) (cairn_disk_ready) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            The disk
            {{ range printf "max by (directory, address) (cairn_disk_info{disk='%s'})" $labels.disk | query }}
            {{- or .Labels.directory $labels.disk }} {{ with .Labels.address }}of the node {{ . }} {{ end }}
            {{- else }}{{ $labels.disk }} {{ end -}}
            is not available.
          description: It failed, or its node is silent. `cairn admin cluster` shows the state of all disks, and docs/runbooks/degraded-data.md how to replace one.

      - alert: CairnNodeSilent
        expr: max by (job, node) (cairn_node_silent_seconds) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            The storage node
            {{ range printf "max by (address) (cairn_disk_info{node='%s'})" $labels.node | query }}
            {{- or .Labels.address $labels.node }} {{ else }}{{ $labels.node }} {{ end -}}
            has not answered for {{ $value | humanizeDuration }}.
          description: Start it, or replace it as docs/runbooks/degraded-data.md describes.

      - alert: CairnMetadataCopyMissing
        expr: |
          cairn_metadata_copies
            < on (job, instance) clamp_max(count by (job, instance) (cairn_disk_total_bytes), 3)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The server {{ $labels.instance }} has lost a copy of its metadata.
          description: "{{ $value }} are left. Replace the disk that failed, as docs/runbooks/degraded-data.md describes."

      - alert: CairnMetadataFull
        expr: max by (job) (cairn_metadata_full) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: New objects are refused, because a disk with the metadata is full.
          description: Free space on its file system, or delete objects. Writes resume without a restart.

      # cairn_disk_free_bytes does not contain the reserve (--keep-free).
      - alert: CairnDiskAlmostFull
        expr: |
          min by (job, node, disk) (cairn_disk_free_bytes)
            / max by (job, node, disk) (cairn_disk_total_bytes) < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The disk
            {{ range printf "max by (directory, address) (cairn_disk_info{disk='%s'})" $labels.disk | query }}
            {{- or .Labels.directory $labels.disk }} {{ with .Labels.address }}of the node {{ . }} {{ end }}
            {{- else }}{{ $labels.disk }} {{ end -}}
            is almost full.
          description: New objects can fill another {{ $value | humanizePercentage }} of it. After that, uploads are refused with the status 507. Add disks, or delete data.

      - alert: CairnDataUnreadable
        expr: max by (job) (cairn_protection_bytes{spare="-1"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanize1024 }}B of data cannot be read, because too many shards are missing."
          description: Bring back the disks that are away. `cairn admin repair` lists them.

      # Data that is stored without parity is `whole`, and does not count.
      - alert: CairnDataUnprotected
        expr: max by (job) (cairn_protection_bytes{spare="0",state="degraded"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanize1024 }}B of data have no protection left."
          description: One more failure loses them. Stop no machine. `cairn admin repair` shows the repair and its expected end.

      - alert: CairnRepairStalled
        expr: |
          max by (job) (cairn_repair_left_bytes{kind="repair"}) > 0
            and on (job) max by (job) (cairn_repair_bytes_per_second) == 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: The repair does not advance, and {{ $value | humanize1024 }}B are left.
          description: "`cairn admin repair` names what holds it up."

      - alert: CairnRecodingStalled
        expr: |
          max by (job) (cairn_repair_left_bytes{kind="recoding"}) > 0
            and on (job) max by (job) (cairn_repair_bytes_per_second) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The recoding does not advance, so data keeps its old protection.
          description: "`cairn admin repair` names what holds it up."

      # The remedies that are left out are the normal course of a repair, and an announced maintenance.
      - alert: CairnRepairDoesNotBegin
        expr: max by (job, remedy) (cairn_disks_away{remedy!~"waiting|emptying|emptied|maintenance"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The shards of disks that are away are not rebuilt: {{ $labels.remedy }}."
          description: "`cairn admin repair` names the disks, and docs/runbooks/degraded-data.md what to do."

      - alert: CairnRepairMissesDeadline
        expr: max by (job) (cairn_repair_deadline_missed) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Repair and balancing will not end by their deadline.
          description: "`cairn admin repair` shows the expected end, and the rate that the deadline needs."

      - alert: CairnProtectionUnknown
        expr: max by (job) (cairn_repair_state_known) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The protection of the data has not been known for an hour, so its alerts cannot fire.
          description: After an upgrade the chunks are counted, once all metadata nodes and gateways run the new release.

      - alert: CairnLostDiskNotRebuilt
        expr: max by (job) (cairn_slots_lost) > 0
        labels: {severity: warning}
        annotations:
          summary: The shards of a lost disk are not all rebuilt yet.
          description: "{{ $value }} slots are left. Until they have moved, the store survives fewer losses."

      - alert: CairnScrubOverdue
        expr: |
          max by (job, node, disk) (cairn_disk_scrub_age_seconds)
            > max by (job, node, disk) (cairn_disk_scrub_period_seconds)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: >-
            The disk
            {{ range printf "max by (directory, address) (cairn_disk_info{disk='%s'})" $labels.disk | query }}
            {{- or .Labels.directory $labels.disk }} {{ with .Labels.address }}of the node {{ . }} {{ end }}
            {{- else }}{{ $labels.disk }} {{ end -}}
            has data that was not checked for {{ $value | humanizeDuration }}.
          description: If `cairn doctor` finds no files that cannot be accessed on its node, the disk is too slow for the period. Raise --scrub-period.

      - alert: CairnRepairTakesLong
        expr: max by (job) (cairn_chunks_owed) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: Chunks have been waiting for their repair for six hours.
          description: "{{ $value }} chunks lack a shard. Repairs need enough disks with free space."

      - alert: CairnMetadataAuditFailed
        expr: max by (job) (cairn_mark_discrepancies) > 0
        labels: {severity: warning}
        annotations:
          summary: The daily audit of the metadata has found wrong counts.
          description: It changed nothing. Report it with the error lines in the log of the leading metadata node.

      - alert: CairnClockSuspended
        expr: max by (job) (cairn_clock_suspended) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Lifecycle rules and the ends of retentions and leases wait because of the clock.
          description: Check the clocks of the machines. `cairn admin clock show` names the cause and the remedy.

      - alert: CairnClockRefusesWrites
        expr: max by (job) (cairn_clock_refuses_writes) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Writes are refused, because they could get a wrong date.
          description: Check the clocks of the machines. `cairn admin clock show` names the cause and the remedy.

      - alert: CairnSessionOld
        expr: max by (job, instance) (cairn_session_oldest_seconds) > 86400
        labels: {severity: warning}
        annotations:
          summary: A request at {{ $labels.instance }} has been running for more than a day.
          description: Deleted data takes up space until it ends.

      - alert: CairnNotificationsLate
        expr: max by (job, target) (cairn_notification_lag_seconds) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Notifications reach {{ $labels.target }} with a delay of {{ $value | humanizeDuration }}.
          description: The target is away or too slow. Notifications are lost once the change log no longer has them.

      - alert: CairnReplicationLate
        expr: max by (job) (cairn_replication_highest_lag_seconds) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A change has been waiting for its replication for {{ $value | humanizeDuration }}.
          description: The destination is away or too slow. `cairn admin replication` names the rule and the problem.

      - alert: CairnReplicationFailures
        expr: max by (job) (cairn_replication_all_failures) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Replication could not copy {{ $value }} versions.
          description: "`cairn admin replication` names the buckets, and `cairn admin replication failures BUCKET` the versions and the reasons."

      # Only gateways with --sites or --site-listen have the metrics of sites. The label `site` names the other site.
      - alert: CairnSiteLate
        expr: max by (job, site) (cairn_site_lag_seconds) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The site {{ $labels.site }} has lacked a change of this site for {{ $value | humanizeDuration }}.
          description: It is away, or the line is too slow. `cairn site list` at that site names the problem.

      - alert: CairnSiteFailing
        expr: max by (job, site) (cairn_site_failing) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Changes of the site {{ $labels.site }} do not arrive.
          description: "`cairn site list` names the problem, and docs/features/sites.md what to do."

      - alert: CairnReceiptsFailing
        expr: max by (job) (cairn_receipt_logs_failing) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Logs of receipts do not grow, or lack the signature of a witness.
          description: "`cairn admin receipts list` names the problem, and docs/features/receipts.md what to do."

      - alert: CairnSitesDiffer
        expr: max by (job, site) (cairn_site_different_buckets) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Buckets differ between this site and {{ $labels.site }}.
          description: "The automatic repair has not made them equal. `cairn site compare` lists the differences, and `--repair` mends them."

      - alert: CairnSiteAccountsDiffer
        expr: max by (job, site) (cairn_site_accounts_differ) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Accounts differ between this site and {{ $labels.site }}.
          description: Compare the users, policies and access keys of both sites, and make the missing change again.

      - alert: CairnSiteMergeRestricted
        expr: max by (job) (cairn_site_restrictions) > max by (job) (min_over_time(cairn_site_restrictions[1d]))
        labels: {severity: warning}
        annotations:
          summary: Conflicting changes of two sites have restricted access.
          description: "`cairn site list` names the buckets, policies, names and accounts."

      - alert: CairnSiteClockOffset
        expr: max by (job, site) (abs(cairn_site_clock_offset_milliseconds)) / 1000 > 30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clocks of this site and of {{ $labels.site }} differ by {{ $value | humanizeDuration }}.
          description: Changes that are more than 60 seconds ahead wait. Check the time service of both sites.

      - alert: CairnSiteCatchingUp
        expr: max by (job) (cairn_site_catching_up) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: This site has accepted no writes for an hour, because it is joining or was restored.
          description: It waits for the changes of the other sites. `cairn site list` shows whether they arrive.

      - alert: CairnSiteConflictsUndecided
        expr: max by (job) (cairn_site_undecided_conflicts) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} conflicts between sites wait for a decision."
          description: "`cairn site conflicts BUCKET` and the settings of the bucket in the console list them."

      - alert: CairnSiteBucketsShadowed
        expr: max by (job) (cairn_site_shadowed_buckets) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} buckets of other sites cannot be reached at this site."
          description: Buckets of other owners have their names. `cairn site list` names them. Delete one bucket of each name.

      - alert: CairnJobFailures
        expr: sum by (job, kind) (increase(cairn_job_failures_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: Jobs of the kind {{ $labels.kind }} could not handle some objects.
          description: "`cairn admin job list` names the jobs, and `cairn admin job show NAME --failures` the objects."

      - alert: CairnCertificateExpires
        expr: cairn_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The certificate of {{ $labels.instance }} expires within 14 days, or has expired.
          description: Replace its files. If they are renewed already, the log says why they cannot be used.

      - alert: CairnAuditLogIncomplete
        expr: increase(cairn_audit_lines_dropped_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: The audit log of {{ $labels.instance }} lacks lines.
          description: Its file cannot be written, or not fast enough.

# Prometheus alert rules for Cairn. Load this file with `rule_files` in prometheus.yml.
#
# Every gateway reports the state of the whole cluster, so most rules aggregate over all gateways of a scrape job. If one
# Prometheus monitors several clusters, give each cluster its own job. A gateway that cannot reach the metadata repeats
# its last known values, so the rules use the worst value of all gateways.
#
# The annotation `runbook` is the path of the alert's runbook in the Cairn repository.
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
          summary: No Cairn server or gateway can be scraped.
          description: Prometheus receives no metrics. Check that the servers are running, and check the scrape configuration.
          runbook: docs/runbooks/troubleshoot.md

      - alert: CairnWithoutLeader
        expr: max by (job) (cairn_raft_has_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The metadata has lost its quorum, so all reads and writes fail.
          description: Start the voters that are offline. `cairn admin cluster` shows which voters respond.
          runbook: docs/runbooks/lost-quorum.md

      - alert: CairnGatewayCutOff
        expr: cairn_raft_has_leader == 0 unless on (job) max by (job) (cairn_raft_has_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The gateway {{ $labels.instance }} cannot reach the metadata, so its requests fail.
          description: Other gateways still work. Take this gateway out of the load balancer, and check its network path to the voters.
          runbook: docs/runbooks/lost-quorum.md

      # Status 501 only means that a client requested an unsupported operation.
      - alert: CairnServerErrors
        expr: |
          sum by (job) (rate(cairn_requests_total{status=~"5..",status!="501"}[5m]))
            / sum by (job) (rate(cairn_requests_total[5m])) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of requests fail with a server error."
          description: The gateway logs give the reasons. Common causes are full or offline disks, and clients that exceed a rate limit.
          runbook: docs/runbooks/troubleshoot.md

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
            is unavailable.
          description: The disk has failed, hangs or is slow, or its node is offline. `cairn admin cluster` shows the state of all disks.
          runbook: docs/runbooks/failed-disk.md

      - alert: CairnPartFaulty
        expr: max by (job, node, address, kind, part) (cairn_fault) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.address $labels.node }} reports a fault of the kind {{ $labels.kind }}: {{ $labels.part }}."
          description: "`cairn admin cluster` describes the problem and the remedy. The alert ends when the part works again."
          runbook: docs/runbooks/faulty-part.md

      - alert: CairnNodeSilent
        expr: max by (job, node) (cairn_node_silent_seconds) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            The storage node
            {{ range printf "max by (address) (cairn_disk_info{node='%s'})" $labels.node | query }}
            {{- or .Labels.address $labels.node }} {{ else }}{{ $labels.node }} {{ end -}}
            has been offline for {{ $value | humanizeDuration }}.
          description: Start the node, or replace it if it will not come back.
          runbook: docs/runbooks/failed-machine.md

      - alert: CairnMetadataCopyMissing
        expr: cairn_metadata_copies < cairn_metadata_copies_wanted
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The server {{ $labels.instance }} has lost a copy of its metadata.
          description: "Remaining copies: {{ $value }}. `cairn admin cluster` names the directory. The copy returns by itself when the disk works."
          runbook: docs/runbooks/failed-disk.md

      # A node that returns within seconds never counts as offline. Its address can change with each start.
      - alert: CairnNodeRestarting
        expr: changes((max by (job, node) (cairn_node_start_time_seconds))[30m:15s]) >= 3
        labels: {severity: warning}
        annotations:
          summary: The node {{ $labels.node }} has restarted {{ $value }} times in 30 minutes.
          description: "`cairn admin cluster` shows its address. Look for the cause in its log, and for out-of-memory kills in the kernel log."
          runbook: docs/runbooks/troubleshoot.md

      - alert: CairnMetadataFull
        expr: max by (job) (cairn_metadata_full) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Uploads are rejected because no majority of the voters has free space for metadata.
          description: Free some space in the directories that `cairn admin cluster` names, or delete objects. Writes resume without a restart.
          runbook: docs/runbooks/full-disks.md

      # cairn_disk_free_bytes excludes the reserve (--keep-free).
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
          description: "{{ $value | humanizePercentage }} of the disk is still available for new objects. After that, uploads fail with status 507. Add disks or delete data."
          runbook: docs/runbooks/full-disks.md

      - alert: CairnDataLost
        expr: max by (job) (cairn_lost_bytes) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanize1024 }}B of data is lost, and waiting cannot bring it back."
          description: "`cairn admin lost` lists the affected objects. Upload them again, or delete them."
          runbook: docs/runbooks/degraded-data.md

      # Lost data has its own alert.
      - alert: CairnDataUnreadable
        expr: |
          (
            max by (job) (cairn_protection_bytes{spare="-1"}) - max by (job) (cairn_lost_bytes)
              or max by (job) (cairn_protection_bytes{spare="-1"})
          ) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanize1024 }}B of data is unreadable because too many shards are missing."
          description: Bring the offline disks back. `cairn admin repair` lists them.
          runbook: docs/runbooks/degraded-data.md

      # Healthy data without parity has the state `whole`, so it does not trigger this alert.
      - alert: CairnDataUnprotected
        expr: max by (job) (cairn_protection_bytes{spare="0",state="degraded"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanize1024 }}B of degraded data has no redundancy left."
          description: One more failure can lose this data, so do not stop any machine. `cairn admin repair` shows the progress of the repair.
          runbook: docs/runbooks/degraded-data.md

      - alert: CairnRepairStalled
        expr: |
          max by (job) (cairn_repair_left_bytes{kind="repair"}) > 0
            and on (job) max by (job) (cairn_repair_bytes_per_second) == 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: The repair has stalled with {{ $value | humanize1024 }}B remaining.
          description: "`cairn admin repair` shows what is blocking the repair."
          runbook: docs/runbooks/degraded-data.md

      - alert: CairnRecodingStalled
        expr: |
          max by (job) (cairn_repair_left_bytes{kind="recoding"}) > 0
            and on (job) max by (job) (cairn_repair_bytes_per_second) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Re-encoding has stalled, so some data still uses the old erasure-coding scheme.
          description: "`cairn admin repair` shows what is blocking the re-encoding."
          runbook: docs/runbooks/degraded-data.md

      # The excluded states are the normal stages of a repair, and planned maintenance.
      - alert: CairnRepairDoesNotBegin
        expr: max by (job, remedy) (cairn_disks_away{remedy!~"waiting|emptying|emptied|maintenance"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The shards of offline disks are not being rebuilt: {{ $labels.remedy }}."
          description: "`cairn admin repair` lists the disks and the reason."
          runbook: docs/runbooks/degraded-data.md

      - alert: CairnRepairMissesDeadline
        expr: max by (job) (cairn_repair_deadline_missed) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Repair and rebalancing will miss their deadline.
          description: "`cairn admin repair` shows the estimated completion time and the rate that the deadline requires."
          runbook: docs/runbooks/degraded-data.md

      - alert: CairnProtectionUnknown
        expr: max by (job) (cairn_repair_state_known) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The redundancy of the data has been unknown for an hour, so the alerts for degraded data cannot fire.
          description: After an upgrade, Cairn counts the chunks once all voters and gateways run the new release.
          runbook: docs/runbooks/degraded-data.md

      - alert: CairnLostDiskNotRebuilt
        expr: max by (job) (cairn_slots_lost) > 0
        labels: {severity: warning}
        annotations:
          summary: The shards of a lost disk have not all been rebuilt yet.
          description: "{{ $value }} slots remain. The store tolerates fewer failures until the rebuild has finished."
          runbook: docs/runbooks/degraded-data.md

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
            has data that has not been scrubbed for {{ $value | humanizeDuration }}.
          description: Run `cairn doctor` on the node to find inaccessible files. If there are none, the disk is too slow for the scrub period, so raise --scrub-period.
          runbook: docs/runbooks/degraded-data.md

      - alert: CairnRepairTakesLong
        expr: max by (job) (cairn_chunks_owed) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: Chunks have been waiting for repair for six hours.
          description: "{{ $value }} chunks are degraded. Repair needs enough online disks with free space."
          runbook: docs/runbooks/degraded-data.md

      - alert: CairnMetadataAuditFailed
        expr: max by (job) (cairn_mark_discrepancies) > 0
        labels: {severity: warning}
        annotations:
          summary: The daily metadata audit has found wrong reference counts.
          description: The audit changed nothing. Report this as a bug, with the error lines from the log of the metadata leader.
          runbook: docs/runbooks/damaged-metadata.md

      - alert: CairnRestoreUnreleased
        expr: max by (job) (cairn_restore_unreleased) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: The store was restored from a backup and has not been released.
          description: Jobs, lifecycle rules, replication and backups are waiting. If the original store is gone for good, run `cairn backup release`.
          runbook: docs/runbooks/restore.md

      - alert: CairnClockSuspended
        expr: max by (job) (cairn_clock_suspended) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Lifecycle rules and the expiry of retentions and leases are suspended because of a clock jump.
          description: Check the clocks of all machines. `cairn admin clock show` explains the cause and what to do.
          runbook: docs/runbooks/clock.md

      - alert: CairnClockRefusesWrites
        expr: max by (job) (cairn_clock_refuses_writes) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Writes are rejected because the clock may be wrong.
          description: Check the clocks of all machines. `cairn admin clock show` explains the cause and what to do.
          runbook: docs/runbooks/clock.md

      - alert: CairnSessionOld
        expr: max by (job, instance) (cairn_session_oldest_seconds) > 86400
        labels: {severity: warning}
        annotations:
          summary: A request on {{ $labels.instance }} has been running for more than a day.
          description: Garbage collection cannot free the space of deleted data until the request ends.
          runbook: docs/runbooks/full-disks.md

      - alert: CairnNotificationsLate
        expr: max by (job, target) (cairn_notification_lag_seconds) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Notifications to {{ $labels.target }} are delayed by {{ $value | humanizeDuration }}.
          description: The target is offline or too slow. Events are lost when they expire from the change log.
          runbook: docs/runbooks/troubleshoot.md

      - alert: CairnReplicationLate
        expr: max by (job) (cairn_replication_highest_lag_seconds) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Bucket replication lags by {{ $value | humanizeDuration }}.
          description: The destination is offline or too slow. `cairn admin replication` shows the rule and the problem.
          runbook: docs/runbooks/troubleshoot.md

      - alert: CairnReplicationFailures
        expr: max by (job) (cairn_replication_all_failures) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Bucket replication has failed for {{ $value }} versions.
          description: "`cairn admin replication` lists the buckets, and `cairn admin replication failures BUCKET` lists the versions and the reasons."
          runbook: docs/runbooks/troubleshoot.md

      # Only gateways with --sites or --site-listen export the multi-site metrics. The label `site` names the other site.
      - alert: CairnSiteLate
        expr: max by (job, site) (cairn_site_lag_seconds) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The site {{ $labels.site }} lags behind this site by {{ $value | humanizeDuration }}.
          description: That site is offline or full, or the link is too slow. `cairn site list` at that site shows the problem.
          runbook: docs/runbooks/lost-site.md

      - alert: CairnSiteFailing
        expr: max by (job, site) (cairn_site_failing) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: This site is not receiving changes from the site {{ $labels.site }}.
          description: "`cairn site list` shows the problem."
          runbook: docs/runbooks/lost-site.md

      - alert: CairnReceiptsFailing
        expr: max by (job) (cairn_receipt_logs_failing) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Receipt logs have stalled or lack a witness signature.
          description: "`cairn admin receipts list` shows the problem."
          runbook: docs/runbooks/troubleshoot.md

      - alert: CairnSitesDiffer
        expr: max by (job, site) (cairn_site_different_buckets) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Buckets differ between this site and {{ $labels.site }}.
          description: The automatic repair has not resolved the differences. `cairn site compare` lists them, and `--repair` fetches what is missing.
          runbook: docs/runbooks/troubleshoot.md

      - alert: CairnSiteDataUnreadable
        expr: max by (job, site) (cairn_site_unreadable_chunks) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The site {{ $labels.site }} cannot read some of its data.
          description: This site may have the only copy. `cairn site compare` lists the objects.
          runbook: docs/runbooks/degraded-data.md

      - alert: CairnSiteAccountsDiffer
        expr: max by (job, site) (cairn_site_accounts_differ) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Accounts differ between this site and {{ $labels.site }}.
          description: Compare the users, policies and access keys of both sites, and repeat the missing change.
          runbook: docs/runbooks/troubleshoot.md

      - alert: CairnSiteMergeRestricted
        expr: max by (job) (cairn_site_restrictions) > max by (job) (min_over_time(cairn_site_restrictions[1d]))
        labels: {severity: warning}
        annotations:
          summary: A merge of conflicting changes from two sites has restricted access.
          description: "`cairn site list` shows the affected buckets, policies, names and accounts."
          runbook: docs/runbooks/troubleshoot.md

      - alert: CairnSiteClockOffset
        expr: max by (job, site) (abs(cairn_site_clock_offset_milliseconds)) / 1000 > 30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clocks of this site and {{ $labels.site }} differ by {{ $value | humanizeDuration }}.
          description: Changes from a site that is more than 60 seconds ahead are held back. Check NTP at both sites.
          runbook: docs/runbooks/clock.md

      - alert: CairnSiteCatchingUp
        expr: max by (job) (cairn_site_catching_up) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: This site has rejected writes for an hour because it is joining or was restored.
          description: The site is waiting for changes from the other sites. `cairn site list` shows whether they are arriving.
          runbook: docs/runbooks/lost-site.md

      - alert: CairnSiteCutOff
        expr: max by (job) (cairn_site_cut_off) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: This store replicates nothing to or from its sites.
          description: It runs without the options for sites, was removed, or was restored from an old backup. `cairn site list` names the remedy.
          runbook: docs/runbooks/lost-site.md

      - alert: CairnSiteVersionsOwed
        expr: max by (job, site) (cairn_site_owed_versions) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Buckets are incomplete because the site {{ $labels.site }} cannot read some versions.
          description: "`cairn site list` names the versions. Upload them again or delete them at that site."
          runbook: docs/runbooks/lost-site.md

      - alert: CairnSiteConflictsUndecided
        expr: max by (job) (cairn_site_undecided_conflicts) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} conflicts between sites are unresolved."
          description: List them with `cairn site conflicts BUCKET`, or in the bucket settings in the console.
          runbook: docs/runbooks/troubleshoot.md

      - alert: CairnSiteBucketsShadowed
        expr: max by (job) (cairn_site_shadowed_buckets) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} buckets from other sites are hidden at this site by name collisions."
          description: "`cairn site list` shows the names that collide. Delete one bucket of each name."
          runbook: docs/runbooks/troubleshoot.md

      # A store without a backup target has no series. A target without a schedule may get a weekly backup from cron.
      - alert: CairnBackupTooOld
        expr: |
          max by (job, target) (cairn_backup_age_seconds) > 2 * max by (job, target) (cairn_backup_interval_seconds) + 3600
            or (max by (job, target) (cairn_backup_age_seconds) > 8 * 86400 unless on (job, target) cairn_backup_interval_seconds)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: There has been no good backup to {{ $labels.target }} for {{ $value | humanizeDuration }}.
          description: "`cairn backup schedule` shows the last failure and the running job."
          runbook: docs/runbooks/failed-backup.md

      # The first retry of a scheduled backup begins after five minutes.
      - alert: CairnBackupFailed
        expr: max by (job, target) (cairn_backup_failed) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The last backup to {{ $labels.target }} has failed, is incomplete or cannot be read.
          description: "`cairn backup schedule` shows the reason."
          runbook: docs/runbooks/failed-backup.md

      # An old backup can stay damaged until it expires, so the alert ends after a day.
      - alert: CairnBackupDamaged
        expr: max by (job, target) (cairn_backup_damaged > min_over_time(cairn_backup_damaged[1d]))
        labels: {severity: warning}
        annotations:
          summary: Backups in {{ $labels.target }} are damaged.
          description: "`cairn backup list` shows them. Check the storage of the target."
          runbook: docs/runbooks/failed-backup.md

      - alert: CairnBackupMaintenanceFailed
        expr: max by (job, target) (cairn_backup_maintenance_failed) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Pruning or verifying the backups in {{ $labels.target }} has failed.
          description: "`cairn backup schedule` shows the reason."
          runbook: docs/runbooks/failed-backup.md

      - alert: CairnJobFailures
        expr: sum by (job, kind) (increase(cairn_job_failures_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: Jobs of the kind {{ $labels.kind }} have failed for some objects.
          description: "`cairn admin job list` shows the jobs, and `cairn admin job show NAME --failures` lists the objects."
          runbook: docs/runbooks/troubleshoot.md

      - alert: CairnCertificateExpires
        expr: cairn_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The TLS certificate of {{ $labels.instance }} has expired or expires within 14 days.
          description: Renew the certificate. If you already have, the log says why the new files were rejected.
          runbook: docs/runbooks/troubleshoot.md

      - alert: CairnAuditLogIncomplete
        expr: increase(cairn_audit_lines_dropped_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has dropped lines from its audit log."
          description: The audit log file is not writable, or its disk is full or too slow.
          runbook: docs/runbooks/troubleshoot.md

//! Every metric that Cairn exports, with its type, labels and help text.
//!
//! `docs/reference/metrics.md` is generated from this list, so the texts are written for operators.

use crate::{Counter, Gauge, Histogram, Metric};

/// Metrics about one subject.
#[derive(Debug)]
pub struct Section {
    /// The heading in the reference.
    pub title: &'static str,
    /// What applies to all metrics of the section.
    pub introduction: &'static str,
    /// The metrics.
    pub metrics: &'static [Description],
}

/// What the reference says about a metric.
#[derive(Debug)]
pub struct Description {
    /// The exported name.
    pub name: &'static str,
    /// `Counter`, `Gauge` or `Histogram`.
    pub kind: &'static str,
    /// The names of the labels.
    pub labels: &'static [&'static str],
    /// The help text.
    pub help: &'static str,
}

pub(crate) fn contains(name: &str) -> bool {
    let mut metrics = SECTIONS.iter().flat_map(|section| section.metrics);
    metrics.any(|metric| metric.name == name)
}

/// Defines a constant for each metric, and lists all of them in [`SECTIONS`].
macro_rules! catalog {
    ($($title:literal: $introduction:literal {
        $($constant:ident: $kind:ident $name:literal [$($label:literal),*] $help:literal;)*
    })*) => {
        $($(
            #[doc = $help]
            pub const $constant: Metric<$kind, { <[&str]>::len(&[$($label),*]) }> =
                Metric::new($name, $help, [$($label),*]);
        )*)*

        /// All metrics, in the order of the reference.
        pub const SECTIONS: &[Section] = &[$(Section {
            title: $title,
            introduction: $introduction,
            metrics: &[$(Description {
                name: $name,
                kind: stringify!($kind),
                labels: &[$($label),*],
                help: $help,
            }),*],
        }),*];
    };
}

catalog! {
    "Requests":
    "Each gateway reports its own traffic." {
        REQUESTS_TOTAL: Counter "cairn_requests_total" ["operation", "status"]
            "Requests served, by operation and HTTP status.";
        REQUEST_SECONDS: Histogram "cairn_request_seconds" ["operation"]
            "Latency from receiving the request headers to sending the response headers.";
        RECEIVED_BYTES_TOTAL: Counter "cairn_received_bytes_total" []
            "Object bytes received from clients.";
        SENT_BYTES_TOTAL: Counter "cairn_sent_bytes_total" []
            "Object bytes sent to clients, counted when a response starts.";
        OPERATION_RECEIVED_BYTES_TOTAL: Counter "cairn_operation_received_bytes_total" ["operation"]
            "`cairn_received_bytes_total` by operation.";
        OPERATION_SENT_BYTES_TOTAL: Counter "cairn_operation_sent_bytes_total" ["operation"]
            "`cairn_sent_bytes_total` by operation.";
        BUCKET_REQUESTS_TOTAL: Counter "cairn_bucket_requests_total" ["bucket"]
            "Requests for an existing bucket. Chunk requests that name no bucket count as `_none`, and buckets after the \
            first 1,000 as `_other`.";
        BUCKET_RECEIVED_BYTES_TOTAL: Counter "cairn_bucket_received_bytes_total" ["bucket"]
            "`cairn_received_bytes_total` by bucket. A patch counts with the length of the chunk that it builds.";
        BUCKET_SENT_BYTES_TOTAL: Counter "cairn_bucket_sent_bytes_total" ["bucket"]
            "`cairn_sent_bytes_total` by bucket.";
        ACCOUNT_REQUESTS_TOTAL: Counter "cairn_account_requests_total" ["account"]
            "Requests for the buckets and chunks that an account owns. Accounts after the first 1,000 count as `_other`.";
        ACCOUNT_RECEIVED_BYTES_TOTAL: Counter "cairn_account_received_bytes_total" ["account"]
            "`cairn_received_bytes_total` by owning account.";
        ACCOUNT_SENT_BYTES_TOTAL: Counter "cairn_account_sent_bytes_total" ["account"]
            "`cairn_sent_bytes_total` by owning account.";
        SHARD_BYTES_TOTAL: Counter "cairn_shard_bytes_total" ["transport", "direction"]
            "Shard bytes that this process has `sent` to other nodes or `received` from them in its own calls. `transport` \
            is `tcp`, or `quic`, which costs more CPU time. Exported only in a cluster.";
        HASH_PASSES_TOTAL: Counter "cairn_hash_passes_total" ["digest"]
            "Batches that the hash threads have computed. `digest` is `md5` or `sha256`.";
        HASH_LANES_TOTAL: Counter "cairn_hash_lanes_total" ["digest"]
            "Digests in those batches. A batch has up to 16, and full batches cost the least CPU time per byte.";
        CONNECTIONS: Gauge "cairn_connections" []
            "Open client connections.";
        TLS_CERTIFICATE_EXPIRY_TIMESTAMP_SECONDS: Gauge "cairn_tls_certificate_expiry_timestamp_seconds" []
            "Expiry of the S3 port's TLS certificate, in Unix time. Exported only with HTTPS.";
        ACCESS_LOG_LINES_DROPPED_TOTAL: Counter "cairn_access_log_lines_dropped_total" []
            "Bucket access log lines that could not be written.";
        AUDIT_LINES_DROPPED_TOTAL: Counter "cairn_audit_lines_dropped_total" []
            "Audit log lines that could not be written.";
    }

    "Processes":
    "Every gateway reports its own process, and all processes of the cluster. An offline node has no series." {
        PROCESS_START_TIME_SECONDS: Gauge "process_start_time_seconds" []
            "Start of the scraped process, in Unix time.";
        PROCESS_CPU_SECONDS_TOTAL: Counter "process_cpu_seconds_total" []
            "User and system CPU time of the scraped process.";
        PROCESS_RESIDENT_MEMORY_BYTES: Gauge "process_resident_memory_bytes" []
            "Resident memory of the scraped process.";
        PROCESS_OPEN_FDS: Gauge "process_open_fds" []
            "Open file descriptors of the scraped process.";
        PROCESS_MAX_FDS: Gauge "process_max_fds" []
            "Limit of open file descriptors of the scraped process.";
        NODE_START_TIME_SECONDS: Gauge "cairn_node_start_time_seconds" ["node", "address"]
            "Start of the node's process, in Unix time.";
        NODE_CPU_SECONDS_TOTAL: Counter "cairn_node_cpu_seconds_total" ["node", "address"]
            "User and system CPU time of the node's process.";
        NODE_RESIDENT_MEMORY_BYTES: Gauge "cairn_node_resident_memory_bytes" ["node", "address"]
            "Resident memory of the node's process.";
        NODE_OPEN_FDS: Gauge "cairn_node_open_fds" ["node", "address"]
            "Open file descriptors of the node's process.";
        NODE_MAX_FDS: Gauge "cairn_node_max_fds" ["node", "address"]
            "Limit of open file descriptors of the node's process.";
    }

    "Nodes and disks":
    "Every gateway reports the whole cluster, refreshed every 15 seconds. While the metadata is unavailable, these \
    metrics keep their last values." {
        NODE_SILENT_SECONDS: Gauge "cairn_node_silent_seconds" ["node"]
            "Time since the metadata service last heard from the node.";
        FAULT: Gauge "cairn_fault" ["node", "address", "kind", "part"]
            "1 while a process reports a faulty part, and absent otherwise. `kind` is `shard-disk`, `metadata-disk`, `metadata-erasure`, `link`, `slow-peer`, \
            `clock`, `resource`, `variable`, `ldap`, `openid`, `import` or `credentials`, and `part` is the directory, the peer or the resource. While the \
            metadata is unavailable, a gateway shows only the faults of its own process.";
        NODE_CLOCK_OFFSET_MILLISECONDS: Gauge "cairn_node_clock_offset_milliseconds" ["node", "address"]
            "How far the node's system clock is ahead of the voters' time. Negative if it is behind.";
        DISK_INFO: Gauge "cairn_disk_info" ["node", "disk", "directory", "address"]
            "Always 1. The labels give the disk's directory and the address of its node.";
        DISK_READY: Gauge "cairn_disk_ready" ["node", "disk"]
            "1 if the disk is in service, 0 if it has failed or its node is offline.";
        DISK_STALE: Gauge "cairn_disk_stale" ["node", "disk"]
            "1 if the disk has gone back in time and is being rechecked. Its shards do not count as protection meanwhile.";
        DISK_FREE_BYTES: Gauge "cairn_disk_free_bytes" ["node", "disk"]
            "Free space available to clients, excluding the `--keep-free` reserve.";
        DISK_TOTAL_BYTES: Gauge "cairn_disk_total_bytes" ["node", "disk"]
            "Size of the disk's file system.";
        DISK_SCRUB_AGE_SECONDS: Gauge "cairn_disk_scrub_age_seconds" ["node", "disk"]
            "Age of the oldest unscrubbed data. Every record was verified or written within this time.";
        DISK_SCRUB_PERIOD_SECONDS: Gauge "cairn_disk_scrub_period_seconds" ["node", "disk"]
            "Configured scrub period, which the scrub age should stay below.";
        DISK_SCRUB_LEFT_BYTES: Gauge "cairn_disk_scrub_left_bytes" ["node", "disk"]
            "Bytes left to read in the current scrub pass, or 0 between passes.";
        DISK_SCRUB_DAMAGED_RECORDS: Gauge "cairn_disk_scrub_damaged_records" ["node", "disk"]
            "Corrupt records (bit rot) found so far by the latest scrub pass. They are reported for repair.";
        DISK_SCRUB_INACCESSIBLE_RECORDS: Gauge "cairn_disk_scrub_inaccessible_records" ["node", "disk"]
            "Records that the latest scrub pass could not read, and that remain unchecked.";
    }

    "Redundancy and repair":
    "Every gateway reports the whole cluster. An unknown value has no series, for example while the metadata is \
    unavailable." {
        REPAIR_STATE_KNOWN: Gauge "cairn_repair_state_known" []
            "1 if the redundancy of the data and the repair backlog are known.";
        PROTECTION_BYTES: Gauge "cairn_protection_bytes" ["spare", "state"]
            "Data by the number of further failure domains that it can lose (`spare`); -1 means unreadable. `state` is \
            `whole` (healthy) or `degraded`.";
        TOLERATED_FAILURES: Gauge "cairn_tolerated_failures" ["kind"]
            "Further failures of disks, machines or zones after which all objects can be read (`reads`), uploads work too \
            (`uploads`), or no data is lost (`data`). The first line of `cairn status` has the same numbers.";
        LOST_BYTES: Gauge "cairn_lost_bytes" []
            "Data that has too few shards left, even if all offline disks come back. It is part of the unreadable data.";
        REPAIR_LEFT_BYTES: Gauge "cairn_repair_left_bytes" ["kind"]
            "Backlog of shards being rebuilt (`repair`), waiting for an offline disk (`waiting`), being rebalanced \
            (`balance`) or being re-encoded (`recoding`).";
        REPAIR_LEFT_SECONDS: Gauge "cairn_repair_left_seconds" ["kind"]
            "Estimated time until the `repair`, or `all` data movement, is complete. 0 if there is no work.";
        REPAIR_BYTES_PER_SECOND: Gauge "cairn_repair_bytes_per_second" []
            "Recent throughput of repair and rebalancing.";
        REPAIR_DEADLINE_MISSED: Gauge "cairn_repair_deadline_missed" []
            "1 if the work will not finish by the configured deadline.";
        DISKS_AWAY: Gauge "cairn_disks_away" ["remedy"]
            "Disks that are offline, failed or declared lost, by the repair status that `cairn admin repair` explains.";
        SLOTS_PENDING: Gauge "cairn_slots_pending" ["state"]
            "Partition slots that are `planned` to move, `moving`, or `releasing` the space on their old disk.";
        CHUNKS_OWED: Gauge "cairn_chunks_owed" []
            "Chunks with missing or suspect shards that are waiting for repair. Capped at 10000.";
        SLOTS_LOST: Gauge "cairn_slots_lost" []
            "Partition slots on lost disks that are not fully rebuilt yet. Their chunks are not counted as owed.";
    }

    "Capacity":
    "Every gateway reports the whole cluster. An unknown value has no series." {
        CAPACITY_BYTES: Gauge "cairn_capacity_bytes" []
            "Total object data that fits with the erasure-coding scheme of STANDARD, including the data already stored.";
        CAPACITY_FREE_BYTES: Gauge "cairn_capacity_free_bytes" []
            "Object data that can be added before the first disk is full.";
        CAPACITY_UNUSABLE_BYTES: Gauge "cairn_capacity_unusable_bytes" ["reason"]
            "Raw disk space that holds neither data nor parity. `reason` is `reserved` (free-space reserve, metadata \
            and other files), `large_domain` (one failure domain is too large to fill), `balancing` (usable after \
            rebalancing), `uneven` (imperfect balance), `leaving` (draining or lost disks), `away` (failed or offline \
            disks) or `too_few_domains` (too few failure domains are online).";
        METADATA_FULL: Gauge "cairn_metadata_full" []
            "1 if new objects are rejected because a metadata disk is out of space.";
    }

    "Backups":
    "These metrics describe complete backups. The label `target` is the directory or URL that receives them." {
        BACKUP_AGE_SECONDS: Gauge "cairn_backup_age_seconds" ["target"]
            "Age of the newest backup without gaps or known damage. Until there is such a backup, the time since the target was first used.";
        BACKUP_INTERVAL_SECONDS: Gauge "cairn_backup_interval_seconds" ["target"]
            "Time between scheduled backups. It is missing for a target without a schedule.";
        BACKUP_FAILED: Gauge "cairn_backup_failed" ["target"]
            "1 if the last backup failed, has gaps or is damaged, or if the target is unusable.";
        BACKUP_DAMAGED: Gauge "cairn_backup_damaged" ["target"]
            "Number of backups with known damage.";
        BACKUP_MAINTENANCE_FAILED: Gauge "cairn_backup_maintenance_failed" ["target"]
            "1 if the last prune or scheduled verification failed.";
        BACKUP_HOLD_SECONDS: Gauge "cairn_backup_hold_seconds" []
            "Time for which a running backup has delayed the deletion of chunks. 0 if no backup is running.";
        RESTORE_UNRELEASED: Gauge "cairn_restore_unreleased" []
            "1 if the store was restored from a complete backup, and its background work waits for `cairn backup release`.";
    }

    "Buckets and accounts":
    "These metrics cover the 100 largest buckets and accounts, refreshed every minute." {
        BUCKET_BYTES: Gauge "cairn_bucket_bytes" ["bucket"]
            "Total size of all versions in the bucket.";
        BUCKET_OBJECTS: Gauge "cairn_bucket_objects" ["bucket"]
            "Objects in the bucket.";
        BUCKET_VERSIONS: Gauge "cairn_bucket_versions" ["bucket"]
            "Versions in the bucket, excluding delete markers.";
        BUCKET_QUOTA_BYTES: Gauge "cairn_bucket_quota_bytes" ["bucket"]
            "Size quota of the bucket, if one is set.";
        BUCKET_OPEN_UPLOAD_BYTES: Gauge "cairn_bucket_open_upload_bytes" ["bucket"]
            "Size of the parts of the bucket's open multipart uploads. The quota limits it separately from the objects.";
        ACCOUNT_BYTES: Gauge "cairn_account_bytes" ["account"]
            "Total size of all versions in the account's buckets.";
        ACCOUNT_OBJECTS: Gauge "cairn_account_objects" ["account"]
            "Objects in the account's buckets.";
        ACCOUNT_VERSIONS: Gauge "cairn_account_versions" ["account"]
            "Versions in the account's buckets, excluding delete markers.";
        ACCOUNT_QUOTA_BYTES: Gauge "cairn_account_quota_bytes" ["account"]
            "Size quota of the account, if one is set.";
        ACCOUNT_LEASED_BYTES: Gauge "cairn_account_leased_bytes" ["account"]
            "Size of the account's uploaded chunks that are not part of any object.";
        ACCOUNT_OPEN_UPLOAD_BYTES: Gauge "cairn_account_open_upload_bytes" ["account"]
            "Size of the parts of the account's open multipart uploads. The quota limits it separately from the objects.";
    }

    "Metadata":
    "These metrics come from one metadata replica, usually the Raft leader." {
        RAFT_HAS_LEADER: Gauge "cairn_raft_has_leader" []
            "1 if the metadata service responds and has a leader that can commit. 0 if quorum is lost, the disks of a \
            majority are stalled, or this gateway cannot reach the metadata.";
        RAFT_VOTERS: Gauge "cairn_raft_voters" []
            "Voting members of the metadata group.";
        RAFT_LEARNERS: Gauge "cairn_raft_learners" []
            "Non-voting members of the metadata group.";
        RAFT_TERM: Gauge "cairn_raft_term" []
            "Current Raft term, which increases with every election.";
        RAFT_LAST_INDEX: Gauge "cairn_raft_last_index" []
            "Index of the last entry in the Raft log.";
        RAFT_APPLIED_INDEX: Gauge "cairn_raft_applied_index" []
            "Index of the last applied entry.";
        RAFT_SNAPSHOT_INDEX: Gauge "cairn_raft_snapshot_index" []
            "Index of the last entry in the newest Raft snapshot.";
        RAFT_PURGED_INDEX: Gauge "cairn_raft_purged_index" []
            "Index of the last entry removed from the Raft log.";
        JOURNAL_SEGMENTS: Gauge "cairn_journal_segments" []
            "Segment files in the journal.";
        JOURNAL_GROUPS: Gauge "cairn_journal_groups" []
            "Group commits since the replica started, each with one flush.";
        METADATA_COPIES: Gauge "cairn_metadata_copies" []
            "Directories of this server that hold a complete copy of the metadata, at most three. Exported only by \
            `cairn server`.";
        METADATA_COPIES_WANTED: Gauge "cairn_metadata_copies_wanted" []
            "Copies of the metadata that this server should have: one for each of its directories, at most three, \
            or as `--metadata-dir` and `--metadata-copies` say. Exported only by `cairn server`.";
        CHANGES: Gauge "cairn_changes" []
            "Entries in the change log.";
        CHANGE_OLDEST_TIMESTAMP_SECONDS: Gauge "cairn_change_oldest_timestamp_seconds" []
            "Time of the oldest entry in the change log, in Unix time.";
        CLOCK_SUSPENDED: Gauge "cairn_clock_suspended" []
            "1 if lifecycle rules and the expiry of retentions and leases are suspended because of a clock problem.";
        CLOCK_REFUSES_WRITES: Gauge "cairn_clock_refuses_writes" []
            "1 if writes are rejected because they could get a wrong timestamp.";
        CLOCK_STORE_AHEAD_SECONDS: Gauge "cairn_clock_store_ahead_seconds" []
            "How far the store's time is ahead of the system clock.";
    }

    "Consistency checks":
    "The metadata audit runs one hour after a voter starts, and then daily." {
        MARK_DISCREPANCIES: Gauge "cairn_mark_discrepancies" []
            "Discrepancies found by the last metadata audit. The leader's log lists them.";
        MARK_ROWS: Gauge "cairn_mark_rows" []
            "Rows read by the last metadata audit.";
        MARK_TIMESTAMP_SECONDS: Gauge "cairn_mark_timestamp_seconds" []
            "End of the last metadata audit, in Unix time.";
        CHECK_RUNNING: Gauge "cairn_check_running" ["check"]
            "1 while the check is running. `check` is `crash`, `restore`, `recoded`, `orphans` or `audit`.";
        CHECK_DONE: Gauge "cairn_check_done" ["check"]
            "Chunks processed by the running check, or rows for the audit.";
        CHECK_EXPECTED: Gauge "cairn_check_expected" ["check"]
            "Total that the running check has to process, or 0 if unknown.";
    }

    "Garbage collection":
    "A session is a period of work on one gateway. A slow upload or download keeps its session open, which delays \
    garbage collection." {
        SESSIONS_OPEN: Gauge "cairn_sessions_open" []
            "Open sessions on this gateway.";
        SESSION_BYTES: Gauge "cairn_session_bytes" []
            "Bytes being read or already written by requests in open sessions.";
        SESSION_OLDEST_SECONDS: Gauge "cairn_session_oldest_seconds" []
            "Age of the oldest open session. Chunks deleted since it started are kept until it ends.";
        SESSION_OLDEST_BYTES: Gauge "cairn_session_oldest_bytes" []
            "Bytes being read or already written by requests in the oldest open session.";
        CLUSTER_SESSIONS_OPEN: Gauge "cairn_cluster_sessions_open" []
            "Open sessions on all gateways.";
        CHUNKS_CONDEMNED: Gauge "cairn_chunks_condemned" []
            "Chunks marked for garbage collection that are waiting for sessions to end. Capped at 10000.";
        CHUNKS_DELETING: Gauge "cairn_chunks_deleting" []
            "Chunks with a committed deletion that has not finished on all disks.";
        MANIFESTS_RELEASING: Gauge "cairn_manifests_releasing" []
            "Manifests of large objects that are being released.";
        UPLOADS_ABORTING: Gauge "cairn_uploads_aborting" []
            "Aborted multipart uploads that still hold parts.";
    }

    "Jobs":
    "Each gateway reports the work that it has done." {
        JOBS_ACTIVE: Gauge "cairn_jobs_active" ["kind"]
            "Jobs running on this gateway.";
        JOB_OBJECTS_TOTAL: Counter "cairn_job_objects_total" ["kind"]
            "Objects processed by jobs on this gateway.";
        JOB_BYTES_TOTAL: Counter "cairn_job_bytes_total" ["kind"]
            "Size of the objects processed by jobs on this gateway.";
        JOB_FAILURES_TOTAL: Counter "cairn_job_failures_total" ["kind"]
            "Objects that jobs on this gateway failed to process.";
    }

    "Event notifications":
    "Each gateway reports its own deliveries." {
        NOTIFICATIONS_DELIVERED_TOTAL: Counter "cairn_notifications_delivered_total" ["target"]
            "Notifications accepted by the target.";
        NOTIFICATIONS_FAILED_TOTAL: Counter "cairn_notifications_failed_total" ["target"]
            "Failed delivery attempts. The log gives the reason.";
        NOTIFICATION_GAPS_TOTAL: Counter "cairn_notification_gaps_total" ["target"]
            "Times that events were lost because the change log no longer had them.";
        NOTIFICATION_LAG_SECONDS: Gauge "cairn_notification_lag_seconds" ["target"]
            "Age of the oldest notification that this gateway has yet to deliver.";
    }

    "Bucket replication":
    "Every gateway reports the whole cluster, refreshed every 5 seconds. At most 1,000 rules have series of their own." {
        REPLICATION_HIGHEST_LAG_SECONDS: Gauge "cairn_replication_highest_lag_seconds" []
            "Highest lag of any replication rule, or 0.";
        REPLICATION_ALL_FAILURES: Gauge "cairn_replication_all_failures" []
            "Versions that failed to replicate, across all rules.";
        REPLICATION_PENDING_CHANGES: Gauge "cairn_replication_pending_changes" ["bucket", "rule"]
            "Changes waiting to be replicated. Absent while unknown.";
        REPLICATION_PENDING_BYTES: Gauge "cairn_replication_pending_bytes" ["bucket", "rule"]
            "Bytes waiting to be replicated. Absent while unknown.";
        REPLICATION_LAG_SECONDS: Gauge "cairn_replication_lag_seconds" ["bucket", "rule"]
            "Age of the oldest change waiting to be replicated, or 0.";
        REPLICATION_FAILURES: Gauge "cairn_replication_failures" ["bucket", "rule"]
            "Versions that failed to replicate.";
        REPLICATION_COPIED_VERSIONS_TOTAL: Counter "cairn_replication_copied_versions_total" ["bucket", "rule"]
            "Versions and delete markers replicated.";
        REPLICATION_COPIED_BYTES_TOTAL: Counter "cairn_replication_copied_bytes_total" ["bucket", "rule"]
            "Bytes replicated.";
        REPLICATION_SKIPPED_VERSIONS_TOTAL: Counter "cairn_replication_skipped_versions_total" ["bucket", "rule"]
            "Versions and delete markers that match the rule but were skipped.";
    }

    "Multi-site replication":
    "Gateways with `--sites` or `--site-listen` report their whole site, refreshed every 10 seconds. The label `site` \
    names the peer site. The backlog and lag are absent while the peer runs a full comparison." {
        SITE_PENDING_CHANGES: Gauge "cairn_site_pending_changes" ["site"]
            "Changes from this site that the peer has not received.";
        SITE_PENDING_BYTES: Gauge "cairn_site_pending_bytes" ["site"]
            "Bytes from this site that the peer has not received.";
        SITE_LAG_SECONDS: Gauge "cairn_site_lag_seconds" ["site"]
            "Age of the oldest change that the peer has not received, or 0.";
        SITE_FAILING: Gauge "cairn_site_failing" ["site"]
            "1 while changes from the peer are not arriving.";
        SITE_WAITING_BYTES: Gauge "cairn_site_waiting_bytes" ["site"]
            "Size of the versions being transferred from the peer.";
        SITE_RECEIVED_BYTES_TOTAL: Counter "cairn_site_received_bytes_total" ["site"]
            "Bytes of changes and object data received from the peer.";
        SITE_DIFFERENT_BUCKETS: Gauge "cairn_site_different_buckets" ["site"]
            "Buckets that differ from the peer's, ignoring changes in transit.";
        SITE_UNREADABLE_CHUNKS: Gauge "cairn_site_unreadable_chunks" ["site"]
            "Chunks that the peer could not read at the last contact.";
        SITE_HEALED_CHUNKS_TOTAL: Counter "cairn_site_healed_chunks_total" ["site"]
            "Unreadable chunks of this site that were replaced with the peer's copy.";
        SITE_ACCOUNTS_DIFFER: Gauge "cairn_site_accounts_differ" ["site"]
            "1 if accounts, users, policies or access keys differ from the peer's.";
        SITE_CLOCK_OFFSET_MILLISECONDS: Gauge "cairn_site_clock_offset_milliseconds" ["site"]
            "How far the peer's clock was ahead at the last contact. Negative if it was behind.";
        SITE_CATCHING_UP: Gauge "cairn_site_catching_up" []
            "1 while this site rejects writes because it is joining or was restored.";
        SITE_RETURNING: Gauge "cairn_site_returning" []
            "1 while this gateway is not ready because its site is catching up after an outage.";
        SITE_CUT_OFF: Gauge "cairn_site_cut_off" []
            "1 while this store's own state or options keep it from replicating with its sites.";
        SITE_OWED_VERSIONS: Gauge "cairn_site_owed_versions" ["site"]
            "Versions that the peer cannot read, and the deletions and overwrites that wait for them. Counts up to 1,000.";
        SITE_INCOMPLETE_SECONDS: Gauge "cairn_site_incomplete_seconds" ["site"]
            "Time since the moment up to which all buckets have all changes from the peer. A few seconds is normal.";
        SITE_HELD_BYTES: Gauge "cairn_site_held_bytes" ["site"]
            "Size of the deleted and overwritten versions that this site keeps until the peer has fetched them.";
        SITE_UNDECIDED_CONFLICTS: Gauge "cairn_site_undecided_conflicts" []
            "Unresolved conflicts in buckets with the conflict policy `manual`.";
        SITE_RESTRICTIONS: Gauge "cairn_site_restrictions" []
            "Buckets, policies, names and accounts that a merge restricted in the last week. Capped at 100.";
        SITE_SHADOWED_BUCKETS: Gauge "cairn_site_shadowed_buckets" []
            "Buckets of other sites that are hidden here by a name collision.";
        SITE_LIFECYCLE_DELAY_SECONDS: Gauge "cairn_site_lifecycle_delay_seconds" []
            "How long lifecycle rules have been waiting for changes from other sites. A few seconds is normal.";
        SITE_TOMBSTONES: Gauge "cairn_site_tombstones" []
            "Tombstones that this site keeps for its peers.";
    }

    "Receipts":
    "Only the gateway that runs the job `receipts` reports nonzero values." {
        RECEIPT_ENTRIES_TOTAL: Counter "cairn_receipt_entries_total" []
            "Entries that this gateway has appended to transparency logs.";
        RECEIPT_LOGS_FAILING: Gauge "cairn_receipt_logs_failing" []
            "Transparency logs that are stalled, waiting after a restore, or missing a witness signature.";
    }
}

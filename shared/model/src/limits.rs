//! The limits that several crates share, with compile-time checks of the relations between them.

/// One KiB.
pub const KIB: u64 = 1 << 10;
/// One MiB.
pub const MIB: u64 = 1 << 20;
/// One GiB.
pub const GIB: u64 = 1 << 30;

/// Maximum length of a chunk.
pub const CHUNK_LEN_MAX: u64 = 64 * MIB;
/// The length of the chunks into which objects are split.
pub const CHUNK_LEN_DEFAULT: u64 = 16 * MIB;
/// Chunks below this length are stored as m + 1 copies.
pub const SMALL_CHUNK_LEN: u64 = 64 * KIB;
/// Objects up to this length are stored in their metadata row.
pub const INLINE_LEN_MAX: u64 = 4 * KIB;
/// Length of a full cell in bytes.
pub const CELL_LEN: u32 = 64 << 10;
/// Maximum cell length that this version reads.
pub const CELL_LEN_MAX: u32 = 1 << 20;
/// The plain bytes in each frame of a compressed chunk but the last. It is a part of the stored format.
pub const COMPRESSION_FRAME_LEN: u64 = 256 * KIB;
/// Maximum number of shards of a chunk. GF(2^8) would allow 255.
pub const SHARDS_MAX: u32 = 32;
/// Maximum number of chunk bytes in one raw frame between gateway and storage node.
pub const DATA_FRAME_LEN: u64 = 256 * KIB;

/// Maximum payload of one frame.
pub const WIRE_PAYLOAD_MAX: u64 = MIB;
/// Maximum length of the answer to a call between processes, over all of its frames.
pub const RPC_ANSWER_LEN_MAX: usize = 16 << 20;
/// Calls in progress in a process with up to 4 GiB of memory, from all peers together. Further calls are refused.
pub const RPC_CALLS_MAX: usize = 8_192;
/// Calls in progress on one connection to such a process. Further calls wait at the caller.
pub const RPC_CALLS_PER_CONNECTION_MAX: u32 = 4_096;
/// QUIC connections that a process accepts from its peers.
pub const RPC_CONNECTIONS_MAX: usize = 1_024;
/// Tunnels that a process relays for other members or accepts from a relay. Each has about 512 KiB of buffers.
pub const RPC_TUNNELS_MAX: usize = 512;
/// Total length of the requests in progress in a process. Senders of further requests wait.
pub const RPC_REQUEST_BYTES_MAX: u64 = 256 * MIB;
/// Total number of bytes that all uploads of a process to one storage node send before the node
/// confirms them, as long as each has at least [`RPC_UPLOAD_WINDOW_MIN`]. Unconfirmed data occupies
/// memory in one of the two processes, and delays the data behind it.
pub const RPC_UPLOADS_AHEAD: u64 = 16 * MIB;
/// Maximum number of unconfirmed bytes that one upload sends to a storage node.
pub const RPC_UPLOAD_WINDOW: u64 = 4 * MIB;
/// An upload may send at least this many unconfirmed bytes, however many others run at the same
/// time.
pub const RPC_UPLOAD_WINDOW_MIN: u64 = 256 * KIB;
/// The maximum number of bytes of a shard between two progress reports of the storage node.
pub const RPC_UPLOAD_STEP: u64 = MIB;
/// Deletes per call. Longer lists are split into several calls.
pub const RPC_DELETES_MAX: usize = 4_096;
/// Shards per page of an inventory.
pub const RPC_INVENTORY_MAX: usize = 8_192;
/// Shards per call that lists, finds or releases the shards of moved slots.
pub const RPC_STRAYS_MAX: usize = 512;
/// Orders per batch of rebuilds.
pub const REBUILD_BATCH_MAX: usize = 24;
/// Disks from which a rebuild may read. A shard may be on its current disk, on the one it moves to,
/// or on another.
pub const REBUILD_SOURCES_MAX: usize = 4 * SHARDS_MAX as usize;
/// Sessions per keep-alive call. Longer lists are split into several calls.
pub const RPC_SESSIONS_MAX: usize = 65_536;

/// Spans of traces that wait in a process until they are sent. Further spans are dropped.
pub const TRACE_SPANS_MAX: usize = 16_384;

/// Maximum length of a Raft entry. It is checked before the entry is proposed.
pub const ENTRY_LEN_MAX: u64 = 256 * KIB;
/// Chunk counters that one entry may change.
pub const ENTRY_CHUNK_COUNTERS_MAX: usize = 1_024;
/// Extents of a manifest that is stored in the row of its object.
pub const ROW_EXTENTS_MAX: usize = 16;
/// Processes in a cluster.
pub const NODES_MAX: usize = 1_024;
/// Disks in a cluster. Every read of the cluster's state includes all of them.
pub const DISKS_MAX: usize = 2_048;
/// Voters in a metadata group. Further replicas are learners.
pub const VOTERS_MAX: usize = 7;
/// Data directories that hold the metadata of a server. With three, the metadata survives the loss of any two.
pub const METADATA_COPIES: usize = 3;
/// Maximum length of a node's address in bytes.
pub const ADDRESS_LEN_MAX: usize = 256;
/// Maximum length of a zone name in bytes.
pub const ZONE_LEN_MAX: usize = 64;
/// Maximum length in bytes of the version and the commit together that a process names in its heartbeats.
pub const BUILD_NAME_LEN_MAX: usize = 128;
/// Join tokens that are valid at the same time.
pub const JOIN_TOKENS_MAX: usize = 256;
/// Processes without a certificate that one member serves at the same time.
pub const JOINS_AT_ONCE: usize = 8;
/// Addresses in `--peers`. A server that is no member asks all of them at the same time.
pub const PEERS_MAX: usize = 128;
/// The shortest cluster secret in bytes. The secret admits a voter, which gets the master key.
pub const CLUSTER_SECRET_LEN_MIN: usize = 32;
/// Maximum lifetime of a join token.
pub const JOIN_TOKEN_MS_MAX: u64 = 7 * 24 * 3_600_000;
/// Chunks and manifests that a long read pins when it moves to a newer session.
pub const PIN_TARGETS_MAX: usize = ROW_EXTENTS_MAX;
/// Extents per page of a manifest.
pub const PAGE_EXTENTS_MAX: usize = 1_024;
/// Parts per page of a completed upload's part list. Each part may add one row of extents.
pub const PAGE_PARTS_MAX: usize = 64;
/// Parts of an aborted upload that one entry releases.
pub const ABORT_PARTS_PER_ENTRY: usize = 64;
/// Outcomes and staged manifests of an ended session that one entry removes.
pub const END_ROWS_PER_ENTRY: usize = 1_024;
/// Removed disks that the row of a node remembers.
pub const LEFT_DISKS_MAX: usize = 256;
/// Changes that the row of a partition remembers, to find the shards that open sessions have
/// written.
pub const PAST_PLACES_MAX: usize = 64;
/// Slots that move away from lost disks at the same time.
pub const MOVES_URGENT_MAX: usize = 1_024;
/// Slots that move for any other reason at the same time, as long as their sizes are unknown. During a
/// move, readers may have to try two disks.
pub const MOVES_MAX: usize = 64;
/// Slots whose progress or release one entry records.
pub const SLOTS_PER_ENTRY: usize = 1_024;
/// Releases of slots that the row of a partition can have.
pub const PARTITION_RELEASES_MAX: usize = 32;
/// The longest deadline of a repair, maintenance of a node or wait for a silent disk, in milliseconds.
pub const REPAIR_DURATION_MS_MAX: u64 = 366 * 24 * 3_600_000;
/// The shortest wait for a silent disk that an operator can choose, in milliseconds.
pub const REPAIR_BEGIN_AFTER_MS_MIN: u64 = 15_000;
/// How long a disk may be silent before it is emptied, in milliseconds, unless an operator chooses another time.
pub const REPAIR_BEGIN_AFTER_MS_DEFAULT: u64 = 3_600_000;
/// The lowest rate of repair that an operator can choose, in bytes per second.
pub const REPAIR_RATE_MIN: u64 = 100_000;
/// The longest error of a background task that operators are shown, in bytes.
pub const TASK_ERROR_LEN_MAX: usize = 500;
/// The faults that one process reports.
pub const FAULTS_PER_PROCESS_MAX: usize = 16;
/// The faults in the status of a cluster. Beyond this number, each process is listed with its first fault only.
pub const FAULTS_PER_STATUS_MAX: usize = 256;
/// The longest name of a faulty part, in bytes.
pub const FAULT_PART_LEN_MAX: usize = 256;
/// The longest description of a fault, and the longest remedy, in bytes.
pub const FAULT_TEXT_LEN_MAX: usize = 512;
/// The disks of a node are away if it has not reported for this many milliseconds.
pub const NODE_SILENT_MS: u64 = 10_000;
/// Chunks per page of the list of chunks with missing shards, and of the list of chunks in moving
/// slots.
pub const CHUNK_PAGE_MAX: u32 = 512;
/// Chunk rows that are read for one page of these lists.
pub const CHUNK_SCAN_MAX: usize = 8_192;
/// Disks outside of its partition on which one entry can report an orphan.
pub const ORPHAN_DISKS_MAX: usize = 8;
/// Condemned incarnations per delete entry.
pub const DELETE_CHUNKS_PER_ENTRY: usize = 512;
/// Chunks per entry that records shards missing from an inventory.
pub const MISSING_CHUNKS_PER_ENTRY: usize = 64;
/// Shards that one step of a check lists on all disks together, and chunks that it keeps in memory.
pub const INVENTORY_WINDOW: usize = 1 << 16;
/// Positions of checks per entry.
pub const CHECKS_PER_ENTRY: usize = 512;
/// Codings in the position of a search for successors.
pub const CHECK_CODINGS_MAX: usize = 256;
/// Pages per manifest. This is sufficient for an object of 50 TiB with chunks of the default
/// length, and for smaller objects with chunks of 1 MiB.
pub const MANIFEST_PAGES_MAX: usize = 4_096;
/// Extents per staging entry. The length of the entry limits it further.
pub const STAGE_EXTENTS_MAX: usize = 1_024;
/// Keys per DeleteObjects entry. Longer requests are split.
pub const DELETE_KEYS_PER_ENTRY: usize = 64;
/// The operations of one commit.
pub const COMMIT_OPERATIONS_MAX: usize = 256;
/// The encoded operations of one commit, in bytes. The rest of the entry is for its other fields.
pub const COMMIT_LEN_MAX: u64 = ENTRY_LEN_MAX - 8 * KIB;
/// The JSON document of a commit, in bytes. It has room for [`PARTS_MAX`] parts.
pub const COMMIT_DOCUMENT_LEN_MAX: u64 = 2 * MIB;
/// Objects in an archive of the JSON API.
pub const ARCHIVE_OBJECTS_MAX: usize = 10_000;
/// Total length of the keys in such an archive, and the length of the document that requests it.
pub const ARCHIVE_KEYS_LEN_MAX: usize = 1 << 20;
/// Signing secrets of a webhook: the current secret, and its successor during a rotation.
pub const WEBHOOK_SECRETS_MAX: usize = 2;
/// The token with which a client can repeat a commit, in bytes.
pub const COMMIT_TOKEN_LEN_MAX: usize = 64;
/// The records of expired tokens that one entry deletes.
pub const COMMIT_TOKENS_PER_ENTRY: usize = 1_024;
/// The number of groups into which a metadata audit sorts the rows it compares, as a power of two.
/// The audit compares one checksum per group.
pub const MARK_GROUP_BITS: u32 = 14;
/// Rows in differing groups that a metadata audit compares one by one. It does not examine the
/// groups beyond that.
pub const MARK_ITEMS_MAX: usize = 1 << 16;
/// Shared manifests that a metadata audit keeps in memory. It looks further ones up.
pub const MARK_SHARED_MAX: usize = 1 << 16;
/// Rows of one kind that a replica counts for its status. The reported number never exceeds this.
pub const STATUS_COUNT_MAX: usize = 10_000;
/// Each new revision of the shared document with this name makes all replicas of the metadata erase deleted data.
pub const PURGE_DOCUMENT: &str = "purge";
/// Discrepancies that a metadata audit reports in detail. It only counts further ones.
pub const MARK_NAMED_MAX: usize = 1_024;

/// Duration of a CAS lease in milliseconds of state-machine time.
pub const LEASE_MS: u64 = 7 * 24 * 3_600 * 1_000;
/// Leases that one entry creates, renews or ends.
pub const LEASES_PER_ENTRY: usize = 512;
/// Holders of target leases that one query visits.
pub const LEASE_HOLDERS_PER_QUERY: usize = 256;
/// Entries with which one request ends the target leases of an account.
pub const LEASE_ENTRIES_PER_REQUEST: usize = 32;
/// The chunks of a base version among which one request of the chunk API searches.
pub const CAS_BASE_CHUNKS_MAX: usize = 100_000;
/// Hashes per `/cas/missing` request.
pub const CAS_MISSING_MAX: usize = 1_000;
/// Maximum body of a `/cas/missing` request.
pub const CAS_MISSING_LEN_MAX: u64 = 128 * KIB;
/// Chunks per `/cas/objects` request.
pub const CAS_OBJECT_CHUNKS_MAX: usize = 10_000;
/// Maximum body of a `/cas/objects` request.
pub const CAS_OBJECT_LEN_MAX: u64 = 2 * MIB;
/// Minimum length of the blocks whose sums a client asks for. It limits the length of the sums.
pub const SUMMED_BLOCK_LEN_MIN: usize = 512;
/// Maximum length of these blocks.
pub const SUMMED_BLOCK_LEN_MAX: usize = 64 << 10;
/// Maximum length of a patch, and of the chunk that a gateway builds from it in memory.
pub const PATCH_LEN_MAX: u64 = CHUNK_LEN_DEFAULT;
/// The stored chunks from which one patch copies.
pub const PATCH_SOURCES_MAX: usize = 16;
/// Instructions per patch.
pub const PATCH_INSTRUCTIONS_MAX: usize = 16_384;
/// The bytes that a gateway reads for one patch: in each source, from the first copied byte to the last.
pub const PATCH_READ_LEN_MAX: u64 = CHUNK_LEN_MAX;
/// Bytes of a chunk in one gRPC message.
pub const GRPC_FRAME_LEN: u64 = 256 * KIB;
/// gRPC streams of one gateway that need no token: those of reflection and health.
pub const GRPC_ANONYMOUS_STREAMS_MAX: usize = 1_000;
/// Maximum length of the document that submits a job. It can contain a list of objects.
pub const JOB_SUBMISSION_LEN_MAX: u64 = 12 * MIB;
/// Default lifetime of a bearer token in seconds.
pub const TOKEN_SECS_DEFAULT: u64 = 24 * 3_600;
/// Maximum lifetime of a bearer token in seconds.
pub const TOKEN_SECS_MAX: u64 = 7 * 24 * 3_600;

/// Connections to the web console of a gateway.
pub const CONSOLE_CONNECTIONS_MAX: usize = 256;
/// Sign-outs from the web console in one document, of which there are 32. A new one takes the place of the oldest.
pub const CONSOLE_SIGN_OUTS_MAX: usize = 150;
/// Maximum length of a document that the web console passes to the JSON API.
pub const CONSOLE_DOCUMENT_LEN_MAX: usize = 1 << 20;
/// Buckets or accounts that have their own series in a traffic metric of a gateway.
pub const TRAFFIC_SERIES_MAX: usize = 1_000;

/// Maximum length of an object: 10,000 parts of 5 GiB. AWS calls this 50 TB.
pub const OBJECT_LEN_MAX: u64 = 50_000 * GIB;
/// Maximum length of an object from a single PUT, and of a part.
pub const PUT_LEN_MAX: u64 = 5 * GIB;
/// Maximum number of parts per upload.
pub const PARTS_MAX: u32 = 10_000;
/// Minimum length of a part, except for the last one.
pub const PART_LEN_MIN: u64 = 5 * MIB;
/// Longest object of which every copied range is read, so that its ETag is the MD5 as on AWS.
pub const COPY_READ_LEN_MAX: u64 = 64 * MIB;
/// Newer versions of a key among which the version is searched that an upload has become.
pub const COMPLETED_VERSIONS_MAX: usize = 1_000;
/// Maximum length of an object key in bytes.
pub const KEY_LEN_MAX: usize = 1_024;
/// Minimum and maximum length of a bucket name.
pub const BUCKET_NAME_LEN: (usize, usize) = (3, 63);
/// Keys per listing page, and per DeleteObjects request.
pub const LIST_KEYS_MAX: u32 = 1_000;
/// Buckets per listing page.
pub const LIST_BUCKETS_MAX: u32 = 10_000;
/// Rows that one query of the catalog reads. Other queries can wait for it.
pub const CATALOG_ROWS_MAX: u32 = 512;
/// Versions that one query describes.
pub const CATALOG_DESCRIBED_MAX: usize = 250;
/// Matches that a search can skip.
pub const CATALOG_OFFSET_MAX: u32 = 10_000;
/// Tags, and entries of user metadata, that a search can ask for.
pub const CATALOG_PAIRS_MAX: usize = 10;
/// Characters of a pattern from its first wildcard on, without the stars.
pub const CATALOG_PATTERN_MAX: u32 = 127;
/// Seconds for which one request scans.
pub const CATALOG_SCAN_SECS: u64 = 5;
/// Queries of the catalog that a gateway sends for one account at the same time.
pub const CATALOG_SCANS_OF_ACCOUNT: usize = 2;
/// Searches of one account that take turns at a gateway.
pub const CATALOG_SEARCHES_OF_ACCOUNT_MAX: usize = 16;
/// Searches of all accounts at a gateway.
pub const CATALOG_SEARCHES_MAX: usize = 64;
/// Bytes that a gateway keeps of sorted searches between their requests.
pub const CATALOG_PAUSED_LEN_MAX: usize = 32 << 20;
/// How often a sorted search begins again because a gateway does not know it.
pub const CATALOG_RESTARTS_MAX: u32 = 64;
/// Snapshots of a bucket at which a cluster makes no further one. Those of other sites are always taken.
pub const BUCKET_SNAPSHOTS_MAX: u32 = 1_000;
/// Maximum length of the names of a bucket and of its snapshot together. Their alias must be a valid bucket name.
pub const BUCKET_SNAPSHOT_NAMES_LEN_MAX: usize = 53;
/// How far the time of a read of the past may be ahead of the server's clock.
pub const AS_OF_AHEAD_MS_MAX: u64 = 2_000;
/// How long a read of the past waits for its time. A time without a fraction means the end of its second.
pub const AS_OF_WAIT_MS_MAX: u64 = AS_OF_AHEAD_MS_MAX + 1_000;
/// Snapshot schedules of a bucket.
pub const BUCKET_SNAPSHOT_SCHEDULES_MAX: usize = 16;
/// Maximum length of the name of a snapshot schedule.
pub const BUCKET_SNAPSHOT_SCHEDULE_NAME_LEN_MAX: usize = 20;
/// Snapshots that a refusal names.
pub const BUCKET_SNAPSHOTS_NAMED_MAX: usize = 10;
/// Kinds of bucket settings. Each bucket has at most one setting of a kind.
pub const BUCKET_SETTINGS_MAX: usize = 64;
/// Maximum length of a setting, as it is stored.
pub const BUCKET_SETTING_LEN_MAX: usize = 128 << 10;
/// Maximum length of the name of a record of an account in bytes.
pub const RECORD_NAME_LEN_MAX: usize = 512;
/// Maximum length of a record of an account, as it is stored.
pub const RECORD_LEN_MAX: usize = 128 << 10;
/// Records of an account in one answer.
pub const RECORDS_PER_ANSWER: u32 = 100;
/// Records and access keys that one entry changes.
pub const RECORDS_PER_ENTRY: usize = 64;
/// Access keys whose use one entry records.
pub const KEY_USES_PER_ENTRY: usize = 1_000;
/// Permissions in an access control list.
pub const GRANTS_MAX: usize = 100;
/// Tags of an object.
pub const OBJECT_TAGS_MAX: usize = 10;
/// Annotations of a version.
pub const ANNOTATIONS_MAX: u32 = 1_000;
/// Maximum length of an annotation. An empty one does not exist.
pub const ANNOTATION_LEN_MAX: u64 = MIB;
/// Maximum length of the name of an annotation in bytes.
pub const ANNOTATION_NAME_LEN_MAX: usize = 512;
/// Annotations that one entry copies or releases.
pub const ANNOTATIONS_PER_ENTRY: usize = 64;
/// Maximum length of the name of a caller in the change log in bytes. The ARN of a user with the longest path has 606.
pub const PRINCIPAL_LEN_MAX: usize = 640;
/// Maximum length of a request id in the change log in bytes.
pub const REQUEST_ID_LEN_MAX: usize = 64;
/// Length of the salt of a change.
pub const SALT_LEN: usize = 16;
/// Deletions of annotations that the row of a version lists by name.
pub const DELETED_ANNOTATIONS_MAX: usize = 16;
/// Deletions of records, access keys and buckets that an account remembers.
pub const ACCOUNT_DELETIONS_MAX: u64 = 10_000;
/// The lowest number that is drawn for an account. It has 12 digits, like all numbers in ARNs, and is above every
/// deduplication domain, which is the number of older accounts.
pub const ACCOUNT_NUMBER_MIN: u64 = 100_000_000_000;
/// The highest number of an account.
pub const ACCOUNT_NUMBER_MAX: u64 = 999_999_999_999;
/// Longest default retention of a bucket in years.
pub const RETENTION_YEARS_MAX: u32 = 100;
/// Rows that one query for due versions reads.
pub const DUE_ROWS_MAX: u32 = 8_192;
/// Versions in one answer to such a query.
pub const DUE_VERSIONS_MAX: usize = 512;
/// Settings that one query for configured buckets looks at.
pub const CONFIGURED_ROWS_MAX: usize = 8_192;
/// Storage classes of a cluster with a coding of their own, `STANDARD` included.
pub const STORAGE_CLASSES_MAX: usize = 16;
/// Maximum length of the name of a storage class.
pub const STORAGE_CLASS_LEN_MAX: usize = 32;
/// Versions in one answer about those that wait for another coding.
pub const RECODINGS_PER_ANSWER: u32 = 16;
/// Older objects that one entry adds to the usage counters. An entry that counts uploads stops after as many rows, once it has
/// finished an upload.
pub const COUNT_OBJECTS_PER_ENTRY: usize = 1_024;
/// Changes that one entry deletes from the change log.
pub const TRIM_CHANGES_PER_ENTRY: usize = 1_024;
/// Changes that the change log keeps. Older ones are deleted.
pub const CHANGES_KEPT_MAX: u64 = 10_000_000;
/// Time for which the change log keeps a change, in milliseconds of state-machine time.
pub const CHANGES_KEPT_MS: u64 = 7 * 24 * 3_600 * 1_000;
/// The most changes that an operator can let the change log keep. A change takes about 200 bytes.
pub const CHANGES_KEPT_HIGHEST: u64 = 1_000_000_000;
/// The longest time for which an operator can let the change log keep changes.
pub const CHANGES_KEPT_LONGEST_MS: u64 = 366 * 24 * 3_600 * 1_000;
/// For a reader that is behind, the change log keeps this many times as many changes, for this many times as long.
pub const CHANGES_KEPT_FOR_READERS: u64 = 4;
/// Maximum length of the name of a reader of the change log in bytes.
pub const READER_NAME_LEN_MAX: usize = 128;
/// Maximum length of what is stored about a reader of the change log.
pub const READER_LEN_MAX: usize = 4 << 10;
/// The same with a session token and its separator in hexadecimal, from feature level 28 on.
pub const READER_WITH_TOKEN_LEN_MAX: usize = READER_LEN_MAX + 2 * (1 + SESSION_TOKEN_LEN_MAX);
/// Rows of readers in one answer.
pub const READERS_PER_ANSWER: usize = 128;
/// Buckets that have or had receipts.
pub const RECEIPT_BUCKETS_MAX: usize = 1_000;
/// Those of them that belong to one account.
pub const RECEIPT_BUCKETS_OF_ACCOUNT_MAX: usize = 250;
/// Logs of one bucket that the store remembers. The files of older ones stay.
pub const RECEIPT_LOGS_KEPT: usize = 8;
/// Keys of one bucket that wait for the erasure of their entries.
pub const RECEIPT_ERASURES_MAX: usize = 16;
/// The longest time between two checkpoints of a log with changes, in seconds.
pub const RECEIPT_EVERY_SECS_MAX: u64 = 3_600;
/// The longest time after which entries can expire, in days.
pub const RECEIPT_KEEP_DAYS_MAX: u64 = 36_500;
/// Bundles that a search for the first change of a version reads.
pub const RECEIPT_SEARCH_BUNDLES: u64 = 64;
/// Runs of equal chunks or parts that the kind of a digest names. It is part of the format.
pub const DIGEST_RUNS_MAX: usize = 64;
/// Chunks or parts in one such run.
pub const DIGEST_PIECES_MAX: u64 = 10_000;
/// Logs that a gateway knows as a witness.
pub const WITNESSED_LOGS_MAX: usize = 10_000;
/// Maximum length of a receipt, a checkpoint or a request to a witness.
pub const PROOF_LEN_MAX: usize = 128 << 10;
/// Hashes in one proof.
pub const PROOF_HASHES_MAX: usize = 63;
/// Maximum length of the signed lines of a checkpoint.
pub const CHECKPOINT_BODY_LEN_MAX: usize = 512;
/// Signatures of one checkpoint.
pub const CHECKPOINT_SIGNATURES_MAX: usize = 128;
/// Maximum length of the name of a log or a witness.
pub const LOG_KEY_NAME_LEN_MAX: usize = 255;
/// Maximum length of a policy file.
pub const LOG_POLICY_LEN_MAX: usize = 256 << 10;
/// Witnesses and groups in a policy file.
pub const LOG_POLICY_NAMES_MAX: usize = 100;
/// Jobs that the metadata remembers. A new job takes the place of the one that ended first.
pub const JOBS_MAX: usize = 1_000;
/// Maximum length of the name of a job in bytes.
pub const JOB_NAME_LEN_MAX: usize = 64;
/// Maximum length of the specification of a job, and of its progress, as they are stored.
pub const JOB_DOCUMENT_LEN_MAX: usize = 32 << 10;
/// Jobs in one answer.
pub const JOBS_PER_ANSWER: u32 = 100;
/// Series of pages that a job can have.
pub const JOB_SERIES_MAX: u32 = 4;
/// Pages of a series.
pub const JOB_PAGES_MAX: u32 = 128;
/// Maximum length of a page.
pub const JOB_PAGE_LEN_MAX: usize = 64 << 10;
/// Pages in one answer.
pub const JOB_PAGES_PER_ANSWER: u32 = 16;
/// Maximum number of targets of replication.
pub const TARGETS_MAX: usize = 100;
/// Maximum length of the name of a target.
pub const TARGET_NAME_LEN_MAX: usize = 63;
/// Maximum length of the stored description of a target.
pub const TARGET_LEN_MAX: usize = 16 << 10;
/// Maximum number of replication rules of a bucket, as on AWS.
pub const REPLICATION_RULES_MAX: usize = 1_000;
/// Maximum number of characters in the ID of a replication rule, as on AWS.
pub const REPLICATION_ID_LEN_MAX: usize = 255;
/// Maximum number of buckets to which one bucket is replicated.
pub const DESTINATIONS_MAX: usize = 32;
/// Maximum number of destinations of a bucket, including those whose rows are still being deleted.
pub const DESTINATION_ROWS_MAX: usize = 64;
/// Maximum length of the replication rules that sites share. One entry merges them with the lifecycle rules and the policy.
pub const SHARED_RULES_LEN_MAX: usize = 32 << 10;
/// Number of destinations after which a page of all of them ends with the next bucket.
pub const DESTINATIONS_PER_ANSWER: usize = 32;
/// Maximum length of the stored progress of a destination.
pub const REPLICATION_PROGRESS_LEN_MAX: usize = 32 << 10;
/// Maximum number of replica rows that one entry writes or deletes.
pub const REPLICAS_PER_ENTRY: usize = 1_024;
/// Maximum length of a replica row with its key.
pub const REPLICA_LEN_MAX: usize = 8 << 10;
/// Versions of a key that an import keeps in memory.
pub const IMPORTED_VERSIONS_MAX: usize = 100_000;
/// How often the store from which a bucket is imported is asked for one page of a listing.
pub const LISTING_ROUNDS_MAX: usize = 1_000;
/// Changes in one answer.
pub const CHANGES_PER_ANSWER: u32 = 1_000;
/// Changes that are read for one answer about a single bucket.
pub const CHANGES_SCAN_MAX: usize = 16_384;
/// CORS rules of a bucket.
pub const CORS_RULES_MAX: usize = 100;
/// Maximum length of the ID of a CORS rule in characters.
pub const CORS_ID_LEN_MAX: usize = 255;
/// Maximum XML body of PutBucketCors.
pub const XML_CORS_LEN_MAX: u64 = 64 * KIB;
/// Routing rules of a website.
pub const WEBSITE_RULES_MAX: usize = 50;
/// Maximum XML body of PutBucketWebsite.
pub const XML_WEBSITE_LEN_MAX: u64 = 64 * KIB;
/// Rules of a bucket's event notifications.
pub const NOTIFICATION_RULES_MAX: usize = 100;
/// Maximum length of the ID of such a rule in characters.
pub const NOTIFICATION_ID_LEN_MAX: usize = 255;
/// Maximum length of the prefix or suffix in such a rule in bytes.
pub const FILTER_VALUE_LEN_MAX: usize = 1_024;
/// Maximum length of the ARN of a notification target.
pub const TARGET_ARN_LEN_MAX: usize = 512;
/// Maximum XML body of PutBucketNotificationConfiguration.
pub const XML_NOTIFICATION_LEN_MAX: u64 = 64 * KIB;
/// Maximum length of a replication configuration. Its stored form has the limit of all settings.
pub const XML_REPLICATION_LEN_MAX: u64 = 256 * KIB;
/// Rules of a lifecycle configuration.
pub const LIFECYCLE_RULES_MAX: usize = 1_000;
/// Maximum length of the ID of such a rule in characters.
pub const LIFECYCLE_ID_LEN_MAX: usize = 255;
/// Inventories of a bucket. All of them are one setting.
pub const INVENTORIES_MAX: usize = 100;
/// Maximum length of the ID of an inventory in bytes.
pub const INVENTORY_ID_LEN_MAX: usize = 64;
/// Maximum length of the prefix of the objects with inventories in bytes. Their names continue with up to 200 bytes.
pub const INVENTORY_PREFIX_LEN_MAX: usize = 512;
/// Files of a report. The progress of the job contains the length and the MD5 of each.
pub const INVENTORY_FILES_MAX: usize = 500;
/// Maximum length of a file of an inventory from which a job reads its objects. It is compressed.
pub const INVENTORY_FILE_LEN_MAX: u64 = 256 * MIB;
/// Maximum length of the text of such a file.
pub const INVENTORY_TEXT_LEN_MAX: u64 = GIB;
/// Maximum length of the manifest of such an inventory.
pub const INVENTORY_MANIFEST_LEN_MAX: u64 = MIB;
/// Maximum length of the prefix of the objects with access logs in bytes. Their names continue with up to 224 bytes.
pub const LOG_PREFIX_LEN_MAX: usize = 800;
/// Maximum length of the lines of all access logs that a gateway has not written yet.
pub const ACCESS_LOGS_WAITING_MAX: usize = 32 << 20;
/// Maximum length of the URL to which a website redirects requests for an object.
pub const REDIRECT_LEN_MAX: usize = 2 * 1_024;
/// Tags of a bucket.
pub const BUCKET_TAGS_MAX: usize = 50;
/// Maximum length of the key of a tag in characters.
pub const TAG_KEY_LEN_MAX: usize = 128;
/// Maximum length of the value of a tag in characters.
pub const TAG_VALUE_LEN_MAX: usize = 256;
/// Maximum length of an object's user metadata, names and values together.
pub const USER_METADATA_MAX: usize = 2 * 1_024;
/// Maximum length of all stored headers of an object.
pub const OBJECT_HEADERS_MAX: usize = 8 * 1_024;

/// Maximum length of a request's header block.
pub const HEADERS_LEN_MAX: usize = 16 * 1_024;
/// Maximum number of headers in a request.
pub const HEADERS_COUNT_MAX: usize = 100;
/// Maximum length of a request target.
pub const URI_LEN_MAX: usize = 8 * 1_024;
/// Maximum length of an XML body. DeleteObjects and CompleteMultipartUpload have limits of their
/// own.
pub const XML_LEN_MAX: u64 = MIB;
/// Maximum XML body of DeleteObjects.
pub const XML_DELETE_LEN_MAX: u64 = 2 * MIB;
/// Maximum XML body of CompleteMultipartUpload. A part with its SHA-256 takes 200 bytes.
pub const XML_COMPLETE_LEN_MAX: u64 = 4 * MIB;
/// Maximum nesting depth of an XML body.
pub const XML_DEPTH_MAX: usize = 16;
/// Maximum length of what precedes the file of a browser form, and of what follows it.
pub const FORM_LEN_MAX: usize = 20 * 1_024;
/// Maximum number of fields that precede the file of a browser form.
pub const FORM_FIELDS_MAX: usize = 100;
/// Maximum length of a chunk header or trailer line in an aws-chunked body.
pub const CHUNK_LINE_MAX: usize = 1_024;
/// Maximum length of the trailers of an aws-chunked body.
pub const TRAILERS_LEN_MAX: usize = 4 * 1_024;
/// Timeout in seconds for receiving a header block.
pub const HEADER_TIMEOUT_SECS: u64 = 10;
/// Timeout in seconds for an idle connection.
pub const IDLE_TIMEOUT_SECS: u64 = 60;
/// Minimum transfer rate of a body in bytes per second.
pub const BODY_RATE_MIN: u64 = KIB;
/// The period in seconds over which the transfer rate is measured.
pub const BODY_RATE_WINDOW_SECS: u64 = 30;
/// Open client connections of a gateway. A process derives this limit and the next from its memory and open files.
pub const CONNECTIONS_MAX: usize = 10_000;
/// HTTP/2 requests in progress, on all connections together. Further requests get SlowDown. With
/// HTTP/1, each connection has only one request.
pub const STREAMS_MAX: usize = 10_000;
/// Requests in progress on one HTTP/2 connection.
pub const STREAMS_PER_CONNECTION_MAX: u32 = 100;
/// Timeout in seconds for a TLS handshake.
pub const TLS_HANDSHAKE_TIMEOUT_SECS: u64 = 10;
/// Requests in progress with a body longer than one cell ([`CELL_LEN`]). Further requests get
/// SlowDown. A process raises this limit and the next two as far as its memory allows. One account
/// alone can use at most seven eighths of this and of the following limits.
pub const UPLOADS_MAX: usize = 512;
/// Requests in progress with a body of at most one cell. Such a body is received completely before
/// anything is sent to a disk. Further requests get SlowDown.
pub const SHORT_UPLOADS_MAX: usize = 1_024;
/// Total length of the documents (XML, JSON) of all requests in progress. Further requests get
/// SlowDown.
pub const DOCUMENTS_LEN_MAX: usize = 64 << 20;
/// This many bytes of each request's documents do not count towards [`DOCUMENTS_LEN_MAX`], so that
/// short documents are always accepted.
pub const DOCUMENT_LEN_FREE: usize = 16 << 10;
/// Requests of one gateway that wait for changes of the change log. Further requests get SlowDown.
pub const CHANGE_READERS_MAX: usize = 1_000;
/// Seconds for which one request can wait for changes, unless it is a stream.
pub const CHANGES_WAIT_SECS: u64 = 60;
/// Stripes that one request may buffer. An upload may hold as many again until they are hashed.
/// Stripes shorter than [`DATA_FRAME_LEN`] count together as one of that length.
pub const STRIPES_PER_REQUEST: usize = 4;

/// Seconds for which a gateway assigns new requests to a session before it begins the next one.
pub const SESSION_SECS: u64 = 60;
/// Seconds after which a read or an upload moves to a newer session, so that garbage from the old
/// session can be deleted. An upload moves between two chunks, so it may stay for the duration of
/// one more chunk.
pub const READ_REPIN_SECS: u64 = 3_600;
/// Seconds without a keep-alive after which the leader expires a session.
pub const SESSION_EXPIRY_SECS: u64 = 90;
/// Outcomes that are stored per session. A gateway begins a new session before this limit is
/// reached.
pub const SESSION_OUTCOMES_MAX: u64 = 1 << 20;
/// The number of session ids per generation, as a power of two. Each generation has a range of its
/// own. So a session of a history that a restore has abandoned never has the same id as a newer
/// one.
pub const GENERATION_SESSION_BITS: u32 = 32;
/// The number of epochs of partition rows per generation, as a power of two.
pub const GENERATION_EPOCH_BITS: u32 = 48;
/// A leader does not assign timestamps if its clock differs from the median of a majority of voters
/// by more than this.
pub const CLOCK_SKEW_MAX_MS: u64 = 5_000;
/// If state-machine time jumps forward by more than this, all time-based deletion is suspended.
pub const CLOCK_JUMP_MAX_MS: u64 = 3_600_000;
/// State-machine time does not follow a jump by more than this until an operator accepts it. Row versions contain the
/// time, and a wrong one could never be taken back.
pub const CLOCK_FOLLOWED_MAX_MS: u64 = 400 * 24 * 3_600_000;
/// Changes of another site wait while they are further ahead of the own clock than this.
pub const SITE_CLOCK_AHEAD_MS_MAX: u64 = 60_000;
/// The other sites of a site.
pub const SITE_PEERS_MAX: usize = 31;
/// The site numbers in a vector. Each site that joins or is restored adds one.
pub const SITE_NUMBERS_MAX: usize = 256;
/// The rows of another site that one entry merges, and the tombstones that one entry purges. Each row can change as many
/// chunk counters as a deleted key.
pub const SITE_ROWS_PER_ENTRY: usize = DELETE_KEYS_PER_ENTRY;
/// The rows of a round that one entry checks or merges. It goes on to the end of an atomic commit.
pub const SITE_ROUND_ROWS_PER_ENTRY: usize = 256;
/// The rounds that can be merged in part at the same time.
pub const SITE_MERGING_MAX: usize = 64;
/// How long a site keeps the chunks of a round for a peer that it does not hear of.
pub const SITE_HOLD_MS: u64 = 600_000;
/// The same for a round that is not sealed yet. Such a hold keeps every version that is replaced.
pub const SITE_OPEN_HOLD_MS: u64 = 60_000;
/// A delta is shorter than this, unless a single change needs more.
pub const SITE_DELTA_LEN: usize = 64 << 10;
/// The deltas of a batch are at most this long together, under the same condition.
pub const SITE_BATCH_LEN: usize = 1 << 20;
/// Maximum length of a response of another site, also after its decompression. It has room for all settings of a bucket.
pub const SITE_RESPONSE_LEN_MAX: usize = RPC_ANSWER_LEN_MAX;
/// Maximum length of a request of another site.
pub const SITE_REQUEST_LEN_MAX: usize = 16 << 10;
/// The bytes of a chunk that one request reads from another site.
pub const SITE_PIECE_LEN_MAX: u32 = 512 << 10;
/// Maximum length of the name of a site.
pub const SITE_NAME_LEN_MAX: usize = 63;
/// The addresses of a site.
pub const SITE_ADDRESSES_MAX: usize = 8;
/// The history of an account, a record or an access key. A longer one begins again.
pub const SITE_HISTORY_LEN_MAX: usize = 64 << 10;
/// The creations that a united bucket remembers.
pub const SITE_CREATIONS_MAX: usize = 64;
/// The restrictions by merges that a site remembers.
pub const SITE_RESTRICTIONS_MAX: usize = 100;
/// The versions that one query adds up for a comparison of sites.
pub const SITE_SCAN_ROWS: usize = 10_000;
/// The local buckets that the first token of a site can name, and that the list of sites shows.
pub const SITE_LOCAL_BUCKETS_NAMED: usize = 1_000;
/// The local buckets whose sharing can be unfinished at once.
pub const SITE_SHARINGS_MAX: usize = 100;
/// The buckets, accounts, records and keys of each of two stores that are united. One entry changes those of the joining one.
pub const SITE_JOIN_NAMES_MAX: usize = 100_000;
/// Their length, with their policies.
pub const SITE_JOIN_NAMES_LEN_MAX: usize = 64 << 20;
/// The obstacles of each kind that the check of a join lists.
pub const SITE_JOIN_OBSTACLES_MAX: usize = 1_000;
/// The connections that a gateway accepts from other sites.
pub const SITE_CONNECTIONS_MAX: usize = 512;
/// The calls of another site that run at the same time on one connection.
pub const SITE_CALLS_MAX: u32 = 384;
/// Maximum length of a message in a tunnel between sites.
pub const SITE_TUNNEL_MESSAGE_LEN_MAX: u16 = 8 << 10;
/// The gateways of one other site to which a gateway offers a connection.
pub const SITE_OFFERS_MAX: usize = 32;
/// Entries between two comparisons of the voters' state hashes.
pub const STATE_HASH_EVERY: u64 = 1_000;
/// The longest manifest of a checkpoint of the metadata. It has about 100 bytes for each table.
pub const CHECKPOINT_MANIFEST_LEN_MAX: u64 = 128 * MIB;

/// Partitions of a new cluster, as a power of two.
pub const PARTITION_BITS_DEFAULT: u32 = 10;
/// Maximum number of partitions, as a power of two.
pub const PARTITION_BITS_MAX: u32 = 16;
/// Pools of a cluster, with those that are being emptied.
pub const POOLS_MAX: usize = 32;
/// Slots in the partition tables of all pools. Every read of the cluster's state includes all of them.
pub const POOL_SLOTS_MAX: usize = 256 << PARTITION_BITS_DEFAULT;
/// Chunks that one entry gives another coding.
pub const RECODED_CHUNKS_PER_ENTRY: usize = 64;
/// The versions whose storage class one entry lists in the rows of their chunks.
pub const ASSIGNED_VERSIONS_PER_ENTRY: usize = 64;
/// The most incarnations that one entry adopts after a restore, and that one call inspects.
pub const SUCCESSORS_PER_ENTRY: usize = 64;

/// Minimum and maximum length of an access key.
pub const ACCESS_KEY_LEN: (usize, usize) = (3, 128);
/// Maximum number of former keys that an account remembers, so that outdated settings do not make them valid again.
pub const KEY_HISTORY_MAX: usize = 32;
/// Minimum length of a secret key.
pub const SECRET_KEY_LEN_MIN: usize = 8;
/// Maximum length of a secret key.
pub const SECRET_KEY_LEN_MAX: usize = 1_024;
/// Maximum length of a session token for another store.
pub const SESSION_TOKEN_LEN_MAX: usize = 8 << 10;
/// Bytes that the encryption adds to a secret key.
pub const SEALED_SECRET_OVERHEAD: usize = 29;
/// Length of the check value of the master key.
pub const MASTER_KEY_CHECK_LEN: usize = 16;
/// Maximum length of the ID of an encryption key in bytes.
pub const ENCRYPTION_KEY_ID_LEN_MAX: usize = 128;
/// Encryption keys of a cluster, deleted ones included.
pub const ENCRYPTION_KEYS_MAX: usize = 10_000;
/// Versions of an encryption key. Each rotation adds one.
pub const ENCRYPTION_KEY_VERSIONS_MAX: usize = 500;
/// Encryption keys in one answer.
pub const ENCRYPTION_KEYS_PER_ANSWER: u32 = 100;
/// Maximum length of an encrypted encryption key.
pub const SEALED_KEY_LEN_MAX: usize = 128;
/// Maximum length of the encrypted key of an object. A key service outside of the cluster can need more than Cairn.
pub const SEALED_DATA_KEY_LEN_MAX: usize = 1_024;
/// Maximum length of the encryption context that a client gives an object.
pub const ENCRYPTION_CONTEXT_LEN_MAX: usize = 2 * 1_024;
/// Maximum number of days before a scheduled deletion of an encryption key.
pub const ENCRYPTION_KEY_DELETION_DAYS_MAX: u64 = 365;
/// Secret keys that one entry encrypts. Older builds have stored them in clear text.
pub const SEAL_SECRETS_PER_ENTRY: usize = 64;
const _: () = {
    // An entry also contains the access keys and field tags.
    let each = SECRET_KEY_LEN_MAX + SEALED_SECRET_OVERHEAD + ACCESS_KEY_LEN.1 + 32;
    assert!((SEAL_SECRETS_PER_ENTRY * each) as u64 <= ENTRY_LEN_MAX);
};

const _: () = {
    assert!(CHUNK_LEN_DEFAULT <= CHUNK_LEN_MAX);
    assert!(CHUNK_LEN_MAX <= u32::MAX as u64);
    assert!(INLINE_LEN_MAX < SMALL_CHUNK_LEN);
    assert!(SMALL_CHUNK_LEN <= CELL_LEN as u64);
    assert!(SHARDS_MAX < 255);
    assert!(ENTRY_LEN_MAX < WIRE_PAYLOAD_MAX);
    assert!(
        INLINE_LEN_MAX + OBJECT_HEADERS_MAX as u64 + KEY_LEN_MAX as u64 + 8 * KIB < ENTRY_LEN_MAX
    );
    // An overwrite adds the extents of one row and releases those of another.
    assert!(2 * ROW_EXTENTS_MAX <= ENTRY_CHUNK_COUNTERS_MAX);
    assert!(DELETE_KEYS_PER_ENTRY * ROW_EXTENTS_MAX <= ENTRY_CHUNK_COUNTERS_MAX);
    assert!(DELETE_KEYS_PER_ENTRY * (KEY_LEN_MAX + 256) < ENTRY_LEN_MAX as usize);
    assert!(PAGE_PARTS_MAX * ROW_EXTENTS_MAX <= ENTRY_CHUNK_COUNTERS_MAX);
    assert!(ABORT_PARTS_PER_ENTRY * ROW_EXTENTS_MAX <= ENTRY_CHUNK_COUNTERS_MAX);
    assert!(ANNOTATIONS_PER_ENTRY * ROW_EXTENTS_MAX <= ENTRY_CHUNK_COUNTERS_MAX);
    // An annotation is a single chunk, so no manifest of its own has pages.
    assert!(ANNOTATION_LEN_MAX <= CHUNK_LEN_DEFAULT);
    assert!(DELETE_CHUNKS_PER_ENTRY <= ENTRY_CHUNK_COUNTERS_MAX);
    assert!(DELETE_CHUNKS_PER_ENTRY * 128 < ENTRY_LEN_MAX as usize);
    assert!(DELETE_CHUNKS_PER_ENTRY * (128 + 20 * ORPHAN_DISKS_MAX) < ENTRY_LEN_MAX as usize);
    // A chunk, and the disk on which each of its shards was found.
    assert!(MISSING_CHUNKS_PER_ENTRY * (128 + 48 * SHARDS_MAX as usize) < ENTRY_LEN_MAX as usize);
    // A generation has 16 bits, a session id 48 and an epoch 64.
    assert!(GENERATION_SESSION_BITS + 16 <= 48);
    assert!(GENERATION_EPOCH_BITS + 16 <= 64);
    // A chunk, and one record per missing shard.
    assert!(CHUNK_PAGE_MAX as usize * (256 + 64 * SHARDS_MAX as usize) < RPC_ANSWER_LEN_MAX);
    // The group number is taken from two bytes.
    assert!(MARK_GROUP_BITS <= 16);
    // The reported discrepancies, with one object key each, take no more memory than the compared
    // rows.
    assert!(MARK_NAMED_MAX * KEY_LEN_MAX <= MARK_ITEMS_MAX * 128);
    assert!(PAGE_EXTENTS_MAX <= ENTRY_CHUNK_COUNTERS_MAX);
    assert!(STAGE_EXTENTS_MAX <= PAGE_EXTENTS_MAX);
    // A staged extent takes at most 200 bytes of an entry.
    assert!(STAGE_EXTENTS_MAX * 200 + 4_096 < ENTRY_LEN_MAX as usize);
    assert!(OBJECT_LEN_MAX / CHUNK_LEN_DEFAULT <= (MANIFEST_PAGES_MAX * PAGE_EXTENTS_MAX) as u64);
    assert!(PART_LEN_MIN * (PARTS_MAX as u64) <= OBJECT_LEN_MAX);
    assert!(PUT_LEN_MAX.div_ceil(CHUNK_LEN_DEFAULT) <= PAGE_EXTENTS_MAX as u64);
    assert!(OBJECT_LEN_MAX <= PUT_LEN_MAX * PARTS_MAX as u64);
    assert!(SESSION_SECS < SESSION_EXPIRY_SECS);
    assert!(SESSION_SECS < READ_REPIN_SECS);
    // An upload that moves to a newer session stages a page, in the worst case after every chunk.
    assert!(PUT_LEN_MAX.div_ceil(CHUNK_LEN_DEFAULT) < MANIFEST_PAGES_MAX as u64);
    assert!(DISKS_MAX <= u16::MAX as usize + 1);
    // The partition table has two bytes per slot.
    assert!((2 * SHARDS_MAX as usize) << PARTITION_BITS_DEFAULT < ENTRY_LEN_MAX as usize);
    assert!(LEASES_PER_ENTRY <= ENTRY_CHUNK_COUNTERS_MAX);
    assert!(LEASES_PER_ENTRY * 200 + 4_096 < ENTRY_LEN_MAX as usize);
    // Even the largest accepted jump of the clock shortens a lease only slightly.
    assert!(CLOCK_JUMP_MAX_MS * 24 <= LEASE_MS);
    // A hash takes 64 digits, two quotes, a comma and a space. A chunk of an object has a few more
    // fields.
    assert!(CAS_MISSING_MAX * 68 < CAS_MISSING_LEN_MAX as usize);
    assert!(CAS_OBJECT_CHUNKS_MAX * 128 < CAS_OBJECT_LEN_MAX as usize);
    assert!(CAS_OBJECT_CHUNKS_MAX as u64 * CHUNK_LEN_MAX <= OBJECT_LEN_MAX);
    assert!(CAS_OBJECT_CHUNKS_MAX <= MANIFEST_PAGES_MAX * PAGE_EXTENTS_MAX);
    assert!(TOKEN_SECS_DEFAULT <= TOKEN_SECS_MAX);
    assert!(PARTITION_BITS_DEFAULT <= PARTITION_BITS_MAX);
    assert!(STORAGE_CLASSES_MAX < POOLS_MAX && POOLS_MAX < u8::MAX as usize);
    assert!(POOL_SLOTS_MAX * 48 < RPC_ANSWER_LEN_MAX);
    assert!(RPC_STRAYS_MAX * 96 + POOL_SLOTS_MAX < WIRE_PAYLOAD_MAX as usize);
    assert!(ASSIGNED_VERSIONS_PER_ENTRY * ROW_EXTENTS_MAX <= ENTRY_CHUNK_COUNTERS_MAX);
    assert!(ASSIGNED_VERSIONS_PER_ENTRY * (KEY_LEN_MAX + 1_024) < ENTRY_LEN_MAX as usize);
    assert!(RECODED_CHUNKS_PER_ENTRY * (256 + 48 * SHARDS_MAX as usize) < ENTRY_LEN_MAX as usize);
    // Short bodies take no more memory than one frame of each longer body.
    assert!(SHORT_UPLOADS_MAX as u64 * CELL_LEN as u64 <= UPLOADS_MAX as u64 * DATA_FRAME_LEN);
    // A single account can send eight of the longest documents at the same time.
    assert!(8 * XML_COMPLETE_LEN_MAX as usize <= DOCUMENTS_LEN_MAX / 2);
    assert!(
        XML_DELETE_LEN_MAX <= XML_COMPLETE_LEN_MAX && CAS_OBJECT_LEN_MAX <= XML_COMPLETE_LEN_MAX
    );
    // The free length is not more than a request's header block may take anyway.
    assert!(DOCUMENT_LEN_FREE <= HEADERS_LEN_MAX);
    // The end of a longer form is searched in its last bytes. The others belong to the file.
    assert!(FORM_LEN_MAX < CELL_LEN as usize);
    assert!(DATA_FRAME_LEN <= WIRE_PAYLOAD_MAX);
    assert!(RPC_REQUEST_BYTES_MAX >= 16 * WIRE_PAYLOAD_MAX);
    assert!(RPC_UPLOAD_WINDOW_MIN <= RPC_UPLOAD_WINDOW && RPC_UPLOAD_WINDOW <= RPC_UPLOADS_AHEAD);
    // The bytes since the last report and one more frame must fit into the window. Otherwise the
    // sender could wait for a report that the node does not send yet.
    assert!(RPC_UPLOAD_STEP + DATA_FRAME_LEN <= RPC_UPLOAD_WINDOW);
    assert!(RPC_DELETES_MAX * 64 + 64 < WIRE_PAYLOAD_MAX as usize);
    assert!(RPC_STRAYS_MAX * 96 + (1 << PARTITION_BITS_MAX) < WIRE_PAYLOAD_MAX as usize);
    assert!(REBUILD_BATCH_MAX * (192 + 24 * REBUILD_SOURCES_MAX) < WIRE_PAYLOAD_MAX as usize);
    assert!(SLOTS_PER_ENTRY * 64 < ENTRY_LEN_MAX as usize);
    assert!(DISKS_MAX * 40 < ENTRY_LEN_MAX as usize);
    assert!(RPC_INVENTORY_MAX * 72 + 64 < WIRE_PAYLOAD_MAX as usize);
    assert!(RPC_SESSIONS_MAX * 10 + 64 < WIRE_PAYLOAD_MAX as usize);
    assert!(BUCKET_SETTINGS_MAX * BUCKET_SETTING_LEN_MAX < RPC_ANSWER_LEN_MAX);
    assert!(RECORDS_PER_ANSWER as usize * (RECORD_LEN_MAX + 1_024) < RPC_ANSWER_LEN_MAX);
    assert!(RECORD_LEN_MAX + SITE_HISTORY_LEN_MAX + 32_768 < ENTRY_LEN_MAX as usize);
    assert!(BUCKET_SETTING_LEN_MAX + 4_096 < ENTRY_LEN_MAX as usize);
    // An entry has a page of a job beside its documents. An answer has them for many jobs.
    assert!(2 * JOB_DOCUMENT_LEN_MAX + JOB_PAGE_LEN_MAX + 4_096 < ENTRY_LEN_MAX as usize);
    assert!(JOBS_PER_ANSWER as usize * (2 * JOB_DOCUMENT_LEN_MAX + 4_096) < RPC_ANSWER_LEN_MAX);
    assert!(JOB_PAGES_PER_ANSWER as usize * (JOB_PAGE_LEN_MAX + 64) < RPC_ANSWER_LEN_MAX);
    assert!(
        ENCRYPTION_KEYS_PER_ANSWER as usize
            * ENCRYPTION_KEY_VERSIONS_MAX
            * (SEALED_KEY_LEN_MAX + 32)
            < RPC_ANSWER_LEN_MAX
    );
    // A change has a key, a caller, a request id and a few short fields.
    assert!(
        CHANGES_PER_ANSWER as usize
            * (KEY_LEN_MAX + PRINCIPAL_LEN_MAX + REQUEST_ID_LEN_MAX + 1_024)
            < RPC_ANSWER_LEN_MAX
    );
    // The tags of an object fit into an entry beside its headers and its bytes.
    assert!(
        INLINE_LEN_MAX as usize
            + OBJECT_HEADERS_MAX
            + OBJECT_TAGS_MAX * 4 * (TAG_KEY_LEN_MAX + TAG_VALUE_LEN_MAX)
            + KEY_LEN_MAX
            + PRINCIPAL_LEN_MAX
            + 8_192
            < ENTRY_LEN_MAX as usize
    );
    // JSON escapes quotes and backslashes with a second byte.
    assert!(2 * XML_CORS_LEN_MAX as usize <= BUCKET_SETTING_LEN_MAX);
    assert!(2 * XML_WEBSITE_LEN_MAX as usize <= BUCKET_SETTING_LEN_MAX);
    // Each rule without an ID gets one of up to 8 characters, which is shorter than the tags around it.
    assert!(2 * XML_NOTIFICATION_LEN_MAX as usize <= BUCKET_SETTING_LEN_MAX);
    assert!(
        LIST_KEYS_MAX as usize * (KEY_LEN_MAX + OBJECT_HEADERS_MAX + 4_096) < RPC_ANSWER_LEN_MAX
    );
};

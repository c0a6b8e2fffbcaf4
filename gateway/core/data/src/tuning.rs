//! Tuning constants of the data path. They affect speed and timeouts, never correctness. Limits that other crates rely
//! on are in `cairn_model::limits`.

use std::time::Duration;

use cairn_model::limits;

/// Longest wait for the answer to one command or keep-alive call.
pub(crate) const METADATA_PATIENCE: Duration = Duration::from_secs(10);
/// Attempts at one metadata call while there is no leader.
pub(crate) const METADATA_ATTEMPTS: u32 = 12;
/// Longest time for all attempts of a query, and for beginning a session. A gateway that cannot reach a majority then
/// reports the failure while its client still waits.
pub(crate) const METADATA_WAIT: Duration = Duration::from_secs(8);
/// Longest time that a request waits for the outcome of a command. The command is still resolved in the background.
pub(crate) const OUTCOME_WAIT: Duration = Duration::from_secs(15);
/// Pause before the second attempt at a metadata call. It doubles up to [`METADATA_PAUSE_MAX`].
pub(crate) const METADATA_PAUSE: Duration = Duration::from_millis(25);
/// Longest pause between two attempts at a metadata call.
pub(crate) const METADATA_PAUSE_MAX: Duration = Duration::from_millis(800);
/// Attempts to learn the outcome of a command before its request is answered with "unknown". They outlast an election.
pub const RESOLVE_PATIENCE: u32 = METADATA_ATTEMPTS;
/// Attempts to learn the outcome of a command before its session is left to expire.
pub(crate) const RESOLVE_ATTEMPTS: u32 = 64;

/// How often the cluster view is refreshed.
pub(crate) const VIEW_REFRESH: Duration = Duration::from_secs(10);
/// How often background work that waits for the release of a restored store looks at the cached view.
pub(crate) const RELEASE_LOOK: Duration = Duration::from_millis(500);
/// How long new writes avoid a disk after a failed call. The time doubles while the disk keeps failing.
pub(crate) const DISK_DOWN: Duration = Duration::from_secs(2);
/// Longest time for which writes avoid a failing disk.
pub(crate) const DISK_DOWN_MAX: Duration = Duration::from_secs(60);
/// How often the status is read while a disk may be unresponsive. Nodes report their disks at this interval.
pub(crate) const DISK_STATUS_EVERY: Duration = Duration::from_secs(2);
/// Incarnations drawn in search of a partition with all disks available.
pub(crate) const INCARNATION_DRAWS: u32 = 32;
/// Rounds of prepare calls for one chunk.
pub(crate) const PREPARE_ROUNDS: u32 = 4;
/// How often the cluster view is read again for one chunk.
pub(crate) const VIEW_REREADS: u32 = 2;
/// Pause before disks are asked again after too few could be reached. It doubles up to [`PREPARE_PAUSE_MAX`]. A node
/// that restarts is away for about as long as [`OPEN_PATIENCE`].
pub(crate) const PREPARE_PAUSE: Duration = Duration::from_millis(50);
/// Longest pause before disks are asked again.
pub(crate) const PREPARE_PAUSE_MAX: Duration = Duration::from_millis(200);
/// Longest wait for one disk to reserve room, unless it is busy with other uploads.
pub(crate) const PREPARE_PATIENCE: Duration = Duration::from_secs(1);
/// Longest wait for enough disks to reserve room. A client learns within two seconds that it has to try again.
pub(crate) const OPEN_PATIENCE: Duration = Duration::from_millis(1_600);
/// A disk that accepts no cells of any upload for this long has failed.
pub(crate) const SHARD_WRITE_PATIENCE: Duration = Duration::from_secs(10);
/// Longest wait for one disk to accept the cells of one call. Clients give up after a minute.
pub(crate) const SHARD_WRITE_PATIENCE_MAX: Duration = Duration::from_secs(40);
/// Longest wait for disks to seal their shards. A busy disk first writes the cells that were sent ahead.
pub(crate) const SHARD_FINISH_PATIENCE: Duration = SHARD_WRITE_PATIENCE_MAX;
/// A disk that takes nothing of any upload for this long is given up, if the ack rule is met with its failure domain away.
pub(crate) const SHARD_FINISH_STALL: Duration = Duration::from_secs(4);
/// How long to wait for the remaining shards after the ack rule is met. The others are recorded as missing. The wait
/// continues for up to [`SHARD_WRITE_PATIENCE`] while their disks seal other shards at shorter intervals.
pub(crate) const SHARD_FINISH_GRACE: Duration = Duration::from_secs(2);
/// Longest wait for one disk to return cells.
pub(crate) const SHARD_READ_PATIENCE: Duration = Duration::from_secs(10);
/// How long to wait for the cells of a disk before reading other shards too, until enough latencies of the disk are
/// known.
pub(crate) const HEDGE_START: Duration = Duration::from_millis(250);
/// Shortest wait before other shards are read too. With a shorter one, a busy processor of the gateway would look like
/// a slow disk.
pub(crate) const HEDGE_MIN: Duration = Duration::from_millis(20);
/// Longest wait before other shards are read too, besides the time in the queue of the disk. No shorter wait makes a
/// disk slow.
pub(crate) const HEDGE_MAX: Duration = Duration::from_millis(250);
/// Hedges may add one shard read to so many needed ones, unless they bypass a slow disk.
pub(crate) const READS_PER_HEDGE: u32 = 20;
/// Shard reads that hedges may add at once after a quiet time.
pub(crate) const HEDGE_BURST: u32 = 64;
/// A disk is slow if it needs this many times as long as other disks, or as it usually does between two answers.
pub(crate) const SLOWER_BY: u32 = 4;
/// Longest time for which reads do not try a slow disk.
pub(crate) const SLOW_FOR: Duration = Duration::from_secs(10);
/// A new download is refused if a disk needs this long for the reads that wait already.
pub(crate) const READ_QUEUE_MAX: Duration = Duration::from_secs(6);
/// Pause before a read that cannot be refused asks a disk with a full queue again.
pub(crate) const BUSY_PAUSE: Duration = Duration::from_millis(250);
/// For how long such a read is repeated. Clients give up after a minute.
pub(crate) const BUSY_PATIENCE: Duration = Duration::from_secs(40);
/// Answers of a disk after which the wait is derived from its latencies.
pub(crate) const HEDGE_SAMPLES: u32 = 32;
/// Chunks of one upload that may be sealed in the background while the next chunk is written.
pub(crate) const SEALING_CHUNKS: usize = 2;

/// Suspect chunks that are read to find out whether they are lost, before a GET begins or a check asks the leader.
pub(crate) const SUSPECT_PROBES: usize = 2;
/// Chunks and manifests with lost data that a gateway remembers.
pub(crate) const KNOWN_LOSSES: usize = 1 << 14;
/// Chunk rows that one query reads ahead.
pub(crate) const CHUNK_ROWS_AHEAD: usize = 64;
/// Fewest stripes that one step of a reader reads, unless memory is scarce.
pub(crate) const READ_STRIPES: u64 = 2;
/// The same for readers of long ranges from their second step on, as far as the memory allows.
pub(crate) const READ_STRIPES_FAR: u64 = 4 * READ_STRIPES;
/// Steps of short stripes grow up to this many bytes of one shard. A storage node passes a longer read to another thread
/// even if it is cached, which costs a download a fifth more CPU time.
pub(crate) const SHARD_STEP_LEN_MAX: u64 = limits::MIB;
/// Chunks of which a gateway remembers that their cell tables are proven. They take 3 MiB.
pub(crate) const PROVEN_TABLES: usize = 1 << 16;
/// The most memory for cell tables. It is enough for those of 3 TiB.
pub(crate) const TABLE_CACHE_MAX: u64 = 256 << 20;
/// Attempts at one piece, each with a newer view or a newer chunk row.
pub(crate) const READ_ATTEMPTS: u32 = 4;

/// For how long further degraded uploads share a marker session. No node may be stopped until it has ended.
pub(crate) const MARKER_SESSION: Duration = Duration::from_secs(3);
/// How often the gateway sends keep-alives for its open sessions.
pub(crate) const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// A disk is late if it accepts cells or seals a shard at least this much later than enough others. A busy disk with 32
/// MB/s needs this time for the cells that all uploads together send ahead ([`limits::RPC_UPLOADS_AHEAD`]).
pub(crate) const LATE_BY: Duration = Duration::from_millis(500);
/// How many times in a row a disk must be late before writes with enough other disks leave it out.
pub(crate) const LATE_WRITES: u32 = 3;

/// Pages of a manifest that one query reads while their lengths are unknown.
pub(crate) const PAGES_AT_ONCE: u32 = 16;
/// Manifests whose page lengths are cached, at 16 bytes a page and at most 64 KiB each.
pub(crate) const MANIFESTS_KNOWN: usize = 256;

/// The bytes per second below which a client is slow.
pub(crate) const SLOW_CLIENT_RATE: u128 = 256 << 10;
/// The bytes after which a download shows the rate of its client. Fewer bytes may only have filled the sockets.
pub(crate) const DOWNLOAD_JUDGED_AFTER: u64 = 2 << 20;
/// The bytes of the chunks that may be written to a pool at the same time, however busy its disks are. Sixteen bodies fill
/// the lanes of a hashing thread.
pub(crate) const WRITING_MIN: u64 = 16 * limits::CHUNK_LEN_DEFAULT;
/// The disks keep up if a chunk waits less than this for them. They are behind if it waits twice as long.
pub(crate) const DISKS_KEEP_UP: Duration = Duration::from_millis(250);
/// How long a chunk may keep its turn while it waits for its client.
pub(crate) const TURN_CLIENT_WAIT: Duration = Duration::from_millis(200);
/// A new upload is refused if it would wait longer than this for its turn.
pub(crate) const WRITE_QUEUE_MAX: Duration = Duration::from_secs(20);
/// How often a waiting upload estimates its wait again.
pub(crate) const WRITE_QUEUE_LOOK: Duration = Duration::from_secs(2);
/// While an upload has waited this long for memory, further uploads are refused instead of waiting behind it.
pub(crate) const MEMORY_OVERDUE: Duration = Duration::from_secs(10);
/// How often a slow upload that holds the memory of fast clients checks whether they need it.
pub(crate) const MEMORY_LOOK: Duration = Duration::from_millis(250);
/// The time for the second cell of an upload that has waited for memory. A fast client has sent that cell already.
pub(crate) const QUEUED_CELL_WAIT: Duration = Duration::from_millis(100);
/// Longest wait of a request for the memory of its response. Some clients give up after 30 seconds.
pub(crate) const RESPONSE_PATIENCE: Duration = Duration::from_secs(20);
/// Longest wait of an upload for memory. Clients give up after a minute.
pub(crate) const MEMORY_PATIENCE: Duration = Duration::from_secs(50);

const _: () = assert!(PREPARE_PATIENCE.as_millis() < OPEN_PATIENCE.as_millis());
const _: () = assert!(READ_QUEUE_MAX.as_secs() < SHARD_READ_PATIENCE.as_secs());
const _: () = assert!(limits::CHUNK_LEN_MAX <= WRITING_MIN);
const _: () = assert!(KEEP_ALIVE.as_secs() * 4 < limits::SESSION_EXPIRY_SECS);
const _: () = assert!(LATE_BY.as_millis() < SHARD_FINISH_GRACE.as_millis());

/// The longest chunk that a copy makes of the short runs at the end of its range.
pub(crate) const TAIL_LEN: u64 = 4 << 20;
/// The runs that such a chunk can replace.
pub(crate) const TAIL_RUNS: usize = 32;
/// The places inside of chunks up to which a gateway remembers the checksum.
pub(crate) const CUTS_KNOWN: usize = 1_024;

/// The number of chunks of one object whose disks are looked up for an operator.
pub(crate) const CENSUS_CHUNKS_MAX: usize = 20_000;

//! The settings and limits of the Raft host.

use cairn_model::limits;
use cairn_store::View;
use std::time::Duration;

use crate::journal::JournalSettings;

/// Bytes of the log that are read at a time.
pub(super) const READ_BYTES: usize = 4 * limits::MIB as usize;
/// Bytes of the log that are read for one request to a follower.
pub(super) const APPEND_BYTES: usize = 512 << 10;
/// Most entries in one batch of the store.
pub(super) const APPLY_ENTRIES: usize = 512;
/// Most payload bytes in one batch of the store.
pub(super) const APPLY_BYTES: usize = 4 * limits::MIB as usize;
/// How many state hashes the store keeps.
pub(super) const HASHES_KEPT: u64 = 64;
/// Most reads that wait for one confirmation.
pub(super) const READS_WAITING: usize = 65_536;
/// How long a query waits for a follower to apply its read index. A follower on an SSD needs less, and the leader answers
/// sooner than a follower whose hard disk is busy.
pub(super) const LAG_MAX: Duration = Duration::from_millis(10);
/// Most proposals that wait to be passed to openraft. Further callers wait for a place.
pub(super) const PROPOSALS_WAITING: usize = 4_096;
/// Pause between two rounds of the housekeeper.
pub(super) const HOUSEKEEPING_EVERY: Duration = Duration::from_millis(500);
/// Most requests with entries that wait for the disk. A leader repeats a request that timed out, and the first one
/// still waits.
pub(super) const APPENDS_WAITING: usize = 16;
/// Most requests with entries that are on their way to one follower.
pub(super) const APPENDS_OVERLAPPING: u32 = 8;
/// From this round trip on, requests to other members overlap. In a local network they wait for each other, so that more
/// reads or entries share the next request.
pub(super) const SLOW_LINK: Duration = Duration::from_millis(5);
/// Most heartbeats that wait for the disk. Every linearizable read may send one, and a follower must accept them while
/// its disk is busy.
pub(super) const HEARTBEATS_WAITING: usize = 16_384;
/// Snapshots may use the space that clients have to leave free, except for this part of it (one eighth). So clients are
/// refused first, and there is still room for a snapshot.
pub(super) const LEFT_BY_SNAPSHOTS: u64 = 8;
/// How long the report of a member is valid. Each member answers its leader several times a second.
pub(super) const REPORT_VALID: Duration = Duration::from_secs(5);

/// Bytes of a snapshot in one message.
pub(super) const PIECE_BYTES: usize = 512 << 10;
/// Bytes of a snapshot in one message if the simulation wants many messages.
pub(super) const PIECE_BYTES_TINY: usize = 1 << 10;
/// Most bytes of entries in one message. Further entries are sent with the next one.
pub(super) const APPEND_MESSAGE_BYTES: usize = 960 << 10;
/// How many pieces in a row the receiver may ignore before the sender of a snapshot gives up.
pub(super) const PIECES_IGNORED_MAX: u32 = 8;
/// How often the sender asks whether a snapshot is installed.
pub(super) const POLL_INSTALL: Duration = Duration::from_millis(50);

/// The longest pause between two attempts to install a snapshot on a full disk.
pub(super) const INSTALL_PAUSE_MAX: Duration = Duration::from_secs(20);

/// Most entries that a learner may lack when it becomes a voter.
pub(super) const PROMOTE_LAG: u64 = 1_000;
/// How often the states of the voters are compared.
pub(super) const COMPARE_EVERY: Duration = Duration::from_millis(500);
/// How long the voters may differ without a majority before all of them stop.
pub(super) const SPLIT_MAX: Duration = Duration::from_secs(30);
/// How often the clocks of the voters are compared.
pub(super) const CLOCKS_EVERY: Duration = Duration::from_secs(2);
/// Time from a round without a median to the next one.
pub(super) const CLOCKS_RETRY: Duration = Duration::from_millis(500);
/// How long a median is valid.
pub(super) const CLOCKS_VALID: Duration = Duration::from_secs(15);

const _: () = {
    // A message has its entries or its piece, and at most a few KiB besides.
    assert!(APPEND_MESSAGE_BYTES as u64 + 16 * limits::KIB <= limits::WIRE_PAYLOAD_MAX);
    assert!(2 * APPENDS_OVERLAPPING as usize <= APPENDS_WAITING);
    assert!(PIECE_BYTES <= APPEND_MESSAGE_BYTES);
    // The entries of one read normally fit into one message.
    assert!(APPEND_BYTES + limits::ENTRY_LEN_MAX as usize + (160 << 10) <= APPEND_MESSAGE_BYTES);
};

/// The settings of a member.
#[derive(Clone, Debug)]
pub struct RaftSettings {
    /// The id of the cluster.
    pub cluster_id: [u8; 16],
    /// The id of this member.
    pub node_id: u64,
    /// The settings of the journal.
    pub journal: JournalSettings,
    /// The directory for snapshots on the disk.
    pub snapshot_dir: String,
    /// The file with the number of the store generation in use.
    pub pointer: String,
    /// Number of entries after which the store is synced.
    pub sync_entries: u64,
    /// Time after which a changed store is synced.
    pub sync_after: Duration,
    /// Number of entries after which a snapshot is built. A file of rows also waits until the log is long enough to be
    /// worth it. 0 turns this rule off.
    pub snapshot_entries: u64,
    /// Number of journal segments in use above which a snapshot is built even after fewer entries.
    pub snapshot_segments: usize,
    /// In a large store, these two limits and the number of journal files that are kept grow by up to this factor.
    pub log_factor_max: usize,
    /// Whether all members can read a checkpoint of these rows. Otherwise snapshots are files of rows.
    pub allows_checkpoints: fn(&dyn View) -> bool,
    /// Whether all members of a cluster with these rows record each other's counters, and know incarnations.
    pub counts_runs: fn(&dyn View) -> bool,
    /// The directory that messages name in `cairn restore`, as a word of the shell.
    pub restore_dir: String,
    /// With several voters, the number of entries below the newest snapshot that stay in the log for followers that are
    /// a little behind.
    pub log_kept: u64,
    /// The interval of the leader's heartbeats.
    pub heartbeat: Duration,
    /// A follower begins an election if it gets no heartbeat for a random time in this range.
    pub election: (Duration, Duration),
    /// Time after which the outcome of a proposal counts as unknown.
    pub propose_timeout: Duration,
    /// Time after which a call to another member has failed.
    pub call_timeout: Duration,
    /// Whether the directory belongs to a new member, whose id was never used before. Only then an empty directory
    /// answers the calls of other members. Without this setting an empty directory means that the journal is lost: the
    /// member may have voted or acknowledged entries, and must not do so again.
    pub joining: bool,
    /// Whether the feature level of an existing cluster rises only half a minute after a start. By then all gateways in
    /// other processes have called. A server without such gateways gives its operator this time to go back to the old
    /// build.
    pub delays_level: bool,
    /// Bytes of the disk that clients' data leaves free, because a store that cannot write its tables fails for good.
    pub keep_free: u64,
    /// Whether all work is done on the calling task, for deterministic simulations.
    pub inline: bool,
}

impl RaftSettings {
    /// The default settings.
    #[must_use]
    pub fn new(cluster_id: [u8; 16], node_id: u64) -> Self {
        Self {
            cluster_id,
            node_id,
            journal: JournalSettings::new(cluster_id, node_id),
            snapshot_dir: "snapshots".to_owned(),
            pointer: "generation".to_owned(),
            sync_entries: 50_000,
            sync_after: Duration::from_secs(30),
            snapshot_entries: 100_000,
            snapshot_segments: 8,
            log_factor_max: 1,
            allows_checkpoints: super::checkpoints::has_level,
            counts_runs: super::rejoin::has_level,
            restore_dir: "DIR".to_owned(),
            log_kept: 5_000,
            heartbeat: Duration::from_millis(200),
            election: (Duration::from_millis(800), Duration::from_millis(1_600)),
            propose_timeout: Duration::from_secs(10),
            call_timeout: Duration::from_secs(1),
            joining: false,
            delays_level: false,
            keep_free: 0,
            inline: false,
        }
    }

    /// The interval of heartbeats while the leader is idle. By default, it is that of the pings between all members.
    pub(super) fn idle_heartbeat(&self) -> Duration {
        self.heartbeat * 5 / 2
    }

    /// Makes the host and its journal do all work on the calling task.
    #[must_use]
    pub fn inline(mut self) -> Self {
        self.inline = true;
        self.journal.driver = crate::journal::Driver::Inline;
        self
    }
}

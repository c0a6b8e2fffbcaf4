//! How often replication looks for work, and how much it does at once.

use std::time::Duration;

use cairn_model::limits::{KIB, MIB};

/// The time between two looks for destinations, if there are some.
pub(crate) const LOOK_EVERY: Duration = Duration::from_secs(2);
/// The same while there are none.
pub(crate) const LOOK_RARELY: Duration = Duration::from_secs(10);
/// The time between two looks at a destination without work. New changes end the wait.
pub(crate) const IDLE: Duration = Duration::from_secs(5);
/// The time between two updates of the metrics.
pub(crate) const METRICS_EVERY: Duration = Duration::from_secs(5);
/// The rules that have series in the metrics.
pub(crate) const METRICS_RULES: usize = 1_000;
/// The time after which the position of a bucket without changes is stored, so that the log need not keep the changes of
/// other buckets.
pub(crate) const STORE_EVERY: Duration = Duration::from_secs(600);

/// The time between two entries of a gateway at work.
pub(crate) const TICK: Duration = Duration::from_millis(50);
/// The time after which a gateway at work stores an entry even without news, and reads its rules again.
pub(crate) const RENEW: Duration = Duration::from_secs(2);
/// A gateway sends no request if its last entry is older than this. Another gateway may soon take over.
pub(crate) const HOLDS: Duration = Duration::from_secs(10);
/// How long a gateway waits for requests of its predecessor that may still be on their way.
pub(crate) const SETTLE: Duration = Duration::from_secs(2);
/// How long a gateway waits for further changes before it releases a destination.
pub(crate) const LINGER: Duration = Duration::from_secs(5);
/// How long a gateway tries a destination without success before another gateway may try.
pub(crate) const STUCK: Duration = Duration::from_secs(60);
/// The time in which the other gateways can take such a destination.
pub(crate) const YIELD: Duration = Duration::from_secs(3);
/// The maximum time for the last entry of a gateway that stops.
pub(crate) const STOP: Duration = Duration::from_secs(2);

/// The time between two looks at the notes of other sites.
pub(crate) const LOOK_AT_SITES: Duration = Duration::from_millis(500);
/// How long a gateway waits after its start to hear whether its site was removed meanwhile.
pub(crate) const FIRST_CONTACT_MS: u64 = 30_000;
/// How long a change waits for a site that answers but does not receive it, for example because it is full.
pub(crate) const SITE_PATIENCE_MS: u64 = 5 * 60 * 1_000;

/// The changes that are read and not dealt with yet, after which no further page is read.
pub(crate) const WINDOW: usize = 4_096;
/// The keys of existing objects or of failures that wait, after which no further page is read.
pub(crate) const WALKED: usize = 1_000;
/// The failures that are checked in one tick for whether delete markers have to wait for them.
pub(crate) const FAILURES_CHECKED: usize = 16;
/// The length of the replicas and events in one entry.
pub(crate) const ENTRY_LEN: usize = 192 << 10;
/// The keys that are copied at the same time, to one destination and to one target.
pub(crate) const LANES: usize = 64;
/// How many of them can be existing objects or failures.
pub(crate) const WALK_LANES: usize = 16;
/// The long bodies that are sent to a target at the same time.
pub(crate) const STREAMS: usize = 8;
/// The parts of one object that are sent at the same time.
pub(crate) const PARTS_AT_ONCE: usize = 4;
/// The longest body that is read into memory, so that the signature protects it.
pub(crate) const WHOLE_LEN_MAX: u64 = 256 * KIB;
/// The length of the parts of an object that had none.
pub(crate) const PART_LEN: u64 = 16 * MIB;
/// The number of interruptions after which a long object without parts is sent in parts.
pub(crate) const INTERRUPTIONS: u32 = 2;
/// The longest piece of a body that is sent at once under a bandwidth limit.
pub(crate) const PIECE_LEN: usize = 32 << 10;
/// The longest range of a replica that one request reads.
pub(crate) const RANGE_LEN: u64 = MIB;
/// What a request counts towards a bandwidth limit besides its body.
pub(crate) const HEAD_LEN: u64 = 600;

/// The versions in a page of a verification. A listing of the destination has room for as many others.
pub(crate) const VERIFIED_PER_PAGE: u32 = 500;
/// The time after which such a page ends early. Commands wait for 30 seconds.
pub(crate) const VERIFY_PATIENCE: Duration = Duration::from_secs(20);
/// How often the beginning of a repair competes with the entries of the gateway at work.
pub(crate) const REPAIR_ATTEMPTS: u32 = 100;

/// How long a request may be without progress.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
/// The maximum time for the test of a target or a rule.
pub(crate) const TEST_PATIENCE: Duration = Duration::from_secs(20);
/// The pause after the first failed attempt at a key. It doubles up to [`PAUSE_MAX`].
pub(crate) const PAUSE: Duration = Duration::from_secs(1);
/// The longest pause after a failed attempt.
pub(crate) const PAUSE_MAX: Duration = Duration::from_secs(8);
/// How often a version may fail while the destination works, before it is listed as failed.
pub(crate) const STRIKES: u32 = 5;
/// How long it is known whether a destination works, and whether it keeps versions.
pub(crate) const HEALTH_KNOWN: Duration = Duration::from_secs(1);
/// The time after which failures are repeated without being asked for.
pub(crate) const RETRY_EVERY_MS: u64 = 3_600 * 1_000;
/// The age at which a version that waits causes an event, as on AWS.
pub(crate) const THRESHOLD_MS: u64 = 15 * 60 * 1_000;

const _: () = assert!(
    RENEW.as_secs() * 2 < HOLDS.as_secs()
        && HOLDS.as_secs() * 2 <= cairn_data::takeover::LAPSE.as_secs()
);
const _: () = assert!(
    ENTRY_LEN
        + cairn_model::limits::REPLICATION_PROGRESS_LEN_MAX
        + 2 * cairn_model::limits::REPLICA_LEN_MAX
        < cairn_model::limits::ENTRY_LEN_MAX as usize
);

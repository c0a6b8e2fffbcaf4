//! The intervals and sizes of the exchange.

use std::time::Duration;

/// How often a gateway looks whether it should pull, and how often the one that does stores its state.
pub(crate) const RENEW: Duration = Duration::from_secs(5);
/// The stored state of a line counts as outdated after this time.
pub(crate) const STATE_VALID_MS: u64 = 60_000;
/// How long a gateway answers other sites from the members that it has read.
pub(crate) const MEMBERS_VALID: Duration = Duration::from_secs(1);
/// How long a sender waits for rows before it answers without any.
pub(crate) const PULL_WAIT: Duration = Duration::from_secs(1);
/// How often it looks for rows meanwhile.
pub(crate) const PULL_LOOK: Duration = Duration::from_millis(200);
/// Pause of a receiver that has caught up, so that the next batch has more than one change.
pub(crate) const PULL_PAUSE: Duration = Duration::from_millis(50);
/// The first pause after a failure. It doubles with each further one.
const RETRY: Duration = Duration::from_millis(250);
const RETRY_MAX: Duration = Duration::from_secs(4);
/// The longest pause of a transfer that keeps failing.
const TRANSFER_RETRY_MAX: Duration = Duration::from_secs(60);
/// How long a line fetches no chunk after one has found no room.
pub(crate) const FULL_PAUSE: Duration = Duration::from_secs(10);
/// How long a round waits for a version that its peer cannot read but does not call lost. The version is then owed.
pub(crate) const UNREADABLE_PATIENCE: Duration = Duration::from_secs(600);
/// The pause between two attempts at all owed versions.
pub(crate) const OWED_PAUSE: Duration = Duration::from_secs(10);
pub(crate) const OWED_PAUSE_MAX: Duration = Duration::from_secs(3_600);
/// How long a round fetches chunks before it asks for a hold.
pub(crate) const HOLD_AFTER: Duration = Duration::from_secs(1);
/// How long a queue with an open hold waits for the next moment.
pub(crate) const MOMENT_PATIENCE: Duration = Duration::from_secs(30);
/// How long the received pieces of a chunk are kept while the line is down.
pub(crate) const PIECE_PATIENCE: Duration = Duration::from_secs(60);
/// The queues of one peer that are worked on at the same time.
pub(crate) const QUEUES_AT_ONCE: usize = 1_024;
/// Versions up to this length are small. They pass the larger ones of other buckets.
pub(crate) const SMALL_LEN: u64 = 4 << 20;
/// The rows of a round whose chunks are fetched at the same time.
pub(crate) const ROWS_AT_ONCE: usize = 48;
/// The chunks that travel at the same time, counted in pieces: for one bucket, and for all small and all large versions of a
/// peer. One bucket cannot take all places of a peer.
pub(crate) const BUCKET_PIECES: u32 = 128;
pub(crate) const PEER_PIECES: usize = 176;
/// The chunks of a version, and the pieces of a chunk, that are transferred at the same time.
pub(crate) const CHUNKS_AT_ONCE: usize = 8;
pub(crate) const PIECES_AT_ONCE: usize = 8;
/// The rows of one entry are at most this long. The rest is for the head and the fields of the entry.
pub(crate) const ENTRY_ROWS_LEN: usize = 192 << 10;
/// How often the offer of a connection is repeated.
pub(crate) const OFFER_EVERY: Duration = Duration::from_secs(1);
/// The connections that are opened to find a gateway that has asked for one. It asks again after [`RENEW`].
pub(crate) const OFFER_ATTEMPTS: usize = 8;
/// How long a removed site is still called, so that it learns of its removal.
pub(crate) const OFFER_AFTER_REMOVAL_MS: u64 = 3_600_000;
/// How long a request of an operator waits for the call of a site without an address. The command line waits for longer.
pub(crate) const OFFER_PATIENCE: Duration = Duration::from_secs(20);
/// How long the gateway that pulls may lack the connection of a site before one that has it takes over.
pub(crate) const HOLDER_PATIENCE: Duration = Duration::from_secs(15);
/// How long a token is valid.
pub(crate) const TOKEN_MS: u64 = 3_600_000;
/// How long a leaving site waits for the last changes, and then for an answer to its farewell.
pub(crate) const LEAVE_PATIENCE: Duration = Duration::from_secs(12);
/// How long a rotation of the master key waits for the peers to confirm the new key of the site.
pub(crate) const CONFIRMATION_PATIENCE: Duration = Duration::from_secs(15);
/// The earlier keys that sign a new key of the site. The signatures must fit into one request.
pub(crate) const ENDORSEMENTS_MAX: usize = 64;
/// One request compares for this long, or until it has found this many differences.
pub(crate) const COMPARE_TIME: Duration = Duration::from_secs(5);
pub(crate) const DIFFERENCES_MAX: usize = 1_000;
/// How often the sums of all buckets are compared, and how soon after a start, a repair or a new suspicion.
pub(crate) const AUDIT_EVERY: Duration = Duration::from_secs(300);
pub(crate) const AUDIT_SOON: Duration = Duration::from_secs(30);
/// The pause between automatic repairs. It doubles while differences remain, because each repair reads all rows.
pub(crate) const REPAIR_PAUSE: Duration = Duration::from_secs(600);
pub(crate) const REPAIR_PAUSE_MAX: Duration = Duration::from_secs(86_400);
/// The buckets that an order to repair can name. They must fit into one document.
pub(crate) const REPAIR_BUCKETS_MAX: usize = 32;
/// How often open conflicts are looked at if there are no new ones.
pub(crate) const CONFLICTS_EVERY: Duration = Duration::from_secs(30);
pub(crate) const METRICS_EVERY: Duration = Duration::from_secs(10);
/// Time limit for handing the work over when the gateway stops.
pub(crate) const STOP: Duration = Duration::from_secs(2);

/// The pause of a line after so many failures in a row.
pub(crate) fn retry(failures: u32) -> Duration {
    doubled(failures).min(RETRY_MAX)
}

/// The pause of a transfer after so many failures in a row.
pub(crate) fn transfer_retry(failures: u32) -> Duration {
    doubled(failures).min(TRANSFER_RETRY_MAX)
}

fn doubled(failures: u32) -> Duration {
    RETRY * (1 << failures.saturating_sub(1).min(10))
}

//! The Raft member that hosts the state machine. The consensus itself is openraft's.
//!
//! ```text
//!  propose(bytes) --> openraft --append--> Journal (log and vote, synced before every answer)
//!                        |
//!                        +--apply--> StateMachine --one batch--> OrderedStore (synced from time to time)
//!  read() --ReadIndex----+                                         state machine: keys from 0x01 on
//!                                                                  host:          keys with 0x00
//! ```
//!
//! The journal is the source of truth, and the store can always be rebuilt from a snapshot and the log. So the
//! store is synced only from time to time, and entries that a crash removes from it are applied again. The
//! host's rows record how far the store is, and prove that no batch is missing ([`rows`]). A store without this
//! proof is replaced ([`generations`], [`rebuild`]).
//!
//! | module | what it does |
//! |---|---|
//! | [`host`] | opens a member and stops it |
//! | [`opening`], [`salvage`] | open the files, and continue from what is intact in damaged ones |
//! | [`types`], [`messages`] | openraft's types, and their encoding |
//! | [`log_storage`], [`applier`] | the journal and the state machine behind openraft's traits |
//! | [`commit`], [`stores`] | turn applied entries into batches, and write them |
//! | [`proposals`], [`reads`] | propose entries, confirm linearizable reads |
//! | [`readers`] | chooses the thread on which a query reads the store |
//! | [`housekeeping`] | syncs the store, builds snapshots, purges the log |
//! | [`checkpoints`] | says when a checkpoint is due |
//! | [`scrubbing`], [`healing`] | verify the tables and the journal, and repair them while the member runs |
//! | [`conflicts`] | drops log entries that a received snapshot contradicts |
//! | [`network`], [`transport`] | call other members |
//! | [`receiving`], [`appending`] | answer their calls |
//! | [`sending`], [`transfer`] | send and receive snapshots |
//! | [`handover`], [`failover`] | give the leadership to another voter, and replace a leader whose process has ended |
//! | [`members`], [`forced`] | change the members, or make one voter a cluster of its own |
//! | [`standing`] | notices that the files of a member went back in time |
//! | [`rejoin`], [`set_aside`], [`fence`] | rebuild a member with unusable files from the other voters |
//! | [`agreement`], [`clocks`], [`stall`] | compare the voters' states and clocks, and detect a leader that hangs |
//! | [`vitals`], [`suspension`] | notice a stalled disk and stalled commits, and replace a host whose disk has failed |
//! | [`lateness`] | tells a slow disk from a busy one |
//! | [`renewal`] | replaces all files of this member, so that old values leave no trace |
//! | [`master_key`] | passes the master key between members |
//! | [`room`], [`levels`] | the members' free disk space and feature levels |
//! | [`gateways`] | the gateways of older builds, which keep the feature level low |
//! | [`offline`] | reads the rows of a stopped voter |
//! | [`stored_class`] | finds the erasure-coding scheme in the same files |
//! | [`disk_counters`] | finds the counters of the disks in the files of a stopped voter |
//! | [`new_voter`] | creates a single voter from restored rows |

mod agreement;
mod appending;
mod applier;
mod apply_stages;
mod checkpoints;
mod clocks;
mod commit;
mod conflicts;
mod disk_counters;
mod errors;
mod failover;
mod fence;
mod forced;
mod gateways;
mod generations;
mod handover;
mod healing;
mod heartbeats;
mod host;
mod housekeeping;
mod idle_heartbeats;
mod last_time;
mod lateness;
mod levels;
mod log_storage;
mod lost_rows;
mod master_key;
mod members;
mod messages;
pub mod network;
mod new_voter;
mod offline;
mod opening;
mod origin;
mod pipeline;
mod proposals;
mod readers;
mod reads;
mod rebuild;
mod receiving;
mod rejoin;
mod renewal;
mod room;
mod rows;
mod salvage;
mod scrubbing;
mod sending;
mod set_aside;
mod settings;
mod stall;
mod standing;
mod stored_class;
mod stores;
mod suspension;
mod transfer;
mod transport;
mod types;
mod vitals;

pub use crate::journal::LogPosition;
pub use applier::Applier;
pub use clocks::StampError;
pub use commit::AppliedEntry;
pub use disk_counters::StoredCounters;
pub use errors::{
    ForceError, InitializeError, Member, MembershipError, OpenError, ProposeError, RaftMetrics,
    ReadError, UpkeepError,
};
pub(crate) use forced::begin_after;
pub use forced::{become_only_voter, look_at_all_logs, look_at_log};
pub use generations::{FormerGeneration, StoreFactory, generation_number};
pub use host::RaftHost;
pub use last_time::last_time;
pub use lateness::Lateness;
pub use log_storage::LogStorage;
pub(crate) use master_key::LeaderVote;
pub use members::Members;
pub use new_voter::NewVoter;
pub use offline::OfflineRows;
pub use origin::SnapshotOrigin;
pub(crate) use readers::ReadKind;
pub(crate) use reads::{Freshness, OnLag};
pub(crate) use renewal::Renewal;
pub(crate) use room::Room;
pub(crate) use rows::Residue;
pub use rows::{RunningHash, StateHash};
pub use salvage::{Assessment, Condition, Damage, Loss, Remedy};
pub use set_aside::{
    SET_ASIDE, abandon_history, give_up_files, is_rejoining, rejoins_after, take_back,
};
pub use settings::RaftSettings;
pub use stored_class::stored_standard_class;
pub use transport::{RaftTransport, TransportError};
pub use types::{EntryBytes, RaftNode, Reply, TypeConfig};
pub use vitals::Impairment;

use bytes::Bytes;
use cairn_store::{Batch, View};

/// A committed entry for the state machine. Blank and membership entries are left out, so indexes may have
/// gaps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The position of the entry in the log.
    pub position: LogPosition,
    /// The proposed bytes.
    pub payload: Bytes,
}

/// The result of applying consecutive entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// The merged changes of all entries.
    pub changes: Batch,
    /// The result of each entry, in order.
    pub entries: Vec<AppliedEntry>,
    /// Whether the entries have deleted or replaced data that must leave the files of the member in time.
    pub has_deleted: bool,
}

/// The state machine has a bug, or its rows are damaged. The member stops. A refused request is not an error but a
/// reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("apply: {0}")]
pub struct ApplyError(#[source] pub cairn_world::ErrorMessage);

/// A deterministic state machine over an ordered store. It uses no clock, no randomness and no order of hash maps.
pub trait StateMachine: Send + 'static {
    /// Applies entries in order.
    ///
    /// `view` has all changes from before the call. An entry also sees the changes of the entries before it in the
    /// same call. The first byte of every key is 0x01 or higher.
    ///
    /// The host writes all changes as one batch. Its running hash covers the changes of each entry separately,
    /// because voters may apply the same entries in different groups.
    ///
    /// # Errors
    /// The member stops.
    fn apply(&mut self, view: &dyn View, entries: &[Committed]) -> Result<Applied, ApplyError>;

    /// The highest feature level that this build knows. Entries change their behaviour once all members know a level.
    fn level(&self) -> u32 {
        0
    }

    /// Drops all cached rows, because the store was opened or replaced.
    ///
    /// # Errors
    /// The member does not start, or stops.
    fn reset(&mut self, view: &dyn View) -> Result<(), ApplyError>;
}

//! Reads the rows of a stopped voter or of a snapshot, without Raft.
//!
//! These functions open the journal and the store as a start does, which writes to both. A caller that must not change
//! the voter's files passes a disk and stores that redirect the writes.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_store::{OrderedStore, View};
use cairn_world::{Disk, Entropy, ErrorMessage, WallMillis};

use super::errors::OpenError;
use super::generations::{Generations, StoreFactory};
use super::opening::{self, Opened};
use super::salvage::Assessment;
use super::settings::RaftSettings;
use super::stores::Stores;
use super::types::entry_in;
use super::{LogPosition, StateMachine as _, checkpoints, rebuild, rows};
use crate::journal::Journal;
use crate::service::Machine;
use crate::snapshot::SnapshotHandle;

/// Bytes of the log that are applied with one batch.
const REPLAY_BYTES: usize = 256 << 10;

/// The rows after one entry of the log.
pub struct OfflineRows {
    /// All rows.
    pub view: Box<dyn View>,
    /// The last entry that was applied.
    pub position: LogPosition,
    /// The state-machine time of that entry.
    pub time_ms: WallMillis,
    /// The voters of the cluster at that entry.
    pub voters: Vec<u64>,
}

impl OfflineRows {
    /// Opens the store of a voter, and applies the rest of its log. That includes entries which the voter does not know
    /// to be committed, because a leader may have acknowledged them.
    ///
    /// # Errors
    /// Those of a start, and a voter without a log.
    #[boxed]
    pub async fn of_voter(
        settings: &RaftSettings,
        disk: Arc<dyn Disk>,
        entropy: &dyn Entropy,
        stores: Arc<dyn StoreFactory>,
    ) -> Result<Self, OpenError> {
        let Opened {
            journal,
            shelf,
            generations,
            store,
            proof,
        } = opening::open(settings, &disk, entropy, &stores).await?;
        Machine.reset(store.view().as_ref())?;
        let stores = Stores::new(store.clone(), proof, generations, shelf, settings)?;
        replay(&journal, &stores)?;
        Self::of_store(store.as_ref())
    }

    /// Like [`OfflineRows::of_voter`], with the state from which `cairn restore` would continue. Later changes are missing.
    ///
    /// # Errors
    /// No state is left, or the files cannot be accessed.
    #[boxed]
    pub async fn of_damaged_voter(
        settings: &RaftSettings,
        disk: Arc<dyn Disk>,
        entropy: &dyn Entropy,
        stores: Arc<dyn StoreFactory>,
    ) -> Result<Self, OpenError> {
        Assessment::new(settings, &disk, &stores)?.cut_log(entropy)?;
        Self::of_voter(settings, disk, entropy, stores).await
    }

    /// Creates a store with the rows of a snapshot. `disk` gets the file that names the store.
    ///
    /// # Errors
    /// The snapshot is damaged, or the store cannot be written.
    pub fn of_snapshot(
        snapshot: &SnapshotHandle,
        disk: Arc<dyn Disk>,
        stores: Arc<dyn StoreFactory>,
    ) -> Result<Self, OpenError> {
        let mut generations = Generations::open(disk, "generation", stores)?;
        let store = rebuild::install(snapshot, &mut generations);
        let store = store.map_err(|error| OpenError::Io(ErrorMessage::of(&error)))?;
        Self::of_store(store.as_ref())
    }

    /// Takes the rows of a store as they are.
    ///
    /// # Errors
    /// The store is empty, cannot be read, or belongs to a newer build.
    pub fn of_store(store: &dyn OrderedStore) -> Result<Self, OpenError> {
        let view = store.view();
        Machine.reset(view.as_ref())?;
        let position = rows::applied(view.as_ref())?.position;
        let membership = rows::membership(&rows::membership_bytes(view.as_ref())?)?;
        Ok(Self {
            position: position.ok_or_else(|| OpenError::Io("the metadata is empty".into()))?,
            time_ms: checkpoints::time_of(view.as_ref()),
            voters: membership.voter_ids().collect(),
            view,
        })
    }
}

/// Applies the entries that the store lacks.
fn replay(journal: &Journal, stores: &Stores) -> Result<(), OpenError> {
    let end = journal.state().last.map_or(0, |last| last.index + 1);
    loop {
        let next = stores.applied().map_or(0, |applied| applied.index + 1);
        if next >= end {
            return Ok(());
        }
        let entries = journal.entries(next..end, REPLAY_BYTES)?;
        if entries.first().map(|first| first.position.index) != Some(next) {
            return Err(OpenError::Mismatch(format!("the log lacks entry {next}")));
        }
        let entries: Vec<_> = entries.iter().map(entry_in).collect::<Result<_, _>>()?;
        stores.apply(&mut Machine, &entries, &mut Vec::new())?;
    }
}

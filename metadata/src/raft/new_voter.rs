//! Creates the files of a single voter whose first state is not empty, for the restore of a complete backup.
//!
//! The caller writes rows straight into the store, because a log entry for each would write everything three times. The
//! result looks as if the voter had received a snapshot of those rows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cairn_store::{Batch, OrderedStore};
use cairn_world::{Disk, Entropy, ErrorMessage};
use openraft::Membership;

use super::errors::OpenError;
use super::forced::durably;
use super::generations::{Generations, StoreFactory};
use super::rows::{self, Progress};
use super::settings::RaftSettings;
use super::types::{RaftMembership, RaftNode, log_id};
use crate::journal::{Journal, LogPosition, Vote};
use crate::snapshot::{Shelf, SnapshotMeta};

/// A voter whose rows are being written.
pub struct NewVoter {
    settings: RaftSettings,
    disk: Arc<dyn Disk>,
    store: Arc<dyn OrderedStore>,
}

impl NewVoter {
    /// Creates the store in `disk`, which must be empty.
    ///
    /// # Errors
    /// The disk or the store failed.
    pub fn begin(
        settings: RaftSettings,
        disk: Arc<dyn Disk>,
        stores: Arc<dyn StoreFactory>,
    ) -> Result<Self, OpenError> {
        let store = Generations::open(Arc::clone(&disk), &settings.pointer, stores)?.current()?;
        Ok(Self {
            settings,
            disk,
            store,
        })
    }

    /// The store. All keys that the caller writes must belong to the state machine.
    #[must_use]
    pub fn store(&self) -> &dyn OrderedStore {
        self.store.as_ref()
    }

    /// Makes the rows durable, and writes a snapshot of them and a log that begins after it.
    ///
    /// # Errors
    /// The disk or the store failed.
    pub fn finish(self, entropy: &dyn Entropy) -> Result<(), OpenError> {
        let (settings, id) = (&self.settings, self.settings.node_id);
        let position = LogPosition {
            term: 1,
            leader: id,
            index: 1,
        };
        let nodes = BTreeMap::from([(id, RaftNode::default())]);
        let alone = Membership::new(vec![BTreeSet::from([id])], nodes)
            .map_err(|error| OpenError::Settings(error.to_string()))?;
        let progress = Progress {
            position: Some(position),
            ..Progress::default()
        };
        let meta = SnapshotMeta {
            position: progress.position,
            membership: rows::membership_row(&RaftMembership::new(Some(log_id(position)), alone)),
            hash: progress.hash,
        };
        let mut batch = Batch::default();
        rows::put_installed(&mut batch, &progress, &meta.membership);
        self.store.commit(&batch)?;
        self.store.persist()?;
        let disk = Arc::clone(&self.disk);
        let shelf = Shelf::open(disk, &settings.snapshot_dir, settings.cluster_id)?;
        shelf.build(&meta, self.store.view().as_ref())?;

        let journal = Journal::open(Arc::clone(&self.disk), settings.journal.clone(), entropy)?;
        let vote = Vote {
            term: position.term,
            leader: id,
            committed: false,
        };
        durably(|done| journal.save_vote(vote, done))
            .and_then(|()| durably(|done| journal.purge(position, done)))
            .map_err(|error| OpenError::Io(ErrorMessage::of(&error)))?;
        Ok(journal.close()?)
    }
}

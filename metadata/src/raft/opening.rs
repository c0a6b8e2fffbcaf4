//! Opens the journal, the snapshots and the store of a member. After damage the member starts only if it can prove that
//! nothing is missing.

use cairn_store::OrderedStore;
use cairn_world::{Disk, Entropy};
use std::sync::Arc;

use super::conflicts;
use super::errors::OpenError;
use super::generations::{Generations, StoreFactory};
use super::rebuild;
use super::rows::Proof;
use super::salvage::{Assessment, Condition};
use super::settings::{LEFT_BY_SNAPSHOTS, RaftSettings};
use crate::journal::{self, Journal, JournalError};
use crate::snapshot::Shelf;

/// The files of a member, which fit together.
pub(super) struct Opened {
    pub(super) journal: Journal,
    pub(super) shelf: Shelf,
    pub(super) generations: Generations,
    pub(super) store: Arc<dyn OrderedStore>,
    pub(super) proof: Proof,
}

pub(super) async fn open(
    settings: &RaftSettings,
    disk: &Arc<dyn Disk>,
    entropy: &dyn Entropy,
    stores: &Arc<dyn StoreFactory>,
) -> Result<Opened, OpenError> {
    let (error, is_journal) = match open_intact(settings, disk, entropy, stores).await {
        Err(error @ OpenError::Journal(JournalError::Damaged { .. })) => (error, true),
        Err(error @ (OpenError::Mismatch(_) | OpenError::Unrecoverable(_))) => (error, false),
        other => return other,
    };
    let lock = journal::lock(disk.as_ref(), &settings.journal)?;
    let assessment = Assessment::new(settings, disk, stores)?;
    if let Condition::Refused(damage) = assessment.condition() {
        return Err(OpenError::Damaged(damage.clone()));
    }
    if !is_journal || !assessment.is_complete() {
        return Err(error);
    }
    assessment.replace_journal(entropy)?;
    drop(lock);
    tracing::error!(%error, "the damaged journal was replaced, and no acknowledged change is missing: check the health of the disk");
    open_intact(settings, disk, entropy, stores).await
}

async fn open_intact(
    settings: &RaftSettings,
    disk: &Arc<dyn Disk>,
    entropy: &dyn Entropy,
    stores: &Arc<dyn StoreFactory>,
) -> Result<Opened, OpenError> {
    let journal = Journal::open(disk.clone(), settings.journal.clone(), entropy)?;
    let shelf = Shelf::open(disk.clone(), &settings.snapshot_dir, settings.cluster_id)?;
    let shelf = shelf.leaving(settings.keep_free / LEFT_BY_SNAPSHOTS);
    conflicts::resolve(&journal, &shelf).await?;
    let mut generations = Generations::open(disk.clone(), &settings.pointer, stores.clone())?;
    let (store, proof) = rebuild::open_store(&journal, &shelf, &mut generations)?;
    rebuild::distrust_damaged(&shelf, &proof);
    Ok(Opened {
        journal,
        shelf,
        generations,
        store,
        proof,
    })
}

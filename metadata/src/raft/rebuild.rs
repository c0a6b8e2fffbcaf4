//! Decides at the start whether the store can be kept, has to be rebuilt, or shows that the journal is damaged. Also
//! creates a store from a snapshot.

use bytes::Bytes;
use cairn_model::planted::{Bug, planted};
use cairn_store::{Batch, OrderedStore, StoreError};
use cairn_world::ErrorMessage;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

use super::LogPosition;
use super::errors::OpenError;
use super::generations::Generations;
use super::rows::{self, Progress, Proof};
use crate::journal::{Journal, JournalState};
use crate::snapshot::{Shelf, SnapshotError, SnapshotHandle};

/// Rows per batch while a snapshot is installed.
const INSTALL_ROWS: usize = 4_096;
/// Bytes per batch while a snapshot is installed.
const INSTALL_BYTES: usize = 1 << 20;

/// What to do with the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The store has the state after some entry of the log.
    Keep,
    /// The store is incomplete or too old. A snapshot and the log have everything.
    Rebuild(String),
    /// The store has applied entries that the journal does not have. The journal is damaged.
    Refuse(String),
}

/// Compares the store with the journal. `at` returns the journal's position at an index.
pub(super) fn judge(
    proof: &Result<Proof, String>,
    journal: &JournalState,
    at: impl Fn(u64) -> Option<LogPosition>,
) -> Verdict {
    let proof = match proof {
        Ok(proof) => proof,
        Err(reason) => return Verdict::Rebuild(reason.clone()),
    };
    let Some(applied) = proof.applied.position else {
        return match journal.purged {
            Some(purged) => Verdict::Rebuild(format!(
                "it is empty, the log begins behind {}",
                purged.index
            )),
            None => Verdict::Keep,
        };
    };
    if let Some(purged) = journal.purged
        && applied.index < purged.index
    {
        return Verdict::Rebuild(format!(
            "entry {} is applied, the log begins behind {}",
            applied.index, purged.index
        ));
    }
    let known = match journal.purged {
        Some(purged) if purged.index == applied.index => Some(purged),
        _ => at(applied.index),
    };
    match known {
        Some(known) if known == applied => Verdict::Keep,
        Some(known) => Verdict::Refuse(format!(
            "entry {} was applied under term {}, the log has it under term {}",
            applied.index, applied.term, known.term
        )),
        // A snapshot was installed, and the log is not purged up to it yet.
        None if proof.installed == Some(proof.applied) => Verdict::Keep,
        None => Verdict::Refuse(format!(
            "entry {} was applied, the log ends at {:?}",
            applied.index,
            journal.last.map(|last| last.index)
        )),
    }
}

/// Why a store could not be rebuilt.
#[derive(Debug, thiserror::Error)]
pub(super) enum RebuildError {
    /// There is a gap between the newest good snapshot and the log. Another member has to send a snapshot.
    #[error("no good snapshot reaches the log, which begins behind entry {0}")]
    NoSnapshot(u64),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("store generation: {0}")]
    Io(#[from] std::io::Error),
}

/// Creates the next generation from the newest good snapshot that reaches the log and is not newer than `upto`. If the
/// log has all entries, the generation begins empty. It is durable when the function returns, but not in use yet.
pub(super) fn prepare(
    journal: &Journal,
    shelf: &Shelf,
    generations: &Generations,
    upto: Option<LogPosition>,
) -> Result<Arc<dyn OrderedStore>, RebuildError> {
    let purged = journal.state().purged;
    // Damaged snapshots are given up only once something replaces them, because their other tables may be the last copies.
    let mut damaged = Vec::new();
    let give_up = |damaged: &[SnapshotHandle]| damaged.iter().for_each(|one| shelf.distrust(one));
    for snapshot in shelf.snapshots() {
        let position = snapshot.meta().position;
        if !reaches_log(position, purged) || upto.is_some() && position > upto {
            continue;
        }
        match prepare_from(&snapshot, generations) {
            Ok(store) => {
                give_up(&damaged);
                return Ok(store);
            }
            Err(RebuildError::Snapshot(error)) if error.is_damage() => {
                tracing::error!(%error, "a snapshot is damaged, trying an older one");
                damaged.push(snapshot);
            }
            Err(error) => return Err(error),
        }
    }
    match purged {
        Some(purged) => Err(RebuildError::NoSnapshot(purged.index)),
        None => {
            let store = generations.prepare()?;
            store.persist()?;
            give_up(&damaged);
            Ok(store)
        }
    }
}

/// Whether a log that begins after `purged` has all entries after a state.
pub(super) fn reaches_log(state: Option<LogPosition>, purged: Option<LogPosition>) -> bool {
    state.map(|at| at.index) >= purged.map(|at| at.index)
}

/// Creates the next generation from a snapshot. It is durable and in use when the function returns.
pub(super) fn install(
    snapshot: &SnapshotHandle,
    generations: &mut Generations,
) -> Result<Arc<dyn OrderedStore>, RebuildError> {
    let store = prepare_from(snapshot, generations)?;
    generations.switch()?;
    Ok(store)
}

/// The snapshot is verified while it is read, so the generation must not be used after an error.
fn prepare_from(
    snapshot: &SnapshotHandle,
    generations: &Generations,
) -> Result<Arc<dyn OrderedStore>, RebuildError> {
    let store = match snapshot.image() {
        Some(image) => {
            let imported = generations.import(image);
            if imported.is_err() {
                // The caller tries an older snapshot if this one is the cause.
                snapshot.check()?;
            }
            imported?
        }
        None => insert_rows(snapshot, generations.prepare()?)?,
    };
    let mut batch = Batch::default();
    rows::remove_all(&mut batch, store.view().as_ref())?;
    let meta = snapshot.meta();
    let progress = Progress {
        position: meta.position,
        hash: meta.hash,
    };
    // These rows come last, because a store without them is not kept.
    rows::put_installed(&mut batch, &progress, &meta.membership);
    store.commit(&batch)?;
    sync_installed(store.as_ref())?;
    Ok(store)
}

fn insert_rows(
    snapshot: &SnapshotHandle,
    store: Arc<dyn OrderedStore>,
) -> Result<Arc<dyn OrderedStore>, SnapshotError> {
    let mut batch = Batch::default();
    let mut bytes = 0;
    snapshot.for_each(|key: Bytes, value: Bytes| {
        bytes += key.len() + value.len();
        batch.put(key.to_vec(), value);
        if batch.changes.len() >= INSTALL_ROWS || bytes >= INSTALL_BYTES {
            store.commit(&std::mem::take(&mut batch))?;
            bytes = 0;
        }
        Ok(())
    })?;
    store.commit(&batch)?;
    Ok(store)
}

/// Syncs a store that was created from a snapshot, before it is used.
fn sync_installed(store: &dyn OrderedStore) -> Result<(), StoreError> {
    if planted(Bug::SnapshotNotSynced) {
        Ok(())
    } else {
        store.persist()
    }
}

/// Verifies all tables. Their sums also cover the filters and indexes, whose damage can hide a row without an error. In an
/// engine without tables, every row is read in the order of the keys and by its key.
pub(super) fn read_through(store: &dyn OrderedStore) -> Result<(), StoreError> {
    let tables = store.tables();
    if !tables.is_empty() {
        return Ok(tables.iter().try_for_each(|table| table.verify())?);
    }
    let (all, view) = (store.saved_view()?, store.view());
    let mut found = Ok(());
    let mut see = |key: &[u8], value: &[u8]| {
        found = match view.get(key) {
            Ok(by_key) if by_key.as_deref() == Some(value) => return ControlFlow::Continue(()),
            Ok(_) => {
                let key = key.escape_ascii();
                let differs = format!("the row {key} has another value when it is read by its key");
                Err(StoreError::Failed(differs.into()))
            }
            Err(error) => Err(error),
        };
        ControlFlow::Break(())
    };
    all.visit(Bound::Unbounded, Bound::Unbounded, &mut see)?;
    found
}

/// Opens the store in use. Replaces it with a new one if it is not complete. If that is impossible, a single voter keeps a
/// store with damaged tables, because its other rows are all that is left.
pub(super) fn open_store(
    journal: &Journal,
    shelf: &Shelf,
    generations: &mut Generations,
) -> Result<(Arc<dyn OrderedStore>, Proof), OpenError> {
    let judged = generations.current().and_then(|store| {
        let diverged = rows::diverged(store.view().as_ref())?;
        let proof = rows::prove(store.view().as_ref())?;
        Ok((store, proof, diverged))
    });
    let mut damaged = None;
    let reason = match judged {
        Ok((_, _, Some(index))) => return Err(OpenError::Diverged(index)),
        Ok((store, proof, None)) => {
            match judge(&proof, &journal.state(), |index| journal.position(index)) {
                Verdict::Keep => {
                    let proof = proof.map_err(OpenError::Unrecoverable)?;
                    let Some(reason) = damage_if_doubted(store.as_ref(), generations)? else {
                        generations.trust()?;
                        return Ok((store, proof));
                    };
                    let membership = rows::membership_bytes(store.view().as_ref());
                    if membership.is_ok_and(|bytes| is_only_voter(&bytes, journal.node_id())) {
                        damaged = Some((store, proof));
                    }
                    reason
                }
                Verdict::Refuse(reason) => return Err(OpenError::Mismatch(reason)),
                Verdict::Rebuild(reason) => reason,
            }
        }
        // The files may be good, and the same error could stop a new store too.
        Err(error @ StoreError::Inaccessible(_)) => return Err(error.into()),
        // The engine has lost rows, but the snapshot and the log have them.
        Err(error @ StoreError::Failed(_)) => error.to_string(),
    };
    tracing::error!(%reason, "the store is discarded and rebuilt");
    let store = match prepare(journal, shelf, generations, None) {
        Ok(store) => store,
        Err(error @ RebuildError::NoSnapshot(_)) => {
            tracing::error!(%error, "the store cannot be rebuilt, so it stays as it is");
            return damaged.ok_or_else(|| OpenError::Unrecoverable(format!("{error}; {reason}")));
        }
        Err(error) => return Err(OpenError::Io(ErrorMessage::of(&error))),
    };
    drop(damaged);
    generations.switch()?;
    if let Err(error) = generations.remove_previous() {
        tracing::warn!(%error, "the discarded store could not be removed, the next start tries again");
    }
    let proof = rows::prove(store.view().as_ref())?.map_err(OpenError::Unrecoverable)?;
    Ok((store, proof))
}

/// Checks every row if a read has failed before. Returns what is damaged.
fn damage_if_doubted(
    store: &dyn OrderedStore,
    generations: &Generations,
) -> Result<Option<String>, StoreError> {
    if !generations.is_doubted() {
        return Ok(None);
    }
    tracing::warn!("a read of the store has failed before, so every row is checked now");
    damage_in(read_through(store))
}

/// The text of an error that shows damage. Other errors are passed on.
pub(super) fn damage_in(checked: Result<(), StoreError>) -> Result<Option<String>, StoreError> {
    match checked {
        Ok(()) => Ok(None),
        Err(error @ StoreError::Failed(_)) => Ok(Some(error.to_string())),
        Err(error @ StoreError::Inaccessible(_)) => Err(error),
    }
}

/// Whether `node_id` is the only voter in an encoded membership.
pub(super) fn is_only_voter(membership: &[u8], node_id: u64) -> bool {
    rows::membership(membership).is_ok_and(|members| members.voter_ids().eq([node_id]))
}

/// Verifies the snapshots that are newer than the store, because openraft installs the newest one.
pub(super) fn distrust_damaged(shelf: &Shelf, proof: &Proof) {
    for snapshot in shelf.snapshots() {
        if snapshot.meta().position <= proof.applied.position {
            return;
        }
        match snapshot.verify() {
            Ok(()) => return,
            Err(error) => {
                tracing::error!(%error, "a snapshot is damaged");
                shelf.distrust(&snapshot);
            }
        }
    }
}

#[cfg(test)]
mod tests;

//! Replaces all files of this member, so that values that were replaced or removed leave no trace on its disks.
//!
//! ```text
//!   journal      continues in a new file; the old ones are removed once their entries are purged
//!   store        writes its rows again
//!   snapshots    new ones replace those that were built before
//!   marker row   says that this is done; a store that is created from a snapshot lacks it
//! ```
//!
//! A crash at any time is harmless, because the next attempt begins from the start.

use bytes::Bytes;
use cairn_store::{RewritePace, StoreError};
use cairn_world::{Disk as _, ErrorMessage};
use std::io;
use std::sync::Arc;

use super::errors::UpkeepError;
use super::host::RaftHost;
use super::rows::{self, Residue};
use super::set_aside::SET_ASIDE;
use super::settings::HOUSEKEEPING_EVERY;
use crate::snapshot::SnapshotHandle;

/// Why a member replaces its files.
pub(crate) enum Renewal {
    /// They contain secret keys in clear text.
    ClearText,
    /// They contain deleted data. This also carries out the request for a purge with this revision.
    Deletions(Bytes),
}

fn failed(error: impl std::error::Error + 'static) -> UpkeepError {
    UpkeepError(ErrorMessage::of(&error))
}

impl RaftHost {
    /// Whether [`Renewal::ClearText`] has succeeded since the store was created.
    pub(crate) fn is_renewed(&self) -> Result<bool, StoreError> {
        rows::is_renewed(self.stale_view().as_ref())
    }

    /// The deleted data that the files may still contain.
    pub(crate) fn residue(&self) -> Result<Residue, StoreError> {
        rows::residue(self.stale_view().as_ref())
    }

    /// Replaces [`Residue::Unknown`] with a time.
    pub(crate) async fn assume_residue(&self, since_ms: u64) -> io::Result<()> {
        let stores = self.inner.stores.clone();
        let assume = move || stores.assume_residue(since_ms).map_err(io::Error::other);
        self.blocking(assume).await
    }

    /// The request of the last [`Renewal::Deletions`] since the store was created.
    pub(crate) fn purged(&self) -> Result<Bytes, StoreError> {
        rows::purged(self.stale_view().as_ref())
    }

    /// The bytes of the store's files.
    pub(crate) async fn store_len(&self) -> io::Result<u64> {
        let stores = self.inner.stores.clone();
        let measure = move || stores.tables().iter().map(|table| table.size()).sum();
        self.blocking(measure).await
    }

    /// Whether the member may have files that it has set aside, which no renewal replaces.
    pub(crate) async fn has_set_aside(&self) -> bool {
        let (disk, shelf) = (self.inner.disk.clone(), self.shelf().clone());
        let look = move || match disk.list(SET_ASIDE) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => shelf.has_distrusted_rows(),
            _ => Ok(true),
        };
        self.blocking(look).await.unwrap_or(true)
    }

    /// Removes all traces of the rows that were replaced or removed before the call. Requests are served during this time.
    /// A single voter proposes `spare`, an entry that changes nothing, because it keeps two snapshots of different entries.
    ///
    /// # Errors
    /// The member has stopped, or has no room for another copy of its rows. It can be tried again.
    pub(crate) async fn renew_files(
        &self,
        renewal: Renewal,
        pace: &Arc<RewritePace>,
        spare: Bytes,
    ) -> Result<(), UpkeepError> {
        let (journal, stores) = (self.inner.journal.clone(), self.inner.stores.clone());
        let _one = self.inner.stores.renewing.lock().await;
        // The new tables and their copies in a checkpoint exist beside the old ones.
        let len = self.store_len().await.map_err(failed)?;
        let len = len.max(stores.snapshot_expected());
        if !stores.shelf.has_room(2 * len) {
            return Err(UpkeepError(
                "the disk has no free space for another copy of the rows".into(),
            ));
        }
        let (rewriting, pace) = (stores.clone(), pace.clone());
        let rewrite = move || {
            let generation = rewriting.begin_renewal();
            let last = journal.renew().map_err(io::Error::other)?;
            // The new file is begun by the next write, which an idle store would not make.
            let written = journal.append(Vec::new(), Box::new(drop));
            written.map_err(io::Error::other)?;
            let old = rewriting.rewrite(&pace).map_err(io::Error::other)?;
            Ok((generation, last.unwrap_or(0), old))
        };
        let (generation, last, old) = self.blocking(rewrite).await.map_err(failed)?;
        tracing::info!("the tables of the metadata are replaced");
        if stores.makes_checkpoints() {
            // Even a checkpoint of the last entry can have old tables, so two new ones displace all others.
            self.snapshot().await?;
            self.snapshot().await?;
        }
        self.replace_snapshots(last, spare).await?;
        tracing::info!("the snapshots of the metadata are replaced");
        while !self.inner.journal.is_renewed() {
            // openraft may have ignored the newest snapshot, because it was taking another one.
            if self.metrics().snapshot.is_none_or(|at| at.index < last) {
                self.snapshot().await?;
            }
            // openraft may postpone this too.
            let purged = self.inner.raft.trigger().purge_log(last).await;
            purged.map_err(failed)?;
            self.pause().await?;
        }
        tracing::info!("the journal is replaced");
        // A running backup, audit or transfer keeps old tables. The housekeeper removes those of checkpoints.
        while !old.are_gone() || stores.shelf.has_surplus_tables() {
            // Each sync lets the store remove tables that no view needs any more.
            self.sync().await?;
            self.pause().await?;
        }
        let mark = move || {
            stores
                .mark_renewed(generation, last, renewal)
                .map_err(io::Error::other)
        };
        if self.blocking(mark).await.map_err(failed)? {
            Ok(())
        } else {
            Err(UpkeepError("the store was replaced by a snapshot".into()))
        }
    }

    /// Waits for the next round. Fails if the member has stopped.
    async fn pause(&self) -> Result<(), UpkeepError> {
        self.inner.clock.note_activity();
        self.inner.clock.sleep(HOUSEKEEPING_EVERY).await;
        if self.is_stopped() || self.inner.stores.failed() {
            Err(UpkeepError("the member has stopped".into()))
        } else {
            Ok(())
        }
    }

    /// Builds snapshots until enough of them include entry `last`, and removes all older ones.
    async fn replace_snapshots(&self, last: u64, spare: Bytes) -> Result<(), UpkeepError> {
        let shelf = &self.inner.stores.shelf;
        loop {
            let needed = if self.is_alone() { 2 } else { 1 };
            let index = |snapshot: &SnapshotHandle| snapshot.meta().position.map(|at| at.index);
            let mut snapshots = shelf.snapshots();
            snapshots.retain(|snapshot| !snapshot.is_damaged() && index(snapshot) >= Some(last));
            if snapshots.len() >= needed {
                return shelf.prune(needed).map_err(failed);
            }
            let applied = self.inner.stores.applied().map(|at| at.index);
            if applied < Some(last) {
                self.pause().await?;
            } else if snapshots.first().map(index) == Some(applied) {
                // The next snapshot needs another entry. If this proposal fails, the next round repeats it.
                let _ = self.propose(spare.clone()).await;
                self.pause().await?;
            } else {
                self.snapshot().await?;
                self.pause().await?;
            }
        }
    }
}

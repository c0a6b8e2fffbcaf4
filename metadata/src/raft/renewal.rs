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
use cairn_store::StoreError;
use cairn_world::ErrorMessage;
use std::io;

use super::errors::UpkeepError;
use super::host::RaftHost;
use super::rows;
use super::settings::HOUSEKEEPING_EVERY;
use crate::snapshot::SnapshotHandle;

fn failed(error: impl std::error::Error + 'static) -> UpkeepError {
    UpkeepError(ErrorMessage::of(&error))
}

impl RaftHost {
    /// Whether [`RaftHost::renew_files`] has succeeded since the store was created.
    pub(crate) fn is_renewed(&self) -> Result<bool, StoreError> {
        rows::is_renewed(self.stale_view().as_ref())
    }

    /// Removes all traces of values in rows like those of `kind` that were replaced or removed before the call. Requests
    /// are served during this time. A single voter proposes `spare`, an entry that changes nothing, because it keeps two
    /// snapshots of different entries.
    ///
    /// # Errors
    /// The member has stopped, or has no room for another copy of its rows. It can be tried again.
    pub(crate) async fn renew_files(&self, kind: u8, spare: Bytes) -> Result<(), UpkeepError> {
        let (journal, stores) = (self.inner.journal.clone(), self.inner.stores.clone());
        if !stores
            .shelf
            .has_room(2 * stores.snapshot_expected().max(stores.shelf.newest_len()))
        {
            return Err(UpkeepError(
                "the disk has no free space for another copy of the rows".into(),
            ));
        }
        let generation = stores.generation();
        let renew = move || journal.renew().map_err(io::Error::other);
        let last = self.blocking(renew).await.map_err(failed)?.unwrap_or(0);
        let rewriting = stores.clone();
        let rewrite = move || rewriting.rewrite(kind).map_err(io::Error::other);
        let old = self.blocking(rewrite).await.map_err(failed)?;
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
        while !old.are_gone() {
            // Each sync lets the store remove tables that no view needs any more.
            self.sync().await?;
            self.pause().await?;
        }
        let mark = move || {
            stores
                .mark_renewed(generation, last)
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
            let is_alone = self.members().voters.len() == 1;
            let needed = if is_alone { 2 } else { 1 };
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

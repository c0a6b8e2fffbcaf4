//! Finds and deletes stray shards: those of slots that have left a disk.
//!
//! Their chunks are alive, so a release that arrives late must not be carried out. The slot may have returned, and the
//! shard on this disk may be the only one again. Three rules prevent that:
//!
//! - The node must have read the row of the partition, and it must have exactly the epoch of the release.
//! - No rebuild may have been ordered at an epoch that the node has not read yet.
//! - A rebuild looks at the disk only after all releases that have passed these checks are carried out.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use cairn_boxed::boxed;
use cairn_model::planted::{Bug, planted};
use cairn_model::{DiskId, Incarnation, limits};
use cairn_rpc::{DiskSlots, ReleasedShard, ShardError, ShardFound, ShardRelease, StrayPage};

use super::{OpenDisk, StorageNode, fence};
use crate::tuning::STRAY_SCAN_ROWS;
use crate::volume::{Job, Volume};

impl OpenDisk {
    /// Waits until the releases that have been accepted so far are carried out.
    pub(super) async fn await_releases(&self) {
        drop(self.releasing.lock().await);
    }
}

fn strays(
    volume: &Volume,
    slots: &DiskSlots,
    after: Option<(Incarnation, u8)>,
) -> Result<StrayPage, ShardError> {
    let mut page = StrayPage::default();
    let mut scanned = 0;
    let scan = volume.index.each_live(after, |entry| {
        let shard = entry.found();
        if !slots.has(shard.incarnation, shard.shard) {
            page.shards.push(shard);
        }
        scanned += 1;
        if scanned >= STRAY_SCAN_ROWS || page.shards.len() >= limits::RPC_STRAYS_MAX {
            page.next = Some((shard.incarnation, shard.shard));
        }
        page.next.is_none()
    });
    scan.map_err(|error| volume.index_unread(&error))?;
    Ok(page)
}

fn find(volume: &Volume, wanted: Vec<ShardFound>) -> Result<Vec<ShardFound>, ShardError> {
    // A disk that has failed is about to be given up, so its shards are no reason to delete other copies.
    volume.check()?;
    let mut found = Vec::new();
    for shard in wanted {
        let entry = volume.locate(shard.incarnation, shard.shard)?;
        if entry.is_some_and(|entry| entry.chunk == shard.chunk) {
            found.push(shard);
        }
    }
    Ok(found)
}

#[boxed]
impl ShardRelease for StorageNode {
    async fn strays(
        &self,
        disk: DiskId,
        slots: DiskSlots,
        after: Option<(Incarnation, u8)>,
    ) -> Result<StrayPage, ShardError> {
        let disk = self.disk(disk)?;
        disk.on_reader(move |volume| strays(volume, &slots, after))
            .await
    }

    async fn find(
        &self,
        disk: DiskId,
        shards: Vec<ShardFound>,
    ) -> Result<Vec<ShardFound>, ShardError> {
        let disk = self.disk(disk)?;
        disk.on_reader(move |volume| find(volume, shards)).await
    }

    async fn release(
        &self,
        disk: DiskId,
        generation: u16,
        shards: Vec<ReleasedShard>,
    ) -> Result<(), ShardError> {
        let disk = self.disk(disk)?;
        let lock = Arc::clone(&disk.releasing).lock_owned().await;
        fence::check(&self.generation, generation)?;
        disk.volume.check_deletion()?;
        if !planted(Bug::ReleaseIgnoresEpoch) {
            let ordered = self.rebuild_epoch.load(Ordering::SeqCst);
            self.partitions
                .check_release(generation, &shards, ordered)?;
        }
        let shards = shards.into_iter().map(|one| one.shard).collect();
        disk.commit(|ack| Job::Release { shards, lock, ack }).await
    }
}

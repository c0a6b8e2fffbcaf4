//! Reads the index by incarnation and the inventories of disks side by side, one [range](ComparedRange) at a time.
//!
//! The disks are asked anew for each range, and after the index was read. So a shard that a disk does not list was not
//! merely written too late. The page of each disk follows how many shards it had in the range before.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_model::{DiskId, Incarnation, limits};
use cairn_rpc::{ShardFound, ShardRoutes};
use cairn_world::buggify;
use futures_util::{StreamExt as _, stream};

use super::DISK_TIMEOUT;
use super::inventory::{self, ComparedRange, DiskPage, IndexPage};
use super::leader_task::StepError;
use super::pace::within;
use crate::replica::Replica;

/// Pause between two ranges, for foreground work.
pub const PAUSE: Duration = Duration::from_millis(20);
/// The most keys of the index in a range, and the most shards of a disk.
pub const RANGE: usize = 4_096;
/// The keys in a range when the simulation wants many of them.
const SMALL_RANGE: usize = 8;
/// The smallest page of a disk. It passes an incarnation even if the disk has all of its shards.
const PAGE_MIN: usize = 2 * limits::SHARDS_MAX as usize;
/// Disks that are called at the same time.
const CONCURRENT_DISKS: usize = 16;

/// What a walk is for. It matters only while an older store has no index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WalkGoal {
    /// Shards that the disks lack. The chunk rows are sorted instead of the index.
    Lacking,
    /// Shards that no row names. All count as surplus, and the caller looks them up.
    Surplus,
}

/// A range, and the disks that it says nothing about.
pub(super) struct WalkStep {
    pub(super) range: ComparedRange,
    pub(super) failed: BTreeMap<DiskId, StepError>,
}

impl WalkStep {
    /// The range, if all disks have answered.
    pub(super) fn complete(self) -> Result<ComparedRange, StepError> {
        self.failed.into_values().next().map_or(Ok(self.range), Err)
    }
}

/// A walk. Its caller has the position.
pub(super) struct DiskWalk {
    metadata: Arc<dyn Replica>,
    routes: Arc<dyn ShardRoutes>,
    goal: WalkGoal,
    /// The end of the last range.
    reached: Option<Incarnation>,
    /// The keys from there on that are read already.
    index: IndexPage,
    keys_per_range: usize,
    /// How many shards each disk had in the last range.
    counts: BTreeMap<DiskId, usize>,
}

impl DiskWalk {
    pub(super) fn new(
        metadata: &Arc<dyn Replica>,
        routes: &Arc<dyn ShardRoutes>,
        goal: WalkGoal,
    ) -> Self {
        Self {
            metadata: Arc::clone(metadata),
            routes: Arc::clone(routes),
            goal,
            reached: None,
            index: IndexPage::default(),
            keys_per_range: RANGE,
            counts: BTreeMap::new(),
        }
    }

    /// Compares a range that begins with `from`, and ends before `until` at the latest.
    pub(super) async fn step(
        &mut self,
        from: Incarnation,
        until: Option<Incarnation>,
        disks: &BTreeSet<DiskId>,
    ) -> Result<WalkStep, StepError> {
        if self.reached.take() != Some(from) {
            self.index = IndexPage {
                next: Some(from),
                ..IndexPage::default()
            };
            self.counts.clear();
            self.keys_per_range = if buggify("inventory-window-small") {
                SMALL_RANGE
            } else {
                RANGE
            };
        }
        self.read_keys().await?;
        let most = (limits::INVENTORY_WINDOW / disks.len().max(1)).clamp(PAGE_MIN, RANGE);
        let calls: Vec<_> = disks
            .iter()
            .map(|disk| self.page(*disk, from, most))
            .collect();
        let answers: Vec<_> = stream::iter(calls)
            .buffered(CONCURRENT_DISKS)
            .collect()
            .await;
        let mut pages = Vec::new();
        let mut failed = BTreeMap::new();
        for (disk, answer) in disks.iter().zip(answers) {
            match answer {
                Ok(page) => pages.push(page),
                Err(error) => drop(failed.insert(*disk, error)),
            }
        }
        let range = ComparedRange::of(&mut self.index, &pages, until);
        self.counts = pages
            .iter()
            .map(|page| (page.disk, range.shards_in(page)))
            .collect();
        self.reached = range.next;
        Ok(WalkStep { range, failed })
    }

    async fn read_keys(&mut self) -> Result<(), StepError> {
        let wanted = self.keys_per_range.saturating_sub(self.index.keys.len());
        let Some(from) = self.index.next.filter(|_| wanted > 0) else {
            return Ok(());
        };
        let page = match self.metadata.index_page(from, wanted).await? {
            Some(page) => page,
            None if self.goal == WalkGoal::Lacking => self.sort_rows(from).await?,
            None => IndexPage::default(),
        };
        self.index.keys.extend(page.keys);
        self.index.next = page.next;
        Ok(())
    }

    /// Reads all chunk rows to find the next keys that the index would have.
    async fn sort_rows(&self, from: Incarnation) -> Result<IndexPage, StepError> {
        let mut keys = BTreeSet::new();
        let mut next = None;
        let mut after = Bytes::new();
        loop {
            let page = self.metadata.chunk_page(after).await?;
            let found = page.chunks.iter().filter_map(inventory::incarnation_of);
            keys.extend(found.filter(|(incarnation, _)| *incarnation >= from));
            while keys.len() > limits::INVENTORY_WINDOW
                && let Some((dropped, _)) = keys.pop_last()
            {
                next = Some(next.map_or(dropped, |next| dropped.min(next)));
            }
            if page.next.is_empty() {
                keys.retain(|(incarnation, _)| next.is_none_or(|next| *incarnation < next));
                return Ok(IndexPage {
                    keys: keys.into_iter().collect(),
                    next,
                });
            }
            after = page.next;
            self.metadata.clock().sleep(PAUSE).await;
        }
    }

    async fn page(
        &self,
        disk: DiskId,
        from: Incarnation,
        most: usize,
    ) -> Result<DiskPage, StepError> {
        let limit = if buggify("inventory-page-small") {
            PAGE_MIN
        } else {
            self.counts
                .get(&disk)
                .map_or(most, |count| most.min(count + count / 2 + PAGE_MIN))
        };
        let shards = self.list(disk, inventory::before(from), limit).await?;
        Ok(DiskPage {
            disk,
            is_last: shards.len() < limit,
            shards,
        })
    }

    /// Lists at most `limit` shards of a disk that follow `after`.
    pub(super) async fn list(
        &self,
        disk: DiskId,
        after: Option<(Incarnation, u8)>,
        limit: usize,
    ) -> Result<Vec<ShardFound>, StepError> {
        let unknown = || StepError::Failed(format!("no node is known to hold disk {disk}"));
        let route = self.routes.route(disk).ok_or_else(unknown)?;
        let call = route.inventory.inventory(disk, after, limit);
        let page = within(self.metadata.clock().as_ref(), DISK_TIMEOUT, call).await;
        let page = page.ok_or(StepError::DiskHangs(disk))?;
        page.map_err(|error| StepError::Failed(format!("no inventory of disk {disk}: {error}")))
    }
}

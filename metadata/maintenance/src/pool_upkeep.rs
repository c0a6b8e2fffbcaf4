//! Stores the kinds of new disks, measures the recoding, and removes the pools that it has emptied.
//!
//! ```text
//!  given up, and its totals are empty ──> ClosePool ──> the index has none of its chunks ──> DropPool
//! ```
//!
//! The chunks of a dropped pool could never be read again, so that decision does not rest on the totals alone.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_model::incarnation::partition_number;
use cairn_model::planted::{Bug, planted};
use cairn_model::{Incarnation, limits};
use cairn_state::keyspace::cluster::ClusterRow;
use cairn_state::query::DueChunks;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    ClosePool, DiskKind, DropPool, GetChunkRows, KindOfDisk, Pool, PutDiskKinds, Refusal,
};
use cairn_wire::pools::PoolSet;
use cairn_world::lock;

use super::leader_task::{LeaderTask, StepError};
use super::placement::disk_id;
use super::recoding_state;
use crate::replica::{Replica, UNEXPECTED_ANSWER};

/// Pause between two pages of the index, for foreground work.
const PAUSE: Duration = Duration::from_millis(20);

/// How far the index has been searched for chunks of a closed pool.
#[derive(Debug, Default)]
struct IndexSearch {
    after: Bytes,
    is_done: bool,
}

/// The work that was left at a moment.
#[derive(Clone, Copy, Debug)]
struct WorkLeft {
    coding_changes: u64,
    bytes: u64,
    at: Duration,
}

/// The task that looks after pools.
pub(super) struct PoolUpkeep {
    metadata: Arc<dyn Replica>,
    searches: BTreeMap<u8, IndexSearch>,
    left: Option<WorkLeft>,
}

impl LeaderTask for PoolUpkeep {
    const ID: &'static str = "pool-upkeep";
    const NAME: &'static str = "the upkeep of the pools";
    const POLL: Duration = Duration::from_secs(1);
    const RETRY: Duration = Duration::from_secs(10);

    fn start_over(&mut self) {
        self.searches.clear();
        self.left = None;
    }

    async fn step(&mut self) -> Result<Duration, StepError> {
        let Some(cluster) = self.metadata.cluster_applied()? else {
            return Ok(Self::POLL);
        };
        self.store_kinds(&cluster).await?;
        let due = if cluster.classes.len() > 1 {
            self.metadata.due_chunks().await?
        } else {
            DueChunks::default()
        };
        let has_work = |pools: &PoolSet<'_>| pools.has_old_codings() || !due.totals.is_empty();
        let Some(pools) = cluster
            .pool_set()
            .filter(|pools| has_work(pools) && !cluster.is_frozen())
        else {
            self.start_over();
            return Ok(Self::POLL);
        };
        self.searches
            .retain(|pool, _| pools.get(*pool).is_some_and(|pool| pool.is_closed));
        for pool in pools.all().iter().filter(|pool| pool.is_closed) {
            if !self.search(pool.id(), cluster.partition_bits).await? {
                return Ok(PAUSE);
            }
        }
        let totals = self.metadata.totals().await?;
        self.measure(WorkLeft {
            coding_changes: cluster.coding_changes,
            bytes: recoding_state::bytes_left(&pools, &totals, &due),
            at: self.metadata.clock().monotonic(),
        });
        for pool in pools.all().iter().filter(|pool| pool.is_given_up()) {
            if totals.iter().all(|total| total.key.pool != pool.id())
                || planted(Bug::PoolDroppedEarly)
            {
                self.retire(pool).await?;
            }
        }
        Ok(Self::POLL)
    }
}

impl PoolUpkeep {
    pub(super) fn new(metadata: Arc<dyn Replica>) -> Self {
        Self {
            metadata,
            searches: BTreeMap::new(),
            left: None,
        }
    }

    async fn store_kinds(&self, cluster: &ClusterRow) -> Result<(), StepError> {
        let mut reported = self.metadata.reported_kinds();
        reported.retain(|_, kind| matches!(kind, DiskKind::Ssd | DiskKind::Hdd));
        for known in cluster
            .kinds
            .iter()
            .filter_map(|known| disk_id(&known.disk))
        {
            reported.remove(&known);
        }
        let kinds = cluster.disks.iter().filter_map(|member| {
            Some(KindOfDisk {
                disk: member.disk.clone(),
                kind: (*reported.get(&disk_id(&member.disk)?)?).into(),
            })
        });
        let command = PutDiskKinds {
            kinds: kinds.collect(),
            is_detected: true,
            origin: None,
        };
        if !command.kinds.is_empty() {
            self.metadata
                .propose(0, 0, Command::PutDiskKinds(command))
                .await?;
        }
        Ok(())
    }

    /// Takes the rate of the recoding from how its work shrinks.
    fn measure(&mut self, now: WorkLeft) {
        let before = self
            .left
            .replace(now)
            .filter(|before| before.coding_changes == now.coding_changes);
        if let Some(before) = before.filter(|before| before.bytes > now.bytes) {
            let notes = self.metadata.repair_notes();
            lock(&notes)
                .recoded
                .note(before.bytes - now.bytes, before.at, now.at);
        }
    }

    /// Reads the next page of the index. Returns whether the search has ended without finding a chunk of the pool.
    async fn search(&mut self, pool: u8, bits: u32) -> Result<bool, StepError> {
        let search = self.searches.entry(pool).or_default();
        if search.is_done || planted(Bug::PoolDroppedEarly) {
            return Ok(true);
        }
        let asked = GetChunkRows {
            limit: limits::CHUNK_PAGE_MAX,
            after: search.after.clone(),
            partitions: (0..1 << bits)
                .map(|index| partition_number(pool, index))
                .collect(),
            from_incarnation: Bytes::from_static(&[0; Incarnation::LEN]),
            only_due: false,
        };
        let Kind::ChunkPage(page) = self.metadata.ask(Asked::GetChunkRows(asked)).await? else {
            return Err(UNEXPECTED_ANSWER.into());
        };
        if page.chunks.iter().any(|chunk| chunk.live) {
            return Err(StepError::Failed(format!(
                "pool {pool} stays, because it has chunks that its totals lack"
            )));
        }
        search.is_done = page.next.is_empty();
        search.after = page.next;
        Ok(search.is_done)
    }

    /// Takes an empty pool one step further, if the sessions allow it.
    async fn retire(&self, pool: &Pool) -> Result<(), StepError> {
        let sessions = self.metadata.sessions().await?;
        if sessions.open.iter().any(|open| *open <= pool.session) && !planted(Bug::PoolDroppedEarly)
        {
            return Ok(());
        }
        let command = if pool.is_closed {
            Command::DropPool(DropPool { pool: pool.number })
        } else {
            Command::ClosePool(ClosePool { pool: pool.number })
        };
        let reply = self.metadata.propose(0, 0, command).await?;
        if pool.is_closed && reply.refusal() == Refusal::None {
            tracing::info!(pool = pool.number, "the table of an old coding is dropped");
        }
        Ok(())
    }
}

//! Rebuilds missing and damaged shards on this node's disks.
//!
//! ```text
//!   order (derived from the chunk's metadata row)
//!     │
//!   does the disk have the shard? ──all cells verified──► Found
//!     │ no, or damaged                    (a thorough order also recomputes parity from data)
//!   for a few stripes at a time:
//!     read cells from the best sources ─ verify them ─ decode ─ write the new record
//!     │
//!   sync ─ read back and verify ─ replace the old record ──► Written
//! ```
//!
//! Sources are not trusted. A cell table must match the digest in the order, a data cell must match
//! the table, and parity is always computed from verified data cells. A faulty source can delay a
//! rebuild but cannot corrupt it. Memory is bounded by a window of a few stripes, independent of
//! the chunk's length.

mod attempt;
mod inspection;
mod read_times;
mod sources;

use std::ops::Range;
use std::sync::{Arc, Mutex};

use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_rpc::{
    ChunkInspection, Rebuild, Rebuilt, ShardError, ShardRebuild, ShardRoutes, ShardUpload,
    StoredForm,
};
use cairn_world::Clock;

use crate::node::{Existing, Repair, StorageNode};
use crate::tuning::REBUILD_WINDOW;
use crate::volume::Entry;
use read_times::ReadTimes;
use sources::Sources;

/// Rebuilds shards on the disks of one node.
#[derive(Debug)]
pub struct Rebuilder {
    node: Arc<StorageNode>,
    routes: Arc<dyn ShardRoutes>,
    clock: Arc<dyn Clock>,
    read_times: Arc<Mutex<ReadTimes>>,
}

impl Rebuilder {
    /// Creates a rebuilder for the disks of `node` that reads from other disks through `routes`.
    #[must_use]
    pub fn new(
        node: Arc<StorageNode>,
        routes: Arc<dyn ShardRoutes>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self {
            node,
            routes,
            clock,
            read_times: Arc::default(),
        }
    }

    /// Writes a new record for the shard and makes it live in place of `former`.
    async fn write(
        &self,
        repair: &Repair,
        sources: &mut Sources,
        former: Option<Entry>,
    ) -> Result<(), ShardError> {
        let mut upload = None;
        for window in windows(sources.order()) {
            let cells = sources.cells(window).await?;
            // Space is reserved only after the first cells are available.
            let mut open = match upload.take() {
                Some(open) => open,
                None => repair.begin().await?,
            };
            open.write(&cells).await?;
            upload = Some(open);
        }
        let (Some(upload), Some(table)) = (upload, sources.table()) else {
            return Err(ShardError::Refused("a chunk cannot be empty"));
        };
        let held = repair.hold(upload, table).await?;
        repair.swap(held, former).await
    }

    /// Whether the existing record equals what the data cells of the sources give.
    async fn agrees(
        &self,
        repair: &Repair,
        sources: &mut Sources,
        entry: &Entry,
    ) -> Result<bool, ShardError> {
        for window in windows(sources.order()) {
            let expected = sources.cells(window.clone()).await?;
            let found = repair.read(entry, window, false).await?;
            // The record was good before, so it has moved or was deleted since.
            let found = found.map_err(ShardError::Unavailable)?;
            if found.cells != expected {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn carry_out(&self, order: Rebuild) -> Result<Rebuilt, ShardError> {
        let repair = self.node.repair(&order).await?;
        let existing = repair.look().await?;
        let thorough = order.thorough && repair.is_parity();
        let (former, why) = match &existing {
            Existing::Good(_) if !thorough => return Ok(Rebuilt::Found),
            Existing::Good(entry) => (Some(**entry), "the parity does not match the data"),
            Existing::Bad(entry, why) => (Some(**entry), why.as_str()),
            Existing::Absent => (None, "missing"),
        };
        let is_bad = matches!(existing, Existing::Bad(..));
        let mut sources = Sources::new(order, is_bad, self);
        if let Existing::Good(entry) = &existing
            && self.agrees(&repair, &mut sources, entry).await?
        {
            return Ok(Rebuilt::Found);
        }
        let Rebuild {
            disk,
            incarnation,
            shard,
            ..
        } = *sources.order();
        tracing::info!(%disk, %incarnation, shard, why, "rebuilding a shard");
        self.write(&repair, &mut sources, former).await?;
        Ok(Rebuilt::Written)
    }
}

/// Splits the stripes of a chunk into windows of a few stripes.
fn windows(order: &Rebuild) -> impl Iterator<Item = Range<u64>> + Send + use<> {
    let stripes = order.coding.stripes(order.chunk_len);
    let step = (REBUILD_WINDOW / order.coding.stripe_len()).max(1);
    (0..stripes.div_ceil(step)).map(move |number| {
        let first = number * step;
        first..(first + step).min(stripes)
    })
}

/// Validates an order.
fn check(order: &Rebuild) -> Result<(), ShardError> {
    let is_shard = |shard: u8| usize::from(shard) < order.coding.shards();
    let refuse = |why| Err(ShardError::Refused(why));
    if !is_shard(order.shard) || !order.sources.iter().all(|(shard, _)| is_shard(*shard)) {
        return refuse("the coding has no shard with this number");
    }
    if order.chunk_len == 0 || order.chunk_len > limits::CHUNK_LEN_MAX {
        return refuse("the chunk length is invalid");
    }
    if order.sources.len() > limits::REBUILD_SOURCES_MAX {
        return refuse("the order has too many sources");
    }
    Ok(())
}

#[boxed]
impl ShardRebuild for Rebuilder {
    async fn rebuild(&self, order: Rebuild) -> Result<Rebuilt, ShardError> {
        check(&order)?;
        let (disk, incarnation, shard) = (order.disk, order.incarnation, order.shard);
        let outcome = self.carry_out(order).await;
        if let Err(error) = &outcome {
            tracing::warn!(%disk, %incarnation, shard, %error, "a shard could not be rebuilt");
        }
        outcome
    }

    async fn inspect(&self, orders: Vec<ChunkInspection>) -> Vec<Result<StoredForm, ShardError>> {
        // One after the other, so that a call takes the memory of one window.
        let mut forms = Vec::new();
        for order in orders {
            forms.push(self.inspect_one(order).await);
        }
        forms
    }
}

#[cfg(test)]
mod tests;

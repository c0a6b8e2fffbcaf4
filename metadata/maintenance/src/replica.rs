//! What the tasks need from the replica of the metadata on which they run, and the reads that they share.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::{ChunkId, DiskId, Incarnation, limits};
use cairn_rpc::MetadataError;
use cairn_state::apply::ApplyError;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::check::CheckKey;
use cairn_state::keyspace::chunk_index::IncarnationKey;
use cairn_state::keyspace::cluster::ClusterRow;
use cairn_state::query::DueChunks;
use cairn_state::query::{self, QueryError};
use cairn_store::{StoreError, View, prefix_end};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    CheckKind, Chunk, ChunkKey, ChunkPage, ClockStatus, ClusterAnswer, DiskKind, GetChunkRows,
    GetChunks, GetCluster, GetSessions, MarkStatus, Query, SessionsAnswer,
};
use cairn_world::{Clock, Entropy, TaskBoard, WallMillis};
use tokio::sync::oneshot;

use crate::check_ledger::CheckPositions;
use crate::inventory::IndexPage;
use crate::placement::disk_id;
use crate::repair::RepairReplica;

/// The error for an answer that does not belong to the query.
pub const UNEXPECTED_ANSWER: MetadataError = MetadataError::Refused("an unexpected response");

/// What a disk has reported of its room, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct ReportedRoom {
    /// The bytes that shards can take in all.
    pub usable: u64,
    /// The bytes that shards take.
    pub used: u64,
}

/// What the leader makes of its clock at one moment.
#[derive(Clone, Debug)]
pub struct LeaderClock {
    /// The stamp of background work.
    pub steady_ms: WallMillis,
    /// Whether the store has been idle for so long that an entry has to carry its time forward.
    pub needs_entry: bool,
    /// Whether the leader accepts a jump of the clock without an operator.
    pub accepts_alone: bool,
    /// What operators are told.
    pub status: ClockStatus,
}

/// A replica of the metadata, as its background tasks see it.
#[boxed]
pub trait Replica: RepairReplica {
    /// The clocks of this replica.
    fn clock(&self) -> &Arc<dyn Clock>;

    /// The source of random numbers.
    fn entropy(&self) -> &dyn Entropy;

    /// The status of the background tasks of this replica.
    fn tasks(&self) -> &TaskBoard;

    /// The term in which this replica believes that it leads.
    fn leadership(&self) -> Option<u64>;

    /// The number of voters in the Raft group.
    fn voter_count(&self) -> usize;

    /// A view of what this replica has applied, which may be old.
    fn stale_view(&self) -> Box<dyn View>;

    /// Like [`Replica::stale_view`], for a task that needs the view for minutes or hours. This function may block.
    fn saved_view(&self) -> Result<Box<dyn View>, StoreError>;

    /// A view with everything that was acknowledged before the call.
    async fn linearizable_view(&self) -> Result<Box<dyn View>, MetadataError>;

    /// Runs `work` on a thread that may block.
    async fn run_blocking(&self, work: Box<dyn FnOnce() + Send>) -> io::Result<()>;

    /// Reads the clock. Returns `None` while the other voters do not confirm it.
    fn watch_clock(&self) -> Option<LeaderClock>;

    /// The highest feature level that this build knows.
    fn own_level(&self) -> u32;

    /// The highest feature level that all members know, and the member that limits it.
    fn common_level(&self) -> (u32, u64);

    /// Returns the lowest feature level that the gateway of an open session knows, and the session.
    fn oldest_gateway(&self, open: &[u64]) -> Option<(u32, u64)>;

    /// The name of the gateway that has begun a session, for the log. Empty if the row cannot be read.
    fn gateway_of(&self, session: u64) -> String;

    /// Returns the open sessions that have been silent for too long.
    fn silent(&self, sessions: &SessionsAnswer) -> Vec<u64>;

    /// Forgets all calls of sessions. A new leader calls this, so that every session has its full time again.
    fn forget_calls(&self);

    /// The disks that may have lost shards, each with the `doubt` that its node has reported. After another crash the
    /// disk has another number.
    fn doubts(&self) -> BTreeMap<DiskId, u64>;

    /// The room of the disks that have reported it to this replica lately.
    fn reported_rooms(&self) -> BTreeMap<Bytes, ReportedRoom>;

    /// The fence of each disk, as last reported to this replica.
    fn fences(&self) -> BTreeMap<DiskId, u32>;

    /// The kinds of the disks, as last reported to this replica.
    fn reported_kinds(&self) -> BTreeMap<DiskId, DiskKind>;

    /// The chunks that are due, as far as this replica has applied them.
    async fn due_chunks(&self) -> Result<DueChunks, MetadataError>;

    /// The disks that were ready in the last reports of their nodes.
    fn ready_disks(&self) -> BTreeSet<DiskId>;

    /// Notes the result of a metadata audit.
    fn note_audit(&self, status: MarkStatus);

    /// Notes positions that may be ahead of the stored ones.
    fn note_positions(&self, kind: CheckKind, positions: Option<CheckPositions>);

    /// Notes how far an audit has come, or that none runs.
    fn note_audited_rows(&self, rows: Option<u64>);

    /// The cluster row, as far as this replica has applied it. `None` before the cluster is created.
    fn cluster_applied(&self) -> Result<Option<ClusterRow>, MetadataError> {
        let row = query::cluster_row(self.stale_view().as_ref());
        row.map_err(|error| MetadataError::Unavailable(error.to_string()))
    }

    /// Reads the cluster row and the partition table with a linearizable read.
    async fn cluster(&self) -> Result<ClusterAnswer, MetadataError> {
        match self.ask(Asked::GetCluster(GetCluster {})).await? {
            Kind::Cluster(cluster) => Ok(cluster),
            _ => Err(UNEXPECTED_ANSWER),
        }
    }

    /// Reads the open sessions and the number of the last one with a linearizable read.
    async fn sessions(&self) -> Result<SessionsAnswer, MetadataError> {
        match self.ask(Asked::GetSessions(GetSessions {})).await? {
            Kind::Sessions(sessions) => Ok(sessions),
            _ => Err(UNEXPECTED_ANSWER),
        }
    }

    /// Reads the next page of all chunk rows, which begins after the key `after`, with a linearizable read.
    async fn chunk_page(&self, after: Bytes) -> Result<ChunkPage, MetadataError> {
        let asked = GetChunkRows {
            limit: limits::CHUNK_PAGE_MAX,
            after,
            ..GetChunkRows::default()
        };
        match self.ask(Asked::GetChunkRows(asked)).await? {
            Kind::ChunkPage(page) => Ok(page),
            _ => Err(UNEXPECTED_ANSWER),
        }
    }

    /// Reads about `wanted` keys of the index by incarnation with a linearizable read. `None` if it is not complete.
    async fn index_page(
        &self,
        from: Incarnation,
        wanted: usize,
    ) -> Result<Option<IndexPage>, MetadataError> {
        let view = self.linearizable_view().await?;
        read_rows(self, move || read_index(view.as_ref(), from, wanted)).await
    }

    /// Reads the rows of any number of chunks with linearizable reads. Most are not cached, so they are read on a thread that
    /// may block.
    async fn chunks(&self, mut chunks: Vec<ChunkId>) -> Result<Vec<Chunk>, MetadataError> {
        chunks.sort_unstable();
        chunks.dedup();
        let mut rows = Vec::new();
        for batch in chunks.chunks(limits::PAGE_EXTENTS_MAX) {
            let chunks = batch.iter().copied().map(ChunkKey::from).collect();
            let query = Some(Asked::GetChunks(GetChunks {
                chunks,
                ..GetChunks::default()
            }));
            let view = self.linearizable_view().await?;
            let read = move || Ok(query::answer(view.as_ref(), Query { query }));
            match read_rows(self, read).await?.map_err(query_error)?.answer {
                Some(Kind::Chunks(found)) => rows.extend(found.chunks),
                _ => return Err(UNEXPECTED_ANSWER),
            }
        }
        Ok(rows)
    }

    /// Reads the stored positions of a kind of check with a linearizable read.
    async fn stored_positions(&self, kind: CheckKind) -> Result<CheckPositions, MetadataError> {
        let view = self.linearizable_view().await?;
        read_rows(self, move || read_positions(view.as_ref(), kind)).await
    }

    /// The disks that are members and not lost, as far as this replica has applied.
    fn staying_disks(&self) -> Result<BTreeSet<DiskId>, MetadataError> {
        let row = self.cluster_applied()?.unwrap_or_default();
        let disks = row
            .disks
            .iter()
            .map(|member| &member.disk)
            .filter(|disk| !row.is_lost(disk));
        Ok(disks.filter_map(disk_id).collect())
    }
}

/// Runs `work` on a thread that may block, and returns its result.
pub(crate) async fn blocking<R: Replica + ?Sized, T: Send + 'static>(
    replica: &R,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let (result, done) = oneshot::channel();
    let work = move || drop(result.send(work()));
    replica.run_blocking(Box::new(work)).await?;
    done.await.map_err(io::Error::other)?
}

/// Reads rows on a thread that may block.
///
/// # Errors
/// The store failed, or a row cannot be read.
pub async fn read_rows<R: Replica + ?Sized, T: Send + 'static>(
    replica: &R,
    read: impl FnOnce() -> Result<T, ApplyError> + Send + 'static,
) -> Result<T, MetadataError> {
    let rows = blocking(replica, move || read().map_err(io::Error::other)).await;
    rows.map_err(|error| MetadataError::Unavailable(error.to_string()))
}

/// Converts the error of a query for its sender.
#[must_use]
pub fn query_error(error: QueryError) -> MetadataError {
    match error {
        QueryError::Malformed(what) => MetadataError::Refused(what),
        QueryError::Store(error) => MetadataError::Unavailable(error.to_string()),
    }
}

/// Reads the stored positions of a kind of check.
///
/// # Errors
/// The store failed, or a row cannot be read.
pub fn read_positions(view: &dyn View, kind: CheckKind) -> Result<CheckPositions, ApplyError> {
    let prefix = CheckKey { kind, disk: None }.encode();
    let end = prefix_end(&prefix);
    let mut positions = CheckPositions::new();
    for row in view.scan(Bound::Included(&prefix), end.as_ref().map(Vec::as_slice)) {
        let (key, value) = row?;
        positions.insert(CheckKey::decode(&key)?.disk, CheckKey::decode_row(&value)?);
    }
    Ok(positions)
}

fn read_index(
    view: &dyn View,
    from: Incarnation,
    wanted: usize,
) -> Result<Option<IndexPage>, ApplyError> {
    if !query::cluster_row(view)?.is_some_and(|row| row.is_indexed()) {
        return Ok(None);
    }
    let start = IncarnationKey::before(from);
    let end = prefix_end(&[IncarnationKey::PREFIX]);
    let mut page = IndexPage::default();
    for row in view.scan(Bound::Included(&start), end.as_ref().map(Vec::as_slice)) {
        let IncarnationKey { incarnation, chunk } = IncarnationKey::decode(&row?.0)?;
        if page.keys.len() >= wanted
            && page
                .keys
                .back()
                .is_some_and(|(last, _)| *last < incarnation)
        {
            page.next = Some(incarnation);
            break;
        }
        page.keys.push_back((incarnation, chunk));
    }
    Ok(Some(page))
}

//! The rows that the checks of the leader read, and their progress for operators.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use cairn_model::{ChunkId, DiskId, Incarnation, limits};
use cairn_rpc::MetadataError;
use cairn_state::apply::ApplyError;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::check::CheckKey;
use cairn_state::keyspace::chunk_index::IncarnationKey;
use cairn_store::{View, prefix_end};
use cairn_wire::metadata::{CheckKind, CheckProgress, Chunk, ChunkKey, GetChunks, Query};
use cairn_world::lock;

use super::{Asked, Kind, Metadata, UNEXPECTED_ANSWER, query, query_error};
use crate::planner::check_ledger::CheckPositions;
use crate::planner::inventory::IndexPage;
use crate::planner::placement::disk_id;
use crate::planner::repair::RepairReplica as _;

/// What the tasks of this replica know beyond the rows.
#[derive(Debug, Default)]
pub(super) struct CheckNotes {
    positions: BTreeMap<CheckKind, Option<CheckPositions>>,
    /// The rows that a running audit has read.
    audited_rows: Option<u64>,
}

fn read_positions(view: &dyn View, kind: CheckKind) -> Result<CheckPositions, ApplyError> {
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

impl Metadata {
    /// Reads about `wanted` keys of the index by incarnation with a linearizable read. `None` if it is not complete.
    pub(crate) async fn index_page(
        &self,
        from: Incarnation,
        wanted: usize,
    ) -> Result<Option<IndexPage>, MetadataError> {
        let view = self.linearizable_view(None).await?;
        self.read_rows(move || read_index(view.as_ref(), from, wanted))
            .await
    }

    /// Reads the rows of any number of chunks with linearizable reads. Most are not cached, so they are read on a thread that
    /// may block.
    pub(crate) async fn chunks(
        &self,
        mut chunks: Vec<ChunkId>,
    ) -> Result<Vec<Chunk>, MetadataError> {
        chunks.sort_unstable();
        chunks.dedup();
        let mut rows = Vec::new();
        for batch in chunks.chunks(limits::PAGE_EXTENTS_MAX) {
            let chunks = batch.iter().copied().map(ChunkKey::from).collect();
            let query = Some(Asked::GetChunks(GetChunks {
                chunks,
                ..GetChunks::default()
            }));
            let view = self.linearizable_view(None).await?;
            let read = move || Ok(query::answer(view.as_ref(), Query { query }));
            match self.read_rows(read).await?.map_err(query_error)?.answer {
                Some(Kind::Chunks(found)) => rows.extend(found.chunks),
                _ => return Err(UNEXPECTED_ANSWER),
            }
        }
        Ok(rows)
    }

    /// Reads the stored positions of a kind of check with a linearizable read.
    pub(crate) async fn stored_positions(
        &self,
        kind: CheckKind,
    ) -> Result<CheckPositions, MetadataError> {
        let view = self.linearizable_view(None).await?;
        self.read_rows(move || read_positions(view.as_ref(), kind))
            .await
    }

    /// Notes positions that may be ahead of the stored ones.
    pub(crate) fn note_positions(&self, kind: CheckKind, positions: Option<CheckPositions>) {
        lock(&self.check_notes).positions.insert(kind, positions);
    }

    /// Notes how far an audit has come, or that none runs.
    pub(crate) fn note_audited_rows(&self, rows: Option<u64>) {
        lock(&self.check_notes).audited_rows = rows;
    }

    fn positions(&self, kind: CheckKind) -> CheckPositions {
        let noted = lock(&self.check_notes)
            .positions
            .get(&kind)
            .cloned()
            .flatten();
        noted.unwrap_or_else(|| {
            read_positions(self.host.stale_view().as_ref(), kind).unwrap_or_default()
        })
    }

    /// The disks in doubt whose check has not ended, each with the chunks that it has passed.
    fn unchecked_disks(&self) -> BTreeMap<DiskId, u64> {
        let positions = self.positions(CheckKind::Disk);
        let running = positions
            .iter()
            .filter(|(_, position)| !position.next.is_empty());
        let mut disks: BTreeMap<DiskId, u64> = running
            .filter_map(|(disk, position)| Some(((*disk)?, position.chunks)))
            .collect();
        for (disk, doubt) in self.doubts() {
            if positions
                .get(&Some(disk))
                .is_none_or(|position| position.basis != doubt)
            {
                disks.insert(disk, 0);
            }
        }
        let staying = self.staying_disks().unwrap_or_default();
        disks.retain(|disk, _| staying.contains(disk));
        disks
    }

    /// The disks that were ready in the last reports of their nodes.
    pub(crate) fn ready_disks(&self) -> BTreeSet<DiskId> {
        self.reports.ready()
    }

    /// The disks that are members and not lost, as far as this replica has applied.
    pub(crate) fn staying_disks(&self) -> Result<BTreeSet<DiskId>, MetadataError> {
        let row = self.cluster_applied()?.unwrap_or_default();
        let disks = row
            .disks
            .iter()
            .map(|member| &member.disk)
            .filter(|disk| !row.is_lost(disk));
        Ok(disks.filter_map(disk_id).collect())
    }

    /// The chunks that a check of all disks has passed, if it runs.
    fn passed_chunks(&self, kind: CheckKind) -> Option<u64> {
        self.positions(kind)
            .get(&None)
            .map(|position| position.chunks)
    }

    /// The checks that are under way.
    pub(crate) async fn check_progress(&self) -> Vec<CheckProgress> {
        let cluster = self.cluster_applied().ok().flatten().unwrap_or_default();
        let mut running = BTreeMap::new();
        running.extend(
            self.unchecked_disks()
                .into_values()
                .min()
                .map(|done| (CheckKind::Disk, done)),
        );
        running.extend(cluster.is_frozen().then_some((CheckKind::Restore, 0)));
        for kind in [
            CheckKind::Restore,
            CheckKind::Successors,
            CheckKind::Orphans,
        ] {
            running.extend(self.passed_chunks(kind).map(|done| (kind, done)));
        }
        let mut chunks = None;
        if !running.is_empty()
            && cluster.is_indexed()
            && let Ok(totals) = self.totals().await
        {
            chunks = Some(totals.iter().map(|total| total.row.chunks).sum());
        }
        let progress = |kind: CheckKind, done: u64, total: Option<u64>| CheckProgress {
            kind: kind.into(),
            done,
            // Some of what was passed may be deleted by now.
            total: total.map_or(0, |total| total.max(done)),
        };
        let mut checks: Vec<_> = running
            .into_iter()
            .map(|(kind, done)| progress(kind, done, chunks))
            .collect();
        let audited = lock(&self.check_notes).audited_rows;
        let rows = self.audit_status().map(|last| last.rows);
        checks.extend(audited.map(|done| progress(CheckKind::Audit, done, rows)));
        checks
    }

    /// Sentences about the checks on which the protection depends. The store has `chunks`, if these are counted.
    pub(super) fn check_obstacles(
        &self,
        is_ready: impl Fn(&DiskId) -> bool,
        chunks: Option<u64>,
    ) -> Vec<String> {
        let passed = |done: u64| match chunks {
            Some(chunks) => format!("has passed {done} of {} chunks", chunks.max(done)),
            None => format!("has passed {done} chunks"),
        };
        let mut sentences = Vec::new();
        let mut disks = self.unchecked_disks();
        disks.retain(|disk, _| is_ready(disk));
        if let Some(done) = disks.values().min() {
            sentences.push(format!(
                "Disks that may have lost shards are still being checked, so the data may survive less than is shown: {}. The check {}.",
                disks.len(),
                passed(*done)
            ));
        }
        if let Some(done) = self.passed_chunks(CheckKind::Successors) {
            sentences.push(format!(
                "The search for data that was recoded after the backup {}.",
                passed(done)
            ));
        } else if let Some(done) = self.passed_chunks(CheckKind::Restore) {
            sentences.push(format!("The check after the restore {}.", passed(done)));
        }
        sentences
    }
}

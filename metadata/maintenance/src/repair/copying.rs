//! Carries out [passes](crate::passes): rebuilds the shards of moving slots on their next disks.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use cairn_model::{Incarnation, limits};
use cairn_rpc::MetadataError;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{Chunk, ChunkKey, GetChunkRows, GetChunks, GetSessions, RecordMoves};

use super::{REST, Repair, page_size};
use crate::moves::{Moving, Pass};
use crate::orders::{Seats, Subject};
use crate::rebuilder::{CountedShards, RebuildOutcome, good_bytes};
use crate::replica::UNEXPECTED_ANSWER;

/// Chunks that one step collects for each disk that slots move to. The step lasts until the slowest disk is done, and with
/// fewer chunks they would be divided too unevenly.
const CHUNKS_PER_DISK: usize = 128;
/// Pages that one step reads at most.
const PAGES: usize = 32;
/// Time between two entries that store the positions of the moves.
const STORE_EVERY: Duration = Duration::from_secs(5);

/// A pass, and the chunks that it has read ahead.
#[derive(Debug)]
struct OpenPass {
    pass: Pass,
    queue: VecDeque<Chunk>,
    /// All chunks before this incarnation have been read.
    reached: Option<Incarnation>,
    is_read: bool,
}

/// The state of the copying.
#[derive(Debug, Default)]
pub(super) struct CopyState {
    open: Option<OpenPass>,
    /// No pass begins before this time.
    pub(super) pass_due: Duration,
    /// Slots that have failed join no pass before this time.
    retry_due: Duration,
    store_due: Duration,
}

impl Repair {
    /// Does one step of the current pass, of about `budget` bytes at most, or begins the next pass if one is due. Returns
    /// whether there was a pass.
    pub(super) async fn continue_pass(
        &mut self,
        seats: &Seats,
        moving: &BTreeSet<Moving>,
        budget: u64,
    ) -> Result<bool, MetadataError> {
        // A pass gives way to slots in greater danger. Its own keep their positions.
        let danger = self.progress.danger(moving, seats);
        let open = self
            .copying
            .open
            .take_if(|open| open.pass.keep(moving, seats) && open.pass.danger() >= danger);
        self.copying.open = None;
        let open = match open {
            Some(open) => Some(open),
            None => self.begin_pass(seats, moving).await?,
        };
        let Some(mut open) = open else {
            return Ok(false);
        };
        if let Err(error) = self.read_ahead(&mut open).await {
            self.copying.open = Some(open);
            return Err(error);
        }
        let chunks = take_chunks(&mut open, seats, moving, budget);
        self.copy(&mut open.pass, &chunks, seats, moving).await?;
        if open.is_read && open.queue.is_empty() {
            self.table.end_moves_due = Duration::ZERO;
            if !self.progress.finish(open.pass) {
                self.copying.retry_due = self.clock.monotonic() + REST;
            }
            return Ok(true);
        }
        let next = open.queue.front();
        let position = next.map_or(open.reached, |next| {
            Incarnation::from_bytes(&next.incarnation)
        });
        if let Some(position) = position {
            open.pass.reach(position);
        }
        self.progress.note(&open.pass);
        self.copying.open = Some(open);
        Ok(true)
    }

    async fn begin_pass(
        &self,
        seats: &Seats,
        moving: &BTreeSet<Moving>,
    ) -> Result<Option<OpenPass>, MetadataError> {
        let now = self.clock.monotonic();
        let mut due = moving.clone();
        due.retain(|one| now >= self.copying.retry_due || !self.progress.has_failed(one));
        if now < self.copying.pass_due || due.is_empty() {
            return Ok(None);
        }
        let Kind::Sessions(sessions) = self
            .metadata
            .ask(Asked::GetSessions(GetSessions {}))
            .await?
        else {
            return Err(UNEXPECTED_ANSWER);
        };
        let pass = self.progress.pass(&due, &sessions, seats);
        Ok(pass.map(|pass| OpenPass {
            pass,
            queue: VecDeque::new(),
            reached: None,
            is_read: false,
        }))
    }

    /// Reads the next chunks of a pass, enough to keep all disks busy that its slots move to.
    async fn read_ahead(&self, open: &mut OpenPass) -> Result<(), MetadataError> {
        let start = open.pass.start().map(Incarnation::to_bytes);
        for _ in 0..PAGES {
            if open.is_read || open.queue.len() >= open.pass.disks() * CHUNKS_PER_DISK {
                break;
            }
            let limit = page_size();
            let asked = GetChunkRows {
                limit,
                after: open.pass.after.clone(),
                partitions: open.pass.partitions(),
                from_incarnation: start.map_or_else(Bytes::new, |start| start.to_vec().into()),
                only_due: false,
            };
            let page = self.page(Asked::GetChunkRows(asked)).await?;
            open.queue.extend(page.chunks);
            open.reached = Incarnation::from_bytes(&page.reached);
            open.is_read = page.next.is_empty();
            open.pass.after = page.next;
            // The simulation asks for pages of one chunk, to have passes of many steps.
            if limit == 1 {
                break;
            }
        }
        Ok(())
    }

    /// Rebuilds the shards of these chunks on the disks that their slots move to, and notes the results in the pass.
    async fn copy(
        &mut self,
        pass: &mut Pass,
        chunks: &[Chunk],
        seats: &Seats,
        moving: &BTreeSet<Moving>,
    ) -> Result<(), MetadataError> {
        let subjects = chunks.iter().map(|chunk| Subject::read(chunk, seats));
        let subjects: Vec<Subject<'_>> = subjects.flatten().collect();
        if subjects.len() < chunks.len() {
            tracing::error!("this build cannot read a chunk row, so no move can end");
            pass.fail_all();
        }
        let mut orders = Vec::new();
        let mut outcomes = BTreeMap::new();
        for (place, subject) in subjects.iter().enumerate() {
            for slot in needed_slots(pass, subject, moving) {
                outcomes.insert((place, slot), RebuildOutcome::Failed);
                orders.extend(subject.order(slot).map(|order| (place, order)));
            }
        }
        // After a failure a pass meets the shards again that the last one has copied.
        let counted = if moving.iter().any(|one| self.progress.has_failed(one)) {
            CountedShards::Written
        } else {
            CountedShards::WrittenOrFound
        };
        let results = self.sender.send(orders, counted).await;
        self.pacer.spend(good_bytes(&results));
        outcomes.extend(
            results
                .iter()
                .map(|one| ((one.place, one.shard), one.outcome)),
        );
        for (place, subject) in subjects.iter().enumerate() {
            let partition = subject.partition();
            let incarnation = subject.incarnation();
            let slots = pass.slots(partition, moving).into_iter();
            for slot in slots.filter(|slot| subject.has(*slot)) {
                let outcome = outcomes.get(&(place, slot)).copied();
                let outcome = outcome.unwrap_or(RebuildOutcome::Good);
                if self.holds_slot_back(subject, slot, outcome, seats).await? {
                    pass.fail_at(partition, slot, incarnation);
                } else {
                    pass.count(partition, slot, incarnation, subject.shard_len());
                }
            }
        }
        Ok(())
    }

    /// Whether the move of a slot must not end after this outcome for one of its shards.
    async fn holds_slot_back(
        &self,
        subject: &Subject<'_>,
        slot: u8,
        outcome: RebuildOutcome,
        seats: &Seats,
    ) -> Result<bool, MetadataError> {
        if outcome == RebuildOutcome::Good {
            return Ok(false);
        }
        let is_lost = outcome == RebuildOutcome::Lost;
        if is_lost {
            self.mark_suspect(subject).await?;
        }
        if subject.is_nowhere(slot) || (is_lost && seats.is_lost(subject.partition(), slot)) {
            return Ok(false);
        }
        self.is_needed(subject.row()).await
    }

    /// Whether the chunk's row still names the incarnation that it named when it was read. The shards of a
    /// condemned incarnation may be deleted during a rebuild.
    async fn is_needed(&self, seen: &Chunk) -> Result<bool, MetadataError> {
        let key = ChunkKey {
            domain: seen.domain,
            sha256: seen.sha256.clone(),
        };
        let asked = GetChunks {
            chunks: vec![key],
            ..GetChunks::default()
        };
        let Kind::Chunks(rows) = self.metadata.ask(Asked::GetChunks(asked)).await? else {
            return Err(UNEXPECTED_ANSWER);
        };
        let same = |row: &Chunk| row.live && row.incarnation == seen.incarnation;
        Ok(rows.chunks.iter().any(same))
    }

    /// Stores the positions of the moves from time to time, so that a new leader continues there.
    pub(super) async fn store_progress(&mut self, seats: &Seats) -> Result<(), MetadataError> {
        let now = self.clock.monotonic();
        if !seats.is_indexed || now < self.copying.store_due {
            return Ok(());
        }
        let unstored = self.progress.take_unstored(seats);
        for moves in unstored.chunks(limits::SLOTS_PER_ENTRY) {
            self.copying.store_due = now + STORE_EVERY;
            let moves = moves.to_vec();
            self.propose(Command::RecordMoves(RecordMoves { moves }))
                .await?;
        }
        Ok(())
    }
}

/// The slots for which the pass has to provide a shard of this chunk.
fn needed_slots(pass: &Pass, subject: &Subject<'_>, moving: &BTreeSet<Moving>) -> Vec<u8> {
    let partition = subject.partition();
    let mut slots = pass.slots(partition, moving);
    slots.retain(|slot| subject.has(*slot) && pass.needs(partition, *slot, subject.incarnation()));
    slots
}

/// Takes chunks from the queue until their shards have `budget` bytes.
fn take_chunks(
    open: &mut OpenPass,
    seats: &Seats,
    moving: &BTreeSet<Moving>,
    budget: u64,
) -> Vec<Chunk> {
    let mut chunks = Vec::new();
    let mut bytes = 0;
    while bytes < budget
        && let Some(chunk) = open.queue.pop_front()
    {
        if let Some(subject) = Subject::read(&chunk, seats) {
            let shards = needed_slots(&open.pass, &subject, moving).len();
            bytes += subject.shard_len() * shards as u64;
        }
        chunks.push(chunk);
    }
    chunks
}

//! Heals some chunks of one account from each peer in turn.
//!
//! The peer is asked first, because that is cheap for many chunks at once. Only then is a chunk read here, since most suspect
//! chunks are readable and are left to the repair.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use cairn_model::{ChunkId, limits};
use cairn_objects::Code;
use cairn_service::chunks::ChunkHealing;
use cairn_wire::metadata::{Chunk, ChunkKey, GetChunks};
use cairn_world::lock;
use futures_util::{StreamExt as _, stream};
use tokio::sync::Semaphore;

use super::donor::{ChunkOffer, Donor};
use super::{Healer, id_of};
use crate::error::ExchangeFault;

const CHUNKS_AT_ONCE: usize = 16;
/// After so many attempts without a result, the other chunks of a page wait for the next walk, in which they come first.
const FRUITLESS_MAX: usize = 8;

/// Whether a client waits for the chunks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Urgency {
    Client,
    Background,
}

/// What became of a chunk at one peer.
enum Attempt {
    Healed,
    /// It is readable, deleted, or on its way already.
    Needless,
    /// The peer has not delivered it.
    Undelivered,
    /// This site has failed, so no other peer would help.
    Failed(ExchangeFault),
    /// It was not tried.
    Postponed,
}

/// The chunks of a page at one peer.
struct Visit<'a> {
    healer: &'a Healer,
    donor: &'a Donor,
    offer: ChunkOffer,
    urgency: Urgency,
    /// A permit for each byte of the chunks that are in memory.
    memory: Semaphore,
    fruitless: AtomicUsize,
}

/// Keeps others from fetching a chunk.
struct Reservation<'a> {
    all: &'a Mutex<BTreeSet<ChunkId>>,
    chunk: ChunkId,
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        lock(self.all).remove(&self.chunk);
    }
}

impl Healer {
    /// Returns how many of the chunks were healed. They must belong to shared buckets, and fit into one request.
    pub(super) async fn heal(
        &self,
        owner: &str,
        chunks: &[ChunkId],
        urgency: Urgency,
    ) -> Result<u64, ExchangeFault> {
        let service = self.service();
        let query = GetChunks {
            chunks: chunks.iter().copied().map(ChunkKey::from).collect(),
            ..GetChunks::default()
        };
        let mut rows = service.path.metadata.chunks(query).await?.chunks;
        rows.retain(|row| row.live);
        rows.sort_by_cached_key(|row| id_of(row).map(|id| lock(&self.attempts).failures(id)));
        let mut donors = lock(&self.donors).clone();
        donors.sort_by_cached_key(|donor| donor.state().is_none());
        let (mut healed, mut postponed, mut failure) = (BTreeSet::new(), BTreeSet::new(), None);
        for donor in donors {
            let outcomes = Box::pin(self.visit(&donor, owner, &rows, urgency)).await;
            let (mut settled, before) = (BTreeSet::new(), healed.len());
            for (chunk, outcome) in outcomes {
                match outcome {
                    Attempt::Undelivered => continue,
                    Attempt::Postponed => {
                        postponed.insert(chunk);
                        continue;
                    }
                    Attempt::Healed => healed.extend([chunk]),
                    Attempt::Needless => {}
                    Attempt::Failed(fault) => failure = Some(fault),
                }
                settled.insert(chunk);
            }
            rows.retain(|row| id_of(row).is_some_and(|id| !settled.contains(&id)));
            if healed.len() > before {
                let (site, chunks) = (&donor.line.peer.name, healed.len() - before);
                tracing::warn!(site, chunks, "unreadable chunks were healed from a site");
            }
        }
        let (now, mut attempts) = (service.clock.monotonic(), lock(&self.attempts));
        for chunk in chunks {
            if healed.contains(chunk) {
                attempts.forget(*chunk);
            } else if !postponed.contains(chunk) {
                attempts.note_failure(*chunk, now);
            }
        }
        failure.map_or(Ok(healed.len() as u64), Err)
    }

    /// Tries those of the chunks that a peer has.
    async fn visit(
        &self,
        donor: &Donor,
        owner: &str,
        rows: &[Chunk],
        urgency: Urgency,
    ) -> Vec<(ChunkId, Attempt)> {
        if rows.is_empty() || donor.is_silent() {
            return Vec::new();
        }
        let offer = match donor.offer(owner, rows).await {
            Ok(offer) => offer,
            Err(error) => {
                tracing::debug!(site = donor.line.peer.name, %error, "a site offers no chunks now");
                return Vec::new();
            }
        };
        let visit = Visit {
            healer: self,
            donor,
            offer,
            urgency,
            memory: Semaphore::new(limits::CHUNK_LEN_MAX as usize),
            fruitless: AtomicUsize::new(0),
        };
        let mut attempts = Vec::new();
        for row in rows {
            if let Some(chunk) = id_of(row).filter(|_| visit.offer.hashes.contains(&row.sha256)) {
                attempts.push(visit.attempt(chunk, row));
            }
        }
        let outcomes = stream::iter(attempts).buffer_unordered(CHUNKS_AT_ONCE);
        outcomes.collect().await
    }
}

impl Visit<'_> {
    async fn attempt(&self, chunk: ChunkId, row: &Chunk) -> (ChunkId, Attempt) {
        let _memory = self.memory.acquire_many(row.length).await;
        if self.fruitless.load(Ordering::Relaxed) >= FRUITLESS_MAX {
            return (chunk, Attempt::Postponed);
        }
        let all = &self.healer.fetching;
        if !lock(all).insert(chunk) {
            return (chunk, Attempt::Needless);
        }
        let _reservation = Reservation { all, chunk };
        let outcome = match Box::pin(self.transfer(chunk, row)).await {
            Ok(outcome) => outcome,
            Err(fault @ ExchangeFault::Here(_)) => Attempt::Failed(fault),
            Err(error) => {
                let site = &self.donor.line.peer.name;
                tracing::debug!(site, ?chunk, %error, "a site does not deliver a chunk");
                Attempt::Undelivered
            }
        };
        if matches!(outcome, Attempt::Healed) {
            lock(&self.donor.line.state).healed_chunks += 1;
        } else {
            self.fruitless.fetch_add(1, Ordering::Relaxed);
        }
        (chunk, outcome)
    }

    async fn transfer(&self, chunk: ChunkId, row: &Chunk) -> Result<Attempt, ExchangeFault> {
        let service = self.healer.service();
        if !service.is_chunk_unreadable(chunk).await? {
            return Ok(Attempt::Needless);
        }
        let is_bulk = self.urgency == Urgency::Background;
        let pieces = self.donor.fetch(self.offer.domain, row, is_bulk).await?;
        match service.heal_chunk(chunk, pieces).await {
            Ok(ChunkHealing::Replaced) => Ok(Attempt::Healed),
            Ok(ChunkHealing::Obsolete) => Ok(Attempt::Needless),
            Err(error) if error.code() == Code::BadDigest => {
                Err(ExchangeFault::Invalid("a chunk has another hash"))
            }
            Err(error) => Err(error.into()),
        }
    }
}

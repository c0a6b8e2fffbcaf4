//! Asks one peer for the chunks that this site cannot read, and answers such requests.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_service::Service;
use cairn_wire::metadata::{Chunk, ChunkKey, GetChunks, ListBuckets};
use cairn_wire::sites::request::Call;
use cairn_wire::sites::response::Outcome;
use cairn_wire::sites::{FindChunks, FoundChunks, ReadPiece};
use cairn_world::lock;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use crate::error::{ExchangeFault, UNEXPECTED};
use crate::line::PeerLine;
use crate::messages::PeerAnswer;

const PIECES_AT_ONCE: usize = 8;
/// For how long a peer that is down is left out, because each call waits for a timeout.
const SILENCE: Duration = Duration::from_secs(60);

/// A peer as a source of chunks.
pub(super) struct Donor {
    pub(super) line: Arc<PeerLine>,
    silent_until: Mutex<Duration>,
}

/// What decides whether a peer that answers is worth asking again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DonorState {
    member: u32,
    unreadable_chunks: Option<u64>,
    repaired_own: u64,
    repaired_asked: u64,
}

/// What a peer has of some chunks.
pub(super) struct ChunkOffer {
    /// The domain in which the peer has them.
    pub(super) domain: u64,
    pub(super) hashes: BTreeSet<Bytes>,
}

impl Donor {
    pub(super) fn new(line: Arc<PeerLine>) -> Self {
        Self {
            line,
            silent_until: Mutex::default(),
        }
    }

    /// Returns `None` while the line has a problem.
    pub(super) fn state(&self) -> Option<DonorState> {
        let state = lock(&self.line.state);
        state.problem.is_none().then_some(DonorState {
            member: self.line.peer.member,
            unreadable_chunks: state.unreadable_there,
            repaired_own: state.repaired_own,
            repaired_asked: state.repaired_asked,
        })
    }

    /// A peer whose rows do not arrive may still send chunks, for example if its clock is wrong.
    pub(super) fn is_silent(&self) -> bool {
        let now = self.line.all.exchange.service.clock.monotonic();
        self.state().is_none() && now < *lock(&self.silent_until)
    }

    /// Asks which chunks of an account the peer has.
    pub(super) async fn offer(
        &self,
        owner: &str,
        rows: &[Chunk],
    ) -> Result<ChunkOffer, ExchangeFault> {
        let call = Call::FindChunks(FindChunks {
            account: owner.to_owned(),
            sha256: rows.iter().map(|row| row.sha256.clone()).collect(),
        });
        let answer = self.line.call(call).await;
        if matches!(answer, Err(ExchangeFault::Unreachable(_))) {
            *lock(&self.silent_until) = self.line.service().clock.monotonic() + SILENCE;
        }
        match answer? {
            PeerAnswer::Other(Outcome::FoundChunks(found)) => Ok(ChunkOffer {
                domain: found.domain,
                hashes: found.sha256.into_iter().collect(),
            }),
            _ => Err(UNEXPECTED),
        }
    }

    /// Returns the unverified pieces of a chunk, within the bandwidth limit.
    pub(super) async fn fetch(
        &self,
        domain: u64,
        row: &Chunk,
        is_bulk: bool,
    ) -> Result<Vec<Bytes>, ExchangeFault> {
        let step = self.line.all.pacer.piece_len();
        let mut requests = Vec::new();
        for offset in (0..row.length).step_by(step as usize) {
            requests.push(self.line.piece(ReadPiece {
                domain,
                sha256: row.sha256.clone(),
                offset,
                length: step.min(row.length - offset),
                is_bulk,
            }));
        }
        stream::iter(requests)
            .buffered(PIECES_AT_ONCE)
            .try_collect()
            .await
    }
}

/// Answers a peer. If both sites have lost a chunk, it is not offered, so nobody reads it again and again.
pub(crate) async fn find_chunks(
    service: &Service,
    request: FindChunks,
) -> Result<FoundChunks, ExchangeFault> {
    let metadata = &service.path.metadata;
    let query = ListBuckets {
        owner: request.account,
        limit: 1,
        ..ListBuckets::default()
    };
    let Some(bucket) = metadata.buckets(query).await?.buckets.pop() else {
        return Ok(FoundChunks::default());
    };
    let domain = bucket.domain;
    let hashes = request.sha256.into_iter();
    let query = GetChunks {
        chunks: hashes.map(|sha256| ChunkKey { domain, sha256 }).collect(),
        ..GetChunks::default()
    };
    let mut rows = metadata.chunks(query).await?.chunks;
    if rows.iter().any(|row| row.suspect) && service.path.may_have_unreadable_data().await? {
        rows.retain(|row| !row.suspect);
    }
    let live = rows.into_iter().filter(|row| row.live);
    Ok(FoundChunks {
        domain,
        sha256: live.map(|row| row.sha256).collect(),
    })
}

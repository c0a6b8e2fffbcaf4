//! Looks chunks up, decides whether a new object may refer to them, and leases them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::ack::Redundancy;
use cairn_data::session::Entered;
use cairn_data::view::View;
use cairn_model::{DomainId, Incarnation, Sha256, limits};
use cairn_objects::S3Error;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use cairn_wire::pools::{PoolCoding, STANDARD};

use super::ChunkTarget;
use crate::Service;

/// The rows of chunks by hash.
pub(super) type Rows = BTreeMap<Sha256, wire::Chunk>;

impl Service {
    /// Returns the rows of the chunks that exist. The empty chunk has no row. Chunks of encrypted objects are left out,
    /// because this API has no keys.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub(super) async fn chunk_rows(
        &self,
        domain: DomainId,
        hashes: &BTreeSet<Sha256>,
    ) -> Result<Rows, S3Error> {
        self.rows_of_holder(domain, &Bytes::new(), hashes).await
    }

    /// Like [`Service::chunk_rows`], but only for the chunks that a holder has leased, unless it is empty.
    pub(super) async fn rows_of_holder(
        &self,
        domain: DomainId,
        holder: &Bytes,
        hashes: &BTreeSet<Sha256>,
    ) -> Result<Rows, S3Error> {
        let mut found = BTreeMap::new();
        let hashes: Vec<&Sha256> = hashes.iter().collect();
        for page in hashes.chunks(limits::PAGE_EXTENTS_MAX) {
            let chunks = page.iter().map(|hash| wire::ChunkKey {
                domain: domain.0,
                sha256: Bytes::copy_from_slice(&hash.0),
            });
            let query = wire::GetChunks {
                chunks: chunks.collect(),
                holder: holder.clone(),
            };
            let rows = self.path.metadata.chunks(query).await?.chunks;
            for row in rows.into_iter().filter(|row| !row.encrypted) {
                if let Ok(digest) = <[u8; 32]>::try_from(row.sha256.as_ref()) {
                    found.insert(Sha256(digest), row);
                }
            }
        }
        Ok(found)
    }

    /// Returns whether a client may name a chunk instead of sending it. The chunk must be fit, and meet the ack rule under
    /// the present conditions. The state machine replaces any other chunk by the upload, so the next claim succeeds.
    pub(super) fn may_claim(&self, view: &Arc<View>, row: &wire::Chunk) -> bool {
        // An upload may have left a chunk of a stronger class in place, because that chunk survives more.
        let was_preferred = row.is_leased && !has_standard_coding(view, row);
        is_fit(view, row)
            && (was_preferred
                || Redundancy::of(view, &self.path.nodes, row) != Redundancy::Insufficient)
    }
}

fn has_standard_coding(view: &View, row: &wire::Chunk) -> bool {
    let stored = PoolCoding::of(&row.incarnation, row.coding);
    let both = stored.zip(view.pools.of_class(STANDARD));
    both.is_some_and(|(stored, standard)| stored.satisfies(standard))
}

/// Returns whether a new object may refer to a chunk. The state machine applies the same rule to every commit. This
/// check avoids entries that the state machine would refuse.
///
/// While deletion is frozen, shards of an older generation may be lost, so the client must send the bytes again.
/// The same holds while a disk is stale, unless the chunk has a lease, as it has after it was sent.
pub(super) fn is_fit(view: &View, row: &wire::Chunk) -> bool {
    let Some(stored) = PoolCoding::of(&row.incarnation, row.coding) else {
        return false;
    };
    let coding = stored.coding;
    let has_coding = if view.coding_changes == 0 {
        coding.parity() >= view.coding(row.length.into()).parity()
    } else {
        let mut classes = view.pools.classes_of(stored, &row.classes);
        classes.insert(STANDARD);
        view.pools.suits(stored, &classes)
            || (row.is_leased && view.pools.due_class(row).is_some())
            || has_standard_coding(view, row)
    };
    // Only the metadata can judge a chunk whose pool is newer than the view.
    let is_new = view.pools.get(stored.pool).is_none();
    let is_recent = Incarnation::from_bytes(&row.incarnation).is_some_and(|stamp| {
        u32::from(stamp.generation) >= view.frozen_since
            && (row.is_leased || stamp.session.0 > view.unchecked_session)
    });
    row.live
        && !row.suspect
        && is_recent
        && (has_coding || is_new)
        && coding.shards().saturating_sub(row.missing.len()) >= view.pools.least_shards(stored)
}

/// Creates a reference to a whole chunk that is already stored.
pub(super) fn claim(hash: Sha256, length: u32) -> wire::ExtentWrite {
    wire::ExtentWrite {
        sha256: Bytes::copy_from_slice(&hash.0),
        chunk_length: length,
        length,
        claim: wire::Claim::Fit.into(),
        ..Default::default()
    }
}

/// For whom chunks are leased.
#[derive(Clone, Copy)]
pub(super) struct LeaseTerms<'a> {
    pub(super) domain: DomainId,
    pub(super) target: Option<&'a ChunkTarget>,
    /// As in the command.
    pub(super) allowance: u64,
}

/// Leases chunks with one entry.
///
/// # Errors
/// `QuotaExceeded`, `ServiceUnavailable`, `InternalError`.
#[boxed]
pub(super) async fn lease(
    session: &Entered,
    terms: LeaseTerms<'_>,
    chunks: Vec<wire::ExtentWrite>,
) -> Result<wire::Reply, S3Error> {
    let command = wire::PutLeases {
        domain: terms.domain.0,
        chunks,
        for_site: false,
        holder: terms
            .target
            .map(|target| target.holder.id.clone())
            .unwrap_or_default(),
        allowance: terms.allowance,
    };
    Ok(session.propose(Command::PutLeases(command)).await?)
}

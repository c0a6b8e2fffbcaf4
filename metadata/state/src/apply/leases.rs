//! Leases of the `/cas` API. A lease keeps a chunk between its upload and the commit of an object
//! that uses it.
//!
//! ```text
//!   PutLeases      a new lease has one reference to its chunk; a renewed one only ends later
//!   ExpireLeases   removes the references of leases that have ended, oldest first
//!   EndLeases      removes target leases before their time
//! ```
//!
//! A domain has one lease for a chunk, which all of its users share. A *target lease* has a holder, and so can end early.
//!
//! State-machine time decides when a lease ends. After a jump of the clock no lease ends until an
//! operator accepts the new time.

use cairn_model::format_version::LEVEL_OF_TARGET_LEASES;
use cairn_model::{ChunkId, limits};
use cairn_wire::metadata::{Claim, EndLeases, ExtentWrite, PutLeases, Refusal, Reply};

use super::chunks::{self, chunk_id};
use super::{ApplyError, Context, Stop, Transaction, clock, malformed, repairs, sessions, usage};
use crate::keyspace::chunk::ChunkKey;
use crate::keyspace::lease::{LeaseEndKey, LeaseKey, LeaseRow, TargetLeaseEndKey, TargetLeaseKey};
use crate::keyspace::{KeyKind as _, Present};
use crate::sites::hooks;

/// A lease of either kind.
#[derive(Clone, Copy)]
enum Lease {
    OfDomain(ChunkId),
    OfTarget(TargetLeaseKey),
}

impl Lease {
    fn chunk(self) -> ChunkId {
        match self {
            Self::OfDomain(chunk) | Self::OfTarget(TargetLeaseKey { chunk, .. }) => chunk,
        }
    }

    fn read(self, txn: &Transaction<'_>) -> Result<Option<LeaseRow>, ApplyError> {
        match self {
            Self::OfDomain(chunk) => txn.get(&LeaseKey(chunk)),
            Self::OfTarget(lease) => txn.get(&lease),
        }
    }

    /// Writes the lease, for which the chunk has got a reference.
    fn write(self, txn: &mut Transaction<'_>, row: LeaseRow) -> Result<(), Stop> {
        let end_ms = row.end_ms;
        match self {
            Self::OfDomain(chunk) => {
                txn.put(&LeaseKey(chunk), &row);
                txn.put(&LeaseEndKey { end_ms, chunk }, &Present {});
            }
            Self::OfTarget(lease) => {
                txn.put(&lease, &row);
                txn.put(&TargetLeaseEndKey { end_ms, lease }, &Present {});
            }
        }
        self.count(txn, row, 1)
    }

    /// Removes the lease and its reference, and returns its row if there was one.
    fn end(self, txn: &mut Transaction<'_>) -> Result<Option<LeaseRow>, Stop> {
        let Some(row @ LeaseRow { end_ms, .. }) = self.read(txn)? else {
            return Ok(None);
        };
        match self {
            Self::OfDomain(chunk) => {
                txn.delete(&LeaseKey(chunk));
                txn.delete(&LeaseEndKey { end_ms, chunk });
            }
            Self::OfTarget(lease) => {
                txn.delete(&lease);
                txn.delete(&TargetLeaseEndKey { end_ms, lease });
            }
        }
        self.count(txn, row, -1)?;
        chunks::release(txn, self.chunk().domain.0, &self.chunk().sha256.0)?;
        Ok(Some(row))
    }

    fn count(self, txn: &mut Transaction<'_>, lease: LeaseRow, step: i64) -> Result<(), Stop> {
        if lease.is_counted
            && let Some(mut row) = txn.get(&ChunkKey(self.chunk()))?
        {
            row.leases = row.leases.saturating_add_signed(step);
            repairs::store(txn, self.chunk(), Some(&row))?;
        }
        Ok(())
    }
}

fn holder(bytes: &[u8]) -> Result<[u8; 16], Stop> {
    bytes
        .try_into()
        .or_else(|_| malformed("the holder of a lease is 16 bytes"))
}

/// Leases chunks of one domain.
///
/// `number` in the reply counts the uploaded incarnations that have become current. `not_leased`
/// lists the positions of chunks that must be uploaded first.
pub(super) fn put(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: PutLeases,
) -> Result<Reply, Stop> {
    sessions::require(context)?;
    if command.chunks.is_empty() || command.chunks.len() > limits::LEASES_PER_ENTRY {
        return malformed("an entry leases 1 to LEASES_PER_ENTRY chunks");
    }
    if command.domain == 0 || command.domain > txn.counters().domain {
        return malformed("no such domain");
    }
    let for_site = command.for_site && hooks::accepts_transfers(context);
    let row = LeaseRow {
        end_ms: context.now_ms.saturating_add(limits::LEASE_MS),
        for_site,
        is_counted: !for_site && context.cluster()?.has_level(LEVEL_OF_TARGET_LEASES),
    };
    let leased_before = usage::of_account(txn, command.domain)?.leased_bytes;
    let mut reply = Reply::default();
    for (place, mut extent) in (0..).zip(command.chunks) {
        if extent.offset != 0 || extent.length != extent.chunk_length || extent.length == 0 {
            return malformed("a lease is of a whole chunk");
        }
        let chunk = chunk_id(command.domain, &extent.sha256)?;
        let lease = if row.is_counted && !command.holder.is_empty() {
            let holder = holder(&command.holder)?;
            Lease::OfTarget(TargetLeaseKey { holder, chunk })
        } else {
            Lease::OfDomain(chunk)
        };
        match take(txn, context, lease, &mut extent, row) {
            Ok(stored) => reply.number += u64::from(stored),
            Err(Stop::Refused(Refusal::NoSuchChunk, _)) => reply.not_leased.push(place),
            Err(stop) => return Err(stop),
        }
    }
    // Renewing a lease is always possible.
    if reply.number > 0 {
        usage::check_leased(
            txn,
            context,
            command.domain,
            leased_before,
            command.allowance,
        )?;
    }
    Ok(reply)
}

/// Leases one chunk. Returns whether the incarnation that the extent brought is current now. A
/// refusal changes nothing.
fn take(
    txn: &mut Transaction<'_>,
    context: &Context,
    lease: Lease,
    extent: &mut ExtentWrite,
    mut row: LeaseRow,
) -> Result<bool, Stop> {
    let written = (extent.claim() == Claim::Written).then(|| extent.incarnation.clone());
    chunks::register(txn, context, lease.chunk().domain.0, extent)?;
    if let Some(held) = lease.end(txn)? {
        row.for_site &= held.for_site;
        row.is_counted |= held.is_counted;
    }
    lease.write(txn, row)?;
    Ok(written.as_ref() == Some(&extent.incarnation))
}

/// Ends the lease of a chunk that a version of another site refers to now, unless a client has leased it too.
pub(super) fn end_for_site(txn: &mut Transaction<'_>, chunk: ChunkId) -> Result<(), Stop> {
    let lease = Lease::OfDomain(chunk);
    if lease.read(txn)?.is_some_and(|row| row.for_site) {
        lease.end(txn)?;
    }
    Ok(())
}

/// Ends target leases. `number` in the reply counts them.
pub(super) fn end(txn: &mut Transaction<'_>, command: &EndLeases) -> Result<Reply, Stop> {
    if command.chunks.len() > limits::LEASES_PER_ENTRY {
        return malformed("an entry ends at most LEASES_PER_ENTRY leases");
    }
    let holder = holder(&command.holder)?;
    let mut leases = Vec::new();
    for named in &command.chunks {
        let chunk = chunk_id(named.domain, &named.sha256)?;
        leases.push(TargetLeaseKey { holder, chunk });
    }
    if leases.is_empty() {
        let prefix = [[TargetLeaseKey::PREFIX].as_slice(), &holder].concat();
        let held = txn.scan::<TargetLeaseKey>(&prefix, limits::LEASES_PER_ENTRY)?;
        leases.extend(held.into_iter().map(|(lease, _)| lease));
    }
    let mut reply = Reply::default();
    for lease in leases {
        reply.number += u64::from(Lease::OfTarget(lease).end(txn)?.is_some());
    }
    Ok(reply)
}

/// Removes leases that have ended. `number` in the reply counts them. If it is `LEASES_PER_ENTRY`,
/// more may be left.
pub(super) fn expire(txn: &mut Transaction<'_>, context: &Context) -> Result<Reply, Stop> {
    clock::require_expiry(txn, context)?;
    // A read of the present proposes this command.
    super::history_gaps::close_lost_period(txn, context.now_ms)?;
    let most = limits::LEASES_PER_ENTRY;
    let of_domains = txn
        .scan::<LeaseEndKey>(&[LeaseEndKey::PREFIX], most)?
        .into_iter();
    let of_targets = txn
        .scan::<TargetLeaseEndKey>(&[TargetLeaseEndKey::PREFIX], most)?
        .into_iter();
    let ended = of_domains
        .map(|(key, _)| (key.end_ms, Lease::OfDomain(key.chunk)))
        .chain(of_targets.map(|(key, _)| (key.end_ms, Lease::OfTarget(key.lease))))
        .filter(|(end_ms, _)| *end_ms <= context.now_ms);
    let mut reply = Reply::default();
    for (end_ms, lease) in ended.take(most) {
        if lease.end(txn)?.map(|row| row.end_ms) != Some(end_ms) {
            return Err(ApplyError::Inconsistent("a lease and its end differ").into());
        }
        reply.number += 1;
    }
    Ok(reply)
}

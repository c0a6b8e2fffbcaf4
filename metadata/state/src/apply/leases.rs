//! Leases of the `/cas` API. A lease keeps a chunk between its upload and the commit of an object
//! that uses it.
//!
//! ```text
//!   PutLeases      a new lease has one reference to its chunk; a renewed one only ends later
//!   ExpireLeases   removes the references of leases that have ended, oldest first
//! ```
//!
//! State-machine time decides when a lease ends. After a jump of the clock no lease ends until an
//! operator accepts the new time.

use cairn_model::{ChunkId, limits};
use cairn_wire::metadata::{Claim, ExtentWrite, PutLeases, Refusal, Reply};

use super::chunks::{self, chunk_id};
use super::{ApplyError, Context, Stop, Transaction, malformed, refuse, sessions};
use crate::keyspace::lease::{LeaseEndKey, LeaseKey, LeaseRow};
use crate::keyspace::{KeyKind as _, Present};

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
    let for_site = command.for_site && context.is_site();
    let mut reply = Reply::default();
    for (place, mut extent) in (0..).zip(command.chunks) {
        if extent.offset != 0 || extent.length != extent.chunk_length || extent.length == 0 {
            return malformed("a lease is of a whole chunk");
        }
        let id = chunk_id(command.domain, &extent.sha256)?;
        match lease(txn, context, id, &mut extent, for_site) {
            Ok(stored) => reply.number += u64::from(stored),
            Err(Stop::Refused(Refusal::NoSuchChunk, _)) => reply.not_leased.push(place),
            Err(stop) => return Err(stop),
        }
    }
    Ok(reply)
}

/// Leases one chunk. Returns whether the incarnation that the extent brought is current now. A
/// refusal changes nothing.
fn lease(
    txn: &mut Transaction<'_>,
    context: &Context,
    id: ChunkId,
    extent: &mut ExtentWrite,
    mut for_site: bool,
) -> Result<bool, Stop> {
    let written = (extent.claim() == Claim::Written).then(|| extent.incarnation.clone());
    chunks::register(txn, context, id.domain.0, extent)?;
    let key = LeaseKey(id);
    if let Some(held) = txn.get(&key)? {
        for_site &= held.for_site;
        // The lease has a reference already, and a chunk counts its lease once.
        chunks::release(txn, id.domain.0, &id.sha256.0)?;
        txn.delete(&LeaseEndKey {
            end_ms: held.end_ms,
            chunk: id,
        });
    }
    let end_ms = context.now_ms.saturating_add(limits::LEASE_MS);
    txn.put(&key, &LeaseRow { end_ms, for_site });
    txn.put(&LeaseEndKey { end_ms, chunk: id }, &Present {});
    Ok(written.as_ref() == Some(&extent.incarnation))
}

/// Ends the lease of a chunk that a version of another site refers to now, unless a client has leased it too.
pub(super) fn end_for_site(txn: &mut Transaction<'_>, chunk: ChunkId) -> Result<(), Stop> {
    let Some(LeaseRow {
        end_ms,
        for_site: true,
    }) = txn.get(&LeaseKey(chunk))?
    else {
        return Ok(());
    };
    txn.delete(&LeaseKey(chunk));
    txn.delete(&LeaseEndKey { end_ms, chunk });
    chunks::release(txn, chunk.domain.0, &chunk.sha256.0)
}

/// Removes leases that have ended. `number` in the reply counts them. If it is `LEASES_PER_ENTRY`,
/// more may be left.
pub(super) fn expire(txn: &mut Transaction<'_>, context: &Context) -> Result<Reply, Stop> {
    if txn.counters().clock_suspended {
        return refuse(Refusal::ClockSuspended);
    }
    let oldest = txn.scan::<LeaseEndKey>(&[LeaseEndKey::PREFIX], limits::LEASES_PER_ENTRY)?;
    let mut ended = 0;
    for (end, _) in oldest {
        if end.end_ms > context.now_ms {
            break;
        }
        let key = LeaseKey(end.chunk);
        if txn.get(&key)?.map(|row| row.end_ms) != Some(end.end_ms) {
            return Err(Stop::Halt(ApplyError::Inconsistent(
                "a lease and its end differ",
            )));
        }
        txn.delete(&key);
        txn.delete(&end);
        chunks::release(txn, end.chunk.domain.0, &end.chunk.sha256.0)?;
        ended += 1;
    }
    Ok(Reply {
        number: ended,
        ..Reply::default()
    })
}

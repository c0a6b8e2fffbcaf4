//! Deletes chunks. A storage node deletes only incarnations that a committed entry names, and never
//! shards just because no row mentions them.

use bytes::Bytes;
use cairn_model::planted::{Bug, planted};
use cairn_model::{ChunkId, Incarnation, limits};
use cairn_wire::metadata::{BeginDelete, Condemned, FinishDelete, JudgeOrphans, Refusal, Reply};

use super::chunks::{chunk_id, condemn};
use super::{
    ApplyError, Context, Stop, Transaction, generation, malformed, pins, refuse, repairs,
    reply_with, sessions, successors,
};
use crate::keyspace::chunk::{ChunkKey, ChunkState};
use crate::keyspace::condemned::{CondemnedKey, CondemnedRow};
use crate::keyspace::session::SessionKey;

/// Commits the deletion of condemned incarnations.
///
/// Every session that was open when an incarnation was condemned must have ended, and no session
/// may pin its chunk. Otherwise the whole entry is refused.
pub(super) fn begin_delete(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &BeginDelete,
) -> Result<Reply, Stop> {
    generation::require_thawed(context)?;
    if command.items.len() > limits::DELETE_CHUNKS_PER_ENTRY {
        return malformed("too many chunks for one entry");
    }
    let oldest = sessions::oldest_open(txn)?;
    txn.next_version();
    let token = txn.counters().sequence;
    for item in &command.items {
        let key = condemned_key(item)?;
        let Some(row) = txn.get(&key)?.filter(|row| !row.deleting) else {
            continue;
        };
        if key.is_in_use(oldest) || pins::is_chunk_pinned(txn, key.chunk)? {
            return refuse(Refusal::TooSoon);
        }
        let chunk_key = ChunkKey(key.chunk);
        if let Some(mut chunk) = txn.get(&chunk_key)?
            && Incarnation::from_bytes(&chunk.incarnation) == Some(key.incarnation)
        {
            if chunk.refs != 0 || chunk.state() == ChunkState::Live {
                return Err(Stop::Halt(ApplyError::Inconsistent(
                    "a condemned incarnation is referenced",
                )));
            }
            chunk.set_state(ChunkState::Deleting);
            repairs::store(txn, key.chunk, Some(&chunk))?;
        }
        txn.put(
            &key,
            &CondemnedRow {
                deleting: true,
                token,
                ..row
            },
        );
    }
    Ok(reply_with(token))
}

/// Removes the rows of incarnations whose shards were deleted. A disk that was away may still have
/// shards, which are found as orphans later.
pub(super) fn finish_delete(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &FinishDelete,
) -> Result<Reply, Stop> {
    generation::require_thawed(context)?;
    if command.items.len() > limits::DELETE_CHUNKS_PER_ENTRY {
        return malformed("too many chunks for one entry");
    }
    for item in &command.items {
        let key = condemned_key(item)?;
        match txn.get(&key)? {
            None => continue,
            Some(row) if !row.deleting => return malformed("its deletion was never committed"),
            Some(_) => txn.delete(&key),
        }
        let chunk_key = ChunkKey(key.chunk);
        if let Some(chunk) = txn.get(&chunk_key)?
            && Incarnation::from_bytes(&chunk.incarnation) == Some(key.incarnation)
            && chunk.state() == ChunkState::Deleting
        {
            repairs::store(txn, key.chunk, None)?;
        }
    }
    Ok(Reply::default())
}

/// Condemns incarnations that were found on a disk and are orphans: their session has ended, and
/// they are not the current incarnation of their chunk. `number` in the reply counts them.
pub(super) fn judge_orphans(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &JudgeOrphans,
) -> Result<Reply, Stop> {
    let cluster = context.cluster()?;
    generation::require_thawed(context)?;
    if command.orphans.len() > limits::DELETE_CHUNKS_PER_ENTRY {
        return malformed("too many chunks for one entry");
    }
    let last_session = txn.counters().session;
    let mut judged = 0;
    for orphan in &command.orphans {
        let chunk = chunk_id(orphan.domain, &orphan.sha256)?;
        let is_malformed = |disk: &Bytes| disk.len() != 16;
        if orphan.disks.len() > limits::ORPHAN_DISKS_MAX || orphan.disks.iter().any(is_malformed) {
            return malformed("disks of an orphan");
        }
        let Some(incarnation) = Incarnation::from_bytes(&orphan.incarnation) else {
            return malformed("an incarnation is 16 bytes");
        };
        // Only incarnations of this group are judged, and only if their session is known to have
        // existed. Every session of an older generation has ended, including those that began after
        // the backup from which the cluster was restored.
        let generation = u32::from(incarnation.generation);
        let older = generation < cluster.generation;
        let begun = generation == cluster.generation && incarnation.session.0 <= last_session;
        let is_ours = u32::from(incarnation.group) == cluster.group && (older || begun);
        let is_open = !older && may_be_committed(txn, incarnation)?;
        let is_spared = older && successors::may_be_needed(txn, cluster, chunk)?;
        if is_ours && !is_open && !is_spared && !is_current(txn, chunk, incarnation)? {
            condemn(txn, chunk, &orphan.incarnation, orphan.disks.clone())?;
            judged += 1;
        }
    }
    Ok(reply_with(judged))
}

/// Whether the session that wrote an incarnation is open, and so may still commit it.
fn may_be_committed(txn: &Transaction<'_>, incarnation: Incarnation) -> Result<bool, Stop> {
    let session = txn.get(&SessionKey(incarnation.session.0))?;
    Ok(session.is_some_and(|row| !row.ended) && !planted(Bug::OrphanWithoutSessionCheck))
}

fn is_current(
    txn: &Transaction<'_>,
    chunk: ChunkId,
    incarnation: Incarnation,
) -> Result<bool, Stop> {
    let current = txn
        .get(&ChunkKey(chunk))?
        .is_some_and(|row| Incarnation::from_bytes(&row.incarnation) == Some(incarnation));
    Ok(current)
}

fn condemned_key(item: &Condemned) -> Result<CondemnedKey, Stop> {
    let Some(incarnation) = Incarnation::from_bytes(&item.incarnation) else {
        return malformed("an incarnation is 16 bytes");
    };
    Ok(CondemnedKey {
        epoch: item.epoch,
        chunk: chunk_id(item.domain, &item.sha256)?,
        incarnation,
    })
}

//! Chunk rows: how many references a chunk has, and which of its incarnations is the current one.
//!
//! Every upload of a chunk writes shards under a new incarnation. One of them is current. The
//! others are condemned, and garbage collection deletes their shards.

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_ISOLATION;
use cairn_model::planted::{Bug, planted};
use cairn_model::{ChunkId, DomainId, Incarnation, Sha256, limits};
use cairn_wire::metadata::{
    Claim, ExtentWrite, MarkSuspect, MissingShard, PoolRule, Refusal, Reply,
};
use cairn_wire::pools::{PoolCoding, PoolSet};
use cairn_wire::rollbacks::unchecked_session;

use super::chunk_classes::{SharedChunk, stored_as};
use super::{
    ApplyError, Context, Stop, Transaction, chunk_classes, encryption_keys, leases, malformed,
    refuse, repairs, sessions, shard_locations,
};
use crate::keyspace::chunk::{ChunkKey, ChunkRow, ChunkState};
use crate::keyspace::cluster::ClusterRow;
use crate::keyspace::condemned::CondemnedKey;
use crate::keyspace::partition::PartitionKey;
use crate::sites::hooks;

/// Adds one reference to the chunk of an extent.
///
/// An extent that was uploaded brings an incarnation, which only the session that wrote it can
/// commit. If the stored incarnation is [`fit`] and does not [`give_way`], it stays current and the new one is condemned.
/// Otherwise the new one becomes current and the stored one is condemned, so uploading a damaged
/// chunk again repairs it. The extent is changed to name the incarnation that is current now.
///
/// An extent can also claim a chunk that is stored already, see [`refer`].
pub(super) fn register(
    txn: &mut Transaction<'_>,
    context: &Context,
    domain: u64,
    extent: &mut ExtentWrite,
) -> Result<(), Stop> {
    match extent.claim() {
        Claim::Site if hooks::accepts_transfers(context) => {
            refer(txn, context, domain, extent, Need::FitForSite)?;
            return leases::end_for_site(txn, chunk_id(domain, &extent.sha256)?);
        }
        // Builds without sites read an unknown claim as this one.
        Claim::Written | Claim::Site => {}
        Claim::Live => return refer(txn, context, domain, extent, Need::Live),
        Claim::Fit => return refer(txn, context, domain, extent, Need::Fit),
    }
    let (written, missing) = verify(txn, context, extent)?;
    // Only the row of the chunk has this. A chunk that was also uploaded unencrypted is no secret.
    let encrypted = std::mem::take(&mut extent.encrypted) && encryption_keys::exist(context);
    let id = chunk_id(domain, &extent.sha256)?;
    let key = ChunkKey(id);
    let fresh = ChunkRow {
        encrypted,
        ..fresh(extent, missing)
    };
    let stored = txn.get(&key)?;
    let shared = chunk_classes::of_upload(context.cluster()?, stored.as_ref(), written);
    let is_doubtful = give_way(txn, context.cluster()?, stored.as_ref(), &fresh, &shared)?
        || is_unchecked(context.cluster()?, stored.as_ref());
    let mut row = match stored {
        None => fresh,
        Some(old) if old.incarnation == extent.incarnation => match old.state() {
            ChunkState::Live => ChunkRow {
                refs: old.refs + 1,
                encrypted: old.encrypted && encrypted,
                ..old
            },
            // All references to it were removed since, so its shards may be deleted.
            ChunkState::Condemned | ChunkState::Deleting => return refuse(Refusal::RetryUpload),
        },
        Some(old) if old.length != extent.chunk_length => {
            return malformed("the chunk has another length");
        }
        Some(old) if shared.prefers_stored && !is_doubtful && fit(txn, context, &old)? => {
            condemn_row(txn, id, &fresh)?;
            extent.incarnation = old.incarnation.clone();
            extent.coding = old.coding;
            ChunkRow {
                refs: old.refs + 1,
                encrypted: old.encrypted && encrypted,
                ..old
            }
        }
        Some(_) if is_condemned(txn, context, id, &extent.incarnation)? => {
            return refuse(Refusal::RetryUpload);
        }
        Some(old) => {
            if old.state() == ChunkState::Live {
                condemn_row(txn, id, &old)?;
            }
            ChunkRow {
                refs: old.refs + 1,
                encrypted: old.encrypted && encrypted,
                leases: old.leases,
                ..fresh
            }
        }
    };
    shared.note(context.cluster()?, &mut row);
    repairs::store(txn, id, Some(&row))
}

/// The row of a chunk that was just written, with one reference.
pub(super) fn fresh(extent: &ExtentWrite, missing: Vec<MissingShard>) -> ChunkRow {
    ChunkRow {
        incarnation: extent.incarnation.clone(),
        coding: extent.coding,
        length: extent.chunk_length,
        crc64nvme: extent.crc64nvme,
        table_digest: extent.table_digest.clone(),
        refs: 1,
        state: ChunkState::Live.into(),
        missing,
        suspect: false,
        suspicions: 0,
        encrypted: false,
        leases: 0,
        classes: Vec::new(),
        frame_ends: Vec::new(),
        due_class: String::new(),
    }
}

/// What is required of a stored chunk for a reference that brings no bytes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    /// The chunk has other references.
    Live,
    /// The chunk is [`fit`]. If not, the client is told to upload it again, which repairs it.
    Fit,
    /// The same, but the chunk may be encrypted. Another site has the version that refers to it.
    FitForSite,
}

/// Adds one reference to a chunk that is stored. The extent takes over what readers need from the
/// chunk's row. No pin is necessary, since a row stays Live while it has references.
fn refer(
    txn: &mut Transaction<'_>,
    context: &Context,
    domain: u64,
    extent: &mut ExtentWrite,
    need: Need,
) -> Result<(), Stop> {
    sessions::require(context)?;
    let id = chunk_id(domain, &extent.sha256)?;
    let absent = || Stop::Refused(Refusal::NoSuchChunk, id.sha256.to_string());
    let mut row = txn.get(&ChunkKey(id))?.ok_or_else(absent)?;
    let taken = match need {
        Need::Live => {
            // The copy expects the coding that the chunk has now.
            chunk_classes::keep_coding(context.cluster()?, &mut row);
            row.state() == ChunkState::Live
        }
        Need::Fit | Need::FitForSite => {
            let cluster = context.cluster()?;
            let standard = standard(cluster)?;
            let shared = chunk_classes::of_upload(cluster, Some(&row), standard);
            shared.note(cluster, &mut row);
            // A chunk that was just sent is taken even if the coding has changed since. It is recoded with the others.
            let was_sent = row.leases > 0 || need == Need::FitForSite;
            let is_excused = was_sent && chunk_classes::is_given_up(cluster, &row);
            // A chunk that waits for a stronger class is as good as the upload that would replace it.
            let is_equal = cluster.has_level(LEVEL_OF_ISOLATION)
                && stored_as(&row).is_some_and(|stored| stored.satisfies(standard));
            (shared.prefers_stored || is_excused || is_equal)
                && fit(txn, context, &row)?
                && !(need == Need::Fit && awaits_rebuild(txn, context, &row)?)
        }
    };
    // A client that names an encrypted chunk by its hash did not upload it.
    if !taken || row.encrypted && need != Need::FitForSite {
        return Err(absent());
    }
    if row.length != extent.chunk_length {
        return malformed("the chunk has another length");
    }
    *extent = ExtentWrite {
        sha256: extent.sha256.clone(),
        incarnation: row.incarnation.clone(),
        chunk_length: row.length,
        offset: extent.offset,
        length: extent.length,
        crc64nvme: row.crc64nvme,
        table_digest: row.table_digest.clone(),
        coding: row.coding,
        ..ExtentWrite::default()
    };
    let row = ChunkRow {
        refs: row.refs + 1,
        ..row
    };
    repairs::store(txn, id, Some(&row))
}

/// The pool and coding of the class `STANDARD`.
fn standard(cluster: &ClusterRow) -> Result<PoolCoding, ApplyError> {
    chunk_classes::coding_of(cluster, "")
        .ok_or(ApplyError::Inconsistent("the storage class has no coding"))
}

/// Checks what an uploaded extent says of itself. Returns its coding and its missing shards.
pub(super) fn verify(
    txn: &Transaction<'_>,
    context: &Context,
    extent: &ExtentWrite,
) -> Result<(PoolCoding, Vec<MissingShard>), Stop> {
    let session = sessions::require(context)?;
    let cluster = context.cluster()?;
    let Some(stamp) = Incarnation::from_bytes(&extent.incarnation) else {
        return malformed("an incarnation is 16 bytes");
    };
    if !is_written_by(stamp, session)
        || u32::from(stamp.group) != cluster.group
        || u32::from(stamp.generation) != cluster.generation
    {
        return refuse(Refusal::RetryUpload);
    }
    let Some(coding) = extent.coding.and_then(|coding| coding.read()) else {
        return malformed("coding");
    };
    if u64::from(extent.chunk_length) > limits::CHUNK_LEN_MAX || extent.table_digest.len() != 16 {
        return malformed("chunk length or table digest");
    }
    let number = stamp.partition_number(cluster.partition_bits);
    let pool = stamp.pool();
    let stored = PoolCoding { pool, coding };
    let is_closed = (cluster.pools.iter()).any(|known| known.id() == pool && known.is_closed);
    match txn.get(&PartitionKey(number))?.filter(|_| !is_closed) {
        Some(row) => Ok((
            stored,
            shard_locations::missing_shards(context, &row, extent, stored)?,
        )),
        // The gateway has placed the shards by a table that is given up.
        None => refuse(Refusal::RetryUpload),
    }
}

/// Whether the session that commits an incarnation has also written it. Another session may have
/// ended since, and then the shards may have been deleted as orphans.
fn is_written_by(incarnation: Incarnation, session: u64) -> bool {
    incarnation.session.0 == session || planted(Bug::IncarnationOfClosedSession)
}

/// Whether a disk that has gone back in time may lack shards of the chunk, although its row does not say so yet.
fn is_unchecked(cluster: &ClusterRow, stored: Option<&ChunkRow>) -> bool {
    let stamp = stored.and_then(|row| Incarnation::from_bytes(&row.incarnation));
    stamp.is_some_and(|stamp| stamp.session.0 <= unchecked_session(&cluster.rollbacks))
}

/// Whether the stored incarnation of a chunk is good enough for another reference.
///
/// It must be Live and not suspect, and have as many shards
/// as an upload needs to be acknowledged. While deletion is frozen after a restore, it must also be
/// of the new generation: before that the cluster may have deleted shards that the backup still
/// names.
fn fit(txn: &Transaction<'_>, context: &Context, old: &ChunkRow) -> Result<bool, Stop> {
    let cluster = context.cluster()?;
    let coding = old.coding.and_then(|coding| coding.read());
    let stamp = Incarnation::from_bytes(&old.incarnation);
    let (Some(coding), Some(stamp)) = (coding, stamp) else {
        return Ok(false);
    };
    let missing = if cluster.has_level(3) {
        shard_locations::count_missing(txn, cluster, old, stamp, coding)?
    } else {
        old.missing.len()
    };
    Ok(u32::from(stamp.generation) >= cluster.frozen_since
        && is_kept(old)
        && is_trusted(old)
        && coding.shards().saturating_sub(missing)
            >= cluster.least_shards(PoolCoding {
                pool: stamp.pool(),
                coding,
            }))
}

/// Whether an upload replaces a stored incarnation that lacks shards.
///
/// The upload has met the ack rule with the disks that answer now. The stored incarnation may depend on disks that do
/// not, which only gateways know. It stays only if it protects a stronger class better than the upload would.
fn give_way(
    txn: &Transaction<'_>,
    cluster: &ClusterRow,
    old: Option<&ChunkRow>,
    fresh: &ChunkRow,
    shared: &SharedChunk,
) -> Result<bool, Stop> {
    if !cluster.has_level(LEVEL_OF_ISOLATION) {
        return Ok(is_more_exposed(cluster, old, fresh));
    }
    let Some((old, (stamp, stored))) = old.zip(old.and_then(placement_of)) else {
        return Ok(false);
    };
    let lacking = shard_locations::count_missing(txn, cluster, old, stamp, stored.coding)?;
    let pools = PoolSet::new(&cluster.classes, &cluster.pools);
    let survives = |row: &ChunkRow, lacking: usize| {
        let stored = stored_as(row)?;
        let spare = stored.coding.parity().checked_sub(lacking)?;
        Some(pools.rule(stored.pool)?.losses(spare))
    };
    Ok(lacking > 0
        && (shared.accepts_written
            || survives(fresh, fresh.missing.len()) > survives(old, lacking)))
}

fn placement_of(row: &ChunkRow) -> Option<(Incarnation, PoolCoding)> {
    Incarnation::from_bytes(&row.incarnation).zip(stored_as(row))
}

/// Whether the loss of one failure domain may destroy a chunk until shards of lost disks are rebuilt, while an upload
/// would write those shards on the new disks. Gateways do not know which chunks are older than a move.
fn awaits_rebuild(txn: &Transaction<'_>, context: &Context, row: &ChunkRow) -> Result<bool, Stop> {
    let cluster = context.cluster()?;
    let known = cluster.pool_set().zip(placement_of(row));
    let Some((pools, (stamp, stored))) = known.filter(|_| cluster.has_level(LEVEL_OF_ISOLATION))
    else {
        return Ok(false);
    };
    let most = pools.rule(stored.pool).map_or(1, PoolRule::most_shards);
    let lacking = |session| {
        shard_locations::count_missing_of(txn, cluster, row, stamp, stored.coding, session)
    };
    let lacks = lacking(stamp.session.0)?;
    Ok(most > 1 && lacks + most > stored.coding.parity() && lacks > lacking(context.session)?)
}

/// Whether the loss of one failure domain may destroy the stored incarnation, and an upload into the same pool has more
/// shards. With several shards in a domain, a chunk that was written while one was away is [`fit`] and yet in this danger.
fn is_more_exposed(cluster: &ClusterRow, old: Option<&ChunkRow>, fresh: &ChunkRow) -> bool {
    let compare = |old: &ChunkRow| {
        let stored = PoolCoding::of(&old.incarnation, old.coding)?;
        let most = cluster.pool_set()?.rule(stored.pool)?.most_shards();
        let is_alike = PoolCoding::of(&fresh.incarnation, fresh.coding)? == stored;
        let lacking = old.missing.len();
        Some(is_alike && lacking + most > stored.coding.parity() && fresh.missing.len() < lacking)
    };
    old.and_then(compare).unwrap_or(false)
}

/// Whether garbage collection leaves a chunk's shards alone.
fn is_kept(row: &ChunkRow) -> bool {
    row.state() == ChunkState::Live || planted(Bug::AdoptsCondemned)
}

/// Whether no read or scrub has failed on a chunk since it was last repaired.
fn is_trusted(row: &ChunkRow) -> bool {
    !row.suspect || planted(Bug::AdoptsSuspect)
}

/// Whether an incarnation of the committing session is condemned already.
///
/// A correct gateway never commits such an incarnation again. If it became current, the chunk would
/// be referenced and condemned at once, which stops every voter. The incarnation was condemned
/// after its session began, and the row that says so stays while the session is open.
pub(super) fn is_condemned(
    txn: &Transaction<'_>,
    context: &Context,
    chunk: ChunkId,
    incarnation: &[u8],
) -> Result<bool, Stop> {
    let Some(incarnation) = Incarnation::from_bytes(incarnation) else {
        return Ok(false);
    };
    if !context.cluster()?.has_level(3) {
        return Ok(false);
    }
    for epoch in context.session..=txn.counters().session {
        let key = CondemnedKey {
            epoch,
            chunk,
            incarnation,
        };
        if txn.get(&key)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Removes one reference. Without references the current incarnation is condemned.
pub(super) fn release(txn: &mut Transaction<'_>, domain: u64, sha256: &[u8]) -> Result<(), Stop> {
    let id = chunk_id(domain, sha256)?;
    let key = ChunkKey(id);
    let Some(mut row) = txn.get(&key)? else {
        return Err(Stop::Halt(ApplyError::Inconsistent(
            "a referenced chunk has no row",
        )));
    };
    row.refs = row
        .refs
        .checked_sub(1)
        .ok_or(Stop::Halt(ApplyError::Inconsistent(
            "a referenced chunk has no references",
        )))?;
    if row.refs == 0 {
        condemn_row(txn, id, &row)?;
        row.set_state(ChunkState::Condemned);
    }
    repairs::store(txn, id, Some(&row))
}

/// Condemns the incarnation that a row names.
pub(super) fn condemn_row(
    txn: &mut Transaction<'_>,
    chunk: ChunkId,
    row: &ChunkRow,
) -> Result<(), Stop> {
    condemn(
        txn,
        chunk,
        &row.incarnation,
        shard_locations::elsewhere(&row.missing),
    )
}

/// Condemns an incarnation: its shards are deleted once every session that is open now has ended.
/// `disks` may have shards of it too, besides the disks of its partition.
pub(super) fn condemn(
    txn: &mut Transaction<'_>,
    chunk: ChunkId,
    incarnation: &Bytes,
    disks: Vec<Bytes>,
) -> Result<(), Stop> {
    let Some(incarnation) = Incarnation::from_bytes(incarnation) else {
        return Err(Stop::Halt(ApplyError::Inconsistent(
            "a stored incarnation is not 16 bytes",
        )));
    };
    let key = CondemnedKey {
        epoch: txn.counters().session,
        chunk,
        incarnation,
    };
    // The incarnation may be condemned already and have been found on one more disk. The progress
    // of its deletion must not be lost.
    let mut row = txn.get(&key)?.unwrap_or_default();
    row.disks.extend(disks);
    row.disks.sort_unstable();
    row.disks.dedup();
    txn.put(&key, &row);
    Ok(())
}

/// Marks a chunk suspect after a read or scrub of its current incarnation has failed.
pub(super) fn mark_suspect(
    txn: &mut Transaction<'_>,
    command: &MarkSuspect,
) -> Result<Reply, Stop> {
    let id = chunk_id(command.domain, &command.sha256)?;
    if let Some(mut row) = txn
        .get(&ChunkKey(id))?
        .filter(|row| row.incarnation == command.incarnation)
    {
        row.suspect = true;
        row.suspicions = row.suspicions.wrapping_add(1);
        repairs::store(txn, id, Some(&row))?;
    }
    Ok(Reply::default())
}

pub(super) fn chunk_id(domain: u64, sha256: &[u8]) -> Result<ChunkId, Stop> {
    match <[u8; 32]>::try_from(sha256) {
        Ok(digest) => Ok(ChunkId {
            domain: DomainId(domain),
            sha256: Sha256(digest),
        }),
        Err(_) => malformed("a SHA-256 is 32 bytes"),
    }
}

//! The rows of the Raft host in the store. They record the last applied entry, and prove that no batch is missing.
//!
//! ```text
//! 00 'a'               applied:    position, running hash
//! 00 'm'               membership: the last one that was applied
//! 00 's'               synced:     position and hash that the last full sync covers
//! 00 'i'               installed:  position of the snapshot that the store was created from
//! 00 'd'               diverged:   index at which a majority of the voters had another hash
//! 00 'c'               renewed:    entry up to which no file has values that were replaced or removed
//! 00 'e'               residue:    time of the oldest deletion whose data may still be in a file; empty if there is none
//! 00 'p'               purged:     the last request for a purge that this member has carried out
//! 00 'k' index (8, BE) marker:     position and hash before and after one batch, until the next full sync
//! 00 'h' slot (8, BE)  state hash: position and hash at a multiple of 1,000, in a ring
//! ```
//! Every batch writes a marker that names the state before it. So the markers form a chain from the synced row to the
//! applied row. A gap in the chain shows that a batch is missing.

use bytes::Bytes;
use cairn_model::limits;
use cairn_model::planted::{Bug, planted};
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::cluster::ClusterKey;
use cairn_store::{Batch, StoreError, View};
use cairn_wire::raft::Position;
use prost::Message;
use std::ops::Bound;

use super::LogPosition;
use super::settings::HASHES_KEPT;
use super::types::{RaftMembership, StoredMembershipMessage};
use crate::snapshot::SnapshotMeta;

/// The first byte of every key of the host. No key of the state machine begins with it.
pub(super) const HOST_PREFIX: u8 = 0;

const APPLIED: [u8; 2] = [HOST_PREFIX, b'a'];
const MEMBERSHIP: [u8; 2] = [HOST_PREFIX, b'm'];
const SYNCED: [u8; 2] = [HOST_PREFIX, b's'];
const INSTALLED: [u8; 2] = [HOST_PREFIX, b'i'];
const DIVERGED: [u8; 2] = [HOST_PREFIX, b'd'];
const RENEWED: [u8; 2] = [HOST_PREFIX, b'c'];
const RESIDUE: [u8; 2] = [HOST_PREFIX, b'e'];
const PURGED: [u8; 2] = [HOST_PREFIX, b'p'];
const MARKER: u8 = b'k';
const STATE_HASH: u8 = b'h';

/// A digest over all applied entries. All voters have the same value at the same entry.
pub type RunningHash = [u8; 32];

/// The running hash at an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateHash {
    /// The entry.
    pub position: LogPosition,
    /// The running hash after the entry.
    pub hash: RunningHash,
}

/// The state of a store after an entry. `None` and zeros before the first one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Progress {
    pub(super) position: Option<LogPosition>,
    pub(super) hash: RunningHash,
}

impl Progress {
    pub(super) fn index(&self) -> Option<u64> {
        self.position.map(|position| position.index)
    }
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct ProgressMessage {
    #[prost(message, optional, tag = "1")]
    position: Option<Position>,
    #[prost(bytes = "vec", tag = "2")]
    hash: Vec<u8>,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct MarkerMessage {
    #[prost(message, optional, tag = "1")]
    before: Option<ProgressMessage>,
    #[prost(message, optional, tag = "2")]
    after: Option<ProgressMessage>,
}

impl From<&Progress> for ProgressMessage {
    fn from(progress: &Progress) -> Self {
        Self {
            position: progress.position.map(Into::into),
            hash: progress.hash.to_vec(),
        }
    }
}

impl ProgressMessage {
    fn progress(&self) -> Option<Progress> {
        let hash = self.hash.as_slice().try_into().ok()?;
        Some(Progress {
            position: self.position.as_ref().map(Into::into),
            hash,
        })
    }
}

fn numbered(kind: u8, number: u64) -> Vec<u8> {
    let mut key = vec![HOST_PREFIX, kind];
    key.extend_from_slice(&number.to_be_bytes());
    key
}

/// Adds the rows of one batch: the applied row, its marker, and state hashes.
pub(super) fn put_progress(
    batch: &mut Batch,
    before: &Progress,
    after: &Progress,
    hashes: &[StateHash],
) {
    batch.put(APPLIED, ProgressMessage::from(after).encode_to_vec());
    let marker = MarkerMessage {
        before: Some(before.into()),
        after: Some(after.into()),
    };
    if let Some(index) = after.index() {
        batch.put(numbered(MARKER, index), marker.encode_to_vec());
    }
    for state in hashes {
        let slot = (state.position.index / limits::STATE_HASH_EVERY) % HASHES_KEPT;
        let progress = Progress {
            position: Some(state.position),
            hash: state.hash,
        };
        batch.put(
            numbered(STATE_HASH, slot),
            ProgressMessage::from(&progress).encode_to_vec(),
        );
    }
}

/// Encodes the membership for its row and for snapshots.
pub(super) fn membership_row(membership: &RaftMembership) -> Vec<u8> {
    StoredMembershipMessage::from(membership).encode_to_vec()
}

pub(super) fn put_membership(batch: &mut Batch, membership: &RaftMembership) {
    batch.put(MEMBERSHIP, membership_row(membership));
}

/// Removes the host's rows that a checkpoint has brought from another store.
pub(super) fn remove_all(batch: &mut Batch, view: &dyn View) -> Result<(), StoreError> {
    for row in view.scan(Bound::Unbounded, Bound::Excluded(&[HOST_PREFIX + 1])) {
        let (key, _) = row?;
        batch.delete(key);
    }
    Ok(())
}

/// Adds the rows of a store that was created from a snapshot.
pub(super) fn put_installed(batch: &mut Batch, progress: &Progress, membership: &[u8]) {
    let row = ProgressMessage::from(progress).encode_to_vec();
    batch.put(APPLIED, row.clone());
    batch.put(SYNCED, row.clone());
    batch.put(INSTALLED, row);
    batch.put(MEMBERSHIP, membership.to_vec());
}

/// Adds the synced row after a full sync, and removes the markers that it covers.
pub(super) fn put_synced(batch: &mut Batch, synced: &Progress, markers: &[u64]) {
    batch.put(SYNCED, ProgressMessage::from(synced).encode_to_vec());
    for index in markers {
        batch.delete(numbered(MARKER, *index));
    }
}

/// Records that a majority of the voters has another state at `index`.
pub(super) fn put_diverged(batch: &mut Batch, index: u64) {
    batch.put(DIVERGED, index.to_be_bytes().to_vec());
}

/// Records that no file of this member has values that were replaced or removed up to `index`.
pub(super) fn put_renewed(batch: &mut Batch, index: u64) {
    batch.put(RENEWED, index.to_be_bytes().to_vec());
}

/// Whether the files were replaced since the store was created.
pub(super) fn is_renewed(view: &dyn View) -> Result<bool, StoreError> {
    Ok(view.get(&RENEWED)?.is_some())
}

/// The deleted data that the files of a member may still contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Residue {
    None,
    /// The oldest deletion has this state-machine time.
    Since(u64),
    /// The store was created from a snapshot, or by an earlier release.
    Unknown,
}

/// Records the time of the oldest deletion whose data may still be in a file.
pub(super) fn put_residue(batch: &mut Batch, since_ms: Option<u64>) {
    let row = since_ms.map(|time| time.to_be_bytes().to_vec());
    batch.put(RESIDUE, row.unwrap_or_default());
}

pub(super) fn residue(view: &dyn View) -> Result<Residue, StoreError> {
    let Some(row) = view.get(&RESIDUE)? else {
        return Ok(Residue::Unknown);
    };
    if row.is_empty() {
        return Ok(Residue::None);
    }
    let time = <[u8; 8]>::try_from(row.as_ref()).map_err(|_| broken("deleted data"))?;
    Ok(Residue::Since(u64::from_be_bytes(time)))
}

pub(super) fn put_purged(batch: &mut Batch, request: Bytes) {
    batch.put(PURGED, request);
}

/// The last request for a purge that was carried out since the store was created, or nothing.
pub(super) fn purged(view: &dyn View) -> Result<Bytes, StoreError> {
    Ok(view.get(&PURGED)?.unwrap_or_default())
}

/// The index at which a majority of the voters had another state.
pub(super) fn diverged(view: &dyn View) -> Result<Option<u64>, StoreError> {
    let Some(row) = view.get(&DIVERGED)? else {
        return Ok(None);
    };
    let index = <[u8; 8]>::try_from(row.as_ref()).map_err(|_| broken("divergence"))?;
    Ok(Some(u64::from_be_bytes(index)))
}

fn broken(what: &str) -> StoreError {
    StoreError::Failed(format!("the host's row of {what} cannot be decoded").into())
}

fn progress_at(view: &dyn View, key: &[u8], what: &str) -> Result<Option<Progress>, StoreError> {
    let Some(value) = view.get(key)? else {
        return Ok(None);
    };
    let message = ProgressMessage::decode(value).map_err(|_| broken(what))?;
    message.progress().map(Some).ok_or_else(|| broken(what))
}

/// Reads the applied row.
pub(super) fn applied(view: &dyn View) -> Result<Progress, StoreError> {
    Ok(progress_at(view, &APPLIED, "what is applied")?.unwrap_or_default())
}

/// Reads the membership row without decoding it.
pub(super) fn membership_bytes(view: &dyn View) -> Result<Vec<u8>, StoreError> {
    Ok(view
        .get(&MEMBERSHIP)?
        .map(|value| value.to_vec())
        .unwrap_or_default())
}

/// The metadata for a snapshot of `view`.
pub(super) fn snapshot_meta(view: &dyn View) -> Result<SnapshotMeta, StoreError> {
    let applied = applied(view)?;
    Ok(SnapshotMeta {
        position: applied.position,
        membership: membership_row(&membership(&membership_bytes(view)?)?),
        hash: applied.hash,
    })
}

/// Decodes the membership.
pub(super) fn membership(bytes: &[u8]) -> Result<RaftMembership, StoreError> {
    let message = StoredMembershipMessage::decode(bytes).map_err(|_| broken("the membership"))?;
    message.stored().map_err(|_| broken("the membership"))
}

/// Reads the state hashes, oldest first.
pub(super) fn state_hashes(view: &dyn View) -> Result<Vec<StateHash>, StoreError> {
    let (from, to) = ([HOST_PREFIX, STATE_HASH], [HOST_PREFIX, STATE_HASH + 1]);
    let mut hashes = Vec::new();
    for row in view.scan(Bound::Included(&from), Bound::Excluded(&to)) {
        let (_, value) = row?;
        let message = ProgressMessage::decode(value).map_err(|_| broken("a state hash"))?;
        let progress = message.progress().ok_or_else(|| broken("a state hash"))?;
        if let Some(position) = progress.position {
            hashes.push(StateHash {
                position,
                hash: progress.hash,
            });
        }
    }
    hashes.sort_by_key(|state| state.position);
    Ok(hashes)
}

/// The host's rows of a complete store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Proof {
    pub(super) applied: Progress,
    pub(super) synced: Progress,
    pub(super) installed: Option<Progress>,
    /// The indexes of all markers.
    pub(super) markers: Vec<u64>,
}

/// Follows the chain of markers. The inner error says which batch is missing.
///
/// # Errors
/// The store could not be read.
pub(super) fn prove(view: &dyn View) -> Result<Result<Proof, String>, StoreError> {
    // The state machine reads this row at every start. If it is damaged, the store has to be rebuilt too.
    view.get(&ClusterKey.encode())?;
    let found = applied(view)?;
    let synced = progress_at(view, &SYNCED, "the last sync")?.unwrap_or_default();
    let installed = progress_at(view, &INSTALLED, "the snapshot installed")?;
    let mut markers = Vec::new();
    let mut reached = synced;
    let (from, to) = ([HOST_PREFIX, MARKER], [HOST_PREFIX, MARKER + 1]);
    for row in view.scan(Bound::Included(&from), Bound::Excluded(&to)) {
        let (key, value) = row?;
        let message = MarkerMessage::decode(value).map_err(|_| broken("a marker"))?;
        let before = message.before.and_then(|before| before.progress());
        let after = message.after.and_then(|after| after.progress());
        let (Some(before), Some(after)) = (before, after) else {
            return Err(broken("a marker"));
        };
        let Some(index) = after.index() else {
            return Err(broken("a marker"));
        };
        if key.as_ref() != numbered(MARKER, index) {
            return Err(broken("a marker"));
        }
        markers.push(index);
        if Some(index) <= synced.index() {
            // The batch is synced. Only the removal of its marker was lost.
            continue;
        }
        if is_gap(&reached, &before) {
            return Ok(Err(format!(
                "the batch between entry {:?} and the one that ends at {index} is missing",
                reached.index()
            )));
        }
        reached = after;
    }
    if is_gap(&reached, &found) {
        return Ok(Err(format!(
            "its batches end at entry {:?}, but entry {:?} is recorded as applied",
            reached.index(),
            found.index()
        )));
    }
    Ok(Ok(Proof {
        applied: found,
        synced,
        installed,
        markers,
    }))
}

/// Whether a batch is missing between two states that should be equal.
fn is_gap(reached: &Progress, expected: &Progress) -> bool {
    reached != expected && !planted(Bug::MarkersUnchecked)
}

#[cfg(test)]
mod tests;

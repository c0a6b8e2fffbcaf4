//! Turns applied entries into one store batch. This module does no I/O.

use bytes::Bytes;
use cairn_digest::Sha256;
use cairn_model::limits;
use cairn_store::{Batch, Change};
use crc_fast::CrcAlgorithm;

use super::rows::{self, HOST_PREFIX, Progress, RunningHash, StateHash};
use super::types::{RaftMembership, StoredMembershipMessage};
use super::{ApplyError, LogPosition};
use prost::Message;

const SEED: &[u8] = b"cairn applied entry 2";
/// Room for the input of the running hash of a PUT.
const HASHED_LEN: usize = 512;

/// The result of applying one entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AppliedEntry {
    /// The changes as input for the running hash.
    hashed: Vec<u8>,
    /// The answer to the proposer.
    pub reply: Bytes,
}

impl AppliedEntry {
    /// `changes` has the rows that this entry changed, without those of other entries.
    #[must_use]
    pub fn new(changes: &Batch, reply: Bytes) -> Self {
        let mut hashed = Vec::with_capacity(HASHED_LEN);
        add_changes(&mut hashed, changes);
        Self { hashed, reply }
    }
}

/// The effect of an entry.
pub(super) enum Effect {
    /// A blank entry, with which a leader begins its term.
    Blank,
    Membership(RaftMembership),
    Application(AppliedEntry),
}

/// One batch for several entries, and the state after it.
pub(super) struct Commit {
    pub(super) batch: Batch,
    pub(super) progress: Progress,
    pub(super) membership: Option<RaftMembership>,
    /// The replies in the order of the entries. Those of blank and membership entries are empty.
    pub(super) replies: Vec<Bytes>,
}

/// Adds the host's rows to `batch`, which has the changes of consecutive entries.
///
/// The running hash is updated for each entry, because voters may apply the same entries in different groups:
///
/// hash = SHA-256(seed, previous hash, position, kind, changes in the order of their keys)
///
/// Each changed value counts with its CRC-64/NVME only. That is enough to detect accidental differences, and a value
/// may be 4 KiB of an object.
pub(super) fn commit(
    before: &Progress,
    batch: Batch,
    effects: Vec<(LogPosition, Effect)>,
) -> Result<Commit, ApplyError> {
    check_keys(&batch)?;
    let mut out = Commit {
        batch,
        progress: *before,
        membership: None,
        replies: Vec::with_capacity(effects.len()),
    };
    let mut hashes = Vec::new();
    // SHA-256 is faster with one long input than with many fields of a few bytes.
    let mut hashed = Vec::with_capacity(HASHED_LEN);
    for (position, effect) in effects {
        if Some(position.index) <= out.progress.index() {
            return Err(ApplyError(
                format!("entry {} was applied already", position.index).into(),
            ));
        }
        begin(&mut hashed, &out.progress.hash, &position);
        let mut reply = Bytes::new();
        match effect {
            Effect::Blank => hashed.push(0),
            Effect::Membership(membership) => {
                hashed.push(2);
                hashed
                    .extend_from_slice(&StoredMembershipMessage::from(&membership).encode_to_vec());
                out.membership = Some(membership);
            }
            Effect::Application(applied) => {
                hashed.push(1);
                hashed.extend_from_slice(&applied.hashed);
                reply = applied.reply;
            }
        }
        out.replies.push(reply);
        let hash: RunningHash = Sha256::of(&hashed);
        out.progress = Progress {
            position: Some(position),
            hash,
        };
        if position.index.is_multiple_of(limits::STATE_HASH_EVERY) {
            hashes.push(StateHash { position, hash });
        }
    }
    if let Some(membership) = &out.membership {
        rows::put_membership(&mut out.batch, membership);
    }
    rows::put_progress(&mut out.batch, before, &out.progress, &hashes);
    Ok(out)
}

fn begin(hashed: &mut Vec<u8>, before: &RunningHash, position: &LogPosition) {
    hashed.clear();
    hashed.extend_from_slice(SEED);
    hashed.extend_from_slice(before);
    hashed.extend_from_slice(&position.term.to_le_bytes());
    hashed.extend_from_slice(&position.leader.to_le_bytes());
    hashed.extend_from_slice(&position.index.to_le_bytes());
}

fn add_changes(hashed: &mut Vec<u8>, changes: &Batch) {
    hashed.extend_from_slice(&(changes.changes.len() as u64).to_le_bytes());
    for (key, change) in &changes.changes {
        hashed.extend_from_slice(&(key.len() as u64).to_le_bytes());
        hashed.extend_from_slice(key);
        match change {
            Change::Delete => hashed.push(0),
            Change::Put(value) => {
                hashed.push(1);
                hashed.extend_from_slice(&(value.len() as u64).to_le_bytes());
                let sum = crc_fast::checksum(CrcAlgorithm::Crc64Nvme, value);
                hashed.extend_from_slice(&sum.to_le_bytes());
            }
        }
    }
}

fn check_keys(batch: &Batch) -> Result<(), ApplyError> {
    let host = |key: &Vec<u8>| key.first().is_none_or(|first| *first == HOST_PREFIX);
    if let Some(key) = batch.changes.keys().find(|key| host(key)) {
        return Err(ApplyError(
            format!("the state machine wrote the host's row {key:02x?}").into(),
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests;

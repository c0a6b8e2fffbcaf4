//! Makes one stopped voter a cluster of its own, after a restore from a backup or the loss of a majority.
//!
//! ```text
//!   the log of the voter  ...  n                     counts as committed from now on
//!                              n + 1  membership     this voter only
//!                              n + 2  a proposal     tells the state machine
//! ```
//!
//! Two entries are appended and marked as committed. The next start applies them before it talks to any other member,
//! and then leads. If a crash interrupts the operation, it can be repeated.
//!
//! The operation cannot know whether the other voters still run. If they do, there are two clusters with the same id
//! and different data. So only an operator may start it.

use bytes::Bytes;
use cairn_model::limits;
use cairn_world::{Disk, Entropy, ErrorMessage};
use openraft::{EntryPayload, Membership};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, mpsc};

use super::errors::{ForceError, Member};
use super::settings::RaftSettings;
use super::standing::Record;
use super::types::{EntryBytes, RaftEntry, RaftNode, entry_out, log_id};
use super::{rows, set_aside};
use crate::journal::{Journal, JournalError, LogEntry, LogPosition, Vote};
use crate::snapshot::SnapshotMeta;

/// Returns where the log of a stopped voter ends. Of all voters of a cluster, the one whose log ends last (by term,
/// then by index) has every entry that any majority acknowledged.
///
/// # Errors
/// See [`ForceError`].
pub fn look_at_log(
    settings: &RaftSettings,
    disk: Arc<dyn Disk>,
    entropy: &dyn Entropy,
) -> Result<LogPosition, ForceError> {
    let journal = Journal::open(disk, settings.journal.clone(), entropy)?;
    let last = journal.state().last;
    journal.close()?;
    last.ok_or(ForceError::Empty)
}

/// Like [`look_at_log`], but of a voter that has not finished a rejoin, the log that it has set aside counts too.
///
/// # Errors
/// See [`ForceError`].
pub fn look_at_all_logs(
    settings: &RaftSettings,
    disk: Arc<dyn Disk>,
    entropy: &dyn Entropy,
) -> Result<LogPosition, ForceError> {
    match set_aside::end_of_log(settings, &disk) {
        Some(end) => Ok(end),
        None => look_at_log(settings, disk, entropy),
    }
}

/// Makes this stopped voter a cluster of its own, and `payload` the first proposal of that cluster. Returns where the
/// log ends.
///
/// # Errors
/// See [`ForceError`].
pub fn become_only_voter(
    settings: &RaftSettings,
    disk: Arc<dyn Disk>,
    entropy: &dyn Entropy,
    alone: &Member,
    payload: Bytes,
) -> Result<LogPosition, ForceError> {
    if alone.id != settings.node_id || payload.len() as u64 > limits::ENTRY_LEN_MAX {
        return Err(ForceError::Refused(
            "the journal belongs to another member, or the proposal is too long",
        ));
    }
    // Nothing may be written to an empty directory.
    let journal = Journal::open(Arc::clone(&disk), settings.journal.clone(), entropy)?;
    let state = journal.state();
    let Some(last) = state.last else {
        journal.close()?;
        return Err(ForceError::Empty);
    };
    let voted = state.vote.map_or(0, |vote| vote.term);
    let entries = entries_behind(last, voted, alone, payload)?;
    let end = entries.last().map_or(last, |entry| entry.position);
    Record::reset(disk.as_ref(), entropy)
        .map_err(|error| JournalError::Failed(ErrorMessage::of(&error)))?;
    durably(|done| {
        let vote = Vote {
            term: end.term,
            leader: end.leader,
            committed: false,
        };
        journal.save_vote(vote, done)
    })?;
    durably(|done| journal.append(entries, done))?;
    journal.set_committed(end)?;
    journal.close()?;
    Ok(end)
}

/// Creates the log of a voter whose state comes from a snapshot: an empty log that begins after the snapshot. Returns the
/// position of the snapshot.
///
/// # Errors
/// See [`ForceError`].
pub(crate) fn begin_after(
    settings: &RaftSettings,
    disk: Arc<dyn Disk>,
    entropy: &dyn Entropy,
    snapshot: &SnapshotMeta,
) -> Result<LogPosition, ForceError> {
    let position = snapshot.position.ok_or(ForceError::Empty)?;
    let membership = rows::membership(&snapshot.membership)
        .map_err(|_| ForceError::Refused("the members in the snapshot cannot be read"))?;
    if !membership.voter_ids().any(|id| id == settings.node_id) {
        return Err(ForceError::Refused(
            "this node kept no metadata when the backup was made: use the directory of a node that did",
        ));
    }
    let journal = Journal::open(disk, settings.journal.clone(), entropy)?;
    if journal.state().last.is_some() {
        journal.close()?;
        return Err(ForceError::Refused("the directory has a log already"));
    }
    durably(|done| journal.purge(position, done))?;
    journal.close()?;
    Ok(position)
}

/// Creates the two entries after `last`. The function is pure.
pub(super) fn entries_behind(
    last: LogPosition,
    voted: u64,
    alone: &Member,
    payload: Bytes,
) -> Result<Vec<LogEntry>, ForceError> {
    let place = |behind: u64| LogPosition {
        term: last.term.max(voted) + 1,
        leader: alone.id,
        index: last.index + behind,
    };
    let node = RaftNode::new(&alone.address);
    let nodes = BTreeMap::from([(alone.id, node)]);
    let membership = Membership::new(vec![BTreeSet::from([alone.id])], nodes)
        .map_err(|_| ForceError::Refused("the membership is invalid"))?;
    let entry = |behind, payload: EntryPayload<EntryBytes, Membership<u64, RaftNode>>| {
        entry_out(&RaftEntry {
            log_id: log_id(place(behind)),
            payload,
        })
    };
    Ok(vec![
        entry(1, EntryPayload::Membership(membership)),
        entry(2, EntryPayload::Normal(EntryBytes(payload))),
    ])
}

pub(super) fn durably(
    change: impl FnOnce(crate::journal::Done) -> Result<(), JournalError>,
) -> Result<(), ForceError> {
    let (sender, outcome) = mpsc::channel();
    change(Box::new(move |result| {
        // The receiver waits below, so this cannot fail.
        let _ = sender.send(result);
    }))?;
    match outcome.recv() {
        Ok(result) => Ok(result?),
        Err(_) => Err(JournalError::Closed.into()),
    }
}

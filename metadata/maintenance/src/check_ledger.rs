//! The positions of one kind of check: in memory, in the status, and from time to time in rows for the next leader.
//!
//! A check that begins and ends between two such times writes no entry. Below the feature level of the rows, a new leader
//! begins again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_model::planted::{Bug, planted};
use cairn_model::{DiskId, Incarnation, limits};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    CheckKind, CheckPosition, ClusterAnswer, RecordChecks, RecordedCheck, Refusal,
};
use cairn_world::buggify;

use super::inventory::{self, ComparedRange};
use super::leader_task::StepError;
use crate::replica::Replica;

/// For how long positions may differ from their rows. A new leader repeats this much work.
pub const STORE_AFTER: Duration = Duration::from_secs(2);

/// The positions by disk. A check of all disks together has the key `None`.
pub type CheckPositions = BTreeMap<Option<DiskId>, CheckPosition>;

/// The position of a check that begins.
pub(super) fn beginning(basis: u64) -> CheckPosition {
    CheckPosition {
        basis,
        next: encode(Some(inventory::FIRST)),
        ..CheckPosition::default()
    }
}

pub(super) fn encode(incarnation: Option<Incarnation>) -> Bytes {
    incarnation.map_or_else(Bytes::new, |one| Bytes::copy_from_slice(&one.to_bytes()))
}

/// Where a check goes on. `None` at its end.
pub(super) fn next_of(position: &CheckPosition) -> Option<Incarnation> {
    Incarnation::from_bytes(&position.next)
}

/// Moves a position behind a range.
pub(super) fn pass(position: &mut CheckPosition, range: &ComparedRange) {
    position.next = encode(range.next);
    position.chunks += range.indexed.len() as u64;
}

/// The basis of a check that must see all of `disks`. It also changes with a disk that joins and is lost again.
pub(super) fn basis_of(cluster: &ClusterAnswer, disks: &BTreeSet<DiskId>) -> u64 {
    let mut hash = cairn_digest::Sha256::new();
    hash.update((cluster.disks.len() as u64).to_be_bytes());
    for disk in disks {
        hash.update(disk.0);
    }
    let digest: [u8; 32] = hash.finish();
    digest.first_chunk().copied().map_or(0, u64::from_be_bytes)
}

/// The positions of one kind of check.
pub(super) struct CheckLedger {
    metadata: Arc<dyn Replica>,
    kind: CheckKind,
    /// The generation in which the rows were read. `None` until they are.
    generation: Option<u32>,
    pub(super) positions: CheckPositions,
    stored: CheckPositions,
    /// When the positions that differ from their rows are stored.
    due: Option<Duration>,
}

impl CheckLedger {
    pub(super) fn new(metadata: &Arc<dyn Replica>, kind: CheckKind) -> Self {
        Self {
            metadata: Arc::clone(metadata),
            kind,
            generation: None,
            positions: CheckPositions::new(),
            stored: CheckPositions::new(),
            due: None,
        }
    }

    /// Lets the rows count again, which another leader may change.
    pub(super) fn forget(&mut self) {
        if self.generation.take().is_some() {
            self.metadata.note_positions(self.kind, None);
        }
    }

    /// Reads the rows, unless that was done in this leadership and generation.
    pub(super) async fn load(&mut self, generation: u32) -> Result<(), StepError> {
        if self.generation == Some(generation) {
            return Ok(());
        }
        self.stored = self.metadata.stored_positions(self.kind).await?;
        self.positions = self.stored.clone();
        self.generation = Some(generation);
        self.due = None;
        if planted(Bug::CheckSkipsRange) {
            for position in self.positions.values_mut() {
                let later = |at: Incarnation| Incarnation {
                    counter: at.counter + 8,
                    ..at
                };
                position.next = encode(next_of(position).map(later));
            }
        }
        Ok(())
    }

    /// Makes the next [`CheckLedger::save`] store the positions.
    pub(super) fn hurry(&mut self) {
        self.due = Some(Duration::ZERO);
    }

    /// Shows the positions in the status.
    pub(super) fn show(&self) {
        self.metadata
            .note_positions(self.kind, Some(self.positions.clone()));
    }

    /// Shows the positions in the status, and stores them if it is time.
    pub(super) async fn save(&mut self) -> Result<(), StepError> {
        self.show();
        if self.positions == self.stored {
            self.due = None;
            return Ok(());
        }
        let now = self.metadata.clock().monotonic();
        if now >= *self.due.get_or_insert(now + STORE_AFTER) || buggify("check-stored-early") {
            self.store().await?;
        }
        Ok(())
    }

    async fn store(&mut self) -> Result<(), StepError> {
        let mut changed: BTreeSet<_> = self
            .positions
            .keys()
            .chain(self.stored.keys())
            .copied()
            .collect();
        changed.retain(|disk| self.positions.get(disk) != self.stored.get(disk));
        let mut checks = Vec::new();
        for disk in changed {
            // An entry may take effect although its proposal fails, so the row is unknown until the reply.
            self.stored.insert(disk, CheckPosition::default());
            checks.push(RecordedCheck {
                disk: disk.map_or_else(Bytes::new, |disk| Bytes::copy_from_slice(&disk.0)),
                position: self.positions.get(&disk).cloned(),
            });
        }
        for checks in checks.chunks(limits::CHECKS_PER_ENTRY) {
            let command = Command::RecordChecks(RecordChecks {
                generation: self.generation.unwrap_or_default(),
                kind: self.kind.into(),
                checks: checks.to_vec(),
            });
            let refusal = self.metadata.propose(0, 0, command).await?.refusal();
            if refusal != Refusal::None {
                return Err(StepError::Failed(format!(
                    "its position was not stored: {refusal:?}"
                )));
            }
        }
        self.stored = self.positions.clone();
        self.due = None;
        Ok(())
    }
}

impl Drop for CheckLedger {
    fn drop(&mut self) {
        self.forget();
    }
}

//! Why records cannot be read, and a log of damaged shards that the node reports for repair.

use std::collections::VecDeque;
use std::io;
use std::sync::Mutex;

use cairn_model::{ChunkId, Incarnation};
use cairn_store::access::is_damage;
use cairn_world::{ErrorMessage, lock};

use crate::tuning::DAMAGE_KEPT;

/// The reason why a record cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Unreadable {
    /// The content of the record is wrong or lost, so the record must be replaced.
    #[error("{0}")]
    Damaged(String),
    /// The file of the record cannot be accessed now. The record may be intact, so it must not be
    /// replaced.
    #[error("{0}")]
    Inaccessible(#[source] ErrorMessage),
}

impl Unreadable {
    /// Classifies an I/O error that occurred while reading `what`.
    pub(crate) fn new(what: &str, error: &io::Error) -> Self {
        let reason = format!("{what} cannot be read: {error}");
        if is_damage(error) {
            Self::Damaged(reason)
        } else {
            Self::Inaccessible(ErrorMessage::caused_by(error, reason))
        }
    }
}

impl From<String> for Unreadable {
    fn from(damage: String) -> Self {
        Self::Damaged(damage)
    }
}

impl From<&str> for Unreadable {
    fn from(damage: &str) -> Self {
        Self::Damaged(damage.to_owned())
    }
}

/// A shard with content that is lost or failed its check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The incarnation of the chunk.
    pub incarnation: Incarnation,
    /// The shard number.
    pub shard: u8,
    /// The chunk's id.
    pub chunk: ChunkId,
    /// The reason.
    pub reason: String,
}

/// A bounded log with one report per shard. When it is full, the oldest report is dropped.
#[derive(Debug, Default)]
pub(super) struct DamageLog(Mutex<VecDeque<Damage>>);

impl DamageLog {
    pub(super) fn add(&self, damage: Damage) {
        let mut log = lock(&self.0);
        log.retain(|old| (old.incarnation, old.shard) != (damage.incarnation, damage.shard));
        if log.len() == DAMAGE_KEPT {
            log.pop_front();
        }
        log.push_back(damage);
    }

    pub(super) fn take(&self) -> Vec<Damage> {
        let mut log = lock(&self.0);
        log.drain(..).collect()
    }
}

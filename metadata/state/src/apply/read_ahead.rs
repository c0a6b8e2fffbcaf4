//! Reads the scattered rows of a command before the command is applied.
//!
//! Entries are applied one after the other, so every lookup in the engine delays all later entries. The rows of sessions,
//! buckets and counters are always cached. The rows of outcomes, objects and chunks differ for each command, and the
//! leader can read those for many commands at the same time.

use bytes::Bytes;
use cairn_store::View;
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::entry::Command;

use super::{chunks, objects};
use crate::keyspace::KeyKind;
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::chunk::ChunkKey;
use crate::keyspace::session::OutcomeKey;

/// The outcome, objects and chunks that a command will look up.
#[derive(Debug)]
pub struct ReadAhead {
    outcome: OutcomeKey,
    bucket: u64,
    keys: Vec<Bytes>,
    /// The SHA-256 of each chunk.
    chunks: Vec<Bytes>,
}

impl ReadAhead {
    /// Returns the lookups of a PUT or a DELETE. Other commands are too rare to limit the rate of the log.
    #[must_use]
    pub fn of(outcome: OutcomeKey, command: &Command) -> Option<Self> {
        if let Command::DeleteObjects(delete) = command {
            return Some(Self {
                outcome,
                bucket: delete.bucket,
                keys: delete.items.iter().map(|item| item.key.clone()).collect(),
                chunks: Vec::new(),
            });
        }
        let Command::PutObject(put) = command else {
            return None;
        };
        let extents: &[_] = match put.content.as_ref()?.place.as_ref()? {
            Place::Extents(list) => &list.extents,
            Place::Inline(_) | Place::Pages(_) | Place::PartPages(_) => &[],
        };
        Some(Self {
            outcome,
            bucket: put.bucket,
            keys: vec![put.key.clone()],
            chunks: extents.iter().map(|one| one.sha256.clone()).collect(),
        })
    }

    /// Reads the rows, and the chunk rows that a replaced object releases, so that the store caches them. Errors are
    /// ignored, because `apply` meets them again.
    pub fn read(mut self, view: &dyn View) {
        let _ = view.get(&self.outcome.encode());
        for key in &self.keys {
            let replaced = row(view, &objects::newest(self.bucket, key));
            if let Some(Place::Extents(list)) = replaced.and_then(|row| row.content?.place) {
                let released = list.extents.into_iter().map(|extent| extent.sha256);
                self.chunks.extend(released);
            }
        }
        if !self.chunks.is_empty()
            && let Some(bucket) = row(view, &BucketKey(self.bucket))
        {
            for sha256 in &self.chunks {
                if let Ok(chunk) = chunks::chunk_id(bucket.domain, sha256) {
                    let _ = view.get(&ChunkKey(chunk).encode());
                }
            }
        }
    }
}

fn row<K: KeyKind>(view: &dyn View, key: &K) -> Option<K::Row> {
    K::decode_row(&view.get(&key.encode()).ok()??).ok()
}

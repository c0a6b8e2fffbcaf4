//! Keeps the revoked persons of both root users when two stores are joined.
//!
//! The records of the root users then have no common history. Such a merge takes its lists from the later record, so it would
//! undo the revocations of the other store.

use cairn_model::limits::RECORD_LEN_MAX;

use super::{PartedRow, SiteVectors};
use crate::parts;
use crate::vector::Stamp;

const REVOKED_SUBJECTS: &str = "revoked_subjects";

impl PartedRow {
    /// Adds the revocations of two conflicting users without a common history that this result of their merge lacks. `draw`
    /// returns a new stamp of this site.
    pub fn keep_revoked_subjects(
        &mut self,
        own: &Self,
        received: &Self,
        vectors: SiteVectors<'_>,
        draw: impl FnOnce() -> Stamp,
    ) {
        // A site that knew a revocation has dropped it because of its age.
        if own.is_comparable(received) || own.is_older_known(received, vectors) {
            return;
        }
        let Some(merged) = &self.values else {
            return;
        };
        let mut values = merged.clone();
        for (name, value) in own.values.iter().chain(&received.values).flatten() {
            if parts::field_of(name) == REVOKED_SUBJECTS {
                values.insert(name.clone(), value.clone());
            }
        }
        if values != *merged && parts::join(&values).len() <= RECORD_LEN_MAX {
            *self = Self::whole(draw(), Some(values));
        }
    }
}

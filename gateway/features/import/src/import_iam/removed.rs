//! Keeps a repeated import from restoring access that was withdrawn only in Cairn.

use std::collections::BTreeSet;

use crate::iam_name_digest;
use cairn_api::imports::{IamRecord, IamRecordKind};
use cairn_host::Fatal;

use super::differences::describe;
use super::{IamTarget, Import, Subject};

/// What an import does with the records that were removed in Cairn since an earlier import.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemovedRecords {
    /// They go on the list of omissions.
    Leave,
    /// They are created again.
    Restore,
}

impl RemovedRecords {
    /// Returns the digests of the records that must not be created.
    pub(super) fn to_leave(self, account: &dyn IamTarget) -> Result<BTreeSet<String>, Fatal> {
        let removed = match self {
            Self::Leave => account.removed()?,
            Self::Restore => return Ok(BTreeSet::new()),
        };
        if removed.has_unnamed {
            let why = "records that release 0.4.0 imported have been removed from the account, and this import could restore their \
                       access. Remove them from the source too, export again, and add --restore-deleted";
            return Err(Fatal::new(account.id(), why));
        }
        Ok(removed.digests)
    }
}

impl Import<'_> {
    /// Notes that the source has a record, whether or not it can be written. Returns whether the record may be created, and
    /// reports it otherwise.
    #[must_use]
    pub(super) fn admit(&mut self, kind: IamRecordKind, name: &str, holder: &str) -> bool {
        let record = IamRecord::new(kind, name, holder);
        let is_removed = self.removed.contains(&iam_name_digest(&record));
        if is_removed {
            let (subject, (_, name)) = (Subject::of(kind), describe(&record));
            let reason =
                "it was removed in Cairn after an earlier import, but the source still has it";
            let remedy = "Accept this entry, or repeat `cairn admin import-iam` with --restore-deleted to create all removed records again.";
            self.left(subject, &name, reason);
            self.omit(subject.kind(), &name, reason, remedy);
        }
        self.records.push(record);
        !is_removed
    }
}

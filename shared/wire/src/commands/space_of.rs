//! The disk space of the commands for which it depends on the fields.

use super::Space;
use crate::metadata::change_rounds::Step;
use crate::metadata::commit_operation::Operation;
use crate::metadata::content::Place;
use crate::metadata::{
    ChangeAccount, ChangeRounds, Claim, Commit, Content, PutAnnotation, PutLeases, PutObject,
    PutObjectAcl, PutObjectTags, PutPart,
};

pub(super) fn object(put: &PutObject) -> Space {
    content(put.content.as_ref())
}

pub(super) fn part(put: &PutPart) -> Space {
    content(put.content.as_ref())
}

pub(super) fn annotation(put: &PutAnnotation) -> Space {
    content(put.content.as_ref())
}

pub(super) fn commit(commit: &Commit) -> Space {
    let spaces = commit.operations.iter().map(|one| match one.operation {
        Some(Operation::Put(_)) => Space::Contents,
        Some(Operation::Copy(_) | Operation::Rename(_)) => Space::Rows,
        _ => Space::Deletes,
    });
    spaces.max().unwrap_or(Space::Deletes)
}

pub(super) fn tags(put: &PutObjectTags) -> Space {
    rows_if(!put.tags.is_empty())
}

pub(super) fn acl(put: &PutObjectAcl) -> Space {
    rows_if(put.acl.is_some())
}

pub(super) fn account(change: &ChangeAccount) -> Space {
    let mut records = change.records.iter();
    rows_if(records.any(|record| !record.document.is_empty()))
}

/// Leases of existing chunks are only renewed.
pub(super) fn leases(put: &PutLeases) -> Space {
    rows_if(put.chunks.iter().any(|one| one.claim() == Claim::Written))
}

/// A round that has begun to merge must end, and revocations must arrive.
pub(super) fn rounds(command: &ChangeRounds) -> Space {
    match &command.step {
        Some(Step::Receive(receive)) if !receive.only_urgent => Space::Contents,
        Some(Step::Attach(_)) => Space::Rows,
        Some(
            Step::Receive(_)
            | Step::Seal(_)
            | Step::Advance(_)
            | Step::Restart(_)
            | Step::Settle(_)
            | Step::Hold(_)
            | Step::Release(_)
            | Step::EndHolds(_),
        )
        | None => Space::Deletes,
    }
}

fn content(content: Option<&Content>) -> Space {
    let place = content.and_then(|content| content.place.as_ref());
    if matches!(place, Some(Place::Inline(_))) {
        Space::Contents
    } else {
        Space::Rows
    }
}

/// Tags, permissions and records can be taken away on a full disk.
fn rows_if(adds_rows: bool) -> Space {
    if adds_rows {
        Space::Rows
    } else {
        Space::Deletes
    }
}

//! What the time means to the commands for which it depends on the fields.

use cairn_model::RowVersion;

use super::TimeNeed;
use crate::metadata::change_encryption_key::Change as KeyChange;
use crate::metadata::change_rounds::Step;
use crate::metadata::change_sites::Change;
use crate::metadata::{
    ChangeEncryptionKey, ChangeRounds, ChangeSites, CreateBucketSnapshot, MergeDelta, PutLeases,
    SiteDelta, StagePage,
};

pub(super) fn merge(merge: &MergeDelta) -> TimeNeed {
    delta(merge.delta.as_ref())
}

/// The time has followed the rows of a round when they were received.
pub(super) fn rounds(command: &ChangeRounds) -> TimeNeed {
    match &command.step {
        Some(Step::Receive(receive)) => delta(receive.delta.as_ref()),
        Some(
            Step::Seal(_)
            | Step::Attach(_)
            | Step::Advance(_)
            | Step::Restart(_)
            | Step::Settle(_)
            | Step::Hold(_)
            | Step::Release(_)
            | Step::EndHolds(_),
        )
        | None => TimeNeed::Background,
    }
}

/// A delta confirms the clock up to the newest change that its sender had.
fn delta(delta: Option<&SiteDelta>) -> TimeNeed {
    let heads = delta.into_iter().filter_map(|delta| delta.head.as_ref());
    let newest_ms = heads
        .flat_map(|head| head.vector.chunks(RowVersion::LEN))
        .filter_map(|stamp| Some(RowVersion::from_bytes(stamp)?.timed()?.time_ms))
        .max();
    TimeNeed::ConfirmedUpTo(newest_ms.unwrap_or_default())
}

/// Leases for a site prepare a merge. If such a lease ends early, its chunk is fetched again.
pub(super) fn leases(put: &PutLeases) -> TimeNeed {
    if put.for_site {
        TimeNeed::Background
    } else {
        TimeNeed::Right
    }
}

/// A page without a bucket prepares a merge.
pub(super) fn page(page: &StagePage) -> TimeNeed {
    if page.bucket == 0 {
        TimeNeed::Background
    } else {
        TimeNeed::Wanted
    }
}

pub(super) fn snapshot(create: &CreateBucketSnapshot) -> TimeNeed {
    if create.scheduled {
        TimeNeed::Background
    } else {
        TimeNeed::Wanted
    }
}

/// The leader deletes a key once the store's time has reached the scheduled date.
pub(super) fn key(command: &ChangeEncryptionKey) -> TimeNeed {
    match command.change {
        Some(KeyChange::Delete(_)) => TimeNeed::Background,
        Some(KeyChange::Add(_) | KeyChange::Set(_) | KeyChange::DeleteAfterMs(_)) | None => {
            TimeNeed::Right
        }
    }
}

pub(super) fn sites(command: &ChangeSites) -> TimeNeed {
    match command.change {
        Some(Change::Checked(_)) => TimeNeed::Background,
        Some(
            Change::Begin(_)
            | Change::Add(_)
            | Change::Remove(_)
            | Change::Relocate(_)
            | Change::Rekey(_)
            | Change::Share(_)
            | Change::Defaults(_)
            | Change::Rejoin(_)
            | Change::Leave(_)
            | Change::Renumber(_),
        )
        | None => TimeNeed::Wanted,
    }
}

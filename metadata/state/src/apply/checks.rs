//! Stores the positions of the leader's checks.

use cairn_model::{DiskId, Incarnation, limits};
use cairn_wire::metadata::{CheckKind, CheckPosition, RecordChecks, Refusal, Reply};

use super::{Context, Stop, Transaction, malformed, refuse, rollbacks};
use crate::keyspace::KeyKind as _;
use crate::keyspace::check::CheckKey;

pub(super) fn record(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &RecordChecks,
) -> Result<Reply, Stop> {
    if command.checks.len() > limits::CHECKS_PER_ENTRY {
        return malformed("too many checks for one entry");
    }
    if command.generation != context.cluster()?.generation {
        return refuse(Refusal::RowChanged);
    }
    let kind = command.kind();
    for check in &command.checks {
        let disk = check.disk.as_ref().try_into().ok().map(DiskId);
        let exists = match kind {
            CheckKind::Disk => disk.is_some(),
            CheckKind::Restore | CheckKind::Successors | CheckKind::Orphans => {
                check.disk.is_empty()
            }
            CheckKind::Unknown | CheckKind::Audit => false,
        };
        if !exists {
            return malformed("no such check has a position");
        }
        let key = CheckKey { kind, disk };
        match &check.position {
            Some(position) => txn.put(&key, checked(position)?),
            None => txn.delete(&key),
        }
        if let Some(disk) = disk {
            rollbacks::note_if_rechecked(txn, disk)?;
        }
    }
    Ok(Reply::default())
}

fn checked(position: &CheckPosition) -> Result<&CheckPosition, Stop> {
    let lengths = [position.next.len(), position.again_from.len()];
    if lengths
        .iter()
        .any(|length| ![0, Incarnation::LEN].contains(length))
    {
        return malformed("an incarnation is 16 bytes");
    }
    if position.codings.len() > limits::CHECK_CODINGS_MAX {
        return malformed("too many codings for one check");
    }
    Ok(position)
}

/// Removes all positions. Those in a backup say nothing about the disks as they are after a restore.
pub(super) fn forget_all(txn: &mut Transaction<'_>) -> Result<(), Stop> {
    for (key, _) in txn.scan::<CheckKey>(&[CheckKey::PREFIX], usize::MAX)? {
        txn.delete(&key);
    }
    Ok(())
}

/// Removes the position of the check after a restore.
pub(super) fn end_restore(txn: &mut Transaction<'_>) -> Result<(), Stop> {
    let key = CheckKey {
        kind: CheckKind::Restore,
        disk: None,
    };
    // Voters compare their changes, and older builds make none here.
    if txn.get(&key)?.is_some() {
        txn.delete(&key);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use cairn_model::format_version::LEVEL_OF_CHECK_POSITIONS;
    use cairn_wire::metadata::entry::Command;
    use cairn_wire::metadata::{BumpGeneration, RecordedCheck};

    use super::*;
    use crate::testing::State;

    fn command(kind: CheckKind, disk_len: usize, next_len: usize) -> Command {
        let position = CheckPosition {
            next: vec![1; next_len].into(),
            ..CheckPosition::default()
        };
        Command::RecordChecks(RecordChecks {
            generation: 1,
            kind: kind.into(),
            checks: vec![RecordedCheck {
                disk: vec![1; disk_len].into(),
                position: Some(position),
            }],
        })
    }

    #[test]
    fn positions_need_their_level_and_end_with_their_generation() {
        let mut state = State::with_bucket().raised_to(LEVEL_OF_CHECK_POSITIONS - 1);
        let of_disk = command(CheckKind::Disk, 16, 16);
        assert_ne!(state.run(of_disk.clone()).refusal(), Refusal::None);
        let mut state = state.raised();
        state.done(of_disk.clone());
        state.done(command(CheckKind::Restore, 0, 0));
        assert_eq!(state.rows_of::<CheckKey>().len(), 2);
        state.done(Command::BumpGeneration(BumpGeneration {
            site: 2,
            ..BumpGeneration::default()
        }));
        assert_eq!(state.run(of_disk).refusal(), Refusal::RowChanged);
        assert_eq!(state.rows_of::<CheckKey>(), []);
    }

    #[test]
    fn malformed_positions_are_refused() {
        let mut state = State::with_bucket().raised();
        for wrong in [
            command(CheckKind::Disk, 0, 16),
            command(CheckKind::Orphans, 16, 16),
            command(CheckKind::Orphans, 0, 15),
            command(CheckKind::Unknown, 0, 16),
        ] {
            assert_eq!(state.run(wrong).refusal(), Refusal::Malformed);
        }
    }
}

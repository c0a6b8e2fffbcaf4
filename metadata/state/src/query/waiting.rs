//! Counts the background work that is left, for operators and metrics. Each count has an upper
//! bound, so that the query stays cheap.

use cairn_model::limits;
use cairn_wire::metadata::WorkStatus;

use super::Rows;
use crate::apply::ApplyError;
use crate::keyspace::KeyKind;
use crate::keyspace::cluster::ClusterKey;
use crate::keyspace::condemned::CondemnedKey;
use crate::keyspace::manifest::ReleaseKey;
use crate::keyspace::missing::RepairKey;
use crate::keyspace::partition::PartitionKey;
use crate::keyspace::session::SessionKey;
use crate::keyspace::upload::DeadUploadKey;

pub(super) fn count(rows: &Rows<'_>) -> Result<WorkStatus, ApplyError> {
    let (deleting, condemned) = divide::<CondemnedKey>(rows, |row| row.deleting)?;
    let (_, sessions) = divide::<SessionKey>(rows, |row| row.ended)?;
    let most_endangered = rows.scan::<RepairKey>(&[RepairKey::PREFIX]).next();
    let most_endangered = most_endangered.transpose()?;
    Ok(WorkStatus {
        sessions,
        owed: all::<RepairKey>(rows)?,
        condemned,
        deleting,
        releases: all::<ReleaseKey>(rows)?,
        uploads: all::<DeadUploadKey>(rows)?,
        lost_slots: lost_slots(rows)?,
        least_spare: most_endangered.map(|(key, _)| key.spare.into()),
    })
}

/// The slots whose disks are lost. They count until their moves have ended.
fn lost_slots(rows: &Rows<'_>) -> Result<u64, ApplyError> {
    let cluster = rows.get(&ClusterKey)?.unwrap_or_default();
    if !cluster.leaving.iter().any(|disk| disk.lost) {
        return Ok(0);
    }
    let mut slots = 0;
    for row in rows.scan::<PartitionKey>(&[PartitionKey::PREFIX]) {
        let (_, row) = row?;
        let lost = row.current.iter().filter(|disk| cluster.is_lost(disk));
        slots += lost.count() as u64;
    }
    Ok(slots)
}

fn all<K: KeyKind>(rows: &Rows<'_>) -> Result<u64, ApplyError> {
    let (yes, no) = divide::<K>(rows, |_| true)?;
    Ok(yes + no)
}

/// How many rows meet a condition, and how many do not.
fn divide<K: KeyKind>(
    rows: &Rows<'_>,
    is: impl Fn(&K::Row) -> bool,
) -> Result<(u64, u64), ApplyError> {
    let (mut yes, mut no) = (0, 0);
    for row in rows.scan::<K>(&[K::PREFIX]).take(limits::STATUS_COUNT_MAX) {
        let (_, row) = row?;
        if is(&row) {
            yes += 1;
        } else {
            no += 1;
        }
    }
    Ok((yes, no))
}

#[cfg(test)]
mod tests {
    use crate::query::waiting;
    use crate::testing::moves::{begin_move, commit, cut, leave, upload, wide};

    #[test]
    fn a_slot_of_a_lost_disk_counts_until_its_move_has_ended() {
        let mut state = wide();
        state.done(leave(1, false));
        assert_eq!(waiting(&state).unwrap().lost_slots, 0);
        state.done(leave(1, true));
        assert_eq!(waiting(&state).unwrap().lost_slots, 4);
        state.done(begin_move(&state, 1, 0, 5));
        assert_eq!(waiting(&state).unwrap().lost_slots, 4);
        state.done(cut(&state, 1, 0));
        assert_eq!(waiting(&state).unwrap().lost_slots, 3);
    }

    #[test]
    fn the_protection_of_the_most_endangered_chunk_is_told() {
        let mut state = wide();
        assert_eq!(waiting(&state).unwrap().least_spare, None);
        let session = state.begin();
        let extent = upload(&mut state, session, (0, 1), 1, &[3]);
        commit(&mut state, session, extent);
        assert_eq!(waiting(&state).unwrap().least_spare, Some(1));
    }
}

//! Judges from the disks that answer whether objects can be read and written. This module does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::DiskId;
use cairn_placement::{PartitionRow, PartitionTable, Slot};

use super::{Judged, Verdict};

const DISKS_FULL: &str =
    "the disks are full up to their reserve (--keep-free): `cairn status` says how to free space";
const FULL_AND_AWAY: &str =
    "some disks are full and others are unavailable: `cairn status` names them";
const TOO_FEW: &str = "too few disks are available";

/// Whether a disk that answers accepts writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Room {
    Free,
    /// The disk serves reads and deletions only.
    Full,
    /// The disk can only be read.
    Fails,
}

/// Judges by the `rooms` of the disks that answer. A chunk is read from `data` shards. `takes` is the rule of uploads: it
/// says whether a partition takes a chunk while these disks accept shards.
pub(super) fn judge(
    table: &PartitionTable,
    data: usize,
    rooms: &BTreeMap<DiskId, Room>,
    takes: impl Fn(&PartitionRow, &BTreeSet<DiskId>) -> bool,
) -> Judged {
    let rows = table.rows();
    let is_writable_with = |counted: &[Room]| {
        let up = rooms.iter().filter(|(_, room)| counted.contains(room));
        let up = up.map(|(disk, _)| *disk).collect();
        rows.iter().any(|row| takes(row, &up))
    };
    let writes: Verdict = if is_writable_with(&[Room::Free]) {
        Ok(())
    } else if is_writable_with(&[Room::Free, Room::Full]) {
        let works = |disk: DiskId| matches!(rooms.get(&disk), Some(Room::Free | Room::Full));
        let mut slots = rows.iter().flat_map(|row| &row.slots);
        let has_all = slots.all(|slot| works(slot.write_disk()));
        Err(if has_all { DISKS_FULL } else { FULL_AND_AWAY }.into())
    } else {
        Err(TOO_FEW.into())
    };
    let answers = |disk: DiskId| rooms.contains_key(&disk);
    let count = |row: &PartitionRow, counts: &dyn Fn(&Slot) -> bool| {
        row.slots.iter().filter(|slot| counts(slot)).count()
    };
    let has_readable_chunks = |row: &PartitionRow| {
        count(row, &|slot| {
            answers(slot.current) || answers(slot.write_disk())
        }) >= data
    };
    // If every disk that is gone has a replacement, there is nothing to wait for. The leader reports lost data.
    let is_readable = |row: &PartitionRow| {
        count(row, &|slot| answers(slot.current)) >= data
            || count(row, &|slot| !answers(slot.write_disk())) == 0
    };
    // A disk that has been emptied may stay away.
    let with_slots = rows.iter().flat_map(PartitionRow::disks);
    Judged {
        reads: if rows.iter().any(has_readable_chunks) {
            Ok(())
        } else {
            Err(TOO_FEW.into())
        },
        reads_everything: rows.iter().all(is_readable),
        writes,
        away: with_slots.filter(|disk| !answers(*disk)).collect(),
        is_silent: false,
        site_unready: None,
        is_cut_off: false,
    }
}

#[cfg(test)]
mod tests {
    use cairn_model::Coding;

    use super::*;

    fn id(name: u8) -> DiskId {
        DiskId([name; 16])
    }

    fn judge_rows(rows: Vec<PartitionRow>, coding: Coding, working: &[u8]) -> Judged {
        let table = PartitionTable::new(1, 1, rows).unwrap();
        let rooms = working.iter().map(|name| (id(*name), Room::Free));
        judge(&table, coding.data(), &rooms.collect(), |row, up| {
            row.slots
                .iter()
                .filter(|slot| up.contains(&slot.write_disk()))
                .count()
                >= coding.ack_shards()
        })
    }

    /// Judges a store coded 2+1 with two partitions, of whose disks only those that are `working` answer.
    fn judged(partitions: [[u8; 3]; 2], working: &[u8]) -> Judged {
        let row = |disks: [u8; 3]| PartitionRow {
            epoch: 1,
            slots: disks.map(|name| Slot::at(id(name))).into(),
        };
        let coding = Coding::new(2, 1).unwrap();
        judge_rows(partitions.map(row).into(), coding, working)
    }

    #[test]
    fn a_wide_store_notices_that_one_partition_cannot_be_read() {
        let partitions = [[1, 2, 3], [3, 4, 5]];
        assert!(judged(partitions, &[2, 3, 4]).reads_everything);
        let partly = judged(partitions, &[3, 4, 5]);
        assert!(!partly.reads_everything);
        assert!(partly.reads.is_ok(), "the other objects are still served");
    }

    #[test]
    fn a_full_disk_beside_a_dead_one_is_not_a_full_store() {
        let row = PartitionRow {
            epoch: 1,
            slots: [1, 2, 3, 4].map(|name| Slot::at(id(name))).into(),
        };
        let table = PartitionTable::new(1, 1, vec![row; 2]).unwrap();
        let rooms = [(2, Room::Full), (3, Room::Free), (4, Room::Free)];
        let rooms = rooms.map(|(name, room)| (id(name), room)).into();
        let judged = judge(&table, 2, &rooms, |_, up| up.len() >= 3);
        assert_eq!(judged.writes.unwrap_err(), FULL_AND_AWAY);
    }

    #[test]
    fn uploads_avoid_the_partitions_of_a_dead_disk() {
        let partitions = [[1, 2, 3], [1, 2, 4]];
        let without_one = judged(partitions, &[1, 2, 3, 5]);
        assert!(without_one.writes.is_ok());
        assert_eq!(without_one.away, [id(4)].into());
        assert!(judged(partitions, &[2, 3, 4, 5]).writes.is_err());
    }

    #[test]
    fn writes_are_ready_once_every_slot_of_a_lost_disk_has_its_next_disk() {
        let judged = |next: [Option<u8>; 2]| {
            let slot = |(current, next): (u8, Option<u8>)| Slot {
                current: id(current),
                next: next.map(id),
            };
            let row = PartitionRow {
                epoch: 1,
                slots: [1, 2].into_iter().zip(next).map(slot).collect(),
            };
            judge_rows(vec![row; 2], Coding::new(1, 1).unwrap(), &[3, 4])
        };
        let half = judged([Some(3), None]);
        assert!(half.writes.is_err() && !half.reads_everything);
        let both = judged([Some(3), Some(4)]);
        assert!(both.writes.is_ok() && both.reads_everything);
    }

    #[test]
    fn one_writable_partition_is_enough() {
        let row = |name| PartitionRow {
            epoch: 1,
            slots: vec![Slot::at(id(name))],
        };
        let table = PartitionTable::new(1, 6, (0..64).map(row).collect()).unwrap();
        let judged = judge(&table, 1, &[(id(7), Room::Free)].into(), |row, up| {
            up.contains(&row.slots[0].current)
        });
        assert!(judged.writes.is_ok());
    }
}

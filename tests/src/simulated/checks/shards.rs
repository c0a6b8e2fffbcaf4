//! Checks that every shard is on its disk, and that there are no other shards.

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::{ChunkId, DiskId, Incarnation};

/// State of a chunk in its life cycle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// It has references.
    Live,
    /// It has no references, but open sessions may still read it.
    Condemned,
    /// Its deletion is committed.
    Deleting,
}

/// The row of a chunk and the disks that its partition assigns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// The chunk.
    pub chunk: ChunkId,
    /// Its current incarnation.
    pub incarnation: Incarnation,
    /// Its state in the life cycle.
    pub state: State,
    /// The disk of each shard, by shard number.
    pub disks: Vec<DiskId>,
    /// Shards that are recorded as missing.
    pub missing: BTreeSet<u8>,
    /// Whether a read or a scrub of the chunk has failed.
    pub suspect: bool,
}

/// A shard on a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Found {
    /// The chunk in its record.
    pub chunk: ChunkId,
    /// The incarnation in its record.
    pub incarnation: Incarnation,
    /// The shard number.
    pub shard: u8,
}

/// The shards on every disk.
pub type Inventory = BTreeMap<DiskId, Vec<Found>>;

/// Checks a recovered cluster: every chunk has all shards, and none is recorded as missing or suspect.
#[must_use]
pub fn not_healed(rows: &[Row], inventory: &Inventory) -> Vec<String> {
    let on_disks: BTreeMap<&DiskId, BTreeSet<&Found>> = inventory
        .iter()
        .map(|(disk, found)| (disk, found.iter().collect()))
        .collect();
    let mut wrong = Vec::new();
    for row in rows.iter().filter(|row| row.state == State::Live) {
        let Row {
            chunk, incarnation, ..
        } = row;
        if !row.missing.is_empty() {
            wrong.push(format!("{chunk:?} is missing the shards {:?}", row.missing));
        }
        if row.suspect {
            wrong.push(format!("{chunk:?} is suspect"));
        }
        if row.disks.iter().collect::<BTreeSet<_>>().len() < row.disks.len() {
            wrong.push(format!(
                "{chunk:?} has two shards on one disk: {:?}",
                row.disks
            ));
        }
        for (shard, disk) in (0..).zip(&row.disks) {
            let wanted = Found {
                chunk: *chunk,
                incarnation: *incarnation,
                shard,
            };
            if !on_disks
                .get(disk)
                .is_some_and(|found| found.contains(&wanted))
            {
                let of = row.disks.len();
                wrong.push(format!(
                    "shard {shard} of {of} of {chunk:?} is not on {disk:?}"
                ));
            }
        }
    }
    wrong
}

/// Checks a cluster without load: no row waits for its deletion, and no disk has a shard that does not belong
/// there.
#[must_use]
pub fn garbage(rows: &[Row], inventory: &Inventory) -> Vec<String> {
    let mut wrong = Vec::new();
    let mut known: BTreeMap<(ChunkId, Incarnation), &Row> = BTreeMap::new();
    for row in rows {
        if row.state == State::Live {
            known.insert((row.chunk, row.incarnation), row);
        } else {
            wrong.push(format!("{:?} is still {:?}", row.chunk, row.state));
        }
    }
    for (disk, found) in inventory {
        let mut seen = BTreeSet::new();
        for one in found {
            let Found {
                chunk,
                incarnation,
                shard,
            } = one;
            let place = match known.get(&(*chunk, *incarnation)) {
                None => Err("there is no row for it".to_owned()),
                Some(row) => place(row, *shard, disk),
            };
            let twice = !seen.insert(one);
            let place = if twice {
                Err("it occurs twice".to_owned())
            } else {
                place
            };
            if let Err(why) = place {
                wrong.push(format!(
                    "shard {shard} of {chunk:?} {incarnation:?} on {disk:?}: {why}"
                ));
            }
        }
    }
    wrong
}

/// Checks that no disk has a shard of a live chunk that belongs on another disk. Other garbage takes longer to delete.
#[must_use]
pub fn strays(rows: &[Row], inventory: &Inventory) -> Vec<String> {
    let live = rows.iter().filter(|row| row.state == State::Live);
    let live: Vec<Row> = live.cloned().collect();
    let incarnations: BTreeSet<Incarnation> = live.iter().map(|row| row.incarnation).collect();
    let mut inventory = inventory.clone();
    for found in inventory.values_mut() {
        found.retain(|one| incarnations.contains(&one.incarnation));
    }
    garbage(&live, &inventory)
}

fn place(row: &Row, shard: u8, disk: &DiskId) -> Result<(), String> {
    match row.disks.get(usize::from(shard)) {
        None => Err(format!("the chunk has only {} shards", row.disks.len())),
        Some(home) if home == disk => Ok(()),
        Some(home) => Err(format!("it belongs on {home:?}")),
    }
}

#[cfg(test)]
mod tests {
    use cairn_model::{DomainId, SessionId, Sha256};

    use super::*;

    fn chunk(name: u8) -> ChunkId {
        ChunkId {
            domain: DomainId(1),
            sha256: Sha256([name; 32]),
        }
    }

    fn incarnation(counter: u64) -> Incarnation {
        Incarnation {
            group: 0,
            generation: 1,
            session: SessionId(3),
            counter,
        }
    }

    fn disk(name: u8) -> DiskId {
        DiskId([name; 16])
    }

    fn row() -> Row {
        Row {
            chunk: chunk(1),
            incarnation: incarnation(1),
            state: State::Live,
            disks: vec![disk(0), disk(1), disk(2)],
            missing: BTreeSet::new(),
            suspect: false,
        }
    }

    fn found(shard: u8) -> Found {
        Found {
            chunk: chunk(1),
            incarnation: incarnation(1),
            shard,
        }
    }

    /// An inventory with every shard of the row on its disk.
    fn whole() -> Inventory {
        (0..3)
            .map(|shard| (disk(shard), vec![found(shard)]))
            .collect()
    }

    #[test]
    fn a_chunk_with_all_shards_has_no_errors() {
        assert_eq!(not_healed(&[row()], &whole()), Vec::<String>::new());
        assert_eq!(garbage(&[row()], &whole()), Vec::<String>::new());
        assert!(not_healed(&[], &Inventory::new()).is_empty());
    }

    #[test]
    fn a_copy_on_a_disk_that_the_slot_has_left_is_reported() {
        let mut moved = whole();
        moved.insert(disk(9), vec![found(2)]);
        assert_eq!(garbage(&[row()], &moved).len(), 1);
        assert_eq!(strays(&[row()], &moved).len(), 1);
        assert!(strays(&[], &moved).is_empty());
    }

    #[test]
    fn a_missing_or_misplaced_shard_or_one_of_another_incarnation_is_reported() {
        let mut missing = whole();
        missing.remove(&disk(1));
        let mut swapped = whole();
        swapped.insert(disk(0), vec![found(1)]);
        let mut older = whole();
        older.insert(
            disk(2),
            vec![Found {
                incarnation: incarnation(7),
                ..found(2)
            }],
        );
        for inventory in [missing, swapped, older] {
            assert_eq!(not_healed(&[row()], &inventory).len(), 1, "{inventory:?}");
        }
    }

    #[test]
    fn missing_suspect_and_colocated_shards_are_reported() {
        let incomplete = Row {
            missing: BTreeSet::from([2]),
            ..row()
        };
        let suspect = Row {
            suspect: true,
            ..row()
        };
        let doubled = Row {
            disks: vec![disk(0), disk(1), disk(0)],
            ..row()
        };
        let mut inventory = whole();
        inventory.insert(disk(0), vec![found(0), found(2)]);
        assert_eq!(not_healed(&[incomplete], &whole()).len(), 1);
        assert_eq!(not_healed(&[suspect], &whole()).len(), 1);
        assert_eq!(not_healed(&[doubled], &inventory).len(), 1);
    }

    #[test]
    fn shards_without_a_live_row_are_garbage() {
        let with = |name: u8, one: Found| {
            let mut inventory = whole();
            inventory.entry(disk(name)).or_default().push(one);
            garbage(&[row()], &inventory)
        };
        let other = Found {
            chunk: chunk(2),
            ..found(0)
        };
        let older = Found {
            incarnation: incarnation(7),
            ..found(0)
        };
        assert_eq!(with(0, other).len(), 1);
        assert_eq!(with(0, older).len(), 1);
        assert_eq!(with(1, found(0)).len(), 1);
        assert_eq!(with(0, found(0)).len(), 1);
        assert_eq!(with(0, found(3)).len(), 1);
        for state in [State::Condemned, State::Deleting] {
            let dying = Row { state, ..row() };
            // One error for the row and one for each of its three shards.
            assert_eq!(garbage(&[dying], &whole()).len(), 4);
        }
    }
}

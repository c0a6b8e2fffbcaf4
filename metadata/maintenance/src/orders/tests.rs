use cairn_placement::Slot;
use cairn_wire::metadata::Coding as WireCoding;

use super::*;

fn disk(name: u8) -> DiskId {
    DiskId([name; 16])
}

fn bytes(name: u8) -> Bytes {
    vec![name; 16].into()
}

/// Two equal partitions with slots 0 to 3 on disks 1 to 4. Slot 0 moves to disk 5, disk 4 is lost, and disk 3 is away.
fn seats() -> Seats {
    let mut slots: Vec<Slot> = (1..=4).map(|name| Slot::at(disk(name))).collect();
    slots[0].next = Some(disk(5));
    let row = PartitionRow { epoch: 7, slots };
    Seats {
        absent: BTreeSet::new(),
        released: BTreeMap::new(),
        group: 1,
        is_indexed: false,
        table: PoolTables::new(1, vec![(0, row.clone()), (1, row)]).unwrap(),
        pools: PoolSet::new(&[], &[]),
        lost: BTreeSet::from([disk(4)]),
        staying: [1, 2, 3, 5, 6].into_iter().map(disk).collect(),
        reachable: [1, 2, 4, 5, 6].into_iter().map(disk).collect(),
    }
}

fn missing(shard: u32, on: u8, found: Option<u8>) -> MissingShard {
    MissingShard {
        shard,
        disk: bytes(on),
        found: found.map(bytes).unwrap_or_default(),
    }
}

fn chunk(missing: Vec<MissingShard>) -> Chunk {
    Chunk {
        domain: 1,
        sha256: vec![8; 32].into(),
        incarnation: vec![0; 16].into(),
        coding: Some(WireCoding {
            data: 2,
            parity: 2,
            cell: 65_536,
            layout: 1,
        }),
        length: 100_000,
        table_digest: bytes(2),
        live: true,
        suspicions: 3,
        missing,
        ..Chunk::default()
    }
}

fn sources(order: &Rebuild) -> Vec<(u8, u8)> {
    order
        .sources
        .iter()
        .map(|(shard, disk)| (*shard, disk.0[0]))
        .collect()
}

#[test]
fn a_shard_is_rebuilt_on_the_disk_that_its_slot_is_written_to() {
    let (seats, row) = (seats(), chunk(vec![]));
    let subject = Subject::read(&row, &seats).unwrap();
    let order = subject.order(0).unwrap();
    assert_eq!((order.disk, order.epoch, order.shard), (disk(5), 7, 0));
    assert_eq!((order.chunk_len, order.table_digest), (100_000, [2; 16]));
    assert_eq!(order.coding.shards(), 4);
    assert_eq!(subject.order(1).unwrap().disk, disk(2));
    assert_eq!(subject.order(2), None, "its node is away");
    assert_eq!(subject.order(3), None, "its disk is lost");
    assert_eq!(subject.order(4), None, "there is no such shard");
}

#[test]
fn a_chunk_of_copies_uses_only_the_first_slots() {
    let seats = seats();
    let mut row = chunk(vec![]);
    row.coding.as_mut().unwrap().data = 1;
    row.coding.as_mut().unwrap().parity = 1;
    let subject = Subject::read(&row, &seats).unwrap();
    assert!(subject.has(1) && !subject.has(2));
    assert_eq!(sources(&subject.order(1).unwrap()), [(0, 1), (0, 5)]);
}

#[test]
fn sources_leave_out_lost_and_missing_shards_and_begin_with_the_shard_itself() {
    let seats = seats();
    let row = chunk(vec![]);
    let subject = Subject::read(&row, &seats).unwrap();
    let order = subject.order(0).unwrap();
    assert_eq!(
        sources(&order),
        [(0, 1), (1, 2), (2, 3)],
        "3 is away and last"
    );
    let row = chunk(vec![missing(0, 5, Some(6)), missing(1, 2, None)]);
    let subject = Subject::read(&row, &seats).unwrap();
    assert_eq!(sources(&subject.order(0).unwrap()), [(0, 6), (2, 3)]);
    assert_eq!(sources(&subject.order(1).unwrap()), [(0, 6), (2, 3)]);
}

#[test]
fn another_shard_that_was_found_on_the_target_disk_is_a_source() {
    let seats = seats();
    let row = chunk(vec![missing(0, 5, Some(2)), missing(1, 2, None)]);
    let subject = Subject::read(&row, &seats).unwrap();
    assert_eq!(sources(&subject.order(1).unwrap()), [(0, 2), (2, 3)]);
}

#[test]
fn missing_shards_are_wanted_and_all_shards_of_a_suspect_chunk() {
    let seats = seats();
    let mut row = chunk(vec![missing(1, 2, None)]);
    assert_eq!(Subject::read(&row, &seats).unwrap().wanted(), [1]);
    assert!(
        !Subject::read(&row, &seats)
            .unwrap()
            .order(1)
            .unwrap()
            .thorough
    );
    row.suspect = true;
    let suspect = Subject::read(&row, &seats).unwrap();
    assert_eq!(suspect.wanted(), [0, 1, 2, 3]);
    assert!(
        suspect.order(1).unwrap().thorough,
        "its parity is judged too"
    );
}

#[test]
fn only_rebuilt_shards_are_recorded() {
    let seats = seats();
    let mut row = chunk(vec![missing(0, 1, Some(6)), missing(1, 2, None)]);
    row.suspect = true;
    let subject = Subject::read(&row, &seats).unwrap();
    assert!(subject.settle(&BTreeSet::new()).is_empty());
    let part = subject.settle(&BTreeSet::from([1, 2, 3]));
    let [Command::RecordRepairs(settle)] = part.as_slice() else {
        panic!("{part:?}")
    };
    assert_eq!(settle.repaired, [missing(1, 2, None)], "as the row has it");
    assert_eq!((settle.epoch, &settle.incarnation), (7, &row.incarnation));
    let all = subject.settle(&(0..4).collect());
    let [Command::RecordRepairs(settle), Command::ClearSuspect(clear)] = all.as_slice() else {
        panic!("{all:?}")
    };
    assert_eq!((settle.repaired.len(), clear.suspicions), (2, 3));
    row.missing.clear();
    let subject = Subject::read(&row, &seats).unwrap();
    assert!(
        subject.settle(&BTreeSet::from([0, 1, 2])).is_empty(),
        "n of n"
    );
}

#[test]
fn rows_that_cannot_be_read_give_no_orders() {
    let seats = seats();
    let broken = |change: fn(&mut Chunk)| {
        let mut row = chunk(vec![]);
        change(&mut row);
        row
    };
    for row in [
        broken(|row| row.incarnation = Bytes::new()),
        broken(|row| row.sha256 = Bytes::new()),
        broken(|row| row.coding = None),
        broken(|row| row.table_digest = Bytes::new()),
    ] {
        assert!(Subject::read(&row, &seats).is_none(), "{row:?}");
    }
}

/// Slot 0 moves from disk 1 to 5, and slots 1 to 3 are on disks 2 to 4.
#[test]
fn a_shard_is_missing_if_neither_the_current_nor_the_next_disk_has_it() {
    let (seats, chunk) = (seats(), chunk(Vec::new()));
    let subject = Subject::read(&chunk, &seats).unwrap();
    let places = |found: &[(u8, u8)]| -> BTreeSet<(u8, DiskId)> {
        found
            .iter()
            .map(|(shard, on)| (*shard, disk(*on)))
            .collect()
    };
    for whole in [1, 5] {
        let found = places(&[(0, whole), (1, 2), (2, 3), (3, 4)]);
        assert_eq!(subject.missing(&found), None);
    }
    let missing = subject.missing(&places(&[(0, 1), (1, 6), (2, 2)])).unwrap();
    assert_eq!(missing.epoch, 7);
    let named: Vec<(u32, Option<u8>)> = missing
        .missing
        .iter()
        .map(|missing| (missing.shard, missing.found.first().copied()))
        .collect();
    assert_eq!(named, [(1, Some(6)), (2, Some(2)), (3, None)]);
}

#[test]
fn a_shard_that_is_recorded_as_missing_is_named_again_only_in_a_new_place() {
    let seats = seats();
    let owed = [
        (missing(1, 2, None), vec![], None),
        (missing(1, 2, None), vec![2], None),
        (missing(1, 2, None), vec![6], Some(Some(6))),
        (missing(1, 2, Some(6)), vec![6], None),
        (missing(1, 2, Some(6)), vec![3], Some(Some(3))),
        (missing(1, 2, Some(6)), vec![], Some(None)),
    ];
    for (missing, lies, expected) in owed {
        let chunk = chunk(vec![missing]);
        let subject = Subject::read(&chunk, &seats).unwrap();
        let mut found: BTreeSet<(u8, DiskId)> = [(0, 1), (2, 3), (3, 4)]
            .map(|(shard, on)| (shard, disk(on)))
            .into();
        found.extend(lies.iter().map(|on| (1, disk(*on))));
        let missing = subject.missing(&found);
        let place = missing.map(|missing| missing.missing[0].found.first().copied());
        assert_eq!(place, expected, "{lies:?}");
    }
}

#[test]
fn a_missing_shard_that_no_disk_of_the_cluster_has_is_nowhere() {
    let seats = seats();
    for (found, nowhere) in [
        (None, true),
        (Some(6), false),
        (Some(4), true),
        (Some(9), true),
    ] {
        let row = chunk(vec![missing(1, 2, found)]);
        let subject = Subject::read(&row, &seats).unwrap();
        assert_eq!(subject.is_nowhere(1), nowhere, "{found:?}");
        assert!(!subject.is_nowhere(0), "it is not owed");
        let order = subject.order(0).unwrap();
        let is_source = sources(&order).iter().any(|(shard, _)| *shard == 1);
        assert_eq!(is_source, !nowhere, "{found:?}");
    }
}

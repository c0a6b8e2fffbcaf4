//! Reads of chunks whose row lists missing shards. The list is only a hint, and the absence of a listed shard is not
//! reported.

use cairn_model::DiskId;

use super::*;

/// Stores an object of one chunk that misses the shard of `disk`, which failed to seal it. The failure is forgotten.
async fn with_missing_shard(data: u8, parity: u8, length: usize, disk: u8) -> Rig {
    let rig = Rig::new(data, parity, data + parity).await;
    rig.disks.fault(disk, DiskFault::FailsFinish);
    rig.put("key", Script::new(pattern(length))).await.unwrap();
    rig.disks.heal();
    rig.clock.advance(tuning::DISK_DOWN);
    let rows = rig.metadata.chunks();
    let missing: Vec<usize> = rows.iter().map(|row| row.missing.len()).collect();
    assert_eq!(missing, [1]);
    rig
}

/// Lists shards of the only chunk as missing, although they exist. `found` is the disk that holds them instead, if any.
fn list_as_missing(rig: &Rig, shards: &[u8], found: Option<DiskId>) {
    let found = found.map_or_else(Bytes::new, |disk| Bytes::copy_from_slice(&disk.0));
    let listed = |shard: &u8| wire::MissingShard {
        shard: u32::from(*shard),
        disk: Bytes::copy_from_slice(&disk_of(rig, *shard).0),
        found: found.clone(),
    };
    let missing: Vec<wire::MissingShard> = shards.iter().map(listed).collect();
    rig.metadata
        .change_rows::<ChunkKey>(|row| row.missing = missing.clone());
}

fn disk_of(rig: &Rig, shard: u8) -> DiskId {
    FakeDisks::id(holder(rig, shard))
}

fn reads_of(rig: &Rig, shard: u8) -> usize {
    rig.disks.reads_of(holder(rig, shard))
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn a_known_missing_shard_is_not_read_and_its_chunk_is_not_suspect() {
    for (data, parity) in [(2, 2), (4, 2), (4, 3)] {
        for at in 0..data + parity {
            let rig = with_missing_shard(data, parity, LENGTH, at).await;
            assert_reads(&rig, &ranges()).await;
            assert_eq!(suspects(&rig).await, [], "{data}+{parity}, disk {at}");
            assert_eq!(rig.disks.reads_of(at), 0, "{data}+{parity}, disk {at}");
        }
    }
}

#[tokio::test]
async fn a_known_missing_copy_is_not_read() {
    for at in 0..3 {
        let rig = with_missing_shard(1, 2, 20_000, at).await;
        for _ in 0..3 {
            let (sent, outcome) = rig.read("key", 10..19_990).await;
            assert_eq!(outcome, Ok(()));
            assert!(sent == pattern(20_000)[10..19_990]);
        }
        assert_eq!(suspects(&rig).await, [], "disk {at}");
        assert_eq!(rig.disks.reads().0, 3, "each read asks one copy");
    }
}

#[tokio::test]
async fn a_listed_shard_that_was_repaired_is_read_when_it_is_needed() {
    let rig = rig(4, 2).await;
    list_as_missing(&rig, &[1], None);
    assert_reads(&rig, &ranges()).await;
    assert_eq!(reads_of(&rig, 1), 0, "the other shards suffice");
    // Two other shards are lost, so shard 1 is needed, and it exists.
    strike(&rig, 0, DiskFault::Missing);
    strike(&rig, 5, DiskFault::Corrupt);
    assert_reads(&rig, &ranges()).await;
    assert!(reads_of(&rig, 1) > 0);
    let suspects = suspects(&rig).await;
    assert_eq!(suspects.len(), 1);
    assert!(!suspects[0].reason.contains("shard 1"), "{suspects:?}");
}

#[tokio::test]
async fn a_listed_shard_is_read_when_the_others_do_not_answer() {
    let rig = rig(4, 2).await;
    list_as_missing(&rig, &[1], None);
    strike(&rig, 0, DiskFault::Hangs);
    strike(&rig, 5, DiskFault::Hangs);
    let passing = rig.let_time_pass();
    let before = crate::rig::now(&rig);
    assert_read(&rig, 0..100).await;
    let took = crate::rig::now(&rig) - before;
    assert!(took < tuning::SHARD_READ_PATIENCE, "{took:?}");
    assert_eq!(suspects(&rig).await, []);
    passing.abort();
}

#[tokio::test]
async fn if_most_shards_are_listed_as_missing_all_are_read() {
    for (data, parity) in [(1, 2), (2, 2)] {
        let rig = rig(data, parity).await;
        let all: Vec<u8> = (0..data + parity).collect();
        list_as_missing(&rig, &all, None);
        assert_reads(&rig, &ranges()).await;
        assert_eq!(suspects(&rig).await, []);
    }
}

#[tokio::test]
async fn a_shard_found_where_readers_look_is_read_there() {
    let rig = rig(4, 2).await;
    let disk = disk_of(&rig, 1);
    list_as_missing(&rig, &[1], Some(disk));
    assert_read(&rig, 0..LENGTH).await;
    assert!(reads_of(&rig, 1) > 0);
    assert_eq!(reads_of(&rig, 4), 0, "no parity was needed");
    // The shard is absent from the disk where the row says that it is, which is reported.
    strike(&rig, 1, DiskFault::Missing);
    assert_read(&rig, 0..LENGTH).await;
    assert_eq!(suspects(&rig).await.len(), 1);
}

#[tokio::test]
async fn shards_that_were_found_outside_of_their_slots_are_read_there() {
    for (data, parity) in [(1, 0), (1, 2), (2, 1), (4, 2)] {
        let rig = Rig::new(data, parity, data + parity + 1).await;
        rig.put("key", Script::new(pattern(LENGTH))).await.unwrap();
        let all: Vec<u8> = (0..data + parity).collect();
        let is_used = |disk: &DiskId| all.iter().any(|shard| disk_of(&rig, *shard) == *disk);
        let mut disks = (0..=data + parity).map(FakeDisks::id);
        let other = disks.find(|disk| !is_used(disk)).unwrap();
        list_as_missing(&rig, &all, Some(other));
        // The row may be older than the repair of the shards.
        assert_reads(&rig, &ranges()).await;
        rig.disks.edit(|sealed| {
            for ((_, incarnation, shard), record) in std::mem::take(sealed) {
                sealed.insert((other, incarnation, shard), record);
            }
        });
        assert_reads(&rig, &ranges()).await;
        assert_eq!(suspects(&rig).await, [], "{data}+{parity}");
    }
}

#[tokio::test]
async fn unreachable_nodes_and_known_missing_shards_are_no_evidence_of_damage() {
    for at in 0..4 {
        let rig = with_missing_shard(2, 2, LENGTH, at).await;
        let present = rig.disks.sealed();
        let mut disks = present.keys().map(|(disk, ..)| disk.0[0] - 1);
        rig.disks.fault(disks.next().unwrap(), DiskFault::Away);
        rig.disks.fault(disks.next().unwrap(), DiskFault::Away);
        let (sent, outcome) = rig.read("key", 0..LENGTH as u64).await;
        assert_eq!((sent.len(), outcome), (0, Err(ReadError::Unavailable)));
        assert_eq!(suspects(&rig).await, [], "disk {at}");
        // The absence of a shard that is not listed as missing is still evidence of damage.
        rig.disks.fault(disks.next().unwrap(), DiskFault::Missing);
        let (_, outcome) = rig.read("key", 0..LENGTH as u64).await;
        assert_eq!(outcome, Err(ReadError::Unavailable));
        assert_eq!(suspects(&rig).await.len(), 1, "disk {at}");
    }
}

#[test]
fn malformed_entries_of_the_missing_shards_are_ignored() {
    let row = wire::Chunk {
        sha256: Bytes::from_static(&[1; 32]),
        incarnation: Bytes::from_static(&[2; 16]),
        coding: Some(Coding::new(2, 1).unwrap().into()),
        length: 100,
        table_digest: Bytes::from_static(&[3; 16]),
        missing: [0_u32, 2, 7, 255, 256, u32::MAX]
            .map(|shard| wire::MissingShard {
                shard,
                found: Bytes::from_static(b"no disk"),
                ..Default::default()
            })
            .to_vec(),
        ..Default::default()
    };
    let read = ChunkRow::read(&row).unwrap();
    let shards: Vec<u8> = read.missing.iter().map(|missing| missing.shard).collect();
    assert_eq!(shards, [0, 2]);
    assert!(read.missing.iter().all(|missing| missing.found.is_none()));
}

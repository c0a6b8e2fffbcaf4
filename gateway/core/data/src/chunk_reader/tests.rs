use std::time::Duration;

use cairn_fakes::{DiskFault, FakeDisks};
use cairn_rpc::Distance;
use cairn_wire::metadata::entry::Command;

use super::*;
use crate::rig::{Rig, Script, pattern};
use crate::tuning;
use cairn_fakes::keyspace::chunk::ChunkKey;
use cairn_fakes::keyspace::partition::PartitionKey;

const LENGTH: usize = 900_001;

async fn rig(data: u8, parity: u8) -> Rig {
    let rig = Rig::new(data, parity, data + parity).await;
    rig.put("key", Script::new(pattern(LENGTH))).await.unwrap();
    rig
}

async fn assert_reads(rig: &Rig, ranges: &[Range<usize>]) {
    for range in ranges {
        assert_read(rig, range.clone()).await;
    }
}

async fn assert_read(rig: &Rig, range: Range<usize>) {
    let asked = range.start as u64..range.end as u64;
    let (sent, outcome) = rig.read("key", asked).await;
    assert_eq!(outcome, Ok(()), "{range:?}");
    assert!(sent == pattern(LENGTH)[range.clone()], "{range:?}");
}

fn ranges() -> Vec<Range<usize>> {
    vec![
        0..LENGTH,
        0..1,
        LENGTH - 1..LENGTH,
        65_535..65_537,
        131_000..400_000,
        262_144..524_288,
    ]
}

/// Returns the index of the disk that holds a shard of the only chunk.
fn holder(rig: &Rig, shard: u8) -> u8 {
    let sealed = rig.disks.sealed();
    let (disk, ..) = sealed.keys().find(|(.., held)| *held == shard).unwrap();
    disk.0[0] - 1
}

/// Sets a fault on the disk that holds a shard of the only chunk.
fn strike(rig: &Rig, shard: u8, fault: DiskFault) {
    rig.disks.fault(holder(rig, shard), fault);
}

async fn suspects(rig: &Rig) -> Vec<wire::MarkSuspect> {
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
    let marks = rig
        .metadata
        .log()
        .into_iter()
        .filter_map(|command| match command {
            Command::MarkSuspect(mark) => Some(mark),
            _ => None,
        });
    marks.collect()
}

#[tokio::test]
async fn every_range_comes_back_from_whole_shards() {
    for (data, parity) in [(1, 0), (1, 2), (2, 1), (4, 2)] {
        let rig = rig(data, parity).await;
        assert_reads(&rig, &ranges()).await;
        assert!(suspects(&rig).await.is_empty());
    }
}

#[tokio::test]
async fn a_small_range_reads_one_cell() {
    let rig = rig(4, 2).await;
    assert_read(&rig, 70_000..70_001).await;
    assert_eq!(rig.disks.reads().0, 1);
}

#[tokio::test]
async fn whole_stripes_are_read_from_the_nearest_shards() {
    let rig = rig(4, 2).await;
    rig.disks.place(holder(&rig, 5), Distance::Machine);
    rig.disks.place(holder(&rig, 4), Distance::Zone);
    rig.disks.place(holder(&rig, 3), Distance::Zone);
    assert_read(&rig, 0..524_288).await;
    let reads = [0, 1, 2, 3, 4, 5].map(|shard| rig.disks.reads_of(holder(&rig, shard)));
    assert_eq!(reads, [1, 0, 0, 1, 1, 1]);
    assert_reads(&rig, &ranges()).await;
    assert_eq!(suspects(&rig).await, []);
}

#[tokio::test]
async fn a_near_parity_shard_with_wrong_bytes_is_read_around_and_reported() {
    for near in [4..5, 4..6] {
        let rig = rig(4, 2).await;
        for shard in near {
            rig.disks.place(holder(&rig, shard), Distance::Machine);
        }
        strike(&rig, 4, DiskFault::FlipsBits);
        assert_reads(&rig, &ranges()).await;
        let suspects = suspects(&rig).await;
        assert_eq!(suspects.len(), 1);
        assert_eq!(suspects[0].reason, "shard 4 has wrong cells");
    }
}

/// Otherwise every piece would wait for the slow disk.
#[tokio::test]
async fn a_slow_disk_is_not_waited_for_unless_most_are_slow() {
    let rig = rig(4, 2).await;
    let asked = async || {
        let before = rig.disks.reads().0;
        assert_read(&rig, 70_000..70_001).await;
        rig.disks.reads().0 - before
    };
    let slow_down = |disks: Range<u8>| {
        for _ in 0..tuning::HEDGE_SAMPLES {
            let disks = disks.clone().map(FakeDisks::id);
            let readings = disks.map(|disk| rig.path.nodes.reading(disk, 64 << 10));
            let readings: Vec<_> = readings.collect();
            rig.clock.advance(2 * tuning::HEDGE_MAX);
            for reading in readings {
                reading.answered();
            }
        }
    };
    assert_eq!(asked().await, 1);
    let holder = (0..6).find(|disk| rig.disks.reads_of(*disk) == 1);
    let holder = holder.expect("one was asked");
    slow_down(holder..holder + 1);
    assert_eq!(asked().await, 4);
    assert_eq!(rig.disks.reads_of(holder), 1);
    rig.clock.advance(tuning::SLOW_FOR);
    assert_eq!(asked().await, 1, "the slow disk is tried again");
    slow_down(0..6);
    assert_eq!(asked().await, 1);
}

#[tokio::test]
async fn any_loss_of_m_shards_is_read_around_and_reported() {
    let faults = [DiskFault::Missing, DiskFault::Corrupt, DiskFault::FlipsBits];
    for fault in faults {
        for (one, two) in [(0, 1), (0, 5), (3, 4), (1, 3)] {
            let rig = rig(4, 2).await;
            strike(&rig, one, fault);
            strike(&rig, two, fault);
            assert_reads(&rig, &ranges()).await;
            assert_eq!(
                suspects(&rig).await.len(),
                1,
                "{fault:?} at {one} and {two}"
            );
        }
    }
}

#[tokio::test]
async fn more_than_m_lost_shards_give_an_error_and_never_a_wrong_byte() {
    let faults = [DiskFault::Missing, DiskFault::Corrupt, DiskFault::FlipsBits];
    for fault in faults {
        let rig = rig(2, 1).await;
        strike(&rig, 0, fault);
        strike(&rig, 1, fault);
        let (sent, outcome) = rig.read("key", 0..LENGTH as u64).await;
        assert_eq!(outcome, Err(ReadError::Lost), "{fault:?}");
        assert!(pattern(LENGTH).starts_with(&sent));
        assert_eq!(suspects(&rig).await.len(), 1);
    }
}

#[tokio::test]
async fn a_wrong_cell_table_is_replaced_and_reported() {
    for (data, parity) in [(1, 2), (2, 1), (4, 2)] {
        let rig = rig(data, parity).await;
        (0..data + parity).for_each(|shard| strike(&rig, shard, DiskFault::WrongTable));
        // A repair can use the cells of a shard with a wrong table, so nothing is lost.
        let unread = rig.read("key", 0..LENGTH as u64).await;
        assert_eq!(unread, (Vec::new(), Err(ReadError::Unavailable)));
        assert_eq!(suspects(&rig).await.len(), 1);
        rig.disks.heal();
        (0..parity).for_each(|shard| strike(&rig, shard, DiskFault::WrongTable));
        assert_reads(&rig, &ranges()).await;
    }
}

#[tokio::test]
async fn one_shard_is_asked_for_the_cell_table_and_none_for_that_of_a_known_chunk() {
    let rig = rig(4, 2).await;
    (1..6).for_each(|shard| strike(&rig, shard, DiskFault::WrongTable));
    assert_read(&rig, 0..262_144).await;
    strike(&rig, 0, DiskFault::WrongTable);
    assert_read(&rig, 262_144..524_288).await;
    assert_eq!(rig.disks.reads().0, 8);
    assert_eq!(suspects(&rig).await, []);
}

#[tokio::test]
async fn a_cached_table_with_a_flipped_bit_blames_no_shard() {
    let rig = rig(4, 2).await;
    assert_read(&rig, 0..1).await;
    let row = ChunkRow::read(&rig.metadata.chunks()[0]).unwrap();
    let mut entries = rig.path.tables.get(&row.table_digest).unwrap().to_vec();
    entries[0] ^= 1;
    rig.path.tables.add(row.table_digest, &entries.into());
    assert_read(&rig, 0..1).await;
    assert_eq!(suspects(&rig).await, []);
}

#[tokio::test]
async fn the_hint_names_the_stripes_of_the_download() {
    let rig = rig(4, 2).await;
    let row = ChunkRow::read(&rig.metadata.chunks()[0]).unwrap();
    let mut reader = ChunkReader::new(&rig.path, &rig.sessions.enter().await.unwrap(), row);
    assert_eq!(reader.hint(&(0..4_096)), ReadHint::default());
    reader.prepare(StepContext {
        read_ahead_to: Some(800_000),
        ..StepContext::default()
    });
    let hint = reader.hint(&(262_144..524_288));
    assert_eq!(hint.ahead, 2);
}

#[tokio::test]
async fn permuted_shards_are_detected() {
    // Each shard is stored in the place of another. Every record by itself is intact.
    let rig = rig(2, 1).await;
    rig.disks.edit(|sealed| {
        let places: Vec<_> = sealed.keys().copied().collect();
        let mut rotated: Vec<_> = places.iter().map(|place| sealed[place].clone()).collect();
        rotated.rotate_left(1);
        for (place, shard) in places.into_iter().zip(rotated) {
            sealed.insert(place, shard);
        }
    });
    let (sent, outcome) = rig.read("key", 0..LENGTH as u64).await;
    assert_eq!((sent.len(), outcome), (0, Err(ReadError::Lost)));
}

#[tokio::test]
async fn two_swapped_shards_of_six_are_reconstructed() {
    let rig = rig(4, 2).await;
    rig.disks.edit(|sealed| {
        let places: Vec<_> = sealed
            .keys()
            .copied()
            .filter(|(_, _, shard)| *shard < 2)
            .collect();
        let (one, two) = (sealed[&places[0]].clone(), sealed[&places[1]].clone());
        sealed.insert(places[0], two);
        sealed.insert(places[1], one);
    });
    assert_reads(&rig, &ranges()).await;
    assert_eq!(suspects(&rig).await.len(), 1);
}

#[tokio::test]
async fn copies_are_read_from_any_good_one() {
    let rig = Rig::new(2, 2, 4).await;
    rig.put("key", Script::new(pattern(20_000))).await.unwrap();
    for (one, two) in [(0, 1), (1, 2), (0, 2)] {
        for fault in [
            DiskFault::FlipsBits,
            DiskFault::Missing,
            DiskFault::WrongTable,
        ] {
            rig.disks.heal();
            strike(&rig, one, fault);
            strike(&rig, two, fault);
            let (sent, outcome) = rig.read("key", 10..19_990).await;
            assert_eq!(outcome, Ok(()));
            assert!(sent == pattern(20_000)[10..19_990]);
        }
    }
}

#[tokio::test]
async fn a_slow_disk_is_hedged() {
    let rig = rig(2, 1).await;
    strike(&rig, 0, DiskFault::Hangs);
    let passing = rig.let_time_pass();
    let before = crate::rig::now(&rig);
    assert_read(&rig, 0..100).await;
    let took = crate::rig::now(&rig) - before;
    assert!(took < tuning::SHARD_READ_PATIENCE, "{took:?}");
    assert!(suspects(&rig).await.is_empty(), "a slow disk is no damage");
    passing.abort();
}

#[tokio::test]
async fn a_disk_that_was_quick_so_far_is_hedged_sooner() {
    let rig = rig(2, 1).await;
    for _ in 0..40 {
        assert_read(&rig, 0..100).await;
    }
    strike(&rig, 0, DiskFault::Hangs);
    let passing = rig.let_time_pass_by(Duration::from_millis(2));
    let took = async |range| {
        let before = crate::rig::now(&rig);
        assert_read(&rig, range).await;
        crate::rig::now(&rig) - before
    };
    let short = took(0..100).await;
    assert!(
        Duration::from_millis(20) <= short && short < Duration::from_millis(50),
        "{short:?}"
    );
    assert_eq!(rig.disks.reads().0, 40 + 3);
    passing.abort();
}

#[tokio::test]
async fn a_stale_view_is_refreshed() {
    let rig = rig(2, 1).await;
    strike(&rig, 0, DiskFault::Stale(1));
    strike(&rig, 2, DiskFault::Stale(1));
    assert_read(&rig, 0..LENGTH).await;
    assert!(suspects(&rig).await.is_empty());
}

#[tokio::test]
async fn a_chunk_that_was_written_again_is_found_through_its_row() {
    let rig = rig(2, 1).await;
    let mut reader = rig.reader("key", 0..LENGTH as u64).await;
    let first = reader.next().await.unwrap().unwrap();
    // The chunk is written again under a new incarnation, and the old shards are deleted.
    rig.metadata
        .change_rows::<ChunkKey>(|row| row.suspect = true);
    let old = rig.disks.sealed();
    rig.put("again", Script::new(pattern(LENGTH)))
        .await
        .unwrap();
    rig.disks
        .edit(|sealed| sealed.retain(|place, _| !old.contains_key(place)));
    let mut sent: Vec<u8> = first.concat();
    while let Some(pieces) = reader.next().await.unwrap() {
        sent.extend(pieces.concat());
    }
    assert!(sent == pattern(LENGTH));
}

#[tokio::test]
async fn a_moving_shard_is_found_on_either_disk() {
    let rig = Rig::new(2, 1, 6).await;
    rig.put("key", Script::new(pattern(LENGTH))).await.unwrap();
    // In every slot a move is in progress, from a disk that does not have the shard.
    let cluster = rig.metadata.cluster();
    let disks: Vec<Bytes> = cluster.disks.into_iter().map(|disk| disk.disk).collect();
    rig.metadata.change_rows::<PartitionKey>(|row| {
        row.next = row.current.clone();
        row.current = disks
            .iter()
            .filter(|disk| !row.next.contains(disk))
            .cloned()
            .collect();
    });
    let stale = rig.path.views.get().await.unwrap();
    rig.path.views.newer_than(Some(&stale)).await.unwrap();
    assert_reads(&rig, &ranges()).await;
    assert!(suspects(&rig).await.is_empty());
}

#[tokio::test]
async fn a_shard_that_is_being_rebuilt_is_replaced_by_one_other() {
    let rig = Rig::new(4, 2, 7).await;
    rig.put("key", Script::new(pattern(LENGTH))).await.unwrap();
    strike(&rig, 1, DiskFault::Away);
    assert_read(&rig, 0..262_144).await;
    let cluster = rig.metadata.cluster();
    let disks: Vec<Bytes> = cluster.disks.into_iter().map(|disk| disk.disk).collect();
    rig.metadata.change_rows::<PartitionKey>(|row| {
        let unused = disks.iter().find(|disk| !row.current.contains(disk));
        row.next = vec![Bytes::new(); row.current.len()];
        row.next[1] = unused.unwrap().clone();
    });
    let stale = rig.path.views.get().await.unwrap();
    rig.path.views.newer_than(Some(&stale)).await.unwrap();
    let before = rig.disks.reads().0;
    assert_read(&rig, 0..262_144).await;
    assert_eq!(rig.disks.reads().0 - before, 4);
}

mod load;
mod missing_shards;

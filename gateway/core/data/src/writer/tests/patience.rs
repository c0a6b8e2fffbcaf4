//! How long writes wait for disks, and which disks they leave out.

use super::*;
use crate::rig::now;

/// Lets time pass, and heals all disks after `away`.
fn back_after(rig: &Arc<Rig>, away: Duration) -> JoinHandle<()> {
    let rig = Arc::clone(rig);
    let back = now(&rig) + away;
    tokio::spawn(async move {
        let passing = rig.let_time_pass_by(Duration::from_millis(10));
        while now(&rig) < back {
            tokio::task::yield_now().await;
        }
        rig.disks.heal();
        std::future::pending::<()>().await;
        passing.abort();
    })
}

async fn away(disks: u8) -> Arc<Rig> {
    let rig = Arc::new(Rig::new(2, 2, 4).await);
    (0..disks).for_each(|disk| rig.disks.fault(disk, DiskFault::Away));
    rig
}

#[tokio::test]
async fn a_write_waits_for_disks_whose_nodes_are_away_for_a_moment() {
    let rig = away(2).await;
    let passing = back_after(&rig, Duration::from_secs(1));
    let begun = now(&rig);
    let written = rig.write(Script::new(pattern(MIB))).await.unwrap();
    passing.abort();
    assert!(chunks(&written)[0].missing.is_empty());
    let took = now(&rig) - begun;
    let longest = Duration::from_secs(1) + 2 * tuning::PREPARE_PAUSE_MAX;
    assert!(took <= longest, "{took:?}");
}

#[tokio::test]
async fn a_write_fails_before_its_client_gives_up() {
    let rig = away(2).await;
    let passing = back_after(&rig, Duration::from_secs(60));
    let begun = now(&rig);
    let refused = rig.write(Script::new(pattern(MIB))).await.unwrap_err();
    passing.abort();
    assert!(
        matches!(refused, WriteError::NotEnoughDisks { .. }),
        "{refused}"
    );
    let took = now(&rig) - begun;
    assert!(took <= tuning::OPEN_PATIENCE, "{took:?}");
    assert!(
        took + 2 * tuning::PREPARE_PAUSE_MAX > tuning::OPEN_PATIENCE,
        "{took:?}"
    );
}

#[tokio::test]
async fn disks_that_are_full_are_not_waited_for() {
    let rig = Rig::new(2, 2, 4).await;
    (0..2).for_each(|disk| rig.disks.fault(disk, DiskFault::Full));
    let begun = now(&rig);
    let refused = rig.write(Script::new(pattern(MIB))).await.unwrap_err();
    assert!(matches!(refused, WriteError::Full), "{refused}");
    assert_eq!(now(&rig), begun);
}

#[tokio::test]
async fn a_write_fails_as_full_only_if_nothing_but_room_is_missing() {
    let rig = Arc::new(Rig::new(2, 2, 4).await);
    (0..2).for_each(|disk| rig.disks.fault(disk, DiskFault::NotMine));
    rig.disks.fault(2, DiskFault::Full);
    let passing = back_after(&rig, Duration::from_secs(60));
    let refused = rig.write(Script::new(pattern(MIB))).await.unwrap_err();
    passing.abort();
    assert!(
        matches!(refused, WriteError::NotEnoughDisks { .. }),
        "{refused}"
    );
}

#[tokio::test]
async fn a_node_that_runs_without_one_of_its_disks_stops_no_write() {
    let rig = Rig::new(2, 2, 4).await;
    rig.disks.fault(1, DiskFault::NotMine);
    for length in 0..3 {
        let body = Script::new(pattern(MIB + length));
        let written = rig.write(body).await.unwrap();
        let missing = &chunks(&written)[0].missing;
        assert_eq!(missing.len(), 1);
        assert_eq!(missing[0].disk, [2; 16].as_slice());
    }
}

#[tokio::test]
async fn a_partition_table_that_no_metadata_knows_stops_no_write() {
    let rig = Rig::new(2, 2, 4).await;
    rig.disks.fault(0, DiskFault::Stale(u32::MAX));
    let written = rig.write(Script::new(pattern(MIB))).await.unwrap();
    assert_eq!(chunks(&written)[0].missing.len(), 1);
}

#[tokio::test]
async fn after_a_new_epoch_no_shard_is_missing() {
    let rig = Rig::new(2, 2, 4).await;
    rig.path.views.get().await.unwrap();
    rig.disks.fault(0, DiskFault::Stale(1));
    let written = rig.write(Script::new(pattern(MIB))).await.unwrap();
    assert!(chunks(&written)[0].missing.is_empty());
}

const LATE: Duration = Duration::from_millis(1_500);

/// Writes a body of one chunk. Returns how long that took and how many shards are missing.
async fn cost(rig: &Rig, length: usize) -> (Duration, usize) {
    let begun = now(rig);
    let written = rig.write(Script::new(pattern(length))).await.unwrap();
    (now(rig) - begun, chunks(&written)[0].missing.len())
}

/// Creates six disks, one of which has been late just often enough to count as always late.
async fn with_one_always_late() -> (Rig, JoinHandle<()>) {
    let rig = Rig::new(4, 2, 6).await;
    let passing = rig.let_time_pass_by(Duration::from_millis(10));
    rig.disks.fault(2, DiskFault::SealsLate(LATE));
    for _ in 0..tuning::LATE_WRITES {
        let (took, missing) = cost(&rig, 100_000).await;
        assert!(took >= LATE && missing == 0, "{took:?}, {missing} missing");
    }
    (rig, passing)
}

/// Otherwise every write of more than 4 KiB would take as long as the slowest disk.
#[tokio::test]
async fn a_disk_that_is_always_late_is_waited_for_no_more_until_it_is_quick_again() {
    let (rig, passing) = with_one_always_late().await;
    for _ in 0..9 {
        let (took, missing) = cost(&rig, 100_000).await;
        let is_quick = took < Duration::from_millis(100);
        assert!(is_quick && missing == 1, "{took:?}, {missing} missing");
    }
    rig.disks.heal();
    rig.clock.advance(tuning::DISK_DOWN);
    for _ in 0..3 {
        assert_eq!(cost(&rig, 100_000).await.1, 0);
    }
    passing.abort();
}

#[tokio::test]
async fn a_disk_that_is_always_late_is_good_enough_where_another_is_away() {
    let (rig, passing) = with_one_always_late().await;
    rig.disks.fault(3, DiskFault::Away);
    let (took, missing) = cost(&rig, 100_000).await;
    passing.abort();
    assert!(took >= LATE && missing == 1, "{took:?}, {missing} missing");
}

#[tokio::test]
async fn a_disk_that_its_node_reports_as_slow_is_tried_again_only_if_it_is_needed() {
    let (rig, passing) = with_one_always_late().await;
    let nodes = &rig.path.nodes;
    assert!(nodes.suspects_a_disk());
    nodes.set_unresponsive([cairn_fakes::FakeDisks::id(2)].into());
    for _ in 0..3 {
        rig.clock.advance(tuning::DISK_DOWN_MAX);
        let (took, missing) = cost(&rig, 100_000).await;
        assert!(took < LATE && missing == 1, "{took:?}, {missing} missing");
    }
    rig.disks.fault(3, DiskFault::Away);
    let (took, missing) = cost(&rig, 100_000).await;
    assert!(took >= LATE && missing == 1, "{took:?}, {missing} missing");
    rig.disks.heal();
    nodes.set_unresponsive([].into());
    let slow = cairn_fakes::FakeDisks::id(2);
    assert!(nodes.writable(false).contains(&slow));
    passing.abort();
}

#[tokio::test]
async fn if_all_disks_are_slow_no_shard_is_missing() {
    let rig = Rig::new(4, 2, 6).await;
    let passing = rig.let_time_pass_by(Duration::from_millis(10));
    (0..6).for_each(|disk| rig.disks.fault(disk, DiskFault::SealsLate(LATE)));
    for _ in 0..9 {
        assert_eq!(cost(&rig, 100_000).await.1, 0);
    }
    passing.abort();
}

#[tokio::test]
async fn a_long_body_does_not_wait_at_every_step_for_a_disk_that_is_always_late() {
    let rig = Rig::new(4, 2, 6).await;
    let passing = rig.let_time_pass_by(Duration::from_millis(10));
    rig.disks.fault(2, DiskFault::TakesLate(LATE));
    let (took, missing) = cost(&rig, 12 * MIB).await;
    passing.abort();
    let longest = LATE * (tuning::LATE_WRITES + 1);
    assert!(
        took < longest && missing == 1,
        "{took:?}, {missing} missing"
    );
}

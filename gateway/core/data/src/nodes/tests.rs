use cairn_fakes::{FakeDisks, HandClock};
use cairn_model::limits;

use super::*;

struct Scene {
    disks: FakeDisks,
    clock: Arc<HandClock>,
    nodes: Nodes,
}

const SECOND: Duration = Duration::from_secs(1);

impl Scene {
    fn new() -> Self {
        let clock = Arc::new(HandClock::new());
        let disks = FakeDisks::new(&clock);
        Self {
            nodes: Nodes::new(disks.routes(2), clock.clone()),
            disks,
            clock,
        }
    }

    /// Returns whether the first disk is used for reads, and whether it is used for writes.
    fn usable(&self) -> (bool, bool) {
        let disk = FakeDisks::id(0);
        (
            self.nodes.is_up(disk),
            self.nodes.writable(false).contains(&disk),
        )
    }

    /// Records a failed call to the first disk that began just now.
    fn fail(&self, failure: Failure) {
        self.nodes
            .failed(FakeDisks::id(0), failure, self.clock.monotonic());
    }

    /// Records a write for which the first disk was one second late. Returns whether the disk is always late.
    fn wait(&self) -> bool {
        let begun = self.clock.monotonic();
        self.clock.advance(SECOND);
        self.nodes.was_late(FakeDisks::id(0), begun)
    }

    /// Makes the node of the first disk reachable again.
    fn come_back(&self) {
        self.disks.came_back(0, self.clock.monotonic());
    }

    /// Returns the seconds until the first disk is used for reads again.
    fn pause(&self) -> u64 {
        let begun = self.clock.monotonic();
        while !self.usable().0 {
            self.clock.advance(SECOND);
        }
        (self.clock.monotonic() - begun).as_secs()
    }
}

#[test]
fn a_full_disk_is_read_and_a_failing_one_is_avoided_ever_longer() {
    for failure in [Failure::Unreachable, Failure::Broken] {
        let scene = Scene::new();
        assert_eq!(scene.usable(), (true, true));
        scene.fail(Failure::Full);
        assert_eq!(scene.usable(), (true, false));
        scene.nodes.served_read(FakeDisks::id(0));
        assert_eq!(
            scene.usable(),
            (true, false),
            "a read does not clear a full disk"
        );
        scene.nodes.reserved_room(FakeDisks::id(0));
        assert_eq!(scene.usable(), (true, true));
        scene.fail(Failure::Full);
        scene.fail(failure);
        assert_eq!(
            scene.usable(),
            (false, false),
            "a worse failure takes effect at once"
        );
        let mut pauses = Vec::new();
        for _ in 0..8 {
            pauses.push(scene.pause());
            scene.fail(failure);
        }
        assert!(
            pauses.is_sorted() && pauses[0] < 5 && pauses[7] == 60,
            "{pauses:?}"
        );
        scene.nodes.served_read(FakeDisks::id(0));
        assert_eq!(
            scene.usable(),
            (true, false),
            "a read does not clear a failed write"
        );
        scene.fail(failure);
        scene.nodes.reserved_room(FakeDisks::id(0));
        assert_eq!(
            scene.usable(),
            (false, false),
            "a disk that hangs can still reserve room"
        );
        scene.nodes.sealed_in_time(FakeDisks::id(0));
        assert_eq!(scene.usable(), (true, true));
        assert!(!scene.nodes.is_up(FakeDisks::id(7)), "an unknown disk");
    }
}

/// Successful reads in between and the failures of other writes in progress do not lengthen the pause.
#[test]
fn one_short_failure_of_a_disk_causes_one_pause() {
    let scene = Scene::new();
    for _ in 0..6 {
        scene.fail(Failure::Unreachable);
        scene.nodes.served_read(FakeDisks::id(0));
        assert_eq!(scene.usable(), (true, false));
    }
    scene.clock.advance(tuning::DISK_DOWN);
    assert_eq!(scene.usable(), (true, true));
}

#[test]
fn a_disk_that_is_late_every_time_is_written_to_only_where_it_is_needed() {
    let scene = Scene::new();
    let disk = FakeDisks::id(0);
    for _ in 0..9 {
        assert!(
            !scene.wait() && !scene.wait(),
            "it is late only now and then"
        );
        scene.nodes.sealed_in_time(disk);
    }
    assert!(!scene.wait() && !scene.wait());
    assert_eq!(scene.usable(), (true, true));
    assert!(scene.wait());
    assert_eq!(scene.usable(), (true, false));
    assert!(scene.nodes.writable(true).contains(&disk));
    let mut pauses = Vec::new();
    for _ in 0..8 {
        let begun = scene.clock.monotonic();
        while !scene.usable().1 {
            scene.clock.advance(SECOND);
        }
        pauses.push((scene.clock.monotonic() - begun).as_secs());
        assert!(scene.wait(), "one late write is enough now");
    }
    assert!(pauses.is_sorted() && pauses[0] == 2 && pauses[7] == 60);
    scene.nodes.sealed_in_time(disk);
    assert_eq!(scene.usable(), (true, true));
    assert!(!scene.wait(), "the count begins again");
}

#[test]
fn many_writes_that_wait_for_one_flush_are_late_once() {
    let scene = Scene::new();
    let begun = scene.clock.monotonic();
    scene.clock.advance(SECOND);
    for _ in 0..64 {
        assert!(!scene.nodes.was_late(FakeDisks::id(0), begun));
    }
    assert_eq!(scene.usable(), (true, true));
}

#[test]
fn the_memory_of_a_node_that_was_away_ends_when_it_is_back() {
    let scene = Scene::new();
    scene.fail(Failure::Unreachable);
    assert_eq!(scene.usable(), (false, false));
    scene.clock.advance(SECOND / 2);
    scene.come_back();
    assert_eq!(scene.usable(), (true, true));
    // A failure after the node came back counts.
    scene.clock.advance(SECOND / 2);
    scene.fail(Failure::Unreachable);
    assert_eq!(scene.usable(), (false, false));
    assert_eq!(scene.pause(), 2, "the pauses begin again");
    scene.fail(Failure::Unreachable);
    assert_eq!(scene.pause(), 4);
}

#[test]
fn a_call_from_before_its_node_was_back_is_no_failure() {
    let scene = Scene::new();
    let begun = scene.clock.monotonic();
    scene.clock.advance(SECOND);
    scene.come_back();
    scene.clock.advance(SECOND);
    scene
        .nodes
        .failed(FakeDisks::id(0), Failure::Unreachable, begun);
    assert_eq!(scene.usable(), (true, true));
}

#[test]
fn a_broken_disk_stays_avoided_when_its_node_is_back() {
    for failure in [Failure::Full, Failure::Broken] {
        let scene = Scene::new();
        scene.fail(failure);
        let before = scene.usable();
        assert!(!before.1);
        scene.clock.advance(SECOND);
        scene.come_back();
        assert_eq!(scene.usable(), before);
        // The failure remains if the node becomes unreachable for a while and comes back.
        scene.fail(Failure::Unreachable);
        scene.clock.advance(SECOND / 2);
        scene.come_back();
        let works = failure == Failure::Full;
        assert_eq!(scene.usable(), (works, works), "{failure:?}");
    }
}

#[test]
fn a_disk_with_a_fault_counts_like_a_dead_one_and_one_that_is_full_of_shards_does_not() {
    for (failure, is_silent) in [
        (Failure::Late, false),
        (Failure::Full, false),
        (Failure::Filled, true),
        (Failure::Broken, true),
    ] {
        let (scene, disk) = (Scene::new(), FakeDisks::id(0));
        scene.nodes.failed(disk, failure, Duration::ZERO);
        assert_eq!(scene.nodes.is_silent(disk), is_silent, "{failure:?}");
        assert_eq!(scene.nodes.was_full(disk), failure.is_full());
        scene.nodes.sealed_in_time(disk);
        assert!(!scene.nodes.is_silent(disk));
    }
}

#[test]
fn a_slow_machine_counts_as_offline_unless_the_own_port_fails() {
    let (scene, disk) = (Scene::new(), FakeDisks::id(0));
    for _ in 0..12 {
        scene.clock.advance(SECOND);
        let waits = (0..).zip([5, 0, 0]).map(|(node, seconds)| ShardWait {
            node: cairn_model::NodeId(node),
            waited: Duration::from_secs(seconds),
        });
        let now = scene.clock.monotonic();
        lock(&scene.nodes.slow_machines).note(waits, limits::MIB, now, |_| [disk].into());
    }
    for (port, is_offline) in [
        (OwnPort::Cleared, true),
        (OwnPort::Congested, true),
        (OwnPort::Failing, false),
    ] {
        scene.disks.set_own_port(port);
        assert_eq!(scene.nodes.counts_as_offline(disk), is_offline, "{port:?}");
    }
}

#[test]
fn a_timeout_does_not_count_against_a_disk_that_has_sealed_other_shards_meanwhile() {
    for (sealed_after, is_offline) in [(Duration::ZERO, true), (SECOND, false)] {
        let (scene, disk) = (Scene::new(), FakeDisks::id(0));
        let begun = scene.clock.monotonic();
        scene.clock.advance(sealed_after);
        scene.nodes.note_completed(disk, Completed::Seal);
        scene.clock.advance(tuning::SHARD_WRITE_PATIENCE);
        scene.nodes.failed(disk, Failure::Unreachable, begun);
        assert_eq!(scene.nodes.counts_as_offline(disk), is_offline);
    }
}

#[test]
fn errors_say_whether_the_node_or_the_disk_is_at_fault() {
    let why = || "why".to_owned();
    assert_eq!(Failure::of(&ShardError::Full), Failure::Full);
    assert_eq!(
        Failure::of(&ShardError::Unavailable(why())),
        Failure::Unreachable
    );
    for error in [
        ShardError::Failed(why()),
        ShardError::Corrupt(why()),
        ShardError::Missing,
        ShardError::Refused("why"),
    ] {
        assert_eq!(Failure::of(&error), Failure::Broken, "{error}");
    }
}

/// Records reads of 64 KiB that take this long each.
fn read(scene: &Scene, disk: DiskId, count: u32, took: Duration) {
    for _ in 0..count {
        let reading = scene.nodes.reading(disk, 64 << 10);
        scene.clock.advance(took);
        reading.answered();
    }
}

#[test]
fn each_disk_is_waited_for_as_long_as_it_takes() {
    let scene = Scene::new();
    let (one, other) = (FakeDisks::id(0), FakeDisks::id(1));
    let cell = |disk| scene.nodes.hedge_after(disk, 64 << 10);
    assert_eq!(cell(one), tuning::HEDGE_START);
    read(&scene, one, 100, Duration::from_millis(40));
    assert!(cell(one) >= Duration::from_millis(40) && cell(one) <= Duration::from_millis(50));
    assert_eq!(cell(other), tuning::HEDGE_START);
    assert_eq!(
        scene.nodes.hedge_after(one, 1 << 20),
        tuning::HEDGE_START,
        "longer reads are measured separately"
    );
    // Reads that were given up late count as slow. Those that were given up early are ignored.
    for _ in 0..100 {
        let reading = scene.nodes.reading(one, 64 << 10);
        scene.clock.advance(Duration::from_millis(10));
        drop(reading);
    }
    assert!(cell(one) <= Duration::from_millis(50));
    for _ in 0..100 {
        let reading = scene.nodes.reading(one, 64 << 10);
        scene.clock.advance(Duration::from_millis(120));
        reading.failed(Failure::Unreachable);
    }
    assert!(cell(one) >= Duration::from_millis(120));
    assert_eq!(scene.usable(), (false, false));
    scene.nodes.served_read(one);
    assert_eq!(scene.usable(), (true, true), "no write has failed");
}

#[test]
fn disks_that_left_are_forgotten_once_there_are_too_many() {
    let scene = Scene::new();
    let here = [FakeDisks::id(0), FakeDisks::id(1)];
    for disk in here {
        read(&scene, disk, 100, Duration::from_millis(40));
    }
    let held = || scene.nodes.reads().len();
    for number in 0..2 * limits::DISKS_MAX as u64 {
        let mut id = [0xee; 16];
        id[..8].copy_from_slice(&number.to_be_bytes());
        read(&scene, DiskId(id), 1, SECOND);
        assert!(held() <= limits::DISKS_MAX);
    }
    for disk in here {
        assert!(scene.nodes.hedge_after(disk, 64 << 10) < Duration::from_millis(60));
    }
}

/// Returns how long a call that never completes waits, while other calls write to disks. Each of the others has the
/// disk, the pause before it, and whether the disk itself accepts the cells.
async fn waits_beside(others: &[(DiskId, Duration, bool)]) -> Duration {
    let Scene { clock, nodes, .. } = Scene::new();
    let begun = clock.monotonic();
    let waiting = async {
        let outcome = nodes
            .await_write(FakeDisks::id(0), std::future::pending())
            .await;
        assert!(matches!(outcome, Err(ShardError::Unavailable(_))));
        clock.monotonic() - begun
    };
    let others = async {
        for (disk, pause, is_taken) in others {
            tokio::time::sleep(Duration::from_millis(1)).await;
            clock.advance(*pause);
            let call = async {
                if *is_taken {
                    tokio::task::yield_now().await;
                }
                Ok(())
            };
            nodes.await_write(*disk, call).await.unwrap();
        }
    };
    let (waited, ()) = tokio::join!(waiting, others);
    waited
}

#[tokio::test(start_paused = true)]
async fn a_disk_that_accepts_cells_of_other_uploads_is_waited_for() {
    let (disk, another) = (FakeDisks::id(0), FakeDisks::id(1));
    let patience = tuning::SHARD_WRITE_PATIENCE;
    let accepted = [(disk, patience - SECOND, true); 3];
    let elsewhere = [(another, patience / 2, true); 4];
    let waited = waits_beside(&[&accepted[..], &elsewhere].concat()).await;
    assert_eq!(waited, (patience - SECOND) * 3 + patience);
    // Cells that were only buffered have not been accepted by the disk.
    let waited = waits_beside(&[(disk, patience / 2, false); 4]).await;
    assert_eq!(waited, patience);
    let waited = waits_beside(&[(disk, patience / 2, true); 20]).await;
    assert_eq!(waited, tuning::SHARD_WRITE_PATIENCE_MAX);
}

#[test]
fn a_lack_of_descriptors_is_told_from_a_failure_of_the_disk() {
    let scene = Scene::new();
    let fail = |number| {
        let why = format!("a.seg: {}", std::io::Error::from_raw_os_error(number));
        let (error, now) = (ShardError::Unavailable(why), scene.clock.monotonic());
        scene.nodes.failed_with(FakeDisks::id(0), &error, now);
        scene.nodes.lacks_descriptors()
    };
    assert_eq!([5, 24, 5, 23].map(fail), [false, true, false, true]);
    scene.clock.advance(tuning::DISK_DOWN_MAX);
    assert!(!scene.nodes.lacks_descriptors());
}

#[test]
fn reads_and_new_chunks_take_no_lock_while_no_disk_has_failed() {
    let (scene, disk) = (Scene::new(), FakeDisks::id(0));
    scene.fail(Failure::Broken);
    scene.nodes.sealed_in_time(disk);
    scene.nodes.down.while_locked(|| {
        assert_eq!(scene.usable(), (true, true));
        assert!(!scene.nodes.is_silent(disk) && !scene.nodes.has_full_disk());
        scene.nodes.served_read(disk);
        scene.nodes.reserved_room(disk);
        scene.nodes.sealed_in_time(disk);
    });
}

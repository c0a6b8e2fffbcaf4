//! Disks that are taken back while the mirror is in use, and mirrors that are closed.

use std::sync::atomic::{AtomicBool, Ordering};

use super::*;

fn refill(
    copies: &Copies,
    all: &[SimDisk],
    place: usize,
    wanted: usize,
) -> Result<(), MirrorError> {
    copies.refill(place, Arc::new(all[place].clone()), wanted, &|| Ok(()))
}

/// A mirror of all disks with a log and a snapshot, whose second disk has missed a write.
fn with_lost_copy(all: &[SimDisk], copies: usize) -> Mirror {
    let mirror = open_mirror(all, copies, 1).unwrap();
    let disk = mirror.disk.as_ref();
    disk.create_dir("log").unwrap();
    disk.create_dir("snapshots").unwrap();
    write(disk, "snapshots/snapshot-1", b"rows").unwrap();
    disk.sync_dir("snapshots").unwrap();
    write(disk, "log/1", b"old").unwrap();
    all[1].inject(Fault::new(FaultOn::Sync).named("log/1"));
    write(disk, "log/1", b"new").unwrap();
    assert!(matches!(mirror.copies().state(1), CopyState::Failed(_)));
    mirror
}

fn are_equal(one: &SimDisk, other: &SimDisk) -> bool {
    copying::are_equal(one, other, &folders()).unwrap()
}

#[test]
fn a_disk_that_works_again_gets_the_writes_to_open_files_too() {
    let all = disks(2);
    let mirror = with_lost_copy(&all, 2);
    let (disk, copies) = (mirror.disk.as_ref(), mirror.copies());
    let (renamed, removed) = (made(disk, "log/2"), made(disk, "log/4"));
    disk.rename("log/2", "log/3").unwrap();
    disk.remove("log/4").unwrap();
    all[1].inject(Fault::new(FaultOn::Write).named("log").lasting());
    refill(&copies, &all, 1, 2).unwrap_err();
    assert_eq!(copies.count(), 1);
    all[1].clear_faults();
    refill(&copies, &all, 1, 2).unwrap();
    for file in [&renamed, &removed] {
        file.write_at(b"later", 0).unwrap();
        file.sync().unwrap();
    }
    assert_eq!(copies.count(), 2);
    let (alone, _) = opened(&crashed(&all[1..], 3), 2);
    assert_eq!(read(alone.as_ref(), "log/1"), b"new");
    assert_eq!(read(alone.as_ref(), "log/3"), b"later");
    assert_eq!(read(alone.as_ref(), "snapshots/snapshot-1"), b"rows");
}

#[test]
fn a_retired_copy_never_passes_for_current_and_gets_no_further_writes() {
    let all = disks(2);
    let mirror = open_mirror(&all, 2, 1).unwrap();
    let (disk, copies) = (mirror.disk.as_ref(), mirror.copies());
    disk.create_dir("log").unwrap();
    write(disk, "log/1", b"old").unwrap();
    copies.retire(1);
    write(disk, "log/1", b"new").unwrap();
    let alone = open_mirror(&crashed(&all[1..], 3), 1, 2);
    assert!(matches!(alone, Err(MirrorError::Missing)), "{alone:?}");
    refill(&copies, &all, 1, 1).unwrap();
    assert_eq!(copies.state(1), CopyState::Spare);
    let before = all[1].operations();
    write(disk, "log/1", b"end").unwrap();
    assert_eq!(all[1].operations(), before);
}

/// Writes, creates, renames and removes files in a folder until it is stopped.
fn keep_changing(disk: &dyn Disk, folder: &str, seed: u64, is_stopped: &AtomicBool) {
    let mut random = SeededRng::new(seed);
    let [open, new, old] = ["open", "new", "old"].map(|name| format!("{folder}/{name}"));
    let file = made(disk, &open);
    while !is_stopped.load(Ordering::Relaxed) {
        let bytes = random.next_u64().to_le_bytes();
        file.write_at(&bytes, random.below(2_000)).unwrap();
        file.sync().unwrap();
        let short = made(disk, &new);
        disk.rename(&new, &old).unwrap();
        short.write_at(&bytes, 0).unwrap();
        short.sync().unwrap();
        if random.chance(1, 2) {
            disk.remove(&old).unwrap();
        }
        disk.sync_dir(folder).unwrap();
    }
    disk.sync_dir(folder).unwrap();
}

#[test]
fn no_change_during_a_refill_is_missed() {
    for seed in 0..10 {
        let all = disks(2);
        let mirror = with_lost_copy(&all, 2);
        let (disk, is_stopped) = (mirror.disk.as_ref(), &AtomicBool::new(false));
        let refilled = std::thread::scope(|scope| {
            for folder in ["log", "snapshots"] {
                scope.spawn(move || keep_changing(disk, folder, seed, is_stopped));
            }
            let refilled = refill(&mirror.copies(), &all, 1, 2);
            is_stopped.store(true, Ordering::Relaxed);
            refilled
        });
        refilled.unwrap();
        assert_eq!(mirror.copies().count(), 2, "{seed}");
        let left = crashed(&all, seed);
        assert!(are_equal(&left[0], &left[1]), "{seed}");
        let rows = |disk: &SimDisk| {
            let len = copying::open(disk, "snapshots/open").unwrap().len();
            disk.peek("snapshots/open", 0, len.unwrap()).unwrap()
        };
        assert_eq!(rows(&left[0]), rows(&left[1]), "{seed}");
    }
}

#[test]
fn a_crash_at_any_step_of_a_refill_leaves_no_partial_copy_that_counts() {
    for cut in 0..2 {
        for operation in 0.. {
            let all = disks(2);
            let mirror = with_lost_copy(&all, 2);
            all[cut].crash_at(all[cut].operations() + operation);
            let refilled = refill(&mirror.copies(), &all, 1, 2);
            let left = crashed(&all, operation);
            match open_with(&crashed(&left[1..], 1), 1, 2) {
                Ok((disk, _)) => assert_eq!(read(disk.as_ref(), "log/1"), b"new"),
                Err(MirrorError::Missing) => assert!(refilled.is_err()),
                Err(error) => panic!("{cut} {operation}: {error}"),
            }
            assert_eq!(read(opened(&left, 3).0.as_ref(), "log/1"), b"new");
            assert!(are_equal(&left[0], &left[1]), "{cut} {operation}");
            if refilled.is_ok() {
                assert!(operation > 0);
                break;
            }
        }
    }
}

#[test]
fn a_spare_disk_replaces_a_lost_copy_and_a_full_one_does_not() {
    let all = disks(3);
    let mirror = with_lost_copy(&all, 2);
    let copies = mirror.copies();
    let space = all[2].space().unwrap();
    all[2].set_capacity(space.total - space.free);
    refill(&copies, &all, 2, 2).unwrap_err();
    all[2].set_capacity(space.total);
    refill(&copies, &all, 2, 2).unwrap();
    refill(&copies, &all, 1, 2).unwrap();
    let states = [0, 1, 2].map(|place| copies.state(place));
    assert_eq!(
        states,
        [CopyState::Complete, CopyState::Spare, CopyState::Complete]
    );
    assert!(are_equal(&all[0], &all[2]));
    assert_eq!(all[1].list("snapshots").unwrap(), [""; 0]);
}

#[test]
fn a_disk_that_was_used_without_the_others_is_not_overwritten() {
    let all = disks(2);
    write(opened(&all, 1).0.as_ref(), "log/1", b"both").unwrap();
    write(opened(&all[1..], 2).0.as_ref(), "log/1", b"only").unwrap();
    let mirror = open_mirror(&all[..1], 2, 3).unwrap();
    let refused = refill(&mirror.copies(), &all, 1, 2);
    assert!(
        matches!(refused, Err(MirrorError::OtherHistory)),
        "{refused:?}"
    );
    assert_eq!(read(&all[1], "log/1"), b"only");
}

#[test]
fn a_closed_mirror_acknowledges_nothing_and_its_disks_open_again() {
    let all = disks(3);
    let mirror = with_lost_copy(&all, 3);
    let (copies, _lock) = (mirror.copies(), mirror.disk.lock("log/lock").unwrap());
    let file = made(mirror.disk.as_ref(), "log/2");
    assert!(!copies.release(0) && !copies.release(2), "they are in use");
    assert_eq!(copies.close(), [0, 2]);
    file.write_at(b"late", 0).unwrap_err();
    file.sync().unwrap_err();
    while !copies.release(2) {}
    let next = open_mirror(&all[2..], 1, 2).unwrap();
    assert_eq!(read(next.disk.as_ref(), "log/1"), b"new");
    write(next.disk.as_ref(), "log/1", b"end").unwrap();
    let first = || {
        next.copies()
            .refill(1, Arc::new(all[0].clone()), 2, &|| Ok(()))
    };
    assert!(matches!(first(), Err(MirrorError::Locked)));
    assert!(copies.release(0));
    first().unwrap();
    assert_eq!(read(&all[0], "log/1"), b"end");
}

#[test]
fn a_disk_that_is_opened_alone_outranks_the_current_copy_only_after_its_claim() {
    for (has_claimed, expected) in [(false, b"new"), (true, b"own")] {
        let all = disks(2);
        drop(with_lost_copy(&all, 2));
        let (disk, entropy) = (Arc::new(all[1].clone()), Arc::new(SimEntropy::new(5)));
        let alone = open_alone(&(disk as _), folders(), &(entropy as _)).unwrap();
        write(alone.disk.as_ref(), "log/1", b"own").unwrap();
        if has_claimed {
            alone.copies().claim(1 << 40).unwrap();
        }
        let (disk, _) = opened(&crashed(&all, 1), 2);
        assert_eq!(read(disk.as_ref(), "log/1"), expected);
    }
}

#[test]
fn a_sync_that_waits_for_a_slow_disk_ends_when_that_disk_is_left_out() {
    let all = disks(2);
    let mirror = open_mirror(&all, 2, 1).unwrap();
    let (disk, copies) = (mirror.disk.as_ref(), mirror.copies());
    disk.create_dir("log").unwrap();
    write(disk, "log/1", b"old").unwrap();
    let (resume, waits) = std::sync::mpsc::channel::<()>();
    let slow = mirror.replicas.at(1).unwrap();
    let (begun, has_begun) = std::sync::mpsc::channel();
    let job = move |_: &mut writer_thread::Files| {
        begun.send(()).unwrap();
        waits.recv().map_err(io::Error::other)
    };
    slow.writer(replica::Lane::Log).send(0, Box::new(job));
    has_begun.recv().unwrap();
    assert!(copies.log_operation(0).is_none() && copies.log_operation(1).is_some());
    std::thread::scope(|scope| {
        scope.spawn(|| write(disk, "log/1", b"new").unwrap());
        copies.leave_out(1, "slow");
    });
    assert_eq!(copies.state(1), CopyState::Failed("slow".to_owned()));
    let both: Vec<Arc<dyn Disk>> = crashed(&all, 1)
        .into_iter()
        .map(|disk| Arc::new(disk) as _)
        .collect();
    assert_eq!(complete_copies(&both, &folders()).unwrap(), [0]);
    resume.send(()).unwrap();
    while !copies.release(1) {}
    refill(&copies, &all, 1, 2).unwrap();
    assert_eq!(read(&all[1], "log/1"), b"new");
}

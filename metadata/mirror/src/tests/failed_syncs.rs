//! After a failed sync, the page cache shows bytes that the disk may lack. No way back into the mirror may count on them.

use super::*;

/// Both disks have synced `old`. Then the sync of `new` has failed on disk `failing`.
fn after_failed_sync(all: &[SimDisk], failing: usize) -> Mirror {
    let mirror = open_mirror(all, 2, 1).unwrap();
    mirror.disk.create_dir("log").unwrap();
    mirror.disk.create_dir("snapshots").unwrap();
    write(mirror.disk.as_ref(), "log/1", b"old").unwrap();
    all[failing].inject(Fault::new(FaultOn::Sync).named("log/1"));
    let written = write(mirror.disk.as_ref(), "log/1", b"new");
    assert_eq!(written.is_ok(), failing > 0);
    mirror
}

/// Each disk alone must have what the mirror has shown, whatever a power failure takes.
fn check_each_copy(mirror: &Mirror, all: &[SimDisk], name: &str) {
    assert_eq!(mirror.copies().count(), all.len());
    let shown = read(mirror.disk.as_ref(), name);
    for (place, disk) in all.iter().enumerate() {
        for seed in 0..20 {
            let left = read(&disk.after_crash(seed), name);
            assert_eq!(left, shown, "disk {place}, seed {seed}");
        }
    }
}

fn killed(disks: &[SimDisk]) -> Vec<SimDisk> {
    disks.iter().map(SimDisk::after_kill).collect()
}

#[test]
fn a_restart_writes_the_log_of_a_failed_disk_again() {
    for failing in 0..2 {
        let all = disks(2);
        let _killed = after_failed_sync(&all, failing);
        let all = killed(&all);
        check_each_copy(&open_mirror(&all, 2, 2).unwrap(), &all, "log/1");
    }
}

#[test]
fn a_refill_writes_the_log_of_a_failed_disk_again() {
    let all = disks(2);
    let mirror = after_failed_sync(&all, 1);
    let (copies, disk) = (mirror.copies(), Arc::new(all[1].clone()));
    copies.refill(1, disk, 2, &|| Ok(())).unwrap();
    check_each_copy(&mirror, &all, "log/1");
}

/// The mirror was closed, or the process was killed, before a superblock recorded the failure.
#[test]
fn copies_that_are_equal_only_in_the_cache_are_made_equal() {
    for failing in 0..2 {
        let all = disks(2);
        write(opened(&all, 1).0.as_ref(), "log/1", &[1; 4_096]).unwrap();
        all[failing].inject(Fault::new(FaultOn::Sync).named("log/1"));
        let written = all
            .iter()
            .filter(|disk| write(*disk, "log/1", &[2; 4_096]).is_ok());
        assert_eq!(written.count(), 1);
        let all = killed(&all);
        check_each_copy(&open_mirror(&all, 2, 2).unwrap(), &all, "log/1");
    }
}

#[test]
fn a_snapshot_that_an_interrupted_start_could_not_sync_is_written_again() {
    let (all, name) = (disks(2), "snapshots/snapshot-1");
    let mirror = after_failed_sync(&all, 1);
    let rows = [7; 4_096];
    write(mirror.disk.as_ref(), name, &rows).unwrap();
    mirror.disk.sync_dir("snapshots").unwrap();
    let all = killed(&all);
    write(&all[1], name, &[0; 4_096]).unwrap();
    all[1].inject(Fault::new(FaultOn::Sync).named(name));
    write(&all[1], name, &rows).unwrap_err();
    check_each_copy(&open_mirror(&all, 2, 2).unwrap(), &all, name);
}

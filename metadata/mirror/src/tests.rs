use std::time::Duration;

use cairn_world::sim::{Fault, FaultOn, SeededRng, SimDisk, SimEntropy};
use cairn_world::{Access, DiskFile, OpenMode};

use super::*;

mod failed_syncs;
mod recovery;

fn folders() -> Folders {
    Folders {
        log: "log".to_owned(),
        snapshots: "snapshots".to_owned(),
    }
}

fn disks(count: u64) -> Vec<SimDisk> {
    (1..=count).map(SimDisk::new).collect()
}

fn open_mirror(disks: &[SimDisk], copies: usize, seed: u64) -> Result<Mirror, MirrorError> {
    let disks: Vec<Arc<dyn Disk>> = disks
        .iter()
        .map(|disk| Arc::new(disk.clone()) as _)
        .collect();
    let entropy: Arc<dyn Entropy> = Arc::new(SimEntropy::new(seed));
    let ends = |disk: Arc<dyn Disk>| {
        let log = disk.open("log/1", OpenMode::Existing, Access::Buffered);
        if log
            .as_ref()
            .is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
        {
            return Ok((0, 0));
        }
        let mut bytes = [0; 64];
        let read = log.and_then(|log| log.read_at(&mut bytes, 0));
        read.map_err(|error| error.to_string())?;
        if bytes.contains(&b'#') {
            Err("rotten".to_owned())
        } else {
            Ok((1, u64::from(bytes[0])))
        }
    };
    open(&disks, folders(), copies, &entropy, ends)
}

fn open_with(
    disks: &[SimDisk],
    copies: usize,
    seed: u64,
) -> Result<(Arc<dyn Disk>, usize), MirrorError> {
    let opened = open_mirror(disks, copies, seed)?;
    Ok((opened.disk, opened.source))
}

/// Opens the disks with a copy on each, and creates the folder of the log.
fn opened(disks: &[SimDisk], seed: u64) -> (Arc<dyn Disk>, usize) {
    let (disk, first) = open_with(disks, disks.len(), seed).unwrap();
    disk.create_dir("log").unwrap();
    (disk, first)
}

fn made(disk: &dyn Disk, name: &str) -> Arc<dyn DiskFile> {
    let file = disk.open(name, OpenMode::CreateNew, Access::Buffered);
    file.unwrap()
}

fn write(disk: &dyn Disk, name: &str, bytes: &[u8]) -> io::Result<()> {
    let file = disk.open(name, OpenMode::Existing, Access::Buffered);
    let file = file.unwrap_or_else(|_| made(disk, name));
    file.write_at(bytes, 0)?;
    file.sync()?;
    disk.sync_dir("log")
}

fn read(disk: &dyn Disk, name: &str) -> Vec<u8> {
    let file = disk.open(name, OpenMode::Existing, Access::Buffered);
    let mut bytes = vec![0; 64];
    let read = file.unwrap().read_at(&mut bytes, 0).unwrap();
    bytes.truncate(read);
    bytes
}

/// The disks after a power failure.
fn crashed(disks: &[SimDisk], seed: u64) -> Vec<SimDisk> {
    disks.iter().map(|disk| disk.after_crash(seed)).collect()
}

#[test]
fn synced_data_is_on_every_disk() {
    let all = disks(3);
    let (disk, first) = opened(&all, 1);
    assert_eq!(first, 0);
    write(disk.as_ref(), "log/1", b"entries").unwrap();
    made(disk.as_ref(), "log/2")
        .write_at(b"unsynced", 0)
        .unwrap();
    let all = crashed(&all, 7);
    for alone in 0..3 {
        let left = crashed(&all[alone..=alone], 8);
        let (disk, _) = opened(&left, 2);
        assert_eq!(read(disk.as_ref(), "log/1"), b"entries", "{alone}");
    }
}

#[test]
fn after_a_crash_all_disks_are_made_equal_to_the_first() {
    for seed in 0..50 {
        let all = disks(2);
        let (disk, _) = opened(&all, 1);
        write(disk.as_ref(), "log/1", b"one").unwrap();
        let file = made(disk.as_ref(), "log/2");
        file.write_at(b"perhaps", 0).unwrap();
        disk.rename("log/1", "log/3").unwrap();
        let all: Vec<SimDisk> = all
            .iter()
            .zip(seed..)
            .map(|(disk, seed)| disk.after_crash(seed))
            .collect();
        let (disk, _) = opened(&all, 2);
        let names = disk.list("log").unwrap();
        for name in names.iter().filter(|name| *name != "lock") {
            let name = format!("log/{name}");
            assert_eq!(read(&all[0], &name), read(&all[1], &name), "{seed} {name}");
        }
        assert_eq!(all[1].list("log").unwrap(), names, "{seed}");
    }
}

#[test]
fn a_disk_that_failed_is_incomplete_until_it_is_copied_again() {
    let all = disks(3);
    let (disk, _) = opened(&all, 1);
    write(disk.as_ref(), "log/1", b"old").unwrap();
    all[1].inject(Fault::new(FaultOn::Sync));
    write(disk.as_ref(), "log/1", b"new").unwrap();
    all[1].clear_faults();
    write(disk.as_ref(), "log/2", b"later").unwrap();
    let all = crashed(&all, 5);
    // `all[1]` has an old copy. `all[2]` has no log any more, but its superblock shows that there was a newer copy.
    all[2].remove("log/1").unwrap();
    all[2].remove("log/2").unwrap();
    let old = open_with(&all[1..], 2, 2);
    assert!(matches!(old, Err(MirrorError::Missing)), "{old:?}");
    let (disk, first) = opened(&all, 3);
    assert_eq!((first, read(disk.as_ref(), "log/1")), (0, b"new".to_vec()));
    assert_eq!(read(&all[1], "log/1"), b"new", "it was filled again");
}

#[test]
fn after_the_first_disk_failed_another_one_is_read() {
    let all = disks(2);
    let (disk, _) = opened(&all, 1);
    write(disk.as_ref(), "log/1", b"known").unwrap();
    all[0].inject(Fault::new(FaultOn::Sync));
    write(disk.as_ref(), "log/1", b"seen!").unwrap_err();
    let all = crashed(&all, 5);
    let (disk, first) = opened(&all, 2);
    assert_eq!(first, 1);
    let read_then = read(disk.as_ref(), "log/1");
    assert!([b"known", b"seen!"].contains(&read_then.as_slice().try_into().unwrap()));
    assert_eq!(
        read(&all[0], "log/1"),
        read_then,
        "it works, and was copied again"
    );
}

/// The copies are good and must not be overwritten with the damaged log.
#[test]
fn a_damaged_first_disk_is_copied_from_another_one() {
    let all = disks(3);
    let (disk, _) = opened(&all, 1);
    write(disk.as_ref(), "log/1", b"entries").unwrap();
    drop(disk);
    let rotten = crashed(&all, 1);
    rotten[0].poke("log/1", 2, b"#").unwrap();
    let (disk, first) = opened(&rotten, 2);
    assert_eq!(
        (first, read(disk.as_ref(), "log/1")),
        (1, b"entries".to_vec())
    );
    assert_eq!(read(&rotten[0], "log/1"), b"entries");
    drop(disk);
    let unreadable = crashed(&all, 1);
    unreadable[0].inject(Fault::new(FaultOn::Read).named("log/1").lasting());
    let (disk, first) = opened(&unreadable, 2);
    assert_eq!(
        (first, read(disk.as_ref(), "log/1")),
        (1, b"entries".to_vec())
    );
    drop(disk);
    // If all copies are damaged, nothing is changed.
    let rotten = crashed(&all, 1);
    for (disk, at) in rotten.iter().zip(0..) {
        disk.poke("log/1", at, b"#").unwrap();
    }
    let refused = open_with(&rotten, 3, 2);
    assert!(
        matches!(refused, Err(MirrorError::Damaged(_))),
        "{refused:?}"
    );
    assert_eq!(read(&rotten[2], "log/1"), b"en#ries");
}

#[test]
fn a_first_disk_that_failed_to_write_is_not_read_again() {
    let all = disks(2);
    let (disk, _) = opened(&all, 1);
    write(disk.as_ref(), "log/1", b"known").unwrap();
    all[0].inject(Fault::new(FaultOn::Write).named("log/1"));
    write(disk.as_ref(), "log/1", b"lost!").unwrap_err();
    drop(disk);
    assert_eq!(opened(&crashed(&all, 5), 2).1, 1);
}

/// If the write were not repeated, a copy that lacks an acknowledged sync would still count as complete.
#[test]
fn a_superblock_that_could_not_be_written_is_written_again() {
    let all = disks(2);
    let (disk, _) = opened(&all, 1);
    write(disk.as_ref(), "log/1", b"old").unwrap();
    all[1].inject(Fault::new(FaultOn::Sync).named("log/1"));
    all[0].inject(Fault::new(FaultOn::Sync).named("mirror").lasting());
    write(disk.as_ref(), "log/1", b"new").unwrap_err();
    write(disk.as_ref(), "log/1", b"new").unwrap_err();
    all[0].clear_faults();
    write(disk.as_ref(), "log/1", b"new").unwrap();
    drop(disk);
    let alone = open_with(&crashed(&all, 5)[..1], 1, 2).unwrap();
    assert_eq!(read(alone.0.as_ref(), "log/1"), b"new");
}

#[test]
fn foreign_files_are_neither_copied_nor_removed_nor_taken_for_a_log() {
    let all = disks(3);
    drop(opened(&all[..2], 1).0.create_dir("snapshots"));
    all[2].create_dir("log").unwrap();
    for (disk, name) in all.iter().zip(["log/._1", "log/Thumbs.db", "log/.nfs0001"]) {
        write(disk, name, b"foreign").unwrap();
        disk.inject(Fault::new(FaultOn::Open).named(name).refused().lasting());
    }
    let (disk, _) = opened(&all, 2);
    write(disk.as_ref(), "log/1", b"entries").unwrap();
    drop(disk);
    assert_eq!(open_mirror(&all, 3, 3).unwrap().copies().count(), 3);
    let names = all.iter().flat_map(|disk| disk.list("log").unwrap());
    let foreign: Vec<_> = names.filter(|name| name.contains('.')).collect();
    assert_eq!(foreign, ["._1", "Thumbs.db", ".nfs0001"]);
}

#[test]
fn one_bad_slot_of_a_superblock_does_not_bring_an_old_copy_back() {
    for (slot, is_unreadable) in [(0, false), (4_096, false), (0, true), (4_096, true)] {
        let all = disks(2);
        write(opened(&all, 1).0.as_ref(), "log/1", b"old").unwrap();
        write(opened(&all[1..], 2).0.as_ref(), "log/1", b"new").unwrap();
        if is_unreadable {
            let fault = Fault::new(FaultOn::Read).named("mirror");
            all[1].inject(fault.within(slot..slot + 512).lasting());
        } else {
            all[1].poke("mirror", slot, &[0; 512]).unwrap();
        }
        assert_eq!(read(opened(&all, 3).0.as_ref(), "log/1"), b"new");
    }
}

#[test]
fn copies_with_different_unreadable_spots_are_all_kept() {
    let all = disks(2);
    write(opened(&all, 1).0.as_ref(), "log/1", &[7; 3 * 4_096]).unwrap();
    for (disk, at) in all.iter().zip([4_096, 8_192]) {
        let fault = Fault::new(FaultOn::Read).named("log/1");
        disk.inject(fault.within(at..at + 512).lasting());
    }
    assert_eq!(open_mirror(&all, 2, 2).unwrap().copies().count(), 2);
    assert_eq!(all[1].peek("log/1", 4_096, 2).unwrap(), [7; 2]);
}

#[test]
fn a_second_process_cannot_use_the_disks() {
    let all = disks(3);
    let (_used, _) = opened(&all[..2], 1);
    let second = open_with(&all[1..], 2, 2);
    assert!(matches!(second, Err(MirrorError::Locked)), "{second:?}");
    // Another server uses a disk that is not part of a mirror.
    let alone = SimDisk::new(9);
    alone.create_dir("log").unwrap();
    let _log = alone.lock("log/lock").unwrap();
    let second = open_with(&[alone.clone(), SimDisk::new(8)], 2, 2);
    assert!(matches!(second, Err(MirrorError::Locked)), "{second:?}");
}

#[test]
fn a_full_disk_gets_no_copy_and_loses_the_one_it_has() {
    let all = disks(2);
    all[0].create_dir("log").unwrap();
    let long = made(&all[0], "log/1");
    long.allocate(0, 1 << 20).unwrap();
    long.sync().unwrap();
    all[0].sync_dir("log").unwrap();
    all[1].set_capacity(1 << 20);
    let (disk, _) = open_with(&all, 2, 1).unwrap();
    assert_eq!(all[1].list("log").unwrap_or_default(), [""; 0]);
    drop((disk, long));
    all[1].set_capacity(1 << 30);
    let mirror = open_mirror(&all, 2, 2).unwrap();
    let (disk, copies) = (Arc::clone(&mirror.disk), mirror.copies());
    assert!(copies.is_on(1));
    assert_eq!(
        all[1].list("log").unwrap(),
        ["1"],
        "the lock file is not copied"
    );
    all[1].set_capacity(1 << 20);
    write(disk.as_ref(), "log/2", b"goes on").unwrap();
    write(disk.as_ref(), "log/3", b"and on").unwrap();
    assert!(!all[1].list("log").unwrap().contains(&"3".to_owned()));
    assert!(copies.is_on(0) && !copies.is_on(1));
}

#[test]
fn a_disk_that_hangs_is_waited_for_once() {
    use super::writer_thread::WriterThread;
    let writer = WriterThread::start(Duration::from_millis(50)).unwrap();
    let (resume, waits) = std::sync::mpsc::channel::<()>();
    writer.send(0, Box::new(move |_| waits.recv().map_err(io::Error::other)));
    let hung = writer.wait().unwrap_err();
    assert!(hung.contains("no response"), "{hung}");
    assert!(writer.has_failed());
    writer.send(0, Box::new(|_| panic!("no further job may run")));
    writer.wait().unwrap_err();
    assert!(!writer.join(), "the job may still write");
    resume.send(()).unwrap();
    while !writer.join() {}
}

#[test]
fn an_interrupted_copy_does_not_count() {
    for (operation, cut) in (1..120).map(|number| (number / 2, usize::from(number % 2 == 1))) {
        let all = disks(2);
        // The first disk has metadata that was never mirrored.
        all[0].create_dir("log").unwrap();
        write(&all[0], "log/1", b"the only one").unwrap();
        all[cut].crash_at(all[cut].operations() + operation);
        drop(open_with(&all, 2, 1));
        let left = crashed(&all[1..], operation);
        match open_with(&left, 1, 2) {
            Ok((disk, _)) => {
                let files = disk.list("log").unwrap_or_default();
                if files.iter().any(|file| file != "lock") {
                    assert_eq!(read(disk.as_ref(), "log/1"), b"the only one");
                }
            }
            Err(MirrorError::Missing) => {}
            Err(error) => panic!("{operation}: {error}"),
        }
        let all = crashed(&all, operation);
        let (disk, first) = opened(&all, 3);
        assert_eq!(first, 0, "{operation}");
        assert_eq!(read(disk.as_ref(), "log/1"), b"the only one");
        assert_eq!(read(&all[1], "log/1"), b"the only one");
    }
}

#[test]
fn the_number_of_copies_is_limited_and_a_lost_one_is_replaced() {
    let all = disks(4);
    let (disk, _) = open_with(&all, 2, 1).unwrap();
    disk.create_dir("log").unwrap();
    write(disk.as_ref(), "log/1", b"entries").unwrap();
    drop(disk);
    let all = crashed(&all, 1);
    let holders = |all: &[SimDisk]| {
        let holds = |disk: &SimDisk| {
            disk.list("log")
                .is_ok_and(|files| files.iter().any(|file| file != "lock"))
        };
        all.iter().map(holds).collect::<Vec<_>>()
    };
    assert_eq!(holders(&all), [true, true, false, false]);
    // Without the first disk the next one is read, and a third one gets a copy.
    let left = &all[1..];
    let (disk, first) = open_with(left, 2, 2).unwrap();
    assert_eq!(first, 0);
    write(disk.as_ref(), "log/2", b"more").unwrap();
    assert_eq!(holders(left), [true, true, false]);
    drop(disk);
    // The first disk comes back with an old copy, which is removed.
    let mirror = open_mirror(&all, 2, 3).unwrap();
    let more = read(mirror.disk.as_ref(), "log/2");
    assert_eq!((mirror.source, more), (1, b"more".to_vec()));
    assert_eq!(holders(&all), [false, true, true, false]);
    let copies = mirror.copies();
    let places = [0, 1, 2, 3].map(|place| copies.is_on(place));
    assert_eq!(places, [false, true, true, false]);
}

#[test]
fn a_single_disk_has_no_superblock_and_a_claimed_disk_counts() {
    let all = disks(2);
    let (alone, _) = open_with(&all[..1], 3, 1).unwrap();
    alone.create_dir("log").unwrap();
    assert_eq!(alone.list("").unwrap(), [""; 0]);
    write(alone.as_ref(), "log/1", b"old").unwrap();
    // One of the disks is replaced with a backup, which has a superblock or not.
    for (knows, now) in [(true, 1 << 40), (false, 1 << 41)] {
        drop(opened(&all, 2));
        write(&all[1], "log/1", b"restored").unwrap();
        if !knows {
            all[1].remove("mirror").unwrap();
        }
        claim(&all[1], now, &SimEntropy::new(3)).unwrap();
        let (disk, first) = opened(&all, 4);
        assert_eq!(first, 1);
        assert_eq!(read(disk.as_ref(), "log/1"), b"restored");
        write(disk.as_ref(), "log/1", b"gone on").unwrap();
    }
}

/// Disks are removed, come back, fail and lose their power. As long as any disk is there that was there at the last
/// write, a start reads all acknowledged data or refuses.
#[test]
#[ignore = "full check: slow"]
fn nothing_old_is_read_while_anybody_knows_better() {
    let (mut read_back, mut refused) = (0, 0);
    let seeds = if std::env::var_os("CAIRN_LONG").is_some() {
        400
    } else {
        100
    };
    for seed in 0..seeds {
        let mut random = SeededRng::new(seed);
        let mut all = disks(4);
        let (mut known, mut acknowledged) = (vec![true; 4], 0_u8);
        for round in 0..8 {
            let here: Vec<usize> = (0..4).filter(|_| random.chance(2, 3)).collect();
            let present: Vec<SimDisk> = here.iter().map(|at| all[*at].clone()).collect();
            if present.is_empty() || (round > 0 && !here.iter().any(|at| known[*at])) {
                continue;
            }
            let opened = open_with(&present, 3, seed ^ round);
            if let Ok((disk, _)) = opened {
                disk.create_dir("log").unwrap();
                if acknowledged > 0 {
                    let now = read(disk.as_ref(), "log/1")[0];
                    assert!(
                        now >= acknowledged,
                        "seed {seed}, round {round}: {now} of {acknowledged}"
                    );
                    acknowledged = now;
                    read_back += 1;
                }
                known = (0..4).map(|at| here.contains(&at)).collect();
                for _ in 0..3 {
                    let faulty = here[random.below(here.len() as u64) as usize];
                    if random.chance(1, 3) {
                        let on = [FaultOn::Sync, FaultOn::Write, FaultOn::Read];
                        let on = on[random.below(3) as usize];
                        all[faulty].inject(Fault::new(on).named("log"));
                    }
                    if write(disk.as_ref(), "log/1", &[acknowledged + 1]).is_err() {
                        break;
                    }
                    acknowledged += 1;
                }
            } else {
                refused += 1;
            }
            all = all
                .iter()
                .map(|disk| disk.after_crash(random.next_u64()))
                .collect();
            all.iter().for_each(SimDisk::clear_faults);
        }
    }
    assert!(
        read_back > seeds * 5 / 4 && refused < read_back,
        "{read_back} {refused}"
    );
}

//! Disk errors. After the first one the journal acknowledges nothing any more.

use super::model::{Change, Content, Workload, entry, open, open_with, run, settings};
use cairn_journal::{JournalError, JournalSettings, Vote};
use cairn_world::sim::{Fault, FaultOn, SimDisk};
use cairn_world::{Access, Disk as _, OpenMode};

#[test]
fn after_a_failed_sync_nothing_is_acknowledged_any_more() {
    for nth in 1..12 {
        for on in [FaultOn::Sync, FaultOn::Write] {
            let disk = SimDisk::new(nth);
            let journal = open(&disk).unwrap();
            disk.inject(Fault::new(on).named("segment-").nth(nth));
            let mut workload = Workload::new(nth);
            let mut acknowledged = Content::default();
            let mut failed = None;
            for _ in 0..80 {
                let change = workload.next();
                match run(&journal, &change) {
                    Ok(()) => {
                        assert!(failed.is_none(), "acknowledged after a failure");
                        acknowledged.apply(&change);
                    }
                    Err(error) => {
                        assert!(matches!(error, JournalError::Failed(_)), "{error}");
                        failed.get_or_insert(change);
                    }
                }
            }
            assert!(failed.is_some(), "the fault never struck");
            assert!(journal.entries(0..10, 10).is_err());
            assert!(journal.close().is_err());
            assert!(journal.failure().is_some());
            // The sync is not tried again. The next start finds out what is durable.
            let boot = disk.after_crash(nth);
            let found = Content::of(&open(&boot).unwrap());
            let legal = super::model::outcomes(&acknowledged, failed.as_ref());
            assert!(
                legal.contains(&found),
                "{on:?} {nth}: {found:?}\n{acknowledged:?}"
            );
        }
    }
}

/// A journal that was killed after the sync of a group had failed. That group may be lost, and all later changes were
/// refused.
fn killed_after_a_failed_sync(seed: u64) -> SimDisk {
    let disk = SimDisk::new(seed);
    let journal = open(&disk).unwrap();
    let mut workload = Workload::new(seed);
    let nth = 1 + seed % 6;
    disk.inject(Fault::new(FaultOn::Sync).named("segment-").nth(nth));
    for _ in 0..20 {
        let _ = run(&journal, &workload.next());
    }
    drop(journal);
    disk.after_kill()
}

/// Opens the journal, appends to it, and cuts the power. Neither the recovered nor the new changes may be lost.
fn append_and_check_after_crash(disk: &SimDisk, seed: u64) {
    let journal = open(disk).unwrap();
    let mut acknowledged = Content::of(&journal);
    let mut workload = Workload::going_on(&acknowledged, seed);
    for _ in 0..3 {
        let change = workload.next();
        run(&journal, &change).unwrap();
        acknowledged.apply(&change);
    }
    let boot = disk.after_crash(seed);
    let journal = open(&boot).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
    assert_eq!(Content::of(&journal), acknowledged, "seed {seed}");
}

/// After a failed sync Linux marks the pages of the group as clean, so they are in the cache but never written. The
/// next start must write the group again before it appends to it.
#[test]
fn a_start_after_a_failed_sync_first_makes_its_log_durable() {
    for seed in 0..60 {
        append_and_check_after_crash(&killed_after_a_failed_sync(seed), seed);
    }
}

/// The same holds after several failed starts. A seal whose sync failed does not prove that the group before it is
/// durable.
#[test]
fn a_start_after_failed_starts_first_makes_its_log_durable() {
    for seed in 0..120 {
        let mut disk = killed_after_a_failed_sync(seed);
        for start in 0..1 + seed % 3 {
            let nth = 1 + (seed / 3 + start) % 3;
            disk.inject(Fault::new(FaultOn::Sync).named("segment-").nth(nth));
            // The start succeeds if it needs fewer syncs.
            drop(open(&disk));
            disk = disk.after_kill();
        }
        disk.clear_faults();
        append_and_check_after_crash(&disk, seed);
    }
}

/// The sync of the directory failed for a new segment, and the process was killed. The next start sees the segment, but
/// its name may not survive a power failure.
#[test]
fn a_segment_whose_name_may_be_lost_is_not_used() {
    let mut grown = 0;
    for seed in 0..120 {
        let disk = SimDisk::new(seed);
        let journal = open(&disk).unwrap();
        disk.inject(Fault::new(FaultOn::SyncDir).nth(1 + seed % 2));
        let mut workload = Workload::new(seed);
        for _ in 0..30 {
            let _ = run(&journal, &workload.next());
        }
        grown += u32::from(journal.failure().is_some());
        drop(journal);
        let disk = disk.after_kill();
        fill_segments_and_check_after_crash(&disk, &settings(), seed);
    }
    assert!(grown > 60, "only {grown} journals grew");
}

/// The same holds if the process was killed before it synced the directory.
#[test]
fn a_segment_whose_name_was_never_synced_is_not_used() {
    let settings = JournalSettings {
        segment_len: 64 << 10,
        ..settings()
    };
    for seed in 0..80 {
        let disk = SimDisk::new(seed);
        let journal = open_with(&disk, settings.clone()).unwrap();
        let name = "journal/segment-000003";
        disk.inject(Fault::new(FaultOn::Write).named(name));
        for index in 0.. {
            if run(&journal, &Change::Append(vec![entry(1, index, 5_000)])).is_err() {
                break;
            }
        }
        drop(journal);
        let disk = disk.after_kill();
        let file = disk.open(name, OpenMode::CreateNew, Access::Direct);
        let file = file.unwrap();
        file.allocate(0, settings.segment_len).unwrap();
        file.sync().unwrap();
        drop(file);
        fill_segments_and_check_after_crash(&disk.after_kill(), &settings, seed);
    }
}

/// Opens the journal, fills several segments, and cuts the power. No change may be lost.
fn fill_segments_and_check_after_crash(disk: &SimDisk, settings: &JournalSettings, seed: u64) {
    let open = |disk: &SimDisk| {
        let opened = open_with(disk, settings.clone());
        opened.unwrap_or_else(|error| panic!("seed {seed}: {error}"))
    };
    let journal = open(disk);
    let mut acknowledged = Content::of(&journal);
    let last = acknowledged.entries.keys().next_back().copied();
    let last = last.max(acknowledged.purged.map(|purged| purged.index));
    let first = last.map_or(0, |last| last + 1);
    let groups_of_a_segment = settings.segment_len / 8_192;
    for index in first..first + 2 + seed % (4 * groups_of_a_segment) {
        let change = Change::Append(vec![entry(100, index, 5_000)]);
        run(&journal, &change).unwrap();
        acknowledged.apply(&change);
    }
    let journal = open(&disk.after_crash(seed));
    assert_eq!(Content::of(&journal), acknowledged, "seed {seed}");
}

#[test]
fn a_disk_that_cannot_be_read_refuses_or_shows_everything() {
    let disk = SimDisk::new(3);
    let journal = open(&disk).unwrap();
    let mut content = Content::default();
    for index in 0..8 {
        let change = Change::Append(vec![entry(1, index, 3_000)]);
        run(&journal, &change).unwrap();
        content.apply(&change);
    }
    journal.close().unwrap();
    drop(journal);
    for block in 0..4u64 {
        let copy = disk.after_kill();
        let range = block * 4_096..(block + 1) * 4_096;
        copy.inject(
            Fault::new(FaultOn::Read)
                .named("segment-000001")
                .within(range)
                .lasting(),
        );
        match open(&copy) {
            Ok(journal) => assert_eq!(journal.state().entries, content.entries.len()),
            Err(JournalError::Damaged { .. }) => {}
            Err(other) => panic!("{other}"),
        }
    }
}

#[test]
fn an_entry_that_is_damaged_on_disk_is_not_returned() {
    let disk = SimDisk::new(4);
    let journal = open_with(
        &disk,
        JournalSettings {
            cache_len: 0,
            ..settings()
        },
    )
    .unwrap();
    run(&journal, &Change::Append(vec![entry(1, 0, 3_000)])).unwrap();
    assert_eq!(
        journal.entries(0..1, usize::MAX).unwrap(),
        vec![entry(1, 0, 3_000)]
    );
    disk.flip("journal/segment-000001", 4_096 + 1_000, 3)
        .unwrap();
    let error = journal.entries(0..1, usize::MAX).unwrap_err();
    assert!(matches!(error, JournalError::Damaged { .. }), "{error}");
}

#[test]
fn on_a_full_disk_the_journal_fails_only_when_its_segments_are_full() {
    let disk = SimDisk::new(6);
    let journal = open(&disk).unwrap();
    disk.set_capacity(1);
    let mut index = 0;
    let mut append = |len| {
        let change = Change::Append(vec![entry(1, index, len)]);
        index += 1;
        run(&journal, &change)
    };
    // There are two segments with three groups each. The first group has the state.
    for _ in 0..5 {
        append(100).unwrap();
    }
    assert!(
        journal.usage().short_of_space,
        "a spare segment was wanted and refused"
    );
    // Purging the log makes room, also on a full disk.
    run(&journal, &Change::Purge(entry(1, 4, 0).position)).unwrap_err();
    let disk = disk.after_kill();
    let journal = open(&disk).unwrap();
    assert!(journal.state().entries == 5);
}

#[test]
fn a_journal_with_a_thread_waits_until_a_full_disk_has_room() {
    let disk = SimDisk::new(6);
    let with_thread = JournalSettings {
        driver: cairn_journal::Driver::Thread,
        ..settings()
    };
    let journal = open_with(&disk, with_thread).unwrap();
    disk.set_capacity(1);
    let (sender, results) = std::sync::mpsc::channel();
    let entries = (0..40).map(|index| entry(1, index, 3_000)).collect();
    let done = Box::new(move |result| sender.send(result).unwrap());
    journal.append(entries, done).unwrap();
    let early = results.recv_timeout(3 * cairn_world::SHORTAGE_PAUSE);
    assert!(early.is_err(), "{early:?}");
    disk.set_capacity(1 << 30);
    results.recv().unwrap().unwrap();
    assert_eq!(open(&disk.after_crash(1)).unwrap().state().entries, 40);
}

#[test]
fn a_purged_journal_works_on_a_full_disk() {
    let disk = SimDisk::new(7);
    let journal = open(&disk).unwrap();
    disk.set_capacity(1);
    for index in 0..100 {
        run(&journal, &Change::Append(vec![entry(1, index, 100)])).unwrap();
        run(&journal, &Change::Purge(entry(1, index, 0).position)).unwrap();
    }
    assert_eq!(journal.usage().segments, 2);
}

#[test]
fn the_journal_grows_while_no_segment_is_free_and_shrinks_again() {
    let disk = SimDisk::new(8);
    let journal = open(&disk).unwrap();
    for index in 0..40 {
        run(&journal, &Change::Append(vec![entry(1, index, 3_000)])).unwrap();
    }
    let grown = journal.usage();
    assert!(grown.segments > 10 && grown.live > 10, "{grown:?}");
    run(&journal, &Change::Purge(entry(1, 38, 0).position)).unwrap();
    for index in 40..44 {
        run(&journal, &Change::Append(vec![entry(1, index, 10)])).unwrap();
        run(&journal, &Change::Purge(entry(1, index - 1, 0).position)).unwrap();
    }
    assert!(journal.usage().segments <= 3, "{:?}", journal.usage());
    journal.close().unwrap();
    drop(journal);
    let journal = open(&disk).unwrap();
    assert_eq!(journal.state().entries, 1);
}

fn with_short_start() -> JournalSettings {
    JournalSettings {
        first_segment_len: 16 << 10,
        segment_len: 128 << 10,
        segments: 4,
        cache_len: 0,
        ..settings()
    }
}

#[test]
fn a_young_journal_has_room_to_delete_on_a_full_disk_what_it_has_stored() {
    for stored in 0..60 {
        let disk = SimDisk::new(8);
        let journal = open_with(&disk, with_short_start()).unwrap();
        assert_eq!(journal.usage().len, 64 << 10);
        for index in 0..2 * stored {
            if index == stored {
                disk.set_capacity(1);
            }
            run(&journal, &Change::Append(vec![entry(1, index, 100)])).unwrap();
        }
    }
}

#[test]
fn the_reserve_follows_a_snapshot_and_ends_with_the_usual_files() {
    let journal = open_with(&SimDisk::new(8), with_short_start()).unwrap();
    journal.reserve_for(1 << 20);
    for index in 0..300 {
        let appended = entry(1, index, 100);
        run(&journal, &Change::Append(vec![appended.clone()])).unwrap();
        assert_eq!(Content::of(&journal).last(), Some(appended.position));
        run(&journal, &Change::Purge(appended.position)).unwrap();
    }
    let usage = journal.usage();
    assert_eq!((usage.segments, usage.len), (4, 512 << 10));
}

#[test]
fn a_young_journal_survives_a_crash_at_any_operation_of_its_growth() {
    let append_all = |disk: &SimDisk| {
        let journal = open_with(disk, with_short_start()).ok();
        let append = |index: &u64| {
            let change = Change::Append(vec![entry(1, *index, 100)]);
            journal
                .as_ref()
                .is_some_and(|one| run(one, &change).is_ok())
        };
        (0..25).take_while(append).count()
    };
    let whole = SimDisk::new(9);
    append_all(&whole);
    for operation in 1..=whole.operations() {
        let disk = SimDisk::new(9);
        disk.crash_at(operation);
        let acknowledged = append_all(&disk);
        let journal = open_with(&disk.after_crash(operation), with_short_start()).unwrap();
        let found = journal.state().entries;
        assert!(found >= acknowledged, "operation {operation}");
        run(&journal, &Change::Append(vec![entry(1, found as u64, 100)])).unwrap();
    }
}

#[test]
fn purged_files_are_kept_for_the_next_entries_up_to_a_limit() {
    let keeping = JournalSettings {
        segments_kept: 8,
        ..settings()
    };
    let journal = open_with(&SimDisk::new(8), keeping).unwrap();
    for index in 0..50 {
        run(&journal, &Change::Append(vec![entry(1, index, 3_000)])).unwrap();
        if index >= 40 {
            run(&journal, &Change::Purge(entry(1, index - 1, 0).position)).unwrap();
        }
    }
    assert_eq!(journal.usage().segments, 8);
}

#[test]
fn surplus_files_go_after_the_next_change_however_full_the_current_segment_is() {
    for entries in 40..46 {
        let journal = open(&SimDisk::new(8)).unwrap();
        journal.keep_files(100);
        for index in 0..entries {
            run(&journal, &Change::Append(vec![entry(1, index, 3_000)])).unwrap();
        }
        let purge = |index| run(&journal, &Change::Purge(entry(1, index, 0).position)).unwrap();
        purge(entries - 3);
        assert!(journal.usage().segments > 10, "{:?}", journal.usage());
        journal.keep_files(5);
        purge(entries - 2);
        assert_eq!(journal.usage().segments, 5, "{entries} entries");
    }
}

/// Zeroing the whole segment at once would delay the next group.
#[test]
fn the_next_segment_is_prepared_in_parts_between_groups() {
    let disk = SimDisk::new(9);
    let long = JournalSettings {
        segment_len: 1 << 20,
        ..settings()
    };
    let journal = open_with(&disk, long.clone()).unwrap();
    let files = || {
        let names = disk.list(&long.dir).unwrap();
        names.iter().filter(|name| name.contains("segment")).count()
    };
    let (mut before, mut begun) = (journal.usage(), 0);
    for index in 0..600 {
        run(&journal, &Change::Append(vec![entry(1, index, 6_000)])).unwrap();
        let now = journal.usage();
        let waited = now.live > before.live && now.segments > before.segments;
        assert!(!waited, "entry {index} waited for a whole segment");
        begun += u32::from(files() > now.segments);
        before = now;
    }
    assert!(before.live > 4, "{before:?}");
    assert!(begun > 40, "made in {begun} steps");
}

#[test]
fn refused_calls_change_nothing() {
    let disk = SimDisk::new(9);
    let journal = open(&disk).unwrap();
    let too_long = Change::Append(vec![entry(1, 0, 8_001)]);
    assert_eq!(
        run(&journal, &too_long).unwrap_err(),
        JournalError::TooLong { len: 8_001 }
    );
    run(&journal, &Change::Append(vec![entry(1, 0, 1)])).unwrap();
    let gap = Change::Append(vec![entry(1, 2, 1)]);
    assert_eq!(
        run(&journal, &gap).unwrap_err(),
        JournalError::Gap {
            expected: 1,
            found: 2
        }
    );
    let inner = Change::Append(vec![entry(1, 1, 1), entry(1, 3, 1)]);
    assert_eq!(
        run(&journal, &inner).unwrap_err(),
        JournalError::Gap {
            expected: 2,
            found: 3
        }
    );
    assert_eq!(journal.state().entries, 1);
    journal.close().unwrap();
    let vote = Change::Vote(Vote {
        term: 1,
        leader: 1,
        committed: false,
    });
    assert_eq!(run(&journal, &vote).unwrap_err(), JournalError::Closed);
    drop(journal);
    assert_eq!(open(&disk).unwrap().state().entries, 1);
}

#[test]
fn contradictory_settings_are_refused() {
    let base = settings();
    let bad = [
        JournalSettings {
            segment_len: 5_000,
            ..base.clone()
        },
        JournalSettings {
            segment_len: 8_192,
            ..base.clone()
        },
        JournalSettings {
            segments: 1,
            ..base.clone()
        },
        JournalSettings {
            entry_len_max: 16 << 10,
            ..base.clone()
        },
        JournalSettings {
            group_len: 0,
            ..base
        },
    ];
    for settings in bad {
        let error = open_with(&SimDisk::new(1), settings).unwrap_err();
        assert!(matches!(error, JournalError::Settings(_)), "{error}");
    }
}

#[test]
fn two_processes_cannot_open_one_journal() {
    let disk = SimDisk::new(10);
    let journal = open(&disk).unwrap();
    assert_eq!(open(&disk).unwrap_err(), JournalError::Locked);
    journal.close().unwrap();
    open(&disk).unwrap();
}

/// A group that cannot be read for the moment must not be cut off, because it may have been acknowledged.
#[test]
fn a_journal_whose_files_cannot_be_accessed_does_not_open_and_loses_nothing() {
    let mut refused = 0;
    for (seed, nth) in (0..12).flat_map(|seed| (1..9).map(move |nth| (seed, nth))) {
        let disk = SimDisk::new(seed);
        let journal = open(&disk).unwrap();
        let (mut workload, mut acknowledged) = (Workload::new(seed), Content::default());
        for _ in 0..20 {
            let change = workload.next();
            run(&journal, &change).unwrap();
            acknowledged.apply(&change);
        }
        drop(journal);
        let disk = disk.after_kill();
        disk.inject(
            Fault::new(FaultOn::Read)
                .named("segment-")
                .refused()
                .nth(nth),
        );
        if let Err(error) = open(&disk) {
            assert!(matches!(error, JournalError::Failed(_)), "{error}");
            refused += 1;
        }
        let disk = disk.after_kill();
        disk.clear_faults();
        let found = Content::of(&open(&disk).unwrap());
        assert_eq!(found, acknowledged, "seed {seed}, read {nth}");
    }
    assert!(refused > 12, "only {refused} reads were refused");
}

#[test]
fn the_files_of_a_journal_are_overwritten_in_place() {
    let disk = SimDisk::new(1);
    drop(open(&disk).unwrap());
    for file in disk.list("journal").unwrap() {
        let name = format!("journal/{file}");
        assert!(disk.is_overwritten_in_place(&name).unwrap(), "{name}");
    }
}

//! Every block of a closed journal is lost in every way. A survey must never claim more than is true, other copies must
//! bring everything back, and a crash must leave a replacement either undone or complete.

use super::model::{Change, Content, Seen, Workload, entry, open, run, settings};
use cairn_journal::{JournalError, NewLog, Survey, Vote, mend};
use cairn_world::sim::{Fault, FaultOn, SimDisk, SimEntropy};
use cairn_world::{Access, Disk, OpenMode};
use std::sync::Arc;

const BLOCK: u64 = 4_096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Harm {
    Zeroed(u64),
    Unreadable(u64),
    Truncated(u64),
    Removed,
}

impl Harm {
    fn inflict(self, disk: &SimDisk, name: &str) {
        match self {
            Self::Zeroed(at) => disk.poke(name, at, &[0; 512]).unwrap(),
            Self::Unreadable(at) => {
                let fault = Fault::new(FaultOn::Read).named(name);
                disk.inject(fault.within(at..at + 512).lasting());
            }
            Self::Truncated(len) => {
                let file = disk.open(name, OpenMode::Existing, Access::Buffered);
                let file = file.unwrap();
                file.set_len(len).and_then(|()| file.sync()).unwrap();
            }
            Self::Removed => disk
                .remove(name)
                .and_then(|()| disk.sync_dir("journal"))
                .unwrap(),
        }
    }
}

fn harms(disk: &SimDisk) -> Vec<(String, Harm)> {
    let mut all = Vec::new();
    for name in disk.list("journal").unwrap() {
        let name = format!("journal/{name}");
        let file = disk.open(&name, OpenMode::Existing, Access::Buffered);
        all.push((name.clone(), Harm::Removed));
        for at in (0..file.unwrap().len().unwrap()).step_by(BLOCK as usize) {
            let kinds = [
                Harm::Zeroed(at),
                Harm::Zeroed(at + 512),
                Harm::Unreadable(at),
                Harm::Truncated(at),
                Harm::Truncated(at + 700),
            ];
            all.extend(kinds.map(|harm| (name.clone(), harm)));
        }
    }
    all
}

fn closed(seed: u64, changes: usize) -> (SimDisk, Content) {
    let disk = SimDisk::new(seed);
    let journal = open(&disk).unwrap();
    let (mut workload, mut content) = (Workload::new(seed), Content::default());
    for _ in 0..changes {
        let change = workload.next();
        run(&journal, &change).unwrap();
        content.apply(&change);
    }
    journal.close().unwrap();
    (disk, content)
}

fn shared(disk: &SimDisk) -> Arc<dyn Disk> {
    Arc::new(disk.clone())
}

fn survey(disk: &SimDisk) -> Survey {
    Survey::read(&shared(disk), &settings()).unwrap()
}

#[test]
#[ignore = "full check: slow"]
fn a_survey_claims_only_what_is_true() {
    let (proved, unknown) = (Seen::default(), Seen::default());
    for seed in 0..12 {
        let (disk, content) = closed(seed, 10 + 3 * seed as usize);
        let end = content.last().map_or(0, |last| last.index + 1);
        for (name, harm) in harms(&disk) {
            let what = format!("seed {seed}: {name} {harm:?}");
            let copy = disk.after_kill();
            harm.inflict(&copy, &name);
            let before = copy.operations();
            let mut found = survey(&copy);
            assert_eq!(copy.operations(), before, "a survey writes nothing");
            assert!(found.log_end.is_none_or(|known| known == end), "{what}");
            if found.is_vote_known {
                assert_eq!(found.state().vote, content.vote, "{what}");
            }
            for (index, written) in &content.entries {
                if Some(*index) > found.doubtful_upto && found.log_end.is_some() {
                    let read = found.entries(*index..*index + 1).unwrap();
                    assert!(read.iter().all(|read| read == written), "{what}");
                }
            }
            match open(&copy) {
                Ok(journal) => {
                    assert_eq!(found.damage, None, "{what}");
                    assert_eq!(Content::of(&journal), content, "{what}");
                }
                Err(JournalError::Damaged { .. }) => {
                    assert!(found.damage.is_some(), "{what}");
                    let is_proved = found.is_vote_known && found.log_end.is_some();
                    if is_proved { &proved } else { &unknown }.one();
                }
                Err(other) => panic!("{what}: {other}"),
            }
        }
    }
    assert!(proved.count() > 50 && unknown.count() > 50);
}

#[test]
fn the_salt_is_recovered_without_the_identity() {
    let (disk, content) = closed(3, 30);
    Harm::Removed.inflict(&disk, "journal/identity");
    let mut found = survey(&disk);
    assert_eq!(found.state().last, content.last());
    assert!(!content.entries.is_empty());
    for (index, written) in &content.entries {
        assert_eq!(found.entries(*index..u64::MAX).unwrap()[0], *written);
    }
}

#[test]
fn two_copies_with_different_damage_lose_nothing() {
    let (disk, content) = closed(5, 16);
    let place = |harm: &Harm| match harm {
        Harm::Zeroed(at) => *at..at + 512,
        Harm::Unreadable(at) => *at..at + BLOCK,
        Harm::Truncated(len) => len - len % BLOCK..u64::MAX,
        Harm::Removed => 0..u64::MAX,
    };
    let all = harms(&disk);
    for (number, one) in all.iter().enumerate() {
        for other in all.iter().skip(number % 13).step_by(13) {
            let (here, there) = (place(&one.1), place(&other.1));
            let overlap = here.start < there.end && there.start < here.end;
            if one.0 == other.0 && (overlap || one.0.ends_with("identity")) {
                continue;
            }
            let copies = [one, other].map(|(name, harm)| {
                let copy = disk.after_kill();
                harm.inflict(&copy, name);
                copy
            });
            mend(&copies.each_ref().map(shared), &settings()).unwrap();
            for copy in copies {
                // A disk replaces an unreadable sector when it is written.
                copy.clear_faults();
                let what = format!("{one:?} {other:?}");
                let journal = open(&copy.after_crash(1)).expect(&what);
                assert_eq!(Content::of(&journal), content, "{what}");
            }
        }
    }
}

#[test]
fn a_crash_leaves_the_damaged_journal_or_the_new_one() {
    let disk = SimDisk::new(6);
    let journal = open(&disk).unwrap();
    let entries: Vec<_> = (0..9).map(|index| entry(1, index, 3_000)).collect();
    for entry in &entries[..8] {
        run(&journal, &Change::Append(vec![entry.clone()])).unwrap();
    }
    journal.close().unwrap();
    let log = NewLog {
        vote: Some(Vote {
            term: 2,
            leader: 3,
            committed: false,
        }),
        purged: Some(entries[1].position),
        kept: 2..8,
        appended: entries[8..].to_vec(),
        committed: Some(entries[8].position),
    };
    let replace = |disk: &SimDisk, seed| {
        let found = Survey::read(&shared(disk), &settings())?;
        found.replace(&shared(disk), &SimEntropy::new(seed), log.clone())
    };
    Harm::Zeroed(BLOCK).inflict(&disk, "journal/segment-000001");
    let without_identity = disk.after_kill();
    Harm::Removed.inflict(&without_identity, "journal/identity");
    for damaged in [disk, without_identity] {
        let whole = damaged.after_kill();
        replace(&whole, 1).unwrap();
        for operation in 1..=whole.operations() + 1 {
            for seed in 0..4 {
                let copy = damaged.after_kill();
                copy.crash_at(operation);
                drop(replace(&copy, 1));
                let copy = copy.after_crash(seed);
                if open(&copy).is_err() {
                    replace(&copy, 2).unwrap();
                }
                let journal = open(&copy).unwrap();
                let read = journal.entries(0..u64::MAX, usize::MAX).unwrap();
                assert!(read == entries[2..], "operation {operation}");
                let state = journal.state();
                assert_eq!((state.vote, state.committed), (log.vote, log.committed));
            }
        }
    }
}

#[test]
fn the_scrub_finds_what_would_stop_the_next_start_and_writes_nothing_otherwise() {
    let (disk, _) = closed(7, 25);
    for (name, harm) in harms(&disk) {
        let copy = disk.after_kill();
        let journal = open(&copy).unwrap();
        let scrub_all = || {
            let mut lap = 0;
            (0..journal.usage().live).try_for_each(|_| journal.scrub_after(&mut lap))
        };
        let before = copy.operations();
        scrub_all().unwrap();
        assert_eq!(copy.operations(), before);
        if copy.peek(&name, 0, 0).is_err() {
            continue;
        }
        harm.inflict(&copy, &name);
        if scrub_all().is_ok() {
            open(&copy.after_kill()).unwrap_or_else(|error| panic!("{name} {harm:?}: {error}"));
        }
    }
}

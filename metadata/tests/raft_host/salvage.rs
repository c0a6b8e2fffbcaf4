//! Every block of every file of a stopped voter is lost in every way. The voter starts with all acknowledged proposals, or
//! it refuses to start and a salvage continues from a prefix of them.

use super::world::{Machine, boot, check, count, me, number_of, payload, propose_all, until};
use bytes::Bytes;
use cairn_metadata::journal::Journal;
use cairn_metadata::mirror::ReadOnlyCopies;
use cairn_metadata::raft::{Assessment, Condition, Member, OpenError, Remedy, StoreFactory};
use cairn_world::sim::{Fault, FaultOn, SimDisk, SimEntropy};
use cairn_world::{Access, Disk, OpenMode};
use std::sync::Arc;

const BLOCK: u64 = 4_096;
const SEGMENT: &str = "journal/segment-000001";
/// The first proposal after a salvage.
const SALVAGED: &[u8] = b"salvaged";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Harm {
    Zeroed(u64),
    Unreadable(u64),
    Truncated(u64),
    Removed,
}

impl Harm {
    fn inflict(self, disk: &SimDisk, name: &str) {
        let file = disk
            .open(name, OpenMode::Existing, Access::Buffered)
            .unwrap();
        match self {
            Self::Zeroed(at) => {
                let len = (file.len().unwrap() - at).min(512);
                disk.poke(name, at, &vec![0; len as usize]).unwrap();
            }
            Self::Unreadable(at) => {
                let fault = Fault::new(FaultOn::Read).named(name);
                disk.inject(fault.within(at..at + 512).lasting());
            }
            Self::Truncated(len) => file.set_len(len).and_then(|()| file.sync()).unwrap(),
            Self::Removed => disk.remove(name).unwrap(),
        }
    }
}

fn harms(disk: &SimDisk) -> Vec<(String, Harm)> {
    let mut all = Vec::new();
    for folder in ["", "journal/", "snapshots/"] {
        for name in disk.list(folder.trim_end_matches('/')).unwrap() {
            let name = format!("{folder}{name}");
            let file = disk.open(&name, OpenMode::Existing, Access::Buffered);
            all.push((name.clone(), Harm::Removed));
            for at in (0..file.unwrap().len().unwrap()).step_by(BLOCK as usize) {
                let kinds = [Harm::Zeroed(at), Harm::Unreadable(at), Harm::Truncated(at)];
                all.extend(kinds.map(|harm| (name.clone(), harm)));
            }
        }
    }
    all
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stop {
    Clean,
    /// The store lacks the last entries, and the journal is sealed.
    Killed,
}

/// A stopped voter whose log has two segments, and its acknowledged proposals.
fn stopped(stop: Stop, snapshots: u64) -> (Machine, Vec<(u64, u64)>) {
    let mut machine = Machine::new(snapshots);
    machine.settings.journal.segment_len = 40 << 10;
    machine.settings.allows_checkpoints = |_| true;
    let acknowledged = boot(async {
        let host = machine.start().await.unwrap();
        let mut acknowledged = Vec::new();
        for round in 0..3 {
            if round == 2 {
                host.sync().await.unwrap();
            }
            acknowledged.extend(propose_all(&host, round * 4..round * 4 + 4).await.0);
            if round < snapshots {
                host.snapshot().await.unwrap();
            }
        }
        until(|| snapshots < 2 || host.metrics().purged.is_some()).await;
        if stop == Stop::Clean {
            host.shutdown().await.unwrap();
        }
        acknowledged
    });
    let machine = copy(&machine, if stop == Stop::Clean { u64::MAX } else { 0 });
    open_journal(&machine).close().unwrap();
    (machine, acknowledged)
}

fn open_journal(machine: &Machine) -> Journal {
    let (disk, settings) = (
        Arc::new(machine.disk.clone()),
        machine.settings.journal.clone(),
    );
    Journal::open(disk, settings, &SimEntropy::new(1)).unwrap()
}

fn copy(machine: &Machine, batches_kept: u64) -> Machine {
    Machine {
        disk: machine.disk.after_kill(),
        stores: machine.stores.crash_keeping(batches_kept),
        settings: machine.settings.clone(),
    }
}

fn assess(machine: &Machine, disk: Arc<dyn Disk>) -> Result<Assessment, OpenError> {
    let stores: Arc<dyn StoreFactory> = Arc::new(machine.stores.clone());
    Assessment::new(&machine.settings, &disk, &stores)
}

/// What `cairn doctor` finds.
fn examine(machine: &Machine) -> Condition {
    let before = machine.disk.operations();
    let disk = ReadOnlyCopies::new(&[Arc::new(machine.disk.clone()) as Arc<dyn Disk>]);
    let assessment = assess(machine, Arc::new(disk.unwrap())).unwrap();
    assert_eq!(machine.disk.operations(), before);
    assessment.condition().clone()
}

fn salvage(machine: &Machine, seed: u64) -> Result<(), OpenError> {
    let assessment = assess(machine, Arc::new(machine.disk.clone()))?;
    let payload = Bytes::from_static(SALVAGED);
    assessment
        .salvage(&SimEntropy::new(seed), &me(), payload)
        .map(drop)
}

/// Starts the voter. Returns how many of the proposals it lacks, which must be the last ones, and whether it was salvaged.
fn start(
    machine: &Machine,
    acknowledged: &[(u64, u64)],
    what: &str,
) -> Result<(usize, bool), OpenError> {
    boot(async {
        let host = machine.start().await?;
        let view = host.read().await.unwrap();
        let has = |(number, _): &&(u64, u64)| number_of(view.as_ref(), &payload(*number)).is_some();
        let kept = acknowledged.iter().take_while(has).count();
        check(view.as_ref(), &acknowledged[..kept], what);
        assert_eq!(acknowledged[kept..].iter().find(has), None, "{what}");
        host.propose("later".into()).await.unwrap();
        host.shutdown().await.unwrap();
        let is_salvaged = number_of(view.as_ref(), SALVAGED).is_some();
        Ok((acknowledged.len() - kept, is_salvaged))
    })
}

fn sweep(stop: Stop, snapshots: u64) {
    let (intact, acknowledged) = stopped(stop, snapshots);
    assert_eq!(examine(&intact), Condition::Intact);
    let (mut repaired, mut salvaged) = (0, 0);
    for (name, harm) in harms(&intact.disk) {
        let what = format!("{name} {harm:?}");
        let machine = copy(&intact, u64::MAX);
        harm.inflict(&machine.disk, &name);
        let condition = examine(&machine);
        match (start(&machine, &acknowledged, &what), condition) {
            (Ok(found), Condition::Intact) => assert_eq!(found, (0, false), "{what}"),
            (Ok(found), Condition::Repairable(_)) => {
                assert_eq!(found, (0, false), "{what}");
                repaired += 1;
            }
            (Err(OpenError::Damaged(damage)), Condition::Refused(foreseen)) => {
                assert_eq!(
                    (&damage, damage.remedy),
                    (&foreseen, Remedy::Salvage),
                    "{what}"
                );
                let is_cut = matches!(harm, Harm::Truncated(_) | Harm::Removed);
                assert!(is_cut || stop == Stop::Killed, "{what}: {damage:?}");
                salvage(&machine, 7).unwrap();
                machine.disk.clear_faults();
                let (lost, is_salvaged) = start(&machine, &acknowledged, &what).unwrap();
                assert!(
                    is_salvaged && lost <= if stop == Stop::Killed { 4 } else { 0 },
                    "{what}"
                );
                let told = damage.loss.unwrap().entries;
                assert!(told.is_none_or(|told| told == lost as u64), "{what}");
                salvaged += 1;
            }
            (started, condition) => panic!("{what}: {started:?}, but {condition:?}"),
        }
    }
    assert!(repaired > 10 && salvaged > 2, "{repaired} {salvaged}");
}

#[test]
#[ignore = "full check: slow"]
fn after_a_clean_stop_no_damage_to_one_file_loses_anything() {
    sweep(Stop::Clean, 0);
    sweep(Stop::Clean, 2);
}

#[test]
#[ignore = "full check: slow"]
fn after_a_kill_only_entries_that_the_store_lacks_can_be_lost() {
    sweep(Stop::Killed, 0);
    sweep(Stop::Killed, 2);
}

#[test]
fn a_start_that_replaces_the_journal_can_crash_at_every_step() {
    let (damaged, acknowledged) = stopped(Stop::Killed, 0);
    Harm::Zeroed(3 * BLOCK).inflict(&damaged.disk, SEGMENT);
    let whole = copy(&damaged, u64::MAX);
    let replace = |machine: &Machine| {
        assess(machine, Arc::new(machine.disk.clone()))?.replace_journal(&SimEntropy::new(2))
    };
    replace(&whole).unwrap();
    for operation in 1..=whole.disk.operations() {
        let machine = copy(&damaged, u64::MAX);
        machine.disk.crash_at(operation);
        replace(&machine).unwrap_err();
        let what = format!("operation {operation}");
        let started = start(&machine.crashed(operation, 0), &acknowledged, &what);
        assert_eq!(started.unwrap(), (0, false), "{what}");
    }
}

/// The journal is intact but older than the store, as in a copy of a running server.
#[test]
fn an_interrupted_salvage_never_starts_without_its_new_generation() {
    let (older, mut acknowledged) = stopped(Stop::Clean, 0);
    let newer = copy(&older, u64::MAX);
    acknowledged.extend(boot(async {
        let host = newer.start().await.unwrap();
        let (more, _) = propose_all(&host, 100..103).await;
        host.shutdown().await.unwrap();
        more
    }));
    let mixed = Machine {
        disk: older.disk,
        ..newer
    };
    let whole = copy(&mixed, u64::MAX);
    salvage(&whole, 1).unwrap();
    for operation in 1..=whole.disk.operations() {
        let machine = copy(&mixed, u64::MAX);
        machine.disk.crash_at(operation);
        salvage(&machine, 1).unwrap_err();
        let (machine, what) = (
            machine.crashed(operation, 0),
            format!("operation {operation}"),
        );
        let started = start(&machine, &acknowledged, &what).or_else(|error| {
            assert!(matches!(error, OpenError::Damaged(_)), "{what}: {error}");
            salvage(&machine, 2)?;
            start(&machine, &acknowledged, &what)
        });
        assert_eq!(started.unwrap(), (0, true), "{what}");
    }
}

#[test]
fn a_voter_of_a_cluster_starts_only_with_its_vote_and_its_uncommitted_entries() {
    let intact = Machine::new(3);
    boot(async {
        let host = intact.open().await.unwrap();
        let other = Member { id: 2, ..me() };
        host.initialize(vec![me(), other]).await.unwrap();
        host.shutdown().await.unwrap();
    });
    let promised = |machine: &Machine| {
        let state = open_journal(machine).state();
        (state.vote, state.last)
    };
    let expected = promised(&intact);
    let mut refused = 0;
    for (name, harm) in harms(&intact.disk) {
        let machine = copy(&intact, u64::MAX);
        harm.inflict(&machine.disk, &name);
        let assessment = assess(&machine, Arc::new(machine.disk.clone())).unwrap();
        if let Condition::Refused(damage) = assessment.condition() {
            assert_ne!(damage.remedy, Remedy::Salvage, "{name} {harm:?}");
            refused += 1;
            continue;
        }
        if assessment.is_journal_damaged() {
            assessment.replace_journal(&SimEntropy::new(4)).unwrap();
            machine.disk.clear_faults();
        }
        assert_eq!(promised(&machine), expected, "{name} {harm:?}");
    }
    assert!(refused > 5, "{refused}");
}

#[test]
fn a_running_voter_replaces_a_damaged_log() {
    for harm in [Harm::Zeroed(2 * BLOCK), Harm::Removed] {
        let (machine, acknowledged) = stopped(Stop::Clean, 0);
        boot(async {
            let host = machine.start().await.unwrap();
            harm.inflict(&machine.disk, SEGMENT);
            host.scrub_journal_after(&mut 0).await.unwrap();
        });
        let killed = copy(&machine, 0);
        assert_eq!(examine(&killed), Condition::Intact, "{harm:?}");
        boot(async {
            let host = killed.start().await.unwrap();
            assert_eq!(
                count(host.read().await.unwrap().as_ref()),
                acknowledged.len() as u64
            );
        });
    }
}

//! The checks are linear, and continue after a change of leader. A new task stands for a new leader, since both know only
//! the rows.

mod rig;

use std::collections::BTreeSet;
use std::sync::Arc;

use cairn_maintenance::check_ledger::STORE_AFTER;
use cairn_maintenance::disk_walk::{PAUSE, RANGE};
use cairn_maintenance::find_orphans::{self, FindOrphans};
use cairn_maintenance::inventory::FIRST;
use cairn_maintenance::leader_task::LeaderTask;
use cairn_maintenance::recheck_disks::RecheckDisks;
use cairn_maintenance::repair::RepairReplica as _;
use cairn_maintenance::unfreeze_deletion::UnfreezeDeletion;
use cairn_maintenance::{MaintenanceTasks, orphans};
use cairn_model::format_version::{FEATURE_LEVEL, LEVEL_OF_GROWTH};
use cairn_model::{ChunkId, Incarnation, limits};
use cairn_rpc::MetadataService as _;
use cairn_state::keyspace::check::CheckKey;
use cairn_state::keyspace::condemned::CondemnedKey;
use cairn_state::keyspace::missing::RepairKey;
use cairn_state_testing::{State, begin, end};
use cairn_wire::doubt::Doubt;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    CheckKind, CheckPosition, GetReader, GetRepair, PutReader, Query, RecordChecks, RecordedCheck,
};
use cairn_wire::purge::OrphanSearchDocument;

use rig::CheckRig;

/// The chunks for the counts of rows.
fn many() -> usize {
    if std::env::var_os("CAIRN_LONG").is_some() {
        1_000_000
    } else {
        5 * RANGE
    }
}

/// Does some steps, of which the last one stores the position.
async fn steps(task: &mut impl LeaderTask, count: usize) {
    for left in (0..count).rev() {
        if left == 0 {
            tokio::time::sleep(STORE_AFTER).await;
        }
        assert_eq!(task.step().await.unwrap(), PAUSE);
    }
}

/// Does steps until the task rests.
async fn finish(task: &mut impl LeaderTask) {
    for _ in 0..10_000 {
        if task.step().await.unwrap() != PAUSE {
            return;
        }
    }
    panic!("the check does not end");
}

impl CheckRig {
    fn recheck(&self) -> RecheckDisks {
        RecheckDisks::new(self.metadata.clone(), self.routes())
    }

    fn unfreeze(&self) -> UnfreezeDeletion {
        UnfreezeDeletion::new(self.metadata.clone(), self.routes())
    }

    fn orphans(&self) -> FindOrphans {
        FindOrphans::new(self.metadata.clone(), self.routes(), Arc::default())
    }

    /// Takes shards from a disk: the first, the last, and those around the ends of the first ranges.
    fn lose_some(&self, disk: u8) -> BTreeSet<ChunkId> {
        let borders = (1..4).flat_map(|range| range * RANGE - 4..range * RANGE + 2);
        let lost = borders
            .chain([0, self.chunks.len() - 1])
            .filter_map(|at| self.chunks.get(at));
        lost.inspect(|key| self.disks.lose(disk, **key))
            .map(|key| key.1)
            .collect()
    }

    fn to_repair(&self) -> BTreeSet<ChunkId> {
        self.keys::<RepairKey>()
            .iter()
            .map(|key| key.chunk)
            .collect()
    }

    /// The chunks that the status shows as passed.
    async fn passed(&self, kind: CheckKind) -> Option<usize> {
        let checks = self.metadata.check_progress().await;
        checks
            .iter()
            .find(|check| check.kind() == kind)
            .map(|check| check.done as usize)
    }

    /// The chunks that the status shows without their full protection.
    async fn degraded(&self) -> u64 {
        let query = Some(Asked::GetRepair(GetRepair {}));
        match self.metadata.query(Query { query }).await.unwrap().answer {
            Some(Kind::Repair(answer)) => answer.degraded_chunks,
            other => panic!("{other:?}"),
        }
    }

    /// The task after its audit, at the beginning of its walk.
    async fn audited(&self) -> UnfreezeDeletion {
        let mut task = self.unfreeze();
        while self.keys::<CheckKey>().is_empty() {
            assert_eq!(task.step().await.unwrap(), PAUSE);
        }
        task
    }

    /// Each key of the index is read once, and the row of each small chunk. Beginning again would take 2.25 rows or more.
    fn assert_linear(&self, check: &str) {
        let chunks = self.chunks.len() as f64;
        let rows = self.store.read.take() as f64 / chunks;
        let shards = self.disks.listed.take() as f64 / (2.5 * chunks);
        println!(
            "{check}, {chunks} chunks: {rows:.3} rows per chunk, each shard listed {shards:.3} times"
        );
        assert!(rows < 1.7 && shards < 1.5);
    }
}

#[tokio::test(start_paused = true)]
async fn a_disk_that_has_lost_segments_is_no_protection_until_it_is_checked() {
    let rig = CheckRig::new(8, FEATURE_LEVEL).await;
    rig.report([0, Doubt::Precaution.number(7), 0]);
    assert_eq!(rig.degraded().await, 0);
    rig.disks.lose(2, rig.chunks[3]);
    rig.report([0, Doubt::Loss.number(8), 0]);
    assert_eq!(rig.degraded().await, 8);
    finish(&mut rig.recheck()).await;
    rig.report([0, Doubt::Loss.number(8), 0]);
    assert_eq!(rig.degraded().await, 1);
}

#[tokio::test(start_paused = true)]
#[ignore = "full check: slow"]
async fn the_check_after_a_crash_reads_each_row_once_across_leaders() {
    let rig = CheckRig::new(many(), FEATURE_LEVEL).await;
    let lost = rig.lose_some(2);
    rig.report([7, 8, 9]);
    assert_eq!(rig.passed(CheckKind::Disk).await, Some(0));
    steps(&mut rig.recheck(), many() / RANGE / 2 + 1).await;
    let shown = rig.metadata.check_progress().await[0];
    assert_eq!(shown.total, many() as u64);
    assert!(
        (shown.total / 2..shown.total * 2 / 3).contains(&shown.done),
        "{shown:?}"
    );
    finish(&mut rig.recheck()).await;
    assert_eq!(rig.to_repair(), lost);
    assert_eq!(rig.passed(CheckKind::Disk).await, None);
    rig.assert_linear("after a crash");
    finish(&mut rig.recheck()).await;
    assert_eq!(
        rig.disks.listed.take(),
        0,
        "a third leader has nothing to do"
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "full check: slow"]
async fn the_check_after_a_restore_reads_each_row_once_across_leaders() {
    let rig = CheckRig::new(many(), FEATURE_LEVEL).await;
    let lost = rig.lose_some(1);
    rig.restore().await;
    let mut task = rig.audited().await;
    let audited = rig.store.read.take() as f64 / rig.metadata.audit_status().unwrap().rows as f64;
    println!("the audit reads each row {audited:.3} times");
    assert!(audited < 1.1);
    steps(&mut task, many() / RANGE / 2 + 1).await;
    drop(task);
    assert!(rig.passed(CheckKind::Restore).await > Some(many() / 2));
    finish(&mut rig.unfreeze()).await;
    assert_eq!(rig.to_repair(), lost);
    assert_eq!(rig.metadata.check_progress().await, []);
    rig.assert_linear("after a restore");
}

#[tokio::test(start_paused = true)]
async fn a_position_in_a_backup_does_not_shorten_the_check_after_its_restore() {
    let rig = CheckRig::new(RANGE + 10, FEATURE_LEVEL).await;
    rig.restore().await;
    steps(&mut rig.audited().await, 2).await;
    assert!(rig.passed(CheckKind::Restore).await > Some(RANGE));
    let lost = rig.lose_some(1);
    rig.restore().await;
    finish(&mut rig.unfreeze()).await;
    assert_eq!(rig.to_repair(), lost);
}

#[tokio::test(start_paused = true)]
async fn a_disk_that_crashes_during_a_check_is_checked_from_the_beginning() {
    for (disk, doubts) in [(1, [8, 0, 0]), (2, [7, 7, 0])] {
        let rig = CheckRig::new(RANGE + 10, FEATURE_LEVEL).await;
        let mut task = rig.recheck();
        rig.report([7, 0, 0]);
        steps(&mut task, 1).await;
        let lost = rig.lose_some(disk);
        rig.report(doubts);
        finish(&mut task).await;
        assert_eq!(rig.to_repair(), lost);
    }
}

#[tokio::test(start_paused = true)]
async fn a_disk_that_crashes_again_and_again_does_not_stop_the_check_of_another() {
    let rig = CheckRig::new(RANGE + 10, FEATURE_LEVEL).await;
    let lost = rig.lose_some(1);
    let mut task = rig.recheck();
    for doubt in 1..6 {
        rig.report([7, doubt, 0]);
        task.step().await.unwrap();
    }
    assert_eq!(rig.to_repair(), lost);
}

#[tokio::test(start_paused = true)]
async fn a_check_waits_for_its_disk_and_goes_on_after_a_clean_restart() {
    let rig = CheckRig::new(RANGE + 10, FEATURE_LEVEL).await;
    let lost = rig.lose_some(2);
    rig.report([7, 7, 0]);
    steps(&mut rig.recheck(), 1).await;
    rig.disks.away.lock().unwrap().insert(2);
    finish(&mut rig.recheck()).await;
    assert_eq!(rig.passed(CheckKind::Disk).await, Some(RANGE - 1));
    rig.disks.away.lock().unwrap().clear();
    rig.report([0; 3]);
    finish(&mut rig.recheck()).await;
    assert_eq!(rig.to_repair(), lost);
}

#[tokio::test(start_paused = true)]
async fn a_lost_shard_of_an_upload_that_commits_after_the_check_is_found() {
    let rig = CheckRig::new(10, FEATURE_LEVEL).await;
    let session = rig.propose(0, begin()).await;
    rig.report([7, 0, 0]);
    finish(&mut rig.recheck()).await;
    rig.disks.listed.take();
    rig.propose(session, State::with_bucket().put(session, "late", &[9]))
        .await;
    rig.propose(0, end(session)).await;
    finish(&mut rig.recheck()).await;
    assert_eq!(rig.to_repair().len(), 1);
    assert_eq!(
        rig.disks.listed.take(),
        0,
        "older shards are not listed again"
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "full check: slow"]
async fn an_older_store_is_checked_completely_before_it_is_indexed() {
    let rig = CheckRig::new(limits::INVENTORY_WINDOW + 1, LEVEL_OF_GROWTH - 1).await;
    crate::planner::reach_floor(&rig.metadata).await.unwrap();
    let lost = rig.lose_some(2);
    rig.report([0, 7, 0]);
    finish(&mut rig.recheck()).await;
    assert_eq!(rig.to_repair(), lost);
}

#[tokio::test(start_paused = true)]
async fn one_search_condemns_any_number_of_orphans_across_leaders() {
    let rig = CheckRig::new(100, FEATURE_LEVEL).await;
    let (first, chunk) = rig.chunks[0];
    let orphans = many().min(2 * limits::INVENTORY_WINDOW);
    for counter in (1_000..).take(orphans) {
        rig.disks.put(
            if counter % 100 == 0 { 2 } else { 1 },
            (Incarnation { counter, ..first }, chunk),
        );
    }
    let mut task = rig.orphans();
    tokio::time::advance(find_orphans::EVERY).await;
    steps(&mut task, 3).await;
    drop(task);
    rig.disks.listed.take();
    finish(&mut rig.orphans()).await;
    assert!(rig.disks.listed.take() < orphans - 2 * RANGE);
    assert_eq!(rig.keys::<CondemnedKey>().len(), orphans);
    assert_eq!(rig.keys::<CheckKey>(), []);
}

/// Finishes a search that has counted so many chunks that a rest of a day follows.
async fn finish_large_search(rig: &CheckRig, task: &mut FindOrphans) {
    let position = CheckPosition {
        next: FIRST.to_bytes().to_vec().into(),
        chunks: 1_000_000_000,
        ..CheckPosition::default()
    };
    let command = RecordChecks {
        generation: 1,
        kind: CheckKind::Orphans.into(),
        checks: vec![RecordedCheck {
            position: Some(position),
            ..RecordedCheck::default()
        }],
    };
    rig.propose(0, Command::RecordChecks(command)).await;
    finish(task).await;
    rig.disks.listed.take();
    tokio::time::advance(find_orphans::EVERY).await;
}

#[tokio::test(start_paused = true)]
async fn a_large_store_rests_after_a_search_for_orphans_until_a_skipped_disk_returns() {
    for was_away in [false, true] {
        let rig = CheckRig::new(8, FEATURE_LEVEL).await;
        rig.disks.away.lock().unwrap().extend(was_away.then_some(3));
        let mut task = rig.orphans();
        finish_large_search(&rig, &mut task).await;
        finish(&mut task).await;
        assert_eq!(rig.disks.listed.take(), 0);
        rig.disks.away.lock().unwrap().clear();
        rig.report([0; 3]);
        finish(&mut task).await;
        assert_eq!(rig.disks.listed.take() > 0, was_away);
    }
}

#[tokio::test(start_paused = true)]
async fn a_missed_delete_fails_a_purge_and_ends_the_rest_of_the_search() {
    for misses in [false, true] {
        let rig = CheckRig::new(8, FEATURE_LEVEL).await;
        let mut tasks = MaintenanceTasks::new(rig.metadata.clone(), rig.routes());
        let mut task = tasks.find_orphans();
        finish_large_search(&rig, &mut task).await;
        let name = OrphanSearchDocument::NAME.to_owned();
        let complete = PutReader {
            name: name.clone(),
            document: "\"complete\"".into(),
            ..PutReader::default()
        };
        rig.propose(0, Command::PutReader(complete)).await;
        let (first, chunk) = rig.chunks[0];
        let orphan = Incarnation {
            counter: 1_000,
            ..first
        };
        let verdict = orphans::verdicts(&[((chunk, orphan), BTreeSet::new())].into()).remove(0);
        rig.propose(0, Command::JudgeOrphans(verdict)).await;

        rig.disks.away.lock().unwrap().extend(misses.then_some(3));
        while tasks.round().await.unwrap() {}
        assert_eq!(rig.keys::<CondemnedKey>(), []);
        let asked = Asked::GetReader(GetReader { name });
        let Kind::Reader(row) = rig.metadata.ask(asked).await.unwrap() else {
            panic!("the answer is no document");
        };
        assert_eq!(row.document == "\"incomplete\"", misses);

        rig.disks.away.lock().unwrap().clear();
        rig.report([0; 3]);
        finish(&mut task).await;
        assert_eq!(rig.disks.listed.take() > 0, misses);
    }
}

#[tokio::test(start_paused = true)]
async fn a_short_search_for_orphans_reads_only_the_index_and_writes_no_entry() {
    let rig = CheckRig::new(2 * RANGE, FEATURE_LEVEL).await;
    let mut task = rig.orphans();
    tokio::time::advance(find_orphans::EVERY).await;
    let before = rig.metadata.host().metrics().last_index;
    rig.store.read.take();
    finish(&mut task).await;
    assert!((2 * RANGE..2 * RANGE + 100).contains(&rig.store.read.take()));
    assert_eq!(rig.metadata.host().metrics().last_index, before);
}

#[tokio::test(start_paused = true)]
async fn a_long_search_for_orphans_stores_its_position_only_after_a_session() {
    let rig = CheckRig::new(3 * RANGE, FEATURE_LEVEL).await;
    let mut task = rig.orphans();
    let last_index = || rig.metadata.host().metrics().last_index;
    let mut search_writes = async || {
        tokio::time::advance(find_orphans::EVERY).await;
        let before = last_index();
        steps(&mut task, 2).await;
        assert!(rig.passed(CheckKind::Orphans).await > Some(RANGE));
        finish(&mut task).await;
        last_index() != before
    };
    assert!(search_writes().await);
    assert!(!search_writes().await);
    rig.propose(0, begin()).await;
    assert!(search_writes().await);
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_goes_on_adopting_without_another_survey() {
    let rig = CheckRig::new(2 * RANGE + 1_000, FEATURE_LEVEL).await;
    let recoded = 3 * limits::SUCCESSORS_PER_ENTRY;
    for &(old, chunk) in rig.chunks.iter().step_by(2).take(recoded) {
        for disk in 1..=3 {
            rig.disks.lose(disk, (old, chunk));
            rig.disks.put(disk, (old.in_pool(1), chunk));
        }
    }
    rig.restore().await;
    let mut task = rig.audited().await;
    while rig.disks.inspected.take() == 0 || rig.to_repair().len() == recoded {
        steps(&mut task, 1).await;
    }
    drop(task);
    let left = rig.to_repair().len();
    rig.disks.listed.take();
    finish(&mut rig.unfreeze()).await;
    assert_eq!(rig.disks.inspected.take(), left);
    assert!(left > 0 && rig.disks.listed.take() < RANGE);
    assert_eq!(rig.to_repair().len(), 0);
    assert_eq!(rig.metadata.check_progress().await, []);
}

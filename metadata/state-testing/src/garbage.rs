//! Garbage collection by a planner and nodes that never fail.

use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    AbortUpload, BeginDelete, Condemned, FinishDelete, ForgetBucket, GarbageAnswer, ReleasePage,
};

use super::{State, audit, end};

/// Collects garbage until nothing is left to do, and audits the rows after every command.
///
/// # Panics
/// If the audit finds something, or the work does not end.
pub fn settle(state: &mut State) {
    for _ in 0..100 {
        let commands = plan(state.work());
        if commands.is_empty() {
            return;
        }
        for command in commands {
            state.done(command);
            audit::check(state);
        }
    }
    panic!("garbage collection does not end");
}

/// The commands that a round of garbage collection proposes.
fn plan(work: GarbageAnswer) -> Vec<Command> {
    let mut commands: Vec<Command> = work.ends.iter().map(|one| end(one.session)).collect();
    let aborted: Vec<u64> = work.aborts.iter().map(|abort| abort.bucket).collect();
    commands.extend(work.aborts.into_iter().map(|abort| {
        Command::AbortUpload(AbortUpload {
            bucket: abort.bucket,
            key: abort.key,
            upload: abort.upload,
        })
    }));
    let empty = (work.dead_buckets.into_iter()).filter(|bucket| !aborted.contains(bucket));
    commands.extend(empty.map(|bucket| Command::ForgetBucket(ForgetBucket { bucket })));
    commands.extend(work.releases.into_iter().map(|release| {
        Command::ReleasePage(ReleasePage {
            manifest: release.manifest,
            page: release.page,
            epoch: release.epoch,
        })
    }));
    let named = |item: Condemned| Condemned {
        disks: Vec::new(),
        ..item
    };
    if !work.deletable.is_empty() {
        let items = work.deletable.into_iter().map(named).collect();
        commands.push(Command::BeginDelete(BeginDelete { items }));
    }
    if !work.deleting.is_empty() {
        let items = work.deleting;
        commands.push(Command::FinishDelete(FinishDelete { items }));
    }
    commands
}

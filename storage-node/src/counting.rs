//! Keeps the counters of a node's disks in step with the metadata, which reveals a rollback of either.
//!
//! ```text
//!   read the rows ──> a step for each disk ──> write the counters of some disks, and propose the rows of others ──┐
//!         ^───────────────────────────────────────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! The first write after a quiet time advances the counters at once. Under load the pauses grow, so no request pays for
//! a sync. An idle node only reads.

pub(crate) mod tracker;

use std::sync::Arc;
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_model::DiskId;
use cairn_rpc::{MetadataError, MetadataService};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    DiskAhead, DiskCounter, DiskCountersAnswer, GetDiskCounters, Query, RecordCounters, Refusal,
    Rollback,
};
use cairn_wire::rollbacks::{Counter, DISKS_PER_ENTRY, disks_in};
use cairn_world::Clock;
use futures_util::future::{join_all, select_all};

use crate::StorageNode;
use crate::volume::Volume;
use tracker::Step;

/// The pause after the first advance of a burst of writes, and after a failure.
const PAUSE_MIN: Duration = Duration::from_millis(250);
/// The pause under continuous load, and between two reads of an idle node.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// Large clusters pause longer, so that the counters of all disks take few entries.
const PAUSE_PER_DISK: Duration = Duration::from_millis(20);
/// A disk that takes longer to record its counter does not hold up the others.
const SAVE_WITHIN: Duration = Duration::from_secs(2);
/// More rounds than a start takes.
const ROUNDS_MAX: usize = 10;

/// What a comparison has done.
#[derive(Clone, Copy, Debug, Default)]
struct Outcome {
    has_advanced: bool,
    cluster_disks: u32,
}

/// Compares and advances the counters for as long as the future is polled.
pub(crate) async fn keep(storage: &StorageNode, metadata: &dyn MetadataService, clock: &dyn Clock) {
    let mut pause = PAUSE_MIN;
    loop {
        let outcome = compare(storage, metadata, clock).await;
        let for_size = PAUSE_PER_DISK * outcome.as_ref().map_or(0, |done| done.cluster_disks);
        match outcome {
            Ok(done) if !done.has_advanced => {
                tokio::select! {
                    biased;
                    () = until_written(storage) => {}
                    () = clock.next_round(PAUSE_MAX) => pause = PAUSE_MIN,
                }
                continue;
            }
            Ok(_) => {}
            Err(error) => tracing::debug!(%error, "the counters of the disks could not advance"),
        }
        clock.sleep(pause.max(for_size)).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

async fn until_written(storage: &StorageNode) {
    let volumes = storage.volumes();
    if volumes.is_empty() {
        return std::future::pending().await;
    }
    let writes = volumes.iter().map(|one| Box::pin(one.until_written()));
    let writes: Vec<_> = writes.collect();
    select_all(writes).await;
}

/// Compares and advances the counters once, for a start or a stop. It gives up after `limit`, and a later comparison
/// continues.
#[boxed]
pub async fn settle(
    storage: &StorageNode,
    metadata: &dyn MetadataService,
    clock: &dyn Clock,
    limit: Duration,
) {
    tokio::select! {
        biased;
        outcome = compare(storage, metadata, clock) => if let Err(error) = outcome {
            tracing::debug!(%error, "the counters of the disks could not advance");
        },
        () = clock.sleep(limit) => {}
    }
}

async fn compare(
    storage: &StorageNode,
    metadata: &dyn MetadataService,
    clock: &dyn Clock,
) -> Result<Outcome, MetadataError> {
    let mut outcome = Outcome::default();
    for volume in storage.volumes() {
        volume.note_writes();
    }
    let mut failed = Vec::new();
    for round in 0..ROUNDS_MAX {
        let answer = read_rows(storage, metadata).await?;
        outcome.cluster_disks = answer.disks;
        if round == 0 {
            note_changes(storage, &answer);
        }
        let (command, mut saves) = plan(storage, &answer);
        saves.retain(|(disk, _)| !failed.contains(disk));
        let is_empty = command.counters.is_empty() && command.ahead.is_empty();
        if is_empty && saves.is_empty() {
            break;
        }
        outcome.has_advanced = true;
        let saves = saves
            .into_iter()
            .map(|(disk, counter)| save(storage, disk, counter, clock));
        failed.extend(join_all(saves).await.into_iter().filter_map(Result::err));
        if !is_empty {
            propose(metadata, command).await?;
        }
    }
    Ok(outcome)
}

async fn read_rows(
    storage: &StorageNode,
    metadata: &dyn MetadataService,
) -> Result<DiskCountersAnswer, MetadataError> {
    let node = storage.id().0;
    let query = Some(Asked::GetDiskCounters(GetDiskCounters { node }));
    match metadata.query(Query { query }).await?.answer {
        Some(Kind::DiskCounters(answer)) => Ok(answer),
        _ => Err(MetadataError::Refused("an unexpected response")),
    }
}

/// The open disks that the metadata lists, with their rows.
fn listed<'a>(
    storage: &StorageNode,
    answer: &'a DiskCountersAnswer,
) -> impl Iterator<Item = (Arc<Volume>, &'a DiskCounter)> + use<'a> {
    let volumes = storage.volumes();
    answer.counters.iter().filter_map(move |row| {
        let volume = volumes
            .iter()
            .find(|volume| row.disk == volume.id().0.as_slice())?;
        Some((Arc::clone(volume), row))
    })
}

/// Small objects and deletions change only the metadata. One disk records that, and the others can stay spun down.
fn note_changes(storage: &StorageNode, answer: &DiskCountersAnswer) {
    let mut writable = listed(storage, answer).filter(|(volume, _)| volume.check().is_ok());
    if let Some((volume, row)) = writable.next()
        && row.changes != answer.changes
    {
        volume.tracker().note_write();
    }
}

/// The next steps of all disks: a command, which may be empty, and the counters to record.
fn plan(
    storage: &StorageNode,
    answer: &DiskCountersAnswer,
) -> (RecordCounters, Vec<(DiskId, Counter)>) {
    let mut command = RecordCounters {
        node: storage.id().0,
        ..RecordCounters::default()
    };
    let mut saves = Vec::new();
    let changes = answer.changes;
    for (volume, row) in listed(storage, answer) {
        command.generation = row.generation;
        let has_room = command.counters.len() + command.ahead.len() < DISKS_PER_ENTRY;
        let disk = row.disk.clone();
        match volume.next_step(row) {
            Step::Save(counter) => saves.push((volume.id(), counter)),
            Step::Rest => {}
            _ if !has_room => {}
            Step::Advance(row) => command.counters.push(DiskCounter { changes, ..row }),
            Step::AdvanceStale(row) => {
                command.counters.push(DiskCounter { changes, ..row });
                command.stale.push(disk);
            }
            Step::Ahead(generation) => {
                if disks_in(&answer.rollbacks, Rollback::Ahead).all(|known| *known != disk) {
                    command.ahead.push(DiskAhead { disk, generation });
                }
            }
        }
    }
    if !command.ahead.is_empty() {
        command.counters.clear();
        command.stale.clear();
    }
    (command, saves)
}

/// Returns the disk if it has not recorded the counter.
async fn save(
    storage: &StorageNode,
    disk: DiskId,
    counter: Counter,
    clock: &dyn Clock,
) -> Result<(), DiskId> {
    tokio::select! {
        biased;
        saved = storage.save_counter(disk, counter) => saved.map_err(|error| {
            tracing::debug!(%disk, %error, "the counter of a disk could not be recorded");
            disk
        }),
        () = clock.sleep(SAVE_WITHIN) => Err(disk),
    }
}

async fn propose(
    metadata: &dyn MetadataService,
    command: RecordCounters,
) -> Result<(), MetadataError> {
    for disk in command.stale.iter().map(hex::encode) {
        tracing::warn!(
            disk,
            "this disk has gone back in time and is stale: it is rechecked and repaired, and does not count as protection until then"
        );
    }
    for disk in command.ahead.iter().map(|one| hex::encode(&one.disk)) {
        tracing::error!(
            disk,
            "the metadata is older than this disk, so deletion is frozen: `cairn admin cluster` says how to continue"
        );
    }
    let reply = metadata.propose(0, 0, Command::RecordCounters(command));
    match reply.await?.refusal() {
        // The next round reads the rows that have changed.
        Refusal::None | Refusal::RowChanged => Ok(()),
        refusal => Err(MetadataError::Unavailable(format!("{refusal:?}"))),
    }
}

//! A commit group: jobs that share their writes, syncs and index batch.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cairn_model::planted::{Bug, planted};
use cairn_model::{ChunkId, Incarnation};
use cairn_rpc::{ShardDelete, ShardError, ShardFound};
use cairn_store::StoreError;
use cairn_world::AlignedBuf;
use tokio::sync::OwnedMutexGuard;

use super::{Ack, CommitState, Job};
use crate::format::writer::Finished;
use crate::format::{Tombstone, tombstone};
use crate::tuning::{MERGED_LEN, UNIT_U64};
use crate::volume::index::{Edit, Entry};
use crate::volume::ledger::{Place, Purpose};
use crate::volume::{Reservation, Volume};

/// A job and its result.
#[derive(Debug)]
struct Member {
    ack: Ack,
    verdict: Result<(), ShardError>,
    work: Work,
}

impl Member {
    /// Whether this is the record of a rebuild, which is durable but must be read back before it is
    /// live.
    fn is_held(&self) -> bool {
        match &self.work {
            Work::Finish { reservation, .. } => reservation.is_repair && self.verdict.is_ok(),
            Work::Delete(_) | Work::Release { .. } => false,
        }
    }
}

#[derive(Debug)]
enum Work {
    Finish {
        reservation: Arc<Reservation>,
        /// `None` after [`Group::stamp`].
        finished: Option<Box<Finished>>,
        /// Set by [`Group::stamp`].
        entry: Option<Entry>,
    },
    Delete(Vec<ShardDelete>),
    Release {
        shards: Vec<ShardFound>,
        _lock: OwnedMutexGuard<()>,
    },
}

/// Bytes to write, and the jobs that fail if the write fails.
#[derive(Debug)]
struct Write {
    segment: u64,
    offset: u64,
    bytes: AlignedBuf,
    members: Vec<usize>,
}

/// A tombstone to write, and the job it belongs to.
#[derive(Clone, Copy, Debug)]
struct NewTombstone {
    tombstone: Tombstone,
    member: usize,
    segment: u64,
}

/// A commit group in progress.
#[derive(Debug)]
pub(super) struct Group {
    members: Vec<Member>,
    writes: Vec<Write>,
    new_tombstones: Vec<NewTombstone>,
    tombstone_places: Vec<Place>,
}

impl Group {
    pub(super) fn new(jobs: Vec<Job>) -> Self {
        let members = jobs
            .into_iter()
            .map(|job| match job {
                Job::Finish {
                    reservation,
                    finished,
                    permit: _permit,
                    ack,
                } => Member {
                    ack,
                    verdict: Ok(()),
                    work: Work::Finish {
                        reservation,
                        finished: Some(finished),
                        entry: None,
                    },
                },
                Job::Delete { deletes, ack } => Member {
                    ack,
                    verdict: Ok(()),
                    work: Work::Delete(deletes),
                },
                Job::Release { shards, lock, ack } => Member {
                    ack,
                    verdict: Ok(()),
                    work: Work::Release {
                        shards,
                        _lock: lock,
                    },
                },
            })
            .collect();
        Self {
            members,
            writes: Vec::new(),
            new_tombstones: Vec::new(),
            tombstone_places: Vec::new(),
        }
    }

    /// Assigns sequences to all records and tombstones, in the order of the jobs, and encodes them.
    pub(super) fn stamp(
        &mut self,
        volume: &Volume,
        commit_state: &mut CommitState,
    ) -> Result<(), ShardError> {
        let mut arriving: BTreeSet<Incarnation> = BTreeSet::new();
        for (number, member) in self.members.iter_mut().enumerate() {
            let tombstones = match &mut member.work {
                Work::Finish {
                    reservation,
                    finished,
                    entry,
                } => {
                    let Some(finished) = finished.take() else {
                        continue;
                    };
                    let sequence = next(commit_state);
                    let shape = *finished.shape();
                    arriving.insert(shape.incarnation);
                    *entry = Some(Entry {
                        shape,
                        place: reservation.place,
                        sequence,
                        chunk: finished.chunk(),
                    });
                    reservation.seal();
                    self.writes
                        .extend(finished.seal(sequence).into_iter().map(|run| Write {
                            segment: reservation.place.segment,
                            offset: reservation.place.offset() + run.offset,
                            bytes: run.bytes,
                            members: vec![number],
                        }));
                    continue;
                }
                Work::Delete(deletes) => for_deletes(volume, deletes, &arriving, commit_state),
                Work::Release { shards, .. } => for_release(volume, shards),
            };
            let tombstones = tombstones.map_err(|error| volume.index_failed(&error))?;
            let new = tombstones.into_iter().map(|tombstone| NewTombstone {
                tombstone,
                member: number,
                segment: 0,
            });
            self.new_tombstones.extend(new);
        }
        self.place_tombstones(volume);
        Ok(())
    }

    /// Packs the tombstones of all jobs into units.
    fn place_tombstones(&mut self, volume: &Volume) {
        let Self {
            new_tombstones,
            members,
            writes,
            tombstone_places,
        } = self;
        for unit in new_tombstones.chunks_mut(tombstone::PER_UNIT) {
            let owners: Vec<usize> = unit.iter().map(|tombstone| tombstone.member).collect();
            let found = volume.reserve(Purpose::Tombstone).and_then(|place| {
                let salt = volume.salt(place.segment);
                let salt = salt.ok_or(ShardError::Refused(
                    "the segment of the reservation does not exist",
                ))?;
                Ok((place, salt))
            });
            let (place, salt) = match found {
                Ok(found) => found,
                Err(error) => {
                    condemn(members, &owners, &no_room(error));
                    continue;
                }
            };
            unit.iter_mut()
                .for_each(|tombstone| tombstone.segment = place.segment);
            let tombstones: Vec<Tombstone> =
                unit.iter().map(|tombstone| tombstone.tombstone).collect();
            write_tombstones(
                writes,
                Write {
                    segment: place.segment,
                    offset: place.offset(),
                    bytes: tombstone::encode(&tombstones, salt, place.unit),
                    members: owners,
                },
            );
            tombstone_places.push(place);
        }
    }

    /// Writes everything, with adjacent writes merged.
    pub(super) fn write(&mut self, volume: &Volume) -> Result<(), ShardError> {
        let mut writes = std::mem::take(&mut self.writes);
        writes.sort_by_key(|write| (write.segment, write.offset));
        for run in merge(writes) {
            let written = volume
                .files
                .get(run.segment)
                .and_then(|file| file.write_at(run.bytes.as_slice(), run.offset));
            if let Err(error) = written {
                match volume.write_failed("a write", &error) {
                    failed @ ShardError::Failed(_) => return Err(failed),
                    shortage => condemn(&mut self.members, &run.members, &shortage),
                }
            }
        }
        Ok(())
    }

    /// Syncs each file with new records or tombstones once. If a sync fails, the disk becomes
    /// read-only.
    pub(super) fn sync(&self, volume: &Volume) -> Result<(), ShardError> {
        let finishes = self.members.iter().filter_map(|member| match &member.work {
            Work::Finish { reservation, .. } => Some(reservation.place.segment),
            Work::Delete(_) | Work::Release { .. } => None,
        });
        let touched: BTreeSet<u64> = finishes
            .chain(self.tombstone_places.iter().map(|place| place.segment))
            .collect();
        sync_before_ack(volume, &touched)
    }

    /// Updates the index for everything that is durable now. The order within a group does not
    /// matter, because the sequences decide.
    pub(super) fn settle(&self, edit: &mut Edit) -> Result<(), StoreError> {
        for member in &self.members {
            let Work::Finish {
                entry: Some(entry), ..
            } = &member.work
            else {
                continue;
            };
            if member.is_held() {
                // From now on a delete must cover this record. Whether it becomes live is decided
                // later.
                edit.hold(entry);
            } else if member.verdict.is_ok() {
                edit.land(entry)?;
            } else {
                // The record may be complete on disk, so a later delete must still cover it.
                edit.add_dead(entry)?;
            }
        }
        let durable = self.new_tombstones.iter().filter(|tombstone| {
            self.members
                .get(tombstone.member)
                .is_some_and(|member| member.verdict.is_ok())
        });
        for new in durable {
            edit.delete(&new.tombstone, new.segment)?;
        }
        Ok(())
    }

    /// Passes the records of rebuilds to their reservations, which wait for the read-back.
    pub(super) fn hand_over(&self) {
        for member in self.members.iter().filter(|member| member.is_held()) {
            if let Work::Finish {
                reservation,
                entry: Some(entry),
                ..
            } = &member.work
            {
                reservation.hold(*entry);
            }
        }
    }

    /// Ends the reservations of the tombstone units. Those of records end with the update of the
    /// index.
    pub(super) fn release_tombstones(&self, volume: &Volume) {
        let mut ledger = volume.ledger();
        for place in &self.tombstone_places {
            ledger.add_garbage(*place);
        }
    }

    /// Sends the results to the callers.
    pub(super) fn answer(self, outcome: Result<(), ShardError>) {
        for member in self.members {
            // The caller may no longer be waiting.
            let _gone = member.ack.send(outcome.clone().and(member.verdict));
        }
    }
}

/// The tombstones that delete whole incarnations. One without records on this disk needs none.
fn for_deletes(
    volume: &Volume,
    deletes: &[ShardDelete],
    arriving: &BTreeSet<Incarnation>,
    commit_state: &mut CommitState,
) -> Result<Vec<Tombstone>, StoreError> {
    let mut tombstones = Vec::new();
    for &ShardDelete { chunk, incarnation } in deletes {
        if arriving.contains(&incarnation) || volume.index.needs_tombstone(incarnation, chunk)? {
            tombstones.push(Tombstone {
                incarnation,
                chunk,
                sequence: next(commit_state),
            });
        }
    }
    Ok(tombstones)
}

/// The tombstones that delete single shards. A tombstone names no shard, so its sequence is just above theirs. It then
/// spares the shard of another slot that came to this disk later.
fn for_release(volume: &Volume, shards: &[ShardFound]) -> Result<Vec<Tombstone>, StoreError> {
    let mut numbers: BTreeMap<(Incarnation, ChunkId), Vec<u8>> = BTreeMap::new();
    for one in shards {
        let of_incarnation = numbers.entry((one.incarnation, one.chunk)).or_default();
        of_incarnation.push(one.shard);
    }
    let mut tombstones = Vec::new();
    for ((incarnation, chunk), numbers) in numbers {
        let sequence = volume
            .index
            .sequence_to_release(incarnation, chunk, &numbers)?;
        tombstones.extend(sequence.map(|sequence| Tombstone {
            incarnation,
            chunk,
            sequence,
        }));
    }
    Ok(tombstones)
}

/// A delete is acknowledged only after its tombstone was written.
fn write_tombstones(writes: &mut Vec<Write>, write: Write) {
    if !planted(Bug::DeleteWithoutTombstone) {
        writes.push(write);
    }
}

/// A job is acknowledged only after its files were synced.
fn sync_before_ack(volume: &Volume, segments: &BTreeSet<u64>) -> Result<(), ShardError> {
    if planted(Bug::StoreAckBeforeFsync) {
        return Ok(());
    }
    volume.sync_segments(segments)
}

fn next(commit_state: &mut CommitState) -> u64 {
    let sequence = commit_state.next_sequence;
    commit_state.next_sequence = commit_state.next_sequence.saturating_add(1);
    sequence
}

/// A delete cannot fail with `Full`. Its caller tries again later.
fn no_room(error: ShardError) -> ShardError {
    match error {
        ShardError::Full => ShardError::Unavailable("there is no space for a tombstone".to_owned()),
        other => other,
    }
}

/// Marks jobs as failed. If one tombstone of a delete fails, the whole delete fails and must be
/// repeated.
fn condemn(members: &mut [Member], numbers: &[usize], error: &ShardError) {
    for number in numbers {
        if let Some(member) = members.get_mut(*number) {
            member.verdict = Err(match &member.work {
                Work::Finish { .. } => error.clone(),
                Work::Delete(_) | Work::Release { .. } => no_room(error.clone()),
            });
        }
    }
}

/// Merges adjacent writes up to [`MERGED_LEN`]. They must be sorted.
fn merge(writes: Vec<Write>) -> Vec<Write> {
    let mut runs: Vec<Vec<Write>> = Vec::new();
    let mut length = 0;
    for write in writes {
        let touches = runs.last().and_then(|run| run.last()).is_some_and(|last| {
            last.segment == write.segment && last.offset + last.bytes.len() as u64 == write.offset
        });
        match runs.last_mut() {
            Some(run) if touches && length + write.bytes.len() <= MERGED_LEN => {
                length += write.bytes.len();
                run.push(write);
            }
            _ => {
                length = write.bytes.len();
                runs.push(vec![write]);
            }
        }
    }
    runs.into_iter().filter_map(join).collect()
}

/// Joins adjacent writes into one.
fn join(mut run: Vec<Write>) -> Option<Write> {
    if run.len() < 2 {
        return run.pop();
    }
    let length = run.iter().map(|write| write.bytes.len()).sum();
    // The loop below fills the whole buffer.
    let mut bytes = AlignedBuf::unfilled(length);
    let (segment, offset) = run.first().map(|write| (write.segment, write.offset))?;
    debug_assert!(offset.is_multiple_of(UNIT_U64));
    let mut rest = bytes.as_mut_slice();
    for write in &run {
        let (now, later) = rest.split_at_mut_checked(write.bytes.len())?;
        now.copy_from_slice(write.bytes.as_slice());
        rest = later;
    }
    let members: BTreeMap<usize, ()> = run
        .into_iter()
        .flat_map(|write| write.members)
        .map(|member| (member, ()))
        .collect();
    Some(Write {
        segment,
        offset,
        bytes,
        members: members.into_keys().collect(),
    })
}

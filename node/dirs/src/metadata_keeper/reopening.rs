//! Stops a voter whose directory has failed, and opens its metadata again.
//!
//! ```text
//!   stop ─> a complete copy works ─────────────────────────────> continue from it
//!       └─> none has worked for a while, and there are others ─> begin empty in a spare directory, and rejoin
//!                                                                  └─> not admitted, and a complete copy is back
//! ```
//!
//! A rejoin touches no complete copy, and no superblock until it has ended. So if several voters lose their disks at once and no
//! majority can admit them, each of them can still go back.

use std::path::PathBuf;
use std::time::Duration;

use cairn_host::Fatal;
use cairn_metadata::raft::RaftHost;
use cairn_model::limits;
use cairn_world::lock;

use super::place::{Obstacle, Probed};
use super::voter::ReopenError;
use super::{FAULT_ROUNDS, ROUND, Rounds, Unfinished, faults};
use crate::data_dirs::OpenMirror;

/// The longest pause between two attempts to open the metadata again.
const REOPEN_PAUSE_MAX: Duration = Duration::from_secs(16);
/// How long a voter waits for a complete copy before the other voters rebuild its metadata.
const REBUILD_AFTER: Duration = Duration::from_secs(30);

/// Why a voter leaves the directory that it reads.
pub(super) enum Departure {
    /// The directory has failed.
    Failure,
    /// The directory is slow, and this one has a complete copy.
    Slowness(PathBuf),
    /// This directory has a complete copy, and is the better place.
    Move(PathBuf),
    /// The rejoin lacks a majority, and a copy that it was to replace works again.
    Return,
}

/// What a voter knows while its metadata is closed.
struct Closed {
    /// The directory that was read.
    source: PathBuf,
    /// The directories that have everything.
    complete: Vec<PathBuf>,
    is_provisional: bool,
    target: Option<PathBuf>,
    /// The directory that has failed is the last resort until then.
    avoided_until: Duration,
    /// When the other voters may rebuild the metadata, if there are enough of them.
    rebuild_from: Option<Duration>,
    /// The bytes of the metadata.
    len: u64,
}

impl Rounds<'_> {
    /// Stops the voter, and opens it again as soon as that is possible.
    pub(super) async fn reopen(&mut self, cause: &str, departure: Departure) -> Result<(), Fatal> {
        let keeper = self.keeper;
        let is_alone = keeper.host().is_alone();
        let mut closed = self.close(cause, departure);
        *lock(&keeper.voter.world.health.metadata_copies) = Some(0);
        let (mut obstacle, mut pause) = (None, ROUND);
        loop {
            // A rejoin may have started another host meanwhile.
            keeper.host().suspend(cause.to_owned());
            let mut attempt = self.open_complete(&mut closed).await;
            let is_due = |from| keeper.clock().monotonic() >= from;
            if matches!(attempt, None | Some(Err(ReopenError::ForNow(..))))
                && closed.rebuild_from.is_some_and(is_due)
            {
                attempt = self.begin_rebuild(&closed).await.or(attempt);
            }
            match attempt {
                None => {}
                Some(Ok(())) => return Ok(()),
                Some(Err(ReopenError::ForGood(failure))) => return Err(failure),
                Some(Err(ReopenError::ForNow(error, _))) => {
                    tracing::error!(%error, "the metadata could not be opened again, it will be tried again");
                    obstacle = Some(error);
                }
            }
            let fault = faults::suspended(&closed.source, cause, obstacle.as_ref(), is_alone);
            *lock(&keeper.faults) = vec![fault];
            keeper.clock().sleep(pause).await;
            // A look at the disks is cheap, whereas a failed attempt may have read all of the metadata.
            if obstacle.is_some() {
                pause = REOPEN_PAUSE_MAX.min(2 * pause);
            }
        }
    }

    fn close(&mut self, cause: &str, departure: Departure) -> Closed {
        let keeper = self.keeper;
        let (host, old) = (keeper.host(), keeper.mirror());
        tracing::error!(dir = %old.source.display(), cause, "this voter stops using its metadata here, and continues from a complete copy that works");
        let (has_others, len) = (has_other_voters(host), host.stored_len());
        host.suspend(format!("{}: {cause}", old.source.display()));
        let (mut complete, mut is_provisional) = (old.close(), old.is_provisional);
        self.retire(&old, Some(host));
        let (target, has_failed) = match departure {
            Departure::Failure => (None, true),
            Departure::Slowness(target) => (Some(target), true),
            Departure::Move(target) => (Some(target), false),
            Departure::Return => {
                (complete, is_provisional) = (std::mem::take(&mut self.given_up), false);
                (None, false)
            }
        };
        let (mut avoided_until, now) = (Duration::ZERO, keeper.clock().monotonic());
        let place = self.places.iter_mut().find(|place| place.dir == old.source);
        if let Some(place) = place.filter(|_| has_failed) {
            avoided_until = place.note_loss(cause.to_owned(), now);
            avoided_until = avoided_until.min(now + REOPEN_PAUSE_MAX);
            // Opening another copy can take minutes, in which no round runs.
            let fault = faults::abandoned(&old.source, cause);
            let mut named = lock(&keeper.faults);
            named.retain(|known| known.part != fault.part);
            named.push(fault);
        }
        Closed {
            source: old.source,
            complete,
            is_provisional,
            target,
            avoided_until,
            // A provisional mirror does not know which directories have a current copy.
            rebuild_from: (has_others && !is_provisional).then_some(now + REBUILD_AFTER),
            len,
        }
    }

    /// Continues from the complete copies that work. Returns `None` if there is none.
    async fn open_complete(&mut self, closed: &mut Closed) -> Option<Result<(), ReopenError>> {
        let (mut dirs, now) = (closed.complete.clone(), self.keeper.clock().monotonic());
        dirs.retain(|dir| *dir != closed.source || now >= closed.avoided_until);
        let working = self.probe(&dirs).await.into_iter();
        let working = working.filter(|(_, probed)| probed.has_log);
        let mut working: Vec<PathBuf> = working.map(|(dir, _)| dir).collect();
        if working.is_empty() {
            return None;
        }
        working.sort_by_key(|dir| Some(dir) != closed.target.as_ref());
        working.truncate(limits::METADATA_COPIES);
        let opened = self.open(working, closed.is_provisional).await;
        if let Err(ReopenError::ForNow(_, Some(mirror))) = &opened {
            closed.complete = mirror.close();
        }
        Some(opened)
    }

    /// Begins to rejoin in a spare directory. Returns `None` if there is none.
    async fn begin_rebuild(&mut self, closed: &Closed) -> Option<Result<(), ReopenError>> {
        let dir = self.spare(&closed.complete, closed.len).await?;
        tracing::error!(dir = %dir.display(), "no complete copy of the metadata works. This member does not vote until it has rebuilt its metadata from the other voters in this directory, which it does by itself, and keeps its shards");
        let opened = self.open(vec![dir.clone()], true).await;
        if opened.is_ok() {
            self.given_up.clone_from(&closed.complete);
            self.given_up.retain(|other| *other != dir);
        }
        Some(opened)
    }

    /// A directory that works, has room for `len` bytes of metadata, and has no copy that must be kept.
    pub(super) async fn spare(&mut self, complete: &[PathBuf], len: u64) -> Option<PathBuf> {
        let places = self.places.iter();
        let places = places.filter(|place| place.obstacle != Some(Obstacle::OtherHistory));
        let dirs: Vec<PathBuf> = places.map(|place| place.dir.clone()).collect();
        let working = self.probe(&dirs).await;
        let is_spare = |(dir, probed): &(PathBuf, Probed)| {
            !(complete.contains(dir) && probed.has_log) && self.keeper.has_room(probed, len)
        };
        working.into_iter().find(is_spare).map(|(dir, _)| dir)
    }

    /// Whether a voter that the others have not admitted for a while can go back to its own metadata.
    pub(super) async fn can_return(&mut self) -> bool {
        let waits = !self.given_up.is_empty() && self.keeper.host().awaits_admission();
        if self.admission.observe(waits.then_some(0)) < FAULT_ROUNDS {
            return false;
        }
        let dirs = self.given_up.clone();
        let working = self.probe(&dirs).await;
        working.iter().any(|(_, probed)| probed.has_log)
    }

    async fn open(&mut self, dirs: Vec<PathBuf>, is_provisional: bool) -> Result<(), ReopenError> {
        let keeper = self.keeper;
        let opened = keeper
            .voter
            .reopen(&self.runtime, dirs, is_provisional)
            .await;
        if let Err(ReopenError::ForNow(_, Some(mirror))) = &opened {
            mirror.close();
            self.retire(mirror, None);
        }
        let (next, mirror) = opened?;
        tracing::warn!(dir = %mirror.source.display(), "this voter continues with the metadata in this directory");
        // The status must not assume the usual number of copies until the next round.
        next.set_copies(mirror.copies.count());
        next.set_copies_wanted(keeper.copy_rule.alone);
        *lock(&keeper.mirror) = mirror;
        keeper.host.continue_with(next);
        self.hanging = Unfinished::default();
        self.reading = Unfinished::default();
        self.admission = Unfinished::default();
        (self.full, self.until_move) = (0, super::MOVE_ROUNDS);
        self.publish_faults();
        Ok(())
    }

    /// Makes every directory wait until a closed mirror and its host have let go of it.
    fn retire(&mut self, mirror: &OpenMirror, host: Option<&RaftHost>) {
        for place in &mut self.places {
            place.retire(mirror, host);
        }
        self.claiming = None;
    }
}

/// Whether the other voters are a majority without this one. A member that rejoins may not know them yet.
pub(super) fn has_other_voters(host: &RaftHost) -> bool {
    host.members().voters.len() > 2 || host.is_rejoining()
}

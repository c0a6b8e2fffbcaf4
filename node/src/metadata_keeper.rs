//! Keeps the metadata of a running voter on disks that work, and names those that do not.
//!
//! | the directory | evidence | what happens |
//! |---|---|---|
//! | has lost its copy, or was missing | it works again | it gets a copy, unless enough others have one |
//! | is read | errors, or an operation that does not end | the voter continues from another copy, or waits for this one |
//! | is read | it is full, or `--metadata-dir` is back | a voter with little metadata moves to a copy with room |
//!
//! The keeper itself never touches a disk: see [`place`]. [`voter`] opens the metadata, and [`faults`] has the texts.

mod faults;
mod place;
mod voter;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_metadata::keys::Keys;
use cairn_metadata::mirror::CopyState;
use cairn_metadata::raft::RaftHost;
use cairn_model::limits;
use cairn_world::{Clock, Fault, FaultSource, Space, lock};
use tokio::sync::oneshot::{self, error::TryRecvError};

use crate::Fatal;
use crate::data_dirs::{self, MetadataDirs, OpenMirror};
use crate::fast_dirs::FastDirs;
use crate::identity::Directories;
use place::{Place, PlaceKind, Refill, on_thread};
use voter::ReopenError;
pub(crate) use voter::{Voter, others_can_rebuild};

/// Durations of faults are counted in rounds, so that a pause of the whole machine is none.
const ROUND: Duration = Duration::from_secs(1);
/// Rounds after which an unfinished operation counts as a hang.
const FAULT_ROUNDS: u32 = 10;
/// Rounds after which a lack of space counts as lasting. Clients do not repeat the uploads that are rejected meanwhile.
const FULL_ROUNDS: u32 = 3;
/// Rounds between two looks for a better directory, while the one that is read still works.
const MOVE_ROUNDS: u32 = 10;
/// How long a directory may take to show that it works.
const PROBE_WITHIN: Duration = Duration::from_secs(3);
/// How long a move waits for an orderly stop.
const STOP_WITHIN: Duration = Duration::from_secs(10);
/// The longest pause between two attempts to open the metadata again.
const REOPEN_PAUSE_MAX: Duration = Duration::from_secs(16);
/// A voter that works moves only if it has at most this much metadata, because it serves nothing while it copies its rows.
const MOVE_LEN_MAX: u64 = 2 * limits::GIB;

/// The keeper of one voter's metadata.
pub(crate) struct MetadataKeeper {
    voter: Voter,
    host: RaftHost,
    mirror: Arc<Mutex<OpenMirror>>,
    directories: Arc<Directories>,
    /// The directories that may get a copy, in the order in which they are preferred.
    dirs: Vec<(PathBuf, PlaceKind)>,
    keys: Arc<Keys>,
    faults: Mutex<Vec<Fault>>,
}

impl std::fmt::Debug for MetadataKeeper {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MetadataKeeper").finish_non_exhaustive()
    }
}

impl FaultSource for MetadataKeeper {
    fn faults(&self) -> Vec<Fault> {
        lock(&self.faults).clone()
    }
}

impl MetadataKeeper {
    /// `directories` are the data directories that may hold a copy.
    pub(crate) fn new(
        voter: Voter,
        host: &RaftHost,
        opened: &MetadataDirs,
        directories: Directories,
        fast: &FastDirs,
        keys: &Arc<Keys>,
    ) -> Arc<Self> {
        let fast = fast.chosen_for_metadata().into_iter();
        let data = directories.paths.iter().chain(&directories.left_out);
        let dirs = fast.map(|dir| (dir.clone(), PlaceKind::Fast));
        let dirs = dirs.chain(data.map(|dir| (dir.clone(), PlaceKind::Data)));
        let keeper = Arc::new(Self {
            dirs: dirs.collect(),
            voter,
            host: host.clone(),
            mirror: Arc::clone(&opened.mirror),
            directories: Arc::new(directories),
            keys: Arc::clone(keys),
            faults: Mutex::default(),
        });
        keeper.voter.world.health.watch(&keeper);
        keeper
    }

    /// How many copies there should be.
    pub(crate) fn copies_wanted(&self) -> usize {
        self.dirs.len().min(limits::METADATA_COPIES)
    }

    /// Does the work for as long as the future is polled. Returns after a failure that no other disk would help with.
    pub(crate) async fn run(&self) -> Fatal {
        let place = |(dir, kind): &(PathBuf, PlaceKind)| {
            Place::new(dir.clone(), *kind, Arc::clone(&self.directories))
        };
        let mut rounds = Rounds {
            keeper: self,
            places: self.dirs.iter().map(place).collect(),
            operation: None,
            hanging: 0,
            full: 0,
            until_move: MOVE_ROUNDS,
            claiming: None,
        };
        loop {
            if let Err(failure) = rounds.round().await {
                let source = self.mirror().source;
                *lock(&self.faults) = vec![faults::failed_for_good(&source, &failure)];
                return failure;
            }
            self.clock().sleep(ROUND).await;
        }
    }

    fn host(&self) -> &RaftHost {
        self.host.latest()
    }

    fn mirror(&self) -> OpenMirror {
        lock(&self.mirror).clone()
    }

    fn clock(&self) -> &dyn Clock {
        self.voter.world.clock.as_ref()
    }

    async fn within<T>(&self, limit: Duration, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            done = work => Some(done),
            () = self.clock().sleep(limit) => None,
        }
    }
}

/// What the keeper remembers from one round to the next.
struct Rounds<'a> {
    keeper: &'a MetadataKeeper,
    places: Vec<Place>,
    /// The oldest unfinished operation in the directory that is read.
    operation: Option<u64>,
    /// The rounds for which that operation has been unfinished.
    hanging: u32,
    /// The rounds for which that directory has lacked space.
    full: u32,
    until_move: u32,
    claiming: Option<oneshot::Receiver<std::io::Result<()>>>,
}

impl Rounds<'_> {
    async fn round(&mut self) -> Result<(), Fatal> {
        let (host, mirror) = (self.keeper.host(), self.keeper.mirror());
        let operation = mirror.copies.oldest_operation();
        let is_same = std::mem::replace(&mut self.operation, operation) == operation;
        let count = |rounds: u32, holds: bool| if holds { rounds.saturating_add(1) } else { 0 };
        self.hanging = count(self.hanging, is_same && operation.is_some());
        self.full = count(self.full, host.lacks_room());
        if let Some(cause) = self.failure(&mirror).await? {
            return self.reopen(&cause, None).await;
        }
        if self.hanging >= FAULT_ROUNDS {
            // If the other disks hang too, the cause is not this disk.
            let others = self.probe(&self.other_copies(&mirror)).await;
            if !others.is_empty() && mirror.copies.oldest_operation() == operation {
                return self.reopen("the disk does not respond", None).await;
            }
        } else if let Some((target, cause)) = self.better_place(&mirror).await {
            self.keeper.within(STOP_WITHIN, host.shutdown()).await;
            return self.reopen(cause, Some(target)).await;
        }
        if mirror.is_provisional {
            self.claim(&mirror);
        } else {
            self.refill();
        }
        *lock(&self.keeper.faults) = faults::of_running(self);
        Ok(())
    }

    /// How the directory that is read has failed. Returns an error if the voter has failed on a disk that works.
    async fn failure(&mut self, mirror: &OpenMirror) -> Result<Option<String>, Fatal> {
        let host = self.keeper.host();
        if let CopyState::Failed(why) = mirror.state(&mirror.source) {
            return Ok(Some(why));
        }
        let Some(reason) = host.metrics().failure else {
            return Ok(None);
        };
        if let Some(cause) = host.disk_failure().filter(|_| !host.lacks_snapshot()) {
            return Ok(Some(cause));
        }
        let source = std::slice::from_ref(&mirror.source);
        if self.probe(source).await.is_empty() {
            return Ok(Some(reason));
        }
        mirror.copies.leave_first(&reason);
        Err(Fatal::new("the metadata failed", reason))
    }

    /// The directories with a complete copy that is not read.
    fn other_copies(&self, mirror: &OpenMirror) -> Vec<PathBuf> {
        let dirs = self.places.iter().map(|place| &place.dir);
        let has_copy = |dir: &&PathBuf| mirror.state(dir) == CopyState::Complete;
        let others = dirs.filter(|dir| **dir != mirror.source).filter(has_copy);
        others.cloned().collect()
    }

    /// Those of `dirs` that take writes, with their space, in the order in which they are preferred.
    async fn probe(&mut self, dirs: &[PathBuf]) -> Vec<(PathBuf, Space)> {
        let keeper = self.keeper;
        let places = self.places.iter_mut();
        let mut asked: Vec<&mut Place> = places.filter(|one| dirs.contains(&one.dir)).collect();
        let now = keeper.clock().monotonic();
        asked.iter_mut().for_each(|place| place.begin_probe(now));
        let deadline = now + PROBE_WITHIN;
        let mut working = Vec::new();
        for place in asked {
            let left = deadline.saturating_sub(keeper.clock().monotonic());
            if let Some(Some(space)) = keeper.within(left, place.probed()).await {
                working.push((place.dir.clone(), space));
            }
        }
        working
    }

    /// A complete copy that a working voter should read instead, and why.
    async fn better_place(&mut self, mirror: &OpenMirror) -> Option<(PathBuf, &'static str)> {
        self.until_move = self.until_move.saturating_sub(1);
        let (host, mut dirs) = (self.keeper.host(), self.other_copies(mirror));
        let cause = if self.full >= FULL_ROUNDS {
            "the disk is nearly full"
        } else {
            let fast = self.places.iter().find(|one| one.kind == PlaceKind::Fast);
            dirs.retain(|dir| fast.is_some_and(|fast| fast.dir == *dir));
            "--metadata-dir is back"
        };
        let len = host.stored_len();
        if dirs.is_empty() || self.until_move > 0 || len > MOVE_LEN_MAX || host.is_rejoining() {
            return None;
        }
        self.until_move = MOVE_ROUNDS;
        let keep_free = self.keeper.voter.keep_free;
        // The directory needs room for a store and for the next checkpoint, or the voter would soon move again.
        let has_room = |(_, space): &(PathBuf, Space)| {
            let reserve = data_dirs::settings(space.total, keep_free).metadata_room(space.total);
            space.free >= 2 * (reserve + len)
        };
        let (target, _) = self.probe(&dirs).await.into_iter().find(has_room)?;
        Some((target, cause))
    }

    /// Stops the voter, and opens it again as soon as a complete copy works. `target` is the copy to read, if the voter
    /// moves by choice.
    async fn reopen(&mut self, cause: &str, target: Option<PathBuf>) -> Result<(), Fatal> {
        let keeper = self.keeper;
        let (host, old) = (keeper.host(), keeper.mirror());
        tracing::error!(dir = %old.source.display(), cause, "this voter stops using its metadata here, and continues from a complete copy that works");
        let is_alone = host.is_alone();
        host.suspend(format!("{}: {cause}", old.source.display()));
        let mut complete = old.close();
        self.retire(&old, Some(host));
        // The directory that has failed is the last resort.
        let (mut avoided_until, now) = (Duration::ZERO, keeper.clock().monotonic());
        if let Some(place) = self.place(&old.source).filter(|_| target.is_none()) {
            avoided_until = place.note_loss(cause.to_owned(), now);
            avoided_until = avoided_until.min(now + REOPEN_PAUSE_MAX);
        }
        let (mut obstacle, mut pause) = (None, ROUND);
        loop {
            // A rejoin may have started another host meanwhile.
            keeper.host().suspend(cause.to_owned());
            let mut dirs = complete.clone();
            dirs.retain(|dir| *dir != old.source || keeper.clock().monotonic() >= avoided_until);
            let working = self.probe(&dirs).await.into_iter();
            let mut working: Vec<PathBuf> = working.map(|(dir, _)| dir).collect();
            working.sort_by_key(|dir| Some(dir) != target.as_ref());
            working.truncate(limits::METADATA_COPIES);
            if !working.is_empty() {
                match keeper.voter.reopen(working, old.is_provisional).await {
                    Ok((next, mirror)) => {
                        self.resume(next, mirror);
                        return Ok(());
                    }
                    Err(ReopenError::ForGood(failure)) => return Err(failure),
                    Err(ReopenError::ForNow(error, opened)) => {
                        tracing::error!(%error, "the metadata could not be opened again, it will be tried again");
                        if let Some(opened) = opened {
                            complete = opened.close();
                            self.retire(&opened, None);
                        }
                        obstacle = Some(error);
                    }
                }
            }
            let fault = faults::suspended(&old.source, cause, obstacle.as_ref(), is_alone);
            *lock(&keeper.faults) = vec![fault];
            keeper.clock().sleep(pause).await;
            // A look at the disks is cheap, whereas a failed attempt may have read all of the metadata.
            if obstacle.is_some() {
                pause = REOPEN_PAUSE_MAX.min(2 * pause);
            }
        }
    }

    fn place(&mut self, dir: &Path) -> Option<&mut Place> {
        self.places.iter_mut().find(|place| place.dir == dir)
    }

    /// Makes every directory wait until a closed mirror and its host have let go of it.
    fn retire(&mut self, mirror: &OpenMirror, host: Option<&RaftHost>) {
        for place in &mut self.places {
            place.retire(mirror, host);
        }
        self.claiming = None;
    }

    fn resume(&mut self, next: RaftHost, mirror: OpenMirror) {
        tracing::warn!(dir = %mirror.source.display(), "this voter continues with the metadata in this directory");
        *lock(&self.keeper.mirror) = mirror;
        self.keeper.host.continue_with(next);
        (self.operation, self.hanging, self.full) = (None, 0, 0);
        self.until_move = MOVE_ROUNDS;
        lock(&self.keeper.faults).clear();
    }

    /// Lets metadata that the other voters have rebuilt outrank the copies that were missing.
    fn claim(&mut self, mirror: &OpenMirror) {
        let Some(claiming) = &mut self.claiming else {
            if !self.keeper.host().is_rejoining() {
                let (copies, now) = (mirror.copies.clone(), self.keeper.clock().wall());
                self.claiming = Some(on_thread(move || copies.claim(now)));
            }
            return;
        };
        match claiming.try_recv() {
            Err(TryRecvError::Empty) => return,
            Ok(Ok(())) => lock(&self.keeper.mirror).is_provisional = false,
            Ok(Err(error)) => {
                tracing::warn!(%error, "the rebuilt metadata cannot be mirrored yet, it will be tried again");
            }
            Err(TryRecvError::Closed) => {}
        }
        self.claiming = None;
    }

    /// Offers the mirror the directories that it lacks.
    fn refill(&mut self) {
        let keeper = self.keeper;
        let mirror = {
            let mut mirror = lock(&keeper.mirror);
            for (dir, _) in &keeper.dirs {
                if !mirror.places.contains(dir) {
                    mirror.places.push(dir.clone());
                }
            }
            mirror.clone()
        };
        let is_filling = |dir: &&PathBuf| mirror.state(dir) == CopyState::Filling;
        let copies = mirror.copies.count() + mirror.places.iter().filter(is_filling).count();
        let now = keeper.clock().monotonic();
        let is_short = copies < keeper.copies_wanted();
        let due = self.places.iter_mut().filter_map(|place| {
            let is_wanted = is_short || place.kind == PlaceKind::Fast;
            let since = place.observe(&mirror.state(&place.dir), is_wanted, now)?;
            Some((since, place))
        });
        // One at a time, so that the next round knows whether another copy is needed.
        let Some((_, place)) = due.min_by_key(|(since, _)| *since) else {
            return;
        };
        let copies = match place.kind {
            // The other copies stay until the voter has moved back to `--metadata-dir`.
            PlaceKind::Fast => usize::MAX,
            PlaceKind::Data => keeper.copies_wanted(),
        };
        place.begin_refill(Refill {
            mirror,
            copies,
            keys: Arc::clone(&keeper.keys),
        });
    }
}

//! Keeps the metadata of a running voter on disks that work, and names those that do not.
//!
//! | the directory | evidence | what happens |
//! |---|---|---|
//! | has lost its copy, or was missing | it works again | it gets a copy, unless enough others have one |
//! | is a data directory with a copy | the others have enough copies | it loses the copy, so that commits do not wait for it |
//! | is read | errors, or an operation that does not end | the voter continues from another copy, or waits for this one |
//! | is read | it is full or slow, or `--metadata-dir` is back | a voter with little metadata moves to a copy with room |
//! | has another copy | it is slow | it loses the copy until it is quick again ([`pace`]) |
//! | has a copy | its folder was deleted or moved | it loses the copy, unless the open files are all that is left |
//! | is on a removed disk | the others have enough copies | it loses the copy for good ([`removed_disks`]) |
//! | has the last complete copy | it has failed for a while | the other voters rebuild the metadata ([`reopening`]) |
//!
//! The keeper itself never touches a disk: see [`place`]. [`voter`] opens the metadata, and [`faults`] has the texts.

mod faults;
mod pace;
mod place;
mod removed_disks;
mod reopening;
mod voter;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use cairn_host::{Fatal, dir_probe};
use cairn_keys::MasterKey;
use cairn_metadata::keys::Keys;
use cairn_metadata::mirror::CopyState;
use cairn_metadata::raft::{Impairment, RaftHost};
use cairn_metadata::recorded_check;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_model::limits;
use cairn_state::query;
use cairn_world::real::{io_errors, runtime};
use cairn_world::{Clock, Fault, FaultSource, Space, lock};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::oneshot::{self, error::TryRecvError};

use crate::copy_rule::CopyRule;
use crate::data_dirs::{self, MetadataDirs, OpenMirror};
use crate::fast_dirs::FastDirs;
use crate::identity::{Directories, sealed};
use place::{Obstacle, Place, PlaceKind, Probed, Refill, on_thread};
use removed_disks::Vacancy;
use reopening::Departure;
pub use voter::Voter;

/// Durations of faults are counted in rounds, so that a pause of the whole machine is none.
const ROUND: Duration = Duration::from_secs(1);
/// Rounds after which an unfinished operation counts as a hang.
const FAULT_ROUNDS: u32 = 10;
/// Rounds after which a lack of space counts as lasting. Clients do not repeat the uploads that are rejected meanwhile.
const FULL_ROUNDS: u32 = 3;
/// Rounds between two looks for a better directory, while the one that is read still works.
const MOVE_ROUNDS: u32 = 10;
/// Rounds for which there are too many copies before one is given up. A new voter has proven itself by then.
const SURPLUS_ROUNDS: u32 = 10;
/// How long a directory may take to show that it works.
const PROBE_WITHIN: Duration = Duration::from_secs(3);
/// How long a move waits for an orderly stop.
const STOP_WITHIN: Duration = Duration::from_secs(10);
/// A voter that works moves only if it has at most this much metadata, because it serves nothing while it copies its rows.
const MOVE_LEN_MAX: u64 = 2 * limits::GIB;

const VANISHED: &str = "its folder `metadata` was deleted, moved or unmounted";

/// The keeper of one voter's metadata.
pub struct MetadataKeeper {
    voter: Voter,
    host: RaftHost,
    mirror: Arc<Mutex<OpenMirror>>,
    directories: Arc<Directories>,
    /// The directories that may get a copy, in the order in which they are preferred.
    dirs: Vec<(PathBuf, PlaceKind)>,
    /// The directories among them that the start went without.
    missing_at_start: Vec<PathBuf>,
    copy_rule: CopyRule,
    /// See [`FastDirs::neighbours`].
    neighbours: Vec<(PathBuf, Vec<PathBuf>)>,
    keys: Arc<Keys>,
    /// The data directories whose disks were removed from the store.
    removed: Mutex<BTreeMap<PathBuf, Vacancy>>,
    /// The faults as of the last round.
    faults: Mutex<Vec<Fault>>,
}

impl std::fmt::Debug for MetadataKeeper {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MetadataKeeper").finish_non_exhaustive()
    }
}

impl FaultSource for MetadataKeeper {
    fn faults(&self) -> Vec<Fault> {
        let mut all = lock(&self.faults).clone();
        let mut recent = faults::of_failed_fast_dirs(self);
        recent.retain(|fault| all.iter().all(|known| known.part != fault.part));
        all.append(&mut recent);
        all
    }
}

impl MetadataKeeper {
    /// `directories` are the data directories that may hold a copy. The status has the faults of the start from now on.
    pub fn new(
        voter: Voter,
        host: &RaftHost,
        opened: &MetadataDirs,
        directories: Directories,
        fast: &FastDirs,
        keys: &Arc<Keys>,
    ) -> Arc<Self> {
        let copy_rule = fast.copy_rule;
        // The start says what the store survives before the first round.
        host.set_copies(opened.mirror().copies.count());
        host.set_copies_wanted(copy_rule.alone);
        let mut missing_at_start = fast.missing_for_metadata();
        missing_at_start.extend_from_slice(&directories.left_out);
        let neighbours = fast.neighbours.clone();
        let fast = fast.chosen_for_metadata().into_iter();
        let data = directories.paths.iter().chain(&directories.left_out);
        let dirs = fast.map(|dir| (dir, PlaceKind::Fast));
        let dirs = dirs.chain(data.map(|dir| (dir.clone(), PlaceKind::Data)));
        let keeper = Arc::new(Self {
            dirs: dirs.collect(),
            missing_at_start,
            copy_rule,
            neighbours,
            voter,
            host: host.clone(),
            mirror: Arc::clone(&opened.mirror),
            directories: Arc::new(directories),
            keys: Arc::clone(keys),
            removed: Mutex::default(),
            faults: Mutex::default(),
        });
        keeper.first_rounds(Handle::current()).publish_faults();
        keeper.voter.world.health.watch(&keeper);
        keeper
    }

    /// How many copies there should be.
    pub fn copies_wanted(&self) -> usize {
        let (host, rule) = (self.host(), self.copy_rule);
        let voters = host.members().voters.len();
        // Raft publishes its members shortly after its start, and a rejoin replays old ones.
        let wanted = if voters == 0 || host.is_rejoining() {
            rule.keeping(self.mirror().copies.count())
        } else {
            rule.among(voters)
        };
        let staying = self.dirs.iter().filter(|(dir, _)| !self.is_removed(dir));
        wanted.min(staying.count().max(1))
    }

    /// The current master key, if it is supplied, and once no member can go back to a release that reads no sealed identity.
    pub fn key_for_sealing(&self) -> Option<MasterKey> {
        sealed::supplied()?;
        let cluster = query::cluster_row(self.host().stale_view().as_ref()).ok()??;
        let check =
            recorded_check(self.host()).filter(|_| cluster.has_level(LEVEL_OF_SAFE_DEFAULTS))?;
        self.keys.held()?.key.activate(&check)
    }

    /// Does the work for as long as the future is polled. Returns after a failure that no other disk would help with.
    pub async fn run(self: &Arc<Self>) -> Fatal {
        let (keeper, runtime) = (Arc::clone(self), Handle::current());
        let (_until_dropped, dropped) = oneshot::channel::<()>();
        let (_until_dropped_too, pause) = mpsc::channel::<()>();
        // A disk that hangs can block every thread of the process's runtime, and its timers with them.
        let failure = on_thread(move || {
            let own = runtime::build(Builder::new_current_thread().enable_time()).ok()?;
            let failure = keeper.keep(&own, runtime, dropped, &pause);
            own.shutdown_background();
            failure
        });
        let failure = failure.await.ok().flatten();
        failure.unwrap_or_else(|| Fatal::new("metadata", "no thread could be started to watch it"))
    }

    /// Continues from another copy if the start has found that the directory that is read hangs. Precedes [`Self::run`].
    pub async fn leave_hung_source(&self) -> Result<(), Fatal> {
        let (mut rounds, mirror) = (self.first_rounds(Handle::current()), self.mirror());
        let others = rounds.other_copies(&mirror);
        if dir_probe::is_hung(&mirror.source) && !others.iter().all(|dir| dir_probe::is_hung(dir)) {
            rounds.reopen(dir_probe::HUNG, Departure::Failure).await?;
        }
        Ok(())
    }

    /// Why the start has left a directory without a copy, if that is a fault. The first refill finds the exact cause.
    fn obstacle_at_start(&self, dir: &Path, kind: PlaceKind) -> Option<Obstacle> {
        if self.missing_at_start.iter().any(|missing| missing == dir) {
            return Some(Obstacle::Missing);
        }
        let mirror = self.mirror();
        match mirror.state(dir) {
            CopyState::Complete | CopyState::Filling => None,
            CopyState::Failed(why) => Some(Obstacle::Failed(why)),
            // A start copies the metadata to each `--metadata-dir` that works, unless the other voters have to rebuild it.
            CopyState::Spare | CopyState::Absent => {
                let has_failed = kind == PlaceKind::Fast && !mirror.is_provisional;
                has_failed.then(|| Obstacle::Failed("the start could not make the copy".to_owned()))
            }
        }
    }

    /// What is known before the first round.
    fn first_rounds(&self, runtime: Handle) -> Rounds<'_> {
        let place = |(dir, kind): &(PathBuf, PlaceKind)| {
            let mut place = Place::new(dir.clone(), *kind, Arc::clone(&self.directories));
            place.obstacle = self.obstacle_at_start(dir, *kind);
            place
        };
        Rounds {
            keeper: self,
            runtime,
            places: self.dirs.iter().map(place).collect(),
            hanging: Unfinished::default(),
            reading: Unfinished::default(),
            admission: Unfinished::default(),
            full: 0,
            surplus: 0,
            // A start on a full disk must not reject small objects for longer than a disk that fills up later.
            until_move: FULL_ROUNDS,
            claiming: None,
            given_up: Vec::new(),
        }
    }

    /// Runs rounds on the runtime `own` until the senders of `dropped` and `pause` are dropped, or the metadata fails.
    fn keep(
        &self,
        own: &Runtime,
        runtime: Handle,
        mut dropped: oneshot::Receiver<()>,
        pause: &mpsc::Receiver<()>,
    ) -> Option<Fatal> {
        let mut rounds = self.first_rounds(runtime);
        loop {
            let outcome = own.block_on(async {
                tokio::select! {
                    biased;
                    _ = &mut dropped => None,
                    outcome = rounds.round() => Some(outcome),
                }
            });
            if let Err(failure) = outcome? {
                let source = self.mirror().source;
                *lock(&self.faults) = vec![faults::failed_for_good(&source, &failure)];
                return Some(failure);
            }
            // A timer of the runtime wakes this thread three times. Only a suspended host has tasks that need it.
            if own.metrics().num_alive_tasks() == 0 {
                let _ = pause.recv_timeout(ROUND);
            } else {
                own.block_on(self.clock().sleep(ROUND));
            }
        }
    }

    /// Whether a directory has room for a store of `len` bytes and for the next checkpoint. Otherwise the voter would soon move
    /// again.
    fn has_room(&self, probed: &Probed, len: u64) -> bool {
        let Space { total, free } = probed.space;
        let reserve = data_dirs::settings(total, self.voter.keep_free).metadata_room(total);
        free >= 2 * (reserve + len)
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

/// The rounds for which something has been unfinished.
#[derive(Debug, Default)]
struct Unfinished {
    number: Option<u64>,
    rounds: u32,
}

impl Unfinished {
    /// Notes the number of what is unfinished now, and returns the rounds.
    fn observe(&mut self, number: Option<u64>) -> u32 {
        let is_same = std::mem::replace(&mut self.number, number) == number && number.is_some();
        self.rounds = count(self.rounds, is_same);
        self.rounds
    }
}

fn count(rounds: u32, holds: bool) -> u32 {
    if holds { rounds.saturating_add(1) } else { 0 }
}

/// What the keeper remembers from one round to the next.
struct Rounds<'a> {
    keeper: &'a MetadataKeeper,
    /// The runtime of the process.
    runtime: Handle,
    places: Vec<Place>,
    /// The oldest operation of the mirror in the directory that is read.
    hanging: Unfinished,
    /// The oldest read of the tables there.
    reading: Unfinished,
    /// The wait of a rejoin for a majority of the other voters.
    admission: Unfinished,
    /// The rounds for which the directory that is read has lacked space.
    full: u32,
    /// The rounds for which there have been more copies than wanted.
    surplus: u32,
    until_move: u32,
    claiming: Option<oneshot::Receiver<std::io::Result<()>>>,
    /// The complete copies that a rejoin in progress is to replace, because none of them worked.
    given_up: Vec<PathBuf>,
}

impl Rounds<'_> {
    async fn round(&mut self) -> Result<(), Fatal> {
        let (host, mirror) = (self.keeper.host(), self.keeper.mirror());
        self.hanging.observe(mirror.copies.oldest_operation());
        self.reading.observe(mirror.reads.oldest());
        if self.hanging.number.or(self.reading.number).is_some() {
            // The blocked thread may be the one that was to poll the sockets and timers. A new task wakes another thread.
            drop(self.runtime.spawn(async {}));
        }
        self.full = count(self.full, host.lacks_room());
        self.watch_pace(&mirror);
        host.set_impairment(self.impairment(&mirror));
        let is_source_gone = self.look_for_copies(&mirror);
        let copies = mirror.copies.count().saturating_sub(is_source_gone.into());
        host.set_copies(copies);
        let has_copy = |dir: &PathBuf| mirror.state(dir) == CopyState::Complete;
        let repeated = self.keeper.neighbours.iter();
        let repeated =
            repeated.filter(|(dir, others)| has_copy(dir) && others.iter().any(has_copy));
        // No device means that the voter has closed its metadata.
        let devices = copies.saturating_sub(repeated.count()).max(copies.min(1));
        *lock(&self.keeper.voter.world.health.metadata_copies) = devices.try_into().ok();
        host.set_copies_wanted(self.keeper.copy_rule.alone);
        if is_source_gone && self.can_do_without_source(&mirror).await {
            return self.reopen(VANISHED, Departure::Failure).await;
        }
        if let Some(cause) = self.failure(&mirror).await? {
            // The tables do their own I/O, so their errors have not been noted.
            io_errors::suspect(&mirror.source);
            return self.reopen(&cause, Departure::Failure).await;
        }
        if self.hung_rounds() >= FAULT_ROUNDS {
            if self.has_way_out(&mirror).await {
                return self
                    .reopen("the disk does not respond", Departure::Failure)
                    .await;
            }
        } else if let Some((departure, cause)) = self.better_place(&mirror).await {
            if matches!(departure, Departure::Move(_)) {
                self.keeper.within(STOP_WITHIN, host.shutdown()).await;
            }
            return self.reopen(cause, departure).await;
        }
        if self.can_return().await {
            let cause = "no majority has admitted this member, and its own metadata is back";
            return self.reopen(cause, Departure::Return).await;
        }
        if mirror.is_provisional {
            self.claim(&mirror);
        } else {
            self.given_up.clear();
            self.vacate_removed(&mirror);
            self.retire_surplus(&mirror);
            self.refill();
        }
        self.publish_faults();
        Ok(())
    }

    /// Puts the faults of a voter whose metadata is open into the status.
    fn publish_faults(&self) {
        let found = faults::of_running(self);
        *lock(&self.keeper.faults) = found;
    }

    /// Gives up the other copies that have vanished. Returns whether the copy that is read has.
    fn look_for_copies(&mut self, mirror: &OpenMirror) -> bool {
        // A rejoin moves the journal.
        let is_settled = !self.keeper.host().is_rejoining();
        let mut is_source_gone = false;
        for place in &mut self.places {
            let has_copy = is_settled && mirror.state(&place.dir) == CopyState::Complete;
            let host = self.keeper.host();
            place.look_for_log(has_copy, (place.dir == mirror.source).then_some(host));
            match mirror.place(&place.dir).filter(|_| place.has_vanished()) {
                Some(_) if place.dir == mirror.source => is_source_gone = true,
                Some(number) => mirror.copies.leave_out(number, VANISHED),
                None => {}
            }
        }
        is_source_gone
    }

    /// Without another copy or other voters, closing files that have vanished would destroy the last copy.
    async fn can_do_without_source(&mut self, mirror: &OpenMirror) -> bool {
        let others = self.other_copies(mirror);
        let working = self.probe(&others).await;
        working.iter().any(|(_, probed)| probed.has_log)
            || reopening::has_other_voters(self.keeper.host())
    }

    /// The rounds for which an operation in the directory that is read has been unfinished.
    fn hung_rounds(&self) -> u32 {
        self.hanging.rounds.max(self.reading.rounds)
    }

    fn impairment(&self, mirror: &OpenMirror) -> Impairment {
        let is_slow =
            |place: &Place| place.pace.is_slow() && mirror.state(&place.dir) == CopyState::Complete;
        if self.reading.rounds >= FAULT_ROUNDS {
            Impairment::Unreadable
        } else if self.places.iter().any(Place::blocks_a_read) {
            Impairment::Blocked
        } else if self.places.iter().any(is_slow) {
            Impairment::Slow
        } else {
            Impairment::None
        }
    }

    /// Whether the directory that is read still hangs while the voter could continue in another one. If the other disks hang
    /// too, the cause is not this disk.
    async fn has_way_out(&mut self, mirror: &OpenMirror) -> bool {
        let (host, mut complete) = (self.keeper.host(), self.other_copies(mirror));
        let mut has_other = !self.probe(&complete).await.is_empty();
        if !has_other && !mirror.is_provisional && reopening::has_other_voters(host) {
            complete.push(mirror.source.clone());
            has_other = self.spare(&complete, host.stored_len()).await.is_some();
        }
        let lasts = |seen: &Unfinished, now| seen.rounds >= FAULT_ROUNDS && seen.number == now;
        has_other
            && (lasts(&self.hanging, mirror.copies.oldest_operation())
                || lasts(&self.reading, mirror.reads.oldest()))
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

    /// Whether a directory is a `--metadata-dir`.
    fn is_fast(&self, dir: &Path) -> bool {
        let mut places = self.places.iter();
        places.any(|place| place.kind == PlaceKind::Fast && place.dir == dir)
    }

    /// The directories with a complete copy that is not read.
    fn other_copies(&self, mirror: &OpenMirror) -> Vec<PathBuf> {
        let dirs = self.places.iter().map(|place| &place.dir);
        let has_copy = |dir: &&PathBuf| mirror.state(dir) == CopyState::Complete;
        let others = dirs.filter(|dir| **dir != mirror.source).filter(has_copy);
        others.cloned().collect()
    }

    /// Those of `dirs` that take writes, in the order in which they are preferred.
    async fn probe(&mut self, dirs: &[PathBuf]) -> Vec<(PathBuf, Probed)> {
        let keeper = self.keeper;
        let places = self.places.iter_mut();
        let mut asked: Vec<&mut Place> = places.filter(|one| dirs.contains(&one.dir)).collect();
        let now = keeper.clock().monotonic();
        asked.iter_mut().for_each(|place| place.begin_probe(now));
        let deadline = now + PROBE_WITHIN;
        let mut working = Vec::new();
        for place in asked {
            let left = deadline.saturating_sub(keeper.clock().monotonic());
            if let Some(Some(probed)) = keeper.within(left, place.probed()).await {
                working.push((place.dir.clone(), probed));
            }
        }
        working
    }

    /// A complete copy that a working voter should read instead, and why.
    async fn better_place(&mut self, mirror: &OpenMirror) -> Option<(Departure, &'static str)> {
        self.until_move = self.until_move.saturating_sub(1);
        let (host, mut dirs) = (self.keeper.host(), self.other_copies(mirror));
        let slow = || self.places.iter().filter(|place| place.pace.is_slow());
        dirs.retain(|dir| slow().all(|place| place.dir != *dir) && !self.keeper.is_removed(dir));
        let is_removed =
            self.keeper.is_removed(&mirror.source) && self.keeper.can_do_without_removed(mirror);
        let laggard = self.laggard(mirror);
        let lags = laggard.is_some() && laggard == mirror.place(&mirror.source);
        let cause = if lags {
            pace::SLOW
        } else if self.full >= FULL_ROUNDS {
            "the disk is nearly full"
        } else if is_removed {
            "the disk was removed from the store"
        } else {
            dirs.retain(|dir| self.is_fast(dir) && !self.is_fast(&mirror.source));
            "--metadata-dir is back"
        };
        let len = host.stored_len();
        let is_too_large = len > MOVE_LEN_MAX && !is_removed;
        if dirs.is_empty() || self.until_move > 0 || is_too_large || host.is_rejoining() {
            return None;
        }
        self.until_move = MOVE_ROUNDS;
        let mut working = self.probe(&dirs).await.into_iter();
        let (target, _) = working.find(|(_, probed)| self.keeper.has_room(probed, len))?;
        let departure = if lags {
            Departure::Slowness(target)
        } else {
            Departure::Move(target)
        };
        Some((departure, cause))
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

    /// Takes the copy from the last data directory that has one, if there have been too many copies for a while.
    fn retire_surplus(&mut self, mirror: &OpenMirror) {
        let keeper = self.keeper;
        let has_surplus =
            mirror.copies.count() > keeper.copies_wanted() + keeper.removed_copies(mirror);
        self.surplus = count(
            self.surplus,
            has_surplus && !keeper.host().commits_stalled(),
        );
        if self.surplus < SURPLUS_ROUNDS {
            return;
        }
        let others = self.other_copies(mirror);
        let is_surplus =
            |place: &&mut Place| place.kind == PlaceKind::Data && others.contains(&place.dir);
        if let Some(place) = self.places.iter_mut().rfind(is_surplus) {
            tracing::info!(dir = %place.dir.display(), "this directory discards its copy of the metadata, because there are enough others");
            place.give_up_copy(mirror, &keeper.keys);
        }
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
        let wanted = keeper.copies_wanted() + keeper.removed_copies(&mirror);
        let is_short = copies < wanted;
        let due = self.places.iter_mut().filter_map(|place| {
            let is_wanted =
                is_short && !keeper.is_removed(&place.dir) || place.kind == PlaceKind::Fast;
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
            PlaceKind::Data if keeper.is_removed(&place.dir) => 0,
            PlaceKind::Data => wanted,
        };
        place.begin_refill(Refill {
            mirror,
            copies,
            keys: Arc::clone(&keeper.keys),
        });
    }
}

//! One directory that may hold a copy of the metadata.
//!
//! Its disk may hang for ever, so all work on it runs on threads of its own, at most one of each kind at a time.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cairn_host::files;
use cairn_metadata::journal::is_journal_file;
use cairn_metadata::keys::Keys;
use cairn_metadata::mirror::{Copies, CopyState, MirrorError};
use cairn_metadata::raft::{RaftHost, RaftSettings};
use cairn_world::{Disk, Space};
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::pace::Pace;
use crate::data_dirs::{self, OpenMirror};
use crate::identity::{self, Directories};
use crate::layout::METADATA;
use crate::metadata_files::{self, TableReads};
use crate::{credentials, dir_probe, fast_dirs, master_key};

/// How long after its beginning the result of a probe counts.
const PROBE_VALID: Duration = Duration::from_secs(30);
/// The pause after a failed attempt to take a directory back.
const RETRY_AFTER: Duration = Duration::from_secs(5);
/// The pause after the loss of a copy. It doubles with each further loss, because a disk that stalls again and again
/// delays the commits each time.
const RETURN_AFTER: Duration = Duration::from_secs(2);
const RETURN_AFTER_MAX: Duration = Duration::from_secs(900);
/// Losses are forgotten after this time without one.
const LOSSES_KEPT: Duration = Duration::from_secs(1_800);

/// Runs `work` on a thread that nobody waits for at the end of the process. If no thread can be started, the channel closes.
pub(super) fn on_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> oneshot::Receiver<T> {
    let (sender, receiver) = oneshot::channel();
    let thread = std::thread::Builder::new().name("metadata-keeper".to_owned());
    let _ = thread.spawn(move || drop(sender.send(work())));
    receiver
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PlaceKind {
    Data,
    /// `--metadata-dir`.
    Fast,
}

/// Why a directory has no copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// The directory lacks the identity of this process, like the mount point of an unmounted disk.
    Missing,
    /// Its metadata may have changes that the copies in use lack.
    OtherHistory,
    Full,
    Failed(String),
}

impl From<MirrorError> for Obstacle {
    fn from(error: MirrorError) -> Self {
        match error {
            MirrorError::OtherHistory => Self::OtherHistory,
            MirrorError::Io(error) if error.kind() == io::ErrorKind::StorageFull => Self::Full,
            other => Self::Failed(other.to_string()),
        }
    }
}

/// A directory that works.
#[derive(Clone, Copy, Debug)]
pub(super) struct Probed {
    pub(super) space: Space,
    /// False only if the journal is known to be gone.
    pub(super) has_log: bool,
}

/// The former use of a directory by a mirror that is closed.
#[derive(Clone)]
struct Retired {
    copies: Copies,
    place: usize,
    /// The host that had its store here, and the reads of that store.
    host: Option<(RaftHost, Arc<TableReads>)>,
}

/// What a thread needs to open the directory.
#[derive(Clone)]
struct Opener {
    dir: PathBuf,
    kind: PlaceKind,
    owner: Arc<Directories>,
    retired: Vec<Retired>,
}

impl Opener {
    /// Closes the files of earlier mirrors. Returns false while an earlier write can still arrive.
    fn release(&self) -> bool {
        let folder = self.dir.join(METADATA);
        let is_open = |store: &String| files::is_locked(&folder.join(store).join("lock"));
        let has_store_open = |(host, _): &(RaftHost, Arc<TableReads>)| {
            !host.is_released() || metadata_files::stores_in(&folder).iter().any(is_open)
        };
        self.retired.iter().all(|old| {
            old.copies.release(old.place) && !old.host.as_ref().is_some_and(has_store_open)
        })
    }

    fn probe(&self) -> Option<Probed> {
        let disk = self.open().ok()?;
        let has_log = match disk.list(&RaftSettings::new([0; 16], 0).journal.dir) {
            Ok(names) => names.iter().any(|name| is_journal_file(name)),
            Err(error) => error.kind() != io::ErrorKind::NotFound,
        };
        let space = disk.space().ok()?;
        Some(Probed { space, has_log })
    }

    /// Opens the folder of the metadata if the directory is ours and takes writes, and no earlier write can still arrive.
    fn open(&self) -> Result<Arc<dyn Disk>, Obstacle> {
        let failed = |error: &dyn std::fmt::Display| Obstacle::Failed(error.to_string());
        if !self.release() {
            return Err(failed(&"an earlier operation has not completed"));
        }
        let is_ours = match self.kind {
            PlaceKind::Fast => fast_dirs::claim(&self.dir, &self.owner),
            PlaceKind::Data => {
                identity::find(&self.dir).map_err(|error| failed(&error))?
                    == Some(self.owner.identity())
            }
        };
        if !is_ours {
            return Err(Obstacle::Missing);
        }
        let disk = data_dirs::metadata_in(&self.dir).map_err(|error| failed(&error))?;
        disk.sync_dir("").map_err(|error| failed(&error))?;
        Ok(disk)
    }
}

/// An attempt to take a directory into the mirror.
pub(super) struct Refill {
    pub(super) mirror: OpenMirror,
    /// The directory gets a copy if there are fewer than these.
    pub(super) copies: usize,
    pub(super) keys: Arc<Keys>,
}

impl Refill {
    fn run(&self, opener: &Opener) -> Result<(), Obstacle> {
        let (dir, copies) = (&opener.dir, &self.mirror.copies);
        let place = self.mirror.place(dir).ok_or(Obstacle::Missing)?;
        // Open files would keep the operator from unmounting a disk that has failed. The refill waits for them again.
        let _ = copies.release(place);
        let disk = opener.open()?;
        let refilled = copies.refill(place, disk, self.copies, &|| self.prepare(dir));
        let refilled = refilled.map_err(Obstacle::from);
        if copies.state(place) == CopyState::Spare {
            // A directory that was read before still has its store, which may be what keeps the disk full.
            metadata_files::remove_stores(dir);
        }
        refilled
    }

    /// Gives a directory what a start expects beside a complete copy. Old credentials there would replace those of root.
    fn prepare(&self, dir: &Path) -> io::Result<()> {
        metadata_files::remove_stores(dir);
        if let Some(held) = self.keys.held().filter(|held| !held.is_given)
            && !matches!(master_key::read(dir), Ok(Some(own)) if !own.overlaps(&held.key) || own.with(&held.key) == own)
        {
            master_key::write(dir, &held.key).map_err(io::Error::other)?;
        }
        credentials::copies::copy(&self.mirror.source, dir).map_err(io::Error::other)
    }
}

/// When a directory may be tried again. The type is pure.
#[derive(Debug, Default)]
struct Backoff {
    not_before: Duration,
    losses: u32,
    lost_at: Duration,
}

impl Backoff {
    fn note_loss(&mut self, now: Duration) {
        if now.saturating_sub(self.lost_at) >= LOSSES_KEPT {
            self.losses = 0;
        }
        let pause = RETURN_AFTER.saturating_mul(2_u32.saturating_pow(self.losses));
        self.not_before = now + pause.min(RETURN_AFTER_MAX);
        (self.losses, self.lost_at) = (self.losses.saturating_add(1), now);
    }
}

/// A directory that may hold a copy, and the work in progress on it.
pub(super) struct Place {
    pub(super) dir: PathBuf,
    pub(super) kind: PlaceKind,
    owner: Arc<Directories>,
    retired: Vec<Retired>,
    probe: Option<oneshot::Receiver<Option<Probed>>>,
    probe_valid_until: Duration,
    refill: Option<oneshot::Receiver<Result<(), Obstacle>>>,
    test_write: Option<oneshot::Receiver<()>>,
    test_writes: u64,
    look: Option<oneshot::Receiver<bool>>,
    /// The looks in a row that have not found the journal.
    misses: u32,
    pub(super) pace: Pace,
    backoff: Backoff,
    had_copy: bool,
    pub(super) obstacle: Option<Obstacle>,
    /// The rounds for which the directory has had no complete copy, although it was to get a copy.
    pub(super) rounds_without_copy: u32,
}

impl Place {
    pub(super) fn new(dir: PathBuf, kind: PlaceKind, owner: Arc<Directories>) -> Self {
        Self {
            dir,
            kind,
            owner,
            retired: Vec::new(),
            probe: None,
            probe_valid_until: Duration::ZERO,
            refill: None,
            test_write: None,
            test_writes: 0,
            look: None,
            misses: 0,
            pace: Pace::new(),
            backoff: Backoff::default(),
            had_copy: false,
            obstacle: None,
            rounds_without_copy: 0,
        }
    }

    fn opener(&self) -> Opener {
        Opener {
            dir: self.dir.clone(),
            kind: self.kind,
            owner: Arc::clone(&self.owner),
            retired: self.retired.clone(),
        }
    }

    /// Begins to test the directory, unless the last test still runs, or has a recent result that came too late.
    pub(super) fn begin_probe(&mut self, now: Duration) {
        if self.probe.is_some() && now < self.probe_valid_until {
            return;
        }
        let last = self.probe.as_mut().map(oneshot::Receiver::try_recv);
        if !matches!(last, Some(Err(TryRecvError::Empty))) {
            let opener = self.opener();
            self.probe = Some(on_thread(move || opener.probe()));
            self.probe_valid_until = now + PROBE_VALID;
        }
    }

    /// Waits for the test. Returns `None` unless the directory works.
    pub(super) async fn probed(&mut self) -> Option<Probed> {
        let probed = self.probe.as_mut()?.await;
        self.probe = None;
        let probed = probed.ok()??;
        self.retired.clear();
        Some(probed)
    }

    /// Begins a small write to a directory without a copy, unless the last one is unfinished. Returns the number of the write.
    pub(super) fn test_write(&mut self, mirror: &OpenMirror) -> u64 {
        let last = self.test_write.as_mut().map(oneshot::Receiver::try_recv);
        if !matches!(last, Some(Err(TryRecvError::Empty))) {
            let (opener, mirror) = (self.opener(), mirror.clone());
            self.test_writes += 1;
            self.test_write = Some(on_thread(move || {
                // Open files would keep the operator from unmounting the disk.
                opener.release();
                if let Some(place) = mirror.place(&opener.dir) {
                    let _ = mirror.copies.release(place);
                }
                // Only the duration counts. The refill reports errors.
                let _ = dir_probe::write(&opener.dir);
            }));
        }
        self.test_writes
    }

    /// Looks whether the journal of a complete copy is still there. Open files go on taking writes after their folder was
    /// deleted, moved or unmounted. The answer comes from the kernel's cache, so an idle disk stays asleep.
    /// The same thread measures the free space for `reader`, the host that reads this directory.
    pub(super) fn look_for_log(&mut self, has_copy: bool, reader: Option<&RaftHost>) {
        if !has_copy {
            (self.look, self.misses) = (None, 0);
            return;
        }
        match self.look.as_mut().map(oneshot::Receiver::try_recv) {
            Some(Err(TryRecvError::Empty)) => return,
            Some(Ok(is_gone)) => self.misses = super::count(self.misses, is_gone),
            Some(Err(TryRecvError::Closed)) | None => {}
        }
        let journal = RaftSettings::new([0; 16], 0).journal.dir;
        let journal = self.dir.join(METADATA).join(journal);
        let ((result, look), reader) = (oneshot::channel(), reader.cloned());
        self.look = Some(look);
        // The keeper's runtime reuses its threads, and nobody waits for them at the end of the process.
        tokio::task::spawn_blocking(move || {
            let kind = std::fs::metadata(journal).err().map(|error| error.kind());
            let _ = result.send(matches!(
                kind,
                Some(io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
            ));
            if let Some(host) = reader {
                host.measure_room_blocking();
            }
        });
    }

    /// Whether the files of a complete copy are no longer in this directory.
    pub(super) fn has_vanished(&self) -> bool {
        self.misses >= 2
    }

    /// Whether a read of a store that was given up here has not returned.
    pub(super) fn blocks_a_read(&self) -> bool {
        let mut hosts = self.retired.iter().filter_map(|old| old.host.as_ref());
        hosts.any(|(_, reads)| reads.oldest().is_some())
    }

    /// Notes that a mirror with this directory was closed.
    pub(super) fn retire(&mut self, mirror: &OpenMirror, host: Option<&RaftHost>) {
        let Some(place) = mirror.place(&self.dir) else {
            return;
        };
        let host = host.filter(|_| mirror.source == self.dir);
        self.retired.push(Retired {
            copies: mirror.copies.clone(),
            place,
            host: host.map(|host| (host.clone(), Arc::clone(&mirror.reads))),
        });
        // A refill may hang on the disk that was read. It cannot write any more, or else it holds the directory's lock.
        self.refill = None;
        // A probe from before does not wait for the closed mirror.
        self.probe = None;
        self.had_copy = false;
        (self.look, self.misses) = (None, 0);
    }

    /// Notes that the disk has failed. Returns when it may be tried again.
    pub(super) fn note_loss(&mut self, why: String, now: Duration) -> Duration {
        self.obstacle = Some(Obstacle::Failed(why));
        self.backoff.note_loss(now);
        self.backoff.not_before
    }

    /// Takes note of what the directory has now. Returns since when a refill is due, if it is. `is_wanted` says whether a
    /// spare directory would get a copy.
    pub(super) fn observe(
        &mut self,
        state: &CopyState,
        is_wanted: bool,
        now: Duration,
    ) -> Option<Duration> {
        let has_copy = *state == CopyState::Complete;
        let had_copy = std::mem::replace(&mut self.had_copy, has_copy);
        self.rounds_without_copy = self.rounds_without_copy.saturating_add(1);
        if let (true, CopyState::Failed(why)) = (had_copy, state) {
            self.note_loss(why.clone(), now);
        }
        match self.refill.as_mut().map(oneshot::Receiver::try_recv) {
            Some(Err(TryRecvError::Empty)) => return None,
            // `state` may be older than the result.
            Some(ended) => {
                self.end_refill(ended.ok(), now);
                return None;
            }
            None => {}
        }
        // Nothing is known against a data directory that has not been asked for a copy.
        let is_untried = self.kind == PlaceKind::Data
            && self.obstacle.is_none()
            && matches!(state, CopyState::Spare | CopyState::Absent);
        if has_copy || is_untried {
            self.rounds_without_copy = 0;
        }
        let lacks_something = match state {
            CopyState::Complete | CopyState::Filling => false,
            CopyState::Spare => is_wanted,
            CopyState::Failed(_) | CopyState::Absent => true,
        };
        if !lacks_something && self.obstacle.take().is_some() && has_copy {
            tracing::warn!(dir = %self.dir.display(), "this directory has a complete copy of the metadata again");
        }
        let since = self.backoff.not_before;
        (lacks_something && now >= since && !self.pace.lags()).then_some(since)
    }

    fn end_refill(&mut self, outcome: Option<Result<(), Obstacle>>, now: Duration) {
        self.refill = None;
        match outcome {
            Some(Ok(())) => self.retired.clear(),
            Some(Err(obstacle)) => {
                if self.obstacle.as_ref() != Some(&obstacle) {
                    tracing::warn!(dir = %self.dir.display(), ?obstacle, "this directory gets no copy of the metadata for now");
                }
                self.obstacle = Some(obstacle);
                self.backoff.not_before = now + RETRY_AFTER;
            }
            None => {}
        }
    }

    /// Makes the directory a spare one. That is no loss, so it can get a copy again at once.
    pub(super) fn give_up_copy(&mut self, mirror: &OpenMirror, keys: &Arc<Keys>) {
        if let Some(place) = mirror.place(&self.dir) {
            mirror.copies.retire(place);
            self.had_copy = false;
            self.begin_refill(Refill {
                mirror: mirror.clone(),
                copies: 0,
                keys: Arc::clone(keys),
            });
        }
    }

    pub(super) fn is_refilling(&self) -> bool {
        self.refill.is_some()
    }

    pub(super) fn begin_refill(&mut self, refill: Refill) {
        let opener = self.opener();
        self.refill = Some(on_thread(move || refill.run(&opener)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_fails_again_and_again_returns_later_each_time() {
        let (mut backoff, mut now) = (Backoff::default(), Duration::ZERO);
        let mut pause_after = |quiet: Duration| {
            now += quiet;
            backoff.note_loss(now);
            (backoff.not_before - now).as_secs()
        };
        let minute = Duration::from_secs(60);
        assert_eq!([minute; 3].map(&mut pause_after), [2, 4, 8]);
        assert_eq!([minute; 40].map(&mut pause_after).last(), Some(&900));
        assert_eq!(pause_after(LOSSES_KEPT), 2);
    }
}

//! Opens the shards in the data directories, and takes in the directories that work only later.
//!
//! Each directory has a thread until its disk is open. So a directory that hangs, is full or is not mounted costs only
//! its own shards.

use std::collections::BTreeSet;
use std::error::Error as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Weak};
use std::time::Duration;

use cairn_host::Fatal;
use cairn_metadata::raft::RaftSettings;
use cairn_model::DiskId;
use cairn_storage_node::{
    DirectoryNotes, DiskSource, OpenError, Settings as StorageSettings, StorageNode,
    VolumeIdentity, retry_pause,
};
use cairn_store::LsmSettings;
use cairn_wire::metadata::DiskKind;
use cairn_world::real::RealDisk;
use cairn_world::{Disk as _, Space, is_shortage};

use super::{index_dirs, made, settings_for};
use crate::budget::ProcessBudget;
use crate::dir_probe::{self, HUNG};
use crate::fast_dirs::{FastDir, FastDirs};
use crate::identity::{self, Directories, LeftOutReason};
use crate::layout::{INDEX, SHARDS};
use crate::metadata_files::has_log;
use crate::world::World;

/// The interval that [`StorageNode::review`] needs.
const REVIEW_EVERY: Duration = Duration::from_secs(1);

/// The position of a directory, and the result of the first attempt to open its disk.
type FirstAttempt = (usize, Result<(), Fatal>);

/// What the threads of the directories share.
#[derive(Debug)]
struct ShardDirs {
    /// The threads end with the node.
    node: Weak<StorageNode>,
    directories: Directories,
    /// The directories by their positions: those in use, then those that were left out.
    all: Vec<PathBuf>,
    index: FastDir,
    index_settings: LsmSettings,
    world: World,
}

/// Opens the segments in all data directories. A directory that fails is logged and left out until it works. If all of
/// them fail, the process goes on only if it has metadata to serve.
pub fn storage_node(
    directories: &Directories,
    fast: &FastDirs,
    keep_free: u8,
    scrub_period: Duration,
    budget: ProcessBudget,
    world: &World,
) -> Result<Arc<StorageNode>, Fatal> {
    let has_one = |found: &[Option<Result<_, _>>]| found.iter().flatten().any(Result::is_ok);
    let found = dir_probe::on_each(&directories.paths, shards_in, has_one);
    let sizes = found.iter().flatten().flatten().map(|(_, space)| *space);
    let smallest = sizes.min_by_key(|space| space.total).unwrap_or(Space {
        total: u64::MAX,
        free: u64::MAX,
    });
    let settings = StorageSettings {
        scrub_period,
        upload_memory: budget.uploads_of_disk(),
        download_memory: budget.downloads_of_disk(),
        open_uploads: budget.open_uploads_of_disk(),
        open_segments: budget.open_segments(),
        recent_records: budget.recent_records(StorageSettings::default().recent_records),
        readers_max: budget.readers_of_disk(StorageSettings::default().readers_max),
        ..settings_for(budget.preset, smallest, keep_free)
    };
    let (cluster, id, first) = (directories.cluster, directories.node, directories.first()?);
    let node = StorageNode::open_available(
        cluster,
        id,
        Vec::new(),
        &settings,
        &world.entropy,
        &world.clock,
    );
    let node = Arc::new(node.map_err(|error| Fatal::new(first.display(), error))?.0);
    world.health.watch(&node);
    let dirs = Arc::new(ShardDirs {
        node: Arc::downgrade(&node),
        directories: directories.clone(),
        all: [&directories.paths[..], &directories.left_out].concat(),
        index: fast.index.clone(),
        index_settings: budget.index_store(),
        world: world.clone(),
    });
    let attempts = dirs.start(found)?;
    let errors = dirs.await_first_attempts(&node, &attempts);
    // Opening the disks can take hours.
    dir_probe::recheck(&directories.paths);
    let responding = directories.responding().paths;
    if node.disk_ids().is_empty() {
        let raft = RaftSettings::new(cluster, id.0);
        let has_metadata = has_log(&fast.with_metadata(&responding), &raft);
        let is_in_use = |error: &Fatal| {
            matches!(
                error.source().and_then(|cause| cause.downcast_ref()),
                Some(OpenError::InUse)
            )
        };
        let ends = |error: &Fatal| !has_metadata || is_shortage(error) || is_in_use(error);
        if let Some(error) = errors.into_iter().find(ends) {
            return Err(error);
        }
        tracing::error!(
            "going on without any shards: only listings and objects of up to 4 KiB can be read. Correct the cause. If the shards are lost, move the folders {SHARDS} and {INDEX} away, restart, and declare the old disk lost"
        );
    }
    if node.disk_ids().len() == dirs.all.len() && responding == directories.paths {
        index_dirs::remove_unused(&fast.index, &directories.paths);
    }
    node.set_notes(dirs.notes(&node));
    Ok(node)
}

impl ShardDirs {
    /// Starts the thread of each directory. `found` has the folders of shards of the directories in use.
    fn start(
        self: &Arc<Self>,
        found: Vec<Option<Result<(RealDisk, Space), Fatal>>>,
    ) -> Result<Receiver<FirstAttempt>, Fatal> {
        let (sender, attempts) = channel();
        let mut found = found.into_iter();
        for (position, dir) in self.all.iter().enumerate() {
            let hung = || Err(Fatal::new(dir.display(), HUNG));
            let disk = found.next().map(|disk| disk.unwrap_or_else(hung));
            let why = self.directories.reasons.get(dir);
            self.note(
                position,
                dir,
                why.map_or("it is being opened", LeftOutReason::text),
            );
            let (dirs, own, sender) = (Arc::clone(self), dir.clone(), sender.clone());
            let keep = move || {
                if !disk.is_some_and(|disk| dirs.open_at_start(position, &own, disk, &sender)) {
                    dirs.take_in_later(position, &own);
                }
            };
            let thread = std::thread::Builder::new().name("cairn-open".to_owned());
            thread
                .spawn(keep)
                .map_err(|error| Fatal::new(dir.display(), error))?;
        }
        Ok(attempts)
    }

    /// Returns whether the disk is open.
    fn open_at_start(
        &self,
        position: usize,
        dir: &Path,
        disk: Result<(RealDisk, Space), Fatal>,
        attempts: &Sender<FirstAttempt>,
    ) -> bool {
        let opened = disk.and_then(|(disk, _)| self.add(position, dir, disk));
        if let Err(error) = &opened {
            tracing::error!(%error, "going on without this directory");
            self.note(position, dir, &error.to_string());
        }
        let is_open = opened.is_ok();
        if attempts.send((position, opened)).is_err() && is_open {
            self.note_arrival(dir);
        }
        is_open
    }

    /// Waits until each disk is open, has failed, or hangs while another one works. Returns the errors in the order of
    /// the directories.
    fn await_first_attempts(
        &self,
        node: &StorageNode,
        attempts: &Receiver<FirstAttempt>,
    ) -> Vec<Fatal> {
        let mut pending: BTreeSet<usize> = (0..self.directories.paths.len()).collect();
        let (mut errors, mut told) = (Vec::new(), BTreeSet::new());
        while !pending.is_empty() {
            match attempts.recv_timeout(REVIEW_EVERY) {
                Ok((position, outcome)) => {
                    pending.remove(&position);
                    errors.extend(outcome.err().map(|error| (position, error)));
                }
                Err(RecvTimeoutError::Timeout) => {
                    node.review();
                    // The node does not see the calls of an index, which can hang too.
                    dir_probe::recheck(&self.directories.paths);
                }
                Err(RecvTimeoutError::Disconnected) => break,
            }
            let may_go_on = !node.disk_ids().is_empty();
            pending.retain(|position| {
                let dir = self.all.get(*position);
                let is_hung = node.is_hung_while_opening(*position)
                    || dir.is_some_and(|dir| dir_probe::is_hung(dir));
                if is_hung && may_go_on {
                    tracing::error!(?dir, error = HUNG, "going on without this directory");
                } else if is_hung && told.insert(*position) {
                    tracing::warn!(?dir, "the start waits for this directory: {HUNG}");
                }
                !(is_hung && may_go_on)
            });
        }
        errors.sort_by_key(|(position, _)| *position);
        errors.into_iter().map(|(_, error)| error).collect()
    }

    /// Opens the disk in a directory once it works. It never creates a disk: an empty directory may be a mount point.
    fn take_in_later(&self, position: usize, dir: &Path) {
        let clock = self.world.clock.as_ref();
        let was_hung = self.directories.reasons.get(dir) == Some(&LeftOutReason::Hung);
        let (mut took, mut last_size) = (Duration::ZERO, None);
        while self.node.strong_count() > 0 {
            std::thread::sleep(retry_pause(std::mem::take(&mut took)));
            if !self.has_own_disk(dir) {
                if was_hung {
                    self.note(position, dir, "it has no disk of this process");
                }
                continue;
            }
            // Somebody may still be copying the disk into the directory.
            let size = segments_size(dir);
            if last_size.replace(size) != Some(size) {
                continue;
            }
            let writable = dir_probe::write(dir).map_err(|error| Fatal::new(dir.display(), error));
            let opened = writable
                .and_then(|()| shards_in(dir))
                .and_then(|(disk, _)| {
                    let began = clock.monotonic();
                    let added = self.add(position, dir, disk);
                    took = clock.monotonic().saturating_sub(began);
                    added
                });
            match opened {
                Ok(()) => return self.note_arrival(dir),
                Err(error) => self.note(position, dir, &error.to_string()),
            }
        }
    }

    /// Whether a directory has a disk of this process that is not open elsewhere. This writes nothing to a mount point.
    fn has_own_disk(&self, dir: &Path) -> bool {
        let Some(found) = VolumeIdentity::read(&dir.join(SHARDS)) else {
            return false;
        };
        self.node
            .upgrade()
            .is_some_and(|node| !node.has(found.disk))
            && matches!(identity::find(dir), Ok(Some(owner)) if owner == self.directories.identity())
    }

    fn add(&self, position: usize, dir: &Path, disk: RealDisk) -> Result<(), Fatal> {
        let node = self
            .node
            .upgrade()
            .ok_or_else(|| Fatal::new(dir.display(), "the process is stopping"))?;
        let source = DiskSource {
            disk: Arc::new(disk),
            index: index_dirs::engine(
                dir,
                &self.index,
                &self.directories,
                self.index_settings,
                &self.world,
            ),
        };
        let added = node.add_disk(position, source);
        added
            .map(drop)
            .map_err(|error| Fatal::caused_by(dir.display(), error))
    }

    /// Records why a directory is not open.
    fn note(&self, position: usize, dir: &Path, why: &str) {
        let why = why
            .strip_prefix(&format!("{}: ", dir.display()))
            .unwrap_or(why);
        let place = identity::place(dir).display().to_string();
        if let Some(node) = self.node.upgrade() {
            node.note_left_out(position, place, why.to_owned());
        }
    }

    fn note_arrival(&self, dir: &Path) {
        tracing::warn!(dir = %dir.display(), "this directory works again, and its shards are used unless its disk was declared lost");
        if let Some(node) = self.node.upgrade() {
            node.set_notes(self.notes(&node));
        }
    }

    /// Finds out which directories are missing, and which of the open ones share a device.
    fn notes(&self, node: &StorageNode) -> DirectoryNotes {
        let ready = node.disks().into_iter().filter_map(|status| {
            let dir = self.all.get(status.position)?;
            Some((status.disk?, dir.as_path()))
        });
        let ready: Vec<(DiskId, &Path)> = ready.collect();
        let open: Vec<PathBuf> = ready.iter().map(|(_, dir)| dir.to_path_buf()).collect();
        let found = dir_probe::on_each(&open, device_of, |_| true);
        let (devices, kinds): (Vec<_>, Vec<_>) = found
            .into_iter()
            .map(|found| found.flatten().unzip())
            .unzip();
        let shared = ready
            .iter()
            .zip(&devices)
            .filter_map(|((disk, _), device)| {
                let number = (*device)?;
                let on_it = devices.iter().filter(|other| *other == device).count();
                let (major, minor) = (rustix::fs::major(number), rustix::fs::minor(number));
                (on_it > 1).then(|| (*disk, format!("{major}:{minor}")))
            });
        let directories = self.directories.clone();
        // This also reads the directories of earlier starts. The operator may have dropped one because it hangs.
        let missing = dir_probe::unless_hung(move || {
            directories.missing(&open.iter().map(PathBuf::as_path).collect::<Vec<_>>())
        });
        let missing = missing.into_iter().flatten();
        DirectoryNotes {
            kinds: ready
                .iter()
                .zip(kinds)
                .map(|((disk, _), kind)| (*disk, kind.unwrap_or(DiskKind::Unknown)))
                .collect(),
            shared: shared.collect(),
            missing: missing.map(|dir| dir.display().to_string()).collect(),
        }
    }
}

/// The number and the kind of the device under a directory.
fn device_of(dir: &Path) -> Option<(u64, DiskKind)> {
    if dir_probe::is_hung(dir) {
        return None;
    }
    let number = std::fs::metadata(dir).ok()?.dev();
    Some((number, crate::disk_kind::detect(dir)))
}

/// Opens the segments in a data directory. Returns the disk and the space of its file system.
fn shards_in(dir: &Path) -> Result<(RealDisk, Space), Fatal> {
    let fail = |error| Fatal::caused_by(dir.display(), error);
    let disk = RealDisk::open_even_read_only(made(&dir.join(SHARDS))?).map_err(fail)?;
    let space = disk.space().map_err(fail)?;
    Ok((disk, space))
}

/// The bytes of all segment files in a data directory.
fn segments_size(dir: &Path) -> u64 {
    let entries = std::fs::read_dir(dir.join(SHARDS).join("segments"));
    let files = entries.into_iter().flatten().flatten();
    files
        .filter_map(|file| Some(file.metadata().ok()?.len()))
        .sum()
}

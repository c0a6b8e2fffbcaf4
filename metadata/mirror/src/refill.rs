//! Gives a disk a copy while the metadata is in use, like the live migration of a virtual machine.
//!
//! ```text
//!   superblock: "incomplete" ─> copy all files ─> copy what has changed since, repeatedly
//!     ─> hold the writes back, copy the last changes ─> the disk gets all writes ─> superblocks: "complete"
//! ```
//!
//! Only the last changes delay the writes. A crash before the last step leaves a disk that every superblock calls
//! incomplete. The replica's own threads do the writing, so a disk that hangs ends the attempt, and the next attempt begins
//! only after these threads have ended.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, mpsc};

use cairn_snapshot::is_finished_file;
use cairn_world::{Access, AlignedBuf, Disk, DiskFile, OpenMode, lock, write_lock};

use super::copying::{self, BLOCK_LEN};
use super::replica::{Feed, Lane, Replica};
use super::replicas::{self, FREE_PART, Replicas};
use super::superblock::Found;
use super::writer_thread::{Files, WriterFailure};
use super::{LOCK, MirrorError};

/// The name of a file until it is complete and synced.
const UNFINISHED: &str = "incoming-copy";
/// The number of the file that is being written, among the open files of a writer thread.
const TARGET: u64 = u64::MAX;
/// Blocks between two syncs. A single long sync would look like a disk that hangs.
const SYNC_BLOCKS: usize = 8;
/// The writes are held back once at most this many blocks have changed, or after this many rounds.
const LAST_BLOCKS: usize = 4;
const ROUNDS_MAX: usize = 16;

#[derive(Debug)]
enum Change {
    /// The file was created, removed, renamed or resized.
    Whole,
    Blocks(BTreeSet<u64>),
}

/// The files that have changed since they were copied.
#[derive(Debug, Default)]
pub(super) struct Changes(BTreeMap<String, Change>);

impl Changes {
    pub(super) fn note_file(&mut self, name: &str) {
        self.0.insert(name.to_owned(), Change::Whole);
    }

    pub(super) fn note_write(&mut self, name: &str, offset: u64, len: u64) {
        let change = self.0.entry(name.to_owned());
        if let Change::Blocks(blocks) = change.or_insert(Change::Blocks(BTreeSet::new())) {
            let block = BLOCK_LEN as u64;
            blocks.extend(offset / block..(offset + len).div_ceil(block));
        }
    }

    fn are_few(&self) -> bool {
        let blocks = self.0.values().map(|change| match change {
            Change::Whole => LAST_BLOCKS + 1,
            Change::Blocks(blocks) => blocks.len(),
        });
        blocks.sum::<usize>() <= LAST_BLOCKS
    }
}

/// See [`super::Copies::refill`].
pub(super) fn refill(
    replicas: &Replicas,
    place: usize,
    disk: Arc<dyn Disk>,
    copies: usize,
    prepare: &dyn Fn() -> io::Result<()>,
) -> Result<(), MirrorError> {
    let replica = attach(replicas, place, disk)?;
    let (to, folders) = (replica.disk.as_ref(), &replicas.folders);
    let is_wanted = |all: &[Arc<Replica>]| {
        let fed = all.iter().filter(|one| one.is_fed()).count();
        1 + fed < copies
    };
    if !is_wanted(&replicas.all()) {
        return Ok(copying::clear(to, folders)?);
    }
    let was_complete = lock(&replicas.announced)
        .were_complete
        .contains(&replica.number);
    let (space, from) = (to.space()?, replicas.first.disk());
    let from = from.ok_or_else(super::source::closed)?;
    // A copy that has only stalled needs no more free space than keeps it from being dropped again at once.
    let spare = if was_complete {
        2 * replicas::left_free(space.total)
    } else {
        space.total / FREE_PART
    };
    if space.free < copying::needed(from.as_ref(), to, folders)? + spare {
        return Err(io::Error::from(io::ErrorKind::StorageFull).into());
    }
    // The disk that is read may have hung meanwhile, and another mirror may use this disk now.
    replicas.first.check_open()?;
    prepare()?;
    to.create_dir(&folders.snapshots)?;
    to.create_dir(&folders.log)?;
    // A failure matters only once the disk is full.
    let _ = to.overwrite_in_place(&folders.log);
    let name = copying::path(&folders.log, copying::LOCK);
    let held = to.lock(&name)?;
    lock(&replica.locks).insert(name, held);
    let all = write_lock(&replicas.all);
    if !is_wanted(&all) {
        drop(all);
        return Ok(copying::clear(to, folders)?);
    }
    for lane in Lane::BOTH {
        *replica.feed(lane) = Feed::Changes(Changes::default());
    }
    drop(all);
    let filled = fill(replicas, &replica, from.as_ref(), was_complete);
    if let Err(error) = &filled {
        replica.fail(&WriterFailure::Fault(error.to_string()));
    }
    // This also ends the feeds of a replica that has failed.
    filled.and(replicas.admit(&replica))?;
    match replica.failure() {
        Some(why) => Err(io::Error::other(why).into()),
        None => Ok(()),
    }
}

/// Makes a disk a replica without a copy. Its superblock says so when the function returns.
fn attach(
    replicas: &Replicas,
    place: usize,
    disk: Arc<dyn Disk>,
) -> Result<Arc<Replica>, MirrorError> {
    if !replicas.release(place) {
        return Err(io::Error::other("an earlier write has not completed").into());
    }
    let held = disk.lock(LOCK).map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock => MirrorError::Locked,
        _ => error.into(),
    })?;
    let found = Found::on(disk.as_ref(), &replicas.folders.log)?;
    if !lock(&replicas.announced).superblock.supersedes(&found) {
        return Err(MirrorError::OtherHistory);
    }
    let replica = Arc::new(Replica::open(disk, place, replicas.entropy.as_ref())?);
    lock(&replica.locks).insert(LOCK.to_owned(), held);
    let mut announced = lock(&replicas.announced);
    replicas.open_superblock(&mut announced)?;
    replicas.write_superblocks(&mut announced)?;
    // A copied directory has the number of its original.
    if announced.superblock.complete.contains(&replica.number) {
        return Err(MirrorError::OtherHistory);
    }
    let mut all = write_lock(&replicas.all);
    replicas.first.check_open()?;
    all.push(Arc::clone(&replica));
    drop(all);
    if found.superblock.map(|own| own.events) != Some(announced.superblock.events) {
        replica.write_superblock(&announced.superblock);
    }
    drop(announced);
    replica.superblocks.wait().map_err(io::Error::other)?;
    Ok(replica)
}

fn fill(
    replicas: &Replicas,
    replica: &Replica,
    from: &dyn Disk,
    was_complete: bool,
) -> io::Result<()> {
    // The log comes last, so that commits wait for the disk only when it has everything else.
    for lane in Lane::BOTH {
        let filler = Filler {
            replicas,
            replica,
            from,
            lane,
        };
        filler.copy_all(was_complete)?;
        filler.catch_up()?;
    }
    Ok(())
}

/// Copies the files of one lane.
struct Filler<'a> {
    replicas: &'a Replicas,
    replica: &'a Replica,
    from: &'a dyn Disk,
    lane: Lane,
}

impl Filler<'_> {
    fn folders(&self) -> impl Iterator<Item = &str> {
        let all = self.replicas.folders.all().into_iter();
        all.filter(|folder| self.replicas.lane(folder) == self.lane)
    }

    /// Carries out an operation on the replica's thread, and waits for its result.
    fn run<T: Send + 'static>(
        &self,
        operation: impl FnOnce(&dyn Disk, &mut Files) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let (disk, writer) = (
            Arc::clone(&self.replica.disk),
            self.replica.writer(self.lane),
        );
        let (sender, result) = mpsc::channel();
        let job = move |files: &mut Files| {
            // The receiver is gone if this took too long.
            let _ = sender.send(operation(disk.as_ref(), files)?);
            Ok(())
        };
        writer.send(0, Box::new(job));
        writer.wait().map_err(io::Error::other)?;
        result.try_recv().map_err(|_| super::source::closed())
    }

    fn on_target(
        &self,
        operation: impl FnOnce(&dyn DiskFile) -> io::Result<()> + Send + 'static,
    ) -> io::Result<()> {
        self.run(|_, files| operation(files.get(&TARGET).ok_or(io::ErrorKind::NotFound)?.as_ref()))
    }

    /// Makes the folders equal, except for the changes that are noted meanwhile. A replica that `was_complete` keeps the
    /// files of its snapshots, which were synced before they got their names. All other files are written again, because
    /// after a failed sync a read may return bytes that are not on the disk.
    fn copy_all(&self, was_complete: bool) -> io::Result<()> {
        // A change that began before the changes were noted must end before the files are read.
        drop(write_lock(self.lane.of(&self.replicas.gates)));
        for folder in self.folders() {
            let (names, listed) = (copying::files(self.from, folder)?, folder.to_owned());
            let old = self.run(move |disk, _| copying::files(disk, &listed))?;
            for name in old.difference(&names) {
                self.remove(name)?;
            }
            let may_keep = was_complete && folder == self.replicas.folders.snapshots;
            for name in &names {
                if !(may_keep && old.contains(name) && self.has_finished_file(name)?) {
                    self.copy(name, &Change::Whole)?;
                }
            }
        }
        Ok(())
    }

    fn has_finished_file(&self, name: &str) -> io::Result<bool> {
        let len = |disk: &dyn Disk, name: &str| copying::open(disk, name)?.len();
        let (ours, path) = (len(self.from, name).ok(), name.to_owned());
        let theirs = self.run(move |disk, _| Ok(len(disk, &path).ok()))?;
        let is_finished = name.rsplit('/').next().is_some_and(is_finished_file);
        Ok(is_finished && ours.is_some() && ours == theirs)
    }

    /// Copies the changes until there are none, and lets the replica have the writes from then on.
    fn catch_up(&self) -> io::Result<()> {
        let gate = self.lane.of(&self.replicas.gates);
        for _ in 0..ROUNDS_MAX {
            let changes = {
                let _no_change = write_lock(gate);
                self.take_changes()
            };
            self.copy_changes(&changes)?;
            if matches!(&*self.replica.feed(self.lane), Feed::Changes(next) if next.are_few()) {
                break;
            }
        }
        let _no_change = write_lock(gate);
        self.copy_changes(&self.take_changes())?;
        // A file that is closed from now on is closed on the replica too.
        let handles = self.replicas.first.handles();
        let open = handles
            .files
            .iter()
            .filter(|(_, one)| one.lane == self.lane);
        let open = open.filter_map(|(number, one)| Some((*number, one.name.clone()?, one.access)));
        let (open, disk) = (open.collect::<Vec<_>>(), Arc::clone(&self.replica.disk));
        let open_all = move |files: &mut Files| {
            for (number, name, access) in open {
                files.insert(number, disk.open(&name, OpenMode::Existing, access)?);
            }
            Ok(())
        };
        self.replica.writer(self.lane).send(0, Box::new(open_all));
        *self.replica.feed(self.lane) = Feed::Writes;
        Ok(())
    }

    fn take_changes(&self) -> Changes {
        match &mut *self.replica.feed(self.lane) {
            Feed::Changes(changes) => std::mem::take(changes),
            // The replica has failed, so its next operation does too.
            Feed::Nothing | Feed::Writes => Changes::default(),
        }
    }

    fn copy_changes(&self, changes: &Changes) -> io::Result<()> {
        for (name, change) in &changes.0 {
            if self.replicas.folders.has(name) {
                self.copy(name, change)?;
            }
        }
        for folder in self.folders().map(str::to_owned) {
            self.run(move |disk, _| disk.sync_dir(&folder))?;
        }
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let name = name.to_owned();
        self.run(move |disk, _| match disk.remove(&name) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        })
    }

    /// Copies a file or its changed blocks, and syncs them.
    fn copy(&self, name: &str, change: &Change) -> io::Result<()> {
        // The page cache may not show a direct write that happens during a read.
        let file = match self.from.open(name, OpenMode::Existing, Access::Direct) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return self.remove(name),
            opened => opened?,
        };
        let name = name.to_owned();
        if let Change::Blocks(blocks) = change {
            self.run(move |disk, files| Ok(files.insert(TARGET, copying::open(disk, &name)?)))?;
            return self.copy_blocks(file.as_ref(), blocks.iter().copied());
        }
        let folder = name.rsplit_once('/').map_or("", |(folder, _)| folder);
        let (unfinished, len) = (copying::path(folder, UNFINISHED), file.len()?);
        self.remove(&name)?;
        let created = unfinished.clone();
        self.run(move |disk, files| {
            replicas::has_room(disk)?;
            let target = disk.open(&created, OpenMode::CreateNew, Access::Buffered)?;
            if len > 0 {
                // The log relies on reserved space.
                target.allocate(0, len)?;
            }
            files.insert(TARGET, target);
            Ok(())
        })?;
        self.copy_blocks(file.as_ref(), 0..len.div_ceil(BLOCK_LEN as u64))?;
        self.run(move |disk, _| disk.rename(&unfinished, &name))
    }

    /// Writes blocks to the open target, and syncs and closes it.
    fn copy_blocks(
        &self,
        from: &dyn DiskFile,
        blocks: impl Iterator<Item = u64>,
    ) -> io::Result<()> {
        for (count, block) in (1..).zip(blocks) {
            let (offset, mut bytes) = (block * BLOCK_LEN as u64, AlignedBuf::zeroed(BLOCK_LEN));
            let len = from.read_at(bytes.as_mut_slice(), offset)?;
            if len > 0 {
                self.on_target(move |to| {
                    to.write_at(bytes.as_slice().get(..len).unwrap_or_default(), offset)
                })?;
            }
            if count % SYNC_BLOCKS == 0 {
                self.on_target(|to| to.sync())?;
            }
        }
        self.on_target(|to| to.sync())?;
        self.run(|_, files| Ok(files.remove(&TARGET))).map(drop)
    }
}

//! Writes files into the folder of an export.
//!
//! Each path is opened part by part from the folder's descriptor, and no symbolic link is followed. A file is written and
//! synced under a temporary name, and gets its own name by a rename that replaces nothing. So a file under the name of an
//! object is complete even after a power cut, and a later run can keep it.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use cairn_host::Fatal;
use cairn_world::{WallMillis, lock};
use rustix::fs::{AtFlags, FallocateFlags, FileType, Mode, OFlags, RenameFlags};
use rustix::io::Errno;

use super::names::{OWN_FOLDER, RelativePath};

/// The folder for temporary files, in [`OWN_FOLDER`].
const TEMPORARY: &str = "temporary";
/// The space for a longer file is reserved, so that a full disk shows before the file is written.
const RESERVE_FROM: u64 = 16 << 20;

/// Why an object has no file.
#[derive(Debug)]
pub(crate) enum Failure {
    /// Too few shards of a chunk were found.
    Lost,
    /// Another reason that concerns only this object.
    Object(String),
    /// The export cannot continue.
    Fatal(Fatal),
}

/// Takes the next bytes of an object.
pub(crate) type Sink<'a> = dyn FnMut(&[u8]) -> Result<(), Failure> + 'a;

/// The bytes of an object.
pub(crate) trait Content {
    /// Passes all bytes to `sink`, in order.
    fn read(&self, sink: &mut Sink<'_>) -> Result<(), Failure>;
}

/// The file that an object should become.
#[derive(Debug)]
pub(crate) struct WantedFile {
    /// `BUCKET/KEY`, or why the object cannot have that path.
    pub(crate) own_path: Result<RelativePath, &'static str>,
    pub(crate) safe_path: RelativePath,
    pub(crate) length: u64,
    pub(crate) modified_ms: WallMillis,
}

impl WantedFile {
    fn modified(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_millis(self.modified_ms)
    }
}

/// How an object got its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Arrival {
    Written,
    /// The file was there already.
    Kept,
}

/// An object that has a file.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Placed {
    pub(crate) arrival: Arrival,
    /// The safe path, and why the object does not have its own.
    pub(crate) renamed: Option<(RelativePath, String)>,
}

/// Why a path was not used.
enum Obstacle {
    /// Another path may work.
    Path(String),
    Failure(Failure),
}

impl From<Failure> for Obstacle {
    fn from(failure: Failure) -> Self {
        Self::Failure(failure)
    }
}

/// The open folder, which no other export can use.
#[derive(Debug)]
pub(crate) struct Folder {
    path: PathBuf,
    root: File,
    temporary: OwnedFd,
    next_temporary: AtomicU64,
    /// Whether different keys can name the same file. Then its length and time do not tell which object it has.
    merges_names: bool,
    /// Locked for a rename on a file system that cannot refuse to replace a file.
    renaming: Mutex<()>,
}

fn open_folder(parent: impl std::os::fd::AsFd, name: &str) -> Result<OwnedFd, Errno> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    rustix::fs::openat(parent, name, flags, Mode::empty())
}

fn make_folder(parent: impl std::os::fd::AsFd, name: &str, mode: Mode) -> Result<OwnedFd, Errno> {
    match open_folder(&parent, name) {
        Err(Errno::NOENT) => match rustix::fs::mkdirat(&parent, name, mode) {
            Ok(()) | Err(Errno::EXIST) => open_folder(&parent, name),
            Err(error) => Err(error),
        },
        opened => opened,
    }
}

fn create(folder: &OwnedFd, name: &str) -> Result<File, Errno> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
    rustix::fs::openat(folder, name, flags, Mode::from_raw_mode(0o666)).map(File::from)
}

/// Whether a file system ignores case, or the form in which a letter is composed.
fn merges_names(folder: &OwnedFd) -> bool {
    [("a", "A"), ("\u{e9}", "e\u{301}")]
        .into_iter()
        .any(|(one, other)| {
            create(folder, one).is_err()
                || rustix::fs::statat(folder, other, AtFlags::SYMLINK_NOFOLLOW).is_ok()
        })
}

/// The error for a folder that takes no more files.
pub(crate) fn unwritable(path: &Path, error: &(dyn std::error::Error + 'static)) -> Fatal {
    let advice = if cairn_world::is_shortage(error) {
        "Free some space and repeat the command"
    } else {
        "Remove the cause and repeat the command"
    };
    let why = format!("cannot write here: {error}. {advice}, which keeps the finished files");
    Fatal::new(path.display(), why)
}

impl Folder {
    /// Opens the folder, or creates it for its owner alone. Removes the temporary files of an interrupted run.
    pub(crate) fn open(path: &Path) -> Result<Self, Fatal> {
        let fail = |error: io::Error| Fatal::new(path.display(), error);
        match DirBuilder::new().mode(0o700).create(path) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(fail(error)),
            _ => {}
        }
        let root = File::open(path).map_err(fail)?;
        // Some network file systems cannot lock a folder.
        if let Err(fs::TryLockError::WouldBlock) = root.try_lock() {
            return Err(Fatal::new(path.display(), "an export is using it already"));
        }
        let own_path = path.join(OWN_FOLDER);
        let fail = |error: io::Error| unwritable(&own_path, &error);
        let own = make_folder(&root, OWN_FOLDER, Mode::from_raw_mode(0o777));
        let own = own.map_err(|error| fail(error.into()))?;
        match fs::remove_dir_all(own_path.join(TEMPORARY)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(fail(error)),
            _ => {}
        }
        let temporary = make_folder(&own, TEMPORARY, Mode::RWXU);
        let temporary = temporary.map_err(|error| fail(error.into()))?;
        Ok(Self {
            path: path.to_owned(),
            root,
            merges_names: merges_names(&temporary),
            temporary,
            next_temporary: AtomicU64::new(0),
            renaming: Mutex::default(),
        })
    }

    /// A folder that is removed when this value is dropped.
    pub(crate) fn temporary(&self) -> PathBuf {
        self.path.join(OWN_FOLDER).join(TEMPORARY)
    }

    /// Creates a file in [`OWN_FOLDER`] with the first of the names that is free. Returns its path too.
    pub(crate) fn create_own(
        &self,
        name: impl Fn(u64) -> String,
    ) -> Result<(File, PathBuf), Fatal> {
        let path = self.path.join(OWN_FOLDER);
        let own = open_folder(&self.root, OWN_FOLDER).map_err(|error| unwritable(&path, &error))?;
        let mut number = 1;
        loop {
            match create(&own, &name(number)) {
                Ok(file) => return Ok((file, path.join(name(number)))),
                Err(Errno::EXIST) => number += 1,
                Err(error) => return Err(unwritable(&path, &error)),
            }
        }
    }

    /// Makes the names of all files durable.
    pub(crate) fn sync(&self) -> Result<(), Fatal> {
        rustix::fs::syncfs(&self.root).map_err(|error| unwritable(&self.path, &error))
    }

    /// Gives an object a file under its own path, or else under its safe path.
    pub(crate) fn place(
        &self,
        wanted: &WantedFile,
        content: &dyn Content,
    ) -> Result<Placed, Failure> {
        let mut written = None;
        let mut attempt = |path| self.place_at(path, wanted, content, &mut written);
        let own = match &wanted.own_path {
            Ok(path) => attempt(path),
            Err(why) => Err(Obstacle::Path((*why).to_owned())),
        };
        let (arrival, renamed) = match own {
            Ok(arrival) => (arrival, None),
            Err(Obstacle::Failure(failure)) => return Err(failure),
            Err(Obstacle::Path(why)) => match attempt(&wanted.safe_path) {
                Ok(arrival) => (arrival, Some((wanted.safe_path.clone(), why))),
                Err(Obstacle::Failure(failure)) => return Err(failure),
                Err(Obstacle::Path(again)) => {
                    let safe = &wanted.safe_path;
                    let why = format!("{why}, and {safe} cannot be used either: {again}");
                    return Err(Failure::Object(why));
                }
            },
        };
        Ok(Placed { arrival, renamed })
    }

    /// `written` keeps the temporary file for an attempt at another path.
    fn place_at<'a>(
        &'a self,
        path: &RelativePath,
        wanted: &WantedFile,
        content: &dyn Content,
        written: &mut Option<TemporaryFile<'a>>,
    ) -> Result<Arrival, Obstacle> {
        let obstacle = |error| self.obstacle(error);
        let existing = self.walk(&path.folders, |parent, name| open_folder(parent, name));
        let make = || {
            let mode = Mode::from_raw_mode(0o777);
            let made = self.walk(&path.folders, |parent, name| {
                make_folder(parent, name, mode)
            });
            made.map_err(obstacle)
        };
        let Some(name) = &path.file else {
            return match existing {
                Ok(_) => Ok(Arrival::Kept),
                Err(_) => make().map(|_| Arrival::Written),
            };
        };
        match &existing {
            Ok(folder) if self.has(folder, name, wanted, content)? => return Ok(Arrival::Kept),
            Ok(_) | Err(Errno::NOENT) => {}
            Err(error) => return Err(obstacle(*error)),
        }
        let temporary = match written.take() {
            Some(temporary) => temporary,
            None => self.write(wanted, content)?,
        };
        let temporary = written.insert(temporary);
        // Folders are created only now, so that an unreadable object leaves none.
        let folder = existing.or_else(|_| make())?;
        self.rename(temporary, &folder, name).map_err(obstacle)?;
        Ok(Arrival::Written)
    }

    fn walk(
        &self,
        folders: &[String],
        step: impl Fn(&OwnedFd, &str) -> Result<OwnedFd, Errno>,
    ) -> Result<OwnedFd, Errno> {
        let root = rustix::io::fcntl_dupfd_cloexec(&self.root, 0)?;
        folders
            .iter()
            .try_fold(root, |parent, name| step(&parent, name))
    }

    /// Tells the errors that concern one path from those of the whole folder.
    fn obstacle(&self, error: Errno) -> Obstacle {
        match error {
            Errno::EXIST | Errno::ISDIR | Errno::NOTEMPTY => {
                Obstacle::Path("a different file, a folder or a link has its path".to_owned())
            }
            Errno::NOTDIR | Errno::LOOP => Obstacle::Path(
                "a file or a symbolic link has the name of one of its folders".to_owned(),
            ),
            Errno::INVAL
            | Errno::ILSEQ
            | Errno::NAMETOOLONG
            | Errno::NOENT
            | Errno::ACCESS
            | Errno::PERM
            | Errno::MLINK
            | Errno::XDEV => Obstacle::Path(format!("the file system refuses its path: {error}")),
            _ => Failure::Fatal(unwritable(&self.path, &error)).into(),
        }
    }

    /// Whether the file with this name has the object. Returns false if the name is free.
    fn has(
        &self,
        folder: &OwnedFd,
        name: &str,
        wanted: &WantedFile,
        content: &dyn Content,
    ) -> Result<bool, Obstacle> {
        let found = match rustix::fs::statat(folder, name, AtFlags::SYMLINK_NOFOLLOW) {
            Err(Errno::NOENT) => return Ok(false),
            found => found.map_err(|error| self.obstacle(error))?,
        };
        let is_file = FileType::from_raw_mode(found.st_mode) == FileType::RegularFile;
        if !is_file || u64::try_from(found.st_size) != Ok(wanted.length) {
            return Err(self.obstacle(Errno::EXIST));
        }
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = rustix::fs::openat(folder, name, flags, Mode::empty());
        let mut file = File::from(file.map_err(|error| self.obstacle(error))?);
        let modified = file.metadata().and_then(|found| found.modified());
        if !self.merges_names && modified.ok() == Some(wanted.modified()) {
            return Ok(true);
        }
        let (mut theirs, mut differs) = (Vec::new(), false);
        let compared = content.read(&mut |ours| {
            theirs.resize(ours.len(), 0);
            differs = file.read_exact(&mut theirs).is_err() || theirs != ours;
            if differs {
                return Err(Failure::Object("the file differs".to_owned()));
            }
            Ok(())
        });
        if differs {
            return Err(self.obstacle(Errno::EXIST));
        }
        compared?;
        Ok(true)
    }

    fn write(
        &self,
        wanted: &WantedFile,
        content: &dyn Content,
    ) -> Result<TemporaryFile<'_>, Failure> {
        let fail = |error: io::Error| match error.kind() {
            io::ErrorKind::FileTooLarge => {
                Failure::Object("it is too large for this file system".to_owned())
            }
            _ => Failure::Fatal(unwritable(&self.path, &error)),
        };
        let number = self.next_temporary.fetch_add(1, Ordering::Relaxed);
        let temporary = TemporaryFile {
            folder: &self.temporary,
            name: format!("object-{number}"),
        };
        let file = create(&self.temporary, &temporary.name);
        let mut file = file.map_err(|error| fail(error.into()))?;
        if wanted.length >= RESERVE_FROM
            && let Err(error @ (Errno::NOSPC | Errno::DQUOT | Errno::FBIG)) =
                rustix::fs::fallocate(&file, FallocateFlags::KEEP_SIZE, 0, wanted.length)
        {
            return Err(fail(error.into()));
        }
        content.read(&mut |bytes| file.write_all(bytes).map_err(fail))?;
        file.set_modified(wanted.modified()).map_err(fail)?;
        file.sync_all().map_err(fail)?;
        Ok(temporary)
    }

    fn rename(&self, from: &TemporaryFile<'_>, folder: &OwnedFd, name: &str) -> Result<(), Errno> {
        let flags = RenameFlags::NOREPLACE;
        match rustix::fs::renameat_with(from.folder, &from.name, folder, name, flags) {
            // NFS and many FUSE file systems lack the flag.
            Err(Errno::INVAL | Errno::NOSYS | Errno::OPNOTSUPP) => {}
            renamed => return renamed,
        }
        let _alone = lock(&self.renaming);
        match rustix::fs::statat(folder, name, AtFlags::SYMLINK_NOFOLLOW) {
            Ok(_) => Err(Errno::EXIST),
            Err(Errno::NOENT) => rustix::fs::renameat(from.folder, &from.name, folder, name),
            Err(error) => Err(error),
        }
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        // The next run removes what is left. The own folder stays if it has a list or renamed objects.
        let _ = fs::remove_dir_all(self.temporary());
        let _ = fs::remove_dir(self.path.join(OWN_FOLDER));
    }
}

/// A file that is removed unless it was renamed.
struct TemporaryFile<'a> {
    folder: &'a OwnedFd,
    name: String,
}

impl Drop for TemporaryFile<'_> {
    fn drop(&mut self) {
        let _ = rustix::fs::unlinkat(self.folder, &self.name, AtFlags::empty());
    }
}

#[cfg(test)]
mod tests;

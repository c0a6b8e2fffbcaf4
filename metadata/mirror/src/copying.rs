//! Copies the metadata of one disk to another.

use std::collections::BTreeSet;
use std::io;

use cairn_world::{Access, AlignedBuf, Disk, DiskFile, OpenMode};

use super::{Folders, superblock};
use cairn_snapshot::{is_finished_file, is_own_file};

/// Bytes that are compared and written at a time.
pub(super) const BLOCK_LEN: usize = 1 << 20;
/// Bytes that are read at a time around an unreadable spot.
const PAGE_LEN: usize = 4_096;
/// The lock file of the log, which is not copied.
pub(super) const LOCK: &str = "lock";

/// Whether a file belongs to its disk or to another program, and is not copied.
pub(super) fn is_private(file: &str) -> bool {
    [LOCK, super::LOCK, superblock::FILE].contains(&file) || !is_own_file(file)
}

pub(super) fn path(folder: &str, file: &str) -> String {
    match folder {
        "" => file.to_owned(),
        _ => format!("{folder}/{file}"),
    }
}

/// The files of a folder that are copied, as paths.
pub(super) fn files(disk: &dyn Disk, folder: &str) -> io::Result<BTreeSet<String>> {
    let listed = match disk.list(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        listed => listed?,
    };
    let common = listed.into_iter().filter(|file| !is_private(file));
    Ok(common.map(|file| path(folder, &file)).collect())
}

pub(super) fn open(disk: &dyn Disk, file: &str) -> io::Result<std::sync::Arc<dyn DiskFile>> {
    disk.open(file, OpenMode::Existing, Access::Buffered)
}

/// Makes later reads of the files that are written in place show what the disk has. After a failed sync, even by an earlier
/// process, the page cache can have bytes that no later sync writes. Errors are reported when the files are read.
pub(super) fn forget_cached(disk: &dyn Disk, folders: &Folders) {
    for folder in ["", folders.log.as_str()] {
        for name in files(disk, folder).unwrap_or_default() {
            let _ = open(disk, &name).and_then(|file| file.forget_cached());
        }
    }
}

/// Whether two disks hold the same files. Snapshots never change, so their names and lengths are compared only.
pub(super) fn are_equal(one: &dyn Disk, other: &dyn Disk, folders: &Folders) -> io::Result<bool> {
    for folder in folders.all() {
        let names = files(one, folder)?;
        if names != files(other, folder)? {
            return Ok(false);
        }
        for name in &names {
            let (one, other) = (open(one, name)?, open(other, name)?);
            let may_differ = folder != folders.snapshots;
            if one.len()? != other.len()? || (may_differ && differ(&*one, &*other)?) {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// Free bytes that `to` needs for a copy of `from`.
pub(super) fn needed(from: &dyn Disk, to: &dyn Disk, folders: &Folders) -> io::Result<u64> {
    let mut needed = 0;
    for folder in folders.all() {
        for name in files(from, folder)? {
            let there = open(to, &name).and_then(|file| file.len()).unwrap_or(0);
            match open(from, &name) {
                // A running voter has removed the file meanwhile.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                file => needed += file?.len()?.saturating_sub(there),
            }
        }
    }
    Ok(needed)
}

/// Makes `to` equal to `from`. The copy is durable when the function returns. `was_complete` says that `to` had a
/// complete copy before. Then only the unsynced ends of files differ, so snapshots of the same length are not compared.
pub(super) fn copy(
    from: &dyn Disk,
    to: &dyn Disk,
    folders: &Folders,
    was_complete: bool,
) -> io::Result<()> {
    for folder in folders.all() {
        let names = files(from, folder)?;
        if !folder.is_empty() {
            to.create_dir(folder)?;
        }
        if folder == folders.log {
            // A failure matters only once the disk is full.
            let _ = to.overwrite_in_place(folder);
        }
        // A disk that has failed may show a log whose bytes or names are only in a cache, so that log is written again.
        let may_keep = was_complete || folder == folders.snapshots;
        for old in files(to, folder)? {
            if !may_keep || !names.contains(&old) {
                to.remove(&old)?;
            }
        }
        let before = match (was_complete, folder == folders.snapshots) {
            (true, true) => Before::EqualIfSameLength,
            (true, false) => Before::EqualWhereSynced,
            (false, _) => Before::Unknown,
        };
        for name in &names {
            copy_file(open(from, name)?.as_ref(), to, name, before)?;
        }
        to.sync_dir(folder)?;
    }
    Ok(())
}

/// Gives `to` the files of snapshots that it has lost or that are too short there. Otherwise making the other copies equal to it would
/// destroy theirs too. Those that are not needed are removed again later.
pub(super) fn complete_snapshots(
    from: &dyn Disk,
    to: &dyn Disk,
    folders: &Folders,
) -> io::Result<()> {
    let is_finished = |path: &&String| path.rsplit('/').next().is_some_and(is_finished_file);
    for name in files(from, &folders.snapshots)?.iter().filter(is_finished) {
        let good = open(from, name)?;
        if open(to, name).and_then(|file| file.len()).unwrap_or(0) < good.len()? {
            to.create_dir(&folders.snapshots)?;
            copy_file(good.as_ref(), to, name, Before::Unknown)?;
        }
    }
    Ok(())
}

/// Removes a copy that is not needed any more.
pub(super) fn clear(disk: &dyn Disk, folders: &Folders) -> io::Result<()> {
    for folder in folders.all() {
        for old in files(disk, folder)? {
            disk.remove(&old)?;
        }
    }
    Ok(())
}

/// What is known about a file before it is overwritten with its original.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Before {
    Unknown,
    EqualWhereSynced,
    EqualIfSameLength,
}

fn copy_file(from: &dyn DiskFile, disk: &dyn Disk, name: &str, known: Before) -> io::Result<()> {
    let to = match open(disk, name) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            disk.open(name, OpenMode::CreateNew, Access::Buffered)?
        }
        opened => opened?,
    };
    let (len, before) = (from.len()?, to.len()?);
    if known == Before::EqualIfSameLength && len == before {
        return Ok(());
    }
    // Equal bytes are not written, so they must be on the disk.
    to.forget_cached()?;
    if before > len {
        to.set_len(len)?;
    } else if before < len {
        // The log relies on reserved space, so the length alone is not enough.
        to.allocate(before, len - before)?;
    }
    let mut blocks = [BLOCK_LEN; 2].map(AlignedBuf::zeroed);
    let mut pages = [PAGE_LEN; 2].map(AlignedBuf::zeroed);
    for offset in (0..len).step_by(BLOCK_LEN) {
        let [ours, theirs] = &mut blocks;
        if let Ok(bytes) = read(from, ours, offset) {
            write_if_different(bytes, &*to, theirs, offset)?;
            continue;
        }
        for offset in (offset..len.min(offset + BLOCK_LEN as u64)).step_by(PAGE_LEN) {
            let [ours, theirs] = &mut pages;
            match read(from, ours, offset) {
                Ok(bytes) => write_if_different(bytes, &*to, theirs, offset)?,
                // The copy has the only readable version of this page, and must not be given up for that.
                Err(_) if known == Before::EqualWhereSynced && before == len => {}
                Err(error) => return Err(error),
            }
        }
    }
    to.sync()
}

/// An unreadable spot is written too, which makes the disk replace it.
fn write_if_different(
    bytes: &[u8],
    to: &dyn DiskFile,
    buffer: &mut AlignedBuf,
    offset: u64,
) -> io::Result<()> {
    match read(to, buffer, offset) {
        Ok(found) if found == bytes => Ok(()),
        _ => to.write_at(bytes, offset),
    }
}

/// Whether two files of the same length differ.
fn differ(one: &dyn DiskFile, other: &dyn DiskFile) -> io::Result<bool> {
    let [mut left, mut right] = [BLOCK_LEN; 2].map(AlignedBuf::zeroed);
    for offset in (0..one.len()?).step_by(BLOCK_LEN) {
        if read(one, &mut left, offset)? != read(other, &mut right, offset)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn read<'a>(file: &dyn DiskFile, block: &'a mut AlignedBuf, offset: u64) -> io::Result<&'a [u8]> {
    let len = file.read_at(block.as_mut_slice(), offset)?;
    Ok(block.as_slice().get(..len).unwrap_or_default())
}

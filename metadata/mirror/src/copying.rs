//! Copies the metadata of one disk to another.

use std::collections::BTreeSet;
use std::io;

use cairn_world::{Access, AlignedBuf, Disk, DiskFile, OpenMode};

use super::{Folders, superblock};
use cairn_snapshot::is_finished_file;

/// Bytes that are compared and written at a time.
const BLOCK_LEN: usize = 1 << 20;
/// The lock file of the log, which is not copied.
pub(super) const LOCK: &str = "lock";

/// Whether a file belongs to its disk and is not copied.
pub(super) fn is_private(file: &str) -> bool {
    [LOCK, super::LOCK, superblock::FILE].contains(&file)
}

fn path(folder: &str, file: &str) -> String {
    match folder {
        "" => file.to_owned(),
        _ => format!("{folder}/{file}"),
    }
}

/// The files of a folder that are copied, as paths.
fn files(disk: &dyn Disk, folder: &str) -> io::Result<BTreeSet<String>> {
    let listed = match disk.list(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        listed => listed?,
    };
    let common = listed.into_iter().filter(|file| !is_private(file));
    Ok(common.map(|file| path(folder, &file)).collect())
}

fn open(disk: &dyn Disk, file: &str) -> io::Result<std::sync::Arc<dyn DiskFile>> {
    disk.open(file, OpenMode::Existing, Access::Buffered)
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
            if one.len()? != other.len()? || (may_differ && !differing(&*one, &*other)?.is_empty())
            {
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
            needed += open(from, &name)?.len()?.saturating_sub(there);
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
        for old in files(to, folder)?.difference(&names) {
            to.remove(old)?;
        }
        let is_trusted = was_complete && folder == folders.snapshots;
        for name in &names {
            copy_file(open(from, name)?.as_ref(), to, name, is_trusted)?;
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
            copy_file(good.as_ref(), to, name, false)?;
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

fn copy_file(from: &dyn DiskFile, disk: &dyn Disk, name: &str, is_trusted: bool) -> io::Result<()> {
    let to = match open(disk, name) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            disk.open(name, OpenMode::CreateNew, Access::Buffered)?
        }
        opened => opened?,
    };
    let (len, before) = (from.len()?, to.len()?);
    if is_trusted && len == before {
        return Ok(());
    }
    if before > len {
        to.set_len(len)?;
    } else if before < len {
        // The log relies on reserved space, so the length alone is not enough.
        to.allocate(before, len - before)?;
    }
    let mut block = AlignedBuf::zeroed(BLOCK_LEN);
    for offset in differing(from, &*to)? {
        let read = read(from, &mut block, offset)?;
        to.write_at(block.as_slice().get(..read).unwrap_or_default(), offset)?;
    }
    to.sync()
}

/// The offsets of the blocks in which two files of the same length differ.
fn differing(one: &dyn DiskFile, other: &dyn DiskFile) -> io::Result<Vec<u64>> {
    let mut blocks = [AlignedBuf::zeroed(BLOCK_LEN), AlignedBuf::zeroed(BLOCK_LEN)];
    let mut differing = Vec::new();
    for offset in (0..one.len()?).step_by(BLOCK_LEN) {
        let [left, right] = &mut blocks;
        let (left_len, right_len) = (read(one, left, offset)?, read(other, right, offset)?);
        if left.as_slice().get(..left_len) != right.as_slice().get(..right_len) {
            differing.push(offset);
        }
    }
    Ok(differing)
}

fn read(file: &dyn DiskFile, block: &mut AlignedBuf, offset: u64) -> io::Result<usize> {
    file.read_at(block.as_mut_slice(), offset)
}

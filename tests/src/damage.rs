//! Finds files of a server, which may be running, and damages those of a stopped one.

use std::fs::{self, OpenOptions};
use std::io::{ErrorKind, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use crate::random::Random;

/// Returns the shard segments of a data directory, which are the files in its `segments` folders.
///
/// # Panics
/// A folder cannot be read.
#[must_use]
pub fn segments(directory: &Path) -> Vec<PathBuf> {
    files_of(directory, "segments")
}

/// Returns the files of the shard index of a data directory. The index is a cache.
///
/// # Panics
/// A folder cannot be read.
#[must_use]
pub fn index(directory: &Path) -> Vec<PathBuf> {
    files_of(directory, "index")
}

/// Returns the files of the Raft journal of a data directory.
///
/// # Panics
/// A folder cannot be read.
#[must_use]
pub fn journal(directory: &Path) -> Vec<PathBuf> {
    files_of(directory, "journal")
}

fn files_of(directory: &Path, name: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut open = vec![directory.to_owned()];
    while let Some(folder) = open.pop() {
        let inside = (folder
            .strip_prefix(directory)
            .expect("the file is below the directory")
            .iter())
        .any(|part| part == name);
        let entries = match fs::read_dir(&folder) {
            // A running server removes the folders of stores that it has replaced or converted.
            Err(error) if error.kind() == ErrorKind::NotFound && folder != directory => continue,
            entries => entries.expect("the directory is readable"),
        };
        for entry in entries {
            let path = entry.expect("the entry is readable").path();
            if path.is_dir() {
                open.push(path);
            } else if inside {
                found.push(path);
            }
        }
    }
    found.sort();
    found
}

/// Size of the blocks in which bits are flipped.
const BLOCK: usize = 4_096;

/// Returns the offsets of all blocks that are not filled with zeros. A file that is gone has none, because a running
/// server removes the segments that it has emptied.
///
/// # Panics
/// The file cannot be read.
#[must_use]
pub fn blocks_with_data(path: &Path) -> Vec<u64> {
    static ZEROS: [u8; BLOCK] = [0; BLOCK];
    let mut file = match fs::File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Vec::new(),
        file => file.expect("the file is accessible"),
    };
    let mut found = Vec::new();
    let mut block = Vec::with_capacity(BLOCK);
    for at in (0..).step_by(BLOCK) {
        block.clear();
        let read = (&mut file)
            .take(BLOCK as u64)
            .read_to_end(&mut block)
            .expect("the read succeeds");
        if read == 0 {
            break;
        }
        if !ZEROS.starts_with(&block) {
            found.push(at);
        }
    }
    found
}

/// Flips one bit in each 4 KiB block that is not filled with zeros. Returns the number of these blocks.
///
/// # Panics
/// The file cannot be read or written.
pub fn flip_bits(path: &Path, random: &mut Random) -> usize {
    let blocks = blocks_with_data(path);
    for at in &blocks {
        flip_bit_in_block(path, *at, random);
    }
    blocks.len()
}

/// Flips one bit of a non-zero byte in the block at `at`.
///
/// # Panics
/// The file cannot be read or written, or the block has only zeros.
pub fn flip_bit_in_block(path: &Path, at: u64, random: &mut Random) {
    let mut file = OpenOptions::new()
        .read(true)
        .write(true)
        .open(path)
        .expect("the file is accessible");
    file.seek(SeekFrom::Start(at)).expect("the seek succeeds");
    let mut block = Vec::with_capacity(BLOCK);
    (&mut file)
        .take(BLOCK as u64)
        .read_to_end(&mut block)
        .expect("the read succeeds");
    let used: Vec<usize> = block
        .iter()
        .enumerate()
        .filter(|(_, byte)| **byte != 0)
        .map(|(index, _)| index)
        .collect();
    let index = *random.pick(&used);
    *block.get_mut(index).expect("the offset is in the file") ^= 1 << random.below(8);
    file.seek(SeekFrom::Start(at)).expect("the seek succeeds");
    file.write_all(&block).expect("the write succeeds");
    file.sync_all().expect("the sync succeeds");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flips_one_bit_in_each_block_with_data() {
        let home = tempfile::tempdir().unwrap();
        let folder = home.path().join("a/segments");
        fs::create_dir_all(&folder).unwrap();
        let before = [vec![7; 4_096], vec![0; 4_096], vec![1; 100]].concat();
        fs::write(folder.join("one"), &before).unwrap();
        fs::write(home.path().join("a/other"), b"x").unwrap();
        let files = segments(home.path());
        assert_eq!(files, [folder.join("one")]);
        assert_eq!(flip_bits(&files[0], &mut Random::new(1)), 2);
        let after = fs::read(&files[0]).unwrap();
        assert_eq!(after.len(), before.len());
        let differing: u32 = before
            .iter()
            .zip(&after)
            .map(|(before, after)| (before ^ after).count_ones())
            .sum();
        assert_eq!(differing, 2);
    }
}

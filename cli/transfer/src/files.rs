//! The local side of a transfer.

use std::fs::{File, Metadata};
use std::io::{self, Read, Seek as _};
use std::num::NonZeroU64;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use cairn_digest::Sha256;
use rustix::fs::{Advice, fadvise};

use crate::listing::ObjectPiece;
use crate::store::sha256;
use crate::{Result, TransferError};

const PARTIAL_PREFIX: &str = ".cairn-";
const PARTIAL_SUFFIX: &str = ".partial";

/// Returns a function that adds a path to an error.
pub(crate) fn about(path: &Path) -> impl Fn(io::Error) -> TransferError {
    move |error| TransferError::new(path.display(), error)
}

pub(crate) fn read(file: &File, offset: u64, length: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length as usize];
    file.read_exact_at(&mut bytes, offset).map(|()| bytes)
}

/// Writes bytes, and lets the disk begin with them, so that the final flush has little left to do.
pub(crate) fn write_behind(file: &File, offset: u64, bytes: &[u8]) -> io::Result<()> {
    file.write_all_at(bytes, offset)?;
    // Linux starts the writeback for this advice, and keeps the dirty pages. The flush reports any error.
    let _ = fadvise(
        file,
        offset,
        NonZeroU64::new(bytes.len() as u64),
        Advice::DontNeed,
    );
    Ok(())
}

/// Gives a partial file the name of its target. A concurrent download of the same object shares the file, and may have
/// renamed it already.
pub(crate) fn publish(file: &File, partial: &Path, target: &Path) -> io::Result<()> {
    let inode = |found: Metadata| (found.dev(), found.ino());
    let own = file.metadata().map(inode)?;
    match std::fs::rename(partial, target) {
        Err(_) if target.metadata().map(inode).is_ok_and(|other| other == own) => Ok(()),
        renamed => renamed,
    }
}

pub(crate) fn name(path: &Path) -> Result<&str> {
    let name = path.file_name().and_then(|name| name.to_str());
    name.ok_or_else(|| about(path)(io::Error::other("its name is not UTF-8")))
}

/// Whether a destination is a folder, or is to become one.
pub(crate) fn is_folder(path: &Path) -> bool {
    path.is_dir() || path.to_string_lossy().ends_with('/')
}

/// Returns where a download collects its bytes. All downloads that share this file write the same bytes.
pub(crate) fn partial(target: &Path, etag: &str) -> Result<PathBuf> {
    let digest = Sha256::of(format!("{}/{etag}", name(target)?));
    let digits: String = hex::encode(digest).chars().take(32).collect();
    Ok(target.with_file_name(format!("{PARTIAL_PREFIX}{digits}{PARTIAL_SUFFIX}")))
}

/// Returns the path for the rest of a key, which must not lead out of the folder.
pub(crate) fn inside(folder: &Path, name: &str) -> Result<PathBuf> {
    if name.split('/').any(|part| matches!(part, "" | "." | "..")) {
        Err(TransferError::new(
            name,
            "this key cannot be a path inside of the folder",
        ))
    } else {
        Ok(folder.join(name))
    }
}

pub(crate) fn is_partial(name: &str) -> bool {
    let digits = name
        .strip_prefix(PARTIAL_PREFIX)
        .and_then(|rest| rest.strip_suffix(PARTIAL_SUFFIX));
    digits.is_some_and(|digits| {
        digits.len() == 32 && digits.bytes().all(|digit| digit.is_ascii_hexdigit())
    })
}

/// Returns the bytes at an offset if they are those of the piece.
pub(crate) fn found(file: &File, offset: u64, piece: &ObjectPiece) -> Option<Vec<u8>> {
    let bytes = read(file, offset, piece.length).ok()?;
    (sha256(&bytes) == piece.sha256).then_some(bytes)
}

/// Reads a content in blocks. `length_of` gets the number of a block, from 0.
pub(crate) fn blocks(
    mut content: impl Read,
    length_of: impl Fn(u64) -> u64,
) -> impl Iterator<Item = io::Result<Vec<u8>>> {
    (0..).map_while(move |number| {
        let mut block = Vec::new();
        match content
            .by_ref()
            .take(length_of(number))
            .read_to_end(&mut block)
        {
            Ok(0) => None,
            read => Some(read.map(|_| block)),
        }
    })
}

/// A file, and its state when it was opened.
pub(crate) struct OpenFile<'a> {
    pub(crate) path: &'a Path,
    pub(crate) file: File,
    pub(crate) opened: Metadata,
}

impl<'a> OpenFile<'a> {
    pub(crate) fn new(path: &'a Path) -> io::Result<Self> {
        // Opening a pipe would wait for a writer.
        if !path.metadata()?.is_file() {
            return Err(io::Error::other("it is not a file"));
        }
        let file = File::open(path)?;
        let opened = file.metadata()?;
        // The files of `/proc` claim to be empty.
        if opened.len() == 0 && file.read_at(&mut [0], 0)? > 0 && file.metadata()?.len() == 0 {
            return Err(io::Error::other(
                "its length is not known: pass it on standard input",
            ));
        }
        Ok(Self { path, file, opened })
    }

    pub(crate) fn size(&self) -> u64 {
        self.opened.len()
    }

    /// Reads from the start, without what was appended since the file was opened.
    pub(crate) fn content(&self) -> Result<io::Take<&File>> {
        (&self.file).rewind().map_err(about(self.path))?;
        Ok((&self.file).take(self.size()))
    }

    pub(crate) fn has(&self, piece: &ObjectPiece) -> bool {
        found(&self.file, piece.offset, piece).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_key_leads_out_of_the_folder() {
        for name in ["../a", "a/../../b", "/etc/a", "a//b", ".", ""] {
            assert!(inside(Path::new("to"), name).is_err(), "{name}");
        }
        assert_eq!(
            inside(Path::new("to"), "a/..b").unwrap(),
            Path::new("to/a/..b")
        );
    }

    #[test]
    fn a_download_succeeds_if_a_concurrent_download_has_renamed_their_file() {
        let dir = tempfile::tempdir().unwrap();
        let [partial, target] = ["partial", "target"].map(|name| dir.path().join(name));
        let file = File::create(&partial).unwrap();
        publish(&file, &partial, &target).unwrap();
        publish(&file, &partial, &target).unwrap();
        let removed = File::create(&partial).unwrap();
        std::fs::remove_file(&partial).unwrap();
        publish(&removed, &partial, &target).unwrap_err();
    }
}

//! `cairn admin backup`: copies the metadata of a running store to a file or directory.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cairn_api::routes;
use cairn_host::files::SECRET;
use cairn_recovery::backup_dir::{BackupDir, newest_state};
use cairn_recovery::backup_file::BackupFile;
use serde_json::json;

use super::Client;
use crate::{Fatal, console};

/// How often an incremental backup that has begun is tried.
const ATTEMPTS: u32 = 4;
/// The pause between two attempts, which is enough for an election.
const PAUSE: Duration = Duration::from_secs(3);
const KEY_ADVICE: &str =
    "Keep the master key elsewhere: without it, the backup cannot be restored.";

/// Passes on what is read from `from`, and writes the same bytes to `to`.
struct Copied<R, W> {
    from: R,
    to: W,
    len: u64,
}

impl<R: Read, W: Write> Read for Copied<R, W> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let read = self.from.read(buf)?;
        self.to.write_all(buf.get(..read).unwrap_or_default())?;
        self.len += read as u64;
        Ok(read)
    }
}

/// Copies a backup from `from` to `to` and verifies it. Returns its length.
fn copy(from: impl Read, to: impl Write) -> Result<u64, Fatal> {
    let fail = |error: &dyn std::fmt::Display| Fatal::new("the backup failed", error);
    let mut copied = Copied { from, to, len: 0 };
    let mut backup = BackupFile::open(&mut copied).map_err(|error| fail(&error))?;
    while backup.next_part().map_err(|error| fail(&error))?.is_some() {}
    copied.to.flush().map_err(|error| fail(&error))?;
    Ok(copied.len)
}

/// Writes a backup to `file`, or to standard output if that is `-`. A file gets its name when it is complete.
pub(super) fn run(client: &Client, file: &Path) -> Result<(), Fatal> {
    if file == Path::new("-") {
        if console::is_json() {
            return Err(Fatal::new(
                "--json",
                "the backup takes standard output: name a file",
            ));
        }
        let received = client.download(routes::Backup)?;
        return copy(received, console::output()).map(drop);
    }
    if file.is_dir() {
        return Err(Fatal::new(
            file.display(),
            "it is a directory: name a file, or add --incremental",
        ));
    }
    let part = part_of(file);
    let fail = |error: io::Error| Fatal::new(part.display(), error);
    let to = create(&part).map_err(fail)?;
    let received = client.download(routes::Backup);
    let copied = received.and_then(|received| copy(received, &to));
    let done = copied.and_then(|len| {
        to.sync_all().map_err(fail)?;
        std::fs::rename(&part, file).map_err(|error| Fatal::new(file.display(), error))?;
        Ok(len)
    });
    if done.is_err() {
        // What was received is of no use.
        let _ = std::fs::remove_file(&part);
    }
    let len = done?;
    let path = file.display().to_string();
    console::report(&json!({ "path": path, "bytes": len }), |_| {
        console::line(format_args!("{path}: {len} bytes. {KEY_ADVICE}"));
    });
    Ok(())
}

/// Updates the incremental backup in a directory.
pub(super) fn update(client: &Client, dir: &Path) -> Result<(), Fatal> {
    if dir == Path::new("-") || dir.is_file() {
        return Err(Fatal::new(dir.display(), "--incremental needs a directory"));
    }
    let mut backup = BackupDir::open(dir)?;
    let mut attempt = 1;
    let len = loop {
        match backup.update(&|target| client.download_from(target)) {
            Err(error) if backup.has_begun() && attempt < ATTEMPTS => {
                console::line(format_args!("{error}. Trying again."));
                std::thread::sleep(PAUSE);
                attempt += 1;
            }
            updated => break updated?,
        }
    };
    if newest_state(dir) != dir {
        console::notice(
            "warning: the server lacks the free space for a checkpoint, so all of its metadata was transferred",
        );
    }
    let (path, transferred) = (dir.display().to_string(), backup.transferred());
    let result = json!({ "path": path, "bytes": len, "transferred_bytes": transferred });
    console::report(&result, |_| {
        console::line(format_args!(
            "{path}: {len} bytes, {transferred} transferred. {KEY_ADVICE}"
        ));
    });
    Ok(())
}

/// The name of a backup that is not complete.
fn part_of(file: &Path) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(".part");
    name.into()
}

/// Creates a file that only its owner can read, because a backup contains the names of all objects.
fn create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(SECRET);
    options.open(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_backup_is_copied() {
        let mut to = Vec::new();
        let refused = copy(&b"CAIRNBK1"[..], &mut to).unwrap_err();
        assert!(refused.to_string().contains("incomplete"), "{refused}");
        assert_eq!(to, b"CAIRNBK1");
        let refused = copy(&b"<html></html>"[..], io::sink()).unwrap_err();
        assert!(refused.to_string().contains("not a backup"), "{refused}");
    }
}

//! The file of the audit log.
//!
//! Other programs rotate the file: they rename it, and send SIGHUP or nothing. The next line then goes to a new file,
//! because each write first checks that the path still leads to the open file.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use cairn_host::Fatal;
use rustix::fs::{Mode, OFlags};

/// Permissions of the file. It names users and objects, so others cannot read it.
const MODE: u32 = 0o640;

/// Where the lines of the audit log go.
#[derive(Debug)]
pub(crate) enum AuditFile {
    /// Standard output.
    Output,
    /// The end of a file.
    File {
        /// Its path.
        path: PathBuf,
        /// The open file.
        file: File,
    },
}

impl AuditFile {
    /// Opens the file, or creates it. `-` is standard output.
    pub(crate) fn open(path: &Path) -> Result<Self, Fatal> {
        if path == Path::new("-") {
            return Ok(Self::Output);
        }
        let fail = |error| Fatal::new(format!("--audit-log {}", path.display()), error);
        Ok(Self::File {
            file: append(path).map_err(fail)?,
            path: path.to_owned(),
        })
    }
}

fn append(path: &Path) -> io::Result<File> {
    // Opening a named pipe waits until it has a reader, so it gets one for this moment.
    let is_pipe = path
        .metadata()
        .is_ok_and(|found| found.file_type().is_fifo());
    let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let _reader = is_pipe.then(|| rustix::fs::open(path, flags, Mode::empty()));
    let mut options = OpenOptions::new();
    options.append(true).create(true).mode(MODE).open(path)
}

/// Whether a path leads to an open file.
fn is_at(path: &Path, file: &File) -> io::Result<bool> {
    let open = file.metadata()?;
    match path.metadata() {
        Ok(found) => Ok((found.dev(), found.ino()) == (open.dev(), open.ino())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

impl Write for AuditFile {
    /// Writes all bytes, so that a line is never divided between two files.
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        match self {
            Self::Output => io::stdout().lock().write_all(lines)?,
            Self::File { path, file } => {
                if !is_at(path, file)? {
                    *file = append(path)?;
                }
                let before = file.metadata()?.len();
                if let Err(error) = file.write_all(lines) {
                    // The next line would otherwise continue half of this one.
                    file.set_len(before).ok();
                    return Err(error);
                }
            }
        }
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Output => io::stdout().lock().flush(),
            Self::File { .. } => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renamed_file_is_followed_by_a_new_one() {
        let dir = tempfile::tempdir().unwrap();
        let (path, old) = (dir.path().join("audit.log"), dir.path().join("audit.log.1"));
        std::fs::write(&path, "before\n").unwrap();
        let mut file = AuditFile::open(&path).unwrap();
        file.write_all(b"one\n").unwrap();
        std::fs::rename(&path, &old).unwrap();
        file.write_all(b"two\n").unwrap();
        file.write_all(b"three\n").unwrap();
        assert_eq!(std::fs::read_to_string(&old).unwrap(), "before\none\n");
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "two\nthree\n");
        std::fs::write(&path, "").unwrap();
        file.write_all(b"four\n").unwrap();
        assert_eq!(
            std::fs::read_to_string(&path).unwrap(),
            "four\n",
            "truncated"
        );
    }

    #[test]
    fn a_path_that_cannot_be_written_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let refused = AuditFile::open(dir.path()).unwrap_err().to_string();
        assert!(refused.contains("--audit-log"), "{refused}");
    }
}

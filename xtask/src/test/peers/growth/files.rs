//! Adds up the files of a data directory by their purpose.

use std::collections::BTreeMap;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use cairn_harness::scratch::for_each_file;

/// Replaced tables stay for seconds, so a look at this interval sees nearly all of them.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// The end of a table has its smallest key after this name and a length.
const SMALLEST_KEY: &[u8] = b"key#min";
const TABLE_END_LEN: u64 = 4_096;
const CHANGE_KIND: u8 = 0x60;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FilePurpose {
    Journal,
    Checkpoint,
    /// A table that begins with a record of the change log. The newest records share their tables with other rows.
    ChangeLog,
    Other,
}

impl FilePurpose {
    fn of(path: &Path, len: u64) -> Self {
        match path.parent() {
            Some(folder) if folder.ends_with("journal") => Self::Journal,
            Some(folder) if folder.ends_with("snapshots") => Self::Checkpoint,
            _ if first_kind(path, len) == Some(CHANGE_KIND) => Self::ChangeLog,
            _ => Self::Other,
        }
    }
}

/// The first byte of the smallest key in a finished table.
fn first_kind(table: &Path, len: u64) -> Option<u8> {
    let start = len.saturating_sub(TABLE_END_LEN);
    let mut end = vec![0; usize::try_from(len - start).ok()?];
    let file = std::fs::File::open(table).ok()?;
    file.read_exact_at(&mut end, start).ok()?;
    let mut fields = end.windows(SMALLEST_KEY.len() + 2);
    let field = fields.rfind(|field| field.starts_with(SMALLEST_KEY))?;
    field.last().copied()
}

/// Bytes of files.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct FileSizes {
    pub(super) journal: f64,
    pub(super) checkpoints: f64,
    pub(super) change_log: f64,
    pub(super) rest: f64,
}

impl FileSizes {
    pub(super) fn of(directory: &Path) -> Self {
        FileHistory::of(directory).sizes()
    }

    pub(super) fn all(self) -> f64 {
        self.journal + self.checkpoints + self.change_log + self.rest
    }
}

/// The last seen length of every file that a directory has had.
#[derive(Debug, Default)]
pub(super) struct FileHistory(BTreeMap<PathBuf, (FilePurpose, u64)>);

impl FileHistory {
    fn of(directory: &Path) -> Self {
        let mut history = Self::default();
        history.look(directory);
        history
    }

    /// Returns the result of `work`, and the files that were created meanwhile, even if they are gone again.
    pub(super) fn during<T>(directory: &Path, work: impl FnOnce() -> T) -> (T, FileSizes) {
        let (old, mut history) = (Self::of(directory), Self::default());
        let (working, ended) = channel::<()>();
        let result = std::thread::scope(|scope| {
            let history = &mut history;
            scope.spawn(move || {
                while ended.recv_timeout(LOOK_EVERY) == Err(RecvTimeoutError::Timeout) {
                    history.look(directory);
                }
                history.look(directory);
            });
            let _working = working;
            work()
        });
        history.0.retain(|path, _| !old.0.contains_key(path));
        (result, history.sizes())
    }

    fn look(&mut self, directory: &Path) {
        for_each_file(directory, &mut |path| {
            let Ok(file) = path.metadata() else { return };
            // The store keeps its tables under a second name, and a checkpoint renames each finished copy.
            let is_link = path.iter().any(|part| part == "kept");
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let is_unfinished = name.starts_with("incoming-");
            let is_known = self.0.get(path).is_some_and(|(_, len)| *len == file.len());
            if !is_link && !is_unfinished && !is_known {
                let purpose = FilePurpose::of(path, file.len());
                self.0.insert(path.to_owned(), (purpose, file.len()));
            }
        });
    }

    fn sizes(&self) -> FileSizes {
        let mut sizes = FileSizes::default();
        for (purpose, len) in self.0.values() {
            *match purpose {
                FilePurpose::Journal => &mut sizes.journal,
                FilePurpose::Checkpoint => &mut sizes.checkpoints,
                FilePurpose::ChangeLog => &mut sizes.change_log,
                FilePurpose::Other => &mut sizes.rest,
            } += *len as f64;
        }
        sizes
    }
}

#[cfg(test)]
mod tests {
    use cairn_harness::scratch::ScratchFolder;

    use super::*;

    #[test]
    fn files_count_once_and_for_their_purpose() {
        let folder = ScratchFolder::new().unwrap();
        let write = |name: &str, bytes: &[u8]| {
            let path = folder.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, bytes).unwrap();
        };
        write("journal/segment-1", b"old");
        let ((), created) = FileHistory::during(folder.path(), || {
            write("snapshots/table-1", b"1234");
            write("snapshots/incoming-2", b"1234");
            write("kept/rows/2", b"a link");
            write("rows/tables/1", b"key#min\x0d\x30");
            write("rows/tables/2", b"key#min\x0d\x60...");
        });
        let expected = FileSizes {
            journal: 0.0,
            checkpoints: 4.0,
            change_log: 12.0,
            rest: 9.0,
        };
        assert_eq!(created, expected);
        assert_eq!(FileSizes::of(folder.path()).all(), 28.0);
    }
}

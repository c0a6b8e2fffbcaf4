//! Receipts, checkpoints and copies of logs on this machine.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use cairn_host::text;
use cairn_model::typed;
use cairn_tlog::conflict::Statement;
use cairn_tlog::tile::{BUNDLE_LEN_MAX, CHECKPOINT};
use cairn_tlog::{Checkpoint, Files, Invalid, LogCopy, Receipt};
use futures_util::FutureExt as _;

use crate::Fatal;

/// Reads a text that may have passed an editor or a mail program: line ends and blanks around lines do not count.
pub(crate) fn read_text(path: &Path) -> Result<String, Fatal> {
    let text = text::read(path)?.replace("\r\n", "\n");
    let mut lines: Vec<&str> = typed::trim(&text)
        .split(['\n', '\r'])
        .map(typed::trim)
        .collect();
    lines.dedup_by(|line, before| line.is_empty() && before.is_empty());
    Ok(lines.into_iter().flat_map(|line| [line, "\n"]).collect())
}

/// Reads a receipt, a checkpoint, or the checkpoint in the folder of a log.
pub(crate) fn read_statement(path: &Path) -> Result<Statement, Fatal> {
    let file = if path.is_dir() {
        path.join(CHECKPOINT)
    } else {
        path.to_owned()
    };
    Statement::parse(&read_text(&file)?).map_err(|why| Fatal::new(file.display(), why))
}

/// The folder with the copy of one log.
pub(crate) struct LogFolder(pub(crate) PathBuf);

impl Files for LogFolder {
    type Error = Invalid;

    async fn read(&self, path: &str) -> Result<Option<Vec<u8>>, Invalid> {
        let mut bytes = Vec::new();
        let read = File::open(self.0.join(path))
            .and_then(|file| file.take(BUNDLE_LEN_MAX + 1).read_to_end(&mut bytes));
        match read {
            Ok(length) if length as u64 > BUNDLE_LEN_MAX => {
                Err(Invalid(format!("{path} is too long")))
            }
            Ok(_) => Ok(Some(bytes)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Invalid(format!("{path}: {error}"))),
        }
    }
}

impl LogFolder {
    /// Returns the paths of all files below `tile`, without the hidden ones that file managers and downloads leave.
    pub(crate) fn tile_paths(&self) -> Result<Vec<String>, Fatal> {
        let mut paths = Vec::new();
        let mut waiting = vec!["tile".to_owned()];
        let mut entered = BTreeSet::new();
        while let Some(name) = waiting.pop() {
            let path = self.0.join(&name);
            let failed = |error| Fatal::new(path.display(), error);
            // A link to a folder that was entered already counts as a file, which no log has.
            if !path.is_dir() || !entered.insert(path.canonicalize().map_err(failed)?) {
                paths.extend((name != "tile").then_some(name));
                continue;
            }
            for entry in path.read_dir().map_err(failed)? {
                let last = entry.map_err(failed)?.file_name();
                let last = last.to_string_lossy();
                waiting.extend((!last.starts_with('.')).then(|| format!("{name}/{last}")));
            }
        }
        paths.sort();
        Ok(paths)
    }

    /// Does work on the files. It never waits, because they are read with blocking calls.
    pub(crate) fn run<T>(
        &self,
        work: impl Future<Output = Result<T, Invalid>>,
    ) -> Result<T, Fatal> {
        let done = work
            .now_or_never()
            .unwrap_or_else(|| Err(Invalid("it cannot be read now".to_owned())));
        done.map_err(|why| Fatal::new(self.0.display(), why))
    }

    /// Returns the receipt that shows the root of the first entries.
    pub(crate) fn extension(
        &self,
        entries: u64,
        checkpoint: &Checkpoint,
    ) -> Result<Receipt, Fatal> {
        self.run(LogCopy::new(self, checkpoint.head().size).extension(entries, checkpoint))
    }
}

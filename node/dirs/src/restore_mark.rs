//! The mark in the directories of an unfinished restore, on which no process may start.

use std::path::Path;

use cairn_host::{Fatal, files};
use serde::{Deserialize, Serialize};

/// The file that marks an unfinished restore.
pub const MARK: &str = "cairn-restoring";

/// The contents of the mark.
#[derive(Debug, Default, Deserialize, Serialize)]
pub struct Mark {
    /// The ID of the node that is being created, in hexadecimal.
    pub node: String,
    /// The command that repeats the restore.
    pub command: String,
}

/// A damaged mark is a mark too.
pub fn mark_in(dir: &Path) -> Option<Mark> {
    let path = dir.join(MARK);
    path.exists().then(|| {
        let text = files::read_text(&path).unwrap_or_default();
        toml::from_str(&text).unwrap_or_default()
    })
}

/// Refuses a directory into which a restore has begun to write.
pub fn refuse_unfinished(dir: &Path) -> Result<(), Fatal> {
    let Some(mark) = mark_in(dir) else {
        return Ok(());
    };
    let command = match mark.command.as_str() {
        "" => "cairn backup restore",
        command => command,
    };
    let why = format!(
        "the restore of a backup has not finished, so this directory contains no store. Unless that restore is still running, repeat it with `{command}`"
    );
    Err(Fatal::new(dir.join(MARK).display(), why))
}

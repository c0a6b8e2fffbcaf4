//! Counts the objects, shows the progress, and lists the problems in the terminal and in a file.

use std::fmt;
use std::fs::File;
use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_host::Fatal;
use cairn_objects::Timestamp;
use cairn_placement::amounts::size;
use cairn_world::real::RealClock;
use cairn_world::{Clock as _, lock};
use serde_json::{Value, json};

use super::folder::{Arrival, Failure, Folder, Placed, unwritable};
use super::listing::Listed;

const STATUS_INTERVAL: Duration = Duration::from_secs(1);
const LOST: &str = "its data is lost: these directories have too few intact shards of it";

/// Shows what happens. A note can contain any character of a key or a file name.
pub trait ExportOutput: Sync {
    /// Something that the user should know.
    fn note(&self, text: &str);
    /// How far the export is.
    fn status(&self, text: &str);
}

/// The error of an export that a signal has ended.
#[must_use]
pub fn interruption() -> Fatal {
    Fatal::new("export", "interrupted. Repeat the command to resume")
}

/// The result of an export.
#[derive(Debug, Default, serde::Serialize)]
pub struct Summary {
    /// The objects that have a file, and their length.
    exported: u64,
    bytes: u64,
    /// Those of them whose file was there already.
    kept: u64,
    /// Those of them that do not have their own path.
    renamed: u64,
    failed: u64,
    /// Whether there may be objects that the metadata does not list.
    has_gaps: bool,
    /// The file that lists the problems.
    list: Option<PathBuf>,
}

fn objects(count: u64) -> String {
    format!("{count} object{}", if count == 1 { "" } else { "s" })
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "exported {} ({})",
            objects(self.exported),
            size(self.bytes)
        )?;
        if self.kept > 0 {
            write!(f, ", {} already in the folder", self.kept)?;
        }
        Ok(())
    }
}

impl Summary {
    /// Says what is missing. Returns `None` if every object is under its own name.
    #[must_use]
    pub fn shortfall(&self) -> Option<String> {
        let list = self.list.as_ref()?.display();
        let mut parts = Vec::new();
        if self.failed > 0 {
            parts.push(format!("{} could not be exported", objects(self.failed)));
        }
        if self.renamed > 0 {
            parts.push(format!("{} had to be renamed", objects(self.renamed)));
        }
        if self.has_gaps {
            parts.push("the metadata may be incomplete".to_owned());
        }
        Some(format!("{}. The list is in {list}", parts.join(", ")))
    }
}

#[derive(Default)]
struct State {
    summary: Summary,
    list: Option<File>,
    /// The bytes of objects that were read.
    read: u64,
    next_status: Duration,
    /// Why the export ends early.
    fatal: Option<Fatal>,
}

/// The state that all threads of an export share.
pub(crate) struct Report<'a> {
    output: &'a dyn ExportOutput,
    folder: &'a Folder,
    interrupted: &'a AtomicBool,
    clock: RealClock,
    state: Mutex<State>,
}

impl<'a> Report<'a> {
    pub(crate) fn new(
        output: &'a dyn ExportOutput,
        folder: &'a Folder,
        interrupted: &'a AtomicBool,
    ) -> Self {
        Self {
            output,
            folder,
            interrupted,
            clock: RealClock::new(),
            state: Mutex::default(),
        }
    }

    pub(crate) fn has_stopped(&self) -> bool {
        self.interrupted.load(Ordering::Relaxed) || lock(&self.state).fatal.is_some()
    }

    /// Fails if the export ends early. Only the first error is shown.
    pub(crate) fn check_running(&self) -> Result<(), Fatal> {
        if self.has_stopped() {
            Err(interruption())
        } else {
            Ok(())
        }
    }

    pub(crate) fn note(&self, text: &str) {
        self.output.note(text);
    }

    /// Shows a status, unless one was just shown.
    pub(crate) fn status(&self, text: impl FnOnce() -> String) {
        let now = self.clock.monotonic();
        let mut state = lock(&self.state);
        if now >= state.next_status {
            state.next_status = now + STATUS_INTERVAL;
            drop(state);
            self.output.status(&text());
        }
    }

    pub(crate) fn add_read(&self, bytes: usize) {
        lock(&self.state).read += bytes as u64;
        self.status(|| {
            let state = lock(&self.state);
            format!("{}, {} read", state.summary, size(state.read))
        });
    }

    /// Records that the metadata may lack objects or changes.
    pub(crate) fn gap(&self, text: &str) {
        lock(&self.state).summary.has_gaps = true;
        self.problem(text, &json!({"problem": "metadata", "reason": text}));
    }

    /// Records what has become of an object.
    pub(crate) fn object(&self, listed: &Listed, placed: Result<Placed, Failure>) {
        let (bucket, key) = (&listed.bucket.name, String::from_utf8_lossy(&listed.key));
        let reason = match placed {
            Ok(Placed { arrival, renamed }) => {
                let mut state = lock(&self.state);
                state.summary.exported += 1;
                state.summary.bytes += listed.row.length;
                state.summary.kept += u64::from(arrival == Arrival::Kept);
                state.summary.renamed += u64::from(renamed.is_some());
                drop(state);
                if let Some((path, reason)) = renamed {
                    let file = path.to_string();
                    self.problem(
                        &format!("renamed: {bucket}/{key} is in {file}, because {reason}"),
                        &json!({"problem": "renamed", "bucket": bucket, "key": key, "reason": reason, "file": file}),
                    );
                }
                return self.add_read(0);
            }
            Err(Failure::Lost) => LOST.to_owned(),
            Err(Failure::Object(reason)) => reason,
            Err(Failure::Fatal(error)) => {
                lock(&self.state).fatal.get_or_insert(error);
                return;
            }
        };
        lock(&self.state).summary.failed += 1;
        self.problem(
            &format!("failed: {bucket}/{key}: {reason}"),
            &json!({"problem": "failed", "bucket": bucket, "key": key, "reason": reason}),
        );
    }

    fn problem(&self, text: &str, line: &Value) {
        self.output.note(text);
        let mut state = lock(&self.state);
        if let Err(error) = self.append(&mut state, line) {
            state.fatal.get_or_insert(error);
        }
    }

    /// Each run has a list of its own, because an earlier one may name the renamed objects of other buckets.
    fn append(&self, state: &mut State, line: &Value) -> Result<(), Fatal> {
        if state.list.is_none() {
            let time = Timestamp::from_millis(self.clock.wall()).to_basic();
            let name = |number| format!("problems-{time}-{number}.jsonl");
            let (file, path) = self.folder.create_own(name)?;
            (state.list, state.summary.list) = (Some(file), Some(path));
        }
        if let (Some(file), Some(path)) = (&mut state.list, &state.summary.list) {
            let written = file.write_all(format!("{line}\n").as_bytes());
            written.map_err(|error| unwritable(path, &error))?;
        }
        Ok(())
    }

    /// Makes the files durable, and returns the result.
    pub(crate) fn finish(&self) -> Result<Summary, Fatal> {
        let state = std::mem::take(&mut *lock(&self.state));
        if let Some(error) = state.fatal {
            return Err(error);
        }
        self.check_running()?;
        self.folder.sync()?;
        Ok(state.summary)
    }
}

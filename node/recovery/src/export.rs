//! Writes the current versions of objects to plain files, from the directories of a stopped store or from a complete backup.
//!
//! ```text
//!   sources ─┬─> rows ──> listing ──┐
//!            └─> chunks ────────────┴─> objects ──> folder ──> FOLDER/BUCKET/KEY
//!                                       decodes, verifies      names: which path an object gets
//!                                       and decrypts           report: what went wrong
//! ```
//!
//! The rows are a [`View`] and the chunks a [`chunks::ChunkSource`], so the later steps do not depend on
//! the kind of source.
//!
//! The metadata is opened by the code of a server's start, which writes. No file of a source is opened for writing:
//! [`overlay`] and [`scratch`] redirect those writes to temporary files. `docs/runbooks/export.md` describes the command.

mod chunks;
mod complete_backup;
mod folder;
mod listing;
mod names;
mod objects;
mod overlay;
mod report;
mod rollback;
mod rows;
mod scratch;
mod sources;

use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};

use cairn_host::Fatal;
use cairn_keys::MasterKey;
use cairn_objects::Timestamp;
use cairn_store::View;
use cairn_world::lock;

use chunks::{ChunkSource, DiskChunks};
pub use complete_backup::CompleteBackup;
use folder::{Failure, Folder};
use listing::Listed;
use objects::ObjectReader;
use report::Report;
pub use report::{ExportOutput, Summary, interruption};
use scratch::Scratch;
use sources::Sources;

/// The objects that are exported at the same time. Most of their threads wait for a disk.
const WORKERS: usize = 8;

/// What to export, and where to.
#[derive(Debug)]
pub struct ExportSettings {
    /// Data directories, metadata directories, and at most one backup of the metadata. Or the target of `complete_backup`.
    pub sources: Vec<PathBuf>,
    /// The complete backup that has both the rows and the chunks.
    pub complete_backup: Option<CompleteBackup>,
    /// The folder that gets the files. Its parent must exist.
    pub folder: PathBuf,
    /// The place of the temporary indexes, if that is not the folder.
    pub scratch_dir: Option<PathBuf>,
    /// The only bucket to export.
    pub bucket: Option<String>,
    /// The beginning of the keys to export.
    pub prefix: String,
    /// The master key that the operator has given.
    pub master_key: Option<MasterKey>,
}

/// Runs an export, which ends early once `interrupted` is set. It blocks, and needs the context of a Tokio runtime.
///
/// # Errors
/// The export cannot begin or continue. Objects that cannot be exported are in the [`Summary`] instead.
pub fn export(
    settings: &ExportSettings,
    output: &dyn ExportOutput,
    interrupted: &AtomicBool,
) -> Result<Summary, Fatal> {
    let (sources, backup) = match &settings.complete_backup {
        Some(backup) => (Sources::of_target(&settings.sources), Some(backup.open()?)),
        None => (Sources::open(&settings.sources, output)?, None),
    };
    for written in std::iter::once(&settings.folder).chain(&settings.scratch_dir) {
        sources.check_apart(written)?;
    }
    let folder = Folder::open(&settings.folder)?;
    let elsewhere = settings.scratch_dir.as_deref().map(Folder::open);
    let elsewhere = elsewhere.transpose()?;
    let scratch = Scratch::new(elsewhere.as_ref().unwrap_or(&folder).temporary())?;
    let report = Report::new(output, &folder, interrupted);

    output.status("reading the metadata");
    let rows: Arc<dyn View> = match &backup {
        Some(backup) => {
            let (id, time) = (
                backup.info.id,
                Timestamp::from_millis(backup.info.time_ms).to_iso8601(),
            );
            report.note(&format!(
                "backup {id} has the objects as they were at {time}"
            ));
            backup.rows.clone()
        }
        None => {
            let rows = rows::open(&sources, &scratch, &report)?;
            rollback::check(&sources, rows.as_ref(), &scratch, &report);
            rows
        }
    };
    let report_unread = || {
        backup
            .iter()
            .try_for_each(|backup| backup.report_unread(&report))
    };
    let listing = listing::list(rows.as_ref(), settings.bucket.as_deref(), &settings.prefix);
    let listing = listing.or_else(|error| report_unread().and(Err(error)))?;
    let master_key = sources.master_key(settings.master_key.as_ref(), rows.as_ref())?;
    let chunks = match &backup {
        Some(backup) => ChunkSource::Backup(backup.reader.clone()),
        None => ChunkSource::Disks(Box::new(DiskChunks::open(&sources, &scratch, &report)?)),
    };
    let reader = ObjectReader::new(Arc::clone(&rows), chunks, master_key);
    reader.report_imports(settings.bucket.as_deref(), &report);

    let mut listing = listing.peekable();
    if !settings.prefix.is_empty() && listing.peek().is_none() {
        report.note(&format!(
            "warning: no key in the bucket begins with {:?}. Check --prefix",
            settings.prefix
        ));
    }
    let listing = Mutex::new(listing);
    let next = || lock(&listing).next();
    std::thread::scope(|threads| {
        for _ in 0..WORKERS {
            threads.spawn(|| {
                while !report.has_stopped()
                    && let Some(listed) = next()
                {
                    match listed {
                        Ok(listed) => export_object(&listed, &reader, &folder, &report),
                        Err(gap) => report.gap(&gap),
                    }
                }
            });
        }
    });
    report_unread()?;
    report.finish()
}

fn export_object(listed: &Listed, reader: &ObjectReader, folder: &Folder, report: &Report<'_>) {
    let place = || folder.place(&listed.file(), &reader.content(listed, report));
    let unsearched = reader.disks().filter(|disks| !disks.has_searched());
    let mut placed = place();
    if let (Err(Failure::Lost), Some(disks)) = (&placed, unsearched) {
        placed = match disks.search(report) {
            Ok(()) => place(),
            Err(error) => Err(Failure::Fatal(error)),
        };
    }
    report.object(listed, placed);
}

//! Copies files and folders to and from a store, for `cairn cp` and `cairn sync`. It also lists, renames and deletes
//! objects and manages buckets, for the other commands that work with any S3 store.
//!
//! ```text
//!   folder    walk and list ─ filter ─ for each file: upload or download ─ delete what the source lacks
//!   file      compare ─ equal: change only what an option names
//!                     └ different: transfer the missing chunks, or everything through S3
//! ```
//!
//! The program signs and sends the requests ([`StoreLine`]) and prints ([`TransferOutput`]). `docs/internals/transfers.md`
//! gives the reasons for the steps.

mod attributes;
mod bucket_status;
mod buckets;
mod catalog;
mod comparison;
mod content_types;
mod copy;
mod delta;
mod download;
mod equal_files;
mod files;
mod filter;
mod folder;
mod forecast;
mod head;
mod listing;
mod mount_points;
mod plain;
mod progress;
mod removal;
mod rename;
mod retries;
mod several;
mod status;
mod store;
#[cfg(test)]
mod tests;
mod undo;
mod upload;
mod walk;
mod workers;

use std::fmt::Display;
use std::io::{Read, Write};
use std::path::Path;

pub use attributes::WantedAttributes;
pub use bucket_status::BucketStatus;
pub use buckets::{BucketRemoval, BucketVersioning};
pub use catalog::{CatalogQuery, show_commit_time};
pub use filter::{NameFilter, NameRule};
pub use folder::FolderOptions;
pub use listing::{ListedBucket, ListedObject, ListingPage};
pub use progress::{TransferChange, TransferOutput, TransferTotals};
pub use rename::{MoveOrder, MovedFolder, MovedObject, StartedMove};
pub use status::ObjectStatus;
pub use store::{
    FaultKind, HeaderList, LineFault, ObjectName, RemoteStore, StoreAnswer, StoreLine,
    StoreOptions, StoreRequest, escaped,
};
pub use undo::{Undone, UndoneChange};
pub use upload::digest_by_rule;
pub use workers::REQUESTS_MAX;

use self::files::about;
use self::forecast::Forecast;
use self::progress::TransferProgress;

/// Why something was not transferred, in a sentence for the user.
#[derive(Debug, thiserror::Error)]
#[error("{what}: {why}")]
pub struct TransferError {
    /// What has failed, or the code of the store's refusal.
    pub what: String,
    /// The cause.
    pub why: String,
    /// Whether the transfer is over. Otherwise it was interrupted, and the next one can continue it.
    is_final: bool,
}

impl TransferError {
    fn new(what: impl Display, why: impl Display) -> Self {
        Self {
            what: what.to_string(),
            why: why.to_string(),
            is_final: false,
        }
    }

    fn is_denied(&self) -> bool {
        self.what == "AccessDenied"
    }
}

type Result<T, E = TransferError> = std::result::Result<T, E>;

/// What the transfers of one command share.
pub struct TransferRun<'a> {
    store: &'a RemoteStore<'a>,
    wanted: WantedAttributes,
    is_dry: bool,
    forecast: Forecast,
    progress: TransferProgress<'a>,
}

impl<'a> TransferRun<'a> {
    /// Begins a run. A dry one reports its changes without making them.
    #[must_use]
    pub fn new(store: &'a RemoteStore<'a>, mut wanted: WantedAttributes, is_dry: bool) -> Self {
        // The value can have been copied from an object with another content.
        if wanted.headers.remove(attributes::CONTENT_HASH).is_some() {
            store
                .output
                .note("the metadata md5chksum is left out, because uploads compute it");
        }
        Self {
            store,
            wanted,
            is_dry,
            forecast: Forecast::default(),
            progress: TransferProgress::new(store.output),
        }
    }

    /// Uploads a file. A prefix gets the name of the file.
    ///
    /// # Errors
    /// The object does not have the content of the file.
    pub fn upload_file(&self, from: &Path, to: &ObjectName) -> Result<()> {
        self.upload_one(from, to)?;
        self.check_quotas(&to.bucket)
    }

    fn upload_one(&self, from: &Path, to: &ObjectName) -> Result<()> {
        let found = from.metadata().map_err(about(from))?;
        if !found.is_file() {
            let why = "it is not a file. A folder needs --recursive, and - reads standard input";
            return Err(TransferError::new(from.display(), why));
        }
        let name = if to.is_folder() {
            files::name(from)?
        } else {
            ""
        };
        let object = to.joined(name);
        self.progress.expect(found.len());
        self.count(&object, upload::file(self, from, &object, false))
    }

    /// Uploads a content of unknown length.
    ///
    /// # Errors
    /// The object does not have the content.
    pub fn upload_stream(&self, from: impl Read + Send, to: &ObjectName) -> Result<()> {
        if to.is_folder() {
            return Err(TransferError::new(to, "standard input needs a whole key"));
        }
        self.count(to, upload::stream(self, from, to))?;
        self.check_quotas(&to.bucket)
    }

    /// Downloads an object. A folder gets the name of the object.
    ///
    /// # Errors
    /// The file does not have the content of the object.
    pub fn download_file(&self, from: &ObjectName, to: &Path) -> Result<()> {
        from.check_is_object()?;
        let path = if files::is_folder(to) {
            files::inside(to, from.key.rsplit('/').next().unwrap_or_default())?
        } else {
            to.to_owned()
        };
        self.count(from, download::file(self, from, &path, None))
    }

    /// Writes the content of an object.
    ///
    /// # Errors
    /// What was written is not the whole content.
    pub fn download_stream(&self, from: &ObjectName, to: impl Write) -> Result<()> {
        from.check_is_object()?;
        self.count(from, download::stream(self, from, to))
    }

    fn count<T>(&self, object: &ObjectName, outcome: Result<T>) -> Result<()> {
        outcome.map_err(|error| TransferError::new(object, error))?;
        self.progress.add_file();
        Ok(())
    }

    /// Reports a change, which has been made unless the run is dry.
    fn report(&self, action: &str, subject: impl Display) {
        self.report_write(action, subject, false);
    }

    /// Reports a change, and counts it if it has `replaced` another content.
    fn report_write(&self, action: &str, subject: impl Display, replaced: bool) {
        if replaced {
            self.progress.add_replacement();
        }
        self.store.output.detailed_change(&TransferChange {
            action,
            name: subject.to_string(),
            version_id: None,
            replaced,
        });
    }

    fn report_deletion(&self, subject: impl Display, version_id: Option<&str>) {
        self.progress.add_deletion();
        self.store.output.detailed_change(&TransferChange {
            action: "delete",
            name: subject.to_string(),
            version_id,
            replaced: false,
        });
    }

    /// Ends a run whose every remaining request would wait for a stopped store.
    fn check_store(&self, subject: impl Display) -> Result<()> {
        if self.store.is_given_up() {
            let why = "the store stays unavailable, so the rest was not tried";
            return Err(TransferError::new(subject, why));
        }
        Ok(())
    }

    /// Returns the counts so far.
    pub fn totals(&self) -> TransferTotals {
        self.progress.totals()
    }

    /// Returns the number of failures within folders. Each one was reported.
    pub fn failures(&self) -> u64 {
        self.totals().failures
    }
}

//! Copies files and folders to and from a store, for `cairn cp` and `cairn sync`. It also lists, renames and deletes
//! objects and manages buckets, for the other commands that work with any S3 store.
//!
//! ```text
//!   folder    walk and list ─ filter ─ for each file: upload or download ─ delete what the source lacks
//!   file      compare ─ equal: change only what an option names
//!                     └ different: transfer the missing chunks, or everything through S3
//! ```
//!
//! Each module uses only its own layer and those below it:
//!
//! | Layer | Main modules |
//! |---|---|
//! | Commands | `folder`, `several`, `single`, `copy`, `rename`, `undo`, `bucket_removal`, `removal`, `status` |
//! | One file | `download`, `upload`, `delta`, `comparison`, `plain` |
//! | The run | `run`, `forecast`, `quota_forecast`, `progress`, `walk`, `files` |
//! | The store | `buckets`, `listing`, `catalog`, `head`, `attributes`, `store`, `retries` |
//! | The basis | `output`, `workers`, `filter`, `error` |
//!
//! The program signs and sends the requests ([`StoreLine`]) and prints ([`TransferOutput`]). `docs/internals/transfers.md`
//! gives the reasons for the steps.

mod attributes;
mod bucket_removal;
mod bucket_status;
mod buckets;
mod catalog;
mod comparison;
mod content_types;
mod copy;
mod delta;
mod download;
mod equal_files;
mod error;
mod files;
mod filter;
mod folder;
mod forecast;
mod head;
mod listing;
mod mount_points;
mod output;
mod plain;
mod progress;
mod quota_forecast;
mod removal;
mod rename;
mod retries;
mod run;
mod several;
mod single;
mod status;
mod store;
#[cfg(test)]
mod tests;
mod undo;
mod upload;
mod walk;
mod workers;

pub use attributes::WantedAttributes;
pub use bucket_removal::BucketRemoval;
pub use bucket_status::BucketStatus;
pub use buckets::BucketVersioning;
pub use cairn_s3::client::ListedObject;
pub use catalog::show_commit_time;
pub use error::TransferError;
pub use filter::{NameFilter, NameRule};
pub use folder::FolderOptions;
pub use listing::{ListedBucket, ListingPage};
pub use output::{TransferChange, TransferOutput};
pub use progress::TransferTotals;
pub use rename::{MoveOrder, MovedFolder, MovedObject, StartedMove};
pub use run::TransferRun;
pub use status::ObjectStatus;
pub use store::{
    FaultKind, HeaderList, LineFault, ObjectName, RemoteStore, StoreAnswer, StoreLine,
    StoreOptions, StoreRequest, escaped,
};
pub use undo::{Undone, UndoneChange};
pub use upload::digest_by_rule;
pub use workers::REQUESTS_MAX;

use self::error::Result;

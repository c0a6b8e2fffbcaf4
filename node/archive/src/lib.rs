//! Complete backups: immutable, encrypted files in a directory or in a bucket of any S3 store.
//!
//! ```text
//!   manifest ──> lists ──> pieces of rows              each of these files exists twice
//!                            │ live chunk rows
//!                            v
//!                          index ──> packs of chunks   the packs' own tables can replace the index
//! ```
//!
//! The chunk rows and the index files are sorted by chunk. So [`Writer`], [`ChunkStream`] and [`Archive::prune`] join them
//! one window of chunks at a time, in bounded memory and without temporary files.
//!
//! Each module uses only its own layer and those below it:
//!
//! | Layer | Main modules |
//! |---|---|
//! | Commands | `archive`, `writer`, `prune`, `verify`, `locking`, `finder`, `row_view`, `backup` |
//! | Steps | `damage`, `union`, `fetcher`, `locator`, `packer`, `index`, `inventory`, `locks`, `lease`, `retention`, `sample` |
//! | Formats | `manifest`, `markers`, `row_reader`, `row_writer`, `run`, `entry`, `container` |
//! | The target | `context`, `connection`, `files`, `target`, `sealed`, `pack_set`, `names` |
//!
//! `docs/internals/formats/backup.md` specifies the files.

mod archive;
mod backup;
mod cache;
mod connection;
mod container;
mod context;
mod damage;
mod entry;
mod error;
mod fetcher;
mod files;
mod finder;
mod index;
mod inventory;
mod lease;
mod locator;
mod locking;
mod locks;
mod manifest;
mod markers;
mod names;
mod pack_set;
mod packer;
mod prune;
mod retention;
mod row_reader;
mod row_view;
mod row_writer;
mod run;
mod sample;
mod sealed;
mod target;
mod tasks;
#[cfg(test)]
mod tests;
mod tuning;
mod union;
mod verify;
mod writer;

pub use cairn_remote::Secret;
pub use cairn_store::Row;

pub use crate::archive::{Archive, ListedBackup};
pub use crate::backup::{Backup, ChunkPlaces, ChunkStream, LocationStream, ReadChunk};
pub use crate::connection::Connection;
pub use crate::damage::Condition;
pub use crate::entry::{Location, StoredChunk};
pub use crate::error::{ArchiveError, ErrorKind, Fault, Loss};
pub use crate::finder::ChunkFinder;
pub use crate::manifest::{BackupInfo, Counts, History, import_warning};
pub use crate::names::{BackupId, TargetId};
pub use crate::prune::{PruneMode, Pruned};
pub use crate::retention::{PruneCandidate, Retention};
pub use crate::row_reader::RowStream;
pub use crate::row_view::{RowPieces, RowView};
pub use crate::sample::Share;
pub use crate::target::{BucketTarget, Target};
pub use crate::verify::{Verified, VerifiedShare};
pub use crate::writer::{BackupPlan, WantedChunk, Writer};

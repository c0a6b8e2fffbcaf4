//! Places outside the store's disks that may have the bytes of a lost chunk. Replication and backups supply them, and the
//! job `verify` asks them.

use std::fmt::Debug;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::lost_chunks::LostChunk;
use cairn_objects::S3Error;
use cairn_wire::metadata as wire;

/// A feature that keeps copies of versions.
#[boxed]
pub trait CopyKeeper: Debug + Send + Sync {
    /// Returns the places that may have a copy of a version. It contacts none of them.
    ///
    /// # Errors
    /// `ServiceUnavailable`, also in a restored store that was not released.
    async fn copies_of<'k>(
        &'k self,
        bucket: &wire::Bucket,
        version: &wire::Object,
    ) -> Result<Vec<Box<dyn SpareCopy + 'k>>, S3Error>;
}

/// A place that may have a copy of a version.
#[boxed]
pub trait SpareCopy: Send + Sync {
    /// Returns the words by which a report names the place for anybody.
    fn kind(&self) -> &'static str;

    /// Returns the words by which a report names the place for the operator.
    fn name(&self) -> String;

    /// Returns a chunk of the version without compression. An encrypted chunk stays encrypted.
    async fn chunk(&self, lost: &LostChunk) -> Result<Bytes, CopyMiss>;
}

/// Why a place has not supplied a chunk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyMiss {
    /// It has no usable copy of this chunk.
    Lacks(String),
    /// It cannot be read, so it is not asked for the other chunks of the version.
    Unreachable(String),
}

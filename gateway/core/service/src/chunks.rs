//! Operations on single chunks, for the chunk API.
//!
//! ```text
//!   put       stores a chunk and leases it
//!   get       reads a chunk, or describes it
//!   missing   says which chunks must be uploaded
//!   list      lists the chunks of an object
//!   object    makes an object or a part of stored chunks
//!   target    leases for one user and one object
//!   rows      looks chunks up, decides whether they are fit, leases them
//!   healing   replaces a damaged chunk by a copy from another store
//!   body      verifies the bytes of a chunk as they arrive
//! ```
//!
//! These are the chunks that objects are made of. Every operation works in the domain of its user, so a chunk of
//! another account counts as missing. The empty chunk always exists and is never stored.
//!
//! A chunk is *fit* if a new object may refer to it. A chunk that is not fit also counts as missing, and an upload
//! repairs it.

mod body;
mod get;
mod healing;
mod list;
mod missing;
mod object;
mod put;
mod rows;
mod target;
mod transfer;

use cairn_model::Sha256;
use cairn_objects::S3Error;

pub use get::{ChunkInfo, ReadChunk};
pub use healing::ChunkHealing;
pub use list::{ChunkListing, ChunkPage};
pub use object::OwnBucket;
pub use put::StoredChunk;
pub use target::{ChunkTarget, LeaseHolder, LeaseSweep};

/// The SHA-256 of no bytes (FIPS 180-4).
pub const EMPTY: Sha256 = Sha256([
    0xe3, 0xb0, 0xc4, 0x42, 0x98, 0xfc, 0x1c, 0x14, 0x9a, 0xfb, 0xf4, 0xc8, 0x99, 0x6f, 0xb9, 0x24,
    0x27, 0xae, 0x41, 0xe4, 0x64, 0x9b, 0x93, 0x4c, 0xa4, 0x95, 0x99, 0x1b, 0x78, 0x52, 0xb8, 0x55,
]);

/// Why an operation on chunks failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChunkError {
    /// The user has no such chunk.
    NoSuchChunk,
    /// These chunks must be uploaded before an object can be made of them.
    Missing(Vec<Sha256>),
    /// The client gave a wrong length for a chunk.
    WrongLength {
        /// The chunk.
        chunk: Sha256,
        /// Its length.
        length: u32,
    },
    /// The chunk has none of the bytes that the client wants.
    NoSuchRange {
        /// The length of the chunk.
        length: u64,
        /// The error as other protocols have it.
        error: S3Error,
    },
    /// An error that is not specific to chunks.
    Other(S3Error),
}

impl From<S3Error> for ChunkError {
    fn from(error: S3Error) -> Self {
        Self::Other(error)
    }
}

/// The words by which other sites, also those of earlier releases, recognise the refusal for a deleted chunk or version.
pub const HAS_BEEN_DELETED: &str = "has been deleted";

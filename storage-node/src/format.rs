//! The binary format of segments, without any I/O. `docs/internals/formats/segment.md` describes it in full.
//!
//! ```text
//!  unit 0 (4 KiB)       segment header: number, disk, secret salt
//!  unit 1 ..            records and tombstones, each starting at a unit boundary
//!
//!  record   | header | cell 0 | crc | cell 1 | crc | .. | trailer: chunk, sequence, cell table |
//!             68 B     cell     4     fixed stride        its offset follows from the header
//! ```
//!
//! Every header, trailer and tombstone repeats the segment's salt. The salt is random and no client
//! ever sees it, so the content of an object cannot pass for a record. The checksum stored behind a
//! cell is the CRC-32C of the cell XOR a key derived from salt, incarnation, shard and cell number.
//! One pass over the bytes therefore checks both the content (against the chunk's cell table) and
//! the location.

pub(crate) mod cell;
pub(crate) mod checksum;
pub(crate) mod fields;
pub(crate) mod header;
pub(crate) mod record;
pub(crate) mod shape;
pub(crate) mod tombstone;
pub(crate) mod writer;

pub(crate) use checksum::Salt;
pub(crate) use header::SegmentHeader;
pub(crate) use record::{HEADER_LEN, Trailer};
pub(crate) use shape::Shape;
pub(crate) use tombstone::Tombstone;

//! Erasure coding of stripes with Reed-Solomon.
//!
//! ```text
//!   plain bytes ──► StripeEncoder ──► k data cells, m parity cells per stripe ──► k + m shards
//!                        └──────────► CellTable: CRC-32C of each plain data cell
//!
//!   any k cells of a stripe ──► StripeDecoder ──► plain cells, each checked against the CellTable
//!                                   └───────────► which shards are bad
//! ```
//!
//! [`gf256`] implements the field and its kernels. [`Codec`] does the matrix arithmetic on slices
//! of equal length. [`stripe`] knows the layout of `cairn_model::Coding`. The crate does no I/O.
//!
//! Reed-Solomon computes a result from any k slices, even if some are swapped or damaged. The
//! decoder therefore checks all bytes against the cell table before it returns them. The table was
//! made from the plain bytes at the upload, and its digest is in the chunk row.

pub mod cell_table;
pub mod codec;
pub mod gf256;
mod matrix;
mod shard_set;
pub mod stripe;

pub use cell_table::{CellTable, CellTableError, crc32c};
pub use codec::{Codec, CodecError};
pub use gf256::Kernel;
pub use shard_set::ShardSet;
pub use stripe::{
    CellPiece, DecodeError, DecodedStripe, EncodeError, RangePlan, ShardCell, Stripe,
    StripeDecoder, StripeEncoder,
};

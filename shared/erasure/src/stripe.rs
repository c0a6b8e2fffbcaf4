//! The stripes and cells of a chunk, as `cairn_model::Coding` lays them out.
//!
//! ```text
//!   chunk    |  stripe 0                |  stripe 1                | last: rest, then zeros  |
//!   buffer   | cell 0 | .. | cell k-1   | cell 0 | .. | cell k-1   | cell 0 | .. | cell k-1  |
//!                │ cells are slices of the buffer: nothing is copied
//!                └──► parity cells k .. k+m-1 of each stripe, from one allocation per buffer
//! ```
//!
//! [`StripeEncoder`] makes the cells and the cell table. [`StripeDecoder`] restores the plain bytes
//! and checks them. [`RangePlan`] says which cells a byte range needs. With k = 1 the parity cells
//! are references to the data cell.

mod decoder;
mod encoder;
mod range;

pub use decoder::{DecodeError, DecodedStripe, ShardCell, StripeDecoder};
pub use encoder::{EncodeError, Stripe, StripeEncoder};
pub use range::{CellPiece, RangePlan};

#[cfg(test)]
mod tests;

//! The metadata state machine. It is pure: rows and entries in, row changes and answers out.
//!
//! ```text
//!   apply     an entry and the rows -> row changes and a reply
//!   query     a query and the rows  -> an answer
//!   audit     all rows              -> what does not agree
//!   sites     multi-site merging, which apply and query reach only through its hooks
//!   keyspace  the kinds of rows, on which the others work
//! ```
//!
//! Every voter applies the same entries in the same order and must reach the same rows. So this
//! crate reads no clock, draws no random numbers, and iterates over ordered maps only.

pub mod apply;
pub mod audit;
mod history_gaps;
pub mod query;
mod sites;
// The unit tests include the source of their helpers. As a dependency, the helpers would use a second copy of this crate.
#[cfg(test)]
extern crate self as cairn_state;
#[cfg(test)]
#[path = "../../state-testing/src/lib.rs"]
pub mod testing;
#[cfg(test)]
mod tests;

pub use cairn_keyspace as keyspace;

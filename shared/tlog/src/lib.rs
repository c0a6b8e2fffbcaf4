//! Transparency logs in the formats of C2SP. This crate does no I/O.
//!
//! ```text
//!   entries ── growth ──> tiles and bundles ── copy ──> receipt ── policy ──> what is proven
//!                 └─ root ──> checkpoint ──> witness ──> cosignatures            └─ conflict
//! ```
//!
//! `docs/internals/formats/receipt.md` has the formats, and `docs/internals/transparency-log.md` the reasons.

pub mod audit;
pub mod chain;
mod checkpoint;
pub mod conflict;
pub mod content;
mod copy;
mod entry;
mod growth;
mod key;
mod policy;
mod receipt;
mod removals;
mod text;
pub mod tile;
pub mod tree;
pub mod witness;

pub use checkpoint::{Checkpoint, Head};
pub use copy::{Files, LogCopy, Wanted};
pub use entry::{Entry, GAP};
pub use growth::{Grown, Growth};
pub use key::{Purpose, Signer, Verifier};
pub use policy::{Policy, Witness};
pub use receipt::Receipt;
pub use text::{decode_hash, encode_hash};

/// Why a text, a proof or a file of a log is not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(pub String);

fn invalid<T>(why: impl Into<String>) -> Result<T, Invalid> {
    Err(Invalid(why.into()))
}

fn require(holds: bool, why: &str) -> Result<(), Invalid> {
    if holds { Ok(()) } else { invalid(why) }
}

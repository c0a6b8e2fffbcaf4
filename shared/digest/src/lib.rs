//! MD5 (RFC 1321), SHA-256 (FIPS 180-4), HMAC and CRC-64/NVME. The digests of several bodies can be
//! computed at the same time.
//!
//! ```text
//!   body A ─ digest, bytes ─┐
//!   body B ─ digest, bytes ─┼─ add_together ─ up to 16 bodies, one in each lane of a vector
//!   body C ─ digest, bytes ─┘
//! ```
//!
//! In both algorithms each step depends on the one before. A single digest therefore leaves most of
//! a processor core idle, and a batch of sixteen takes hardly longer than one. That matters because
//! the digests are the slowest passes over an upload (`docs/internals/gateway.md`).
//!
//! A [`Chain`] computes one digest, and [`add_together`] adds bytes to several of them. [`add_both`]
//! computes MD5s and SHA-256s at the same time.

mod both;
mod chain;
mod crc64;
mod hmac;
mod lanes;
pub mod md5;
mod salts;
pub mod sha256;
mod together;
#[cfg(target_arch = "x86_64")]
mod vectors;

pub use both::{add_both, has_both};
pub use chain::{BLOCK, Chain, Rounds};
pub use crc64::Crc64;
pub use hmac::{HmacPads, hmac_pads, hmac_sha256, hmac_with_pads};
pub use salts::Salts;
pub use together::{Addition, add_together};

/// An MD5 digest. MD5 is not secure; it is here because the `ETag` of S3 uses it.
pub type Md5 = Chain<md5::Rounds>;
/// A SHA-256 digest.
pub type Sha256 = Chain<sha256::Rounds>;

//! `0x09` the check value of the master key, and how far the secret keys are encrypted.

use bytes::Bytes;

use super::encoding::key_kind;

/// The key of [`MasterKeyRow`]. There is one such row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MasterKeyKey;

/// What the metadata knows about the master key. It never contains the active key.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct MasterKeyRow {
    /// The check value of the key (16 bytes).
    #[prost(bytes = "bytes", tag = "1")]
    pub check: Bytes,
    /// Whether every stored secret key is encrypted.
    #[prost(bool, tag = "2")]
    pub is_sealed: bool,
    /// Whether there were accounts before the master key, with secret keys in clear text. The files of
    /// the voters then still contain them, until each voter has replaced its files.
    #[prost(bool, tag = "3")]
    pub had_clear_text: bool,
    /// The keys that were active before, encrypted with the active key.
    #[prost(bytes = "bytes", tag = "4")]
    pub predecessors: Bytes,
}

key_kind!(0x09: MasterKeyKey => MasterKeyRow);

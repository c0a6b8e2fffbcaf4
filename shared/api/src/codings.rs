//! The erasure-coding schemes of the storage classes.

use std::num::NonZeroU8;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The erasure-coding schemes of a store.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Codings {
    /// The schemes that new data gets.
    pub codings: Vec<Coding>,
    /// The schemes that are being phased out.
    pub given_up: Vec<Coding>,
}

/// The erasure-coding scheme of a storage class, with the rule for its placement.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Coding {
    /// The name of the class.
    pub storage_class: String,
    /// The data and parity shards, such as `4+2`.
    pub coding: String,
    /// `disk`, `node` or `zone`.
    pub failure_domain: String,
    /// The maximum number of a chunk's shards in one failure domain.
    pub shards_per_domain: usize,
    /// `ssd`, `hdd` or `any`.
    pub disk_kind: String,
}

/// Changes an erasure-coding scheme. What the request leaves out stays as it is.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewCoding {
    /// The data and parity shards, such as `4+2`.
    pub coding: String,
    /// `disk`, `node` or `zone`.
    pub failure_domain: Option<String>,
    /// The maximum number of a chunk's shards in one failure domain. By default as few as possible.
    #[schema(value_type = Option<u8>, minimum = 1)]
    pub shards_per_domain: Option<NonZeroU8>,
    /// `ssd`, `hdd` or `any`.
    pub disk_kind: Option<String>,
    /// Whether a scheme without parity may replace one with parity.
    #[serde(default)]
    pub allow_no_parity: bool,
    /// Whether the result is only computed.
    #[serde(default)]
    pub dry_run: bool,
}

/// The effects of a new erasure-coding scheme.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CodingPlan {
    /// The new scheme.
    pub coding: Coding,
    /// Its fault tolerance in words.
    pub survives: String,
    /// Whether writes continue while one failure domain is offline.
    pub writes_during_loss: bool,
    /// The capacity for objects with this scheme.
    pub object_bytes: u64,
    /// The free part of that capacity.
    pub free_bytes: u64,
    /// The data that is re-encoded.
    pub recoded_bytes: u64,
    /// Its new shards.
    pub written_bytes: u64,
    /// Whether nothing was changed.
    pub dry_run: bool,
}

/// The storage classes that have an erasure-coding scheme of their own.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct StorageClasses {
    /// `STANDARD`, whose scheme all other classes share, comes first.
    pub storage_classes: Vec<StorageClass>,
}

/// A storage class.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct StorageClass {
    /// The name.
    pub name: String,
    /// The data and parity shards, such as `4+2`.
    pub coding: String,
}

/// Gives a storage class an erasure-coding scheme.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StorageClassCoding {
    /// The data and parity shards, such as `4+2`.
    pub coding: String,
}

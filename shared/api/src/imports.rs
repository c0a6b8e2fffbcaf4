//! Imports from other stores.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Another store, and the key with which it is read.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OtherStore {
    /// The URL of the store, such as `https://minio.example:9000`.
    pub from: String,
    /// Its region, `us-east-1` by default.
    #[serde(default = "usual_region")]
    pub region: String,
    /// The SHA-1 fingerprints of certificates that are trusted besides those of public authorities.
    #[serde(default)]
    pub thumbprints: Vec<String>,
    /// The access key.
    pub access_key: String,
    /// The secret key.
    pub secret_key: String,
}

/// Returns the region of a store for which none is named.
#[must_use]
pub fn usual_region() -> String {
    "us-east-1".to_owned()
}

/// The buckets that another store shows to a key.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct OtherBuckets {
    /// Their names.
    pub buckets: Vec<String>,
    /// The buckets in Cairn whose source bucket this store no longer has.
    #[serde(default)]
    pub withdrawn: Vec<String>,
    /// Says how to get a behaviour of the store that is not among the settings of its buckets.
    #[serde(default)]
    pub advice: Option<String>,
}

//! The storage class of new objects for which the client names none.

use serde::{Deserialize, Serialize};

use super::Check;
use crate::error::S3Error;
use crate::storage_class::{self, STANDARD};

/// The default storage class of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DefaultStorageClass {
    /// The name of the class.
    #[serde(rename = "DefaultStorageClass")]
    pub class: String,
}

impl Default for DefaultStorageClass {
    fn default() -> Self {
        Self {
            class: STANDARD.to_owned(),
        }
    }
}

impl Check for DefaultStorageClass {
    fn checked(self) -> Result<Self, S3Error> {
        Ok(Self {
            class: storage_class::parse(self.class.trim())?,
        })
    }
}

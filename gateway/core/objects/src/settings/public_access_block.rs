//! The public access block of a bucket.

use serde::{Deserialize, Serialize};

use super::{Check, malformed};
use crate::error::S3Error;

/// The public access block of a bucket. A flag that the client does not send is off.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PublicAccessBlock {
    /// Whether requests that set a public access control list fail.
    #[serde(rename = "BlockPublicAcls", default)]
    pub block_acls: String,
    /// Whether requests that set a public bucket policy fail.
    #[serde(rename = "BlockPublicPolicy", default)]
    pub block_policy: String,
    /// Whether grants of access control lists to the public have no effect.
    #[serde(rename = "IgnorePublicAcls", default)]
    pub ignore_acls: String,
    /// Whether a public bucket policy gives access to the owner's account only.
    #[serde(rename = "RestrictPublicBuckets", default)]
    pub restrict: String,
}

impl PublicAccessBlock {
    /// Returns a block with all flags on.
    #[must_use]
    pub fn of_everything() -> Self {
        let on = || "true".to_owned();
        Self {
            block_acls: on(),
            block_policy: on(),
            ignore_acls: on(),
            restrict: on(),
        }
    }
}

impl Check for PublicAccessBlock {
    fn checked(mut self) -> Result<Self, S3Error> {
        for flag in [
            &mut self.block_acls,
            &mut self.ignore_acls,
            &mut self.block_policy,
            &mut self.restrict,
        ] {
            let value = match flag.trim().to_ascii_lowercase().as_str() {
                "true" | "1" => "true",
                "false" | "0" | "" => "false",
                _ => {
                    let why = format!("{flag:?}, expected true or false");
                    return Err(malformed(why));
                }
            };
            value.clone_into(flag);
        }
        Ok(self)
    }
}

//! The object ownership of a bucket: the owner of new objects, and whether access control lists apply.

use serde::{Deserialize, Serialize};

use super::{Check, malformed};
use crate::error::S3Error;

/// The value without access control lists. It is the default of AWS.
const ENFORCED: &str = "BucketOwnerEnforced";
/// The value with which the owner of the bucket gets new objects that the uploader fully shares with it.
const PREFERRED: &str = "BucketOwnerPreferred";
const VALUES: [&str; 3] = [ENFORCED, PREFERRED, "ObjectWriter"];

/// The ownership controls of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OwnershipControls {
    /// The only rule.
    #[serde(rename = "Rule")]
    pub rule: OwnershipRule,
}

/// The rule of ownership controls.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OwnershipRule {
    /// `BucketOwnerEnforced`, `BucketOwnerPreferred` or `ObjectWriter`. It is empty after the controls were deleted.
    #[serde(rename = "ObjectOwnership")]
    pub ownership: String,
}

impl OwnershipControls {
    /// Returns the controls with this value, which must be a valid one in any letter case.
    #[must_use]
    pub fn of(ownership: &str) -> Self {
        let mut known = VALUES.into_iter();
        let known = known.find(|value| value.eq_ignore_ascii_case(ownership));
        Self {
            rule: OwnershipRule {
                ownership: known.unwrap_or(ownership).to_owned(),
            },
        }
    }

    /// Returns what a bucket stores after its controls were deleted: a rule without a value. A bucket that stores
    /// nothing never had controls of its own. Access control lists apply, also for releases that do not know this form.
    #[must_use]
    pub fn deleted() -> Self {
        Self::default()
    }

    /// Whether these are the controls of a bucket that has none any more.
    #[must_use]
    pub fn are_deleted(&self) -> bool {
        self.rule.ownership.is_empty()
    }

    /// Whether access control lists apply.
    #[must_use]
    pub fn allow_acls(&self) -> bool {
        Self::value_allows_acls(&self.rule.ownership)
    }

    /// Whether access control lists apply with this value, in any letter case.
    #[must_use]
    pub fn value_allows_acls(ownership: &str) -> bool {
        !ownership.eq_ignore_ascii_case(ENFORCED)
    }

    /// Whether the owner of the bucket gets new objects that give it full control.
    #[must_use]
    pub fn prefer_bucket_owner(&self) -> bool {
        self.rule.ownership == PREFERRED
    }
}

impl Check for OwnershipControls {
    fn checked(mut self) -> Result<Self, S3Error> {
        let ownership = self.rule.ownership.trim();
        if !VALUES.contains(&ownership) {
            return Err(malformed(format_args!(
                "<ObjectOwnership> is {ownership:?}, expected one of {}",
                VALUES.join(", ")
            )));
        }
        self.rule.ownership = ownership.to_owned();
        Ok(self)
    }
}

//! The other store that a bucket is being imported from while applications use the bucket already.

use serde::{Deserialize, Serialize};

use super::Check;
use crate::error::S3Error;

/// The import of a bucket that applications use already. Only the import itself sets it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ImportSource {
    /// The name of the job, which knows the other store.
    #[serde(rename = "Job")]
    pub job: String,
    /// The versioning of the bucket in the other store: `Enabled`, or `None` if it never had versions.
    #[serde(rename = "Versioning")]
    pub versioning: String,
}

impl ImportSource {
    /// The versioning of a bucket with versions.
    const ENABLED: &str = "Enabled";

    /// Names a job.
    #[must_use]
    pub fn new(job: &str, has_versions: bool) -> Self {
        let versioning = if has_versions { Self::ENABLED } else { "None" };
        Self {
            job: job.to_owned(),
            versioning: versioning.to_owned(),
        }
    }

    /// Returns whether the bucket in the other store has versions.
    #[must_use]
    pub fn has_versions(&self) -> bool {
        self.versioning == Self::ENABLED
    }
}

impl Check for ImportSource {
    fn checked(self) -> Result<Self, S3Error> {
        Ok(self)
    }
}

//! Describes a bucket, for `cairn stat`.

use cairn_api::anonymous::AnonymousReport;
use cairn_api::routes;
use cairn_api::usage::Usage;
use cairn_s3::client::writes;
use serde::Serialize;

use crate::store::NO_HEADERS;
use crate::{RemoteStore, Result, escaped};

/// What the store says about a bucket. A field is `None` if the user may not read it, or if the store lacks the feature.
#[derive(Debug, Serialize)]
pub struct BucketStatus {
    /// The name.
    pub bucket: String,
    /// `Enabled`, `Suspended` or `Disabled`.
    pub versioning: Option<String>,
    /// `Enabled` or `Disabled`.
    pub object_lock: Option<String>,
    /// The default encryption: `AES256`, `aws:kms` or `Disabled`.
    pub encryption: Option<String>,
    /// What clients without credentials can do.
    pub anonymous: Option<AnonymousReport>,
    /// The usage and the quota.
    pub usage: Option<Usage>,
}

impl RemoteStore<'_> {
    /// Describes a bucket without listing its objects.
    ///
    /// # Errors
    /// There is no such bucket, the user has no access to it, or the store has not answered.
    pub fn bucket_status(&self, bucket: &str) -> Result<BucketStatus> {
        let name = escaped(bucket);
        let versioning = match self.versioning(bucket) {
            Ok(state) => Some(state.name().to_owned()),
            Err(error)
                if error.is_denied()
                    && self
                        .send("HEAD", &format!("/{name}"), NO_HEADERS, &[])?
                        .is_success() =>
            {
                None
            }
            Err(error) => return Err(error),
        };
        Ok(BucketStatus {
            bucket: bucket.to_owned(),
            versioning,
            object_lock: self.setting(bucket, "object-lock", "ObjectLockEnabled")?,
            encryption: self.default_encryption(bucket)?,
            anonymous: self.anonymous_access(bucket).unwrap_or_default(),
            usage: self.look_up(routes::BucketUsage::new(bucket)),
        })
    }

    /// Returns what clients without credentials can do in a bucket, or `None` if the user may not know, or if the store
    /// lacks the route.
    ///
    /// # Errors
    /// Another refusal, or no response.
    pub fn anonymous_access(&self, bucket: &str) -> Result<Option<AnonymousReport>> {
        let response = self.request(routes::AnonymousAccess::new(bucket))?;
        let refusal = response.refusal();
        let is_of_cairn = response.json("/error").is_some();
        if is_of_cairn && !refusal.is_denied() && refusal.what != "NotFound" {
            return Err(refusal);
        }
        Ok(serde_json::from_slice(&response.body).ok())
    }

    pub(crate) fn default_encryption(&self, bucket: &str) -> Result<Option<String>> {
        self.setting(bucket, "encryption", "SSEAlgorithm")
    }

    fn setting(&self, bucket: &str, resource: &str, element: &str) -> Result<Option<String>> {
        let answer = self.ask_setting(bucket, resource)?;
        let is_known = answer.failure().is_none_or(|one| one.is_absence());
        let value = writes::element(&answer.body, element);
        Ok(is_known.then(|| value.unwrap_or_else(|| "Disabled".to_owned())))
    }
}

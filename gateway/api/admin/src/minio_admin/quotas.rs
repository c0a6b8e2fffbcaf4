//! `mc quota`

use cairn_api::usage::{Quota, Usage};
use cairn_identity::OperatorAction;
use cairn_s3::BucketName;
use cairn_service::access::{BucketAction, BucketRequest};
use cairn_service::usage::Holder;
use http::StatusCode;
use serde::Deserialize;
use serde_json::json;

use super::ask::{Ask, Reply};
use super::error::AdminError;
use crate::json_api::oversees;

/// The document that sets a quota. Older clients send `quota`, and newer ones `size`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewQuota {
    #[serde(default)]
    quota: u64,
    #[serde(default)]
    size: u64,
    #[serde(default)]
    rate: u64,
    #[serde(default)]
    requests: u64,
    #[serde(default)]
    quotatype: String,
}

impl NewQuota {
    /// Returns the maximum number of bytes, or `None` without a quota.
    fn bytes(&self) -> Result<Option<u64>, AdminError> {
        if !matches!(self.quotatype.as_str(), "" | "hard") {
            return Err(AdminError::not_implemented("Only hard quotas exist."));
        }
        if self.rate != 0 || self.requests != 0 {
            let message = "A bucket has no rate limits. cairn admin limit sets those of accounts and access keys.";
            return Err(AdminError::not_implemented(message));
        }
        Ok([self.size, self.quota].into_iter().find(|bytes| *bytes > 0))
    }
}

async fn usage(ask: &Ask<'_>, bucket: &BucketName) -> Result<Usage, AdminError> {
    if oversees(ask.service, ask.origin, OperatorAction::ReadUsage) {
        return Ok(ask.service.any_bucket_usage(bucket).await?);
    }
    let request = BucketRequest::new(ask.origin, bucket);
    let access = ask
        .service
        .authorize(&request, BucketAction::ReadUsage)
        .await?;
    Ok(ask.service.bucket_usage(&access).await?)
}

/// `GET get-bucket-quota?bucket=NAME`
pub(super) async fn show(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let bucket = BucketName::parse(ask.need("bucket")?)?;
    let bytes = usage(ask, &bucket).await?.quota.bytes.unwrap_or_default();
    let kind = if bytes > 0 { "hard" } else { "" };
    Ok(Reply::Plain(json!({
        "quota": bytes, "size": bytes, "rate": 0, "requests": 0, "quotatype": kind,
    })))
}

/// `PUT set-bucket-quota?bucket=NAME`. The quota for the number of versions stays.
pub(super) async fn set(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let identities = &ask.service.identities;
    identities.check_operator(ask.origin, OperatorAction::ManageQuotas)?;
    let bucket = BucketName::parse(ask.need("bucket")?)?;
    let bytes = ask.read::<NewQuota>("a quota")?.bytes()?;
    let versions = ask.service.any_bucket_usage(&bucket).await?.quota.versions;
    let quota = Quota { bytes, versions };
    ask.service
        .set_quota(Holder::Bucket(&bucket), quota)
        .await?;
    Ok(Reply::Done(StatusCode::OK))
}

//! Detects the keys that MinIO stores but does not list.
//!
//! No listing of MinIO has `a/b` while the object `a` exists, so no import over S3 can find that key. MinIO's scanner counts
//! it, however. The scanner's figure lags behind writes and deletions by minutes or more.

use cairn_api::imports::{OmissionKind, OmissionState};
use cairn_remote::s3::Ask;
use cairn_s3::{Code, S3Error};
use cairn_service::Service;
use cairn_wire::metadata as wire;
use serde_json::Value;

use crate::may_pass;
use crate::omissions::SettingGap;
use crate::record::ImportRecord;
use crate::settings::SourceBucket;

const REMEDY: &str = "MinIO does not list `a/b` while the object `a` exists. Look for xl.meta files below other objects on one of \
    MinIO's drives, copy each such key with `mc cp`, and accept this entry. If keys were deleted lately, repeat the command after \
    MinIO's scanner has counted again.";

/// Compares the number of keys that a complete listing of a MinIO bucket has shown with MinIO's own count. `listed` is `None`
/// for a job that an earlier release has begun.
pub(crate) async fn check(
    service: &Service,
    source: SourceBucket<'_>,
    destination: &wire::Bucket,
    listed: Option<u64>,
) -> Result<Option<SettingGap>, S3Error> {
    let is_served_by_minio = source.store.is_minio() && source.store.local().is_none();
    let Some(listed) = listed.filter(|_| is_served_by_minio) else {
        return Ok(None);
    };
    let ask = Ask::get_object("minio", "admin/v3/datausageinfo", &[]);
    let usage: Option<Value> = match source.store.admin_document(ask).await {
        Ok(document) => serde_json::from_slice(&document).ok(),
        Err(error) if may_pass(&error) => return Err(error),
        Err(_) => None,
    };
    let Some(usage) = usage else {
        let reason = "MinIO does not show its count of keys without admin:DataUsageInfo, so unlisted keys were not detected.";
        return Ok(Some(gap(OmissionState::Unknown, reason.to_owned())));
    };
    let pointer = format!("/bucketsUsageInfo/{}/objectsCount", source.name);
    let counted = usage.pointer(&pointer).and_then(Value::as_u64);
    let counted = counted.unwrap_or_default();
    if counted <= listed {
        ImportRecord::update(service, destination, |record| {
            record.most_listed_keys = record.most_listed_keys.max(listed);
        })
        .await?;
        return Ok(None);
    }
    // If an earlier listing was as long, deletions that the scanner has not seen can explain the difference.
    let record = ImportRecord::read(service, destination).await?;
    let state = if counted <= record.most_listed_keys {
        OmissionState::Unknown
    } else {
        OmissionState::Open
    };
    let reason = format!(
        "Keys that MinIO counts but does not list, and that were not copied: {}.",
        counted - listed
    );
    Ok(Some(gap(state, reason)))
}

fn gap(state: OmissionState, reason: String) -> SettingGap {
    let error = S3Error::because(Code::InvalidObjectState, reason);
    SettingGap {
        state,
        remedy: Some(REMEDY.to_owned()),
        ..SettingGap::new(OmissionKind::Objects, "objects", error)
    }
}

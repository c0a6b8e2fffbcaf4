//! Reports the keys that MinIO may store without listing them.
//!
//! No listing of MinIO has `a/b` while the object `a` exists, so no import over S3 can find that key or exclude it. With a single
//! drive, MinIO's scanner counts such keys, and its figure lags behind writes and deletions by minutes or more.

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

const UNKNOWN: &str = "MinIO does not list a key such as `a/b` while the object `a` exists, so any such keys were not copied.";
const REMEDY: &str = "Before you delete the source, search its drives as \"Keys below an object\" in docs/deployment/migrate.md describes, \
    and accept this entry.";

/// Returns what is known about the unlisted keys of a bucket in MinIO. `listed` is the number of keys in a listing of the whole
/// bucket, or `None` if the job has not counted them.
pub(crate) async fn check(
    service: &Service,
    source: SourceBucket<'_>,
    destination: &wire::Bucket,
    listed: Option<u64>,
) -> Result<Option<SettingGap>, S3Error> {
    if !source.store.is_minio() || source.store.local().is_some() {
        return Ok(None);
    }
    let unknown = Some(gap(OmissionState::Unknown, UNKNOWN.to_owned()));
    let Some(listed) = listed else {
        return Ok(unknown);
    };
    let ask = Ask::get_object("minio", "admin/v3/datausageinfo", &[]);
    let usage: Value = match source.store.admin_document(ask).await {
        Ok(document) => serde_json::from_slice(&document).unwrap_or_default(),
        Err(error) if may_pass(&error) => return Err(error),
        Err(_) => return Ok(unknown),
    };
    let pointer = format!("/bucketsUsageInfo/{}/objectsCount", source.name);
    let counted = usage.pointer(&pointer).and_then(Value::as_u64);
    let counted = counted.unwrap_or_default();
    if counted <= listed {
        ImportRecord::update(service, destination, |record| {
            record.most_listed_keys = record.most_listed_keys.max(listed);
        })
        .await?;
        return Ok(unknown);
    }
    // If an earlier listing was as long, deletions that the scanner has not seen can explain the difference.
    let record = ImportRecord::read(service, destination).await?;
    let state = if counted <= record.most_listed_keys {
        OmissionState::Unknown
    } else {
        OmissionState::Open
    };
    let reason = format!(
        "Keys that MinIO counts but does not list, and that were not copied: {}. They were deleted lately, or lie below an object.",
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

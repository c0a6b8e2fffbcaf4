//! Detects MinIO's automatic encryption, which applies to buckets without an encryption setting.

use cairn_api::imports::{Omission, OmissionKind};
use cairn_model::typed;
use cairn_remote::s3::{Ask, Store};
use cairn_s3::S3Error;
use cairn_s3::api::bucket_setting;
use cairn_s3::settings::{Kind, Setting};
use cairn_service::Service;
use http::HeaderMap;
use serde_json::Value;

use crate::plan;

const VARIABLE: &str = "MINIO_KMS_AUTO_ENCRYPTION";
const SSE_S3: &str = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
    <SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>";

/// Returns whether the source encrypts all uploads and Cairn does not. `None` is a MinIO that does not show its variables.
async fn is_lost(service: &Service, store: &Store) -> Result<Option<bool>, S3Error> {
    if !store.is_minio() || store.local().is_some() || service.encrypts_by_default().await? {
        return Ok(Some(false));
    }
    let ask = Ask::get_object("minio", "admin/v3/info", &[]);
    let document = store.admin_document(ask).await?;
    let info: Value = serde_json::from_slice(&document).unwrap_or_default();
    let is_on = |variables: &Value| {
        let value = variables.get(VARIABLE).and_then(Value::as_str);
        value.map(typed::switch) == Some(Ok(true))
    };
    let servers = info.get("servers").and_then(Value::as_array).into_iter();
    let variables = servers
        .flatten()
        .filter_map(|one| one.get("minio_env_vars"));
    Ok(variables.map(is_on).max())
}

/// Returns the setting that keeps new uploads encrypted, for a source bucket without an encryption setting.
pub(crate) async fn substitute(
    service: &Service,
    store: &Store,
    bucket: &str,
) -> Result<Option<Setting>, S3Error> {
    let is_needed = match is_lost(service, store).await? {
        Some(is_lost) => is_lost,
        // Automatic encryption uses SSE-KMS. If a client has chosen it instead, the setting does no harm.
        None => !super::needed_keys(store, bucket, "").await?.is_empty(),
    };
    if !is_needed {
        return Ok(None);
    }
    let head = plan::request(&HeaderMap::new(), 0)?;
    bucket_setting::parse(Kind::BucketEncryption, &head, SSE_S3.as_bytes()).map(Some)
}

/// Returns the omission of a whole store whose future buckets would not be encrypted.
pub(crate) async fn omission(
    service: &Service,
    store: &Store,
) -> Result<Option<Omission>, S3Error> {
    let reason = "MinIO encrypts the uploads to every bucket. Cairn encrypts those to the imported buckets, but not those to new buckets.";
    let remedy = "Restart Cairn with --encrypt, and repeat the import.";
    let is_lost = is_lost(service, store).await? == Some(true);
    Ok(is_lost.then(|| Omission::new(OmissionKind::Setting, VARIABLE, reason, remedy)))
}

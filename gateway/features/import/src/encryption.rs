//! Keeps the encryption of imported objects, and finds the KMS keys that they need.
//!
//! Without its key, nothing could be written to an imported bucket any more. The operator therefore learns at the
//! submission which keys are missing, and the import can create them.

pub(crate) mod automatic;

use std::collections::BTreeSet;

use cairn_api::kms_keys::KmsKeyStatus;
use cairn_model::kms_key::DEFAULT_KEY;
use cairn_model::kms_key::is_in_vault;
use cairn_remote::s3::{Ask, Piece, Store};
use cairn_s3::api::bucket_setting;
use cairn_s3::client::{ListingKind, StoredVersion, kms_keys, listing_query, parse_page};
use cairn_s3::encryption::{KmsRequest, RequestedEncryption, kms_key_id};
use cairn_s3::settings::{Kind, Setting};
use cairn_s3::{Code, Head, S3Error};
use cairn_service::Service;
use cairn_service::crypto::KeyError;
use futures_util::future::join_all;
use http::header::{HeaderMap, HeaderName, HeaderValue};
use http::{Method, Uri};
use serde::{Deserialize, Serialize};

use super::settings::is_setting;
use super::{may_pass, plan};

const ALGORITHM: &str = "x-amz-server-side-encryption";
/// The headers that only belong to SSE-KMS.
const OF_KMS: [&str; 3] = [
    "x-amz-server-side-encryption-aws-kms-key-id",
    "x-amz-server-side-encryption-bucket-key-enabled",
    "x-amz-server-side-encryption-context",
];
/// The objects whose headers are read at the submission if the listing does not tell the keys.
const SAMPLED: usize = 32;

/// What happens if objects or the bucket need a KMS key that does not exist here.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum MissingKeys {
    /// They are listed as failures.
    #[default]
    Skip,
    /// The submission is refused if the setting of the bucket or its first objects need one. Others are listed.
    Refuse,
    /// The import creates the key.
    Create,
}

impl MissingKeys {
    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Deals with the keys that an import needs, before it begins.
    ///
    /// # Errors
    /// `KmsNotFound` and `KmsDisabled` that name the keys, and those of the other store.
    pub(super) async fn prepare(
        self,
        service: &Service,
        store: &Store,
        bucket: &str,
        prefix: &str,
    ) -> Result<(), S3Error> {
        if self == Self::Skip {
            return Ok(());
        }
        let mut missing = Vec::new();
        for key in needed_keys(store, bucket, prefix).await? {
            match check_key(service, &key).await {
                Err(error) if error.code() == Code::KmsNotFound => missing.push(key),
                checked => checked?,
            }
        }
        if missing.is_empty() {
            return Ok(());
        }
        if self == Self::Create {
            for key in &missing {
                create_missing(service, key).await?;
            }
            return Ok(());
        }
        let message = format!(
            "the old bucket {bucket} needs KMS keys that do not exist here: {}",
            missing.join(", ")
        );
        Err(S3Error::because(Code::KmsNotFound, message))
    }
}

/// Returns the encryption that an object had in the other store, which has described it. `None` leaves it to the bucket.
///
/// # Errors
/// `InvalidArgument` for a key or a context that Cairn cannot have.
pub(super) fn requested(answer: &HeaderMap) -> Result<Option<RequestedEncryption>, S3Error> {
    let Some(algorithm) = answer
        .get(ALGORITHM)
        .and_then(|algorithm| algorithm.to_str().ok())
    else {
        return Ok(None);
    };
    // Two layers of encryption, and the kinds of other services, have no counterpart here.
    if !algorithm.starts_with("aws:kms") {
        return Ok(Some(RequestedEncryption::S3));
    }
    let mut kept = HeaderMap::new();
    kept.insert(ALGORITHM, HeaderValue::from_static("aws:kms"));
    for name in OF_KMS {
        if let Some(value) = answer.get(name) {
            kept.insert(HeaderName::from_static(name), value.clone());
        }
    }
    let head = Head::new(Method::PUT, &Uri::from_static("/"), kept)?;
    cairn_s3::encryption::requested(&head)
}

/// Returns the KMS key that an encryption names, unless it is the default key, which the store creates by itself.
pub(super) fn kms_key(encryption: &RequestedEncryption) -> Option<&str> {
    match encryption {
        RequestedEncryption::Kms(KmsRequest { key, .. }) => {
            key.as_deref().filter(|key| *key != DEFAULT_KEY)
        }
        RequestedEncryption::S3 | RequestedEncryption::Customer(_) => None,
    }
}

/// Checks that a KMS key can be used. Those in Vault are checked when they are used.
///
/// # Errors
/// `KmsNotFound`, `KmsDisabled`, `ServiceUnavailable`.
pub(super) async fn check_key(service: &Service, key: &str) -> Result<(), S3Error> {
    if is_in_vault(key) {
        return Ok(());
    }
    let (code, why) = match service.show_key(key).await {
        Ok(known) if known.status == KmsKeyStatus::Enabled => return Ok(()),
        Ok(known) if known.status != KmsKeyStatus::Deleted => {
            let why = format!("is disabled: enable it with `cairn admin kms-key enable {key}`");
            (Code::KmsDisabled, why)
        }
        Ok(_) => (Code::KmsDisabled, "was deleted".to_owned()),
        Err(KeyError::NoSuchKey) => {
            let why =
                format!("does not exist here: create it with `cairn admin kms-key create {key}`");
            (Code::KmsNotFound, why)
        }
        Err(error) => return Err(of_key(key, error)),
    };
    let message = format!("The KMS key {key} {why}.");
    Err(S3Error::because(code, message).with("KeyId", key))
}

/// Creates a KMS key unless it exists.
///
/// # Errors
/// As [`check_key`], and `InvalidArgument` for an ID that no key can have.
pub(super) async fn create_missing(service: &Service, key: &str) -> Result<(), S3Error> {
    match check_key(service, key).await {
        Err(error) if error.code() == Code::KmsNotFound => {}
        checked => return checked,
    }
    match service.create_key(key).await {
        // Another object needed it at the same time.
        Ok(_) | Err(KeyError::Exists) => Ok(()),
        Err(error) => Err(of_key(key, error)),
    }
}

fn of_key(key: &str, error: KeyError) -> S3Error {
    match error {
        KeyError::Other(error) => error,
        KeyError::Invalid(why) => {
            let message = format!("The KMS key {key}: {why}.");
            S3Error::because(Code::InvalidArgument, message)
        }
        KeyError::NoSuchKey | KeyError::Exists | KeyError::NotEnabled => {
            let message = format!("The KMS key {key} cannot be used.");
            S3Error::because(Code::KmsInvalidState, message)
        }
    }
}

/// Returns the KMS keys that the setting of a bucket and its first objects name.
async fn needed_keys(
    store: &Store,
    bucket: &str,
    prefix: &str,
) -> Result<BTreeSet<String>, S3Error> {
    let mut keys = BTreeSet::new();
    // An import of some objects takes over no settings.
    if prefix.is_empty()
        && let Some(document) = store
            .setting(bucket, Kind::BucketEncryption.parameter())
            .await?
    {
        keys.extend(of_setting(&document));
    }
    // MinIO adds the headers of the objects if it is asked for them. Others ignore this.
    let parameters = [("metadata", "true"), ("prefix", prefix)];
    let query = listing_query(ListingKind::Objects, &parameters);
    let listed = store.document(Ask::get_bucket(bucket, &query));
    // The submission has checked that the bucket can be listed without such details.
    let listed = match listed.await {
        Ok(listed) => listed,
        Err(error) if may_pass(&error) => return Err(error),
        Err(_) => return Ok(keys),
    };
    match kms_keys(&listed) {
        Some(named) => keys.extend(named.iter().filter_map(|name| of_name(name))),
        None => keys.extend(sampled_keys(store, bucket, &parse_page(&listed)?.versions).await?),
    }
    Ok(keys)
}

fn of_name(name: &str) -> Option<String> {
    kms_key_id(name).ok().flatten()
}

/// Returns the KMS key in the encryption setting of a bucket.
pub(super) fn of_setting(document: &[u8]) -> Option<String> {
    let kind = Kind::BucketEncryption;
    if !is_setting(kind, document) {
        return None;
    }
    let head = plan::request(&HeaderMap::new(), 0).ok()?;
    // A setting that Cairn cannot take over is listed when its time has come.
    let setting = bucket_setting::parse(kind, &head, document).ok()?;
    of_parsed(&setting)
}

/// Returns the KMS key in a setting of a bucket.
pub(super) fn of_parsed(setting: &Setting) -> Option<String> {
    let Setting::BucketEncryption(encryption) = setting else {
        return None;
    };
    kms_key(&encryption.by_default()?).map(str::to_owned)
}

/// Returns the KMS keys of some objects, whose headers are read one by one. A damaged object is ignored, but an outage is not.
async fn sampled_keys(
    store: &Store,
    bucket: &str,
    objects: &[StoredVersion],
) -> Result<Vec<String>, S3Error> {
    let distance = objects.len().div_ceil(SAMPLED).max(1);
    let sample = objects.iter().step_by(distance);
    let looks =
        join_all(sample.map(|object| store.object(bucket, object, &Piece::Whole, true))).await;
    if let [Err(error), _, ..] = looks.as_slice()
        && looks.iter().all(|look| look.as_ref().is_err_and(may_pass))
    {
        return Err(error.clone());
    }
    let keys = looks.into_iter().flatten().filter_map(|described| {
        let encryption = requested(described.headers()).ok()??;
        kms_key(&encryption).map(str::to_owned)
    });
    Ok(keys.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(headers: &[(&'static str, &'static str)]) -> HeaderMap {
        let pair = |(name, value): &(&'static str, &'static str)| {
            (
                HeaderName::from_static(name),
                HeaderValue::from_static(value),
            )
        };
        headers.iter().map(pair).collect()
    }

    #[test]
    fn an_object_keeps_its_encryption() {
        let [key, bucket_key, _] = OF_KMS;
        assert_eq!(requested(&answer(&[])).unwrap(), None);
        let by_store = requested(&answer(&[(ALGORITHM, "AES256")])).unwrap();
        assert_eq!(by_store, Some(RequestedEncryption::S3));
        for (name, id) in [
            ("arn:aws:kms:key1", Some("key1")),
            ("arn:aws:kms:eu:1:key/key1", Some("key1")),
            ("alias/key1", Some("key1")),
            ("key1", Some("key1")),
            ("arn:aws:kms:eu:1:alias/aws/s3", None),
        ] {
            for algorithm in ["aws:kms", "aws:kms:dsse"] {
                let headers = answer(&[(ALGORITHM, algorithm), (key, name), (bucket_key, "true")]);
                let encryption = requested(&headers).unwrap().unwrap();
                assert_eq!(kms_key(&encryption), id, "{name}");
            }
        }
    }

    #[test]
    fn the_setting_of_a_bucket_names_a_key() {
        let setting = |default: &str| {
            format!(
                "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>{default}\
                 </ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"
            )
        };
        let named = setting(
            "<SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>arn:aws:kms:key1</KMSMasterKeyID>",
        );
        assert_eq!(of_setting(named.as_bytes()).as_deref(), Some("key1"));
        for other in [
            "<SSEAlgorithm>AES256</SSEAlgorithm>",
            "<SSEAlgorithm>aws:kms</SSEAlgorithm>",
        ] {
            assert_eq!(of_setting(setting(other).as_bytes()), None, "{other}");
        }
    }
}

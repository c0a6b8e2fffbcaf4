//! Copies objects into another bucket, or to another prefix.

use async_trait::async_trait;
use cairn_data::layout::crc64nvme;
use cairn_data::readability::Readability;
use cairn_identity::Origin;
use cairn_objects::conditions::{EtagMatch, ReadConditions, WriteConditions};
use cairn_objects::encryption::{EncryptionContext, KmsRequest, RequestedEncryption};
use cairn_objects::{BucketName, Code, CopySource, ObjectKey, ObjectLock, S3Error};
use cairn_service::access::Request;
use cairn_service::commits::{CommitAction, CommitOperation, CommitSource};
use cairn_service::copies::{CopyFrom, CopyObject};
use cairn_service::objects::{Version, to_bytes};
use cairn_service::{BucketAccess, Service, attributes, crypto, storage_classes};
use cairn_wire::metadata as wire;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use super::objects::{Item, Objects, Versions};
use super::{AT_ONCE, Batch, Operation, Outcome, Specified, conditions};

/// The objects in one commit of a fork. They share the cost of an entry.
const FORKED_AT_ONCE: usize = 125;

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Specification {
    objects: Objects,
    to: Target,
    /// Whether objects in the target are replaced. Equal ones are replaced only if they cannot be read.
    #[serde(default = "yes")]
    overwrite: bool,
    /// The storage class of the copies. Without one it is the default of the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    storage_class: Option<String>,
    /// Whether each copy keeps the storage class, the KMS key and the redirection of its source, as in a fork.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    preserve: bool,
}

pub(super) fn yes() -> bool {
    true
}

/// Where the copies go.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Target {
    bucket: String,
    /// It replaces the prefix of the selected objects.
    #[serde(default)]
    prefix: String,
}

impl Specification {
    /// Returns the key of the copy of an object.
    fn target_key(&self, key: &ObjectKey) -> Result<ObjectKey, S3Error> {
        let key = key.as_str();
        let rest = key.strip_prefix(&self.objects.prefix).unwrap_or(key);
        ObjectKey::parse(format!("{}{rest}", self.to.prefix))
    }

    /// Returns whether an object is in the target, which can be a part of what is copied. A copy is not copied again.
    fn is_copy(&self, key: &ObjectKey) -> bool {
        self.objects.bucket() == self.to.bucket
            && self.to.prefix.starts_with(&self.objects.prefix)
            && key.as_str().starts_with(&self.to.prefix)
            && !self.objects.is_list()
    }

    /// Authorizes a write into the target.
    async fn target(
        &self,
        service: &Service,
        origin: &Origin,
        key: &ObjectKey,
    ) -> Result<BucketAccess, S3Error> {
        let bucket = BucketName::parse(&self.to.bucket)?;
        let request = Request {
            origin,
            actions: &["s3:PutObject"],
            bucket: &bucket,
            key: Some(key),
            expected_owner: None,
        };
        service.authorize_write(&request).await
    }

    /// Returns whether the job is a fork, in which each copy is new and has all attributes of its source.
    fn is_fork(&self, batch: &Batch<'_>) -> bool {
        self.preserve
            && self.storage_class.is_none()
            && !self.objects.is_list()
            && batch.access.snapshot().is_some()
    }

    /// Copies all items of a fork in one commit. This is refused if one of them is encrypted, or exists in the target.
    async fn copy_at_once(
        &self,
        batch: &Batch<'_>,
        items: &[Item],
    ) -> Result<Vec<Outcome>, S3Error> {
        let operation = |item: &Item| {
            Ok(CommitOperation {
                key: self.target_key(&item.key)?,
                conditions: ReadConditions {
                    if_none_match: Some(EtagMatch::Any),
                    ..ReadConditions::default()
                },
                action: CommitAction::Fork {
                    snapshot: batch.access.clone(),
                    source: CommitSource::new(item.key.clone()),
                },
            })
        };
        let operations: Vec<_> = items
            .iter()
            .map(operation)
            .collect::<Result<_, S3Error>>()?;
        let request = Request {
            origin: batch.work.origin,
            // The commit authorizes each operation.
            actions: &[],
            bucket: &BucketName::parse(&self.to.bucket)?,
            key: None,
            expected_owner: None,
        };
        let service = batch.work.service;
        let target = service.authorize(&request).await?;
        let committed = service.commit_operations(&target, &operations, None).await;
        let outcomes = committed.map_err(|refused| refused.error)?.outcomes;
        Ok(outcomes
            .iter()
            .map(|one| Outcome::Done(one.length))
            .collect())
    }

    async fn copy(&self, batch: &Batch<'_>, item: &Item) -> Result<Outcome, S3Error> {
        let (work, service) = (batch.work, batch.work.service);
        let key = self.target_key(&item.key)?;
        if self.is_copy(&item.key) {
            return Ok(Outcome::Skipped);
        }
        let row = batch.row(item).await?;
        let Some(row) = row.filter(|row| !row.delete_marker) else {
            // A list that names unknown objects is probably wrong.
            return if self.objects.is_list() {
                Err(S3Error::new(Code::NoSuchKey))
            } else {
                Ok(Outcome::Skipped)
            };
        };
        let source = CopySource {
            bucket: BucketName::parse_readable(self.objects.bucket())?,
            key: item.key.clone(),
            version_id: item.version.map(|id| id.to_string()),
        };
        let origin = conditions::copying(work.origin, source.clone());
        let target = self.target(service, &origin, &key).await?;
        let old = service.version_row(&target, to_bytes(&key), Version::Newest);
        if let Some(old) = old.await? {
            // A copy that is encrypted with another key has another ETag, so its length has to be enough.
            let is_newer = old.modified_ms > work.submitted.millis();
            if work.is_repeated && is_newer && old.length == row.length {
                return Ok(Outcome::Done(row.length));
            }
            if !self.overwrite
                || (is_equal(&old, &row)
                    && service.readability(&target, &old).await? == Readability::Readable)
            {
                return Ok(Outcome::Skipped);
            }
        }
        let preserved = row.attributes.as_ref().filter(|_| self.preserve);
        let preserved = preserved
            .map(Preserved::of)
            .transpose()?
            .unwrap_or_default();
        let copy = CopyObject {
            from: CopyFrom {
                object: &source,
                conditions: &ReadConditions::default(),
                expected_owner: None,
                customer_key: None,
            },
            key: &key,
            any_length: true,
            headers: None,
            redirect: preserved.redirect.as_deref(),
            tags: None,
            annotations: true,
            lock: ObjectLock::default(),
            storage_class: self.storage_class.as_deref().or(preserved.storage_class),
            checksum: None,
            conditions: &WriteConditions::default(),
            acl: None,
            encryption: preserved.encryption.as_ref(),
        };
        service.copy_object(&target, copy, &|| {}).await?;
        Ok(Outcome::Done(row.length))
    }
}

/// What a copy gets from its source only on request.
#[derive(Default)]
struct Preserved<'a> {
    storage_class: Option<&'a str>,
    encryption: Option<RequestedEncryption>,
    redirect: Option<String>,
}

impl<'a> Preserved<'a> {
    fn of(source: &'a wire::Attributes) -> Result<Self, S3Error> {
        let mut preserved = Self {
            storage_class: Some(storage_classes::shown(&source.storage_class)),
            encryption: None,
            redirect: attributes::to_headers(source).redirect,
        };
        if let Some(kms) = &source.encryption
            && kms.mode() == wire::EncryptionMode::Kms
        {
            let context = if kms.context.is_empty() {
                EncryptionContext::default()
            } else {
                EncryptionContext::parse(kms.context.as_bytes())?
            };
            preserved.encryption = Some(RequestedEncryption::Kms(KmsRequest {
                key: Some(kms.key.clone()),
                context,
                bucket_key: Some(kms.bucket_key),
            }));
        }
        Ok(preserved)
    }
}

/// Returns whether two objects have the same bytes, as far as their rows tell. The ETag of an encrypted object may not
/// tell it. The CRC-64 does, which every object has.
fn is_equal(one: &wire::Object, other: &wire::Object) -> bool {
    let (Some(first), Some(second)) = (&one.attributes, &other.attributes) else {
        return false;
    };
    let hides_md5 = |row: &wire::Attributes| crypto::hides_md5(row.encryption.as_ref());
    let has_same_digest = if hides_md5(first) || hides_md5(second) {
        let crc = crc64nvme(&first.checksums);
        crc.is_some() && crc == crc64nvme(&second.checksums)
    } else {
        first.etag == second.etag
    };
    one.length == other.length && has_same_digest
}

#[async_trait]
impl Operation for Specification {
    fn at_once(&self, batch: &Batch<'_>) -> usize {
        if self.is_fork(batch) {
            FORKED_AT_ONCE
        } else {
            AT_ONCE
        }
    }

    async fn apply(&self, batch: &Batch<'_>, items: &[Item]) -> Vec<Outcome> {
        if self.is_fork(batch) {
            match self.copy_at_once(batch, items).await {
                Ok(outcomes) => return outcomes,
                Err(error) if error.status() >= 500 => {
                    return vec![Outcome::Failed(error); items.len()];
                }
                Err(_) => {}
            }
        }
        let mut outcomes = Vec::new();
        for items in items.chunks(AT_ONCE) {
            let copied = items.iter().map(|item| self.copy(batch, item));
            outcomes.extend(join_all(copied).await.into_iter().map(Outcome::from));
        }
        outcomes
    }
}

#[async_trait]
impl Specified for Specification {
    const NAME: &'static str = "copy";
    const ONLY_READS: bool = true;

    fn objects(&self) -> &Objects {
        &self.objects
    }

    fn objects_mut(&mut self) -> &mut Objects {
        &mut self.objects
    }

    async fn check(&mut self, service: &Service, origin: &Origin) -> Result<(), S3Error> {
        let (from, to) = (&self.objects, &self.to);
        let invalid = |message: &'static str| S3Error::because(Code::InvalidArgument, message);
        if from.versions != Versions::Current {
            return Err(invalid("a copy of a prefix has the current versions only"));
        }
        if from.bucket() == to.bucket && to.prefix == from.prefix {
            return Err(invalid("the objects would be copied to themselves"));
        }
        let key = ObjectKey::parse(format!("{}key", to.prefix))?;
        self.target(service, origin, &key).await.map(drop)
    }
}

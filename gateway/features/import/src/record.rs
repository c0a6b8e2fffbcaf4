//! What imports have written to the settings of a bucket, and where they have come from.
//!
//! The record tells a setting that the source has withdrawn from a setting that a client has made in Cairn. It also keeps a
//! later import from bringing back a setting that a client has removed.

use std::collections::{BTreeMap, BTreeSet};

use cairn_digest::Sha256;
use cairn_identity::Origin;
use cairn_model::limits::READER_LEN_MAX;
use cairn_s3::settings::BucketPolicy;
use cairn_s3::{BucketName, Code, S3Error};
use cairn_service::Service;
use cairn_service::access::{BucketPolicyUse, BucketRequest, Entry};
use cairn_wire::metadata as wire;
use serde::{Deserialize, Serialize};

use crate::MINIO_VOLUME;
use crate::handover::Handovers;
use crate::minio_buckets::PolicyMeaning;
use crate::settings::{SettingKind, SettingValue};
use crate::takeover::job_name;

/// The name of the bucket follows.
const PREFIX: &str = "imports/buckets/";
/// A record with this many sources still fits into a document.
const SOURCES_MAX: usize = 8;
/// The longest name that S3 has ever allowed for a bucket.
const SOURCE_NAME_LEN_MAX: usize = 255;

pub(crate) fn digest(bytes: impl AsRef<[u8]>) -> String {
    format!("{:.32}", hex::encode(Sha256::of(bytes)))
}

/// A bucket in another store.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct SourceId {
    /// The digest of the URL.
    store: String,
    pub(crate) bucket: String,
}

impl SourceId {
    pub(crate) fn new(url: &str, bucket: &str) -> Self {
        Self {
            store: digest(url.trim_end_matches('/')),
            bucket: bucket.to_owned(),
        }
    }

    pub(crate) fn digest_with(&self, policy: &str) -> String {
        digest([self.store.as_str(), &self.bucket, policy].join("\n"))
    }

    /// Returns the request with which an import from this source opens its destination.
    pub(crate) async fn request<'a>(
        &self,
        service: &Service,
        origin: &'a Origin,
        to: &'a BucketName,
        job: &str,
    ) -> Result<BucketRequest<'a>, S3Error> {
        Ok(BucketRequest {
            entry: self.entry(service, to, job).await?,
            ..BucketRequest::new(origin, to)
        })
    }

    /// Exempts a job from the policy of its destination during a takeover, if the policy was set after the job had begun, or if
    /// the policy is an unchanged copy from this source.
    pub(crate) async fn entry(
        &self,
        service: &Service,
        to: &BucketName,
        job: &str,
    ) -> Result<Entry, S3Error> {
        let Some(bucket) = service.bucket(to).await? else {
            return Ok(Entry::Import(BucketPolicyUse::Applied));
        };
        let record = ImportRecord::read(service, &bucket).await?;
        let settings = service.settings(&bucket).await?;
        let is_takeover = *self == Self::new(MINIO_VOLUME, to.as_str())
            && job == job_name(to.as_str())
            && (record.sources.is_empty() || record.filling_job.is_some());
        let is_copy =
            |policy: &BucketPolicy| record.copied_policy == self.digest_with(&policy.text);
        if is_takeover
            || record.exempt_job == self.digest_with(job)
            || settings.policy.as_ref().is_some_and(is_copy)
        {
            return Ok(Entry::Import(BucketPolicyUse::Ignored));
        }
        Ok(Entry::Import(BucketPolicyUse::Applied))
    }
}

/// The stored record of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ImportRecord {
    /// A later bucket with the same name has another ID, and so has no record.
    bucket_id: u64,
    pub(crate) sources: BTreeSet<SourceId>,
    /// The unfinished job that has found the bucket empty.
    pub(crate) filling_job: Option<String>,
    /// The digests of the imported settings, by their query parameters.
    pub(crate) settings: BTreeMap<String, String>,
    /// The imported settings that lack some rules. A later import may complete them.
    pub(crate) partial: BTreeSet<String>,
    /// See [`SourceId::digest_with`].
    pub(crate) copied_policy: String,
    /// The digest of the source and the name of the unfinished job that no policy has bound at its start.
    pub(crate) exempt_job: String,
    /// Only a bucket from MinIO has this field. If an older gateway drops it, it is derived again where possible.
    pub(crate) policy_meaning: Option<PolicyMeaning>,
    /// The most keys that a source has listed without counting more.
    pub(crate) most_listed_keys: u64,
    pub(crate) handovers: Handovers,
}

impl ImportRecord {
    pub(crate) async fn read(service: &Service, bucket: &wire::Bucket) -> Result<Self, S3Error> {
        let stored = service
            .documents
            .read_or_default::<Self>(&format!("{PREFIX}{}", bucket.name))
            .await?;
        Ok(stored.document.belonging_to(bucket))
    }

    /// Returns the handovers of a bucket that may not exist.
    pub(crate) async fn handovers(
        service: &Service,
        name: &BucketName,
    ) -> Result<Handovers, S3Error> {
        Ok(match service.bucket(name).await? {
            Some(bucket) => Self::read(service, &bucket).await?.handovers,
            None => Handovers::default(),
        })
    }

    fn belonging_to(self, bucket: &wire::Bucket) -> Self {
        if self.bucket_id == bucket.id {
            self
        } else {
            Self {
                bucket_id: bucket.id,
                ..Self::default()
            }
        }
    }

    pub(crate) async fn update(
        service: &Service,
        bucket: &wire::Bucket,
        change: impl FnOnce(&mut Self),
    ) -> Result<(), S3Error> {
        let mut stored = service
            .documents
            .read_or_default::<Self>(&format!("{PREFIX}{}", bucket.name))
            .await?;
        let mut record = stored.document.clone().belonging_to(bucket);
        change(&mut record);
        while serde_json::to_vec(&record).is_ok_and(|json| json.len() > READER_LEN_MAX)
            && record.handovers.shorten().is_some()
        {}
        if record == stored.document || service.documents.replace(&mut stored, record).await? {
            return Ok(());
        }
        Err(S3Error::because(
            Code::ServiceUnavailable,
            "Another import is preparing the same bucket.",
        ))
    }

    /// Returns the names of the buckets that have a record, including deleted buckets.
    pub(crate) async fn bucket_names(service: &Service) -> Result<Vec<String>, S3Error> {
        let records = service.documents.list::<Self>(PREFIX).await?;
        let names = records
            .iter()
            .map(|one| one.name.trim_start_matches(PREFIX));
        Ok(names.map(str::to_owned).collect())
    }

    /// Returns the buckets that were imported only from one store, each with its source buckets in that store.
    pub(crate) async fn buckets_from(
        service: &Service,
        url: &str,
    ) -> Result<Vec<(BucketName, BTreeSet<SourceId>)>, S3Error> {
        let mut found = Vec::new();
        for stored in service.documents.list::<Self>(PREFIX).await? {
            let name = BucketName::parse(stored.name.trim_start_matches(PREFIX))?;
            let Some(bucket) = service.bucket(&name).await? else {
                continue;
            };
            let sources = stored.document.belonging_to(&bucket).sources;
            if !sources.is_empty()
                && sources
                    .iter()
                    .all(|source| *source == SourceId::new(url, &source.bucket))
            {
                found.push((name, sources));
            }
        }
        Ok(found)
    }

    pub(crate) fn has_other_sources(&self, source: &SourceId) -> bool {
        self.sources.iter().any(|other| other != source)
    }

    /// Whether an import has written this value.
    pub(crate) fn has_copied(&self, kind: SettingKind, value: &SettingValue) -> bool {
        self.settings.get(kind.parameter()) == Some(&value.digest())
    }

    pub(crate) fn add_source(&mut self, source: &SourceId) {
        if self.sources.len() < SOURCES_MAX && source.bucket.len() <= SOURCE_NAME_LEN_MAX {
            self.sources.insert(source.clone());
        }
    }
}

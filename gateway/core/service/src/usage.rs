//! What buckets and accounts contain, and their quotas.
//!
//! The metadata counts with every commit, and refuses a commit that would exceed a quota. The service also
//! checks long bodies before they are received, so that a client does not send them for nothing.

use std::cmp::Reverse;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::error;
use cairn_data::metadata::CommitError;
use cairn_objects::{BucketName, Code, ObjectKey, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::find_version::Which;
use cairn_wire::metadata::{Refusal, Versioning};
use serde::{Deserialize, Serialize};

use crate::chunks::ChunkTarget;
use crate::{BucketAccess, BucketPermit, Service, tuning};

/// The most that a bucket, or all buckets of an account together, may contain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quota {
    /// The length of all versions. `None` does not limit it.
    pub bytes: Option<u64>,
    /// The number of versions without delete markers. `None` does not limit it.
    pub versions: Option<u64>,
}

impl From<wire::Quota> for Quota {
    fn from(row: wire::Quota) -> Self {
        let limit = |value: u64| Some(value).filter(|value| *value != 0);
        Self {
            bytes: limit(row.bytes),
            versions: limit(row.versions),
        }
    }
}

/// The multipart uploads that are neither completed nor aborted. The quota limits them separately from the objects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenUploads {
    /// Their number.
    pub count: u64,
    /// The length of their parts.
    pub bytes: u64,
}

/// What a bucket, or all buckets of an account together, contain.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// The name of the bucket, or the ID of the account.
    pub name: String,
    /// The account that owns the bucket, or the account itself.
    pub account: String,
    /// The keys without a delete marker as their newest version.
    pub objects: u64,
    /// The versions without delete markers.
    pub versions: u64,
    /// The delete markers.
    pub delete_markers: u64,
    /// The length of all versions.
    pub bytes: u64,
    /// The length of the chunks of an account that belong to no object. They count towards its quota.
    pub leased_bytes: u64,
    /// The open uploads. They are unknown during an upgrade, until those of the older release are counted.
    pub open_uploads: Option<OpenUploads>,
    /// The quota.
    pub quota: Quota,
    /// Whether the objects of a bucket from an older release are still being counted.
    pub is_counting: bool,
}

impl Usage {
    fn new(name: &str, account: &str, answer: wire::UsageAnswer) -> Self {
        let usage = answer.usage.unwrap_or_default();
        Self {
            name: name.to_owned(),
            account: account.to_owned(),
            objects: usage.objects,
            versions: usage.versions,
            delete_markers: usage.delete_markers,
            bytes: usage.bytes,
            leased_bytes: answer.leased_bytes,
            open_uploads: answer.open_uploads.map(|open| OpenUploads {
                count: open.count,
                bytes: open.bytes,
            }),
            quota: answer.quota.unwrap_or_default().into(),
            is_counting: answer.counting,
        }
    }
}

/// What a dry run has pretended to add to a bucket.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct PlannedUsage {
    bytes: u64,
    versions: u64,
}

/// Where the bytes of a new object come from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum NewBytes {
    OfBody,
    /// They may be among the leased bytes already, and must not count twice.
    OfChunks,
}

/// The kind of holder in a list of usages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holders {
    /// All buckets.
    Buckets,
    /// All accounts.
    Accounts,
}

/// A page of a listing.
#[derive(Clone, Debug, Default)]
pub struct UsagePage {
    /// The usage of the buckets or accounts, sorted by name.
    pub usages: Vec<Usage>,
    /// The last name of this page, if another page follows.
    pub next: Option<String>,
}

/// The holder of a quota.
#[derive(Clone, Copy, Debug)]
pub enum Holder<'a> {
    /// A bucket.
    Bucket(&'a BucketName),
    /// The account with this ID.
    Account(&'a str),
}

/// Why a usage was not read or a quota not set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UsageError {
    /// There is no account with this ID.
    NoSuchAccount,
    /// An error that is not specific to usage.
    Other(S3Error),
}

impl From<S3Error> for UsageError {
    fn from(error: S3Error) -> Self {
        Self::Other(error)
    }
}

impl Service {
    /// Returns what a bucket contains. The caller needs the action `cairn:ReadUsage`.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn bucket_usage(&self, access: &BucketPermit) -> Result<Usage, S3Error> {
        self.usage_of(access.bucket()).await
    }

    /// Returns what a bucket contains, for a caller whose operator action covers all buckets.
    ///
    /// # Errors
    /// `NoSuchBucket`, and as [`Service::bucket_usage`].
    #[boxed]
    pub async fn any_bucket_usage(&self, name: &BucketName) -> Result<Usage, S3Error> {
        let missing = || S3Error::new(Code::NoSuchBucket).with("BucketName", name.as_str());
        let bucket = self.bucket(name).await?.ok_or_else(missing)?;
        self.usage_of(&bucket).await
    }

    async fn usage_of(&self, bucket: &wire::Bucket) -> Result<Usage, S3Error> {
        let answer = self.path.metadata.usage(of_bucket(bucket)).await?;
        Ok(Usage::new(&bucket.name, &bucket.owner, answer))
    }

    /// Returns what the buckets of an account contain.
    ///
    /// # Errors
    /// `NoSuchAccount`, and as [`Service::bucket_usage`].
    #[boxed]
    pub async fn account_usage(&self, account: &str) -> Result<Usage, UsageError> {
        let answer = self.path.metadata.usage(of_account(account)).await;
        let answer = answer.map_err(S3Error::from)?;
        match answer.usage {
            Some(_) => Ok(Usage::new(account, account, answer)),
            None => Err(UsageError::NoSuchAccount),
        }
    }

    /// Lists the usage of all buckets or accounts after a name, which is empty for the first page.
    ///
    /// # Errors
    /// As [`Service::bucket_usage`].
    #[boxed]
    pub async fn list_usage(&self, holders: Holders, after: &str) -> Result<UsagePage, S3Error> {
        let query = wire::ListUsage {
            accounts: holders == Holders::Accounts,
            after: after.to_owned(),
            limit: u32::MAX,
        };
        let answer = self.path.metadata.usages(query).await?;
        let last = answer.usages.last().filter(|_| answer.truncated);
        let next = last.map(|last| last.name.clone());
        let usage = |row: wire::NamedUsage| {
            Usage::new(&row.name, &row.account, row.usage.unwrap_or_default())
        };
        Ok(UsagePage {
            usages: answer.usages.into_iter().map(usage).collect(),
            next,
        })
    }

    /// Returns the buckets or accounts that contain the most bytes, at most `most`.
    ///
    /// # Errors
    /// As [`Service::bucket_usage`].
    #[boxed]
    pub async fn largest(&self, holders: Holders, most: usize) -> Result<Vec<Usage>, S3Error> {
        let (mut largest, mut after) = (Vec::new(), String::new());
        loop {
            let page = self.list_usage(holders, &after).await?;
            largest.extend(page.usages);
            largest.sort_by_key(|usage: &Usage| {
                let open = usage.open_uploads.unwrap_or_default().bytes;
                Reverse(
                    usage
                        .bytes
                        .saturating_add(usage.leased_bytes)
                        .saturating_add(open),
                )
            });
            largest.truncate(most);
            match page.next {
                Some(next) => after = next,
                None => return Ok(largest),
            }
        }
    }

    /// Replaces the quota of a bucket or an account, and returns its usage. What is already there stays.
    ///
    /// # Errors
    /// `NoSuchAccount`, `NoSuchBucket`, and as [`Service::bucket_usage`].
    #[boxed]
    pub async fn set_quota(&self, holder: Holder<'_>, quota: Quota) -> Result<Usage, UsageError> {
        let quota = Some(wire::Quota {
            bytes: quota.bytes.unwrap_or_default(),
            versions: quota.versions.unwrap_or_default(),
        });
        match holder {
            Holder::Account(account) => {
                let command = wire::PutQuota {
                    account: account.to_owned(),
                    quota,
                    ..wire::PutQuota::default()
                };
                self.put_quota(command).await?;
                self.account_usage(account).await
            }
            Holder::Bucket(name) => {
                let missing = || S3Error::new(Code::NoSuchBucket).with("BucketName", name.as_str());
                let bucket = self.bucket(name).await?.ok_or_else(missing)?;
                let command = wire::PutQuota {
                    bucket: bucket.id,
                    quota,
                    ..wire::PutQuota::default()
                };
                self.put_quota(command).await?;
                Ok(self.usage_of(&bucket).await?)
            }
        }
    }

    async fn put_quota(&self, command: wire::PutQuota) -> Result<(), UsageError> {
        let session = self.enter().await?;
        let outcome = session.propose(Command::PutQuota(command)).await;
        outcome.map_err(refused)?;
        self.unlimited.clear();
        Ok(())
    }

    /// Refuses a long body whose commit would exceed a quota, before the body is received. The commit itself
    /// is checked again.
    ///
    /// # Errors
    /// `QuotaExceeded`.
    #[boxed]
    pub(crate) async fn check_quotas(
        &self,
        access: &BucketAccess,
        key: &[u8],
        length: u64,
    ) -> Result<(), S3Error> {
        if length <= tuning::QUOTA_CHECK_LEN {
            return Ok(());
        }
        // Boxed, because all uploads would reserve the memory for it.
        Box::pin(self.check_new_object(access, key, length, NewBytes::OfBody)).await
    }

    /// Refuses a new chunk that would exceed the quota of an account. `replaces` is the object that it is meant for.
    /// Returns by how much the quota may be exceeded until that object has replaced its older version.
    #[boxed]
    pub(crate) async fn check_new_chunk(
        &self,
        account: &str,
        length: u64,
        replaces: Option<&ChunkTarget>,
    ) -> Result<u64, S3Error> {
        // No bucket has such a name.
        let name = format!("/{account}");
        let begun = self.clock.monotonic();
        if self.unlimited.get(&name, begun).is_some() {
            return Ok(0);
        }
        let answer = self.path.metadata.usage(of_account(account)).await;
        let usage = Usage::new(account, account, answer?);
        let Some(quota) = usage.quota.bytes else {
            self.unlimited.put(&name, begun, Some(&()));
            return Ok(0);
        };
        let mut allowance = 0;
        if let Some(ChunkTarget { access, key, .. }) = replaces {
            let replaced = self.replaced_length(access.bucket(), key.as_str().as_bytes());
            allowance = replaced.await?.unwrap_or(0);
        }
        let charged = usage.bytes.saturating_add(usage.leased_bytes + length);
        if charged.saturating_sub(allowance) > quota {
            return Err(error::quota_exceeded("account"));
        }
        Ok(allowance)
    }

    /// Refuses a copy of `source` that would exceed a quota after the earlier writes of a dry run. Otherwise adds it to those.
    ///
    /// # Errors
    /// `QuotaExceeded`, `ServiceUnavailable`.
    #[boxed]
    pub async fn plan_version(
        &self,
        bucket: &wire::Bucket,
        planned: &mut PlannedUsage,
        key: &ObjectKey,
        source: &wire::Object,
    ) -> Result<(), S3Error> {
        let Some(usages) = self.limited_usages(bucket).await? else {
            return Ok(());
        };
        let annotations = source.annotations.as_ref().map_or(0, |all| all.length);
        let length = source.length.saturating_add(annotations);
        let replaced = self
            .replaced_length(bucket, key.as_str().as_bytes())
            .await?;
        for (whose, mut answer) in [("bucket", usages.0), ("account", usages.1)] {
            let usage = answer.usage.get_or_insert_default();
            usage.bytes = usage.bytes.saturating_add(planned.bytes);
            usage.versions = usage.versions.saturating_add(planned.versions);
            if exceeds(&answer, length, replaced) {
                return Err(error::quota_exceeded(whose));
            }
        }
        let bytes = planned.bytes.saturating_add(length);
        planned.bytes = bytes.saturating_sub(replaced.unwrap_or(0));
        planned.versions = planned.versions.saturating_add(replaced.is_none().into());
        Ok(())
    }

    /// Returns the usage of a bucket and of its account, unless neither has a quota.
    async fn limited_usages(
        &self,
        bucket: &wire::Bucket,
    ) -> Result<Option<(wire::UsageAnswer, wire::UsageAnswer)>, S3Error> {
        let begun = self.clock.monotonic();
        if self.unlimited.get(&bucket.name, begun).is_some() {
            return Ok(None);
        }
        let metadata = &self.path.metadata;
        let (in_bucket, in_account) = tokio::try_join!(
            metadata.usage(of_bucket(bucket)),
            metadata.usage(of_account(&bucket.owner)),
        )?;
        if in_bucket.quota.is_none() && in_account.quota.is_none() {
            self.unlimited.put(&bucket.name, begun, Some(&()));
            return Ok(None);
        }
        Ok(Some((in_bucket, in_account)))
    }

    /// Refuses an object whose commit would exceed a quota.
    pub(crate) async fn check_new_object(
        &self,
        access: &BucketAccess,
        key: &[u8],
        length: u64,
        bytes: NewBytes,
    ) -> Result<(), S3Error> {
        let bucket = access.bucket();
        let Some((in_bucket, mut in_account)) = self.limited_usages(bucket).await? else {
            return Ok(());
        };
        if bytes == NewBytes::OfChunks {
            in_account.leased_bytes = 0;
        }
        let exceeded = |replaced: Option<u64>| {
            let mut all = [("bucket", &in_bucket), ("account", &in_account)].into_iter();
            all.find(|(_, usage)| exceeds(usage, length, replaced))
        };
        if exceeded(None).is_none() {
            return Ok(());
        }
        let replaced = self.replaced_length(bucket, key).await?;
        match exceeded(replaced) {
            Some((whose, _)) => Err(error::quota_exceeded(whose)),
            None => Ok(()),
        }
    }

    /// Returns the length of the version that a write replaces, if there is one.
    async fn replaced_length(
        &self,
        bucket: &wire::Bucket,
        key: &[u8],
    ) -> Result<Option<u64>, S3Error> {
        if bucket.versioning() == Versioning::Enabled {
            return Ok(None);
        }
        let null_version = wire::FindVersion {
            bucket: bucket.name.clone(),
            key: Bytes::copy_from_slice(key),
            chunks: 0,
            bare: true,
            which: Some(Which::Version(Bytes::new())),
        };
        let found = self.path.metadata.find_version(null_version).await?.object;
        Ok(found
            .filter(|object| !object.delete_marker)
            .map(|object| object.length))
    }
}

fn of_bucket(bucket: &wire::Bucket) -> wire::GetUsage {
    wire::GetUsage {
        bucket: bucket.id,
        ..wire::GetUsage::default()
    }
}

fn of_account(account: &str) -> wire::GetUsage {
    wire::GetUsage {
        account: account.to_owned(),
        ..wire::GetUsage::default()
    }
}

/// Returns whether a new version exceeds a quota, as the metadata would decide. `replaced` is the length of
/// the version that it replaces.
fn exceeds(answer: &wire::UsageAnswer, length: u64, replaced: Option<u64>) -> bool {
    let usage = answer.usage.unwrap_or_default();
    let quota = answer.quota.unwrap_or_default();
    let freed = replaced.unwrap_or(0);
    let exceeds = |now: u64, most: u64| most != 0 && now > most;
    let charged = usage.bytes.saturating_add(answer.leased_bytes);
    let bytes = charged.saturating_sub(freed).saturating_add(length);
    let has_more_bytes = length > freed && exceeds(bytes, quota.bytes);
    has_more_bytes
        || replaced.is_none() && exceeds(usage.versions.saturating_add(1), quota.versions)
}

/// Explains why a quota was not set.
fn refused(refused: CommitError) -> UsageError {
    let refusal = match &refused {
        CommitError::Refused { refusal, .. } => *refusal,
        _ => Refusal::None,
    };
    match refusal {
        Refusal::NoSuchUser => UsageError::NoSuchAccount,
        Refusal::TooSoon => error::still_counting().into(),
        _ => S3Error::from(refused).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_added_can_exceed_a_quota() {
        let answer = |bytes, versions| wire::UsageAnswer {
            usage: Some(wire::Usage {
                bytes: 90,
                versions: 3,
                ..wire::Usage::default()
            }),
            quota: Some(wire::Quota { bytes, versions }),
            ..wire::UsageAnswer::default()
        };
        for (quota, length, replaced, is_over) in [
            ((100, 0), 10, None, false),
            ((100, 0), 11, None, true),
            ((100, 0), 11, Some(1), false),
            ((50, 0), 20, Some(20), false),
            ((50, 0), 21, Some(20), true),
            ((0, 3), 1, None, true),
            ((0, 3), 1, Some(1), false),
            ((0, 4), 1, None, false),
            ((0, 0), u64::MAX, None, false),
        ] {
            let answer = answer(quota.0, quota.1);
            let decided = exceeds(&answer, length, replaced);
            assert_eq!(decided, is_over, "{quota:?} {length} {replaced:?}");
        }
    }
}

//! What buckets and accounts contain, and their quotas.
//!
//! The metadata counts with every commit, and refuses a commit that would exceed a quota. The service also
//! checks long bodies before they are received, so that a client does not send them for nothing.

use std::cmp::Reverse;

use bytes::Bytes;
use cairn_api::usage::{Quota, UploadRoom, Usage, UsagePage};
use cairn_boxed::boxed;
use cairn_data::error;
use cairn_data::metadata::CommitError;
use cairn_identity::User;
use cairn_model::quota::{Amount, QuotaHolder, QuotaRoom, QuotaUse};
use cairn_objects::{BucketName, Code, ObjectKey, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::find_version::Which;
use cairn_wire::metadata::{Refusal, Versioning};
use cairn_wire::rules::quota_use;
use serde::{Deserialize, Serialize};

use crate::chunks::ChunkTarget;
use crate::{BucketAccess, BucketPermit, Service, tuning};

fn describe(name: &str, account: &str, answer: wire::UsageAnswer) -> Usage {
    let usage = answer.usage.unwrap_or_default();
    let quota = answer.quota.unwrap_or_default();
    let limit = |value: u64| (value != 0).then_some(value);
    Usage {
        name: name.to_owned(),
        account: account.to_owned(),
        objects: usage.objects,
        versions: usage.versions,
        delete_markers: usage.delete_markers,
        bytes: usage.bytes,
        leased_bytes: answer.leased_bytes,
        open_uploads: answer.open_uploads.map(|open| open.count),
        open_upload_bytes: answer.open_uploads.map(|open| open.bytes),
        quota: Quota {
            bytes: limit(quota.bytes),
            versions: limit(quota.versions),
        },
        counting: answer.counting,
        importing: false,
        fork_job: None,
    }
}

/// What a dry run has pretended to add to a bucket.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct PlannedUsage {
    bytes: u64,
    versions: u64,
}

/// The quotas that apply to a write.
struct Quotas {
    domain: u64,
    bucket: QuotaUse,
    account: QuotaUse,
}

impl Quotas {
    fn check(&self, growth: Amount) -> Result<(), S3Error> {
        for (holder, quota) in [
            (QuotaHolder::Bucket, self.bucket),
            (QuotaHolder::Account, self.account),
        ] {
            if quota.is_exceeded_by(growth) {
                return Err(error::quota_exceeded(quota.excess(
                    holder,
                    self.domain,
                    growth,
                )));
            }
        }
        Ok(())
    }
}

/// Where the bytes of a new object come from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum NewBytes {
    OfBody,
    /// They may be among the leased bytes already, and must not count twice.
    OfChunks,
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
        Ok(Usage {
            fork_job: Some(bucket.fork_job.clone()).filter(|job| !job.is_empty()),
            ..describe(&bucket.name, &bucket.owner, answer)
        })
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
            Some(_) => Ok(describe(account, account, answer)),
            None => Err(UsageError::NoSuchAccount),
        }
    }

    /// Lists the usage of all buckets or accounts after a name, which is empty for the first page.
    ///
    /// # Errors
    /// As [`Service::bucket_usage`].
    #[boxed]
    pub async fn list_usage(
        &self,
        holders: QuotaHolder,
        after: &str,
    ) -> Result<UsagePage, S3Error> {
        let query = wire::ListUsage {
            accounts: holders == QuotaHolder::Account,
            after: after.to_owned(),
            limit: u32::MAX,
        };
        let answer = self.path.metadata.usages(query).await?;
        let last = answer.usages.last().filter(|_| answer.truncated);
        let next = last.map(|last| last.name.clone());
        let usage = |row: wire::NamedUsage| {
            describe(&row.name, &row.account, row.usage.unwrap_or_default())
        };
        Ok(UsagePage {
            usages: answer.usages.into_iter().map(usage).collect(),
            next,
            access: None,
        })
    }

    /// Returns the buckets or accounts that contain the most bytes, at most `most`. This lists all of them, so it also
    /// drops the traffic counters of those that any gateway has deleted.
    ///
    /// # Errors
    /// As [`Service::bucket_usage`].
    #[boxed]
    pub async fn largest(&self, holders: QuotaHolder, most: usize) -> Result<Vec<Usage>, S3Error> {
        let (mut largest, mut after) = (Vec::new(), String::new());
        let mut deleted = self.traffic.names(holders);
        loop {
            let page = self.list_usage(holders, &after).await?;
            for usage in &page.usages {
                deleted.remove(&usage.name);
            }
            largest.extend(page.usages);
            largest.sort_by_key(|usage: &Usage| {
                let open = usage.open_upload_bytes.unwrap_or(0);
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
                None => break,
            }
        }
        self.traffic.forget(holders, &deleted);
        Ok(largest)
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
        user: &User,
        length: u64,
        replaces: Option<&ChunkTarget>,
    ) -> Result<u64, S3Error> {
        // No bucket has such a name.
        let name = format!("/{}", user.id);
        let begun = self.clock.monotonic();
        if self.unlimited.get(&name, begun).is_some() {
            return Ok(0);
        }
        let answer = self.path.metadata.usage(of_account(&user.id)).await?;
        let quota = quota_use(answer.quota, answer.usage, answer.leased_bytes);
        if quota.quota.bytes == 0 {
            self.unlimited.put(&name, begun, Some(&()));
            return Ok(0);
        }
        let mut allowance = 0;
        if let Some(ChunkTarget { access, key, .. }) = replaces {
            let replaced = self.replaced_version(access.bucket(), key.as_str().as_bytes());
            allowance = replaced.await?.map_or(0, |version| version.length);
        }
        let growth = Amount::of_bytes(length);
        if quota.with_allowance(allowance).is_exceeded_by(growth) {
            let excess = quota.excess(QuotaHolder::Account, user.domain.0, growth);
            return Err(error::quota_exceeded(excess));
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
        let Some(mut quotas) = self.quotas(bucket).await? else {
            return Ok(());
        };
        for QuotaUse { stored, .. } in [&mut quotas.bucket, &mut quotas.account] {
            stored.bytes = stored.bytes.saturating_add(planned.bytes);
            stored.versions = stored.versions.saturating_add(planned.versions);
        }
        let replaced = self.replaced_version(bucket, key.as_str().as_bytes());
        let replaced = replaced.await?.as_ref().map(charged_length);
        let growth = Amount::of_version(charged_length(source), replaced);
        quotas.check(growth)?;
        // A job copies several objects at once, so no copy can count on the space that another one frees.
        planned.bytes = planned.bytes.saturating_add(growth.bytes);
        planned.versions = planned.versions.saturating_add(growth.versions);
        Ok(())
    }

    /// Returns what the quotas still allow, unless there are none. `replaced` is a key whose object the caller may see.
    #[boxed]
    pub async fn upload_room(
        &self,
        access: &BucketAccess,
        replaced: Option<&ObjectKey>,
    ) -> Result<Option<UploadRoom>, S3Error> {
        let bucket = access.bucket();
        let Some(mut quotas) = self.quotas(bucket).await? else {
            return Ok(None);
        };
        let replaced = match replaced.map(|key| key.as_str().as_bytes()) {
            Some(key) => self.replaced_version(bucket, key).await?,
            None => None,
        };
        let leased_bytes = std::mem::take(&mut quotas.account.leased_bytes);
        let shown = |QuotaRoom { bytes, versions }| Quota { bytes, versions };
        Ok(Some(UploadRoom {
            bucket: shown(quotas.bucket.room()),
            account: shown(quotas.account.room()),
            leased_bytes,
            replaced_bytes: replaced.as_ref().map(charged_length),
        }))
    }

    /// Returns the quotas of a bucket and of its account, unless neither has one.
    async fn quotas(&self, bucket: &wire::Bucket) -> Result<Option<Quotas>, S3Error> {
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
        Ok(Some(Quotas {
            domain: bucket.domain,
            bucket: quota_use(in_bucket.quota, in_bucket.usage, in_bucket.leased_bytes),
            account: quota_use(in_account.quota, in_account.usage, in_account.leased_bytes),
        }))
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
        let Some(mut quotas) = self.quotas(bucket).await? else {
            return Ok(());
        };
        if bytes == NewBytes::OfChunks {
            quotas.account.leased_bytes = 0;
        }
        // Most writes fit even if they replace nothing, and need no further query.
        if quotas.check(Amount::of_version(length, None)).is_ok() {
            return Ok(());
        }
        let replaced = self.replaced_version(bucket, key).await?;
        quotas.check(Amount::of_version(
            length,
            replaced.as_ref().map(charged_length),
        ))
    }

    /// Returns the version that a write replaces, if there is one.
    async fn replaced_version(
        &self,
        bucket: &wire::Bucket,
        key: &[u8],
    ) -> Result<Option<wire::Object>, S3Error> {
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
            .map(|object| *object))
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

/// Returns the bytes of a version that count towards quotas.
fn charged_length(version: &wire::Object) -> u64 {
    let annotations = version.annotations.as_ref().map_or(0, |all| all.length);
    version.length.saturating_add(annotations)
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
    use crate::testing::{TestGateway, key};

    #[tokio::test]
    async fn a_dry_run_refuses_the_same_writes_as_the_state_machine() {
        // The bucket has 20 bytes: `plain` has 10, and `annotated` has 4 and an annotation of 6.
        for (bytes, versions, writes, expected) in [
            (25, 0, [("new", 5), ("other", 1)], [true, false]),
            (20, 0, [("plain", 2), ("new", 9)], [true, false]),
            (20, 0, [("annotated", 10), ("new", 1)], [true, false]),
            (5, 0, [("plain", 10), ("annotated", 11)], [true, false]),
            (0, 2, [("new", 0), ("plain", 99)], [false, true]),
        ] {
            let gateway = TestGateway::new();
            gateway.create_bucket("bucket").await;
            gateway.put("bucket", "plain", vec![0; 10]).await;
            gateway.put("bucket", "annotated", vec![0; 4]).await;
            gateway
                .annotate("bucket", "annotated", "note", "sixsix".into())
                .await;
            let (service, name) = (&gateway.service, BucketName::parse("bucket").unwrap());
            let quota = Quota {
                bytes: Some(bytes),
                versions: Some(versions),
            };
            service
                .set_quota(Holder::Bucket(&name), quota)
                .await
                .unwrap();
            let access = gateway.access("bucket").await;

            let (mut usage, mut planned, mut written) =
                (PlannedUsage::default(), Vec::new(), Vec::new());
            for (name, length) in writes {
                let source = wire::Object {
                    length,
                    ..wire::Object::default()
                };
                let key = key(name);
                let plan = service.plan_version(access.bucket(), &mut usage, &key, &source);
                planned.push(plan.await.is_ok());
            }
            for (name, length) in writes {
                let (key, body) = (key(name), vec![1; usize::try_from(length).unwrap()]);
                written.push(
                    service
                        .put_text(&access, &key, "text/plain", body.into())
                        .await
                        .is_ok(),
                );
            }
            assert_eq!(written, expected, "{writes:?}");
            assert_eq!(planned, written, "{writes:?}");
        }
    }
}

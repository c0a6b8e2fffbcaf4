//! Copies one setting of the source.
//!
//! A setting that the bucket has stays as it is. Each value of the source is copied only once, so a setting that a client has
//! removed stays removed too.

use cairn_policy::{Place, Policy};
use cairn_s3::settings::{Kind, Notification, NotificationRule, Setting};
use cairn_s3::{Code, S3Error};
use cairn_service::access::BucketPermit;
use cairn_service::usage::{Holder, UsageError};

use super::Bucket;
use crate::record::ImportRecord;
use crate::settings::SettingKind::{Document, Quota, Retention};
use crate::settings::{SettingKind, SettingValue};
use crate::{encryption, may_pass};

impl Bucket<'_> {
    /// Copies a setting before the first request, and adds its name to `applied`. Only a missing restriction is an error. Any
    /// other setting is tried again at the end, and listed if it fails again.
    pub(super) async fn apply_first(
        &self,
        kind: SettingKind,
        applied: &mut Vec<String>,
    ) -> Result<(), S3Error> {
        let setting = kind.parameter();
        match self.apply(kind).await {
            Ok(()) => applied.push(setting.to_owned()),
            Err(error) if may_pass(&error) => return Err(error),
            Err(error) if self.may_restrict(kind).await => {
                let message = format!(
                    "The setting ?{setting} restricts the source bucket, but cannot be copied. Correct the cause, or give the bucket in Cairn such a setting yourself, and resume the job. {}",
                    error.message()
                );
                return Err(S3Error::because(Code::InvalidBucketState, message));
            }
            Err(error) => {
                tracing::warn!(bucket = self.source.name, setting, %error, "a bucket setting was not imported completely")
            }
        }
        Ok(())
    }

    async fn may_restrict(&self, kind: SettingKind) -> bool {
        match kind {
            Document(
                Kind::PublicAccessBlock | Kind::OwnershipControls | Kind::BucketEncryption,
            )
            | Retention => true,
            // MinIO's bucket policies apply only to anonymous clients, who have no access without a policy.
            Document(Kind::BucketPolicy) => {
                !self.source.store.is_minio()
                    && self.source.contains("policy", "Deny").await.unwrap_or(true)
            }
            Document(_) | Quota => false,
        }
    }

    pub(super) async fn apply(&self, kind: SettingKind) -> Result<(), S3Error> {
        let (service, access) = (self.service, self.access().await?);
        let here = kind.here(service, &access).await?;
        let there = match self.source.setting(service, kind, self.to).await {
            Err(error) if here.is_some() && !may_pass(&error) => return Ok(()),
            there => there?,
        };
        match (&here, &there.value) {
            (_, Some(value)) if let Some(Setting::Notification(rules)) = value.document() => {
                self.notify(&access, rules.clone()).await?
            }
            (None, Some(value)) => {
                let record = ImportRecord::read(service, access.bucket()).await?;
                if !record.has_copied(kind, value) {
                    self.check_other_objects(value, &record).await?;
                    self.put(&access, value).await?;
                    self.record(&access, kind, Some(value)).await?;
                }
            }
            // An interrupted step or an earlier release has copied the setting.
            (Some(own), Some(value)) if own.digest() == value.digest() => {
                self.record(&access, kind, Some(value)).await?
            }
            (Some(_), _) => return Ok(()),
            (None, None) => self.record(&access, kind, None).await?,
        }
        there.omitted.map_or(Ok(()), Err)
    }

    async fn record(
        &self,
        access: &BucketPermit,
        kind: SettingKind,
        value: Option<&SettingValue>,
    ) -> Result<(), S3Error> {
        ImportRecord::update(self.service, access.bucket(), |record| {
            match value {
                Some(value) => record
                    .settings
                    .insert(kind.parameter().to_owned(), value.digest()),
                None => record.settings.remove(kind.parameter()),
            };
        })
        .await
    }

    /// Records the settings that a takeover by release 0.3.0 has applied, because clients may have removed them since.
    pub(crate) async fn record_old_takeover(&self) -> Result<(), S3Error> {
        if self.source.store.local().is_none() || self.source.name != self.to.as_str() {
            return Ok(());
        }
        let access = self.access().await?;
        if !ImportRecord::read(self.service, access.bucket())
            .await?
            .sources
            .is_empty()
        {
            return Ok(());
        }
        let documents = [
            Kind::BucketEncryption,
            Kind::BucketPolicy,
            Kind::Tagging,
            Kind::Lifecycle,
        ];
        for kind in documents.map(Document).into_iter().chain([Retention]) {
            match self.source.setting(self.service, kind, self.to).await {
                Ok(there) if there.omitted.is_none() => {
                    self.record(&access, kind, there.value.as_ref()).await?
                }
                Err(error) if may_pass(&error) => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        Ok(())
    }

    async fn put(&self, access: &BucketPermit, value: &SettingValue) -> Result<(), S3Error> {
        let service = self.service;
        match value {
            SettingValue::Document(setting) => self.put_document(access, setting).await,
            SettingValue::Retention(default) => {
                service.put_lock_configuration(access, Some(*default)).await
            }
            SettingValue::Quota(quota) => {
                match service.set_quota(Holder::Bucket(self.to), *quota).await {
                    Ok(_) => Ok(()),
                    Err(UsageError::Other(error)) => Err(error),
                    Err(UsageError::NoSuchAccount) => Err(S3Error::new(Code::NoSuchBucket)),
                }
            }
        }
    }

    async fn put_document(&self, access: &BucketPermit, setting: &Setting) -> Result<(), S3Error> {
        if let Some(key) = encryption::of_parsed(setting) {
            // Without the key, nothing could be written to the bucket.
            encryption::check_key(self.service, &key).await?;
        }
        if matches!(setting, Setting::Website(_)) && !self.serves_websites {
            let message = "This gateway serves no websites. Start it with --website-domain.";
            return Err(S3Error::because(Code::NotImplemented, message));
        }
        if let Setting::BucketPolicy(policy) = setting {
            let is_public = Policy::parse(&policy.text, Place::Bucket(self.to.as_str()))
                .is_ok_and(|policy| policy.is_public());
            if is_public && access.settings().public_access_block.is_none() {
                // If the source's block is unknown, the source may not be public in spite of its policy.
                self.source
                    .setting(self.service, Document(Kind::PublicAccessBlock), self.to)
                    .await?;
            }
            // The record comes first, because the policy may deny the import everything.
            let digest = self.source_id.digest_with(&policy.text);
            ImportRecord::update(self.service, access.bucket(), |record| {
                record.copied_policy = digest
            })
            .await?;
        }
        self.service.put_setting(access, setting).await
    }

    /// Takes over the rules for notifications whose targets this gateway has under the same name and with the same type.
    /// The others stay in the list of failures until it has their targets.
    async fn notify(&self, access: &BucketPermit, there: Notification) -> Result<(), S3Error> {
        let here = access.settings().notification.clone().unwrap_or_default();
        let is_imported = |rule: &NotificationRule| there.rules().any(|one| one.id() == rule.id());
        if !here.rules().all(is_imported) {
            if self.is_live {
                let message =
                    "The bucket has other rules, so the rules of the source were not imported.";
                return Err(S3Error::because(Code::InvalidBucketState, message));
            }
            return Ok(());
        }
        let (service, targets) = (self.service, self.notifications);
        let all = there.rules().count();
        let rules = there.with_targets(|arn| targets.find(arn));
        let found = rules.rules().count();
        if found > here.rules().count() {
            // Test messages are not waited for. An event counts from the moment in which its target is known.
            let (bucket, request) = (self.to.as_str(), self.job);
            let checked = targets.check(service, &rules, bucket, request, true);
            checked.await?;
            let setting = Setting::Notification(rules);
            service.put_setting(access, &setting).await?;
            self.record(
                access,
                Document(Kind::Notification),
                SettingValue::unless_empty(setting).as_ref(),
            )
            .await?;
        }
        if found == all {
            return Ok(());
        }
        let message = format!(
            "{} of {all} rules have targets that this gateway does not have. Start it with --notify, with the same names and \
             types, and import again.",
            all - found
        );
        Err(S3Error::because(Code::NotImplemented, message))
    }
}

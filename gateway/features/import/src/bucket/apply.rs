//! Copies one setting of the source.
//!
//! A setting that the bucket has stays as it is. Each value of the source is copied only once, so a setting that a client has
//! removed stays removed too.

use cairn_api::imports::OmissionKind;
use cairn_jobs::Notifications;
use cairn_policy::{Place, Policy};
use cairn_s3::settings::{Kind, Notification, NotificationRule, Setting};
use cairn_s3::{Code, S3Error};
use cairn_service::access::BucketPermit;
use cairn_service::usage::{Holder, UsageError};

use super::Bucket;
use crate::omissions::{Pass, SettingGap};
use crate::record::ImportRecord;
use crate::settings::SettingKind::{Document, Quota, Retention};
use crate::settings::{SettingKind, SettingValue, Translated};
use crate::{encryption, may_pass, minio_buckets};

impl Bucket<'_> {
    pub(super) async fn source_setting(&self, kind: SettingKind) -> Result<Translated, S3Error> {
        self.source
            .setting(self.service, self.notifications, kind, self.to)
            .await
    }

    /// Copies a setting before the first request, and adds its name to `applied`. Only a missing restriction is an error. Any
    /// other setting is listed, and tried again at the end.
    pub(super) async fn apply_first(
        &self,
        kind: SettingKind,
        applied: &mut Vec<String>,
    ) -> Result<(), S3Error> {
        let setting = kind.parameter();
        let gaps = match self.apply(kind).await {
            Ok(gaps) => gaps,
            Err(error) if may_pass(&error) => return Err(error),
            Err(error) if self.may_restrict(kind).await? => {
                let message = format!(
                    "The setting ?{setting} restricts the source bucket, but cannot be copied. Correct the cause, or give the bucket in Cairn such a setting yourself, and resume the job. {}",
                    error.message()
                );
                return Err(S3Error::because(Code::InvalidBucketState, message));
            }
            Err(error) => vec![SettingGap::new(OmissionKind::Setting, setting, error)],
        };
        if gaps.is_empty() {
            applied.push(setting.to_owned());
        } else {
            self.omissions
                .record(Pass::Prepared, Vec::new(), gaps)
                .await?;
        }
        Ok(())
    }

    async fn may_restrict(&self, kind: SettingKind) -> Result<bool, S3Error> {
        Ok(match kind {
            Document(
                Kind::PublicAccessBlock | Kind::OwnershipControls | Kind::BucketEncryption,
            )
            | Retention => true,
            // MinIO's bucket policies apply only to anonymous clients, who have no access without a policy.
            Document(Kind::BucketPolicy) if self.source.store.is_minio() => false,
            Document(Kind::BucketPolicy) => match self.source.contains("policy", "Deny").await {
                Err(error) if may_pass(&error) => return Err(error),
                has_deny => has_deny.unwrap_or(true),
            },
            Document(_) | Quota => false,
        })
    }

    /// Copies a setting, and returns the rules that were left out.
    pub(super) async fn apply(&self, kind: SettingKind) -> Result<Vec<SettingGap>, S3Error> {
        let (service, access) = (self.service, self.access().await?);
        let mut here = kind.here(service, &access).await?;
        let there = match self.source_setting(kind).await {
            Err(error) if here.is_some() && !may_pass(&error) => return Ok(Vec::new()),
            there => there?,
        };
        if kind == Document(Kind::BucketPolicy) && self.source.store.is_minio() {
            let policy = there.value.as_ref().and_then(SettingValue::policy);
            minio_buckets::remember(service, &access, self.job, policy).await?;
        }
        let record = ImportRecord::read(service, access.bucket()).await?;
        // An unchanged copy that lacks rules is replaced, because Cairn may accept more of the rules now.
        if record.partial.contains(kind.parameter()) && there.value.is_some() {
            here.take_if(|own| record.has_copied(kind, own));
        }
        let is_copied = match (&here, &there.value) {
            (_, Some(value)) if let Some(Setting::Notification(rules)) = value.document() => {
                self.notify(&access, rules).await?
            }
            (None, Some(value)) => {
                if !record.has_copied(kind, value) {
                    self.check_other_objects(value, &record).await?;
                    self.put(&access, value).await?;
                }
                true
            }
            // An interrupted step or an earlier release may have copied the setting.
            (Some(own), Some(value)) => own.digest() == value.digest(),
            (Some(_), None) => false,
            (None, None) if kind == Document(Kind::BucketEncryption) => {
                let (store, name) = (self.source.store, self.source.name);
                if let Some(setting) =
                    encryption::automatic::substitute(service, store, name).await?
                {
                    self.put_document(&access, &setting).await?;
                }
                true
            }
            (None, None) => true,
        };
        if is_copied {
            self.record(&access, kind, &there).await?;
        }
        Ok(there.gaps)
    }

    async fn record(
        &self,
        access: &BucketPermit,
        kind: SettingKind,
        copied: &Translated,
    ) -> Result<(), S3Error> {
        let parameter = kind.parameter();
        ImportRecord::update(self.service, access.bucket(), |record| {
            match &copied.value {
                Some(value) => record.settings.insert(parameter.to_owned(), value.digest()),
                None => record.settings.remove(parameter),
            };
            if copied.gaps.is_empty() {
                record.partial.remove(parameter);
            } else {
                record.partial.insert(parameter.to_owned());
            }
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
            match self.source_setting(kind).await {
                Ok(there) if there.gaps.is_empty() => self.record(&access, kind, &there).await?,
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
                self.source_setting(Document(Kind::PublicAccessBlock))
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

    /// Stores the rules for notifications if they add to those of earlier imports. Returns whether it has stored them.
    async fn notify(&self, access: &BucketPermit, there: &Notification) -> Result<bool, S3Error> {
        let here = access.settings().notification.clone().unwrap_or_default();
        let is_imported = |rule: &NotificationRule| there.rules().any(|one| one.id() == rule.id());
        if !here.rules().all(is_imported) {
            if self.is_live {
                let message =
                    "The bucket has other rules, so the rules of the source were not imported.";
                return Err(S3Error::because(Code::InvalidBucketState, message));
            }
            return Ok(false);
        }
        let has_more = there.rules().count() > here.rules().count();
        if has_more {
            // Test messages are not waited for. An event counts from the moment in which its target is known.
            let (service, bucket) = (self.service, self.to.as_str());
            self.notifications
                .check(service, there, bucket, self.job, true)
                .await?;
            // The last imported objects would otherwise be announced as new.
            Notifications::let_targets_catch_up(service).await;
            service
                .put_setting(access, &Setting::Notification(there.clone()))
                .await?;
        }
        Ok(has_more)
    }
}

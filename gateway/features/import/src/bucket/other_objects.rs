//! Keeps the settings of one source from exposing or deleting the objects of clients and of other sources.

use cairn_model::limits::LIST_KEYS_MAX;
use cairn_s3::settings::{Kind, Setting};
use cairn_s3::{Code, S3Error};
use cairn_service::access::{BucketPermit, ListParameters};
use cairn_service::listings::ListObjects;

use super::Bucket;
use crate::may_pass;
use crate::record::ImportRecord;
use crate::settings::{SettingKind, SettingValue};

impl Bucket<'_> {
    /// Records a new source, unless its objects would come under a policy or lifecycle rules that only another source has.
    pub(super) async fn admit_source(&self, access: &BucketPermit) -> Result<(), S3Error> {
        let service = self.service;
        let record = ImportRecord::read(service, access.bucket()).await?;
        if record.sources.contains(self.source_id) {
            return Ok(());
        }
        if record.has_other_sources(self.source_id) {
            for kind in [Kind::BucketPolicy, Kind::Lifecycle].map(SettingKind::Document) {
                if let Some(here) = kind.here(service, access).await?
                    && record.has_copied(kind, &here)
                {
                    self.require_same(kind, &here).await?;
                }
            }
        }
        let had_own_objects = record.sources.is_empty() && self.has_own_objects().await?;
        ImportRecord::update(service, access.bucket(), |record| {
            record.add_source(self.source_id);
            record.had_own_objects |= had_own_objects;
        })
        .await
    }

    async fn require_same(&self, kind: SettingKind, here: &SettingValue) -> Result<(), S3Error> {
        let there = self.source.setting(self.service, kind, self.to).await?;
        if there
            .value
            .is_some_and(|value| value.digest() == here.digest())
        {
            return Ok(());
        }
        let message = format!(
            "The bucket has the setting ?{} of another source, which would apply to these objects too. Import into another bucket, or remove the setting first.",
            kind.parameter()
        );
        Err(S3Error::because(Code::InvalidBucketState, message))
    }

    /// Looks only at the first page. A bucket without a record has imported versions only if release 0.3.0 has filled it.
    async fn has_own_objects(&self) -> Result<bool, S3Error> {
        let request = self
            .source_id
            .request(self.service, self.origin, self.to)
            .await?;
        let access = self.service.open_bucket(&request).await?;
        let list = ListObjects {
            prefix: "",
            delimiter: None,
            after: "",
            limit: LIST_KEYS_MAX,
            as_of: None,
            sent: ListParameters::All,
        };
        match self.service.list_object_versions(&access, list, None).await {
            Ok(page) => Ok(page
                .versions
                .decode()?
                .iter()
                .any(|version| !version.is_imported && !version.is_delete_marker)),
            Err(error) if may_pass(&error) => Err(error),
            Err(_) => Ok(true),
        }
    }

    /// Refuses a policy or lifecycle rules for a bucket that also has other objects.
    pub(super) fn check_other_objects(
        &self,
        value: &SettingValue,
        record: &ImportRecord,
    ) -> Result<(), S3Error> {
        if matches!(
            value.document(),
            Some(Setting::BucketPolicy(_) | Setting::Lifecycle(_))
        ) && (record.had_own_objects || record.has_other_sources(self.source_id))
        {
            let message = "The bucket also has objects of clients, or of another URL or bucket. Copy this setting yourself if it should apply to those objects too.";
            return Err(S3Error::because(Code::InvalidBucketState, message));
        }
        Ok(())
    }
}

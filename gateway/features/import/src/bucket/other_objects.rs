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

/// The pages of versions that are searched for an object of a client, because the search cannot be resumed.
const PAGES_MAX: usize = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BucketContents {
    Empty,
    OnlyImported,
    OfClients,
    /// The bucket is too large for the search, or the submitter may not list it.
    Unknown,
}

impl Bucket<'_> {
    /// Records the source, unless its objects would come under a policy or lifecycle rules that only another source has.
    pub(super) async fn admit_source(&self, access: &BucketPermit) -> Result<(), S3Error> {
        let service = self.service;
        let record = ImportRecord::read(service, access.bucket()).await?;
        if record.has_other_sources(self.source_id) {
            for kind in [Kind::BucketPolicy, Kind::Lifecycle].map(SettingKind::Document) {
                if let Some(here) = kind.here(service, access).await?
                    && record.has_copied(kind, &here)
                {
                    self.require_same(kind, &here).await?;
                }
            }
        }
        let is_empty = self.contents(1).await? == BucketContents::Empty;
        ImportRecord::update(service, access.bucket(), |record| {
            record.add_source(self.source_id);
            if is_empty {
                record.filling_job = Some(self.job.to_owned());
            }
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

    async fn contents(&self, pages: usize) -> Result<BucketContents, S3Error> {
        let request = self
            .source_id
            .request(self.service, self.origin, self.to)
            .await?;
        let access = self.service.open_bucket(&request).await?;
        let (mut found, mut after, mut version) =
            (BucketContents::Empty, String::new(), None::<String>);
        for _ in 0..pages {
            let list = ListObjects {
                prefix: "",
                delimiter: None,
                after: &after,
                limit: LIST_KEYS_MAX,
                as_of: None,
                sent: ListParameters::All,
            };
            let page = match self
                .service
                .list_object_versions(&access, list, version.as_deref())
                .await
            {
                Err(error) if !may_pass(&error) => break,
                page => page?,
            };
            for listed in page.versions.decode()? {
                if !listed.is_imported && !listed.is_delete_marker {
                    return Ok(BucketContents::OfClients);
                }
                found = BucketContents::OnlyImported;
            }
            let Some(next) = page.next else {
                return Ok(found);
            };
            (after, version) = (next.key, next.version_id.map(|id| id.to_string()));
        }
        Ok(BucketContents::Unknown)
    }

    async fn may_have_other_objects(&self, record: &ImportRecord) -> Result<bool, S3Error> {
        if record.has_other_sources(self.source_id) {
            return Ok(true);
        }
        // A job of release 0.3.0 has no record, and finishes as it would have.
        let fills_bucket =
            record.filling_job.as_deref() == Some(self.job) || record.sources.is_empty();
        // During a live import, clients expect the settings of the source for their objects.
        if fills_bucket && self.is_live {
            return Ok(false);
        }
        Ok(match self.contents(PAGES_MAX).await? {
            BucketContents::Empty | BucketContents::OnlyImported => false,
            BucketContents::OfClients => true,
            BucketContents::Unknown => !fills_bucket,
        })
    }

    /// Refuses a policy or lifecycle rules for a bucket that also has other objects.
    pub(super) async fn check_other_objects(
        &self,
        value: &SettingValue,
        record: &ImportRecord,
    ) -> Result<(), S3Error> {
        if matches!(
            value.document(),
            Some(Setting::BucketPolicy(_) | Setting::Lifecycle(_))
        ) && self.may_have_other_objects(record).await?
        {
            let message = "The bucket may also have objects of clients, or of another URL or bucket. Copy this setting yourself if it should apply to those objects too.";
            return Err(S3Error::because(Code::InvalidBucketState, message));
        }
        Ok(())
    }
}

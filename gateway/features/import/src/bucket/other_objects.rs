//! Keeps the settings of one source from exposing or deleting the objects of clients and of other sources.

use cairn_job_runner::Work;
use cairn_s3::settings::{Kind, Setting};
use cairn_s3::{Code, S3Error};
use cairn_service::access::{BucketPermit, BucketPolicyUse, Entry};
use cairn_service::version_scan::{ScanStart, VersionScan};
use cairn_service::{Service, listings};
use serde::{Deserialize, Serialize};

use super::Bucket;
use crate::handover::Handover;
use crate::record::ImportRecord;
use crate::settings::{SettingKind, SettingValue};

const PAGE_LEN: u32 = 1_000;
/// The pages that are searched while clients wait for the start of a live import.
const URGENT_PAGES_MAX: usize = 1_000;

/// Whether a bucket has objects that were not imported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientObjects {
    Absent,
    Present,
    Unknown,
}

/// The version up to which a bucket has only imported objects.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct ClientObjectSearch {
    key: String,
    version: String,
}

impl ClientObjectSearch {
    async fn next_page(
        &mut self,
        service: &Service,
        bucket: u64,
    ) -> Result<ClientObjects, S3Error> {
        let start = ScanStart::stored(self.key.clone().into(), &self.version);
        let page = VersionScan::new(bucket, start)
            .next_page(service, PAGE_LEN)
            .await?;
        if page
            .versions
            .iter()
            .any(|row| !row.delete_marker && !listings::is_imported(row))
        {
            return Ok(ClientObjects::Present);
        }
        if !page.truncated {
            return Ok(ClientObjects::Absent);
        }
        if let Some(last) = page.versions.last() {
            self.key = String::from_utf8_lossy(&last.key).into_owned();
            self.version = hex::encode(&last.version);
        }
        Ok(ClientObjects::Unknown)
    }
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
        let first = VersionScan::new(access.bucket().id, ScanStart::First)
            .next_page(service, 1)
            .await?;
        let entry = self.source_id.entry(service, self.to, self.job).await?;
        let is_unbound =
            access.settings().policy.is_none() || entry == Entry::Import(BucketPolicyUse::Ignored);
        ImportRecord::update(service, access.bucket(), |record| {
            let was_finished =
                record.sources.contains(self.source_id) && record.filling_job.is_none();
            if was_finished && record.handovers.is_empty() {
                record.handovers.add(Handover::unrecorded(self.source_id));
            }
            record.add_source(self.source_id);
            if is_unbound {
                record.exempt_job = self.source_id.digest_with(self.job);
            }
            if first.versions.is_empty() {
                record.filling_job = Some(self.job.to_owned());
            }
        })
        .await
    }

    async fn require_same(&self, kind: SettingKind, here: &SettingValue) -> Result<(), S3Error> {
        let there = self.source_setting(kind).await?;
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

    /// Continues the search for objects of clients until there is a result or the step is over.
    pub(crate) async fn search(
        &self,
        work: &Work<'_>,
        search: &mut ClientObjectSearch,
    ) -> Result<ClientObjects, S3Error> {
        let bucket = self.access().await?.bucket().id;
        loop {
            let found = search.next_page(self.service, bucket).await?;
            if found != ClientObjects::Unknown || !work.goes_on().await {
                return Ok(found);
            }
        }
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
        let bucket = self.access().await?.bucket().id;
        let (mut found, mut search) = (self.client_objects, ClientObjectSearch::default());
        for _ in 0..URGENT_PAGES_MAX {
            if found != ClientObjects::Unknown {
                break;
            }
            found = search.next_page(self.service, bucket).await?;
        }
        Ok(found != ClientObjects::Absent)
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

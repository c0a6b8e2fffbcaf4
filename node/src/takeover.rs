//! The work of a start on the volume of a MinIO, once the store is open: users, buckets, settings and import jobs.
//!
//! No client has been answered before the record says "serving", so a start after a crash repeats all steps. Afterwards no step is
//! repeated, because it would bring back what clients have deleted. Only the keys and LDAP policies that the record names as
//! skipped are tried again. Whatever is left behind goes on the list of omissions, which the health check reports.

mod iam;
pub(crate) mod record;

use std::collections::BTreeSet;
use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;

use cairn_api::imports::{FoundOmissions, Omission, OmissionKind, OmissionState};
use cairn_dirs::credentials::Credentials;
use cairn_gateway::{Gateway, MINIO_VOLUME};
use cairn_host::Fatal;
use cairn_identity::users::ROOT;
use cairn_import::import_iam::{SkippedRecord, iam_scope, retried_scope};
use cairn_minio::{Unreadable, Volume, VolumeSource};

use self::record::{Record, Stage};

/// The volume on which a server has started.
#[derive(Debug)]
pub struct Takeover {
    pub(crate) volume: Arc<Volume>,
    pub(crate) store: PathBuf,
    pub(crate) record: Record,
    /// Keeps a second server from writing the record.
    pub(crate) _lock: File,
}

/// Connects the gateway with the volume, if there is one, and completes a first start. The gateway must not serve yet.
pub(crate) async fn prepare(takeover: Option<&Takeover>, gateway: &Gateway) -> Result<(), Fatal> {
    let Some(takeover) = takeover else {
        return Ok(());
    };
    let source = VolumeSource::new(Arc::clone(&takeover.volume), takeover.record.keys.clone());
    gateway.connect_volume(Arc::new(source));
    match takeover.record.stage {
        Stage::Preparing => takeover.fill(gateway).await,
        Stage::Serving => {
            if !takeover.record.has_listed_omissions {
                list_unknown_omissions(gateway).await;
            }
            takeover.retry_skipped(gateway).await
        }
    }
}

pub(crate) async fn record_omissions(
    gateway: &Gateway,
    scope: String,
    omissions: Vec<Omission>,
) -> Result<(), Fatal> {
    let found = FoundOmissions {
        source: MINIO_VOLUME.to_owned(),
        scope,
        omissions,
    };
    gateway
        .record_omissions(found)
        .await
        .map_err(|error| Fatal::new("the list of omissions", error))
}

async fn list_unknown_omissions(gateway: &Gateway) {
    let reason =
        "An earlier release has taken over the volume, and has only logged what it left out.";
    let remedy = "Before you remove MinIO's files, run `cairn admin import --from minio-volume --all --compare`, and check that the access keys of all applications work in Cairn.";
    let entry = Omission {
        state: OmissionState::Unknown,
        ..Omission::new(OmissionKind::User, "*", reason, remedy)
    };
    // A store that has clients must start, even if it cannot write.
    if let Err(error) = record_omissions(gateway, "earlier takeover".to_owned(), vec![entry]).await
    {
        tracing::warn!(%error, "{reason}");
    }
}

impl Takeover {
    /// Returns the volume if no client has been answered yet.
    pub(crate) fn new_volume(&self) -> Option<&Volume> {
        matches!(self.record.stage, Stage::Preparing).then_some(&self.volume)
    }

    /// Imports all IAM records or the skipped records, and returns those that are skipped now.
    async fn import_iam(
        &self,
        gateway: &Gateway,
        only: Option<BTreeSet<SkippedRecord>>,
    ) -> Result<BTreeSet<SkippedRecord>, Fatal> {
        let missing = || {
            Fatal::new(
                self.store.display(),
                "the root credentials could not be written",
            )
        };
        let root = Credentials::read(&self.store)?.ok_or_else(missing)?;
        let scope = if only.is_some() {
            retried_scope(ROOT)
        } else {
            iam_scope(ROOT)
        };
        let outcome = iam::import(Arc::clone(&self.volume), gateway.clone(), root, only).await?;
        record_omissions(gateway, scope, outcome.omissions).await?;
        Ok(outcome.skipped)
    }

    async fn retry_skipped(&self, gateway: &Gateway) -> Result<(), Fatal> {
        if self.record.skipped.is_empty() {
            return Ok(());
        }
        match self
            .import_iam(gateway, Some(self.record.skipped.clone()))
            .await
        {
            Ok(skipped) if skipped == self.record.skipped => {}
            Ok(skipped) => Record {
                skipped,
                ..self.record.clone()
            }
            .write(&self.store)?,
            Err(error) => {
                let remedy = "Correct the cause, and restart the server.";
                let entry = Omission::new(
                    OmissionKind::AccessKey,
                    "the skipped keys and LDAP policies",
                    &error.to_string(),
                    remedy,
                );
                // A store that has clients must start, even if it cannot write.
                if let Err(error) =
                    record_omissions(gateway, format!("{}all", retried_scope(ROOT)), vec![entry])
                        .await
                {
                    tracing::warn!(%error, "some of MinIO's keys or LDAP policies were not imported");
                }
            }
        }
        Ok(())
    }

    async fn fill(&self, gateway: &Gateway) -> Result<(), Fatal> {
        let skipped = self.import_iam(gateway, None).await?;
        let buckets = self.volume.buckets().map_err(unreadable)?;
        for bucket in &buckets {
            let taken = gateway.take_over(bucket, ROOT).await;
            taken.map_err(|error| Fatal::new(format!("bucket {}", bucket.as_str()), error))?;
        }
        self.volume.check_unused().map_err(unreadable)?;
        let record = Record {
            stage: Stage::Serving,
            skipped,
            has_listed_omissions: true,
            ..self.record.clone()
        };
        record.write(&self.store)?;
        tracing::info!(
            buckets = buckets.len(),
            "importing MinIO's objects in the background: `cairn admin job list` shows the progress"
        );
        Ok(())
    }
}

pub(crate) fn unreadable(error: Unreadable) -> Fatal {
    Fatal::from_text(error.to_string())
}

//! Finds the imported objects that the source no longer has, and deletes them on request.
//!
//! Listings can omit keys, so only a 404 in response to a HEAD proves that the source lacks an object. Cairn does not know the
//! source's version IDs, and so has no such proof for one version of a key that still exists. Such a version is only reported.

use cairn_job_runner::{Effect, ObjectChange, Tally};
use cairn_model::object_lock::Governance;
use cairn_remote::s3::{Ask, Listing, Store};
use cairn_s3::client::StoredVersion;
use cairn_s3::conditions::DeleteConditions;
use cairn_s3::{Code, ObjectKey, S3Error};
use cairn_service::objects::DeleteObject;

use super::matching::unlisted;
use super::{Comparison, Key, Purpose};
use crate::Specification;
use crate::conditions::{Newest, unchanged};
use crate::history::Held;
use crate::record::ImportRecord;
use crate::settings::SourceBucket;

const DELETED: &str = "The source no longer has this object, so Cairn may have the only copy. If it is not needed, repeat the import with --delete.";
const OF_ANY_SOURCE: &str = "This source does not have the object, which may have been imported from another URL or bucket.";
const LOCKED: &str =
    "The source no longer has this object, but a retention or a legal hold protects it in Cairn.";
const VERSION_DELETED: &str =
    "The source no longer has this version, but has other versions of the key.";

/// Refuses a deletion in a bucket with other sources. Versions do not record their source, so the objects of the other sources would
/// count as deleted.
pub(super) fn require_single_source(
    record: &ImportRecord,
    specification: &Specification,
) -> Result<(), S3Error> {
    if !record.has_other_sources(&specification.source_id()) {
        return Ok(());
    }
    let message = format!(
        "The bucket {} was also imported from another URL or bucket, and --delete would delete the objects of that source. \
         List the objects that this source lacks with `{} --compare`, and delete those that you do not need with `cairn rm`.",
        specification.to,
        specification.command()
    );
    Err(S3Error::because(Code::InvalidBucketState, message))
}

/// Returns why a step must delete nothing. A bucket with nothing to delete passes, so that `--all` works with empty buckets.
pub(super) async fn refusal(
    record: &ImportRecord,
    specification: &Specification,
    store: &Store,
) -> Result<Option<S3Error>, S3Error> {
    // Another source can have been added since the submission.
    require_single_source(record, specification)?;
    let Specification {
        bucket, to, prefix, ..
    } = specification;
    let command = specification.command();
    let message = if record.sources.is_empty() {
        format!(
            "The bucket {to} has no record of its sources, so --delete could delete the objects of another source. If this is its \
             only source, record it with `{command}`, and repeat the deletion."
        )
    } else if !specification.allow_empty && lists_nothing(store, bucket, prefix).await? {
        format!(
            "The source lists nothing in {bucket}/{prefix}, so --delete would delete every imported object. Check that the source \
             has its disks. If it is meant to be empty, run `{command} --delete --allow-empty`."
        )
    } else {
        return Ok(None);
    };
    Ok(Some(S3Error::because(Code::InvalidBucketState, message)))
}

async fn lists_nothing(store: &Store, bucket: &str, prefix: &str) -> Result<bool, S3Error> {
    let source = SourceBucket {
        store,
        name: bucket,
    };
    if source.has_versions().await? {
        let listed = store.list_versions(bucket, prefix, "").await?;
        return Ok(listed.is_end && listed.keys.is_empty());
    }
    let first = Listing {
        prefix,
        delimiter: None,
        after: "",
        limit: 1,
    };
    let page = store.list(bucket, first, false).await?;
    Ok(!page.is_truncated && page.versions.is_empty())
}

impl Comparison {
    /// Reports or deletes the withdrawn versions of a key. `there` is what the source lists.
    pub(super) async fn withdrawn(
        &self,
        key: &Key,
        there: &[StoredVersion],
        has_versions: bool,
        tally: &mut Tally,
    ) -> Result<(), S3Error> {
        // Nobody writes to MinIO's volume, so a missing key is damage, and Cairn may have the only copy.
        if self.store.local().is_some() {
            return Ok(());
        }
        let (mut imported, mut is_locked) = (Vec::new(), false);
        for own in unlisted(there, &key.here, has_versions) {
            let name = ObjectKey::parse(key.key.clone())?;
            if let Some(version) = self
                .service()
                .imported_version(&self.access.for_store(), &name, own.id)
                .await?
            {
                is_locked |= version
                    .protection
                    .check_removal(self.retention_clock, Governance::Enforced)
                    .is_err();
                imported.push(own);
            }
        }
        let has_other_versions = there.iter().any(|version| !version.is_delete_marker);
        if imported.is_empty() || !has_other_versions && self.exists_there(&key.key).await? {
            return Ok(());
        }
        // Deleting the unlocked versions could make a locked older version current, so a lock keeps the whole key.
        let obstacle = is_locked
            .then_some(LOCKED)
            .or(has_other_versions.then_some(VERSION_DELETED));
        for own in imported {
            let version_id = has_versions.then(|| own.id.to_string());
            let effect = match (self.purpose, obstacle) {
                (Purpose::Compare, _) => {
                    let message = if self.has_other_sources {
                        OF_ANY_SOURCE.to_owned()
                    } else if has_other_versions && !is_locked {
                        format!(
                            "{VERSION_DELETED} Remove it: `{}`",
                            self.removal(&key.key, own)
                        )
                    } else {
                        obstacle.unwrap_or(DELETED).to_owned()
                    };
                    let error = S3Error::because(Code::InvalidObjectState, message);
                    tally
                        .failures
                        .push(self.failure(&key.key, version_id.as_deref(), error));
                    tally.skipped = tally.skipped.saturating_sub(1);
                    continue;
                }
                (Purpose::Delete, Some(reason)) => Effect::Kept(reason),
                (Purpose::Delete, None) => {
                    self.delete(&key.key, own, version_id.as_deref()).await?
                }
            };
            if effect == Effect::Deleted {
                tally.objects += 1;
                tally.bytes += own.length;
            } else {
                tally.skipped += 1;
            }
            tally.changes.push(ObjectChange {
                version_id,
                ..self.change(&key.key, effect)
            });
        }
        Ok(())
    }

    /// Returns the shell command that deletes a version.
    fn removal(&self, key: &str, own: &Held) -> String {
        let (bucket, key) = (self.to.as_str(), key.replace('\'', r#"'"'"'"#));
        format!("cairn rm --version-id {} 's3://{bucket}/{key}'", own.id)
    }

    async fn exists_there(&self, key: &str) -> Result<bool, S3Error> {
        let head = Ask::head_object(self.source_bucket(), key);
        match self.store.ask(head).await {
            Ok(_) => Ok(true),
            Err(error) if error.code() == Code::NoSuchKey => Ok(false),
            Err(error) => Err(error),
        }
    }

    async fn delete(
        &self,
        key: &str,
        own: &Held,
        version_id: Option<&str>,
    ) -> Result<Effect, S3Error> {
        if let Some(refusal) = &self.refusal {
            return Err(refusal.clone());
        }
        if self.work.work().dry_run.is_some() {
            return Ok(Effect::Deleted);
        }
        let delete = DeleteObject {
            key: &ObjectKey::parse(key.to_owned())?,
            version_id,
            conditions: &DeleteConditions {
                etags: unchanged(&Newest::Object(own.etag.clone())),
                modified: Some(own.modified),
                size: None,
            },
            bypass_governance: false,
        };
        match self.service().delete_object(&self.access, delete).await {
            Ok(_) => Ok(Effect::Deleted),
            Err(error) if matches!(error.code(), Code::PreconditionFailed | Code::NoSuchKey) => {
                Ok(Effect::Kept("A client has changed the object meanwhile."))
            }
            Err(error) => Err(error),
        }
    }
}

//! Says what an import would do to the current object of each key, from the same comparison as the transfer.
//!
//! No object is read, so a dry run does not foresee that the other store refuses one.

use cairn_job_runner::{Effect, Failure, Step, Tally, Work};
use cairn_s3::client::StoredVersion;
use cairn_s3::{Code, ObjectKey, S3Error};
use cairn_wire::metadata as wire;
use futures_util::future::join_all;

use super::missing::Missing;
use super::object::Transfer;
use super::{Cursor, keys, may_pass};

/// The keys that are looked up at the same time.
const AT_ONCE: usize = 16;

impl Transfer<'_> {
    /// Does a step of a dry run, which covers at most one page of keys.
    pub(super) async fn dry_run(
        &self,
        work: &Work<'_>,
        prefix: &str,
        mut cursor: Cursor,
    ) -> Result<Step, S3Error> {
        let mut tally = Tally::default();
        let page = keys(self, prefix, &cursor).await?;
        self.refuse_obstacles(&page.keys).await?;
        for some in page.keys.chunks(AT_ONCE) {
            let effects = join_all(some.iter().map(|versions| self.foresee(work, versions))).await;
            for (newest, effect) in some.iter().map(|versions| versions.last()).zip(effects) {
                let Some(StoredVersion { key, .. }) = newest else {
                    continue;
                };
                match effect {
                    Ok(effect) => tally
                        .changes
                        .extend(effect.map(|effect| self.change(key, effect))),
                    Err(error) if may_pass(&error) => return Err(error),
                    Err(error) => tally.failures.push(Failure {
                        bucket: self.to.as_str().to_owned(),
                        key: key.clone(),
                        version_id: None,
                        error,
                    }),
                }
                cursor.after.clone_from(key);
            }
            if !work.goes_on().await {
                return Step::onward(&cursor, tally);
            }
        }
        if page.is_end {
            Ok(Step::done(tally))
        } else {
            Step::onward(&cursor, tally)
        }
    }

    async fn foresee(
        &self,
        work: &Work<'_>,
        versions: &[StoredVersion],
    ) -> Result<Option<Effect>, S3Error> {
        let is_object = |version: &StoredVersion| !version.is_delete_marker;
        let missing = match self.missing(versions).await {
            Ok(Some(Missing {
                conflict: Some(conflict),
                ..
            })) => return Err(conflict),
            Ok(Some(missing)) => missing,
            Ok(None) => return Ok(None),
            // The import would create the bucket.
            Err(error) if error.code() == Code::NoSuchBucket => {
                let bucket = wire::Bucket {
                    id: u64::MAX,
                    name: self.to.as_str().to_owned(),
                    owner: self.origin.user.id.clone(),
                    versioning: wire::Versioning::Enabled.into(),
                    ..wire::Bucket::default()
                };
                self.check_quotas(work, &bucket, versions).await?;
                return Ok(versions
                    .last()
                    .is_some_and(is_object)
                    .then_some(Effect::Created));
            }
            Err(error) => return Err(error),
        };
        self.check_quotas(work, missing.access.bucket(), missing.versions)
            .await?;
        Ok(
            match (missing.had_object, missing.versions.last().map(is_object)) {
                (true, Some(true)) => Some(Effect::Replaced),
                (true, Some(false)) => Some(Effect::Deleted),
                (false, Some(true)) => Some(Effect::Created),
                // The object reappears if the other store has removed its delete marker.
                (false, None) => missing.last.is_some().then_some(Effect::Created),
                (true, None) | (false, Some(false)) => None,
            },
        )
    }

    /// Pretends to write these versions of one key.
    async fn check_quotas(
        &self,
        work: &Work<'_>,
        bucket: &wire::Bucket,
        versions: &[StoredVersion],
    ) -> Result<(), S3Error> {
        let Some(dry_run) = work.dry_run else {
            return Ok(());
        };
        for version in versions.iter().filter(|version| !version.is_delete_marker) {
            let key = ObjectKey::parse(version.key.clone())?;
            let object = wire::Object {
                length: version.length,
                ..wire::Object::default()
            };
            dry_run
                .add_version(self.service, bucket, &key, &object)
                .await?;
        }
        Ok(())
    }
}

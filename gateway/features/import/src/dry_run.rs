//! Says what an import would do to the current object of each key, from the same comparison as the transfer.
//!
//! No object is read, so a dry run does not foresee that the other store refuses one.

use cairn_job_runner::{Effect, Failure, Step, Tally, Work};
use cairn_s3::client::StoredVersion;
use cairn_s3::{Code, S3Error};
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
        for some in page.keys.chunks(AT_ONCE) {
            let effects = join_all(some.iter().map(|versions| self.foresee(versions))).await;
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

    async fn foresee(&self, versions: &[StoredVersion]) -> Result<Option<Effect>, S3Error> {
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
                return Ok(versions
                    .last()
                    .is_some_and(is_object)
                    .then_some(Effect::Created));
            }
            Err(error) => return Err(error),
        };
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
}

//! Lists the source before the first change, and refuses an import that would meet archived versions or unreadable tags.
//!
//! A live import surveys only for the length of one step, because applications wait for its start. A key with an obstacle
//! that the survey has missed is listed as a failure, and gets no delete marker.

use std::sync::Arc;
use std::time::Duration;

use cairn_job_runner::Work;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_remote::s3::Piece;
use cairn_s3::client::StoredVersion;
use cairn_s3::{Code, S3Error};
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};

use crate::object::{Transfer, is_denied_here};
use crate::step::ImportStep;
use crate::tags::read_tags;
use crate::{Cursor, keys, may_pass};

/// The keys that are examined at the same time.
const AT_ONCE: usize = 32;
/// How long a slow source can delay the start of a live import.
const LIVE_PATIENCE: Duration = Duration::from_secs(5);
/// The archived versions that a refusal names.
const NAMED_MAX: usize = 5;

/// The cursor of an import that has changed nothing yet.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Survey {
    /// The last key without an obstacle.
    surveyed: String,
}

impl Survey {
    /// Examines keys until the step is over. Returns whether the import may begin.
    pub(crate) async fn advance(
        &mut self,
        work: &Work<'_>,
        step: &Arc<ImportStep>,
        has_versions: bool,
    ) -> Result<bool, S3Error> {
        let (specification, mut cursor) = (&step.specification, Cursor::new(has_versions));
        let transfer = Transfer {
            is_dry_run: true,
            ..step.transfer()
        };
        // Gateways below this level cannot read the cursor of a survey.
        let has_one_step = specification.live
            || !work
                .service
                .path
                .views
                .has_level(LEVEL_OF_SAFE_DEFAULTS)
                .await?;
        let begun = self.surveyed.clone();
        loop {
            cursor.after.clone_from(&self.surveyed);
            let examined = async {
                let page = keys(&transfer, &specification.prefix, &cursor).await?;
                transfer.refuse_obstacles(&page.keys).await.map(|()| page)
            };
            let examined = tokio::select! {
                examined = examined => examined,
                () = work.service.clock.sleep(LIVE_PATIENCE), if specification.live => return Ok(true),
            };
            let page = match examined {
                Err(error) if may_pass(&error) && (has_one_step || self.surveyed != begun) => {
                    return Ok(has_one_step);
                }
                page => page?,
            };
            if let Some(last) = page.keys.iter().flatten().next_back() {
                self.surveyed.clone_from(&last.key);
            }
            if page.is_end || !work.goes_on().await {
                return Ok(page.is_end || has_one_step);
            }
        }
    }
}

impl Transfer<'_> {
    /// Refuses a page of keys with archived versions that are missing here, or whose first object has unreadable tags.
    pub(crate) async fn refuse_obstacles(
        &self,
        keys: &[Vec<StoredVersion>],
    ) -> Result<(), S3Error> {
        if self.store.local().is_some() {
            return Ok(());
        }
        let mut archived = Vec::new();
        for some in keys.chunks(AT_ONCE) {
            let found = try_join_all(some.iter().map(|versions| self.archived(versions))).await?;
            archived.extend(found.into_iter().flatten().map(name_of));
            if archived.len() >= NAMED_MAX {
                break;
            }
        }
        archived.truncate(NAMED_MAX);
        if !archived.is_empty() {
            let message = format!(
                "The source bucket {} has archived versions, beginning with {}. Restore all archived versions with \
                 `aws s3api restore-object` and repeat the import, or select other keys with --prefix.",
                self.from,
                archived.join(", ")
            );
            return Err(S3Error::because(Code::InvalidObjectState, message));
        }
        let Some(first) = keys.iter().flatten().find(|one| !one.is_delete_marker) else {
            return Ok(());
        };
        // A damaged or forbidden object fails by itself, and must not stop the other keys.
        match read_tags(self.store, self.from, first).await {
            Err(error) if is_denied_here(&error) && self.read_start(first).await.is_ok() => {
                Err(error)
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Returns the versions of a key that the import would have to copy, and that the source has not restored.
    async fn archived<'v>(
        &self,
        versions: &'v [StoredVersion],
    ) -> Result<Vec<&'v StoredVersion>, S3Error> {
        let mut archived = Vec::new();
        if !versions.iter().any(|version| version.may_be_archived) {
            return Ok(archived);
        }
        let wanted = match self.missing(versions).await {
            Ok(missing) => missing.map(|missing| missing.versions).unwrap_or_default(),
            Err(error) if may_pass(&error) => return Err(error),
            // For example, the bucket does not exist yet.
            Err(_) => versions,
        };
        for version in wanted.iter().filter(|version| version.may_be_archived) {
            // Only a read tells: a version can be restored, and some stores serve every storage class.
            match self.read_start(version).await {
                Err(error) if may_pass(&error) => return Err(error),
                Err(error) if error.code() == Code::InvalidObjectState => archived.push(version),
                Ok(()) | Err(_) => {}
            }
        }
        Ok(archived)
    }

    async fn read_start(&self, version: &StoredVersion) -> Result<(), S3Error> {
        let piece = match version.length {
            0 => Piece::Whole,
            _ => Piece::Bytes(0, 0),
        };
        self.store
            .object(self.from, version, &piece, false)
            .await
            .map(drop)
    }
}

fn name_of(version: &StoredVersion) -> String {
    match &version.version_id {
        Some(id) => format!("{:?} (version {id:?})", version.key),
        None => format!("{:?}", version.key),
    }
}

//! Transfers an imported object again if it cannot be read here.
//!
//! Only the current version can be written again, because no version can be put below newer ones. Older versions with
//! the same chunks are healed with it, and the others are listed as failures.

use cairn_s3::client::StoredVersion;
use cairn_s3::{Code, S3Error, VersionId};

use super::history::{self, Held};
use super::missing::Missing;
use super::object::{Moved, Transfer};

fn not_current() -> S3Error {
    let message = "This version cannot be read here, and newer ones lie on top of it. Upload its original, or delete all \
                   versions of the key here and import it again with --restore-deleted.";
    S3Error::because(Code::DataLost, message)
}

impl Transfer<'_> {
    /// Deals with the versions that both stores have, and that cannot be read here.
    pub(super) async fn heal(
        &self,
        missing: &Missing<'_>,
        moved: &mut Moved,
    ) -> Result<(), S3Error> {
        if missing.common.is_empty() {
            return Ok(());
        }
        if !self.service.path.may_have_unreadable_data().await? {
            return Ok(());
        }
        for (version, held) in missing.common.iter().rev() {
            // An earlier import may have written the version a second time.
            let is_copy = |other: &&Held| {
                history::is_alike(version, other) && (other.etag == held.etag || held.hides_md5)
            };
            let copies: Vec<&Held> = missing.imported.iter().filter(is_copy).collect();
            if self.is_any_readable(missing, &copies).await? {
                continue;
            }
            let is_current = missing
                .last
                .as_ref()
                .is_some_and(|last| copies.contains(&last));
            let healed = if is_current && missing.versions.is_empty() {
                self.write_again(missing, version, moved).await
            } else {
                Err(not_current())
            };
            match healed {
                // An application has replaced the object meanwhile.
                Err(error) if error.code() == Code::PreconditionFailed => {}
                healed => self.note(healed, version, moved)?,
            }
        }
        Ok(())
    }

    async fn is_any_readable(
        &self,
        missing: &Missing<'_>,
        copies: &[&Held],
    ) -> Result<bool, S3Error> {
        for copy in copies {
            let access = missing.access.for_store();
            let unreadable = self
                .service
                .unreadable_parts(&access, &missing.key, copy.id);
            if !unreadable.await?.content {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn write_again(
        &self,
        missing: &Missing<'_>,
        version: &StoredVersion,
        moved: &mut Moved,
    ) -> Result<(), S3Error> {
        let written = match self.version(missing, &missing.begin(), 0, version).await {
            Ok(Some(written)) => written,
            Err(error) if !matches!(error.code(), Code::NoSuchKey | Code::NoSuchVersion) => {
                return Err(error);
            }
            Ok(None) | Err(_) => {
                let message = "This version cannot be read here, and the other store does not have it any more.";
                return Err(S3Error::because(Code::DataLost, message));
            }
        };
        self.count_version(moved, written.length);
        if written.is_bare {
            let id = written.id.unwrap_or(VersionId::Null);
            self.complete_details(missing, version, id, moved).await?;
        }
        Ok(())
    }
}

//! Reverts the last overwrite or deletion of an object, for `cairn undo`.
//!
//! The request names both versions, so a retry cannot undo the undo.

mod folder;

use cairn_api::objects::VersionRestore;
use cairn_api::routes;
use cairn_objects::Timestamp;
use cairn_s3::client::Marker;
use serde::Serialize;

use crate::buckets::VersionPage;
use crate::{BucketVersioning, ObjectName, RemoteStore, Result, TransferError, TransferRun};

const NEEDS_CAIRN: &str = "undo needs a server with Cairn 0.4 or later";
const NO_VERSION_LEFT: &str = "no version of the deleted object is left";

/// The last change of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum UndoneChange {
    /// A write has replaced it.
    Overwrite,
    /// A delete marker hides it.
    Deletion,
}

/// A change that was reverted, or that a dry run would revert.
#[derive(Debug)]
pub struct Undone {
    /// The object.
    pub object: ObjectName,
    /// What had happened to the object.
    pub change: UndoneChange,
    /// The version that was copied.
    pub version_id: String,
    /// When an object of a folder was deleted.
    pub deleted: Option<Timestamp>,
}

impl TransferRun<'_> {
    /// Restores the version before the last change.
    ///
    /// # Errors
    /// There is nothing to undo, the object has changed meanwhile, or the store has refused or not answered.
    pub fn undo(&self, object: &ObjectName) -> Result<Undone> {
        let store = self.store;
        if self.is_dry {
            store.check_is_versioned(&object.bucket)?;
        }
        let mut page = store.versions_of(object, "2", &Marker::default())?;
        let (change, latest) = match (page.markers.first(), page.versions.first()) {
            (Some(marker), _) if marker.is_latest => (UndoneChange::Deletion, marker),
            (_, Some(version)) => (UndoneChange::Overwrite, version),
            (_, None) => {
                let why = "there is no such object. A folder needs --recursive";
                return Err(store.nothing_to_undo(object, why));
            }
        };
        let if_latest = latest.version_id.clone();
        // Each repeated deletion has added a delete marker.
        while page.versions.is_empty()
            && let Some(next) = page.next.take().filter(|next| next.key == object.key)
        {
            page = store.versions_of(object, "", &next)?;
        }
        let earlier = page.versions.into_iter().find(|one| !one.is_latest);
        let Some(version_id) = earlier.and_then(|one| one.version_id) else {
            let why = match change {
                UndoneChange::Deletion => NO_VERSION_LEFT,
                UndoneChange::Overwrite => {
                    "the last write created the object, or the version that it replaced is gone"
                }
            };
            return Err(store.nothing_to_undo(object, why));
        };
        self.restore_version(object, &version_id, if_latest)?;
        if object.is_folder() {
            let text =
                "this is only the folder's own object. The objects in the folder need --recursive";
            self.progress.explain(object, text);
        }
        Ok(Undone {
            object: object.clone(),
            change,
            version_id,
            deleted: None,
        })
    }

    /// Makes a copy of a version the current object, if `if_latest` is still the newest version or delete marker.
    fn restore_version(
        &self,
        object: &ObjectName,
        version_id: &str,
        if_latest: Option<String>,
    ) -> Result<()> {
        if self.is_dry {
            self.forecast.check_permission("s3:PutObject", object)?;
        } else {
            let restore = VersionRestore {
                key: object.key.clone(),
                version_id: version_id.to_owned(),
                if_latest,
            };
            let answer = self
                .store
                .submit(routes::RestoreVersion::new(&object.bucket), &restore)?;
            match answer.confirmation() {
                Err(error) if error.what == "NotFound" || answer.json("/error").is_none() => {
                    return Err(TransferError::new(NEEDS_CAIRN, error));
                }
                outcome => outcome?,
            }
        }
        self.progress.add_file();
        Ok(())
    }
}

impl RemoteStore<'_> {
    /// Lists a page of the versions of exactly this key.
    fn versions_of(
        &self,
        object: &ObjectName,
        max_keys: &str,
        from: &Marker,
    ) -> Result<VersionPage> {
        let selection = [("max-keys", max_keys), ("prefix", object.key.as_str())];
        let mut page = self.versions(&object.bucket, &selection, from)?;
        for list in [&mut page.versions, &mut page.markers] {
            list.retain(|one| one.key == object.key);
        }
        Ok(page)
    }

    /// Refuses a bucket whose versioning is known to be off. Undoing needs no permission to read that setting.
    fn check_is_versioned(&self, bucket: &str) -> Result<()> {
        match self.versioning(bucket) {
            Ok(BucketVersioning::Disabled | BucketVersioning::Suspended) => {
                let why = format!(
                    "versioning is off, so the bucket does not keep what is overwritten or deleted. `cairn versioning enable s3://{bucket}` turns it on"
                );
                Err(TransferError::new("nothing to undo", why))
            }
            Err(error) if !error.is_denied() => Err(error),
            Ok(BucketVersioning::Enabled) | Err(_) => Ok(()),
        }
    }

    fn nothing_to_undo(&self, object: &ObjectName, why: &str) -> TransferError {
        match self.check_is_versioned(&object.bucket) {
            Err(error) => error,
            Ok(()) if object.is_folder() => {
                TransferError::new("nothing to undo", "a folder needs --recursive")
            }
            Ok(()) => TransferError::new("nothing to undo", why),
        }
    }
}

//! Reverts the last overwrite or deletion of an object, for `cairn undo`.
//!
//! The request names both versions, so a retry cannot undo the undo.

use cairn_api::objects::VersionRestore;
use serde::Serialize;
use serde_json::json;

use crate::buckets::VersionPage;
use crate::listing::decoded;
use crate::store::NO_HEADERS;
use crate::{BucketVersioning, ObjectName, RemoteStore, Result, TransferError, escaped};

/// The last change of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum UndoneChange {
    /// A write has replaced it.
    Overwrite,
    /// A delete marker hides it.
    Deletion,
}

impl RemoteStore<'_> {
    /// Restores the version before the last change, and returns that change and the ID of the version.
    ///
    /// # Errors
    /// There is nothing to undo, the object has changed meanwhile, or the store has refused or not answered.
    pub fn undo(&self, object: &ObjectName) -> Result<(UndoneChange, String)> {
        let mut page = self.versions_of(object, "&max-keys=2")?;
        let (change, latest) = match (page.markers.first(), page.versions.first()) {
            (Some(marker), _) if marker.is_latest => (UndoneChange::Deletion, marker),
            (_, Some(version)) => (UndoneChange::Overwrite, version),
            (_, None) => return Err(self.nothing_to_undo(object, "there is no such object")),
        };
        let if_latest = Some(latest.version_id.clone());
        // Each repeated deletion has added a delete marker.
        while page.versions.is_empty()
            && decoded(&page.next_key_marker) == object.key
            && let Some(start) = page.next()
        {
            page = self.versions_of(object, &start)?;
        }
        let Some(earlier) = page.versions.into_iter().find(|one| !one.is_latest) else {
            let why = match change {
                UndoneChange::Deletion => "no version of the deleted object is left",
                UndoneChange::Overwrite => {
                    "the last write created the object, or the version that it replaced is gone"
                }
            };
            return Err(self.nothing_to_undo(object, why));
        };
        let restore = VersionRestore {
            key: object.key.clone(),
            version_id: earlier.version_id,
            if_latest,
        };
        let path = format!("/v1/buckets/{}/restore-version", escaped(&object.bucket));
        let answer = self.send(
            "POST",
            &path,
            NO_HEADERS,
            json!(restore).to_string().as_bytes(),
        )?;
        match answer.confirmation() {
            Ok(()) => Ok((change, restore.version_id)),
            Err(error) if error.what == "NotFound" || answer.json("/error").is_none() => Err(
                TransferError::new("undo needs a server with Cairn 0.4 or later", error),
            ),
            Err(error) => Err(error),
        }
    }

    /// Lists a page of the versions of exactly this key.
    fn versions_of(&self, object: &ObjectName, parameters: &str) -> Result<VersionPage> {
        let query = format!("&prefix={}{parameters}", escaped(&object.key));
        let mut page = self.versions(&object.bucket, &query)?;
        for list in [&mut page.versions, &mut page.markers] {
            list.retain(|one| decoded(&one.key) == object.key);
        }
        Ok(page)
    }

    fn nothing_to_undo(&self, object: &ObjectName, why: &str) -> TransferError {
        let bucket = &object.bucket;
        let why = match self.versioning(bucket) {
            Ok(BucketVersioning::Disabled | BucketVersioning::Suspended) => format!(
                "versioning is off, so the bucket does not keep what is overwritten or deleted. `cairn versioning enable s3://{bucket}` turns it on"
            ),
            Ok(BucketVersioning::Enabled) | Err(_) if object.is_folder() => {
                "undo takes one object. `cairn admin job submit restore` restores a folder"
                    .to_owned()
            }
            Ok(BucketVersioning::Enabled) | Err(_) => why.to_owned(),
        };
        TransferError::new("nothing to undo", why)
    }
}

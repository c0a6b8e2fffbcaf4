//! Access to what a caller has made in a bucket of another account.
//!
//! A caller that can write to a bucket by its access control list may also delete the objects that it owns there,
//! and list and abort the uploads that it has begun. The owner is in a row that other requests do not
//! need, so it is read only if it can make a difference.

use cairn_boxed::boxed;
use cairn_objects::{ObjectKey, S3Error};

use crate::objects::{Version, to_bytes};
use crate::{BucketAccess, Service};

/// What the caller may own.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Own<'a> {
    /// This version of the object.
    Object(Version),
    /// The upload with this id.
    Upload(&'a str),
}

impl Service {
    /// Returns whether the account of the caller owns an object, or has begun an upload.
    ///
    /// # Errors
    /// `NoSuchUpload` for a text that is no upload ID of this site, and `ServiceUnavailable`.
    #[boxed]
    pub(crate) async fn is_owned(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        own: Own<'_>,
    ) -> Result<bool, S3Error> {
        if access.user().id.is_empty() {
            return Ok(false);
        }
        let owner = match own {
            Own::Upload(id) => {
                let upload = self.upload(access, key, id).await?;
                upload.map(|upload| upload.row.owner)
            }
            Own::Object(version) => {
                let object = self.row_of(access, to_bytes(key), version).await?;
                object.map(|object| object.owner)
            }
        };
        Ok(owner.is_some_and(|owner| owner == access.user().id))
    }
}

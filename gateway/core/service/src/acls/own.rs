//! Access to what a caller has made in a bucket of another account.
//!
//! A caller that can write to a bucket by its access control list may also delete the objects that it owns there,
//! and list and abort the uploads that it has begun. The owner is in a row that other requests do not
//! need, so it is read only if it can make a difference.

use cairn_boxed::boxed;
use cairn_objects::{Code, ObjectKey, S3Error};

use crate::access::{ObjectState, Request};
use crate::objects::{Version, to_bytes};
use crate::{BucketAccess, Service};

/// What the caller may own.
#[derive(Clone, Copy, Debug)]
pub enum Own<'a> {
    /// This version of the object.
    Object(Version),
    /// The upload with this id.
    Upload(&'a str),
}

impl Service {
    /// Authorizes a request again that was `denied`, in case the caller owns the object or the upload.
    ///
    /// # Errors
    /// `denied`, and `ServiceUnavailable`.
    #[boxed]
    pub async fn authorize_own(
        &self,
        request: &Request<'_>,
        own: Own<'_>,
        denied: S3Error,
    ) -> Result<BucketAccess, S3Error> {
        let (Some(key), Code::AccessDenied) = (request.key, denied.code()) else {
            return Err(denied);
        };
        // Without an action this gives no access yet.
        let bucket = Request {
            actions: &[],
            ..*request
        };
        let access = self.authorize(&bucket).await?;
        self.check_own_object(&access, request.actions, key, own, denied)
            .await?;
        Ok(access)
    }

    /// Authorizes further actions as [`Service::authorize_own`] does.
    ///
    /// # Errors
    /// `denied`, and `ServiceUnavailable`.
    #[boxed]
    pub async fn check_own_object(
        &self,
        access: &BucketAccess,
        actions: &[&str],
        key: &ObjectKey,
        own: Own<'_>,
        denied: S3Error,
    ) -> Result<(), S3Error> {
        let looked = match own {
            // The row of an upload names the account only, so its users need permissions.
            Own::Upload(_) if access.user().is_account_root() => ObjectState::OwnUpload,
            _ => ObjectState::Own,
        };
        let as_owner = self.check(access, actions, Some(key), looked).await;
        if access.user().id.is_empty() || as_owner.is_err() {
            return Err(denied);
        }
        let owner = match own {
            Own::Upload(id) => {
                let upload = self.upload(access, key, id).await?;
                upload.map(|upload| upload.row.owner)
            }
            Own::Object(version) => {
                let object = self.version_row(access, to_bytes(key), version).await?;
                object.map(|object| object.owner)
            }
        };
        if owner.is_some_and(|owner| owner == access.user().id) {
            Ok(())
        } else {
            Err(denied)
        }
    }
}

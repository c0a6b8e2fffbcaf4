//! Reads and replaces the access control lists of objects.

use cairn_boxed::boxed;
use cairn_data::error;
use cairn_objects::{Code, ObjectKey, S3Error};
use cairn_policy::{Acl, CannedAcl, RequestedAcl};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use super::requested::Holder;
use super::{of_object, to_row};
use crate::access::{About, Change, Facet, Purpose};
use crate::objects::{Version, to_bytes};
use crate::{BucketAccess, Service, tuning};

/// A request for what is stored with a version of an object besides its content: the list, the tags and
/// the lock.
#[derive(Clone, Copy, Debug)]
pub struct ObjectRequest<'a> {
    /// The key.
    pub key: &'a ObjectKey,
    /// The version. `None` means the current version.
    pub version_id: Option<&'a str>,
}

impl Service {
    /// Returns the access control list of an object. In a bucket without such lists, it gives full
    /// control to the owner of the bucket.
    ///
    /// # Errors
    /// Those of [`Service::read_row`].
    #[boxed]
    pub async fn object_acl(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
    ) -> Result<Acl, S3Error> {
        let row = self
            .owned_row(access, object, About::Read(Facet::Acl))
            .await?;
        Ok(if self.has_acls(access.settings()).await? {
            of_object(&row)
        } else {
            CannedAcl::Private.for_bucket(&access.bucket().owner)
        })
    }

    /// Replaces the access control list of an object. Its owner stays the same.
    ///
    /// # Errors
    /// Those of [`Service::object_acl`], `AccessControlListNotSupported`, and the errors of an invalid
    /// list.
    #[boxed]
    pub async fn put_object_acl(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
        requested: &RequestedAcl,
    ) -> Result<(), S3Error> {
        let about = About::Change(Change::Acl(Some(requested)));
        for _ in 0..tuning::AMEND_TRIES {
            let row = self.owned_row(access, object, about).await?;
            let holder = Holder::Object {
                key: object.key,
                owner: &row.owner,
                bucket_owner: &access.bucket().owner,
            };
            let acl = self.allowed_acl(access, holder, requested).await?;
            let Some(acl) = acl.filter(|acl| *acl != of_object(&row)) else {
                return Ok(());
            };
            let command = Command::PutObjectAcl(wire::PutObjectAcl {
                bucket: access.bucket().id,
                key: to_bytes(object.key),
                version: row.version,
                acl: to_row(&acl),
                ..Default::default()
            });
            let outcome = self.enter().await?.propose(command).await;
            if error::unless_replaced(outcome)?.is_some() {
                return Ok(());
            }
        }
        Err(S3Error::new(Code::OperationAborted))
    }

    /// Refuses a change of a version before the document of the request is read.
    ///
    /// # Errors
    /// `AccessDenied`, and `InvalidArgument` for an invalid version ID.
    #[boxed]
    pub async fn check_change(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
        change: Change<'_>,
    ) -> Result<(), S3Error> {
        let (version, about) = (Version::named(object.version_id)?, About::Change(change));
        let row = self.decided_row(access, object.key, version, about, Purpose::Precheck);
        match row.await {
            // The change itself reports that the object is missing.
            Err(refused) if refused.code() == Code::AccessDenied => Err(refused),
            _ => Ok(()),
        }
    }

    /// Reads the row of the version that a request names, and decides on the request.
    ///
    /// # Errors
    /// Those of [`Service::read_row`], and `InvalidArgument` for an invalid version ID.
    #[boxed]
    pub(crate) async fn owned_row(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
        about: About<'_>,
    ) -> Result<wire::Object, S3Error> {
        let version = Version::named(object.version_id)?;
        self.decided_row(access, object.key, version, about, Purpose::Access)
            .await
    }
}

//! The owner and the access control list of a new object.
//!
//! | object ownership of the bucket | owner of the object |
//! |---|---|
//! | `BucketOwnerEnforced` | the owner of the bucket; there are no access control lists |
//! | `BucketOwnerPreferred` | the owner of the bucket with `bucket-owner-full-control`, otherwise the writer |
//! | `ObjectWriter` | the writer |

use cairn_boxed::boxed;
use cairn_objects::settings::OwnershipControls;
use cairn_objects::{ObjectKey, S3Error};
use cairn_policy::{Acl, CannedAcl, RequestedAcl};
use cairn_wire::metadata as wire;

use super::requested::Holder;
use super::{of_stored, to_row, writer_of};
use crate::access::WritePermit;
use crate::{BucketAccess, Service};

/// The owner and the access control list of a new object.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct NewObject {
    /// The account that owns the object, or empty for the owner of the bucket.
    pub(crate) owner: String,
    /// The list for the row of the object. `None` gives access to the owner only.
    pub(crate) acl: Option<wire::Acl>,
}

impl Service {
    /// Decides on the owner and the list of an object that the caller writes. Protocols send the
    /// requested list with the head, so this is called before any object data is stored.
    ///
    /// # Errors
    /// As [`Service::requested_list`].
    #[boxed]
    pub(crate) async fn new_object(
        &self,
        permit: &WritePermit<'_>,
        requested: Option<&RequestedAcl>,
    ) -> Result<NewObject, S3Error> {
        let (access, key) = (permit.access(), permit.key());
        let writer = writer_of(access);
        if requested.is_none() && writer == access.bucket().owner {
            return Ok(NewObject::default());
        }
        // Boxed, because requests rarely take this path and would all reserve the memory for it.
        Box::pin(async {
            let acl = self.requested_list(access, key, requested).await?;
            let controls = self.ownership_of(Some(access)).await?;
            Ok(settle(&controls, writer, &access.bucket().owner, acl))
        })
        .await
    }

    /// Returns the list that the caller asks for, as if it owned the new object. `None` gives access to
    /// the owner only.
    ///
    /// # Errors
    /// `AccessControlListNotSupported`, `AccessDenied`, `InvalidArgument` and the other errors of a list;
    /// `ServiceUnavailable`.
    pub(crate) async fn requested_list(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        requested: Option<&RequestedAcl>,
    ) -> Result<Option<Acl>, S3Error> {
        let Some(requested) = requested else {
            return Ok(None);
        };
        let (owner, bucket_owner) = (writer_of(access), access.bucket().owner.as_str());
        let holder = Holder::Object {
            key,
            owner,
            bucket_owner,
        };
        self.allowed_acl(access, holder, requested).await
    }
}

/// Returns the owner and the list of the object that an upload will become. The row of the upload has the
/// account that has begun it, and the list that it asked for.
pub(crate) fn of_upload(
    controls: &OwnershipControls,
    bucket_owner: &str,
    upload: &wire::Upload,
) -> NewObject {
    let writer = upload.owner.as_str();
    let attributes = upload.attributes.as_ref();
    let stored = attributes.and_then(|attributes| attributes.acl.as_ref());
    let acl = stored.map(|acl| of_stored(writer, Some(acl)));
    settle(controls, writer, bucket_owner, acl)
}

/// Returns the account that has begun an upload, and the one that will own the object.
pub(crate) fn accounts_of_upload(
    controls: &OwnershipControls,
    bucket_owner: &str,
    upload: &wire::Upload,
) -> (String, String) {
    let owner = match of_upload(controls, bucket_owner, upload).owner {
        owner if owner.is_empty() => bucket_owner.to_owned(),
        owner => owner,
    };
    (upload.owner.clone(), owner)
}

fn settle(
    controls: &OwnershipControls,
    writer: &str,
    bucket_owner: &str,
    acl: Option<Acl>,
) -> NewObject {
    let shared = CannedAcl::BucketOwnerFullControl.for_object(writer, bucket_owner);
    let is_given_away = controls.prefer_bucket_owner() && acl.is_some() && acl == shared;
    if !controls.allow_acls() || is_given_away {
        return NewObject::default();
    }
    NewObject {
        owner: writer.to_owned(),
        acl: acl.as_ref().and_then(to_row),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ownership_of_the_bucket_decides_who_owns_an_object() {
        let shared = CannedAcl::BucketOwnerFullControl;
        for (ownership, canned, owner, has_list) in [
            ("BucketOwnerEnforced", None, "", false),
            (
                "BucketOwnerEnforced",
                Some(CannedAcl::PublicRead),
                "",
                false,
            ),
            ("BucketOwnerPreferred", None, "writer", false),
            ("BucketOwnerPreferred", Some(shared), "", false),
            (
                "BucketOwnerPreferred",
                Some(CannedAcl::PublicRead),
                "writer",
                true,
            ),
            ("ObjectWriter", None, "writer", false),
            ("ObjectWriter", Some(shared), "writer", true),
        ] {
            let controls = OwnershipControls::of(ownership);
            let acl = canned.and_then(|canned| canned.for_object("writer", "owner"));
            let upload = wire::Upload {
                owner: "writer".to_owned(),
                attributes: Some(wire::Attributes {
                    acl: acl.as_ref().and_then(to_row),
                    ..Default::default()
                }),
                ..Default::default()
            };
            let made = settle(&controls, "writer", "owner", acl);
            assert_eq!(made.owner, owner, "{ownership} {canned:?}");
            assert_eq!(made.acl.is_some(), has_list, "{ownership} {canned:?}");
            assert_eq!(of_upload(&controls, "owner", &upload), made);
        }
    }
}

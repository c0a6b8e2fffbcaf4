//! The object ownership of buckets. A bucket that never had ownership controls has the one of the cluster. After its
//! controls were deleted, it has none, and access control lists apply.

use cairn_objects::settings::{OwnershipControls, Settings};
use cairn_objects::{Code, S3Error};

use crate::{BucketAccess, Service, acls};

/// The setting of a cluster whose buckets have no ownership controls.
const OBJECT_WRITER: &str = "ObjectWriter";

impl Service {
    /// Returns the object ownership of a bucket, or that of a new one.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub(crate) async fn ownership_of(
        &self,
        access: Option<&BucketAccess>,
    ) -> Result<OwnershipControls, S3Error> {
        let controls = access.and_then(|access| access.settings().ownership_controls.as_ref());
        if let Some(controls) = controls {
            return Ok(controls.clone());
        }
        let view = self.path.views.get().await?;
        Ok(OwnershipControls::of(&view.object_ownership))
    }

    /// Returns whether access control lists apply to a bucket with these settings.
    pub(crate) async fn has_acls(&self, settings: &Settings) -> Result<bool, S3Error> {
        if let Some(controls) = &settings.ownership_controls {
            return Ok(controls.allow_acls());
        }
        let view = self.path.views.get().await?;
        Ok(OwnershipControls::value_allows_acls(&view.object_ownership))
    }

    /// Returns the ownership controls that a bucket shows although none are stored, or `None`.
    pub(crate) async fn default_controls(&self) -> Result<Option<OwnershipControls>, S3Error> {
        let controls = self.ownership_of(None).await?;
        Ok(Some(controls).filter(|controls| controls.rule.ownership != OBJECT_WRITER))
    }
}

/// Checks that a bucket can get ownership controls.
///
/// # Errors
/// `InvalidBucketAclWithObjectOwnership` if they disable access control lists, and the list of the
/// bucket gives access to others. They would lose it.
pub(crate) fn check_controls(
    access: &BucketAccess,
    controls: &OwnershipControls,
) -> Result<(), S3Error> {
    let acl = acls::of_bucket(access.bucket(), access.settings());
    if !controls.allow_acls() && acls::is_shared(&acl) {
        Err(S3Error::new(Code::InvalidBucketAclWithObjectOwnership))
    } else {
        Ok(())
    }
}

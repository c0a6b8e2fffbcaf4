//! Reads and replaces the access control lists of buckets.

use cairn_boxed::boxed;
use cairn_objects::S3Error;
use cairn_objects::settings::{Kind, Setting};
use cairn_policy::{Acl, AnonymousAccess, CannedAcl, RequestedAcl};

use crate::acls::{self, Holder};
use crate::{BucketAccess, BucketPermit, Service};

impl Service {
    /// Returns the access control list of a bucket. Without such lists, only the owner has access.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn bucket_acl(&self, access: &BucketAccess) -> Result<Acl, S3Error> {
        let bucket = access.bucket();
        Ok(if self.has_acls(access.settings()).await? {
            acls::of_bucket(bucket, access.settings())
        } else {
            CannedAcl::Private.for_bucket(&bucket.owner)
        })
    }

    /// Replaces the access control list of a bucket.
    ///
    /// # Errors
    /// `AccessControlListNotSupported`, `AccessDenied` for a public list that the bucket blocks, the errors
    /// of an invalid list, `NoSuchBucket`, `ServiceUnavailable`.
    #[boxed]
    pub async fn put_bucket_acl(
        &self,
        access: &BucketPermit,
        requested: &RequestedAcl,
    ) -> Result<(), S3Error> {
        let holder = Holder::Bucket(&access.bucket().owner);
        let acl = self.allowed_acl(access, holder, requested).await?;
        let is_new = |acl: &Acl| *acl != acls::of_bucket(access.bucket(), access.settings());
        let Some(acl) = acl.filter(is_new) else {
            return Ok(());
        };
        match acls::to_setting(&acl) {
            Some(list) => self.put_setting(access, &Setting::BucketAcl(list)).await,
            None => self.delete_setting(access, Kind::BucketAcl).await,
        }
    }

    /// Returns whether the policy or the access control list of a bucket gives access to the public.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn is_public(&self, access: &BucketAccess) -> Result<bool, S3Error> {
        let settings = access.settings();
        let has_public_list =
            !settings.blocked().ignore_public_acls && self.bucket_acl(access).await?.is_public();
        Ok(has_public_list || settings.has_public_policy())
    }

    /// Returns what clients without credentials can do in a bucket. The caller must have authorized the question.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn anonymous_access(
        &self,
        access: &BucketAccess,
    ) -> Result<AnonymousAccess, S3Error> {
        let (bucket, settings) = (access.bucket(), access.settings());
        let has_acls = self.has_acls(settings).await?;
        let acl = has_acls.then(|| acls::of_bucket(bucket, settings));
        let (policy, block) = (settings.policy.as_ref(), settings.blocked());
        Ok(AnonymousAccess::of(
            &bucket.name,
            policy,
            acl.as_ref(),
            block,
        ))
    }
}

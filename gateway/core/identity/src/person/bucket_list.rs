//! The buckets that a caller may see in the list of its account.
//!
//! All persons share one account. As in MinIO, a person without `s3:ListAllMyBuckets` sees the buckets that its policies open.

use cairn_objects::S3Error;
use cairn_policy::Resource;

use crate::{Identities, Origin};

/// The buckets that a caller sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BucketList {
    /// All buckets of its account.
    All,
    /// Those for which [`Identities::sees_bucket`] is true.
    Accessible,
}

impl Identities {
    /// Authorizes `ListBuckets`.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub fn check_bucket_list(&self, origin: &Origin) -> Result<BucketList, S3Error> {
        match self.decide_own(origin, "s3:ListAllMyBuckets", Resource::Buckets) {
            Ok(()) => Ok(BucketList::All),
            Err(denied) if denied.is_explicit || origin.user.person().is_none() => {
                Err(denied.error)
            }
            Err(_) => Ok(BucketList::Accessible),
        }
    }

    /// Returns whether the caller's own policies let it list or locate a bucket of its account.
    #[must_use]
    pub fn sees_bucket(&self, origin: &Origin, bucket: &str) -> bool {
        let mut actions = ["s3:ListBucket", "s3:GetBucketLocation"].into_iter();
        actions.any(|action| {
            self.check_own(origin, action, Resource::Bucket(bucket))
                .is_ok()
        })
    }
}

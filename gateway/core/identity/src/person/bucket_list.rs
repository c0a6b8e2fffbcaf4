//! The buckets that a caller may see in the list of its account.
//!
//! All persons share one account. As in MinIO, a person without `s3:ListAllMyBuckets` sees the buckets that its policies open.
//! So does a user whose policies open a bucket that came from MinIO.

use std::collections::BTreeSet;

use cairn_objects::{S3Error, Timestamp};
use cairn_policy::Resource;

use crate::access::{Circumstances, own_policies};
use crate::{Identities, Origin};

/// The buckets that a caller sees.
#[derive(Debug)]
pub enum BucketList {
    /// All buckets of its account.
    All,
    /// Those for which [`Identities::sees_bucket`] is true.
    Accessible,
    /// The accessible buckets if any of them came from MinIO. Otherwise the caller gets this error, as on AWS.
    AccessibleIfFromMinio(S3Error),
}

impl Identities {
    /// Authorizes `ListBuckets`.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub fn check_bucket_list(&self, origin: &Origin) -> Result<BucketList, S3Error> {
        match self.decide_own(origin, "s3:ListAllMyBuckets", Resource::Buckets) {
            Ok(()) => Ok(BucketList::All),
            Err(denied) if denied.is_explicit || origin.user.limited().is_none() => {
                Err(denied.error)
            }
            Err(_) if origin.user.person().is_some() => Ok(BucketList::Accessible),
            Err(denied) => Ok(BucketList::AccessibleIfFromMinio(denied.error)),
        }
    }

    /// Authorizes the list of the buckets that the caller can use, which needs no permission.
    ///
    /// # Errors
    /// `AccessDenied` if a policy explicitly denies `s3:ListAllMyBuckets`.
    pub fn check_usable_bucket_list(&self, origin: &Origin) -> Result<(), S3Error> {
        self.check_not_denied(origin, "s3:ListAllMyBuckets", Resource::Buckets)
    }

    /// Returns keys that stand for the parts of a bucket that the caller's own policies name.
    #[must_use]
    pub fn example_keys(&self, origin: &Origin, bucket: &str) -> BTreeSet<String> {
        let context = Circumstances {
            origin,
            now: Timestamp::from_millis(self.clock.wall()),
            owner: origin.user.account(),
            settings: None,
        };
        let own = own_policies(&origin.user);
        let limits = own
            .delegation
            .iter()
            .flat_map(|one| one.limits.iter().flatten());
        let all = own
            .identity
            .iter()
            .chain(own.session.into_iter().flatten())
            .chain(limits);
        let named = all.flat_map(|policy| policy.example_keys(bucket, &context));
        // The last key stands for the whole bucket.
        named.chain(["_".to_owned()]).collect()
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

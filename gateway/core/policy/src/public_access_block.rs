//! The settings that block public access.

use crate::acl::Acl;
use crate::document::Policy;

/// The settings that block public access to a bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PublicAccessBlock {
    /// Requests that set a public access control list fail.
    pub block_public_acls: bool,
    /// Access control lists give nothing to groups.
    pub ignore_public_acls: bool,
    /// Requests that set a public bucket policy fail.
    pub block_public_policy: bool,
    /// A public bucket policy gives nothing to callers of other accounts.
    pub restrict_public_buckets: bool,
}

impl PublicAccessBlock {
    /// Combines the settings of an account and of a bucket. What one of them blocks is blocked.
    #[must_use]
    pub fn combined(self, other: Self) -> Self {
        Self {
            block_public_acls: self.block_public_acls | other.block_public_acls,
            ignore_public_acls: self.ignore_public_acls | other.ignore_public_acls,
            block_public_policy: self.block_public_policy | other.block_public_policy,
            restrict_public_buckets: self.restrict_public_buckets | other.restrict_public_buckets,
        }
    }

    /// Returns whether a request that sets this access control list must fail.
    #[must_use]
    pub fn refuses_acl(self, acl: &Acl) -> bool {
        self.block_public_acls && acl.is_public()
    }

    /// Returns whether a request that sets this bucket policy must fail.
    #[must_use]
    pub fn refuses_policy(self, policy: &Policy) -> bool {
        self.block_public_policy && policy.is_public()
    }
}

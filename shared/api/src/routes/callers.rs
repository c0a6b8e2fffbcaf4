//! The routes for identity and permissions.

use super::NEXT_PAGE;
use crate::route::AnyObject;
use crate::{anonymous, caller};

routes! {
    tag "callers" as CALLERS_ROUTES;

    /// Describes this API
    Describe: Get "/v1/openapi.json" -> 200 AnyObject;
        access Public;

    /// Shows who signs the request
    ///
    /// Every caller may ask.
    Caller: Get "/v1/caller" -> 200 caller::Caller;
        access Policies;

    /// Lists the buckets of the caller's account that its policies let it use
    ///
    /// Every caller may ask, unless a policy explicitly denies `s3:ListAllMyBuckets`. A bucket is listed if the caller may list it,
    /// or read or write some objects in it. Buckets that only a bucket policy or an ACL opens are not listed.
    UsableBuckets: Get "/v1/caller/buckets" -> 200 caller::UsableBuckets;
        access Policies;
        query after: &str, about(NEXT_PAGE);

    /// Shows which of some actions the caller may carry out
    ///
    /// Every caller may ask.
    Permissions: Post "/v1/permissions" -> 200 caller::Permissions;
        access Policies, not_administrative();
        request caller::PermissionQuestion = {"actions": ["s3:GetObject", "s3:PutObject"], "bucket": "photos"};

    /// Shows what anonymous clients can do in a bucket
    ///
    /// Policies must allow `s3:GetBucketPolicy`.
    AnonymousAccess: Get "/v1/buckets/{bucket}/anonymous-access" -> 200 anonymous::AnonymousReport;
        access Policies, unread_body();
        path bucket = "photos";
}

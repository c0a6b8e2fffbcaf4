//! The routes for the contents of buckets and accounts.

use cairn_model::limits::COMMIT_DOCUMENT_LEN_MAX;

use super::NEXT_PAGE;
use crate::route::{NoContent, Raw, TokenScope};
use crate::{
    archives, catalog, commits, compression, notifications, objects, purge, restore, space, usage,
};

routes! {
    tag "usage" as USAGE_ROUTES;

    /// Finds and counts objects
    ///
    /// The caller must be allowed to list the prefix without a delimiter. An object matches by its tags, type, metadata or
    /// SHA-256 only if the caller may read them. Repeat the request with `token` until that is null.
    Search: Get "/v1/catalog" -> 200 catalog::CatalogPage;
        access Policies, or_token(TokenScope::Catalog), unread_body();
        query bucket: &str = "photos", about("The bucket. Without one, all buckets of the account that the caller may list.");
        query all_accounts: bool, about("The buckets of all accounts. It needs `cairn.admin:ReadObjectNames` instead of permissions to list.");
        query prefix: &str, about("What the keys begin with.");
        query versions: bool, about("All versions and delete markers.");
        query as_of: &str, about("The objects as they were at this time.");
        query name: &str, about("A pattern for the whole key, with `*` and `?`.");
        query ignore_case: bool, about("`name` matches in any letter case.");
        query min_size: &str, about("The least size, such as `1024` or `10MiB`.");
        query max_size: &str, about("The greatest size.");
        query after: &str, about("Written at this time or later.");
        query before: &str, about("Written before this time.");
        query class: &str, about("The storage class.");
        query content_type: &str, about("A pattern for the content type.");
        query tag: &str, repeated(10), about("`KEY` or `KEY=VALUE`.");
        query meta: &str, repeated(10), about("`NAME` or `NAME=VALUE` of the user metadata.");
        query etag: &str, about("The ETag.");
        query sha256: &str, about("The SHA-256 of the bytes, in hexadecimal or base64.");
        query unencrypted: bool, about("Only objects without server-side encryption.");
        query order: &str, about("`key`, `time` or `size`.");
        query descending: bool, about("Reverses the order.");
        query limit: u32, range(0, 1000), about("The most entries in the response, by default 1,000. With 0 it only counts.");
        query offset: u32, range(0, 10000), about("The matches to skip.");
        query details: bool, about("Adds the content type, the metadata, the tags and the SHA-256.");
        query count: bool, about("Adds the totals.");
        query group: &str, about("A delimiter such as `/`. The response has the sums of folders instead of entries.");
        query token: &str, about("The token of the previous response.");

    /// Shows what buckets contain
    ///
    /// `public` and `naming` also need `cairn.admin:ReadAccounts`.
    BucketUsages: Get "/v1/buckets" -> 200 usage::UsagePage;
        access Operator(ReadUsage);
        query after: &str, about(NEXT_PAGE);
        query public: bool, about("Adds the buckets of the page that anonymous clients may be able to use.");
        query naming: &str, about("Adds the statements of bucket policies that name the user, person or account with this ARN.");
        query user_id: &str, about("The unique ID of that user.");

    /// Shows what a bucket contains
    ///
    /// Policies must allow `cairn:ReadUsage`, except for the root user of the account.
    BucketUsage: Get "/v1/buckets/{bucket}/usage" -> 200 usage::Usage;
        access PoliciesOr(ReadUsage), unread_body();
        path bucket = "photos";

    /// Lists the targets to which a bucket can send notifications
    ///
    /// Policies must allow `s3:PutBucketNotification`.
    NotificationTargets: Get "/v1/buckets/{bucket}/notification-targets" -> 200 notifications::NotificationTargets;
        access Policies, unread_body();
        path bucket = "photos";

    /// Changes up to 256 objects: all of them or none
    ///
    /// Each operation needs the permissions of its requests in S3. The details of a refusal have the index of the operation that
    /// is its cause.
    Commit: Post "/v1/buckets/{bucket}/commit" -> 200 commits::Committed, about("Done, now or by an earlier request with this token.");
        access Policies, body_len_max(COMMIT_DOCUMENT_LEN_MAX), not_administrative();
        path bucket = "photos";
        request commits::Commit = {"token": "release-17", "operations": [
            {"put": {"key": "latest", "base64": "MTc="}, "if_none_match": "*"},
            {"delete": {"key": "lock"}}
        ]};

    /// Makes a copy of a version the current object
    ///
    /// The copy keeps the headers, tags, owner, ACL and storage class, and is encrypted at least as strongly. It needs the
    /// permissions of a `CopyObject` with this result.
    RestoreVersion: Post "/v1/buckets/{bucket}/restore-version" -> 204 NoContent, about("The version is restored.");
        access Policies, not_administrative();
        path bucket = "photos";
        request objects::VersionRestore = {"key": "beach.jpg", "version_id": "null"};

    /// Changes the content type or the user metadata of an object
    ///
    /// The object is replaced by a copy that keeps everything else, including its ACL, encryption and lock. It needs the
    /// permissions of a `CopyObject` with this result.
    EditMetadata: Post "/v1/buckets/{bucket}/metadata" -> 204 NoContent, about("The object has the new metadata.");
        access Policies, not_administrative();
        path bucket = "photos";
        request objects::MetadataEdit = {"key": "beach.jpg", "set": {"camera": "X100"}};

    /// Downloads up to 10,000 objects as a ZIP archive
    ///
    /// Each object needs `s3:GetObject`, and a prefix also needs `s3:ListBucket`. If an object cannot be read after the response
    /// has begun, the response is aborted.
    Archive: Post "/v1/buckets/{bucket}/archive" -> 200 Raw, media_type("application/zip");
        access Policies, unread_body(), not_administrative();
        path bucket = "photos";
        request archives::ArchiveSelection = {"prefix": "2026/"};

    /// Shows the compression of a bucket
    GetBucketCompression: Get "/v1/buckets/{bucket}/compression" -> 200 compression::BucketCompression;
        access Operator(ReadUsage);
        path bucket = "photos";

    /// Turns the compression of a bucket on or off
    SetBucketCompression: Put "/v1/buckets/{bucket}/compression" -> 200 compression::BucketCompression;
        access Operator(ManageBuckets);
        path bucket = "photos";
        request compression::CompressionSetting = {"enabled": true};

    /// Shows what holds the space of the disks, and how to free it
    ///
    /// The sizes of the object data can be some seconds old.
    Space: Get "/v1/space" -> 200 space::SpaceReport;
        access Operator(ReadUsage);

    /// Erases deleted data from the disks of all members now
    ///
    /// Each request takes one step. Repeat it about once a second with the `next` of the response, until that is null. No
    /// retention is shortened.
    Purge: Post "/v1/purge" -> 200 purge::PurgeProgress;
        access Operator(ManageCluster);
        request purge::PurgeStep = {"from": null};

    /// Shows what compression and deduplication save
    GetSavings: Get "/v1/savings" -> 200 compression::Savings;
        access Operator(ReadUsage);

    /// Replaces the quota of a bucket
    SetBucketQuota: Put "/v1/buckets/{bucket}/quota" -> 200 usage::Usage;
        access Operator(ManageQuotas);
        path bucket = "photos";
        request usage::NewQuota = {"bytes": "100GiB", "versions": null};

    /// Restores objects to a point in time, some in each call
    RestoreBucket: Post "/v1/buckets/{bucket}/restore" -> 200 restore::Restored;
        access Operator(ManageBuckets);
        path bucket = "photos";
        request restore::Restoration = {"to": "2026-11-18T12:00:00Z", "prefix": "2019/", "dry_run": true};

    /// Shows what accounts contain
    AccountUsages: Get "/v1/accounts" -> 200 usage::UsagePage;
        access Operator(ReadUsage);
        query after: &str, about(NEXT_PAGE);

    /// Shows what an account contains
    AccountUsage: Get "/v1/accounts/{account}/usage" -> 200 usage::Usage;
        access Operator(ReadUsage);
        path account = "alice";

    /// Replaces the quota of an account
    SetAccountQuota: Put "/v1/accounts/{account}/quota" -> 200 usage::Usage;
        access Operator(ManageQuotas);
        path account = "alice";
        request usage::NewQuota = {"bytes": "1TiB"};

    /// Ends the target leases of an account
    ///
    /// Interrupted uploads lose their chunks, and running uploads have to send theirs again. Account leases stay.
    /// One request ends a limited number of leases, so repeat it until `next` is null.
    EndTargetLeases: Delete "/v1/accounts/{account}/leases" -> 200 usage::EndedLeases;
        access Operator(ManageQuotas);
        path account = "alice";
        query from: &str, about("The `next` of the previous response.");
}

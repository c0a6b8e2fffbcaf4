//! The routes for copies of buckets in other buckets and stores.

use super::NEXT_PAGE;
use crate::replication;
use crate::route::EmptyObject;

routes! {
    tag "replication" as REPLICATION_ROUTES;

    /// Shows the numbers of the replication rules of a bucket
    ///
    /// Policies must allow `s3:GetReplicationConfiguration`. A bucket without rules has an empty list.
    BucketReplication: Get "/v1/buckets/{bucket}/replication" -> 200 replication::RuleReports;
        access PoliciesOr(ReadReplication);
        path bucket = "photos";

    /// Lists the versions that could not be copied, by destination and key
    ///
    /// Policies must allow `s3:GetReplicationConfiguration` and `s3:ListBucketVersions`.
    ReplicationFailures: Get "/v1/buckets/{bucket}/replication/failures" -> 200 replication::FailurePage;
        access PoliciesOr(ReadReplication);
        path bucket = "photos";
        query after: &str, about(NEXT_PAGE);

    /// Compares a page of the versions with a destination
    ///
    /// Policies must allow `s3:GetReplicationConfiguration` and `s3:ListBucketVersions`. Contents are not read.
    ReplicationDifferences: Get "/v1/buckets/{bucket}/replication/differences" -> 200 replication::VerifiedPage;
        access PoliciesOr(ReadReplication);
        path bucket = "photos";
        query destination: &str, about("The ARN. It is needed if the bucket has several destinations.");
        query after: &str, about(NEXT_PAGE);

    /// Begins a pass that sends what a destination lacks, unless that would hide something there
    ///
    /// Policies must allow `s3:PutReplicationConfiguration`. A bucket without rules gets the status 404.
    RepairReplication: Post "/v1/buckets/{bucket}/replication/repair" -> 202 EmptyObject;
        access PoliciesOr(ManageReplication);
        path bucket = "photos";
        query destination: &str, about("The ARN. It is needed if the bucket has several destinations.");

    /// Retries the versions that could not be copied
    ///
    /// Policies must allow `s3:PutReplicationConfiguration`. A bucket without rules gets the status 404.
    RetryReplication: Post "/v1/buckets/{bucket}/replication/retry" -> 202 EmptyObject;
        access PoliciesOr(ManageReplication);
        path bucket = "photos";

    /// Copies the objects that are older than their rules
    ///
    /// Policies must allow `s3:PutReplicationConfiguration`. A bucket without rules gets the status 404.
    ReplicateExisting: Post "/v1/buckets/{bucket}/replication/existing" -> 202 EmptyObject;
        access PoliciesOr(ManageReplication);
        path bucket = "photos";

    /// Shows the numbers of the replication rules of all buckets
    Replication: Get "/v1/replication" -> 200 replication::RuleReports;
        access Operator(ReadReplication);

    /// Lists the stores to which buckets can be replicated
    ListReplicationTargets: Get "/v1/replication/targets" -> 200 replication::ReplicationTargets;
        access Operator(ReadReplication);

    /// Adds a target, or replaces all of its settings
    ///
    /// The store must respond and know the keys.
    PutReplicationTarget: Put "/v1/replication/targets/{name}" -> 200 replication::ReplicationTarget;
        access Operator(ControlReplication);
        path name = "backup", about("Lower-case letters, digits and hyphens.");
        request replication::NewReplicationTarget;

    /// Removes a target that no rule names
    RemoveReplicationTarget: Delete "/v1/replication/targets/{name}" -> 200 EmptyObject;
        access Operator(ControlReplication);
        path name = "backup", about("Lower-case letters, digits and hyphens.");

    /// Lists the access keys with which other stores replicate to this one
    ListReplicatingKeys: Get "/v1/replication/keys" -> 200 replication::MarkedKeys;
        access Operator(ReadReplication);

    /// Marks an access key, so that what it writes is stored as a replica
    MarkReplicatingKey: Put "/v1/replication/keys/{access_key}" -> 200 replication::MarkedKeys;
        access Operator(ControlReplication);
        path access_key = "alicekey";
        request replication::KeyMark = {"from": "backup"}, optional();

    /// Removes the mark of an access key, and keeps the key
    UnmarkReplicatingKey: Delete "/v1/replication/keys/{access_key}" -> 200 replication::MarkedKeys;
        access Operator(ControlReplication);
        path access_key = "alicekey";
}

//! Everything that a client can call is in the table, or is listed here with the reason why it need not be.
//!
//! The names come from the product. A new operation, route, method or kind of job fails the test until it is classified.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use cairn_admin::minio_admin;
use cairn_api::route::Access;
use cairn_api::routes;
use cairn_s3::{Kind, Op};
use http::Method;

use super::callers::Caller;
use super::cell::{Cell, Staged, Stop, Via};
use super::entries::{self, Actor};
use super::rules;
use super::store::{EARLY, Store};
use crate::fakes::Site;

/// They are the plain requests for their own actions. No other entry point does the same.
const OWN_ACTIONS: &str = "
    AbortMultipartUpload, DeleteObjectAnnotation, DeleteObjectTagging, GetObjectAcl, GetObjectAnnotation, GetObjectLegalHold,
    GetObjectRetention, GetObjectTagging, ListMultipartUploads, ListObjectAnnotations, ListParts, PutObjectAcl,
    PutObjectAnnotation, PutObjectLegalHold, PutObjectRetention, RestoreObject, UpdateObjectEncryption";

/// They read or change a bucket itself.
const OF_A_BUCKET: &str = "
    DeleteBucket, DeleteBucketAnalyticsConfiguration, DeleteBucketCors, DeleteBucketEncryption,
    DeleteBucketIntelligentTieringConfiguration, DeleteBucketInventoryConfiguration, DeleteBucketLifecycle,
    DeleteBucketMetricsConfiguration, DeleteBucketOwnershipControls, DeleteBucketPolicy, DeleteBucketReplication,
    DeleteBucketTagging, DeleteBucketWebsite, DeletePublicAccessBlock, GetBucketAccelerateConfiguration, GetBucketAcl,
    GetBucketAnalyticsConfiguration, GetBucketCors, GetBucketDefaultStorageClass, GetBucketEncryption,
    GetBucketIntelligentTieringConfiguration, GetBucketInventoryConfiguration, GetBucketLifecycleConfiguration,
    GetBucketLocation, GetBucketLogging, GetBucketMetricsConfiguration, GetBucketNotificationConfiguration,
    GetBucketOwnershipControls, GetBucketPolicy, GetBucketPolicyStatus, GetBucketReplication, GetBucketRequestPayment,
    GetBucketTagging, GetBucketVersioning, GetBucketWebsite, GetObjectLockConfiguration, GetPublicAccessBlock, HeadBucket,
    ListBucketAnalyticsConfigurations, ListBucketIntelligentTieringConfigurations, ListBucketInventoryConfigurations,
    ListBucketMetricsConfigurations, PutBucketAcl, PutBucketCors, PutBucketDefaultStorageClass, PutBucketEncryption,
    PutBucketInventoryConfiguration, PutBucketLifecycleConfiguration, PutBucketLogging, PutBucketNotificationConfiguration,
    PutBucketOwnershipControls, PutBucketPolicy, PutBucketReplication, PutBucketRequestPayment, PutBucketTagging,
    PutBucketVersioning, PutBucketWebsite, PutObjectLockConfiguration, PutPublicAccessBlock,
    GET /v1/buckets/{bucket}/usage, GET /v1/buckets/{bucket}/notification-targets, GET /v1/buckets/{bucket}/snapshots,
    GET /v1/buckets/{bucket}/anonymous-access, DELETE /v1/buckets/{bucket}/snapshot-schedules/{name},
    DELETE /v1/buckets/{bucket}/snapshot-schedule, GET /v1/buckets/{bucket}/site-options, PUT /v1/buckets/{bucket}/site-options";

/// They report on or steer a feature of a bucket, and need the action of that feature. Reports can name keys.
const OF_A_FEATURE: &str = "
    GET /v1/buckets/{bucket}/replication, GET /v1/buckets/{bucket}/replication/failures,
    GET /v1/buckets/{bucket}/replication/differences, POST /v1/buckets/{bucket}/replication/repair,
    POST /v1/buckets/{bucket}/replication/retry, POST /v1/buckets/{bucket}/replication/existing,
    GET /v1/buckets/{bucket}/digest, GET /v1/buckets/{bucket}/differences/{site}, GET /v1/buckets/{bucket}/conflicts,
    PUT /v1/buckets/{bucket}/receipts, GET /v1/buckets/{bucket}/receipts, DELETE /v1/buckets/{bucket}/receipts,
    POST /v1/buckets/{bucket}/receipts/erase, POST /v1/buckets/{bucket}/receipts/resume, GET /v1/receipts";

/// They need an operator action, as the routes do that are marked so.
const OF_THE_OPERATOR: &str = "
    ListenNotification, job backup, job backup-prune, job import, job import-delete, job compare, mc info, mc datausageinfo,
    job backup-recover, mc set-bucket-quota, mc get-bucket-quota, mc trace";

/// It makes the decisions of the restore of a version, which is in the table. `admin::tests::objects` covers the lock.
const LIKE_A_RESTORE: &str = "POST /v1/buckets/{bucket}/metadata";

/// The store runs them by itself, for no caller.
const OF_THE_STORE: &str = "
    job lifecycle, job inventory, job compression, job recoding, job coding-change, job receipts, job snapshot-schedules";

/// They reach no object of an existing bucket.
const WITHOUT_OBJECTS: &str = "
    CreateBucket, ListBuckets, CasToken, CasEndLeases,
    GET /v1/openapi.json, GET /v1/caller, POST /v1/permissions, POST /v1/iam/{operation}, GET /v1/site/tunnel,
    GET /v1/caller/buckets, GET /v1/personal-keys, POST /v1/personal-keys, DELETE /v1/personal-keys/{access_key},
    POST /v1/witness/add-checkpoint, GET /v1/witness/{origin}/checkpoint,
    GET /v1/jobs, GET /v1/jobs/{name}, GET /v1/jobs/{name}/failures, POST /v1/jobs/{name}/{change},
    Jobs/ListJobs, Jobs/GetJob, Jobs/WatchJob, Jobs/ReadJobFailures, Jobs/PauseJob, Jobs/ResumeJob, Jobs/CancelJob,
    console /session, console /provider/begin, console /provider/end, console /provider/leave, console /oauth_callback,
    console /service-accounts,
    mc add-user, mc list-users, mc user-info, mc set-user-status, mc remove-user, mc groups, mc group, mc update-group-members,
    mc set-group-status, mc add-canned-policy, mc info-canned-policy, mc list-canned-policies, mc remove-canned-policy,
    mc set-user-or-group-policy, mc idp/builtin/policy/attach, mc idp/builtin/policy/detach, mc idp/builtin/policy-entities,
    mc add-service-account, mc update-service-account, mc delete-service-account, mc info-service-account, mc info-access-key,
    mc idp/openid/list-access-keys-bulk, mc list-service-accounts, mc list-access-keys-bulk,
    mc idp/ldap/policy/attach, mc idp/ldap/policy/detach, mc idp/ldap/policy-entities, mc idp/ldap/add-service-account,
    mc idp/ldap/list-access-keys, mc idp/ldap/list-access-keys-bulk";

fn names(lists: &[&'static str]) -> Vec<&'static str> {
    lists
        .iter()
        .flat_map(|list| list.split(','))
        .map(str::trim)
        .collect()
}

fn path(relative: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(relative)
}

/// Returns the texts of the files in a folder.
fn texts(folder: &str) -> Vec<String> {
    let paths = fs::read_dir(path(folder))
        .unwrap()
        .map(|entry| entry.unwrap().path());
    paths
        .filter(|path| path.is_file())
        .map(|path| fs::read_to_string(path).unwrap())
        .collect()
}

/// Returns what follows each `start` in a text, up to `end`.
fn between<'a>(text: &'a str, start: &'a str, end: char) -> impl Iterator<Item = &'a str> {
    text.split(start)
        .skip(1)
        .filter_map(move |rest| rest.split(end).next())
}

/// Returns the names of everything that a client can call. The chunk API and the console route by a `match`, so their names
/// are read from their source.
fn offered() -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    all.extend(
        Op::all()
            .filter(|op| op.is_built())
            .map(|op| op.name().to_owned()),
    );
    all.extend(routes::all().map(|route| format!("{} {}", route.method.name(), route.path)));
    all.extend(
        minio_admin::operation_names()
            .iter()
            .map(|name| format!("mc {name}")),
    );
    all.extend(
        Site::new(1, 0)
            .gateway
            .inner
            .jobs
            .kind_names()
            .iter()
            .map(|name| format!("job {name}")),
    );
    all.extend(between(include_str!("../cas.rs"), "\"Cas", '"').map(|name| format!("Cas{name}")));
    for file in texts("api/grpc/proto/cairn/v1") {
        for service in file.split("\nservice ").skip(1) {
            let name = service.split(' ').next().unwrap();
            all.extend(between(service, "  rpc ", '(').map(|method| format!("{name}/{method}")));
        }
    }
    for file in texts("api/admin/src/console") {
        // The console itself also calls routes of the JSON API.
        let paths = between(&file, ": &str = \"/", '"')
            .filter(|path| *path == "v1/" || !path.starts_with("v1/"));
        all.extend(paths.map(|path| format!("console /{path}")));
    }
    all
}

#[test]
fn everything_that_a_client_can_call_is_classified() {
    let listed = names(&[
        OWN_ACTIONS,
        OF_A_BUCKET,
        OF_A_FEATURE,
        OF_THE_OPERATOR,
        LIKE_A_RESTORE,
        OF_THE_STORE,
        WITHOUT_OBJECTS,
    ]);
    let covered = entries::all()
        .into_iter()
        .flat_map(|entry| entry.covers.iter().copied());
    let mut classified: BTreeSet<String> = covered.chain(listed).map(str::to_owned).collect();
    let of_operator =
        routes::all().filter(|route| matches!(route.admission.access, Access::Operator(_)));
    classified.extend(of_operator.map(|route| format!("{} {}", route.method.name(), route.path)));
    let offered = offered();
    let (new, gone): (Vec<_>, Vec<_>) = (
        offered.difference(&classified).collect(),
        classified.difference(&offered).collect(),
    );
    assert!(
        new.is_empty() && gone.is_empty(),
        "not classified: {new:?}; not offered: {gone:?}"
    );
}

/// Returns a request for an S3 operation or a route. It need only be valid as far as it is read before the decision.
fn request(name: &str) -> (Method, String, &'static str) {
    if let Some((method, path)) = name.split_once(' ') {
        let path = path
            .replace("{bucket}", "bucket")
            .replace("{name}", EARLY)
            .replace("{site}", "other");
        let query = if path == "/v1/receipts" {
            "?bucket=bucket&key=key"
        } else {
            ""
        };
        let document = if matches!(method, "PUT" | "POST") {
            "{}"
        } else {
            ""
        };
        return (method.parse().unwrap(), path + query, document);
    }
    let op = Op::all().find(|op| op.name() == name).unwrap();
    let path = if op.kind() == Kind::Object {
        "/bucket/key"
    } else {
        "/bucket"
    };
    let with_value = |name: &&str| match *name {
        "id" | "annotationName" | "uploadId" => format!("{name}=a"),
        _ => (*name).to_owned(),
    };
    let query: Vec<String> = op.selectors().iter().map(with_value).collect();
    let document = match op {
        Op::PutObjectTagging => "<Tagging><TagSet></TagSet></Tagging>",
        Op::PutObjectLegalHold => "<LegalHold><Status>ON</Status></LegalHold>",
        Op::PutObjectRetention => "<Retention></Retention>",
        Op::PutObjectAnnotation => "text",
        Op::UpdateObjectEncryption => {
            "<ObjectEncryption><SSE-KMS><KMSKeyArn>arn:aws:kms:us-east-1:000000000001:key/new</KMSKeyArn></SSE-KMS></ObjectEncryption>"
        }
        _ => "",
    };
    (
        op.method().parse().unwrap(),
        format!("{path}?{}", query.join("&")),
        document,
    )
}

#[tokio::test]
async fn an_address_rule_covers_everything_else_of_a_bucket() {
    let mut rule = rules::all()
        .into_iter()
        .find(|rule| rule.name == rules::ADDRESS)
        .unwrap();
    rule.grants = vec![serde_json::json!({ "Effect": "Allow", "Action": "*", "Resource": "*" })];
    let store = Store::new(&rule, Caller::User).await;
    store.own(Method::PUT, "/bucket/key", &[], "").await;
    store.set_rule().await;
    let cell = Cell {
        store: &store,
        number: 1,
        example: rule.denied,
        is_denied: true,
        actor: Actor::Caller,
        via: Via::SignedHeader,
        job: OnceCell::new(),
        staged: Staged::default(),
    };
    let mut faults = Vec::new();
    for name in names(&[OWN_ACTIONS, OF_A_BUCKET, OF_A_FEATURE]) {
        let (method, target, document) = request(name);
        match cell.send(method, &target, &[], document).await {
            Err(Stop::Refused(_)) => {}
            other => faults.push(format!("{name}: {:?}", other.map(|got| got.status))),
        }
    }
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

//! Jobs under restrictive policies, and after changes of their submitter.

use bytes::Bytes;
use http::Method;
use serde_json::{Value, json};

use super::{ENABLED, counts, done, keys, put, show, steer, until, with_objects, work};
use crate::fakes::{Got, Signer, Site};

async fn iam(site: &Site, operation: &str, parameters: &Value) -> Value {
    let target = format!("/v1/iam/{operation}");
    let got = site
        .call(Method::POST, &target, parameters.to_string())
        .await;
    assert_eq!(got.status, 200, "{}", got.text());
    serde_json::from_str(&got.text()).unwrap()
}

/// Gives the user `app` another access key.
async fn new_key(site: &Site) -> Signer {
    signer(
        site,
        &iam(site, "CreateAccessKey", &json!({"UserName": "app"})).await,
    )
}

fn signer(site: &Site, created: &Value) -> Signer {
    let text = |name: &str| created["AccessKey"][name].as_str().unwrap().to_owned();
    Signer {
        access_key: text("AccessKeyId"),
        secret_key: text("SecretAccessKey"),
        ..site.signer("alice")
    }
}

/// Creates the user `app` in the account of alice.
async fn app(site: &Site, statements: &Value) -> Signer {
    iam(site, "CreateUser", &json!({"UserName": "app"})).await;
    let document = json!({"Version": "2012-10-17", "Statement": statements}).to_string();
    let policy = json!({"UserName": "app", "PolicyName": "own", "PolicyDocument": document});
    iam(site, "PutUserPolicy", &policy).await;
    new_key(site).await
}

fn everything() -> Value {
    json!([{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}])
}

async fn set_status(site: &Site, key: &Signer, status: &str) {
    let change = json!({"UserName": "app", "AccessKeyId": key.access_key, "Status": status});
    iam(site, "UpdateAccessKey", &change).await;
}

async fn submit_as(site: &Site, key: &Signer, job: &Value) -> Got {
    let body = Bytes::from(job.to_string());
    site.send(key.sign(&Method::POST, "/v1/jobs", &[], &body), body)
        .await
}

fn deletion(name: &str, prefix: &str) -> Value {
    let objects = json!({"bucket": "bucket", "prefix": prefix});
    json!({"kind": "delete", "name": name, "specification": {"objects": objects}})
}

async fn problem_of_paused(site: &Site, name: &str) -> String {
    let job = until(site, name, "paused").await;
    job["problem"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_job_pauses_while_its_user_has_no_active_key() {
    let site = with_objects(&["a"]).await;
    let key = app(&site, &everything()).await;
    assert_eq!(
        submit_as(&site, &key, &deletion("job", "")).await.status,
        201
    );
    set_status(&site, &key, "Inactive").await;
    let working = work(&site);
    let problem = problem_of_paused(&site, "job").await;
    assert!(problem.contains(&key.access_key), "{problem}");
    assert!(
        problem.contains("`cairn admin job resume job`"),
        "{problem}"
    );
    assert_eq!(steer(&site, "job", "resume").await, 409);
    set_status(&site, &key, "Active").await;
    assert_eq!(show(&site, "job").await["status"], "paused");
    assert_eq!(keys(&site, "bucket").await, ["a"]);
    assert_eq!(steer(&site, "job", "resume").await, 200);
    let job = until(&site, "job", "done").await;
    assert_eq!(
        (counts(&job), &job["problem"]),
        ([1, 1, 0, 0], &Value::Null)
    );
    working.abort();
}

#[tokio::test]
async fn the_job_of_a_deleted_key_goes_on_only_when_it_is_resumed() {
    let site = with_objects(&["a"]).await;
    let old = app(&site, &everything()).await;
    assert_eq!(
        submit_as(&site, &old, &deletion("job", "")).await.status,
        201
    );
    new_key(&site).await;
    let deleted = json!({"UserName": "app", "AccessKeyId": old.access_key});
    iam(&site, "DeleteAccessKey", &deleted).await;
    let working = work(&site);
    assert!(
        problem_of_paused(&site, "job")
            .await
            .contains(&old.access_key)
    );
    assert_eq!(keys(&site, "bucket").await, ["a"]);
    assert_eq!(steer(&site, "job", "resume").await, 200);
    assert_eq!(counts(&until(&site, "job", "done").await), [1, 1, 0, 0]);
    working.abort();
}

#[tokio::test]
async fn the_job_of_a_service_account_has_its_limits_and_stops_with_its_user() {
    let site = with_objects(&["a", "b"]).await;
    let parent = app(&site, &everything()).await;
    let own = json!({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": "s3:*", "Resource": "*"},
        {"Effect": "Deny", "Action": "s3:DeleteObject", "Resource": "arn:aws:s3:::bucket/b"},
    ]});
    let asked = json!({"UserName": "app", "PolicyDocument": own.to_string()}).to_string();
    let target = "/v1/accounts/alice/CreateServiceAccount";
    let created = site.call_as("root", Method::POST, target, &[], asked).await;
    assert_eq!(created.status, 200, "{}", created.text());
    let key = signer(&site, &serde_json::from_str(&created.text()).unwrap());
    assert_eq!(
        submit_as(&site, &key, &deletion("job", "")).await.status,
        201
    );
    set_status(&site, &parent, "Inactive").await;
    let working = work(&site);
    assert!(
        problem_of_paused(&site, "job")
            .await
            .contains(&key.access_key)
    );
    set_status(&site, &parent, "Active").await;
    assert_eq!(steer(&site, "job", "resume").await, 200);
    assert_eq!(counts(&until(&site, "job", "done").await), [1, 1, 0, 1]);
    assert_eq!(keys(&site, "bucket").await, ["b"]);
    working.abort();
}

/// Gives the bucket a policy that denies the writes below a prefix under a condition.
async fn deny_writes(site: &Site, prefix: &str, condition: &Value) {
    let policy = json!({"Version": "2012-10-17", "Statement": {
        "Effect": "Deny", "Principal": "*", "Action": "s3:PutObject",
        "Resource": format!("arn:aws:s3:::bucket/{prefix}*"), "Condition": condition,
    }});
    let set = site
        .call(Method::PUT, "/bucket?policy", policy.to_string())
        .await;
    assert_eq!(set.status, 204, "{}", set.text());
}

fn unless_conditional() -> Value {
    json!({"Null": {"s3:if-none-match": "true"}, "Bool": {"s3:ObjectCreationOperation": "true"}})
}

async fn snapshot(site: &Site) {
    assert_eq!(
        site.call(Method::PUT, "/bucket?versioning", ENABLED)
            .await
            .status,
        200
    );
    let made = site
        .call(Method::PUT, "/v1/buckets/bucket/snapshots/monday", "{}")
        .await;
    assert_eq!(made.status, 201, "{}", made.text());
}

#[tokio::test]
async fn a_fork_inherits_denials_and_encryption_which_do_not_stop_its_job() {
    let site = with_objects(&["open", "secret/a"]).await;
    snapshot(&site).await;
    let statement = |effect: &str, action: &str, keys: &str| json!({"Effect": effect, "Principal": "*", "Action": action, "Resource": format!("arn:aws:s3:::bucket/{keys}")});
    let policy = json!({"Version": "2012-10-17", "Statement": [
        statement("Allow", "s3:GetObject", "*"),
        statement("Deny", "s3:PutObject", "*"),
        statement("Deny", "s3:DeleteObject", "secret/*"),
    ]});
    let encryption = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
                      <SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>\
                      </ServerSideEncryptionConfiguration>";
    for (setting, document) in [
        ("policy", policy.to_string()),
        ("encryption", encryption.to_owned()),
    ] {
        let set = site
            .call(Method::PUT, &format!("/bucket?{setting}"), document)
            .await;
        assert!(set.status.is_success(), "{}", set.text());
    }
    let fork = json!({"to": "trial"}).to_string();
    let forked = site
        .call(
            Method::POST,
            "/v1/buckets/bucket/snapshots/monday/fork",
            fork,
        )
        .await;
    assert_eq!(forked.status, 201, "{}", forked.text());
    let inherited = site.call(Method::GET, "/trial?policy", "").await.text();
    assert!(inherited.contains(":::trial/secret/*") && !inherited.contains("Allow"));

    let working = work(&site);
    let job: Value = serde_json::from_str(&forked.text()).unwrap();
    let job = until(&site, job["name"].as_str().unwrap(), "done").await;
    assert_eq!(counts(&job), [2, 12, 0, 0]);
    let copy = site.call(Method::GET, "/trial/open", "").await;
    assert_eq!(copy.header("x-amz-server-side-encryption"), "AES256");
    assert_eq!(site.call(Method::PUT, "/trial/new", "").await.status, 403);
    assert_eq!(
        site.call(Method::DELETE, "/trial/secret/a", "")
            .await
            .status,
        403
    );
    assert_eq!(
        site.call(Method::DELETE, "/trial/open", "").await.status,
        204
    );

    // Only a job that adds the snapshot's objects under their own keys is exempt, and only from the unchanged policy.
    let status = async |source: &str, prefix: &str, overwrite: bool| {
        let to = json!({"bucket": "trial", "prefix": prefix});
        let copy = json!({"objects": {"bucket": source}, "to": to, "overwrite": overwrite});
        let job = json!({"kind": "copy", "specification": copy});
        site.call(Method::POST, "/v1/jobs", job.to_string())
            .await
            .status
    };
    let alias = "bucket--monday-s3alias";
    assert_eq!(status("bucket", "", false).await, 403);
    assert_eq!(status(alias, "other/", false).await, 403);
    assert_eq!(status(alias, "", true).await, 403);
    assert_eq!(status(alias, "", false).await, 201);
    let changed = inherited.replace("secret/", "private/");
    assert_eq!(
        site.call(Method::PUT, "/trial?policy", changed)
            .await
            .status,
        204
    );
    assert_eq!(status(alias, "", false).await, 403);
    working.abort();
}

async fn text(site: &Site, key: &str) -> String {
    site.call(Method::GET, &format!("/bucket/{key}"), "")
        .await
        .text()
}

fn transfer(kind: &str, to: &Value) -> Value {
    let objects = json!({"bucket": "bucket", "prefix": "in/"});
    json!({"kind": kind, "specification": {"objects": objects, "to": to}})
}

#[tokio::test]
async fn a_job_creates_write_once_objects_and_replaces_none() {
    for job in [
        transfer("copy", &json!({"bucket": "bucket", "prefix": "ledger/"})),
        transfer("move", &json!({"prefix": "ledger/"})),
    ] {
        let site = with_objects(&["in/1", "in/2", "in/3", "ledger/2"]).await;
        deny_writes(&site, "ledger/", &unless_conditional()).await;
        let working = work(&site);
        assert_eq!(counts(&done(&site, &job).await), [2, 8, 0, 1], "{job}");
        for (key, expected) in [
            ("ledger/1", "in/1"),
            ("ledger/2", "ledger/2"),
            ("ledger/3", "in/3"),
            ("in/2", "in/2"),
        ] {
            assert_eq!(text(&site, key).await, expected, "{job}");
        }
        working.abort();
    }
}

fn restoration() -> Value {
    json!({"kind": "restore", "specification": {"objects": {"bucket": "bucket"}, "snapshot": "monday"}})
}

#[tokio::test]
async fn a_restore_replaces_no_write_once_object() {
    let site = with_objects(&["changed", "deleted"]).await;
    snapshot(&site).await;
    put(&site, "changed", "new").await;
    site.call(Method::DELETE, "/bucket/deleted", "").await;
    deny_writes(&site, "", &unless_conditional()).await;
    let working = work(&site);
    assert_eq!(counts(&done(&site, &restoration()).await), [1, 0, 0, 1]);
    assert_eq!(
        [text(&site, "changed").await, text(&site, "deleted").await],
        ["new", "deleted"]
    );
    working.abort();
}

#[tokio::test]
async fn jobs_see_the_encryption_and_the_tags_that_they_write() {
    let tagged = json!({"Null": {"s3:RequestObjectTag/project": "true"}});
    let encrypted = json!({"Null": {"s3:x-amz-server-side-encryption": "true"}});
    for (condition, header) in [
        (tagged, ("x-amz-tagging", "project=a")),
        (encrypted, ("x-amz-server-side-encryption", "AES256")),
    ] {
        let site = with_objects(&["in/plain"]).await;
        let written = site
            .call_with(Method::PUT, "/bucket/in/fit", &[header], "fit")
            .await;
        assert_eq!(written.status, 200, "{}", written.text());
        snapshot(&site).await;
        deny_writes(&site, "", &condition).await;
        let working = work(&site);
        let copy = transfer("copy", &json!({"bucket": "bucket", "prefix": "out/"}));
        assert_eq!(
            counts(&done(&site, &copy).await),
            [1, 3, 0, 1],
            "{condition}"
        );
        assert_eq!(text(&site, "out/fit").await, "fit");
        site.call(Method::DELETE, "/bucket/in/fit", "").await;
        assert_eq!(
            counts(&done(&site, &restoration()).await),
            [2, 0, 0, 0],
            "{condition}"
        );
        assert_eq!(keys(&site, "bucket").await, ["in/fit", "in/plain"]);
        working.abort();
    }
}

#[tokio::test]
async fn a_restore_publishes_nothing_against_the_block() {
    let site = Site::new(1, 0);
    let ownership = [("x-amz-object-ownership", "ObjectWriter")];
    assert_eq!(
        site.call_with(Method::PUT, "/bucket", &ownership, "")
            .await
            .status,
        200
    );
    let public = [("x-amz-acl", "public-read")];
    assert_eq!(
        site.call_with(Method::PUT, "/bucket/a", &public, "a")
            .await
            .status,
        200
    );
    snapshot(&site).await;
    site.call(Method::DELETE, "/bucket/a", "").await;
    let block = "<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls></PublicAccessBlockConfiguration>";
    assert_eq!(
        site.call(Method::PUT, "/bucket?publicAccessBlock", block)
            .await
            .status,
        200
    );
    let working = work(&site);
    assert_eq!(counts(&done(&site, &restoration()).await), [0, 0, 0, 1]);
    assert!(keys(&site, "bucket").await.is_empty());
    working.abort();
}

#[tokio::test]
async fn a_job_works_in_a_home_folder_and_tells_nothing_about_others() {
    let site = with_objects(&["home/app/a", "home/bob/a"]).await;
    let own = json!({"StringLike": {"s3:prefix": "home/${aws:username}/*"}});
    let statements = json!([
        {"Effect": "Allow", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::bucket", "Condition": own},
        {"Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::bucket/home/${aws:username}/*"},
        {"Effect": "Allow", "Action": "s3:CreateJob", "Resource": "*"},
    ]);
    let key = app(&site, &statements).await;
    let working = work(&site);
    for prefix in ["", "home/", "home/bob/"] {
        assert_eq!(
            submit_as(&site, &key, &deletion("job", prefix))
                .await
                .status,
            403,
            "{prefix}"
        );
    }
    assert_eq!(
        submit_as(&site, &key, &deletion("job", "home/app/"))
            .await
            .status,
        201
    );
    assert_eq!(counts(&until(&site, "job", "done").await), [1, 10, 0, 0]);
    assert_eq!(keys(&site, "bucket").await, ["home/bob/a"]);
    // The failures of a list do not show which of its names exist.
    for (kind, mut specification) in [
        ("delete", json!({})),
        ("tag", json!({"replace": true})),
        ("verify", json!({})),
        (
            "copy",
            json!({"to": {"bucket": "bucket", "prefix": "home/app/"}}),
        ),
    ] {
        specification["objects"] =
            json!({"bucket": "bucket", "list": {"text": "home/bob/a\nhome/bob/b\n"}});
        let job =
            json!({"kind": kind, "name": format!("{kind}-list"), "specification": specification});
        assert_eq!(submit_as(&site, &key, &job).await.status, 201, "{kind}");
        until(&site, &format!("{kind}-list"), "done").await;
        let target = format!("/v1/jobs/{kind}-list/failures");
        let failures = site.call(Method::GET, &target, "").await.text();
        assert_eq!(failures.matches(",AccessDenied,").count(), 2, "{failures}");
    }
    working.abort();
}

#[tokio::test]
async fn an_idle_job_says_that_its_submitter_was_removed() {
    let site = with_objects(&["a"]).await;
    let key = app(&site, &everything()).await;
    assert_eq!(
        submit_as(&site, &key, &deletion("job", "")).await.status,
        201
    );
    iam(
        &site,
        "DeleteAccessKey",
        &json!({"UserName": "app", "AccessKeyId": key.access_key}),
    )
    .await;
    iam(
        &site,
        "DeleteUserPolicy",
        &json!({"UserName": "app", "PolicyName": "own"}),
    )
    .await;
    iam(&site, "DeleteUser", &json!({"UserName": "app"})).await;
    let problem = show(&site, "job").await["problem"].to_string();
    assert!(problem.contains("does not exist any more"), "{problem}");
}

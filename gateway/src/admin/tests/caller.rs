use http::Method;
use serde_json::{Value, json};

use crate::fakes::{Got, Site};

fn json_of(got: &Got) -> Value {
    assert_eq!(got.status, 200, "{}", got.text());
    serde_json::from_str(&got.text()).unwrap()
}

async fn allowed(site: &Site, name: &str, question: &Value) -> Value {
    let document = question.to_string();
    let asked = site.call_as(name, Method::POST, "/v1/permissions", &[], document);
    json_of(&asked.await)["allowed"].take()
}

#[tokio::test]
async fn a_caller_learns_who_it_is() {
    let site = Site::new(1, 0);
    let show = async |name| {
        let call = site.call_as(name, Method::GET, "/v1/caller", &[], "");
        json_of(&call.await)
    };
    let alice = show("alice").await;
    assert_eq!(alice["arn"], "arn:aws:iam::000000000002:root");
    assert_eq!(
        (&alice["account"], &alice["operator"]),
        (&json!("alice"), &json!(false))
    );
    assert_eq!(show("root").await["operator"], true);
}

#[tokio::test]
async fn permissions_follow_the_policy_of_the_bucket() {
    let site = Site::new(1, 0).with_bucket().await;
    let actions = json!(["s3:GetObject", "s3:PutObject", "s3:PutBucketPolicy"]);
    let question = json!({ "bucket": "bucket", "key": "a", "actions": actions });
    assert_eq!(allowed(&site, "alice", &question).await, actions);
    assert_eq!(allowed(&site, "bob", &question).await, json!([]));
    let policy = r#"{"Statement":{"Effect":"Allow","Principal":{"AWS":"000000000003"},
        "Action":"s3:GetObject","Resource":"arn:aws:s3:::bucket/*"}}"#;
    let set = site.call(Method::PUT, "/bucket?policy", policy).await;
    assert_eq!(set.status, 204, "{}", set.text());
    assert_eq!(
        allowed(&site, "bob", &question).await,
        json!(["s3:GetObject"])
    );
}

#[tokio::test]
async fn a_kms_key_is_checked_only_for_those_who_may_set_it() {
    let site = Site::new(1, 0).with_bucket().await;
    for (name, key, status) in [
        ("alice", "aws/s3", 200),
        ("alice", "unknown", 400),
        ("bob", "unknown", 403),
    ] {
        let question = json!({ "actions": [], "bucket": "bucket", "kms_key": key }).to_string();
        let asked = site.call_as(name, Method::POST, "/v1/permissions", &[], question);
        assert_eq!(asked.await.status, status, "{name} {key}");
    }
}

#[tokio::test]
async fn other_resources_are_those_of_the_own_account() {
    let site = Site::new(1, 0);
    let buckets = json!({ "actions": ["s3:ListAllMyBuckets"] });
    assert_eq!(allowed(&site, "alice", &buckets).await, buckets["actions"]);
    let users =
        json!({ "actions": ["iam:ListUsers"], "resource": "arn:aws:iam::000000000002:user/" });
    assert_eq!(allowed(&site, "alice", &users).await, users["actions"]);
}

#[tokio::test]
async fn unclear_questions_are_refused() {
    let site = Site::new(1, 0);
    let many = vec!["s3:GetObject"; 101];
    for (question, status) in [
        (json!({ "actions": [], "key": "a" }), 400),
        (
            json!({ "actions": [], "bucket": "bucket", "resource": "arn:aws:iam::1:user/a" }),
            400,
        ),
        (json!({ "actions": many }), 400),
        (json!({ "actions": [], "bucket": "nowhere" }), 404),
    ] {
        let document = question.to_string();
        let got = site.call(Method::POST, "/v1/permissions", document).await;
        assert_eq!(got.status, status, "{question}");
    }
}

#[tokio::test]
async fn a_caller_learns_the_headers_that_an_upload_needs() {
    let site = Site::new(1, 0).with_bucket().await;
    let required = |resource: &str, key: &str| {
        json!({
            "Effect": "Deny", "Principal": "*", "Action": "s3:PutObject",
            "Resource": format!("arn:aws:s3:::bucket/{resource}"), "Condition": {"Null": {key: "true"}},
        })
    };
    let policy = json!({"Statement": [
        required("*secret*", "s3:x-amz-server-side-encryption"),
        required("*once*", "s3:if-none-match"),
        required("tagged", "s3:RequestObjectTag/a"),
    ]});
    let set = site
        .call(Method::PUT, "/bucket?policy", policy.to_string())
        .await;
    assert_eq!(set.status, 204, "{}", set.text());
    // A request in S3 must name the encryption although the bucket has it as its default.
    let default = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
        <SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>";
    assert_eq!(
        site.call(Method::PUT, "/bucket?encryption", default)
            .await
            .status,
        200
    );
    let encryption = "x-amz-server-side-encryption";
    for (key, expected) in [
        ("plain", json!({"allowed": ["s3:PutObject"]})),
        ("tagged", json!({"allowed": []})),
        (
            "once",
            json!({"allowed": [], "upload_headers": {"if-none-match": "*"}}),
        ),
        (
            "secret",
            json!({"allowed": [], "upload_headers": {encryption: "AES256"}}),
        ),
        (
            "secret-once",
            json!({"allowed": [], "upload_headers": {encryption: "AES256", "if-none-match": "*"}}),
        ),
    ] {
        let question = json!({"bucket": "bucket", "key": key, "actions": ["s3:PutObject"]});
        let got = site
            .call(Method::POST, "/v1/permissions", question.to_string())
            .await;
        assert_eq!(json_of(&got), expected, "{key}");
    }
}

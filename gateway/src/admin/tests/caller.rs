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

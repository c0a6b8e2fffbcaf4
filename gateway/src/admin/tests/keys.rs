use http::Method;
use serde_json::{Value, json};

use crate::fakes::{Got, Site};

async fn call(site: &Site, method: Method, target: &str, document: &'static str) -> Got {
    site.call_as("root", method, target, &[], document).await
}

fn value(got: &Got) -> Value {
    assert_eq!(got.status, 200, "{}", got.text());
    serde_json::from_str(&got.text()).unwrap()
}

#[tokio::test]
async fn a_key_is_created_listed_and_changed() {
    let site = Site::new(1, 0);
    let listed = call(&site, Method::GET, "/v1/keys", "").await;
    assert_eq!(value(&listed), json!({ "keys": [] }));
    let created = call(&site, Method::POST, "/v1/keys", r#"{"id":"a/b"}"#).await;
    let created = value(&created);
    assert_eq!(
        (&created["id"], &created["status"], &created["versions"]),
        (&json!("a/b"), &json!("enabled"), &json!(1))
    );
    let change = async |document| call(&site, Method::POST, "/v1/keys/a/b", document).await;
    let rotated = value(&change(r#"{"change":"rotate"}"#).await);
    assert_eq!(rotated["versions"], json!(2));
    let deleting = value(&change(r#"{"change":"delete","after_days":3}"#).await);
    assert_eq!(deleting["status"], json!("deleting"));
    assert!(deleting["deleted_after"].is_string());
    assert_eq!(change(r#"{"change":"rotate"}"#).await.status, 409);
    let enabled = value(&change(r#"{"change":"enable"}"#).await);
    let shown = value(&call(&site, Method::GET, "/v1/keys/a/b", "").await);
    assert_eq!((&shown, &shown["status"]), (&enabled, &json!("enabled")));
    assert_eq!(shown["deleted_after"], Value::Null);
    let listed = value(&call(&site, Method::GET, "/v1/keys", "").await);
    assert_eq!(listed, json!({ "keys": [shown] }));
}

#[tokio::test]
async fn invalid_requests_are_refused() {
    let site = Site::new(1, 0);
    let created = call(&site, Method::POST, "/v1/keys", r#"{"id":"a"}"#).await;
    assert_eq!(created.status, 200);
    for (target, document, status) in [
        ("/v1/keys", r#"{"id":"a"}"#, 409),
        ("/v1/keys", r#"{"id":"a b"}"#, 400),
        ("/v1/keys", r#"{"id":""}"#, 400),
        ("/v1/keys/b", r#"{"change":"rotate"}"#, 404),
        ("/v1/keys/a", r#"{"change":"forget"}"#, 400),
        ("/v1/keys/a", r#"{"change":"rotate","after_days":1}"#, 400),
        ("/v1/keys/a", r#"{"change":"delete","after_days":366}"#, 400),
    ] {
        let refused = call(&site, Method::POST, target, document).await;
        assert_eq!(
            refused.status,
            status,
            "{target} {document}: {}",
            refused.text()
        );
    }
    let refused = site.call(Method::GET, "/v1/keys", "").await;
    assert_eq!(refused.status, 403, "only the root user administers keys");
}

//! Bearer tokens that only read the state of the cluster.

use bytes::Bytes;
use cairn_api::route::Access;
use cairn_api::routes;
use cairn_identity::OperatorAction::{ReadCluster, ReadUsage};
use http::{Method, Request};
use serde_json::{Value, json};

use crate::fakes::{Got, Site};

async fn token(site: &Site, user: &str, scope: &str) -> String {
    let document = json!({ "scopes": [scope] }).to_string();
    let got = site
        .call_as(user, Method::POST, "/cas/token", &[], document)
        .await;
    let issued: Value = serde_json::from_slice(&got.body).unwrap();
    format!("Bearer {}", issued["token"].as_str().unwrap())
}

async fn call(site: &Site, token: &str, method: &str, target: &str) -> Got {
    let request = Request::builder().method(method).uri(target);
    let request = request
        .header("host", "s3.test")
        .header("authorization", token);
    site.send(request.body(Bytes::new()).unwrap(), Bytes::new())
        .await
}

#[tokio::test]
async fn a_status_token_of_root_opens_the_reading_routes_and_no_others() {
    let site = Site::new(2, 1).with_bucket().await;
    let token = token(&site, "root", "status").await;
    for route in routes::all().filter(|route| route.admission.access != Access::Public) {
        let target = route
            .path
            .replace("{account}", "alice")
            .replace(['{', '*', '}'], "");
        let method = route.method.name();
        let got = call(&site, &token, method, &target).await;
        if method == "GET"
            && matches!(
                route.admission.access.action(),
                Some(ReadCluster | ReadUsage)
            )
        {
            let signed = site.call_as("root", Method::GET, &target, &[], "").await;
            assert_eq!(got.status, signed.status, "{target}: {}", got.text());
        } else {
            let forged = call(&site, "Bearer forged", method, &target).await;
            let is_refused = got.text().contains("lacks the scope") || got.body == forged.body;
            assert!(
                got.status.is_client_error() && is_refused,
                "{method} {target}: {}",
                got.text()
            );
        }
    }
    assert_eq!(call(&site, &token, "GET", "/v1/cluster").await.status, 200);
    assert_eq!(
        call(&site, &token, "POST", "/cas/missing").await.status,
        403
    );
}

#[tokio::test]
async fn the_status_needs_both_the_scope_and_the_permission() {
    let site = Site::new(1, 0).with_bucket().await;
    for (user, scope, target, status) in [
        ("root", "jobs", "/v1/cluster", 403),
        ("alice", "status", "/v1/cluster", 403),
        ("alice", "status", "/v1/buckets/bucket/usage", 200),
        ("alice", "chunks", "/v1/buckets/bucket/usage", 403),
        ("bob", "status", "/v1/buckets/bucket/usage", 403),
    ] {
        let got = call(&site, &token(&site, user, scope).await, "GET", target).await;
        assert_eq!(got.status, status, "{user} {scope} {target}");
    }
}

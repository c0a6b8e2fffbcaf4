//! Codings of storage classes, as operators set them and as objects get them.

use http::Method;
use serde_json::{Value, json};

use crate::fakes::{Got, Site};

async fn call(site: &Site, method: Method, name: &str, document: &str) -> Got {
    let target = format!("/v1/storage-classes{name}");
    let call = site.call_as("root", method, &target, &[], document.to_owned());
    call.await
}

async fn listed(site: &Site) -> Value {
    let listed = call(site, Method::GET, "", "").await;
    let listed: Value = serde_json::from_str(&listed.text()).unwrap();
    listed["storage_classes"].clone()
}

#[tokio::test]
async fn a_class_gets_a_coding_and_loses_it() {
    let site = Site::new(2, 1);
    let standard = json!({ "name": "STANDARD", "coding": "2+1" });
    assert_eq!(listed(&site).await, json!([standard]));
    let set = call(&site, Method::PUT, "/glacier", r#"{"coding":"1+1"}"#).await;
    assert_eq!(set.status, 200, "{}", set.text());
    let glacier = json!({ "name": "GLACIER", "coding": "1+1" });
    assert_eq!(listed(&site).await, json!([standard, glacier]));
    let reset = call(&site, Method::DELETE, "/GLACIER", "").await;
    assert_eq!(reset.status, 200, "{}", reset.text());
    assert_eq!(listed(&site).await, json!([standard]));
}

#[tokio::test]
async fn a_coding_that_does_not_fit_is_refused() {
    let site = Site::new(2, 1);
    for (name, document, reason) in [
        ("/GLACIER", r#"{"coding":"3+1"}"#, "at most 3"),
        ("/GLACIER", r#"{"coding":"3+0"}"#, "no parity"),
        ("/GLACIER", r#"{"coding":"3"}"#, "k+m"),
        ("/GLACIER", r#"{"code":"2+1"}"#, "unknown field"),
        ("/STANDARD", r#"{"coding":"1+1"}"#, "coding set"),
        ("/A%20B", r#"{"coding":"1+1"}"#, "storage class"),
        ("/GLACEIR", r#"{"coding":"1+1"}"#, "GLACEIR"),
    ] {
        let refused = call(&site, Method::PUT, name, document).await;
        assert_eq!(refused.status, 400, "{name} {document}");
        assert!(refused.text().contains(reason), "{}", refused.text());
    }
    let refused = site.call(Method::GET, "/v1/storage-classes", "").await;
    assert_eq!(refused.status, 403, "only the root user manages classes");
}

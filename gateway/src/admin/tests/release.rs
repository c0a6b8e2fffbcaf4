//! A store that was restored from a complete backup, before and after its release.

use http::Method;
use serde_json::{Value, json};

use crate::fakes::Site;
use crate::fakes::keyspace::cluster::ClusterKey;

const RELEASE: &str = "/v1/restore/release";
const JOB: &str =
    r#"{"kind":"tag","specification":{"objects":{"bucket":"photos"},"set":{"a":"b"}}}"#;
const VERIFY: &str = r#"{"kind":"verify","specification":{"objects":{"bucket":"photos"}}}"#;

#[tokio::test]
async fn requests_that_need_a_job_or_another_server_name_the_release() {
    let site = Site::new(2, 1);
    site.metadata
        .change_row(&ClusterKey, |row| row.is_unreleased = true);
    let call = async |method: Method, target: &str, body: &'static str| {
        site.call_as("root", method, target, &[], body).await
    };
    assert_eq!(call(Method::PUT, "/photos", "").await.status, 200);
    let other = r#"{"from":"http://127.0.0.1:1","access_key":"key","secret_key":"secretkey"}"#;
    let target = r#"{"url":"http://127.0.0.1:1","access_key":"key","secret_key":"secretkey"}"#;
    for (method, path, body, status) in [
        (Method::POST, "/v1/jobs", JOB, 409),
        (Method::POST, "/v1/import/buckets", other, 503),
        (Method::PUT, "/v1/replication/targets/far", target, 503),
        (Method::POST, "/v1/cluster/receipts/resume", "{}", 503),
    ] {
        let got = call(method, path, body).await;
        assert_eq!(got.status, status, "{path}: {}", got.text());
        assert!(
            got.text().contains("cairn backup release"),
            "{}",
            got.text()
        );
    }
    let verify = call(Method::POST, "/v1/jobs", VERIFY).await;
    assert!(verify.status.is_success(), "{}", verify.text());
    let shown = async || {
        let cluster = call(Method::GET, "/v1/cluster", "").await;
        serde_json::from_slice::<Value>(&cluster.body).unwrap()["restore_unreleased"].clone()
    };
    let denied = site.call_as("alice", Method::POST, RELEASE, &[], "").await;
    assert_eq!(denied.status, 403);
    assert_eq!(call(Method::GET, RELEASE, "").await.status, 200);
    assert_eq!(shown().await, json!(true));
    assert_eq!(call(Method::POST, RELEASE, "").await.status, 200);
    assert_eq!(shown().await, json!(false));
    assert!(
        call(Method::POST, "/v1/jobs", JOB)
            .await
            .status
            .is_success()
    );
}

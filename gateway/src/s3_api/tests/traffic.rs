//! The metrics of requests and object bytes by operation, by bucket and by account.

use axum::body::Body;
use bytes::Bytes;
use cairn_model::quota::QuotaHolder;
use cairn_telemetry::prometheus;
use http::{Method, Request};

use crate::fakes::{Site, pattern};

#[tokio::test]
async fn the_bytes_of_operations_and_of_buckets_add_up_to_the_totals() {
    let site = Site::new(2, 1).with_bucket().await;
    site.call(Method::PUT, "/second", "").await;
    site.call(Method::PUT, "/bucket/key", pattern(300_000))
        .await;
    let upload = site.call(Method::POST, "/second/key?uploads", "").await;
    let part = format!(
        "/second/key?partNumber=1&uploadId={}",
        upload.element("UploadId")
    );
    site.call(Method::PUT, &part, pattern(20)).await;
    let chunk = format!(
        "/cas/chunks/{}",
        hex::encode(cairn_digest::Sha256::of(b"abc"))
    );
    site.call(Method::PUT, &chunk, "abc").await;
    site.call_with(Method::GET, "/bucket/key", &[("range", "bytes=0-4")], "")
        .await;
    let aborted = site
        .signer("alice")
        .sign(&Method::GET, "/bucket/key", &[], b"");
    drop(site.gateway.respond(aborted.map(Body::from)).await);
    for method in [Method::GET, Method::PUT] {
        assert_eq!(site.call(method, "/absent/key", "x").await.status, 404);
    }

    let scrape = Request::get("/metrics").header("host", "s3.test");
    let public = site
        .send(scrape.body(Bytes::new()).unwrap(), Bytes::new())
        .await
        .text();
    assert!(public.contains("cairn_operation_sent"));
    assert!(!public.contains("bucket=\"") && !public.contains("alice"));
    let all = prometheus::render(site.gateway.registry());
    assert!(!all.contains("\"absent\""));
    let is_count = |line: &&str| {
        line.starts_with("cairn_") && line.contains("_bytes_total") && !line.ends_with(" 0")
    };
    let expected = [
        r#"cairn_account_received_bytes_total{account="alice"} 300023"#,
        r#"cairn_account_sent_bytes_total{account="alice"} 300005"#,
        r#"cairn_bucket_received_bytes_total{bucket="_none"} 3"#,
        r#"cairn_bucket_received_bytes_total{bucket="bucket"} 300000"#,
        r#"cairn_bucket_received_bytes_total{bucket="second"} 20"#,
        r#"cairn_bucket_sent_bytes_total{bucket="bucket"} 300005"#,
        r#"cairn_operation_received_bytes_total{operation="CasPutChunk"} 3"#,
        r#"cairn_operation_received_bytes_total{operation="PutObject"} 300000"#,
        r#"cairn_operation_received_bytes_total{operation="UploadPart"} 20"#,
        r#"cairn_operation_sent_bytes_total{operation="GetObject"} 300005"#,
        "cairn_received_bytes_total 300023",
        "cairn_sent_bytes_total 300005",
    ];
    assert_eq!(all.lines().filter(is_count).collect::<Vec<_>>(), expected);
}

/// Returns the series of buckets and accounts that have counted something.
fn tenant_series(site: &Site) -> Vec<String> {
    let registry = site.gateway.registry();
    site.gateway.inner.service.export_traffic(registry);
    let is_tenant =
        |line: &&str| line.contains("_total{bucket=") || line.contains("_total{account=");
    let all = prometheus::render(registry);
    let series = all
        .lines()
        .filter(is_tenant)
        .filter(|line| !line.ends_with(" 0"));
    series.map(str::to_owned).collect()
}

#[tokio::test]
async fn requests_and_chunks_count_for_their_bucket_until_it_is_deleted() {
    let site = Site::new(2, 1).with_bucket().await;
    site.call_as("bob", Method::PUT, "/bobs", &[], "").await;
    let chunk = format!(
        "/cas/chunks/{}",
        hex::encode(cairn_digest::Sha256::of(b"abc"))
    );
    let target = [("x-cairn-target", "bucket/key")];
    assert_eq!(
        site.call_with(Method::PUT, &chunk, &target, "abc")
            .await
            .status,
        201
    );
    // The chunks of one account cannot be charged to another account.
    for base in ["bucket/key", "bobs/key", "absent/key"] {
        let base = [("x-cairn-base", base)];
        assert_eq!(
            site.call_with(Method::GET, &chunk, &base, "").await.status,
            200
        );
    }
    // A copy opens two buckets, but is one request.
    site.call_with(
        Method::PUT,
        "/bucket/copy",
        &[("x-amz-copy-source", "bobs/key")],
        "",
    )
    .await;
    site.call(Method::GET, "/absent/key", "").await;
    let expected = [
        r#"cairn_account_received_bytes_total{account="alice"} 3"#,
        r#"cairn_account_requests_total{account="alice"} 4"#,
        r#"cairn_account_requests_total{account="bob"} 1"#,
        r#"cairn_account_sent_bytes_total{account="alice"} 9"#,
        r#"cairn_bucket_received_bytes_total{bucket="bucket"} 3"#,
        r#"cairn_bucket_requests_total{bucket="_none"} 1"#,
        r#"cairn_bucket_requests_total{bucket="bobs"} 1"#,
        r#"cairn_bucket_requests_total{bucket="bucket"} 3"#,
        r#"cairn_bucket_sent_bytes_total{bucket="_none"} 6"#,
        r#"cairn_bucket_sent_bytes_total{bucket="bucket"} 3"#,
    ];
    assert_eq!(tenant_series(&site), expected);

    let deleted = site
        .another_gateway()
        .call(Method::DELETE, "/bucket", "")
        .await;
    assert_eq!(deleted.status, 204);
    for holders in [QuotaHolder::Bucket, QuotaHolder::Account] {
        site.gateway
            .inner
            .service
            .largest(holders, 1)
            .await
            .unwrap();
    }
    let mut left = expected.to_vec();
    left.retain(|line| !line.contains(r#""bucket""#));
    assert_eq!(tenant_series(&site), left);
}

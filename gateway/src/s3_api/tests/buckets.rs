use axum::body::Body;
use http::{Method, Request};

use crate::fakes::Site;

#[tokio::test]
async fn a_bucket_is_created_listed_found_and_deleted() {
    let site = Site::new(1, 0);
    let made = site.call(Method::PUT, "/bucket", "").await;
    assert_eq!(
        (made.status.as_u16(), made.header("location")),
        (200, "/bucket")
    );
    assert_eq!(
        site.call(Method::PUT, "/bucket", "").await.status,
        200,
        "again, by its owner"
    );
    let head = site.call(Method::HEAD, "/bucket", "").await;
    assert_eq!(
        (head.status.as_u16(), head.header("x-amz-bucket-region")),
        (200, "us-east-1")
    );
    let listed = site.call(Method::GET, "/", "").await;
    assert_eq!(listed.element("Name"), "bucket");
    assert_eq!(listed.element("ID"), "alice");
    site.call(Method::PUT, "/bucket/key", "x").await;
    let full = site.call(Method::DELETE, "/bucket", "").await;
    assert_eq!(full.refusal(), (409, "BucketNotEmpty".to_owned()));
    site.call(Method::DELETE, "/bucket/key", "").await;
    assert_eq!(site.call(Method::DELETE, "/bucket", "").await.status, 204);
    let gone = site.call(Method::GET, "/bucket", "").await;
    assert_eq!(gone.refusal(), (404, "NoSuchBucket".to_owned()));
    assert_eq!(gone.element("BucketName"), "bucket");
}

#[tokio::test]
async fn buckets_of_other_users_are_closed() {
    let site = Site::new(1, 0).with_bucket().await;
    site.call(Method::PUT, "/bucket/key", "secret").await;
    let taken = site.call_as("bob", Method::PUT, "/bucket", &[], "").await;
    assert_eq!(taken.refusal(), (409, "BucketAlreadyExists".to_owned()));
    for (method, target) in [
        (Method::GET, "/bucket"),
        (Method::GET, "/bucket/key"),
        (Method::PUT, "/bucket/key"),
        (Method::DELETE, "/bucket/key"),
        (Method::DELETE, "/bucket"),
        (Method::GET, "/bucket?uploads"),
        (Method::POST, "/bucket/key?uploads"),
        (Method::GET, "/bucket?location"),
        (Method::GET, "/bucket/missing"),
    ] {
        let got = site.call_as("bob", method.clone(), target, &[], "").await;
        assert_eq!(
            got.refusal(),
            (403, "AccessDenied".to_owned()),
            "{method} {target}"
        );
    }
    let head = site
        .call_as("bob", Method::HEAD, "/bucket/key", &[], "")
        .await;
    assert_eq!((head.status.as_u16(), head.body.len()), (403, 0));
    let root = site
        .call_as("root", Method::GET, "/bucket/key", &[], "")
        .await;
    assert_eq!(root.body, "secret");
    let listed = site.call_as("bob", Method::GET, "/", &[], "").await;
    assert!(!listed.text().contains("<Bucket>"));
}

#[tokio::test]
async fn the_expected_bucket_owner_is_checked() {
    let site = Site::new(1, 0).with_bucket().await;
    let owner = async |name: &str| {
        site.call_with(
            Method::GET,
            "/bucket",
            &[("x-amz-expected-bucket-owner", name)],
            "",
        )
        .await
    };
    for own in ["alice", "000000000002"] {
        assert_eq!(owner(own).await.status, 200, "{own}");
    }
    for other in ["bob", "000000000003"] {
        let refused = (403, "AccessDenied".to_owned());
        assert_eq!(owner(other).await.refusal(), refused, "{other}");
    }
    let invalid = (400, "InvalidBucketOwnerAWSAccountID".to_owned());
    assert_eq!(owner("0003").await.refusal(), invalid);
}

#[tokio::test]
async fn buckets_are_listed_page_by_page() {
    let site = Site::new(1, 0);
    for name in ["/aaa", "/bbb", "/ccc"] {
        site.call(Method::PUT, name, "").await;
    }
    let first = site.call(Method::GET, "/?max-buckets=2", "").await;
    assert_eq!(first.text().matches("<Bucket>").count(), 2);
    let token = first.element("ContinuationToken");
    let second = format!("/?continuation-token={token}&max-buckets=2");
    let second = site.call(Method::GET, &second, "").await;
    assert_eq!(second.element("Name"), "ccc");
    assert_eq!(second.element("ContinuationToken"), "");
}

/// The command of the write contains the ID of the bucket, so a row of the last second suffices.
#[tokio::test]
async fn a_write_uses_the_cached_bucket() {
    let site = Site::new(1, 0).with_bucket().await;
    let asked = || site.metadata.answered();
    let put = async || site.call(Method::PUT, "/bucket/key", "x").await.status;
    assert_eq!(put().await, 200);
    let before = asked();
    assert_eq!(put().await, 200);
    let gone = site.call(Method::DELETE, "/bucket/key", "").await;
    assert_eq!((gone.status.as_u16(), asked() - before), (204, 0));
    site.clock.advance(cairn_identity::tuning::CACHED_FOR);
    assert_eq!(put().await, 200);
    assert!(asked() > before);
}

/// The SDKs for Go and PHP find the region of a bucket with an unsigned request.
#[tokio::test]
async fn a_refused_head_bucket_returns_the_region() {
    let site = Site::new(1, 0).with_bucket().await;
    let unsigned = Request::head("/bucket").header("host", "localhost");
    let unsigned = unsigned.body(Body::empty()).unwrap();
    let refused = site.gateway.respond(unsigned).await;
    assert_eq!(refused.status(), 403);
    assert_eq!(refused.headers()["x-amz-bucket-region"], "us-east-1");
}

#[tokio::test]
async fn buckets_may_be_called_like_paths_of_the_server() {
    let site = Site::new(1, 0);
    let unsigned = async |method: Method, target: &str| {
        let request = Request::builder().method(method).uri(target);
        let request = request.header("host", "s3.test");
        let request = request.header("content-length", "0").body(Body::empty());
        site.gateway.respond(request.unwrap()).await.status()
    };
    for (bucket, target) in [("/metrics", "/metrics"), ("/health", "/health/live")] {
        assert_eq!(site.call(Method::PUT, bucket, "").await.status, 200);
        let key = format!("{bucket}/live");
        assert_eq!(site.call(Method::PUT, &key, "mine").await.status, 200);
        assert_eq!(site.call(Method::GET, &key, "").await.body, "mine");
        assert_eq!(site.call(Method::HEAD, bucket, "").await.status, 200);
        for method in [Method::GET, Method::HEAD] {
            assert_eq!(unsigned(method, target).await, 200, "{target}");
        }
        assert_eq!(unsigned(Method::PUT, target).await, 403, "{target}");
        assert_eq!(
            unsigned(Method::GET, &key.replace("live", "other")).await,
            403
        );
        assert_eq!(
            unsigned(Method::GET, &format!("{target}?AWSAccessKeyId=a")).await,
            403
        );
    }
}

/// The global endpoint of AWS accepts them too. SDKs compare the answers about the region of a bucket.
#[tokio::test]
async fn a_location_constraint_of_aws_is_the_region_of_the_bucket_in_every_answer() {
    let site = Site::new(1, 0).with_bucket().await;
    for (bucket, location, region) in [
        ("/one", "eu-central-1", "eu-central-1"),
        ("/two", "EU", "eu-west-1"),
    ] {
        let body = format!(
            "<CreateBucketConfiguration><LocationConstraint>{location}</LocationConstraint>\
             </CreateBucketConfiguration>"
        );
        assert_eq!(site.call(Method::PUT, bucket, body).await.status, 200);
        let got = site
            .call(Method::GET, &format!("{bucket}?location"), "")
            .await;
        assert!(
            got.text().contains(&format!(">{location}<")),
            "{}",
            got.text()
        );
        for (method, query) in [(Method::HEAD, ""), (Method::GET, "?list-type=2")] {
            let got = site.call(method, &format!("{bucket}{query}"), "").await;
            assert_eq!(got.header("x-amz-bucket-region"), region);
        }
        let denied = site.call_as("bob", Method::HEAD, bucket, &[], "").await;
        assert_eq!(denied.status, 403);
        assert_eq!(denied.header("x-amz-bucket-region"), region);
        let target = format!("/?bucket-region={region}");
        let listed = site.call(Method::GET, &target, "").await;
        assert_eq!(listed.element("BucketRegion"), region);
        assert_eq!(listed.element("Name"), bucket.trim_start_matches('/'));
        assert_eq!(listed.text().matches("<Bucket>").count(), 1);
    }
}

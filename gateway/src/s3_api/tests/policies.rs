//! Bucket policies and requests without a signature.

use bytes::Bytes;
use cairn_s3::digest::{Algorithm, Checksum};
use http::{Method, Request};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::fakes::{Got, Site};

const BOB: &str = "arn:aws:iam::000000000003:root";

/// A statement about the bucket and its objects.
fn statement(effect: &str, principal: &str, action: &str) -> Value {
    let principal = match principal {
        "*" => json!("*"),
        arn => json!({ "AWS": arn }),
    };
    let resource = ["arn:aws:s3:::bucket", "arn:aws:s3:::bucket/*"];
    json!({
        "Sid": format!("{effect}1"), "Effect": effect, "Principal": principal, "Action": action, "Resource": resource,
    })
}

fn policy(statements: &[Value]) -> String {
    json!({ "Version": "2012-10-17", "Statement": statements }).to_string()
}

async fn put_policy(site: &Site, policy: String) -> Got {
    site.call(Method::PUT, "/bucket?policy", policy).await
}

/// Replaces the policy: bob gets actions on all objects of the bucket, if the conditions are met.
pub(super) async fn allow_bob(site: &Site, actions: &[&str], condition: Value) {
    let statement = json!({
        "Effect": "Allow", "Principal": { "AWS": BOB }, "Action": actions,
        "Resource": "arn:aws:s3:::bucket/*", "Condition": condition,
    });
    let put = put_policy(site, policy(&[statement])).await;
    assert_eq!(put.status, 204, "{}", put.text());
}

/// Returns the status of a request of bob.
async fn bob(site: &Site, method: Method, target: &str) -> u16 {
    let got = site.call_as("bob", method, target, &[], "").await;
    got.status.as_u16()
}

async fn unsigned(site: &Site, method: Method, target: &str, body: &'static str) -> Got {
    let request = Request::builder().method(method).uri(target);
    let request = request.header("host", "s3.test").body(Bytes::new());
    site.send(request.unwrap(), Bytes::from(body)).await
}

#[tokio::test]
async fn a_policy_is_stored_as_it_was_sent() {
    let site = Site::new(1, 0).with_bucket().await;
    let text = format!(" {}\n", policy(&[statement("Allow", BOB, "s3:GetObject")]));
    let got = site.call(Method::GET, "/bucket?policy", "").await;
    assert_eq!(got.refusal(), (404, "NoSuchBucketPolicy".to_owned()));
    assert_eq!(put_policy(&site, text.clone()).await.status, 204);
    let got = site.call(Method::GET, "/bucket?policy", "").await;
    assert_eq!(
        (got.text(), got.header("content-type")),
        (text, "application/json")
    );
    let got = site.call(Method::DELETE, "/bucket?policy", "").await;
    assert_eq!(got.status, 204);
    let got = site.call(Method::GET, "/bucket?policy", "").await;
    assert_eq!(got.refusal(), (404, "NoSuchBucketPolicy".to_owned()));
}

#[tokio::test]
async fn a_malformed_policy_is_refused_with_the_reason() {
    let site = Site::new(1, 0).with_bucket().await;
    for (document, reason) in [
        ("{".to_owned(), "not valid JSON"),
        (policy(&[json!({ "Effect": "Allow" })]), "Principal"),
        (
            policy(&[statement("Allow", BOB, "s3:GetObject")]).replace(":::bucket", ":::other"),
            "other",
        ),
    ] {
        let got = put_policy(&site, document).await;
        assert_eq!(got.refusal(), (400, "MalformedPolicy".to_owned()));
        assert!(got.element("Message").contains(reason), "{}", got.text());
    }
}

#[tokio::test]
async fn a_policy_gives_another_account_what_it_names() {
    let site = Site::new(1, 0).with_bucket().await;
    site.call(Method::PUT, "/bucket/key", "content").await;
    assert_eq!(bob(&site, Method::GET, "/bucket/key").await, 403);
    let allow = statement("Allow", BOB, "s3:GetObject");
    assert_eq!(put_policy(&site, policy(&[allow])).await.status, 204);
    assert_eq!(bob(&site, Method::GET, "/bucket/key").await, 200);
    assert_eq!(bob(&site, Method::HEAD, "/bucket/key").await, 200);
    for (method, target) in [
        (Method::GET, "/bucket"),
        (Method::PUT, "/bucket/key"),
        (Method::DELETE, "/bucket/key"),
        (Method::GET, "/bucket?policy"),
        (Method::PUT, "/bucket?policy"),
        (Method::DELETE, "/bucket?policy"),
        (Method::DELETE, "/bucket"),
    ] {
        assert_eq!(
            bob(&site, method.clone(), target).await,
            403,
            "{method} {target}"
        );
    }
}

/// The gateway authorizes small writes with a row of the bucket that it has cached.
#[tokio::test]
async fn a_new_deny_applies_to_the_next_write_through_another_gateway() {
    let site = Site::new(1, 0).with_bucket().await;
    let allow = policy(&[statement("Allow", BOB, "s3:*")]);
    assert_eq!(put_policy(&site, allow).await.status, 204);
    assert_eq!(bob(&site, Method::PUT, "/bucket/key").await, 200);
    let other = site.another_gateway();
    let got = other.call(Method::DELETE, "/bucket?policy", "").await;
    assert_eq!(got.status, 204);
    assert_eq!(bob(&site, Method::PUT, "/bucket/key").await, 403);
    assert_eq!(bob(&site, Method::DELETE, "/bucket/key").await, 403);
    // A change that does not concern the write does not disturb it.
    assert_eq!(
        site.call(Method::PUT, "/bucket/key", "one").await.status,
        200
    );
    let tags = "<Tagging><TagSet></TagSet></Tagging>";
    assert_eq!(
        other
            .call(Method::PUT, "/bucket?tagging", tags)
            .await
            .status,
        204
    );
    assert_eq!(
        site.call(Method::PUT, "/bucket/key", "two").await.status,
        200
    );
    assert_eq!(
        site.call(Method::GET, "/bucket/key", "").await.text(),
        "two"
    );
}

#[tokio::test]
async fn everyone_can_read_what_a_policy_makes_public() {
    let site = Site::new(1, 0).with_bucket().await;
    site.call(Method::PUT, "/bucket/key", "content").await;
    let got = unsigned(&site, Method::GET, "/bucket/key", "").await;
    assert_eq!(got.refusal(), (403, "AccessDenied".to_owned()));
    let is_public = async || {
        let status = site.call(Method::GET, "/bucket?policyStatus", "").await;
        status.element("IsPublic")
    };
    assert_eq!(is_public().await, "false");
    let public = policy(&[statement("Allow", "*", "s3:GetObject")]);
    assert_eq!(put_policy(&site, public).await.status, 204);
    let got = unsigned(&site, Method::GET, "/bucket/key", "").await;
    assert_eq!((got.status.as_u16(), got.text().as_str()), (200, "content"));
    for (method, target) in [
        (Method::PUT, "/bucket/key"),
        (Method::DELETE, "/bucket/key"),
        (Method::GET, "/bucket/key?acl"),
        (Method::GET, "/bucket"),
        (Method::GET, "/"),
        (Method::PUT, "/another"),
    ] {
        let got = unsigned(&site, method.clone(), target, "").await;
        assert_eq!(
            got.refusal(),
            (403, "AccessDenied".to_owned()),
            "{method} {target}"
        );
    }
    assert_eq!(is_public().await, "true");
}

/// AWS's own examples have both forms, and clients encode the header in different ways.
#[tokio::test]
async fn a_policy_limits_the_source_of_copies() {
    let site = Site::new(1, 0).with_bucket().await;
    for key in ["/bucket/open/a", "/bucket/shut/a"] {
        site.call(Method::PUT, key, "content").await;
    }
    let copy = async |from: &str| {
        let source = [("x-amz-copy-source", from)];
        let got = site
            .call_with(Method::PUT, "/bucket/copy", &source, "")
            .await;
        got.status.as_u16()
    };
    for pattern in ["bucket/shut/*", "/bucket/shut/*"] {
        let mut deny = statement("Deny", "*", "s3:PutObject");
        deny["Condition"] = json!({ "StringLike": { "s3:x-amz-copy-source": pattern } });
        assert_eq!(put_policy(&site, policy(&[deny])).await.status, 204);
        for denied in ["/bucket/shut/a", "bucket/shut/a", "bucket%2Fsh%75t/a"] {
            assert_eq!(copy(denied).await, 403, "{pattern} {denied}");
        }
        assert_eq!(copy("/bucket/open/a").await, 200, "{pattern}");
    }
}

#[tokio::test]
async fn each_key_of_a_batch_is_authorized_on_its_own() {
    let site = Site::new(1, 0).with_bucket().await;
    for key in ["/bucket/open/a", "/bucket/shut/b"] {
        site.call(Method::PUT, key, "content").await;
    }
    let mut allow = statement("Allow", BOB, "s3:DeleteObject");
    allow["Resource"] = json!("arn:aws:s3:::bucket/open/*");
    assert_eq!(put_policy(&site, policy(&[allow])).await.status, 204);
    let batch =
        "<Delete><Object><Key>shut/b</Key></Object><Object><Key>open/a</Key></Object></Delete>";
    let sum = Sha256::digest(batch);
    let sum = Checksum::new(Algorithm::Sha256, &sum).unwrap().to_base64();
    let headers = [("x-amz-checksum-sha256", sum.as_str())];
    let got = site
        .call_as("bob", Method::POST, "/bucket?delete", &headers, batch)
        .await;
    assert_eq!(got.status, 200);
    let text = got.text();
    assert!(
        text.contains("<Deleted><Key>open/a</Key></Deleted>"),
        "{text}"
    );
    assert!(
        text.contains("<Key>shut/b</Key><Code>AccessDenied</Code>"),
        "{text}"
    );
    assert_eq!(
        site.call(Method::HEAD, "/bucket/shut/b", "").await.status,
        200
    );
    assert_eq!(
        site.call(Method::HEAD, "/bucket/open/a", "").await.status,
        404
    );
}

#[tokio::test]
async fn whoever_began_an_upload_can_abort_it() {
    let site = Site::new(1, 0).with_bucket().await;
    let put = statement("Allow", BOB, "s3:PutObject");
    assert_eq!(
        put_policy(&site, policy(std::slice::from_ref(&put)))
            .await
            .status,
        204
    );
    let begin = async |name: &str| {
        let got = site
            .call_as(name, Method::POST, "/bucket/key?uploads", &[], "")
            .await;
        format!("/bucket/key?uploadId={}", got.element("UploadId"))
    };
    let (own, other) = (begin("bob").await, begin("alice").await);
    assert_eq!(bob(&site, Method::GET, &own).await, 200);
    assert_eq!(bob(&site, Method::GET, &other).await, 403);
    assert_eq!(bob(&site, Method::DELETE, &other).await, 403);
    let deny = statement("Deny", BOB, "s3:AbortMultipartUpload");
    put_policy(&site, policy(&[put.clone(), deny])).await;
    assert_eq!(bob(&site, Method::DELETE, &own).await, 403);
    put_policy(&site, policy(&[put])).await;
    assert_eq!(bob(&site, Method::DELETE, &own).await, 204);
}

#[tokio::test]
async fn conditions_see_the_request_and_not_what_the_client_claims() {
    let site = Site::new(1, 0).with_bucket().await;
    site.call(Method::PUT, "/bucket/private/x", "content").await;
    let mut list = statement("Allow", BOB, "s3:ListBucket");
    list["Condition"] = json!({ "StringLike": { "s3:prefix": "public/*" } });
    put_policy(&site, policy(&[list])).await;
    assert_eq!(bob(&site, Method::GET, "/bucket?prefix=public/").await, 200);
    assert_eq!(
        bob(&site, Method::GET, "/bucket?prefix=private/").await,
        403
    );
    assert_eq!(bob(&site, Method::GET, "/bucket").await, 403);
    for key in ["x", "y"] {
        let target = format!("/bucket/private/{key}?prefix=public/");
        assert_eq!(bob(&site, Method::GET, &target).await, 403);
    }
    let mut read = statement("Allow", BOB, "s3:GetObject");
    read["Condition"] = json!({ "StringEquals": { "aws:RequestedRegion": "eu-central-1" } });
    put_policy(&site, policy(&[read.clone()])).await;
    assert_eq!(bob(&site, Method::GET, "/bucket/private/x").await, 403);
    read["Condition"] = json!({ "StringEquals": { "aws:RequestedRegion": "us-east-1" } });
    put_policy(&site, policy(&[read])).await;
    assert_eq!(bob(&site, Method::GET, "/bucket/private/x").await, 200);
}

#[tokio::test]
async fn a_denial_comes_before_the_error_about_an_unknown_encryption() {
    let site = Site::new(1, 0).with_bucket().await;
    let headers = [("x-amz-server-side-encryption", "AES192")];
    let put = async || {
        site.call_as("bob", Method::PUT, "/bucket/a", &headers, "")
            .await
            .status
    };
    for (operator, status) in [("StringEquals", 403), ("StringNotEquals", 400)] {
        let condition = json!({ operator: { "s3:x-amz-server-side-encryption": "AES256" } });
        allow_bob(&site, &["s3:PutObject"], condition).await;
        assert_eq!(put().await, status, "{operator}");
    }
}

//! Clear text never takes the place of encrypted content, and `--encrypt` is a setting of the store.

use cairn_identity::tuning::CACHED_FOR;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use http::Method;
use serde_json::json;

use crate::fakes::{Got, Site, pattern};
use crate::settings::Settings;

const METHOD: &str = "x-amz-server-side-encryption";
const SOURCE: &str = "x-amz-copy-source";

async fn put(site: &Site, key: &str, headers: &[(&str, &str)]) -> Got {
    let target = format!("/bucket/{key}");
    site.call_with(Method::PUT, &target, headers, pattern(100))
        .await
}

async fn encryption(site: &Site, key: &str) -> String {
    let got = site.call(Method::GET, &format!("/bucket/{key}"), "").await;
    assert_eq!(got.status, 200, "{}", got.text());
    got.header(METHOD).to_owned()
}

/// Returns a site with the objects `plain` and `secret`.
async fn site() -> Site {
    let site = Site::new(1, 0).with_bucket().await;
    assert_eq!(put(&site, "plain", &[]).await.status, 200);
    let secret = put(&site, "secret", &[(METHOD, "aws:kms")]).await;
    assert_eq!(secret.status, 200);
    site
}

async fn begin_upload(site: &Site, key: &str) -> String {
    let target = format!("/bucket/{key}?uploads");
    let id = site.call(Method::POST, &target, "").await;
    format!("/bucket/{key}?uploadId={}", id.element("UploadId"))
}

async fn copy_part(site: &Site, upload: &str, number: u32, source: &str) -> Got {
    let target = format!("{upload}&partNumber={number}");
    site.call_with(Method::PUT, &target, &[(SOURCE, source)], "")
        .await
}

async fn complete(site: &Site, upload: &str, part: &Got) {
    let parts = format!(
        "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{}</ETag></Part></CompleteMultipartUpload>",
        part.element("ETag")
    );
    let completed = site.call(Method::POST, upload, parts).await;
    assert_eq!(completed.status, 200, "{}", completed.text());
}

async fn commit(site: &Site, operation: serde_json::Value) -> Got {
    let operations = json!({"operations": [operation]}).to_string();
    site.call(Method::POST, "/v1/buckets/bucket/commit", operations)
        .await
}

#[tokio::test]
async fn every_write_over_an_encrypted_object_is_encrypted() {
    let site = site().await;
    assert_eq!(put(&site, "secret", &[]).await.header(METHOD), "AES256");
    let source = [(SOURCE, "/bucket/plain")];
    let copied = site.call_with(Method::PUT, "/bucket/secret", &source, "");
    assert_eq!(copied.await.header(METHOD), "AES256");
    let upload = begin_upload(&site, "secret").await;
    let part = copy_part(&site, &upload, 1, "/bucket/plain").await;
    complete(&site, &upload, &part).await;
    assert_eq!(encryption(&site, "secret").await, "AES256");
    let committed = commit(&site, json!({"put": {"key": "secret", "base64": "MTc="}})).await;
    assert_eq!(committed.status, 200, "{}", committed.text());
    assert_eq!(encryption(&site, "secret").await, "AES256");

    assert_eq!(put(&site, "plain", &[]).await.header(METHOD), "");
    site.call(Method::DELETE, "/bucket/secret", "").await;
    assert_eq!(put(&site, "secret", &[]).await.header(METHOD), "");
}

#[tokio::test]
async fn a_write_that_cannot_encrypt_does_not_replace_an_encrypted_object() {
    let site = site().await;
    for kind in ["copy", "rename"] {
        let refused = commit(&site, json!({kind: {"key": "secret", "from": "plain"}})).await;
        assert_eq!(refused.status, 400);
        assert!(
            refused.text().contains("is not encrypted"),
            "{}",
            refused.text()
        );
    }
    let chunks = site.call(
        Method::POST,
        "/cas/objects/bucket/secret",
        r#"{"chunks":[]}"#,
    );
    let chunks = chunks.await;
    assert!(
        chunks.text().contains("must be encrypted"),
        "{}",
        chunks.text()
    );
    assert_eq!(encryption(&site, "secret").await, "aws:kms");
}

#[tokio::test]
async fn an_encrypted_source_encrypts_an_upload_without_parts() {
    let site = site().await;
    let upload = begin_upload(&site, "copy").await;
    let (first, second) = tokio::join!(
        copy_part(&site, &upload, 1, "/bucket/secret"),
        copy_part(&site, &upload, 2, "/bucket/secret"),
    );
    assert_eq!([first.header(METHOD), second.header(METHOD)], ["AES256"; 2]);
    complete(&site, &upload, &first).await;
    let got = site.call(Method::GET, "/bucket/copy", "").await;
    assert!(got.body == pattern(100) && got.header(METHOD) == "AES256");

    let upload = begin_upload(&site, "mixed").await;
    assert_eq!(
        copy_part(&site, &upload, 1, "/bucket/plain").await.status,
        200
    );
    let refused = copy_part(&site, &upload, 2, "/bucket/secret").await;
    assert_eq!(refused.refusal(), (400, "InvalidRequest".to_owned()));
    assert!(refused.element("Message").contains("--sse"));
}

#[tokio::test]
async fn a_store_without_encryption_does_not_look_up_replaced_objects() {
    let site = Site::new(1, 0).with_bucket().await;
    put(&site, "key", &[]).await;
    let before = site.metadata.answered();
    assert_eq!(put(&site, "key", &[]).await.status, 200);
    assert_eq!(site.metadata.answered(), before);
}

/// Releases before 0.6.0 created no key for SSE-C, and another gateway can write the first encrypted object.
#[tokio::test]
async fn the_commit_notices_an_encrypted_object_that_the_gateway_did_not_expect() {
    let other = site().await;
    let is_encrypted =
        |command: &Command| matches!(command, Command::PutObject(put) if put.key == "secret");
    let encrypted = other.metadata.log().into_iter().find(is_encrypted).unwrap();
    let site = Site::new(1, 0).with_bucket().await;
    site.metadata.run(encrypted);
    assert_eq!(put(&site, "secret", &[]).await.status, 503);
    assert_eq!(put(&site, "secret", &[]).await.header(METHOD), "AES256");
}

#[tokio::test]
async fn a_gateway_without_the_option_follows_the_store() {
    let site = Site::new(1, 0).with_bucket().await;
    for (encrypts, expected) in [(true, "AES256"), (false, "")] {
        site.metadata
            .run(Command::PutSafeguards(wire::PutSafeguards {
                encrypts: Some(encrypts),
                ..wire::PutSafeguards::default()
            }));
        site.clock.advance(CACHED_FOR);
        let written = put(&site, &encrypts.to_string(), &[]).await;
        assert_eq!(written.header(METHOD), expected);
    }
}

#[tokio::test]
async fn a_site_adopts_the_encryption_of_another_unless_its_option_forbids_that() {
    for (encrypts, is_adopted) in [(None, true), (Some(false), false)] {
        let settings = Settings {
            encrypts,
            ..Settings::default()
        };
        let site = Site::with_settings(1, 0, settings);
        let service = &site.gateway.inner.service;
        service.follow_encrypting_site().await.unwrap();
        let stored = site.metadata.cluster().safeguards.unwrap_or_default();
        assert_eq!(stored.encrypts, is_adopted);
    }
}

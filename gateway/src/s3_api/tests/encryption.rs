//! Encrypted objects: SSE-S3, SSE-KMS and SSE-C.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use cairn_wire::metadata::entry::Command;
use http::Method;

use super::multipart;
use crate::fakes::{Call, Got, Site, pattern};
use crate::settings::Settings;

const METHOD: &str = "x-amz-server-side-encryption";
const KMS_KEY: &str = "x-amz-server-side-encryption-aws-kms-key-id";
const CONTEXT: &str = "x-amz-server-side-encryption-context";
const CUSTOMER_MD5: &str = "x-amz-server-side-encryption-customer-key-md5";
const MIB: usize = 1 << 20;

/// Headers of a request.
type Headers = Vec<(String, String)>;

fn headers(all: &[(&str, &str)]) -> Headers {
    let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    all.iter().map(owned).collect()
}

/// The headers with a key of a client. Those for the source of a copy begin with `x-amz-copy-source-`.
fn customer(start: &str, byte: u8) -> Headers {
    let key = [byte; 32];
    let name = |end: &str| format!("{start}server-side-encryption-customer-{end}");
    vec![
        (name("algorithm"), "AES256".to_owned()),
        (name("key"), STANDARD.encode(key)),
        (name("key-md5"), STANDARD.encode(cairn_digest::Md5::of(key))),
    ]
}

/// The ways to encrypt an object: what a write sends, and what a read needs.
fn kinds() -> [(&'static str, Headers, Headers); 4] {
    [
        ("none", Vec::new(), Vec::new()),
        ("S3", headers(&[(METHOD, "AES256")]), Vec::new()),
        ("KMS", headers(&[(METHOD, "aws:kms")]), Vec::new()),
        ("C", customer("x-amz-", 7), customer("x-amz-", 7)),
    ]
}

async fn site() -> Site {
    let settings = Settings {
        customer_keys_over_http: true,
        ..Settings::default()
    };
    Site::with_settings(2, 1, settings).with_bucket().await
}

async fn call(
    site: &Site,
    method: Method,
    target: &str,
    headers: &[(String, String)],
    body: impl Into<Bytes>,
) -> Got {
    let headers = headers
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    let headers: Vec<_> = headers.collect();
    site.call_with(method, target, &headers, body).await
}

async fn put(site: &Site, key: &str, headers: &[(String, String)], body: Vec<u8>) -> Got {
    let put = call(site, Method::PUT, key, headers, body).await;
    assert_eq!(put.status, 200, "{}", put.text());
    put
}

async fn change_key(site: &Site, id: &str, change: &str) -> Got {
    let change = format!(r#"{{"change":"{change}"}}"#);
    let target = format!("/v1/keys/{id}");
    let changed = site.call_as("root", Method::POST, &target, &[], change);
    let changed = changed.await;
    site.clock.advance(cairn_identity::tuning::CACHED_FOR);
    changed
}

async fn create_key(site: &Site, id: &str) {
    let new = format!(r#"{{"id":"{id}"}}"#);
    let created = site.call_as("root", Method::POST, "/v1/keys", &[], new);
    assert_eq!(created.await.status, 200);
}

#[tokio::test]
async fn objects_of_every_kind_and_length_are_read_back() {
    let site = site().await;
    for (kind, write, read) in kinds() {
        for length in [0, 100, 4_090, 65_521, 3 * MIB + 1] {
            let body = pattern(length);
            let wrote = put(&site, "/bucket/key", &write, body.clone()).await;
            let got = call(&site, Method::GET, "/bucket/key", &read, "").await;
            assert!(got.body == body && got.whole, "{kind} {length}");
            let head = call(&site, Method::HEAD, "/bucket/key", &read, "").await;
            assert_eq!(head.header("content-length"), length.to_string());
            let md5 = hex::encode(cairn_digest::Md5::of(&body));
            for response in [&wrote, &got, &head] {
                let is_md5 = response.header("etag") == format!("\"{md5}\"");
                assert_eq!(is_md5, matches!(kind, "none" | "S3"), "{kind}");
                assert_eq!(response.header("etag"), wrote.header("etag"));
                let (method, key, md5) = match kind {
                    "S3" => ("AES256", "", ""),
                    "KMS" => ("aws:kms", "aws/s3", ""),
                    "C" => ("", "", write[2].1.as_str()),
                    _ => ("", "", ""),
                };
                assert_eq!(response.header(METHOD), method, "{kind}");
                assert_eq!(response.header(KMS_KEY), arn_of(key), "{kind}");
                assert_eq!(response.header(CUSTOMER_MD5), md5, "{kind}");
            }
            if length < 3 {
                continue;
            }
            let (from, to) = (length / 3, length - 2);
            let mut range = read.clone();
            range.push(("range".to_owned(), format!("bytes={from}-{to}")));
            let got = call(&site, Method::GET, "/bucket/key", &range, "").await;
            assert_eq!(got.status, 206);
            assert!(got.body == body[from..=to], "{kind} {length}");
        }
    }
}

/// A range needs only the cells that hold it.
#[tokio::test]
async fn a_short_range_of_a_long_object_costs_one_read() {
    let site = site().await;
    let encrypted = headers(&[(METHOD, "AES256")]);
    put(&site, "/bucket/key", &encrypted, pattern(20 * MIB)).await;
    let before = site.disks.reads().0;
    let range = headers(&[("range", "bytes=10000000-10000009")]);
    let got = call(&site, Method::GET, "/bucket/key", &range, "").await;
    assert!(got.body == pattern(20 * MIB)[10_000_000..10_000_010]);
    assert!(
        site.disks.reads().0 - before <= 2,
        "{}",
        site.disks.reads().0 - before
    );
}

#[tokio::test]
async fn an_object_with_the_key_of_a_client_is_useless_without_it() {
    let site = site().await;
    put(&site, "/bucket/key", &customer("x-amz-", 7), pattern(9_000)).await;
    put(&site, "/bucket/plain", &[], pattern(10)).await;
    let attributes = "/bucket/key?attributes";
    let wanted = ("x-amz-object-attributes".to_owned(), "ETag".to_owned());
    for (key, status) in [
        (Vec::new(), 400),
        (customer("x-amz-", 8), 400),
        (customer("x-amz-", 7), 200),
    ] {
        let with = |more: &[(String, String)]| [&key[..], more].concat();
        for (method, target) in [
            (Method::GET, "/bucket/key"),
            (Method::HEAD, "/bucket/key"),
            (Method::GET, attributes),
        ] {
            let got = call(
                &site,
                method,
                target,
                &with(std::slice::from_ref(&wanted)),
                "",
            )
            .await;
            assert_eq!(got.status, status, "{target}: {}", got.text());
        }
        let source = if key.is_empty() {
            Vec::new()
        } else {
            customer("x-amz-copy-source-", if status == 200 { 7 } else { 8 })
        };
        let source = [source, headers(&[("x-amz-copy-source", "bucket/key")])].concat();
        let copied = call(&site, Method::PUT, "/bucket/copy", &source, "").await;
        assert_eq!(copied.status, status, "{}", copied.text());
    }
    let surplus = call(
        &site,
        Method::GET,
        "/bucket/plain",
        &customer("x-amz-", 7),
        "",
    )
    .await;
    assert_eq!(surplus.refusal(), (400, "InvalidRequest".to_owned()));
    let anonymous = site.call(Method::GET, "/bucket/copy", "").await;
    assert!(anonymous.body == pattern(9_000));
    assert_eq!(anonymous.header(METHOD), "AES256");
}

#[tokio::test]
async fn a_key_of_a_client_needs_a_secure_connection() {
    let site = Site::new(1, 0).with_bucket().await;
    for method in [Method::PUT, Method::GET] {
        let got = call(&site, method, "/bucket/key", &customer("x-amz-", 7), "").await;
        assert_eq!(got.refusal(), (400, "InvalidRequest".to_owned()));
        assert!(got.text().contains("secure connection"), "{}", got.text());
    }
}

/// Copies from and to every kind. Between two keys of the cluster, no byte is written again.
#[tokio::test]
async fn copies_between_all_kinds() {
    let site = site().await;
    for (from, write, _) in kinds() {
        for length in [10, 200_000] {
            let body = pattern(length);
            let etag = put(&site, "/bucket/source", &write, body.clone()).await;
            for (to, ask, read) in kinds() {
                let mut asked = ask.clone();
                if from == "C" {
                    asked.extend(customer("x-amz-copy-source-", 7));
                }
                asked.extend(headers(&[("x-amz-copy-source", "bucket/source")]));
                let before = site.disks.uploads().0;
                let copied = call(&site, Method::PUT, "/bucket/copy", &asked, "").await;
                let what = format!("{from} to {to}: {}", copied.text());
                assert_eq!(copied.status, 200, "{what}");
                let log = site.metadata.log();
                let is_reference = matches!(log.last(), Some(Command::CopyObject(_)));
                let shares = match from {
                    "none" => to == "none",
                    "C" => false,
                    _ => to != "C",
                };
                assert_eq!(is_reference, shares, "{what}");
                assert_eq!(
                    site.disks.uploads().0 == before,
                    shares || length == 10,
                    "{what}"
                );
                let got = call(&site, Method::GET, "/bucket/copy", &read, "").await;
                assert!(got.body == body, "{what}");
                assert_eq!(copied.header(METHOD), got.header(METHOD), "{what}");
                let is_s3 = to == "S3" || (from != "none" && to == "none");
                assert_eq!(got.header(METHOD) == "AES256", is_s3, "{what}");
                let md5 = hex::encode(cairn_digest::Md5::of(&body));
                let is_md5 = got.header("etag") == format!("\"{md5}\"");
                assert_eq!(is_md5, matches!(to, "none" | "S3"), "{what}");
                if from == to && from == "KMS" {
                    assert_eq!(got.header("etag"), etag.header("etag"), "{what}");
                }
                // The next copy would keep the encryption of this one.
                site.call(Method::DELETE, "/bucket/copy", "").await;
            }
        }
    }
}

#[tokio::test]
async fn the_parts_of_an_upload_share_its_key() {
    let site = site().await;
    let (first, second) = (pattern(5 * MIB + 3), pattern(100));
    for (kind, write, read) in kinds() {
        let target = "/bucket/key?uploads";
        let created = call(&site, Method::POST, target, &write, "").await;
        assert_eq!(created.status, 200, "{}", created.text());
        let id = created.element("UploadId");
        let part = |number: u32| format!("/bucket/key?partNumber={number}&uploadId={id}");
        let one = call(&site, Method::PUT, &part(1), &read, first.clone()).await;
        let two = call(&site, Method::PUT, &part(2), &read, second.clone()).await;
        assert_eq!(one.status, 200, "{}", one.text());
        if kind == "C" {
            for wrong in [Vec::new(), customer("x-amz-", 8)] {
                let refused = call(&site, Method::PUT, &part(3), &wrong, "third").await;
                assert_eq!(refused.status, 400, "{}", refused.text());
            }
        } else if kind == "KMS" {
            let piece = call(&site, Method::GET, &format!("{}&part", part(2)), &[], "").await;
            assert_eq!(piece.status, 200, "{}", piece.text());
            assert!(piece.body == second);
        }
        let again = call(&site, Method::PUT, &part(2), &read, second.clone()).await;
        assert_eq!(again.header("etag"), two.header("etag"), "{kind}");
        let parts = [(1, one.header("etag")), (2, two.header("etag"))];
        // The key is not needed, because the upload names no checksum algorithm.
        let done = multipart::complete(&site, &id, &parts).await;
        assert_eq!(done.status, 200, "{}", done.text());
        let again = multipart::complete(&site, &id, &parts).await;
        assert_eq!(again.element("ETag"), done.element("ETag"));
        let whole = [&first[..], &second].concat();
        let got = call(&site, Method::GET, "/bucket/key", &read, "").await;
        assert!(got.body == whole, "{kind}");
        let border = first.len();
        let mut range = read.clone();
        range.push((
            "range".to_owned(),
            format!("bytes={}-{}", border - 70_000, border + 9),
        ));
        let got = call(&site, Method::GET, "/bucket/key", &range, "").await;
        assert!(got.body == whole[border - 70_000..border + 10], "{kind}");
        let got = call(&site, Method::GET, "/bucket/key?partNumber=2", &read, "").await;
        assert!(got.body == second, "{kind}");
    }
}

#[tokio::test]
async fn an_upload_with_checksums_is_completed_with_its_key() {
    let site = site().await;
    let key = customer("x-amz-", 7);
    let begun = [&key[..], &headers(&[("x-amz-checksum-algorithm", "CRC32")])].concat();
    let created = call(&site, Method::POST, "/bucket/key?uploads", &begun, "").await;
    let id = created.element("UploadId");
    let target = format!("/bucket/key?partNumber=1&uploadId={id}");
    let part = call(&site, Method::PUT, &target, &key, "part").await;
    let etag = part.header("etag").to_owned();
    let refused = multipart::complete(&site, &id, &[(1, &etag)]).await;
    assert_eq!(refused.refusal(), (400, "InvalidRequest".to_owned()));
    let list = format!(
        "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    );
    let target = format!("/bucket/key?uploadId={id}");
    for (byte, status) in [(8, 400), (7, 200)] {
        let key = customer("x-amz-", byte);
        let done = call(&site, Method::POST, &target, &key, list.clone()).await;
        assert_eq!(done.status, status, "{}", done.text());
    }
}

#[tokio::test]
async fn ranges_of_encrypted_objects_become_parts() {
    let site = site().await;
    let body = pattern(6 * MIB);
    for (from, write, _) in kinds() {
        put(&site, "/bucket/source", &write, body.clone()).await;
        for (to, ask, read) in kinds() {
            let created = call(&site, Method::POST, "/bucket/key?uploads", &ask, "").await;
            let id = created.element("UploadId");
            let target = format!("/bucket/key?partNumber=1&uploadId={id}");
            let mut asked = read.clone();
            if from == "C" {
                asked.extend(customer("x-amz-copy-source-", 7));
            }
            asked.extend(headers(&[
                ("x-amz-copy-source", "bucket/source"),
                ("x-amz-copy-source-range", "bytes=70000-5999999"),
            ]));
            let copied = call(&site, Method::PUT, &target, &asked, "").await;
            let what = format!("{from} to {to}: {}", copied.text());
            assert_eq!(copied.status, 200, "{what}");
            let etag = copied.element("ETag").replace("&quot;", "");
            let done = multipart::complete(&site, &id, &[(1, &etag)]).await;
            assert_eq!(done.status, 200, "{what} {}", done.text());
            let got = call(&site, Method::GET, "/bucket/key", &read, "").await;
            assert!(got.body == body[70_000..6_000_000], "{what}");
        }
    }
}

fn rule(algorithm: &str, more: &str) -> String {
    format!(
        "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
         <SSEAlgorithm>{algorithm}</SSEAlgorithm></ApplyServerSideEncryptionByDefault>{more}</Rule>\
         </ServerSideEncryptionConfiguration>"
    )
}

#[tokio::test]
async fn the_bucket_decides_if_the_request_does_not() {
    let site = site().await;
    let target = "/bucket?encryption";
    let got = site.call(Method::GET, target, "").await;
    let missing = "ServerSideEncryptionConfigurationNotFoundError";
    assert_eq!(got.refusal(), (404, missing.to_owned()));
    let with_key = rule("aws:kms", "<BucketKeyEnabled>true</BucketKeyEnabled>");
    assert_eq!(site.call(Method::PUT, target, with_key).await.status, 200);
    let got = site.call(Method::GET, target, "").await;
    assert_eq!(got.element("SSEAlgorithm"), "aws:kms");
    assert_eq!(got.element("BucketKeyEnabled"), "true");
    for key in ["/bucket/a", "/bucket/b"] {
        let wrote = put(&site, key, &[], pattern(10)).await;
        assert_eq!(wrote.header(METHOD), "aws:kms");
        let flag = "x-amz-server-side-encryption-bucket-key-enabled";
        assert_eq!(wrote.header(flag), "true");
        // The second read finds the bucket key in the cache, the first one does not.
        let other = site.another_gateway();
        assert!(other.call(Method::GET, key, "").await.body == pattern(10));
        assert!(site.call(Method::GET, key, "").await.body == pattern(10));
    }
    let asked = put(
        &site,
        "/bucket/c",
        &headers(&[(METHOD, "AES256")]),
        pattern(10),
    )
    .await;
    assert_eq!(asked.header(METHOD), "AES256");
    let blocked = rule(
        "AES256",
        "<BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes>",
    );
    assert_eq!(site.call(Method::PUT, target, blocked).await.status, 200);
    let refused = call(&site, Method::PUT, "/bucket/d", &customer("x-amz-", 7), "").await;
    assert_eq!(refused.refusal(), (403, "AccessDenied".to_owned()));
    assert_eq!(site.call(Method::DELETE, target, "").await.status, 204);
    assert_eq!(
        put(&site, "/bucket/e", &[], pattern(10))
            .await
            .header(METHOD),
        ""
    );
}

/// The metadata refuses the command, because the gateway decided with the old settings.
#[tokio::test]
async fn an_upload_that_missed_a_new_default_is_sent_again() {
    let site = site().await;
    put(&site, "/bucket/a", &[], pattern(10)).await;
    let other = site.another_gateway();
    let set = other.call(Method::PUT, "/bucket?encryption", rule("AES256", ""));
    assert_eq!(set.await.status, 200);
    let missed = site.call(Method::PUT, "/bucket/a", "clear text").await;
    assert_eq!(missed.refusal(), (503, "ServiceUnavailable".to_owned()));
    let again = put(&site, "/bucket/a", &[], pattern(20)).await;
    assert_eq!(again.header(METHOD), "AES256");
}

#[tokio::test]
async fn a_copy_onto_itself_gives_an_object_the_new_default_of_its_bucket() {
    let site = site().await;
    put(&site, "/bucket/key", &[], b"a".to_vec()).await;
    let copy = headers(&[("x-amz-copy-source", "bucket/key")]);
    let copied = async || call(&site, Method::PUT, "/bucket/key", &copy, "").await;
    let refused = copied().await.refusal();
    assert_eq!(refused, (400, "InvalidRequest".to_owned()));
    let set = site.call(Method::PUT, "/bucket?encryption", rule("AES256", ""));
    assert_eq!(set.await.status, 200);
    let copied = copied().await;
    assert_eq!(copied.status, 200, "{}", copied.text());
    let head = site.call(Method::HEAD, "/bucket/key", "").await;
    assert_eq!(head.header(METHOD), "AES256");
}

#[tokio::test]
async fn a_gateway_can_encrypt_everything() {
    let settings = Settings {
        encrypts: Some(true),
        ..Settings::default()
    };
    let site = Site::with_settings(1, 0, settings).with_bucket().await;
    assert_eq!(
        put(&site, "/bucket/a", &[], pattern(10))
            .await
            .header(METHOD),
        "AES256"
    );
    let got = site.call(Method::GET, "/bucket?encryption", "").await;
    assert_eq!(got.element("SSEAlgorithm"), "AES256");
}

/// Returns how responses name a KMS key. The text is empty without one.
fn arn_of(key: &str) -> String {
    match key {
        "" => String::new(),
        _ => format!("arn:aws:kms:us-east-1:000000000002:key/{key}"),
    }
}

/// Terraform compares the name in the response with that in its configuration.
#[tokio::test]
async fn a_kms_key_is_shown_by_its_arn_however_it_was_named() {
    let site = site().await;
    create_key(&site, "photos").await;
    let arn = arn_of("photos");
    for name in ["photos", "alias/photos", arn.as_str()] {
        let with = headers(&[(METHOD, "aws:kms"), (KMS_KEY, name)]);
        let wrote = put(&site, "/bucket/key", &with, b"a".to_vec()).await;
        let head = site.call(Method::HEAD, "/bucket/key", "").await;
        let begun = call(&site, Method::POST, "/bucket/key?uploads", &with, "").await;
        for response in [&wrote, &head, &begun] {
            assert_eq!(response.header(KMS_KEY), arn, "{name}");
        }
    }
}

#[tokio::test]
async fn a_kms_key_can_be_rotated_disabled_and_deleted() {
    let site = site().await;
    let with = headers(&[(METHOD, "aws:kms"), (KMS_KEY, "photos/2026")]);
    let unknown = call(&site, Method::PUT, "/bucket/a", &with, "a").await;
    assert_eq!(unknown.refusal(), (400, "KMS.NotFoundException".to_owned()));
    let message = unknown.element("Message");
    assert!(message.contains("photos/2026"), "{message}");
    create_key(&site, "photos/2026").await;
    put(&site, "/bucket/a", &with, b"a".to_vec()).await;
    assert_eq!(change_key(&site, "photos/2026", "rotate").await.status, 200);
    let before = site.metadata.log().len();
    put(&site, "/bucket/b", &with, b"b".to_vec()).await;
    let read = async |key: &str| site.call(Method::GET, key, "").await;
    assert_eq!(read("/bucket/a").await.body, "a");
    assert_eq!(read("/bucket/b").await.body, "b");
    assert_eq!(
        site.metadata.log().len(),
        before + 1,
        "nothing was encrypted again"
    );
    for (change, code) in [
        ("disable", "KMS.DisabledException"),
        ("delete", "KMS.KMSInvalidStateException"),
    ] {
        assert_eq!(change_key(&site, "photos/2026", change).await.status, 200);
        assert_eq!(read("/bucket/a").await.refusal(), (400, code.to_owned()));
        let head = site.call(Method::HEAD, "/bucket/a", "").await;
        assert_eq!(head.header(KMS_KEY), arn_of("photos/2026"));
        assert_eq!(change_key(&site, "photos/2026", "enable").await.status, 200);
        assert_eq!(read("/bucket/b").await.body, "b");
    }
    let new = r#"{"id":"alias/other"}"#;
    let refused = site.call_as("root", Method::POST, "/v1/keys", &[], new);
    let refused = refused.await;
    assert_eq!(refused.status, 400, "{}", refused.text());
    let refused = change_key(&site, "aws/s3", "disable").await;
    assert_eq!(refused.status, 400, "{}", refused.text());
}

#[tokio::test]
async fn an_object_remembers_its_encryption_context() {
    let site = site().await;
    let context = STANDARD.encode(r#"{"team":"blue"}"#);
    let with = headers(&[(METHOD, "aws:kms"), (CONTEXT, &context)]);
    let wrote = put(&site, "/bucket/a", &with, b"a".to_vec()).await;
    assert_eq!(wrote.header(CONTEXT), context);
    let got = site.call(Method::GET, "/bucket/a", "").await;
    assert_eq!((got.header(CONTEXT), got.text().as_str()), ("", "a"));
}

/// The hash of an encrypted chunk is no proof of knowing the object.
#[tokio::test]
async fn the_chunk_api_does_not_show_encrypted_chunks() {
    let site = site().await;
    put(&site, "/bucket/plain", &[], pattern(9_000)).await;
    put(
        &site,
        "/bucket/a",
        &headers(&[(METHOD, "AES256")]),
        pattern(9_000),
    )
    .await;
    let hashes: Vec<String> = (site.metadata.chunks().iter())
        .map(|chunk| hex::encode(&chunk.sha256))
        .collect();
    assert_eq!(hashes.len(), 2);
    let mut statuses = Vec::new();
    for hash in &hashes {
        let got = site
            .call(Method::GET, &format!("/cas/chunks/{hash}"), "")
            .await;
        statuses.push(got.status.as_u16());
    }
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 404]);
    let document = rule("AES256", "");
    let set = site.call(Method::PUT, "/bucket?encryption", document).await;
    assert_eq!(set.status, 200);
    let object = r#"{"chunks":[]}"#;
    let refused = site
        .call(Method::POST, "/cas/objects/bucket/b", object)
        .await;
    assert_eq!(refused.status, 400, "{}", refused.text());
}

/// The key may change between the row of the object and its bytes.
#[tokio::test]
async fn a_source_that_changes_during_a_copy_is_read_with_its_new_key() {
    let site = site().await;
    let with = headers(&[(METHOD, "AES256")]);
    put(&site, "/bucket/a", &with, b"old".to_vec()).await;
    let other = site.another_gateway();
    let log = site.metadata.log();
    let Some(Command::PutObject(put)) = log.last().cloned() else {
        panic!("{log:?}");
    };
    let is_copy = |call: Call<'_>| matches!(call, Call::Propose(Command::CopyObject(_)));
    site.metadata.before(is_copy, move |metadata| {
        // The same bytes as another version.
        metadata.run(Command::PutObject(put));
    });
    let copy = headers(&[("x-amz-copy-source", "bucket/a")]);
    let copied = call(&site, Method::PUT, "/bucket/b", &copy, "").await;
    assert_eq!(copied.status, 200, "{}", copied.text());
    assert_eq!(other.call(Method::GET, "/bucket/b", "").await.body, "old");
}

/// The document that gives an object a KMS key.
fn kms_update(key: &str, more: &str) -> String {
    let arn = format!("arn:aws:kms:us-east-1:000000000001:key/{key}");
    format!(
        "<ObjectEncryption><SSE-KMS><KMSKeyArn>{arn}</KMSKeyArn>{more}</SSE-KMS></ObjectEncryption>"
    )
}

#[tokio::test]
async fn a_stored_object_gets_another_kms_key_and_nothing_else_changes() {
    let site = site().await;
    create_key(&site, "first").await;
    create_key(&site, "second").await;
    let bucket_key = "<BucketKeyEnabled>true</BucketKeyEnabled>";
    let steps = [("first", ""), ("second", bucket_key), ("second", "")];
    for (kind, write, _) in kinds() {
        if matches!(kind, "none" | "C") {
            continue;
        }
        for length in [100, 200_000] {
            let body = pattern(length);
            put(&site, "/bucket/key", &write, body.clone()).await;
            let before = site.call(Method::HEAD, "/bucket/key", "").await;
            let uploads = site.disks.uploads().0;
            site.clock.advance(std::time::Duration::from_secs(5));
            for (key, more) in steps {
                let document = kms_update(key, more);
                let target = "/bucket/key?encryption&versionId=null";
                let updated = site.call(Method::PUT, target, document).await;
                assert_eq!(updated.status, 200, "{}", updated.text());
                let other = site.another_gateway();
                let got = other.call(Method::GET, "/bucket/key", "").await;
                assert!(got.whole && got.body == body, "{kind} {length} {key}");
                assert_eq!(got.header(METHOD), "aws:kms");
                assert_eq!(got.header(KMS_KEY), arn_of(key));
                for name in ["etag", "last-modified"] {
                    assert_eq!(got.header(name), before.header(name), "{kind} {name}");
                }
            }
            assert_eq!(site.disks.uploads().0, uploads);
            // The ETag of a copy depends on its own encryption.
            let copy = headers(&[("x-amz-copy-source", "bucket/key"), (METHOD, "AES256")]);
            let copied = call(&site, Method::PUT, "/bucket/copy", &copy, "").await;
            let md5 = hex::encode(cairn_digest::Md5::of(&body));
            assert!(copied.text().contains(&md5), "{}", copied.text());
            assert!(site.call(Method::GET, "/bucket/copy", "").await.body == body);
        }
    }
    assert_eq!(change_key(&site, "second", "disable").await.status, 200);
    let got = site.call(Method::GET, "/bucket/key", "").await;
    assert_eq!(got.refusal(), (400, "KMS.DisabledException".to_owned()));
}

#[tokio::test]
async fn only_objects_with_a_key_of_the_cluster_get_another_one() {
    let site = site().await;
    create_key(&site, "first").await;
    for (kind, write, _) in kinds() {
        put(&site, &format!("/bucket/{kind}"), &write, pattern(10)).await;
    }
    for (object, key, status, code) in [
        ("none", "first", 400, "InvalidRequest"),
        ("C", "first", 400, "InvalidRequest"),
        ("missing", "first", 404, "NoSuchKey"),
        ("S3", "missing", 400, "KMS.NotFoundException"),
    ] {
        let target = format!("/bucket/{object}?encryption");
        let refused = site.call(Method::PUT, &target, kms_update(key, "")).await;
        assert_eq!(refused.refusal(), (status, code.to_owned()), "{object}");
    }
    let target = "/bucket/S3?encryption";
    let other = site.call_as("bob", Method::PUT, target, &[], kms_update("first", ""));
    assert_eq!(other.await.refusal(), (403, "AccessDenied".to_owned()));
    let got = site.call(Method::GET, "/bucket/S3", "").await;
    assert_eq!(got.header(METHOD), "AES256");
}

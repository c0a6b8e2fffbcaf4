//! Form uploads.

use std::time::{Duration, UNIX_EPOCH};

use aws_sigv4::sign::v4::{calculate_signature, generate_signing_key};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use cairn_s3::Timestamp;
use cairn_wire::metadata::entry::Command;
use http::{Method, Request};

use crate::fakes::{Got, Site, pattern};

/// A form for `/bucket`, whose policy allows exactly its fields.
struct Posted<'a> {
    site: &'a Site,
    user: &'a str,
    target: &'a str,
    fields: Vec<(&'a str, &'a str)>,
    /// Further conditions of the policy.
    conditions: &'a str,
    headers: Vec<(&'a str, &'a str)>,
    file: Vec<u8>,
}

impl<'a> Posted<'a> {
    fn new(site: &'a Site, fields: &[(&'a str, &'a str)], file: impl Into<Vec<u8>>) -> Self {
        Self {
            site,
            user: "alice",
            target: "/bucket",
            fields: fields.to_vec(),
            conditions: "[\"starts-with\", \"$key\", \"\"]",
            headers: Vec::new(),
            file: file.into(),
        }
    }

    /// Returns the fields that sign the form.
    fn signed(&self) -> Vec<(&'static str, String)> {
        let signer = self.site.signer(self.user);
        let date = Timestamp::from_millis(signer.now_ms).to_basic();
        let scope = format!("{}/us-east-1/s3/aws4_request", &date[..8]);
        let mut signed = vec![
            ("x-amz-algorithm", "AWS4-HMAC-SHA256".to_owned()),
            ("x-amz-credential", format!("{}/{scope}", signer.access_key)),
            ("x-amz-date", date),
        ];
        let own = self.fields.iter().map(|(name, _)| *name);
        let names = own
            .filter(|name| *name != "key")
            .chain(signed.iter().map(|(name, _)| *name));
        let free: String = names
            .map(|name| format!(", [\"starts-with\", \"${name}\", \"\"]"))
            .collect();
        let end = Timestamp::from_millis(signer.now_ms + 60_000).to_iso8601();
        let conditions = format!("{{\"bucket\": \"bucket\"}}, {}{free}", self.conditions);
        let policy = format!("{{\"expiration\": \"{end}\", \"conditions\": [{conditions}]}}");
        let policy = STANDARD.encode(policy);
        let at = UNIX_EPOCH + Duration::from_millis(signer.now_ms);
        let key = generate_signing_key(&signer.secret_key, at, "us-east-1", "s3");
        signed.push((
            "x-amz-signature",
            calculate_signature(key, policy.as_bytes()),
        ));
        signed.push(("policy", policy));
        signed
    }

    fn body(&self, signed: &[(&str, String)]) -> Bytes {
        let mut body = Vec::new();
        let own = self.fields.iter().map(|(name, value)| (*name, *value));
        for (name, value) in own.chain(signed.iter().map(|(name, value)| (*name, value.as_str()))) {
            let head = "Content-Disposition: form-data; name";
            body.extend_from_slice(
                format!("--b\r\n{head}=\"{name}\"\r\n\r\n{value}\r\n").as_bytes(),
            );
        }
        let head = "Content-Disposition: form-data; name=\"file\"; filename=\"cat.jpg\"";
        body.extend_from_slice(format!("--b\r\n{head}\r\n\r\n").as_bytes());
        body.extend_from_slice(&self.file);
        body.extend_from_slice(b"\r\n--b--\r\n");
        body.into()
    }

    async fn send_body(self, body: Bytes) -> Got {
        let mut request = Request::post(self.target)
            .header("host", "s3.test")
            .header("content-type", "multipart/form-data; boundary=b");
        for (name, value) in &self.headers {
            request = request.header(*name, *value);
        }
        self.site
            .send(request.body(Bytes::new()).unwrap(), body)
            .await
    }

    async fn send(self) -> Got {
        let body = self.body(&self.signed());
        self.send_body(body).await
    }
}

fn puts(site: &Site) -> usize {
    let log = site.metadata.log();
    let puts = log
        .iter()
        .filter(|command| matches!(command, Command::PutObject(_)));
    puts.count()
}

#[tokio::test]
async fn a_form_stores_what_a_put_stores() {
    let site = Site::new(2, 1).with_bucket().await;
    for length in [0, 5, 4_097, 60_000, 66_000, 700_000] {
        let file = pattern(length);
        let fields = [
            ("key", "a/${filename}"),
            ("Content-Type", "image/jpeg"),
            ("x-amz-meta-colour", "blue"),
        ];
        let posted = Posted::new(&site, &fields, file.clone()).send().await;
        assert_eq!(posted.status, 204, "{}", posted.text());
        assert_eq!(
            posted.header("location"),
            "http://s3.test/bucket/a%2Fcat.jpg"
        );
        let got = site.call(Method::GET, "/bucket/a/cat.jpg", "").await;
        assert!(got.whole && got.body == file, "{length}");
        assert_eq!(got.header("content-type"), "image/jpeg");
        assert_eq!(got.header("x-amz-meta-colour"), "blue");
        let put = site.call(Method::PUT, "/bucket/put", file).await;
        for name in ["etag", "x-amz-checksum-crc64nvme", "x-amz-checksum-type"] {
            assert_eq!(posted.header(name), put.header(name), "{name}");
        }
    }
}

#[tokio::test]
async fn the_form_chooses_the_answer() {
    let site = Site::new(1, 0).with_bucket().await;
    let fields = [("key", "k"), ("success_action_status", "201")];
    let made = Posted::new(&site, &fields, "x").send().await;
    assert_eq!(made.status, 201);
    assert_eq!(
        (made.element("Bucket"), made.element("Key")),
        ("bucket".into(), "k".into())
    );
    let fields = [
        ("key", "k"),
        ("success_action_redirect", "https://app.example/done"),
    ];
    let sent_on = Posted::new(&site, &fields, "x").send().await;
    assert_eq!(sent_on.status, 303);
    let location = sent_on.header("location");
    assert!(location.starts_with("https://app.example/done?bucket=bucket&key=k&etag=%22"));
}

#[tokio::test]
async fn a_refused_form_stores_nothing() {
    let site = Site::new(2, 1).with_bucket().await;
    let refusal = async |posted: Posted<'_>| posted.send().await.refusal();
    let key = ("key", "k");
    for length in [3, 700_000] {
        let new = |more: &[(&'static str, &'static str)]| {
            let fields = [&[key][..], more].concat();
            Posted::new(&site, &fields, pattern(length))
        };
        for (field, status, code) in [
            (("x-amz-checksum-crc32", "AAAAAA=="), 400, "BadDigest"),
            (
                ("content-md5", "AAAAAAAAAAAAAAAAAAAAAA=="),
                400,
                "BadDigest",
            ),
            (("acl", "public-read"), 400, "AccessControlListNotSupported"),
            (("tagging", "<Tags/>"), 400, "MalformedXML"),
            (("x-amz-storage-class", "SLOW"), 400, "InvalidStorageClass"),
            (
                ("x-amz-server-side-encryption", "AES192"),
                400,
                "InvalidArgument",
            ),
        ] {
            assert_eq!(
                refusal(new(&[field])).await,
                (status, code.to_owned()),
                "{field:?}"
            );
        }
        let limited = Posted {
            conditions: "[\"starts-with\", \"$key\", \"\"], [\"content-length-range\", 0, 2]",
            ..new(&[])
        };
        assert_eq!(refusal(limited).await, (400, "EntityTooLarge".to_owned()));
        let other_key = Posted {
            conditions: "{\"key\": \"other\"}",
            ..new(&[])
        };
        assert_eq!(refusal(other_key).await, (403, "AccessDenied".to_owned()));
        let of_bob = Posted {
            user: "bob",
            ..new(&[])
        };
        assert_eq!(refusal(of_bob).await, (403, "AccessDenied".to_owned()));
        let elsewhere = Posted {
            target: "/nowhere",
            ..new(&[])
        };
        assert_eq!(refusal(elsewhere).await, (403, "AccessDenied".to_owned()));
    }
    assert_eq!(puts(&site), 0);
}

#[tokio::test]
async fn a_form_without_a_valid_signature_is_denied() {
    let site = Site::new(1, 0).with_bucket().await;
    let new = || Posted::new(&site, &[("key", "k")], "x");
    let unsigned = new().body(&[]);
    let got = new().send_body(unsigned).await;
    assert_eq!(got.refusal(), (403, "AccessDenied".to_owned()));
    let mut signed = new().signed();
    signed[3].1 = "0".repeat(64);
    let forged = new().body(&signed);
    let got = new().send_body(forged).await;
    assert_eq!(got.refusal(), (403, "SignatureDoesNotMatch".to_owned()));
    signed[1].1 = signed[1].1.replace("alicekey", "nobody");
    let unknown = new().body(&signed);
    let got = new().send_body(unknown).await;
    assert_eq!(got.refusal(), (403, "InvalidAccessKeyId".to_owned()));
    let signed = new().signed();
    site.clock.advance(Duration::from_secs(60));
    let late = new().body(&signed);
    let got = new().send_body(late).await;
    assert_eq!(got.refusal(), (403, "AccessDenied".to_owned()));
    assert!(got.element("Message").ends_with("Policy expired."));
    assert_eq!(puts(&site), 0);
}

#[tokio::test]
async fn a_form_can_be_conditional() {
    let site = Site::new(1, 0).with_bucket().await;
    let new = || Posted::new(&site, &[("key", "k")], "x");
    let by_header = || Posted {
        headers: vec![("if-none-match", "*")],
        ..new()
    };
    let by_field = Posted::new(&site, &[("key", "k"), ("If-None-Match", "*")], "x");
    assert_eq!(by_header().send().await.status, 204);
    for again in [by_header(), by_field] {
        let refusal = again.send().await.refusal();
        assert_eq!(refusal, (412, "PreconditionFailed".to_owned()));
    }
    assert_eq!(new().send().await.status, 204);
}

#[tokio::test]
async fn a_form_that_breaks_off_leaves_nothing() {
    let site = Site::new(2, 1).with_bucket().await;
    for length in [3, 700_000] {
        let new = || Posted::new(&site, &[("key", "k")], pattern(length));
        let whole = new().body(&new().signed());
        let announced = whole.len().to_string();
        let mut broken = new();
        broken.headers.push(("content-length", &announced));
        let got = broken.send_body(whole.slice(..whole.len() - 12)).await;
        assert_eq!(got.refusal(), (400, "IncompleteBody".to_owned()));
    }
    assert_eq!(puts(&site), 0);
}

#[tokio::test]
async fn a_post_to_a_bucket_that_is_no_form_is_told_so() {
    let site = Site::new(1, 0).with_bucket().await;
    let post = async |name: &str, value: &str, body: &'static str| {
        let request = Request::post("/bucket").header("host", "s3.test");
        let request = request.header(name, value).body(Bytes::new()).unwrap();
        site.send(request, body.into()).await
    };
    let other = post("content-type", "application/x-www-form-urlencoded", "key=k").await;
    assert_eq!(other.refusal(), (412, "PreconditionFailed".to_owned()));
    let empty = post("content-type", "multipart/form-data; boundary=b", "").await;
    assert_eq!(empty.refusal(), (400, "MalformedPOSTRequest".to_owned()));
    let signed = site.call(Method::POST, "/bucket?delete", "<Delete/>").await;
    assert_ne!(signed.refusal().1, "MalformedPOSTRequest");
}

#[tokio::test]
async fn a_fan_out_of_minio_is_refused() {
    let site = Site::new(1, 0).with_bucket().await;
    let fields = [("key", "a"), ("X-Minio-Fanout-List", "{\"key\":\"b\"}")];
    let got = Posted::new(&site, &fields, "x").send().await;
    assert_eq!(got.refusal(), (501, "NotImplemented".to_owned()));
    assert_eq!(site.call(Method::HEAD, "/bucket/a", "").await.status, 404);
}

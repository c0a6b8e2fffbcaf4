//! The values that requests give the keys of conditions in policies.

use std::sync::Arc;

use cairn_policy::{Context as _, Key, Plain, Tagged};
use cairn_requests::{Client, HttpConditions};
use cairn_s3::object_headers::ObjectHeaders;
use cairn_s3::{Head, Op, Timestamp};
use http::{Method, Request};

use crate::fakes::Site;

const SIGNED: &str = "X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=key%2F20300101%2Feu-west-1%2Fs3%2Faws4_request\
                      &X-Amz-Date=20300101T000000Z&X-Amz-Expires=60&X-Amz-SignedHeaders=host&X-Amz-Signature=ff";

fn conditions(op: Op, target: &str) -> HttpConditions {
    let request = Request::builder().method(Method::GET).uri(target);
    let request = request
        .header("host", "s3.test")
        .header("referer", "https://a.test/");
    let (parts, ()) = request.body(()).unwrap().into_parts();
    let head = Head::new(parts.method, &parts.uri, parts.headers).unwrap();
    let client = Client {
        address: Some([192, 0, 2, 1].into()),
        is_secure: true,
        tls_version: Some("1.3"),
        cipher: None,
    };
    let gateway = Site::new(1, 0).gateway.inner;
    let shared = HttpConditions::new(&gateway.service, Arc::new(head), client, Some(op));
    let mut conditions = Arc::into_inner(shared).unwrap();
    conditions.now = Timestamp::from_basic("20300101T000005Z").unwrap();
    conditions
}

#[test]
fn each_key_has_its_part_of_the_request() {
    let list = format!("/bucket?prefix=a%2F&max-keys=7&x-amz-acl=private&{SIGNED}");
    let signed = conditions(Op::ListObjects, &list);
    let plain = conditions(Op::PutObject, "/bucket/key");
    for (key, of_signed, of_plain) in [
        (Plain::SourceIp, Some("192.0.2.1"), Some("192.0.2.1")),
        (Plain::SecureTransport, Some("true"), Some("true")),
        (
            Plain::Referer,
            Some("https://a.test/"),
            Some("https://a.test/"),
        ),
        (Plain::UserAgent, None, None),
        (Plain::RequestedRegion, Some("us-east-1"), Some("us-east-1")),
        (Plain::S3Prefix, Some("a/"), None),
        (Plain::S3MaxKeys, Some("7"), None),
        (Plain::S3Delimiter, None, None),
        (Plain::S3Acl, Some("private"), None),
        (Plain::S3AuthType, Some("REST-QUERY-STRING"), None),
        (Plain::S3SignatureVersion, Some("AWS4-HMAC-SHA256"), None),
        (Plain::S3SignatureAge, Some("5000"), None),
        (
            Plain::S3ObjectCreationOperation,
            Some("false"),
            Some("true"),
        ),
        (Plain::S3CopySource, None, None),
    ] {
        let name = Key::Plain(key);
        assert_eq!(signed.value(&name, 0).as_deref(), of_signed, "{key:?}");
        assert_eq!(plain.value(&name, 0).as_deref(), of_plain, "{key:?}");
        assert_eq!(signed.value(&name, 1), None, "{key:?}");
    }
}

#[test]
fn tags_and_locks_come_from_the_request_that_sets_them() {
    let query = "x-amz-tagging=team%3Dblue%26a%3Db&x-amz-object-lock-mode=GOVERNANCE\
                 &x-amz-object-lock-retain-until-date=2030-01-11T00:00:00Z&x-amz-object-lock-legal-hold=ON";
    let target = format!("/bucket/key?{query}");
    let team = Key::Tag(Tagged::RequestObject, "team".into());
    let keys = Key::Plain(Plain::S3RequestObjectTagKeys);
    let put = conditions(Op::PutObject, &target);
    assert_eq!(put.value(&team, 0).as_deref(), Some("blue"));
    assert_eq!(put.value(&team, 1), None);
    let all: Vec<_> = (0..3).map_while(|index| put.value(&keys, index)).collect();
    assert_eq!(all, ["a", "team"]);
    for (key, value) in [
        (Plain::S3ObjectLockMode, "GOVERNANCE"),
        (
            Plain::S3ObjectLockRetainUntilDate,
            "2030-01-11T00:00:00.000Z",
        ),
        (Plain::S3ObjectLockRemainingRetentionDays, "10"),
        (Plain::S3ObjectLockLegalHold, "ON"),
    ] {
        let key = Key::Plain(key);
        assert_eq!(put.value(&key, 0).as_deref(), Some(value), "{key}");
        // These operations ignore the headers.
        for op in [Op::GetObject, Op::PutObjectTagging, Op::UploadPart] {
            let other = conditions(op, &target);
            assert_eq!(other.value(&key, 0), None, "{key} {op:?}");
            assert_eq!(other.value(&team, 0), None, "{op:?}");
        }
    }
    let copy = conditions(Op::CopyObject, &target);
    assert_eq!(copy.value(&team, 0), None);
    let hold = conditions(Op::PutObjectLegalHold, &target);
    hold.note_document(ObjectHeaders::default());
    let key = Key::Plain(Plain::S3ObjectLockLegalHold);
    assert_eq!(hold.value(&key, 0).as_deref(), Some("OFF"));
}

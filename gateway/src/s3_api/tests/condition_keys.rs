//! The values that the connection and the signature of a request give the keys of conditions in policies.

use std::sync::Arc;

use cairn_policy::{Context as _, Key, Plain};
use cairn_requests::{Client, HttpConditions};
use cairn_s3::{Head, Kind, Op, Query, Timestamp};
use cairn_service::access::BucketAction;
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
        (Plain::S3AuthType, Some("REST-QUERY-STRING"), None),
        (Plain::S3SignatureVersion, Some("AWS4-HMAC-SHA256"), None),
        (Plain::S3SignatureAge, Some("5000"), None),
        // The object service supplies the values about the operation.
        (Plain::S3Prefix, None, None),
        (Plain::S3Acl, None, None),
    ] {
        let name = Key::Plain(key);
        assert_eq!(signed.value(&name, 0).as_deref(), of_signed, "{key:?}");
        assert_eq!(plain.value(&name, 0).as_deref(), of_plain, "{key:?}");
        assert_eq!(signed.value(&name, 1), None, "{key:?}");
    }
}

#[test]
fn each_operation_on_a_bucket_itself_has_an_action() {
    let on_objects = [Op::DeleteObjects, Op::ListMultipartUploads, Op::PostObject];
    let on_buckets = Op::all().filter(|op| op.is_built() && op.kind() == Kind::Bucket);
    for op in on_buckets.filter(|op| !on_objects.contains(op)) {
        let [name] = op.actions(&Query::parse("").unwrap()) else {
            panic!("{op:?} has several actions");
        };
        assert!(BucketAction::parse(name).is_some(), "{op:?}");
    }
}

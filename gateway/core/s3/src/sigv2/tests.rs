//! Tests with URLs that clients have signed, with changes to every part of them, and with the
//! parameters that Version 2 does not sign.

use http::Uri;

use super::*;
use crate::signature_parameters::VERSION_2;
use crate::signed_text::hmac_sha1;
use crate::sigv4::{Authenticated, PayloadSigning, Verifier};
use crate::target::Kind;
use crate::testing::{AKID, NOW, OneKey, SECRET, head, try_head};
use crate::{Op, uri};

/// Ten minutes after [`NOW`].
const EXPIRES: &str = "1369354200";

fn verify_at(head: &Head, now: Timestamp) -> Result<Authenticated, S3Error> {
    Verifier::new(Hosts::new(["cairn.test"]), true).verify(head, &OneKey, now)
}

fn verify(head: &Head) -> Result<Authenticated, S3Error> {
    verify_at(head, NOW)
}

fn refusal(head: &Head) -> Code {
    verify(head).unwrap_err().code()
}

/// A request with a URL that a client has signed.
#[derive(Clone, Debug)]
struct Signed {
    method: String,
    operation: String,
    host: String,
    target: String,
    headers: Vec<(String, String)>,
}

impl Signed {
    fn head(&self) -> Result<Head, S3Error> {
        let mut headers = vec![("host", self.host.as_str())];
        headers.extend(self.headers.iter().map(|(n, v)| (n.as_str(), v.as_str())));
        try_head(&self.method, &self.target, &headers)
    }

    fn is_accepted(&self) -> bool {
        self.head().and_then(|head| verify(&head)).is_ok()
    }

    fn with(&self, header: &str, value: &str) -> Self {
        let mut changed = self.clone();
        changed.headers.push((header.into(), value.into()));
        changed
    }
}

fn of_clients() -> impl Iterator<Item = Signed> {
    let lines = include_str!("tests/clients.txt").lines();
    lines.filter(|line| !line.starts_with('#')).map(|line| {
        let fields: Vec<&str> = line.split(' ').collect();
        let url: Uri = fields[2].parse().unwrap();
        Signed {
            method: fields[0].into(),
            operation: fields[1].into(),
            host: url.authority().unwrap().to_string(),
            target: url.path_and_query().unwrap().to_string(),
            headers: Vec::new(),
        }
    })
}

/// Signs a URL as the specification requires.
fn presigned(method: &str, resource: &str, expires: &str) -> String {
    let text = format!("{method}\n\n\n{expires}\n{resource}");
    let signature = STANDARD.encode(hmac_sha1(&SecretKey::new(SECRET), text.as_bytes()).unwrap());
    let joint = if resource.contains('?') { '&' } else { '?' };
    format!(
        "{resource}{joint}AWSAccessKeyId={AKID}&Expires={expires}&Signature={}",
        uri::encode(&signature)
    )
}

fn get(target: &str) -> Head {
    head("GET", target, &[("host", "localhost:9000")])
}

#[test]
fn urls_of_clients_are_accepted() {
    let mut count = 0;
    for signed in of_clients() {
        let result = verify(&signed.head().unwrap());
        // botocore does not sign the query parameter of these operations.
        let is_covered = ![
            "GetObjectAttributes",
            "GetObjectRetention",
            "GetBucketEncryption",
        ]
        .contains(&signed.operation.as_str());
        match result {
            Ok(authenticated) => {
                assert!(is_covered, "{signed:?}");
                assert_eq!(authenticated.access_key(), AKID);
                assert!(authenticated.is_presigned());
                assert!(matches!(authenticated.payload(), PayloadSigning::Unsigned));
            }
            Err(refused) => {
                assert!(!is_covered, "{refused:?}\n{signed:?}");
                assert_eq!(refused.code(), Code::AccessDenied);
                assert!(refused.message().contains(&signed.operation), "{refused}");
                assert!(refused.message().contains("s3v4"), "{refused}");
            }
        }
        count += 1;
    }
    assert_eq!(count, 51);
}

#[test]
fn headers_in_the_url_may_be_sent_too_and_are_obeyed() {
    let is_described = |signed: &Signed| signed.target.contains("&content-type=text%2Fplain");
    let signed = of_clients().find(is_described).unwrap();
    let head = signed.head().unwrap();
    assert_eq!(head.header("content-type").unwrap(), Some("text/plain"));
    assert_eq!(head.header("x-amz-meta-b").unwrap(), Some("two words"));
    assert!(signed.with("content-type", "text/plain").is_accepted());
    assert!(signed.with("x-amz-meta-b", "two words").is_accepted());
    assert!(!signed.with("content-type", "text/html").is_accepted());
    assert!(!signed.with("x-amz-meta-b", "three words").is_accepted());
}

#[test]
fn every_change_of_a_signed_part_is_refused() {
    for signed in of_clients().filter(Signed::is_accepted) {
        assert!(signed.with("x-amz-cf-id", "added later").is_accepted());
        let mut changes = vec![
            signed.with("content-type", "text/html"),
            signed.with("content-md5", "rL0Y20zC+Fzt72VPzMSk2A=="),
            signed.with("x-amz-copy-source", "/secret-bucket/key"),
            signed.with("x-amz-acl", "public-read"),
        ];
        for method in ["GET", "HEAD", "PUT", "POST", "DELETE"] {
            let mut changed = signed.clone();
            changed.method = method.into();
            changes.extend((method != signed.method).then_some(changed));
        }
        for (from, to) in [
            ("/key", "/kez"),
            ("/bucket", "/bucker"),
            ("%20b", "%20c"),
            (EXPIRES, "1369354201"),
            (AKID, "AKIDEXAMPLF"),
            ("Signature=", "Signature=A"),
            ("versionId=null", "versionId=1"),
            ("versionId=null&", ""),
            ("partNumber=7", "partNumber=8"),
            ("uploadId=id", "uploadId=ie"),
            ("attachment", "inline"),
            ("x-amz-meta-a=1", "x-amz-meta-a=2"),
            ("x-amz-copy-source=bucket", "x-amz-copy-source=secret"),
            ("?", "?acl&"),
            ("?", "?tagging&"),
            ("?", "?versionId=2&"),
            ("?", "?response-content-type=text%2Fhtml&"),
            ("?", "?x-amz-meta-smuggled=1&"),
        ] {
            let mut changed = signed.clone();
            changed.target = signed.target.replacen(from, to, 1);
            changes.extend((changed.target != signed.target).then_some(changed));
        }
        if signed.host != "localhost:9000" && !signed.target.starts_with("/bucket") {
            let mut changed = signed.clone();
            changed.host = "secret.cairn.test:9000".into();
            changes.push(changed);
        }
        for changed in changes {
            assert!(!changed.is_accepted(), "{signed:?}\n{changed:?}");
        }
    }
}

/// The signed text contains the values unescaped, so a later part could be hidden at the end of an
/// earlier value.
#[test]
fn no_signed_part_hides_in_the_value_of_another() {
    let resource = "/bucket/key?response-cache-control=no-store&response-content-type=text/plain";
    let target = presigned("GET", resource, EXPIRES);
    assert!(verify(&get(&target)).is_ok());
    let hidden = target.replace("no-store&", "no-store%26");
    assert_eq!(refusal(&get(&hidden)), Code::InvalidArgument);
    // Most values with an ampersand are harmless.
    let resource = "/bucket/key?response-content-disposition=a&b";
    let target = presigned("GET", resource, EXPIRES).replace("a&b", "a%26b");
    assert!(verify(&get(&target)).is_ok());

    let signed = "x-amz-checksum-crc32:AAAAAA==\nx-amz-meta-a:1";
    let text = format!("PUT\n\n\n{EXPIRES}\n{signed}\n/bucket/key");
    let signature = STANDARD.encode(hmac_sha1(&SecretKey::new(SECRET), text.as_bytes()).unwrap());
    let put = |headers: &str| {
        let signature = uri::encode(&signature);
        let own = format!("AWSAccessKeyId={AKID}&Expires={EXPIRES}&Signature={signature}");
        let target = format!("/bucket/key?{own}&{headers}");
        try_head("PUT", &target, &[("host", "h")]).and_then(|head| verify(&head))
    };
    assert!(put("x-amz-checksum-crc32=AAAAAA==&x-amz-meta-a=1").is_ok());
    let hidden = put("x-amz-checksum-crc32=AAAAAA==%0Ax-amz-meta-a:1");
    assert_eq!(hidden.unwrap_err().code(), Code::InvalidArgument);
}

/// A host below no base domain names no bucket, whatever its first label is.
#[test]
fn the_bucket_of_another_domain_is_no_part_of_the_resource() {
    let target = presigned("GET", "/public/secret/key", EXPIRES).replacen("/public", "", 1);
    for (host, is_accepted) in [("public.cairn.test", true), ("public.example", false)] {
        let head = head("GET", &target, &[("host", host)]);
        assert_eq!(verify(&head).is_ok(), is_accepted, "{host}");
    }
}

#[test]
fn a_url_is_valid_until_it_expires() {
    let head = get(&presigned("GET", "/bucket/key", EXPIRES));
    let at = |seconds: u64| Timestamp::from_millis(seconds * 1_000 + 999);
    assert!(verify_at(&head, Timestamp::from_millis(0)).is_ok());
    assert!(verify_at(&head, at(1_369_354_199)).is_ok());
    let expired = verify_at(&head, at(1_369_354_200)).unwrap_err();
    assert_eq!(expired.code(), Code::AccessDenied);
    assert_eq!(expired.message(), "Request has expired");
    assert_eq!(expired.field("Expires"), Some("2013-05-24T00:10:00.000Z"));
    let late = presigned("GET", "/bucket/key", "99999999999999999");
    assert!(verify(&get(&late)).is_ok());
}

#[test]
fn an_expiry_that_is_no_time_is_refused() {
    for expires in [
        "soon",
        "-1",
        "1e12",
        "%2B9999999999",
        "99999999999999999999",
        "9999999999.5",
    ] {
        let error = verify(&get(&presigned("GET", "/bucket/key", expires))).unwrap_err();
        assert_eq!(error.code(), Code::AccessDenied);
        assert!(error.message().starts_with("Invalid date"), "{error}");
    }
}

#[test]
fn every_parameter_of_the_signature_is_needed() {
    let whole = presigned("GET", "/bucket/key", EXPIRES);
    for name in VERSION_2 {
        let error = verify(&get(&whole.replace(name, "x-other"))).unwrap_err();
        assert_eq!(error.code(), Code::AccessDenied);
        assert!(error.message().contains(name), "{error}");
    }
}

#[test]
fn a_plus_sign_need_not_be_escaped() {
    let with_plus = |signed: &Signed| signed.target.contains("%2B") && signed.is_accepted();
    for signed in of_clients().filter(with_plus) {
        let (rest, signature) = signed.target.split_once("Signature=").unwrap();
        let mut pasted = signed.clone();
        pasted.target = format!("{rest}Signature={}", signature.replace("%2B", "+"));
        assert!(pasted.is_accepted(), "{pasted:?}");
    }
}

#[test]
fn unsigned_parameters_ask_for_no_other_operation() {
    // These operations need the same IAM action with and without the parameter.
    let harmless = [
        Op::GetBucketAnalyticsConfiguration,
        Op::GetBucketInventoryConfiguration,
        Op::GetBucketMetricsConfiguration,
        Op::ListObjectsV2,
    ];
    let mut refused = 0;
    for op in Op::all().filter(|op| op.is_built()) {
        let (signed, added): (Vec<&str>, Vec<&str>) = op
            .selectors()
            .iter()
            .copied()
            .partition(|name| canonical::is_signed(name));
        if added.is_empty() {
            continue;
        }
        let path = match op.kind() {
            Kind::Service => "/",
            Kind::Bucket => "/bucket/",
            Kind::Object => "/bucket/key",
        };
        let resource = match signed.join("&").as_str() {
            "" => path.to_owned(),
            signed => format!("{path}?{signed}"),
        };
        let value = match op {
            Op::ListObjectsV2 => "2",
            Op::ListenBucketNotification | Op::ListenNotification => "s3:ObjectCreated:*",
            _ => "",
        };
        let target = presigned(op.method(), &resource, EXPIRES);
        let target = format!("{target}&{}={value}", added.join("=&"));
        let result = verify(&head(op.method(), &target, &[("host", "localhost:9000")]));
        assert_eq!(result.is_ok(), harmless.contains(&op), "{op:?} {target}");
        if let Err(error) = result {
            assert_eq!(error.code(), Code::AccessDenied, "{op:?}");
            refused += 1;
        }
    }
    assert!(refused > 10);
}

#[test]
fn nobody_adds_a_point_in_time_to_a_url() {
    let target = presigned("GET", "/bucket/key", EXPIRES);
    let host = ("host", "localhost:9000");
    let heads = [
        head("GET", &target, &[host, ("x-cairn-as-of", "1")]),
        head("GET", &format!("{target}&X-Cairn-As-Of=1"), &[host]),
    ];
    assert!(verify(&head("GET", &target, &[host])).is_ok());
    for head in heads {
        assert_eq!(refusal(&head), Code::AccessDenied);
    }
}

#[test]
fn a_hash_of_the_body_is_bound_to_the_signature() {
    let hash = "2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824";
    let text = format!("PUT\n\n\n{EXPIRES}\nx-amz-content-sha256:{hash}\n/bucket/key");
    let signature = STANDARD.encode(hmac_sha1(&SecretKey::new(SECRET), text.as_bytes()).unwrap());
    let target = format!(
        "/bucket/key?AWSAccessKeyId={AKID}&Expires={EXPIRES}&Signature={}",
        uri::encode(&signature)
    );
    let put = |hash| {
        let headers = [
            ("host", "h"),
            ("content-length", "5"),
            ("x-amz-content-sha256", hash),
        ];
        verify(&head("PUT", &target, &headers))
    };
    assert!(matches!(
        put(hash).unwrap().payload(),
        PayloadSigning::Exact(_)
    ));
    assert_eq!(
        put("UNSIGNED-PAYLOAD").unwrap_err().code(),
        Code::SignatureDoesNotMatch
    );
}

#[test]
fn version_2_can_be_switched_off() {
    let head = get(&presigned("GET", "/bucket/key", EXPIRES));
    let verifier = Verifier::new(Hosts::default(), false);
    let error = verifier.verify(&head, &OneKey, NOW).unwrap_err();
    assert_eq!(error.code(), Code::InvalidRequest);
    assert!(error.message().contains("--no-signature-v2"), "{error}");
    assert!(error.message().contains("s3v4"), "{error}");
}

#[test]
fn other_credentials_beside_version_2_are_refused() {
    let target = presigned("GET", "/bucket/key", EXPIRES);
    let both = [
        ("host", "h"),
        ("authorization", "AWS4-HMAC-SHA256 Credential=a"),
    ];
    assert_eq!(refusal(&head("GET", &target, &both)), Code::InvalidArgument);
    assert_eq!(
        refusal(&get(&format!("{target}&X-Amz-Date=1"))),
        Code::InvalidArgument
    );
    let temporary = format!("{target}&x-amz-security-token=t");
    assert_eq!(refusal(&get(&temporary)), Code::InvalidToken);
    let unknown = target.replace(AKID, "AKIDNOBODY");
    assert_eq!(refusal(&get(&unknown)), Code::InvalidAccessKeyId);
}

#[test]
fn the_log_says_what_was_changed() {
    let target = presigned("GET", "/bucket/key", EXPIRES);
    let host = ("host", "localhost:9000");
    for (method, content_type, note) in [
        ("HEAD", None, "method: signed for GET, sent as HEAD"),
        (
            "GET",
            Some(("content-type", "a/b")),
            "content-type: signed without one, sent with \"a/b\"",
        ),
        (
            "PUT",
            Some(("content-type", "a/b")),
            "the client used another secret key, or the request was changed in an unknown way",
        ),
    ] {
        let headers: Vec<(&str, &str)> = [host].into_iter().chain(content_type).collect();
        let error = verify(&head(method, &target, &headers)).unwrap_err();
        assert_eq!(error.note(), Some(note));
        let text = error.field("StringToSign").unwrap();
        assert!(
            text.starts_with(method) && text.ends_with("/bucket/key"),
            "{text}"
        );
    }
}

//! Unsupported requests are refused with the name of the unsupported part and have no effect.

use cairn_compat_suite::{Call, xml};
use cairn_tests::oracle::Observation;
use cairn_tests::s3::{self, make_bucket, must_put};
use cairn_tests::server::Site;

/// Unsupported S3 operations as (method, path, subresource).
const OPERATIONS: &[(&str, &str, &str)] = &[
    ("GET", "b", "abac"),
    ("PUT", "b", "accelerate"),
    ("PUT", "b", "analytics&id"),
    ("PUT", "b", "intelligent-tiering&id"),
    ("GET", "b", "metadataTable"),
    ("PUT", "b", "metrics&id"),
    ("PUT", "b", "abac"),
    ("POST", "b/k", "select&select-type"),
    ("GET", "b/k", "torrent"),
    ("PUT", "b", "no-such-subresource"),
    ("PUT", "b/k", "no-such-subresource"),
    ("DELETE", "b/k", "no-such-subresource"),
];

/// Headers of PutObject with an unsupported effect.
const EFFECTS: [(&str, &str); 4] = [
    ("x-amz-rename-source", "other"),
    ("x-amz-server-side-encryption", "aws:kms:dsse"),
    ("x-amz-object-lock-event-hold", "ON"),
    ("x-amz-write-offset-bytes", "0"),
];

/// Headers that would give access to other users. Buckets without ACLs refuse them.
const ACLS: [(&str, &str); 2] = [
    ("x-amz-acl", "public-read"),
    (
        "x-amz-grant-read",
        "uri=\"http://acs.amazonaws.com/groups/global/AllUsers\"",
    ),
];

/// Headers that ask for the only supported behaviour.
const HARMLESS: [(&str, &str); 3] = [
    ("x-amz-acl", "private"),
    ("x-amz-storage-class", "STANDARD"),
    ("x-amz-bypass-governance-retention", "true"),
];

#[test]
fn unsupported_operations_are_refused_with_status_501() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "b00");
    must_put(&server.client, "b00/k", b"before");
    let mut wrong = Vec::new();
    for &(method, path, sub_resource) in OPERATIONS {
        let call = Call::new(method, &path.replacen('b', "b00", 1));
        let call = sub_resource.split('&').fold(call, |call, name| match name {
            "select-type" => call.query(name, "2"),
            _ => call.query(name, ""),
        });
        let response = server.client.send(&call).expect("the server answers");
        let code = xml::parse(&response.text())
            .ok()
            .and_then(|e| e.child("Code").map(str::to_owned));
        if (response.status, code.as_deref()) != (501, Some("NotImplemented")) {
            wrong.push(format!(
                "{method} {path}?{sub_resource}: {} {code:?}",
                response.status
            ));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    let after = s3::observe(&server.client, "b00/k").expect("the read succeeds");
    assert!(matches!(after, Observation::Present { bytes, .. } if bytes == b"before"));
}

#[test]
fn a_put_with_an_unsupported_header_stores_nothing() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "effects");
    let missing = EFFECTS.map(|header| (header, 501));
    // A client would repeat a request after 501, so that the status for ACLs is 400.
    let acls = ACLS.map(|header| (header, 400));
    for ((name, value), status) in missing.into_iter().chain(acls) {
        let call = s3::put("effects/new", b"x".to_vec()).header(name, value);
        let response = server.client.send(&call).expect("the server answers");
        assert_eq!(response.status, status, "{name}: {}", response.text());
        assert!(response.text().contains(name), "{}", response.text());
    }
    assert_eq!(
        s3::observe(&server.client, "effects/new"),
        Ok(Observation::Absent)
    );
}

#[test]
fn headers_that_ask_for_the_supported_behaviour_are_accepted() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "harmless");
    for (name, value) in HARMLESS {
        let method = if name.contains("bypass") {
            "DELETE"
        } else {
            "PUT"
        };
        let call = Call::new(method, "harmless/k").header(name, value);
        let response = server.client.send(&call).expect("the server answers");
        assert!(
            response.status < 300,
            "{name}: {} {}",
            response.status,
            response.text()
        );
    }
    must_put(&server.client, "harmless/k", b"x");
    let call = Call::new("GET", "harmless/k").query("versionId", "null");
    let response = server.client.send(&call).expect("the server answers");
    assert_eq!((response.status, response.body), (200, b"x".to_vec()));
}

//! Tests of requests that differ from the signed form, but have the same meaning.

use super::*;

const HELLO: &str = "2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824";

/// Returns the request with other values for these headers. `None` removes a header.
fn received(signed: &Head, changes: &[(&'static str, Option<&str>)]) -> Head {
    let mut headers = signed.headers().clone();
    for (name, value) in changes {
        match value {
            Some(value) => drop(headers.insert(*name, value.parse().unwrap())),
            None => drop(headers.remove(*name)),
        }
    }
    let target = match signed.query().raw() {
        "" => signed.path().to_owned(),
        query => format!("{}?{query}", signed.path()),
    };
    Head::new(signed.method().clone(), &target.parse().unwrap(), headers).unwrap()
}

fn signed_for(host: &str) -> Request {
    let mut request = Request::new("GET", "/bucket/a(b)", "");
    request.headers[0].1 = host.into();
    request.header("accept-encoding", "identity")
}

#[test]
fn the_host_may_be_signed_without_its_port() {
    let signed = [
        signed_for("localhost").authorized(),
        signed_for("localhost").presigned("60"),
    ];
    for head in signed {
        for (host, is_accepted) in [
            ("localhost:9000", true),
            ("localhost:443", true),
            ("other:9000", false),
            ("localhost.other:9000", false),
            ("localhost:9000:9000", false),
            ("localhost:x", false),
        ] {
            let result = verify(&received(&head, &[("host", Some(host))]));
            assert_eq!(result.is_ok(), is_accepted, "{host}");
        }
    }
    // If the port was signed, it must match.
    let other_port = received(
        &signed_for("localhost:9000").authorized(),
        &[("host", Some("localhost:9001"))],
    );
    assert_eq!(refusal(&other_port), Code::SignatureDoesNotMatch);
}

#[test]
fn a_proxy_may_replace_the_accepted_encoding() {
    let head = signed_for("localhost:9000").authorized();
    for encoding in [Some("gzip"), Some("gzip, br"), Some(""), None] {
        let changed = received(&head, &[("accept-encoding", encoding)]);
        assert!(verify(&changed).is_ok(), "{encoding:?}");
    }
    // Only the value `identity` is restored.
    let gzip = Request::new("GET", "/bucket/key", "").header("accept-encoding", "gzip");
    let changed = received(&gzip.authorized(), &[("accept-encoding", Some("br"))]);
    assert_eq!(refusal(&changed), Code::SignatureDoesNotMatch);
}

#[test]
fn both_may_come_together_and_nothing_else_with_them() {
    let head = signed_for("localhost")
        .header("x-amz-meta-a", "1")
        .authorized();
    let both = [
        ("host", Some("localhost:9000")),
        ("accept-encoding", Some("gzip")),
    ];
    let changed = received(&head, &both);
    assert!(verify(&changed).is_ok());
    let more = [&both[..], &[("x-amz-meta-a", Some("2"))]].concat();
    assert_eq!(
        refusal(&received(&head, &more)),
        Code::SignatureDoesNotMatch
    );
    for (method, target) in [
        ("HEAD", "/bucket/a(b)"),
        ("GET", "/bucket/a(c)"),
        ("GET", "/bucket/a(b)?versionId=1"),
    ] {
        let method = http::Method::from_bytes(method.as_bytes()).unwrap();
        let target = target.parse().unwrap();
        let other = Head::new(method, &target, changed.headers().clone()).unwrap();
        assert_eq!(refusal(&other), Code::SignatureDoesNotMatch);
    }
}

#[test]
fn the_hash_of_the_body_may_be_in_upper_case() {
    let request = Request::new("PUT", "/bucket/key", "").payload(&HELLO.to_uppercase());
    let head = request.unsigned("content-length", "5").authorized();
    let payload = verify(&head).unwrap();
    let PayloadSigning::Exact(hash) = payload.payload() else {
        panic!("{payload:?}");
    };
    assert_eq!(hex::encode(hash), HELLO);
}

#[test]
fn the_hash_beside_a_read_without_a_body_is_not_compared() {
    for (method, expected) in [
        ("GET", EMPTY_SHA256),
        ("HEAD", EMPTY_SHA256),
        ("PUT", HELLO),
    ] {
        let request = Request::new(method, "/bucket/key", "").payload(HELLO);
        let payload = verify(&request.authorized()).unwrap();
        let PayloadSigning::Exact(hash) = payload.payload() else {
            panic!("{payload:?}");
        };
        assert_eq!(hex::encode(hash), expected, "{method}");
    }
}

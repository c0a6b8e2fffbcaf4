use super::*;
use crate::headers::Demands;
use crate::testing::{head, try_head};

fn code(target: &str, headers: &[(&str, &str)]) -> Code {
    try_head("GET", target, headers).unwrap_err().code()
}

#[test]
fn a_head_keeps_its_raw_path_and_host() {
    let head = head("GET", "/b/a%2Fb?prefix=c", &[("Host", "h:9000")]);
    assert_eq!((head.path(), head.host()), ("/b/a%2Fb", "h:9000"));
    assert_eq!(head.query().get("prefix"), Some("c"));
    let authority = head_without_host("http://h2:9000/b");
    assert_eq!(authority.host(), "h2:9000");
}

fn head_without_host(target: &str) -> Head {
    head("GET", target, &[])
}

#[test]
fn headers_are_hoisted_out_of_the_query() {
    let head = head(
        "PUT",
        "/b/k?x-amz-acl=private&X-Amz-Meta-A=b%20c&X-Amz-Signature=s",
        &[],
    );
    assert_eq!(head.header("x-amz-acl").unwrap(), Some("private"));
    assert_eq!(head.header("x-amz-meta-a").unwrap(), Some("b c"));
    assert_eq!(head.header("x-amz-signature").unwrap(), None);
    assert!(head.is_hoisted(&HeaderName::from_static("x-amz-acl")));
}

#[test]
fn conditions_in_the_query_are_obeyed() {
    let target = "/b/k?If-None-Match=*&if-match=%22a%22&If-Range=%22b%22&x-id=PutObject";
    let put = head("PUT", target, &[]);
    assert_eq!(put.header("if-none-match").unwrap(), Some("*"));
    assert_eq!(put.header("if-match").unwrap(), Some("\"a\""));
    assert_eq!(put.headers().len(), 2);
    let headers = [("if-none-match", "\"other\"")];
    assert_eq!(code(target, &headers), Code::InvalidArgument);
}

#[test]
fn only_version_2_has_its_content_headers_in_the_query() {
    let described = "/b/k?content-type=a%2Fb&Content-MD5=c";
    assert!(head("PUT", described, &[]).headers().is_empty());
    let target = format!("{described}&AWSAccessKeyId=a&Expires=1&Signature=b");
    let put = head("PUT", &target, &[]);
    assert_eq!(put.header("content-type").unwrap(), Some("a/b"));
    assert_eq!(put.header("content-md5").unwrap(), Some("c"));
    // Both values are allowed here. The signature shows which one the client signed.
    let other = head("PUT", &target, &[("content-type", "d/e")]);
    assert_eq!(other.header("content-type").unwrap(), Some("d/e"));
}

/// `getSignedUrl` of @aws-sdk/s3-request-presigner 3.729 and newer.
#[test]
fn a_checksum_in_a_presigned_url_is_no_header() {
    let target = "/b/k?x-amz-checksum-crc32=AAAAAA%3D%3D&X-Amz-Sdk-Checksum-Algorithm=CRC32\
                  &x-amz-checksum-mode=ENABLED";
    let head = head("PUT", target, &[]);
    let names: Vec<&str> = head.headers().keys().map(HeaderName::as_str).collect();
    assert_eq!(names, ["x-amz-checksum-mode"]);
}

/// boto3 moves `ChecksumCRC32` into the URL. A user of the URL can then only send that body.
#[test]
fn a_checksum_in_a_url_of_version_2_is_obeyed() {
    let target = "/b/k?x-amz-checksum-crc32=AAAAAA%3D%3D&x-amz-sdk-checksum-algorithm=CRC32\
                  &AWSAccessKeyId=a&Expires=1&Signature=b";
    let head = head("PUT", target, &[]);
    let names: Vec<&str> = head.headers().keys().map(HeaderName::as_str).collect();
    assert_eq!(names, ["x-amz-checksum-crc32"]);
    let sum = head.header("x-amz-checksum-crc32").unwrap();
    assert_eq!(sum, Some("AAAAAA=="));
}

#[test]
fn a_header_in_both_places_must_say_the_same() {
    let headers = [("x-amz-acl", "private")];
    assert_eq!(
        code("/b/k?x-amz-acl=public-read", &headers),
        Code::InvalidArgument
    );
    let same = head("GET", "/b/k?x-amz-acl=private", &headers);
    assert_eq!(same.header("x-amz-acl").unwrap(), Some("private"));
    assert!(!same.is_hoisted(&HeaderName::from_static("x-amz-acl")));
    assert_eq!(code("/b/k?x-amz-acl=a%0D%0Ab", &[]), Code::InvalidArgument);
    assert_eq!(code("/b/k?x-amz-%20=a", &[]), Code::InvalidArgument);
}

#[test]
fn two_hosts_are_refused() {
    assert_eq!(
        code("/", &[("host", "a"), ("host", "b")]),
        Code::InvalidArgument
    );
}

#[test]
fn a_host_that_is_not_the_targets_is_refused() {
    let target = "http://h:9000/b";
    assert_eq!(
        code(target, &[("host", "other:9000")]),
        Code::InvalidArgument
    );
    assert_eq!(code(target, &[("host", "h")]), Code::InvalidArgument);
    assert_eq!(head("GET", target, &[("host", "H:9000")]).host(), "H:9000");
}

#[test]
fn heads_are_bounded() {
    let long = format!("/{}", "a".repeat(URI_LEN_MAX));
    assert_eq!(code(&long, &[]), Code::InvalidURI);
    let large = "v".repeat(HEADERS_LEN_MAX);
    assert_eq!(
        code("/", &[("x-amz-meta-a", &large)]),
        Code::RequestHeaderSectionTooLarge
    );
    let many = vec![("accept", "a"); HEADERS_COUNT_MAX + 1];
    assert_eq!(code("/", &many), Code::RequestHeaderSectionTooLarge);
}

#[test]
fn a_single_header_is_single() {
    let head = head(
        "GET",
        "/",
        &[
            ("range", " bytes=0-1 "),
            ("if-match", "a"),
            ("if-match", "b"),
        ],
    );
    assert_eq!(head.header("range").unwrap(), Some("bytes=0-1"));
    assert_eq!(head.header("none").unwrap(), None);
    assert_eq!(
        head.header("if-match").unwrap_err().code(),
        Code::InvalidArgument
    );
}

#[test]
fn a_body_is_announced_by_length_or_encoding() {
    let has = |headers: &[(&str, &str)]| head("PUT", "/", headers).has_body();
    assert!(!has(&[]) && !has(&[("content-length", "0")]));
    assert!(has(&[("content-length", "1")]) && has(&[("transfer-encoding", "chunked")]));
    // An invalid length counts as a body.
    assert!(has(&[("content-length", "x")]));
}

#[test]
fn an_empty_option_is_not_set_in_a_header_a_query_or_a_form() {
    for name in UNSET_IF_EMPTY {
        let form = crate::form::testing::form(&[(name, " ")]);
        assert_eq!(form.get(name), None);
        let heads = [
            head("PUT", "/b/k", &[(name, "")]),
            head("PUT", &format!("/b/k?{name}="), &[]),
            form.to_head(&head("POST", "/b", &[])).unwrap(),
        ];
        for head in heads {
            assert_eq!(head.header(name), Ok(None), "{name}");
            assert_eq!(head.session_token(), Ok(None));
            assert_eq!(crate::headers::check(&head), Ok(Demands::default()));
            assert_eq!(crate::api::acl::from_headers(&head), Ok(None));
        }
    }
    assert_eq!(crate::form::testing::form(&[("ACL", "")]).get("acl"), None);
    for name in ["x-amz-copy-source", "if-match", "x-amz-checksum-sha256"] {
        assert_eq!(
            head("PUT", "/b/k", &[(name, "")]).header(name),
            Ok(Some(""))
        );
    }
}

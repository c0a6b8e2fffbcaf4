//! The table of responses, and what each one means.

use super::FailureKind::{
    Expired, Full, Refused, Temporary, Throttled, Unauthenticated, Unrecognized,
};
use super::*;

fn error(code: &str) -> String {
    format!("<?xml version=\"1.0\"?>\n<Error><Code>{code}</Code><Message>Why.</Message></Error>")
}

fn find(status: u16, headers: &[(&str, &str)], body: &str) -> Option<Failure> {
    let header = |name: &str| Some(headers.iter().find(|(one, _)| *one == name)?.1);
    Failure::find(status, header, body.as_bytes())
}

#[test]
fn a_code_decides_whatever_its_status() {
    for (status, code, kind) in [
        (500, "InternalError", Temporary),
        (200, "InternalError", Temporary),
        (400, "RequestTimeout", Temporary),
        (400, "IncompleteBody", Temporary),
        (400, "BadDigest", Temporary),
        (409, "OperationAborted", Temporary),
        (409, "ConditionalRequestConflict", Temporary),
        (503, "SlowDown", Throttled),
        (503, "ServiceUnavailable", Throttled),
        (200, "SlowDown", Throttled),
        (400, "Throttling", Throttled),
        (403, "RequestLimitExceeded", Throttled),
        (507, "XMinioStorageFull", Full),
        (400, "XMinioAdminBucketQuotaExceeded", Full),
        (200, "QuotaExceeded", Full),
        (400, "ExpiredToken", Expired),
        (400, "TokenRefreshRequired", Expired),
        (403, "InvalidTokenId", Expired),
        (403, "RequestTimeTooSkewed", Temporary),
        (400, "RequestExpired", Temporary),
        (403, "InvalidAccessKeyId", Unauthenticated),
        (403, "SignatureDoesNotMatch", Unauthenticated),
        (401, "Unauthorized", Unauthenticated),
        (403, "AccessDenied", Refused),
        (400, "InvalidArgument", Refused),
        (404, "NoSuchBucket", Refused),
        (409, "BucketNotEmpty", Refused),
    ] {
        let failure = find(status, &[], &error(code)).unwrap();
        assert_eq!((failure.kind, failure.code.as_str()), (kind, code));
        assert!(!failure.is_absence() && !failure.is_unsupported(), "{code}");
    }
}

#[test]
fn a_response_without_a_code_is_judged_by_its_status_and_its_body() {
    let page = "<!DOCTYPE html><html><p>Back soon<hr></html>";
    for (status, body, kind) in [
        (502, page, Some(Temporary)),
        (504, "", Some(Temporary)),
        (408, "", Some(Temporary)),
        (429, "", Some(Throttled)),
        (400, "<Error><Code>Requ", Some(Temporary)),
        (403, page, Some(Unrecognized)),
        (401, page, Some(Unrecognized)),
        (403, "error code: 1020", Some(Unrecognized)),
        (401, "", Some(Unauthenticated)),
        (403, "", Some(Refused)),
        (404, "", Some(Refused)),
        (404, page, Some(Unrecognized)),
        (404, "404 page not found", Some(Unrecognized)),
        (200, page, Some(Unrecognized)),
        (200, "<?xml version=\"1.0\"?>  ", Some(Unrecognized)),
        (200, "<Tagging><TagSet></TagSet>", Some(Unrecognized)),
        (200, "\u{feff}<s3:Tagging></s3:Tagging>\n", None),
        (200, "<R><Error><Code>SlowDown</Code></Error></R>", None),
        (200, "<R/>", None),
        (204, "", None),
    ] {
        let found = find(status, &[], body).map(|failure| failure.kind);
        assert_eq!(found, kind, "{status} {body}");
    }
}

#[test]
fn only_specific_refusals_mean_that_a_setting_is_missing() {
    for code in ["NoSuchBucketPolicy", "OwnershipControlsNotFoundError"] {
        assert!(find(404, &[], &error(code)).unwrap().is_absence());
    }
    assert!(find(501, &[], "").unwrap().is_unsupported());
    let of_minio = r#"{"Code":"XMinioAdminNoSuchUser","Message":"a"}"#;
    let description = find(404, &[], of_minio).unwrap().description();
    assert_eq!(description, "XMinioAdminNoSuchUser: a");
}

#[test]
fn the_response_to_a_head_has_only_headers() {
    assert!(find(400, &[], "").unwrap().is_ambiguous());
    let forgotten = find(403, &[("x-minio-error-code", "InvalidAccessKeyId")], "");
    assert_eq!(forgotten.unwrap().with_session_token("token").kind, Expired);
    let page = [("content-type", "text/html"), ("content-length", "9")];
    assert_eq!(find(404, &page, "").unwrap().kind, Unrecognized);
    assert_eq!(find(200, &page, "").unwrap().kind, Unrecognized);
    assert_eq!(find(200, &[page[0], page[1], ("etag", "e")], ""), None);
}

#[test]
fn a_session_token_is_not_quoted() {
    let body = error("Bad:t/k=").replace("Why.", "x-amz-security-token:t/k= t%2Fk%3D");
    let failure = find(403, &[], &body).unwrap().with_session_token("t/k=");
    let expected = "Bad:REDACTED: x-amz-security-token:REDACTED REDACTED";
    assert_eq!(failure.description(), expected);
}

#[test]
fn another_region_is_named() {
    let moved = find(301, &[("x-amz-bucket-region", "eu-west-1")], "");
    let region = "</Code><Region>eu-west-1</Region>";
    let malformed = error("AuthorizationHeaderMalformed").replace("</Code>", region);
    for failure in [moved, find(400, &[], &malformed)] {
        assert!(failure.unwrap().to_string().contains("--region eu-west-1"));
    }
    let unrelated = error("InvalidArgument").replace("</Code>", region);
    assert_eq!(find(400, &[], &unrelated).unwrap().message, "Why.");
}

#[test]
fn a_description_is_one_short_line() {
    let long = error(&"x\ny".repeat(1_000));
    let description = find(400, &[], &long).unwrap().description();
    assert!(description.len() == QUOTED_LEN_MAX && !description.contains('\n'));
}

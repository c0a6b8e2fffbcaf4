use super::*;
use crate::testing::head;

fn judge(name: &str, value: &str) -> Result<Demands, S3Error> {
    check(&head("PUT", "/b/k", &[(name, value)]))
}

#[test]
fn headers_that_ask_for_the_existing_state_are_accepted() {
    for (name, value) in [
        ("x-amz-storage-class", "GLACIER"),
        ("x-amz-request-payer", "requester"),
        ("x-amz-object-ownership", "BucketOwnerEnforced"),
        ("x-amz-bypass-governance-retention", "true"),
        ("x-amz-object-lock-legal-hold", "ON"),
        ("x-amz-optional-object-attributes", "RestoreStatus"),
        ("x-amz-bucket-namespace", "global"),
        ("x-amz-tagging", "a=b"),
        ("x-amz-meta-anything", "at all"),
        ("x-amz-user-agent", "aws-sdk-js"),
        ("x-amz-api-version", "2006-03-01"),
        ("x-amz-te", "append-md5"),
        ("x-amz-checksum-mode", "ENABLED"),
        ("x-amzn-trace-id", "Root=1"),
        ("content-type", "text/plain"),
    ] {
        assert_eq!(
            judge(name, value).unwrap(),
            Demands::default(),
            "{name}: {value}"
        );
    }
}

/// `s3cmd modify` sends the headers of a HEAD request back.
#[test]
fn headers_that_only_responses_have_are_ignored() {
    for (name, value) in [
        ("x-amz-tagging-count", "1"),
        ("x-amz-expiration", "expiry-date=\"x\", rule-id=\"a\""),
        ("x-amz-restore", "ongoing-request=\"false\""),
        ("x-amz-version-id", "null"),
        ("x-amz-request-id", "1"),
        ("x-amz-id-2", "1"),
    ] {
        assert_eq!(judge(name, value), Ok(Demands::default()), "{name}");
    }
}

#[test]
fn a_missing_effect_is_not_implemented_and_named() {
    for (name, value) in [
        ("x-amz-object-lock-event-hold", "ON"),
        ("x-amz-if-match-size", "1"),
        ("x-amz-if-match-last-modified-time", "1"),
        ("x-amz-write-offset-bytes", "5"),
    ] {
        let error = judge(name, value).unwrap_err();
        assert_eq!(error.code(), Code::NotImplemented, "{name}: {value}");
        assert_eq!(error.field("Header"), Some(name.to_lowercase().as_str()));
        let header = format!("The header {name}: {value} is not implemented.");
        assert_eq!(error.message(), header);
    }
}

#[test]
fn secrets_are_named_and_not_repeated() {
    for name in ["x-amz-client-token", "x-amz-mfa", "x-amz-invented-tomorrow"] {
        let error = judge(name, "SECRET").unwrap_err();
        assert_eq!(error.code(), Code::NotImplemented, "{name}");
        assert!(error.message().contains(name), "{error}");
        assert!(!format!("{error:?}").contains("SECRET"), "{error:?}");
    }
}

#[test]
fn a_long_value_is_cut() {
    let error = judge("x-amz-request-payer", &"a".repeat(5_000)).unwrap_err();
    assert!(error.message().len() < 200, "{error}");
}

#[test]
fn an_unknown_checksum_algorithm_is_invalid() {
    let error = judge("x-amz-checksum-foo", "v").unwrap_err();
    assert_eq!(error.code(), Code::InvalidRequest);
}

#[test]
fn an_unknown_header_is_not_implemented() {
    let error = judge("x-amz-invented-tomorrow", "1").unwrap_err();
    assert_eq!(error.code(), Code::NotImplemented);
    assert_eq!(error.field("Header"), Some("x-amz-invented-tomorrow"));
}

#[test]
fn a_value_unknown_to_aws_too_is_invalid() {
    let request_payer = judge("x-amz-request-payer", "owner").unwrap_err();
    assert_eq!(request_payer.code(), Code::InvalidArgument);
}

#[test]
fn hoisted_headers_are_judged_too() {
    let error = check(&head("PUT", "/b/k?X-Amz-Object-Lock-Event-Hold=ON", &[])).unwrap_err();
    assert_eq!(error.field("Header"), Some("x-amz-object-lock-event-hold"));
}

#[test]
fn a_header_given_twice_is_refused() {
    let twice = [
        ("x-amz-request-payer", "requester"),
        ("x-amz-request-payer", "owner"),
    ];
    let error = check(&head("PUT", "/b/k", &twice)).unwrap_err();
    assert_eq!(error.code(), Code::InvalidArgument);
}

#[test]
fn headers_for_the_gateway_are_passed_on() {
    let demands = judge("x-amz-expected-bucket-owner", "123456789012").unwrap();
    assert_eq!(
        demands.expected_bucket_owner.as_deref(),
        Some("123456789012")
    );
}

#[test]
fn the_table_names_each_header_once_in_lower_case() {
    let mut names: Vec<&str> = TABLE.iter().map(|(name, _)| *name).collect();
    assert!(names.iter().all(|name| *name == name.to_lowercase()));
    let count = names.len();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), count);
}

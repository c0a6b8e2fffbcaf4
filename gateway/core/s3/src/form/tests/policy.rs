use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::super::testing::form;
use super::super::{Form, LengthRange, Policy};
use crate::dates::Timestamp;
use crate::error::{Code, S3Error};
use crate::target::BucketName;
use crate::testing::NOW;

const EXPIRATION: &str = "2013-05-25T00:00:00Z";

fn parse(json: &str) -> Result<Policy, S3Error> {
    Policy::parse(&STANDARD.encode(json))
}

fn with(conditions: &str) -> Policy {
    let json = format!("{{\"expiration\": \"{EXPIRATION}\", \"conditions\": [{conditions}]}}");
    parse(&json).unwrap()
}

fn check(conditions: &str, form: &Form) -> Result<LengthRange, S3Error> {
    with(conditions).check(form, &BucketName::parse("photos").unwrap(), NOW)
}

/// Returns the lengths that a condition allows.
pub(super) fn allowed(condition: &str) -> LengthRange {
    check(
        &format!("{{\"bucket\": \"photos\"}}, {condition}"),
        &form(&[]),
    )
    .unwrap()
}

fn denial(conditions: &str, fields: &[(&str, &str)]) -> String {
    let conditions = format!("{{\"bucket\": \"photos\"}}, {conditions}");
    let conditions = conditions.trim_end_matches(", ");
    let error = check(conditions, &form(fields)).unwrap_err();
    assert_eq!(error.code(), Code::AccessDenied);
    let why = error
        .message()
        .strip_prefix("Invalid according to Policy: ");
    why.unwrap().to_owned()
}

#[test]
fn a_form_must_meet_all_conditions() {
    let conditions = r#"{"bUcKeT": "photos"}, ["StArTs-WiTh", "$KeY", "user/"], {"AcL": "private"},
        ["eq", "$Content-Type", "image/png"], ["starts-with", "$x-amz-meta-any", ""]"#;
    let fields = [
        ("key", "user/a"),
        ("acl", "private"),
        ("content-type", "image/png"),
    ];
    assert!(check(conditions, &form(&fields)).is_ok());
    for (at, value, condition) in [
        (0, "User/a", r#"["starts-with", "$KeY", "user/"]"#),
        (1, "Private", r#"["eq", "$AcL", "private"]"#),
        (2, "image/jpeg", r#"["eq", "$Content-Type", "image/png"]"#),
    ] {
        let mut changed = fields;
        changed[at].1 = value;
        let error = check(conditions, &form(&changed)).unwrap_err();
        let message = format!("Invalid according to Policy: Policy Condition failed: {condition}");
        assert_eq!(error.message(), message);
    }
    let quoted = denial(r#"{"x-amz-meta-a": "say \"x\""}"#, &[]);
    assert_eq!(
        quoted,
        r#"Policy Condition failed: ["eq", "$x-amz-meta-a", "say \"x\""]"#
    );
    let no_dollar = denial(r#"["eq", "key", "k"]"#, &[("key", "k")]);
    assert_eq!(no_dollar, r#"Policy Condition failed: ["eq", "key", "k"]"#);
}

#[test]
fn the_bucket_is_that_of_the_url() {
    let field = form(&[("bucket", "other")]);
    assert!(check(r#"{"bucket": "photos"}"#, &field).is_ok());
    let error = check(r#"{"bucket": "other"}"#, &field).unwrap_err();
    assert_eq!(error.code(), Code::AccessDenied);
    let none = check("", &form(&[])).unwrap_err();
    assert_eq!(
        none.message(),
        "Invalid according to Policy: Extra input fields: bucket"
    );
}

#[test]
fn every_field_needs_a_condition() {
    for field in [
        "Content-Type",
        "x-amz-meta-a",
        "success_action_redirect",
        "x-amz-date",
        "Filename",
    ] {
        assert_eq!(
            denial("", &[(field, "x")]),
            format!("Extra input fields: {field}")
        );
    }
    let exempt = [
        ("AWSAccessKeyId", "x"),
        ("Policy", "x"),
        ("signature", "x"),
        ("X-Amz-Signature", "x"),
        ("x-ignore-me", "x"),
        ("x-amz-checksum-sha256", "x"),
        ("Content-MD5", "x"),
    ];
    assert!(check(r#"{"bucket": "photos"}"#, &form(&exempt)).is_ok());
}

#[test]
fn each_type_of_a_list_must_match() {
    let images = r#"["starts-with", "$Content-Type", "image/"]"#;
    let bucket = r#"{"bucket": "photos"}"#;
    let list = form(&[("content-type", "image/png, image/gif")]);
    assert!(check(&format!("{bucket}, {images}"), &list).is_ok());
    assert!(denial(images, &[("content-type", "image/png,text/html")]).contains("failed"));
}

#[test]
fn lengths_are_numbers_or_text_with_numbers() {
    assert_eq!(
        allowed(r#"["content-length-range", 5, 10]"#),
        allowed(r#"["Content-Length-Range", "5", "10"]"#)
    );
    let both = allowed(r#"["content-length-range", 0, 10], ["content-length-range", 5, 99]"#);
    assert_eq!(both, allowed(r#"["content-length-range", 5, 10]"#));
    assert_eq!(both.check(10), Ok(()));
    assert_eq!(both.check(11).unwrap_err().code(), Code::EntityTooLarge);
    assert_eq!(both.check(4).unwrap_err().code(), Code::EntityTooSmall);
}

#[test]
fn a_policy_expires() {
    let bucket = BucketName::parse("photos").unwrap();
    let policy = with(r#"{"bucket": "photos"}"#);
    let end = Timestamp::from_iso8601(EXPIRATION).unwrap().millis();
    let at = |millis| policy.check(&form(&[]), &bucket, Timestamp::from_millis(millis));
    assert!(at(end - 1).is_ok());
    let error = at(end).unwrap_err();
    assert_eq!(
        error.message(),
        "Invalid according to Policy: Policy expired."
    );
}

#[test]
fn invalid_documents_are_refused_with_the_position() {
    let document = |rest: &str| format!("{{\"expiration\": \"{EXPIRATION}\",\n{rest}}}");
    let condition = |text: &str| document(&format!("\"conditions\": [{text}]"));
    for (json, why) in [
        ("{".to_owned(), "line 1 column 1"),
        (document("\"CONDITIONS\": []"), "unknown field `CONDITIONS`"),
        (
            document("\"Version\": 1, \"conditions\": []"),
            "unknown field `Version`",
        ),
        (document("\"conditions\": 1"), "invalid type: integer `1`"),
        (
            document("\"conditions\": [], \"conditions\": []"),
            "duplicate field",
        ),
        (
            "{\"conditions\": []}".to_owned(),
            "missing field `expiration`",
        ),
        (condition("{}"), "exactly one property"),
        (
            condition("{\"acl\": \"a\", \"key\": \"b\"}"),
            "exactly one property",
        ),
        (condition("{\"acl\": 1}"), "expected a string at line 2"),
        (condition("\"acl\""), "expected a condition"),
        (condition("[]"), "two arguments"),
        (condition("[\"eq\", \"$key\"]"), "two arguments"),
        (
            condition("[\"eq\", \"$key\", \"a\", \"b\"]"),
            "two arguments",
        ),
        (
            condition("[\"ends-with\", \"$key\", \"a\"]"),
            "unknown operation \"ends-with\"",
        ),
        (condition("[\"content-length-range\", 0]"), "two arguments"),
        (
            condition("[\"content-length-range\", -1, 0]"),
            "integer `-1`, expected a length",
        ),
        (
            condition("[\"content-length-range\", 0, 1.5]"),
            "expected a length in bytes",
        ),
        (
            condition("[\"content-length-range\", \"a\", 0]"),
            "expected a length in bytes",
        ),
    ] {
        let error = parse(&json).unwrap_err();
        assert_eq!(error.code(), Code::InvalidPolicyDocument, "{json}");
        assert!(error.message().contains(why), "{json}: {error}");
        let is_placed = error.message().contains(" at line ");
        assert!(is_placed, "{error}");
    }
    for expiration in ["2013-05-25 00:00:00+00:00", "", "2013-05-25T00:00:00+02:00"] {
        let json = format!("{{\"expiration\": \"{expiration}\", \"conditions\": []}}");
        let error = parse(&json).unwrap_err();
        assert_eq!(error.code(), Code::InvalidPolicyDocument);
        assert!(error.message().contains("'expiration'"), "{error}");
    }
    for (text, why) in [
        ("%", "not base64"),
        ("W10=", "not a JSON object"),
        ("", "not a JSON"),
    ] {
        let error = Policy::parse(text).unwrap_err();
        assert!(error.message().contains(why), "{error}");
    }
}

#[test]
fn saved_files_work_too() {
    let json = format!("\u{feff}{{\"expiration\": \"{EXPIRATION}\",\r\n \"conditions\": []}}\r\n");
    let text = STANDARD.encode(json);
    let (first, second) = text.split_at(60);
    assert!(Policy::parse(&format!("{first}\r\n{second}\n")).is_ok());
}

#[test]
fn the_escape_sequences_of_aws_are_read() {
    let conditions = r#"["eq", "\$x-amz-meta-a", "\$1 \\$ \v\u0041"]"#;
    let fields = form(&[("x-amz-meta-a", "$1 \\$ \u{b}A")]);
    let conditions = format!("{{\"bucket\": \"photos\"}}, {conditions}");
    assert!(check(&conditions, &fields).is_ok());
}

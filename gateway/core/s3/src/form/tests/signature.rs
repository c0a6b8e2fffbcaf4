use std::time::{Duration, UNIX_EPOCH};

use aws_sigv4::sign::v4::{calculate_signature, generate_signing_key};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::super::Form;
use super::super::testing::form;
use crate::dates::Timestamp;
use crate::error::{Code, S3Error};
use crate::signed_text::hmac_sha1;
use crate::sigv4::{Authenticated, SecretKey, Verifier};
use crate::target::Hosts;
use crate::testing::{AKID, NOW, SECRET};

const DAY: u64 = 24 * 3_600_000;

type Fields = Vec<(&'static str, String)>;

fn form_of(fields: &Fields) -> Form {
    let fields: Vec<(&str, &str)> = fields.iter().map(|(n, v)| (*n, v.as_str())).collect();
    form(&fields)
}

fn verify_at(fields: &Fields, secret: &str, millis: u64) -> Result<Authenticated, S3Error> {
    let (form, verifier) = (form_of(fields), Verifier::new(Hosts::default(), true));
    let claim = verifier.claim_form(&form, Timestamp::from_millis(millis))?;
    claim.verify(Some(&SecretKey::new(secret)))
}

fn refusal(fields: &Fields) -> S3Error {
    verify_at(fields, SECRET, NOW.millis()).unwrap_err()
}

/// A form that the library of AWS has signed, with Version 4.
fn version_4() -> Fields {
    let policy = STANDARD.encode("{}");
    let at = UNIX_EPOCH + Duration::from_millis(NOW.millis());
    let key = generate_signing_key(SECRET, at, "eu-west-1", "s3");
    let signature = calculate_signature(key, policy.as_bytes());
    vec![
        ("X-Amz-Algorithm", "AWS4-HMAC-SHA256".to_owned()),
        (
            "X-Amz-Credential",
            format!("{AKID}/20130524/eu-west-1/s3/aws4_request"),
        ),
        ("X-Amz-Date", NOW.to_basic()),
        ("X-Amz-Signature", signature),
        ("Policy", policy),
    ]
}

fn version_2() -> Fields {
    let policy = STANDARD.encode("{}");
    let mac = hmac_sha1(&SecretKey::new(SECRET), policy.as_bytes()).unwrap();
    vec![
        ("awsaccesskeyid", AKID.to_owned()),
        ("signature", STANDARD.encode(mac)),
        ("policy", policy),
    ]
}

#[test]
fn both_versions_sign_the_policy() {
    for signed in [version_4(), version_2()] {
        let authenticated = verify_at(&signed, SECRET, NOW.millis()).unwrap();
        assert_eq!(authenticated.access_key(), AKID);
        let other_secret = verify_at(&signed, "other", NOW.millis()).unwrap_err();
        let mut changed = signed.clone();
        changed.last_mut().unwrap().1 = STANDARD.encode("{ }");
        for error in [other_secret, refusal(&changed)] {
            assert_eq!(error.code(), Code::SignatureDoesNotMatch);
            assert_eq!(error.field("AWSAccessKeyId"), Some(AKID));
        }
    }
}

#[test]
fn every_field_is_needed() {
    for (signed, names) in [
        (
            version_4(),
            &[
                "X-Amz-Algorithm",
                "X-Amz-Credential",
                "X-Amz-Date",
                "X-Amz-Signature",
                "Policy",
            ][..],
        ),
        (version_2(), &["AWSAccessKeyId", "Signature", "Policy"]),
    ] {
        for (at, name) in names.iter().enumerate() {
            let mut fields = signed.clone();
            fields.remove(at);
            let error = refusal(&fields);
            assert_eq!(error.code(), Code::InvalidArgument);
            assert_eq!(error.field("ArgumentName"), Some(*name));
        }
    }
}

#[test]
fn the_scope_and_the_date_are_checked() {
    let (today, other_day) = ("20130524/eu-west-1", "20130523/eu-west-1");
    for (at, value) in [
        (0, "AWS4-HMAC-SHA1".to_owned()),
        (1, AKID.to_owned()),
        (1, format!("{AKID}/{other_day}/s3/aws4_request")),
        (1, format!("{AKID}/{today}/ec2/aws4_request")),
        (2, NOW.to_iso8601()),
    ] {
        let mut fields = version_4();
        fields[at].1 = value;
        let error = refusal(&fields);
        assert_eq!(error.code(), Code::InvalidArgument, "{error}");
        assert_eq!(error.field("ArgumentName"), Some(fields[at].0));
    }
    let at = |millis| verify_at(&version_4(), SECRET, millis).map_err(|error| error.code());
    assert!(at(NOW.millis() + 7 * DAY).is_ok());
    for millis in [NOW.millis() + 7 * DAY + 1, NOW.millis() - DAY] {
        assert_eq!(at(millis).unwrap_err(), Code::AccessDenied);
    }
}

#[test]
fn version_2_can_be_switched_off() {
    let (form, verifier) = (
        form_of(&version_2()),
        Verifier::new(Hosts::default(), false),
    );
    let error = verifier.claim_form(&form, NOW).unwrap_err();
    assert_eq!(error.code(), Code::InvalidRequest);
    assert!(error.message().contains("--no-signature-v2"), "{error}");
}

#[test]
fn other_credentials_are_refused() {
    let unsigned = vec![("key", "k".to_owned()), ("policy", "e30=".to_owned())];
    assert_eq!(refusal(&unsigned).code(), Code::AccessDenied);
    let with = |name: &'static str| {
        let mut fields = version_2();
        fields.push((name, "x".to_owned()));
        refusal(&fields).code()
    };
    assert_eq!(with("x-amz-signature"), Code::InvalidArgument);
}

#[test]
fn a_session_token_is_a_field() {
    let mut fields = version_2();
    fields.push(("X-Amz-Security-Token", "t".to_owned()));
    let (form, verifier) = (form_of(&fields), Verifier::new(Hosts::default(), true));
    let claim = verifier.claim_form(&form, NOW).unwrap();
    assert_eq!(claim.session_token(), Some("t"));
}

//! The policy document of a form: base64 of JSON with an expiration and conditions.
//!
//! ```text
//!   {"expiration": "2030-01-01T00:00:00Z", "conditions": [
//!     {"bucket": "photos"},                            the field has this value
//!     ["eq", "$acl", "private"],                       the same in another form
//!     ["starts-with", "$key", "user/eric/"],           the value begins with this text
//!     ["content-length-range", 1, 1048576]]}           the length of the file in bytes
//! ```

mod document;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairn_model::limits::PUT_LEN_MAX;

use super::Form;
use crate::dates::Timestamp;
use crate::error::{Code, S3Error};
use crate::target::BucketName;
use document::{Condition, Document, Operator};

/// The fields that need no condition. The signature covers the policy and itself.
///
/// AWS requires conditions for the digests. They can only make an upload fail, and the application that signs the
/// policy does not know the file.
const EXEMPT: [&str; 6] = [
    "awsaccesskeyid",
    "content-md5",
    "policy",
    "signature",
    "x-amz-sdk-checksum-algorithm",
    "x-amz-signature",
];
const EXEMPT_PREFIXES: [&str; 2] = ["x-amz-checksum-", "x-ignore-"];

/// A valid policy document.
#[derive(Clone, Debug)]
pub struct Policy {
    expiration: Timestamp,
    conditions: Vec<Condition>,
}

/// The lengths that a file may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LengthRange {
    min: u64,
    max: u64,
}

impl Default for LengthRange {
    fn default() -> Self {
        Self {
            min: 0,
            max: PUT_LEN_MAX,
        }
    }
}

impl LengthRange {
    pub(super) fn check(&self, length: u64) -> Result<(), S3Error> {
        self.check_max(length, length)?;
        self.check_min(length)
    }

    /// Refuses a file of at least `least` bytes, which probably has `proposed`.
    pub(super) fn check_max(&self, least: u64, proposed: u64) -> Result<(), S3Error> {
        if least > self.max {
            Err(S3Error::new(Code::EntityTooLarge)
                .with("ProposedSize", proposed.to_string())
                .with("MaxSizeAllowed", self.max.to_string()))
        } else {
            Ok(())
        }
    }

    /// Refuses a file of at most `most` bytes.
    pub(super) fn check_min(&self, most: u64) -> Result<(), S3Error> {
        if most < self.min {
            Err(S3Error::new(Code::EntityTooSmall)
                .with("ProposedSize", most.to_string())
                .with("MinSizeAllowed", self.min.to_string()))
        } else {
            Ok(())
        }
    }
}

impl Policy {
    /// Reads the field `policy`.
    ///
    /// # Errors
    /// `InvalidPolicyDocument` with the reason and the position.
    pub fn parse(text: &str) -> Result<Self, S3Error> {
        // Some encoders write lines.
        let text: String = text.split_ascii_whitespace().collect();
        let json = STANDARD.decode(text);
        let json = json.map_err(|error| invalid(format!("it is not base64: {error}")))?;
        let json = json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&json);
        if !json.trim_ascii_start().starts_with(b"{") {
            return Err(invalid("it is not a JSON object".to_owned()));
        }
        let json = standard_escapes(json);
        let read: Document =
            serde_json::from_slice(&json).map_err(|error| invalid(error.to_string()))?;
        let expiration = Timestamp::from_iso8601(&read.expiration).ok_or_else(|| {
            let value = &read.expiration;
            invalid(format!(
                "Invalid 'expiration' value: '{value}', expected a time such as 2030-01-01T00:00:00Z"
            ))
        })?;
        Ok(Self {
            expiration,
            conditions: read.conditions,
        })
    }

    /// Compares a form with the policy. Returns the lengths that the file may have.
    ///
    /// # Errors
    /// `AccessDenied` with the condition that is not met, or with a field that has none.
    pub fn check(
        &self,
        form: &Form,
        bucket: &BucketName,
        now: Timestamp,
    ) -> Result<LengthRange, S3Error> {
        if now >= self.expiration {
            return Err(denied("Policy expired."));
        }
        let mut lengths = LengthRange::default();
        for condition in &self.conditions {
            match condition {
                Condition::Length(min, max) => {
                    lengths.min = lengths.min.max(*min);
                    lengths.max = lengths.max.min(*max);
                }
                Condition::Field(operator, element, value) => {
                    if !holds(*operator, element, value, form, bucket) {
                        return Err(denied(&format!("Policy Condition failed: {condition}")));
                    }
                }
            }
        }
        // The bucket is in the URL, and needs a condition too.
        let names = form.fields.iter().map(|(name, _)| name.as_str());
        match names.chain(["bucket"]).find(|name| !self.covers(name)) {
            Some(name) => Err(denied(&format!("Extra input fields: {name}"))),
            None => Ok(lengths),
        }
    }

    /// Returns whether a field has a condition or needs none.
    fn covers(&self, name: &str) -> bool {
        let lower = name.to_ascii_lowercase();
        let is_exempt = EXEMPT.contains(&lower.as_str())
            || EXEMPT_PREFIXES
                .iter()
                .any(|prefix| lower.starts_with(prefix));
        let is_named = |condition: &Condition| {
            let field = condition.field();
            field.is_some_and(|field| field.eq_ignore_ascii_case(name))
        };
        is_exempt || self.conditions.iter().any(is_named)
    }
}

/// Replaces the two escape sequences of policy documents that JSON does not have: `\$` and `\v`.
fn standard_escapes(json: &[u8]) -> Vec<u8> {
    let mut standard = Vec::with_capacity(json.len());
    let mut bytes = json.iter().copied();
    while let Some(byte) = bytes.next() {
        match (byte, (byte == b'\\').then(|| bytes.next()).flatten()) {
            (b'\\', Some(b'$')) => standard.push(b'$'),
            (b'\\', Some(b'v')) => standard.extend_from_slice(b"\\u000b"),
            (_, escaped) => {
                standard.push(byte);
                standard.extend(escaped);
            }
        }
    }
    standard
}

/// Decides whether a field meets a condition. A field that is not in the form has an empty value. The bucket is that of
/// the URL, whatever the form says.
fn holds(operator: Operator, element: &str, value: &str, form: &Form, bucket: &BucketName) -> bool {
    let Some(name) = element.strip_prefix('$') else {
        return false;
    };
    let given = if name.eq_ignore_ascii_case("bucket") {
        bucket.as_str()
    } else {
        form.get(name).unwrap_or_default()
    };
    match operator {
        Operator::Equals => given == value,
        // Each type in a list must match.
        Operator::StartsWith if name.eq_ignore_ascii_case("content-type") => {
            let mut types = given.split(',');
            types.all(|one| one.trim_start().starts_with(value))
        }
        Operator::StartsWith => given.starts_with(value),
    }
}

fn invalid(why: String) -> S3Error {
    S3Error::because(
        Code::InvalidPolicyDocument,
        format!("Invalid Policy: {why}"),
    )
}

fn denied(why: &str) -> S3Error {
    let message = format!("Invalid according to Policy: {why}");
    S3Error::because(Code::AccessDenied, message)
}

//! `GET` and `PUT` of `/bucket?object-lock`, `/bucket/key?retention` and `/bucket/key?legal-hold`

use cairn_model::object_lock::RetentionMode;
use cairn_objects::lock::{DefaultRetention, ObjectLock, Period, Retention};
use http::StatusCode;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::Response;
use super::reply;
use crate::dates::Timestamp;
use crate::digest;
use crate::error::{Code, S3Error};
use crate::head::Head;
use crate::op::Op;
use crate::sigv4::PayloadSigning;
use crate::upload::Document;
use crate::xml::{read, write};

const CONFIGURATION: &str = "ObjectLockConfiguration";
const BYPASS: &str = "x-amz-bypass-governance-retention";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ObjectLockConfiguration {
    #[serde(rename = "ObjectLockEnabled")]
    enabled: String,
    #[serde(rename = "Rule")]
    rule: Option<Rule>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Rule {
    #[serde(rename = "DefaultRetention")]
    retention: RuleRetention,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RuleRetention {
    #[serde(rename = "Mode")]
    mode: String,
    #[serde(rename = "Days")]
    days: Option<String>,
    #[serde(rename = "Years")]
    years: Option<String>,
    #[serde(rename = "DefaultEventHold")]
    event_hold: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ObjectRetention {
    #[serde(rename = "Mode")]
    mode: Option<String>,
    #[serde(rename = "RetainUntilDate")]
    until: Option<String>,
    #[serde(rename = "EventHold")]
    event_hold: Option<IgnoredAny>,
    #[serde(rename = "EventHoldDuration")]
    event_hold_duration: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LegalHold {
    #[serde(rename = "Status")]
    status: String,
}

/// Parses the configuration of a bucket. Returns its default retention, if it has one.
///
/// # Errors
/// `MalformedXML`, `InvalidRetentionPeriod`, and `NotImplemented` for event holds.
pub fn parse_configuration(document: &[u8]) -> Result<Option<DefaultRetention>, S3Error> {
    let read: ObjectLockConfiguration = read::document(document, CONFIGURATION)?;
    if read.enabled.trim() != "Enabled" {
        let why = format!(
            "<ObjectLockEnabled> is {:?}, expected Enabled",
            read.enabled
        );
        return Err(read::malformed(why));
    }
    let Some(Rule { retention }) = read.rule else {
        return Ok(None);
    };
    if retention.event_hold.is_some() {
        return Err(S3Error::not_implemented("DefaultEventHold"));
    }
    let mode = mode(&retention.mode)?;
    let period = match (retention.days, retention.years) {
        (Some(days), None) => Period::days(number("Days", &days)?)?,
        (None, Some(years)) => Period::years(number("Years", &years)?)?,
        _ => {
            let why = "<DefaultRetention> must have either <Days> or <Years>";
            return Err(read::malformed(why));
        }
    };
    Ok(Some(DefaultRetention { mode, period }))
}

fn mode(text: &str) -> Result<RetentionMode, S3Error> {
    RetentionMode::parse(text.trim()).ok_or_else(|| {
        let why = format!("<Mode> is {text:?}, expected GOVERNANCE or COMPLIANCE");
        read::malformed(why)
    })
}

fn number(element: &str, text: &str) -> Result<i64, S3Error> {
    let number = text.trim().parse();
    number.map_err(|_| read::malformed(format!("<{element}> is {text:?}, expected a number")))
}

/// Renders the configuration of a bucket with object lock.
#[must_use]
pub fn render_configuration(default: Option<DefaultRetention>) -> Response {
    reply::xml(write::document(CONFIGURATION, |xml| {
        xml.plain("ObjectLockEnabled", "Enabled");
        let Some(DefaultRetention { mode, period }) = default else {
            return;
        };
        xml.nest("Rule", |xml| {
            xml.nest("DefaultRetention", |xml| {
                xml.plain("Mode", mode.name());
                match period {
                    Period::Days(days) => xml.number("Days", days.into()),
                    Period::Years(years) => xml.number("Years", years.into()),
                }
            });
        });
    }))
}

/// Parses the retention of an object. An empty document removes it.
///
/// # Errors
/// `MalformedXML`, and `NotImplemented` for event holds.
pub fn parse_retention(document: &[u8]) -> Result<Option<Retention>, S3Error> {
    let read: ObjectRetention = read::document(document, "Retention")?;
    if read.event_hold.is_some() || read.event_hold_duration.is_some() {
        return Err(S3Error::not_implemented("EventHold"));
    }
    let text = |text: Option<String>| text.filter(|text| !text.trim().is_empty());
    match (text(read.mode), text(read.until)) {
        (None, None) => Ok(None),
        (Some(name), Some(until)) => {
            let why = || format!("<RetainUntilDate> is {until:?}, expected a time of ISO 8601");
            Ok(Some(Retention {
                mode: mode(&name)?,
                until: Timestamp::from_any_zone(until.trim())
                    .ok_or_else(|| read::malformed(why()))?,
            }))
        }
        _ => {
            let why = "<Retention> must have both <Mode> and <RetainUntilDate>, or neither";
            Err(read::malformed(why))
        }
    }
}

/// Renders the retention of an object.
#[must_use]
pub fn render_retention(retention: Retention) -> Response {
    reply::xml(write::document("Retention", |xml| {
        xml.plain("Mode", retention.mode.name());
        xml.plain("RetainUntilDate", &retention.until.to_iso8601());
    }))
}

/// Parses whether an object gets a legal hold.
///
/// # Errors
/// `MalformedXML`.
pub fn parse_legal_hold(document: &[u8]) -> Result<bool, S3Error> {
    let read: LegalHold = read::document(document, "LegalHold")?;
    match read.status.trim() {
        "ON" => Ok(true),
        "OFF" => Ok(false),
        other => {
            let why = format!("<Status> is {other:?}, expected ON or OFF");
            Err(read::malformed(why))
        }
    }
}

/// Renders whether an object has a legal hold.
#[must_use]
pub fn render_legal_hold(is_on: bool) -> Response {
    let status = if is_on { "ON" } else { "OFF" };
    reply::xml(write::document("LegalHold", |xml| {
        xml.plain("Status", status);
    }))
}

/// Responds to a `PUT`.
#[must_use]
pub fn stored() -> Response {
    reply::empty(StatusCode::OK)
}

/// Returns whether a request asks to bypass retentions in governance mode.
///
/// # Errors
/// `InvalidArgument` for a repeated header.
pub fn bypasses_governance(head: &Head) -> Result<bool, S3Error> {
    let asked = head.header(BYPASS)?;
    Ok(asked.is_some_and(|text| text.eq_ignore_ascii_case("true")))
}

/// Checks that the document of an operation on locks has a digest. A damaged document could lock an
/// object for years.
///
/// # Errors
/// `InvalidRequest` without a Content-MD5 or a checksum.
pub fn check_digest(op: Op, document: &Document) -> Result<(), S3Error> {
    let needs_digest = [
        Op::PutObjectLockConfiguration,
        Op::PutObjectRetention,
        Op::PutObjectLegalHold,
    ];
    if !needs_digest.contains(&op) || document.is_declared() {
        return Ok(());
    }
    let message = "Missing required header for this request: Content-MD5 OR x-amz-checksum-*";
    Err(S3Error::because(Code::InvalidRequest, message))
}

/// Checks that the body of an object has a digest if the request locks the object. Unlike AWS, this
/// accepts a signed SHA-256, because minio-py sends no other digest without TLS.
///
/// # Errors
/// `InvalidRequest` without a digest, and the errors of [`digest::expect`].
pub fn check_upload(
    lock: ObjectLock,
    head: &Head,
    payload: &PayloadSigning,
) -> Result<(), S3Error> {
    let is_signed = matches!(payload, PayloadSigning::Exact(_));
    if lock == ObjectLock::default() || is_signed || digest::expect(head, payload)?.is_declared() {
        return Ok(());
    }
    let message = "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock \
                   parameters";
    Err(S3Error::because(Code::InvalidRequest, message))
}

#[cfg(test)]
mod tests;

//! `POST /bucket/key?restore`
//!
//! Objects of every storage class can be read at any time, so there is nothing to restore. The operation succeeds
//! where it does on AWS, because clients call it before they read an object of an archive.

use cairn_objects::storage_class;
use http::StatusCode;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::Response;
use super::reply;
use crate::error::{Code, S3Error};
use crate::xml::read;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RestoreRequest {
    #[serde(rename = "Days")]
    days: Option<String>,
    #[serde(rename = "Description")]
    _description: Option<String>,
    #[serde(rename = "GlacierJobParameters")]
    parameters: Option<JobParameters>,
    #[serde(rename = "OutputLocation")]
    output: Option<IgnoredAny>,
    #[serde(rename = "SelectParameters")]
    select: Option<IgnoredAny>,
    #[serde(rename = "Tier")]
    tier: Option<String>,
    #[serde(rename = "Type")]
    kind: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct JobParameters {
    #[serde(rename = "Tier")]
    tier: String,
}

/// Checks the document of a request.
///
/// # Errors
/// `MalformedXML`, `InvalidArgument` for a time that is no number of days, and `NotImplemented` for a query.
pub fn check(document: &[u8]) -> Result<(), S3Error> {
    let request: RestoreRequest = read::document(document, "RestoreRequest")?;
    if request.select.is_some() || request.output.is_some() || request.kind.is_some() {
        return Err(S3Error::not_implemented("A RestoreObject with a query"));
    }
    let tiers = request.parameters.map(|parameters| parameters.tier);
    for tier in tiers.iter().chain(&request.tier) {
        if !["Standard", "Bulk", "Expedited"].contains(&tier.trim()) {
            let why = format!("<Tier> is {tier:?}, expected Standard, Bulk or Expedited");
            return Err(read::malformed(why));
        }
    }
    match request.days.map(|days| days.trim().parse::<u32>()) {
        Some(Ok(1..)) => Ok(()),
        Some(_) => {
            let message = "Days must be a positive integer";
            Err(S3Error::because(Code::InvalidArgument, message))
        }
        None => Err(read::malformed("missing element `Days`")),
    }
}

/// Responds for an object of this storage class. As for a copy that was restored before, the status is 200.
///
/// # Errors
/// `InvalidObjectState` for a class that is no archive.
pub fn respond(class: &str) -> Result<Response, S3Error> {
    if storage_class::is_archive(class) {
        return Ok(reply::empty(StatusCode::OK));
    }
    let message = "Restore is not allowed for the object's current storage class";
    Err(S3Error::because(Code::InvalidObjectState, message).with("StorageClass", class))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_names_days_and_a_tier() {
        for (content, refused) in [
            ("<Days>1</Days>", None),
            (
                "<Days>1</Days><GlacierJobParameters><Tier>Bulk</Tier></GlacierJobParameters>",
                None,
            ),
            ("<Days>0</Days>", Some(Code::InvalidArgument)),
            ("", Some(Code::MalformedXML)),
            ("<Days>1</Days><Tier>Fast</Tier>", Some(Code::MalformedXML)),
            ("<Type>SELECT</Type>", Some(Code::NotImplemented)),
        ] {
            let document = format!("<RestoreRequest>{content}</RestoreRequest>");
            let checked = check(document.as_bytes());
            assert_eq!(
                checked.err().map(|error| error.code()),
                refused,
                "{content}"
            );
        }
    }

    #[test]
    fn only_archives_are_restored() {
        assert_eq!(respond("GLACIER").unwrap().status(), StatusCode::OK);
        let refused = respond("STANDARD_IA").unwrap_err();
        assert_eq!(refused.code(), Code::InvalidObjectState);
    }
}

//! `GET` and `PUT /bucket?versioning`

use http::StatusCode;
use serde::Deserialize;

use super::Response;
use super::reply;
use crate::error::{Code, S3Error};
use crate::xml::{read, write};

const ROOT: &str = "VersioningConfiguration";
const ENABLED: &str = "Enabled";
const SUSPENDED: &str = "Suspended";
const DISABLED: &str = "Disabled";

/// The versioning of a bucket that has or had versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// Writes keep the older versions.
    Enabled,
    /// Writes replace the null version.
    Suspended,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Configuration {
    #[serde(rename = "Status")]
    status: Option<String>,
    #[serde(rename = "MfaDelete")]
    mfa_delete: Option<String>,
}

/// Parses the document of a `PutBucketVersioning`.
///
/// # Errors
/// - `IllegalVersioningConfigurationException` without a status.
/// - `MalformedXML` for an unknown value.
/// - `NotImplemented` if deletions shall need a second factor.
pub fn parse(document: &[u8]) -> Result<Status, S3Error> {
    let read: Configuration = read::document(document, ROOT)?;
    match value(read.mfa_delete.as_deref()) {
        None | Some(DISABLED) => {}
        Some(ENABLED) => return Err(S3Error::not_implemented("MfaDelete")),
        Some(other) => {
            let why = format!("<MfaDelete> is {other:?}, expected {ENABLED} or {DISABLED}");
            return Err(read::malformed(why));
        }
    }
    match value(read.status.as_deref()) {
        Some(ENABLED) => Ok(Status::Enabled),
        Some(SUSPENDED) => Ok(Status::Suspended),
        Some(other) => {
            let why = format!("<Status> is {other:?}, expected {ENABLED} or {SUSPENDED}");
            Err(read::malformed(why))
        }
        None => {
            let code = Code::IllegalVersioningConfigurationException;
            Err(S3Error::new(code))
        }
    }
}

/// Returns the text of an element. An empty element counts as missing.
fn value(text: Option<&str>) -> Option<&str> {
    text.map(str::trim).filter(|text| !text.is_empty())
}

/// Renders the response to `GetBucketVersioning`. It is empty for a bucket that never had versions.
#[must_use]
pub fn render(status: Option<Status>) -> Response {
    reply::xml(write::document(ROOT, |xml| match status {
        Some(Status::Enabled) => xml.text("Status", ENABLED),
        Some(Status::Suspended) => xml.text("Status", SUSPENDED),
        None => {}
    }))
}

/// Renders the response to `PutBucketVersioning`.
#[must_use]
pub fn stored() -> Response {
    reply::empty(StatusCode::OK)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(content: &str) -> Result<Status, Code> {
        let document = format!("\u{feff}<{ROOT}>\r\n{content}</{ROOT}>");
        parse(document.as_bytes()).map_err(|error| error.code())
    }

    #[test]
    fn a_document_names_the_status() {
        for (content, expected) in [
            ("<Status>Enabled</Status>", Ok(Status::Enabled)),
            ("<Status> Suspended\n</Status>", Ok(Status::Suspended)),
            (
                "<MfaDelete>Disabled</MfaDelete><Status>Enabled</Status>",
                Ok(Status::Enabled),
            ),
            (
                "<Status>Enabled</Status><MfaDelete>Enabled</MfaDelete>",
                Err(Code::NotImplemented),
            ),
            ("", Err(Code::IllegalVersioningConfigurationException)),
            ("<Status>enabled</Status>", Err(Code::MalformedXML)),
            (
                "<Status/>",
                Err(Code::IllegalVersioningConfigurationException),
            ),
            ("<State>Enabled</State>", Err(Code::MalformedXML)),
            (
                "<Status>Enabled</Status><MfaDelete>no</MfaDelete>",
                Err(Code::MalformedXML),
            ),
        ] {
            assert_eq!(parsed(content), expected, "{content}");
        }
    }

    #[test]
    fn the_status_is_rendered_as_it_is_parsed() {
        for status in [Status::Enabled, Status::Suspended] {
            assert_eq!(parse(render(Some(status)).body()).unwrap(), status);
        }
        let none = render(None);
        let text = std::str::from_utf8(none.body()).unwrap();
        assert!(text.ends_with("\"/>"), "{text}");
    }
}

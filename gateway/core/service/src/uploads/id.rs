//! Upload ids: the stamp of the upload in hexadecimal digits.

use bytes::Bytes;
use cairn_model::Incarnation;
use cairn_objects::{Code, S3Error};

/// Returns the id that clients see.
pub(crate) fn to_text(upload: &[u8]) -> String {
    hex::encode(upload)
}

/// Parses an id. Returns `None` for a text that [`to_text`] never produces.
fn parse(text: &str) -> Option<Bytes> {
    let bytes = hex::decode(text).ok()?;
    (bytes.len() == Incarnation::LEN && hex::encode(&bytes) == text).then(|| bytes.into())
}

/// Parses an id that a client sent.
///
/// # Errors
/// `NoSuchUpload`.
pub(super) fn from_text(text: &str) -> Result<Bytes, S3Error> {
    parse(text).ok_or_else(|| no_such_upload(text))
}

/// Returns a `NoSuchUpload` error that contains the id.
pub(super) fn no_such_upload(text: &str) -> S3Error {
    S3Error::new(Code::NoSuchUpload).with("UploadId", text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_form_is_an_id() {
        let id = to_text(&[0xab; 16]);
        assert_eq!(parse(&id), Some(Bytes::from_static(&[0xab; 16])));
        for other in [
            "",
            "ab",
            &id.to_uppercase(),
            &format!("{id}00"),
            "../../etc/passwd",
        ] {
            assert_eq!(parse(other), None, "{other}");
        }
    }
}

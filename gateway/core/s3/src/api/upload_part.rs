//! `PUT /bucket/key?partNumber&uploadId`

use cairn_model::limits::PARTS_MAX;
use http::StatusCode;

use super::Response;
use super::reply;
use crate::encryption;
use crate::error::{Code, S3Error};
use crate::head::Head;
use crate::query;
use crate::results::PartOutput;

/// Input of `UploadPart`, without the body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UploadPart {
    /// The ID of the upload.
    pub upload_id: String,
    /// The part number, 1 to 10,000.
    pub part_number: u32,
}

impl UploadPart {
    /// Parses the request head.
    ///
    /// # Errors
    /// `InvalidArgument` for a part number that is out of range, and `NoSuchUpload` for an empty
    /// ID.
    pub fn from_head(head: &Head) -> Result<Self, S3Error> {
        let part_number = part_number(head)?.ok_or_else(|| query::missing("partNumber"))?;
        Ok(Self {
            upload_id: upload_id(head)?,
            part_number,
        })
    }
}

/// Returns the part number that the request names.
pub(super) fn part_number(head: &Head) -> Result<Option<u32>, S3Error> {
    let Some(text) = head.query().get("partNumber") else {
        return Ok(None);
    };
    let number = head.query().integer("partNumber").ok().flatten();
    let number = number.filter(|number| (1..=PARTS_MAX).contains(number));
    number.map(Some).ok_or_else(|| {
        let message =
            format!("Part number must be an integer between 1 and {PARTS_MAX}, inclusive");
        S3Error::argument("partNumber", text, message)
    })
}

/// Returns the ID of the upload that the request names.
pub(super) fn upload_id(head: &Head) -> Result<String, S3Error> {
    let id = head.query().non_empty("uploadId");
    id.map(str::to_owned)
        .ok_or_else(|| S3Error::new(Code::NoSuchUpload))
}

/// Renders the response.
pub fn render(part: &PartOutput) -> Response {
    let mut response = reply::empty(StatusCode::OK);
    reply::set_etag(response.headers_mut(), &part.etag);
    if let Some(checksum) = &part.checksum {
        let name = checksum.algorithm().header();
        reply::set(response.headers_mut(), name, &checksum.to_base64());
    }
    encryption::described(response, part.encryption.as_ref())
}

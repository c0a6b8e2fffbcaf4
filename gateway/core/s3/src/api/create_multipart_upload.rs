//! `POST /bucket/key?uploads`

use super::Response;
use super::reply;
use crate::digest::{Algorithm, ChecksumType, MultipartChecksum};
use crate::error::{Code, S3Error};
use crate::head::{FromHead, Head};
use crate::object_headers::ObjectHeaders;
use crate::xml::write;

/// Input of `CreateMultipartUpload`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateMultipartUpload {
    /// The headers to store with the object.
    pub headers: ObjectHeaders,
    /// The checksum settings of the upload.
    pub checksum: MultipartChecksum,
}

impl CreateMultipartUpload {
    /// Parses the request head.
    ///
    /// # Errors
    /// `InvalidRequest` for checksum settings that AWS refuses, and `MetadataTooLarge`.
    pub fn from_head(head: &Head) -> Result<Self, S3Error> {
        let algorithm = head
            .header("x-amz-checksum-algorithm")?
            .map(checksum_algorithm)
            .transpose()?;
        let kind = head
            .header("x-amz-checksum-type")?
            .map(checksum_type)
            .transpose()?;
        Ok(Self {
            headers: ObjectHeaders::from_head(head)?,
            checksum: MultipartChecksum::new(algorithm, kind)?,
        })
    }
}

/// Parses the name of a checksum algorithm.
pub(super) fn checksum_algorithm(name: &str) -> Result<Algorithm, S3Error> {
    Algorithm::from_name(name).ok_or_else(|| {
let names = Algorithm::ALL.map(Algorithm::name).join(", ");
let message = format!("Checksum algorithm provided is unsupported. Please try again with any of the valid types: [{names}]");
        S3Error::because(Code::InvalidRequest, message)
    })
}

/// Parses the name of a checksum type.
pub(super) fn checksum_type(name: &str) -> Result<ChecksumType, S3Error> {
    ChecksumType::from_name(name).ok_or_else(|| {
        let message = "Value for x-amz-checksum-type header is invalid.";
        S3Error::because(Code::InvalidRequest, message)
    })
}

/// Output of `CreateMultipartUpload`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateMultipartUploadOutput {
    /// The name of the bucket.
    pub bucket: String,
    /// The key.
    pub key: String,
    /// The ID of the new upload.
    pub upload_id: String,
    /// The checksum settings of the upload.
    pub checksum: MultipartChecksum,
}

impl CreateMultipartUploadOutput {
    /// Renders the response.
    #[must_use]
    pub fn into_response(self) -> Response {
        let mut response = reply::xml(write::document("InitiateMultipartUploadResult", |xml| {
            xml.text("Bucket", &self.bucket);
            xml.text("Key", &self.key);
            xml.text("UploadId", &self.upload_id);
        }));
        if self.checksum.is_explicit() {
            let headers = response.headers_mut();
            reply::set(
                headers,
                "x-amz-checksum-algorithm",
                self.checksum.algorithm().name(),
            );
            reply::set(headers, "x-amz-checksum-type", self.checksum.kind().name());
        }
        response
    }
}

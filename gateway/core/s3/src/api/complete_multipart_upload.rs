//! `POST /bucket/key?uploadId`

use cairn_model::limits::PARTS_MAX;
use cairn_objects::parts::CompletedPart;
use serde::Deserialize;

use super::Response;
use super::create_multipart_upload::checksum_type;
use super::upload_part::upload_id;
use super::{lifecycle, reply};
use crate::conditions::WriteConditions;
use crate::decimal::decimal;
use crate::digest::{Algorithm, Checksum, ChecksumType};
use crate::encryption;
use crate::error::{Code, S3Error};
use crate::head::{FromHead, Head};
use crate::results::CompletedUpload;
use crate::xml::{read, write};

/// Input of `CompleteMultipartUpload`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompleteMultipartUpload {
    /// The ID of the upload.
    pub upload_id: String,
    /// The conditions under which the object is written.
    pub conditions: WriteConditions,
    /// The checksum that the object must have, as text: base64, followed by `-` and the number of
    /// parts if it is composite. The caller compares it with `ObjectChecksum::to_text` and
    /// returns `BadDigest` if it differs.
    pub checksum: Option<(Algorithm, String)>,
    /// The checksum type that the upload must have.
    pub checksum_type: Option<ChecksumType>,
    /// The length that the object must have.
    pub object_size: Option<u64>,
}

impl CompleteMultipartUpload {
    /// Parses the request head.
    ///
    /// # Errors
    /// `NoSuchUpload`, `InvalidArgument` or `InvalidRequest`.
    pub fn from_head(head: &Head) -> Result<Self, S3Error> {
        Ok(Self {
            upload_id: upload_id(head)?,
            conditions: WriteConditions::from_head(head)?,
            checksum: object_checksum(head)?,
            checksum_type: head
                .header("x-amz-checksum-type")?
                .map(checksum_type)
                .transpose()?,
            object_size: object_size(head)?,
        })
    }
}

fn object_checksum(head: &Head) -> Result<Option<(Algorithm, String)>, S3Error> {
    let mut found = None;
    for algorithm in Algorithm::ALL {
        let Some(text) = head.header(algorithm.header())? else {
            continue;
        };
        if found.replace((algorithm, text.to_owned())).is_some() {
            let message = "Expecting a single x-amz-checksum- header. Multiple checksum Types are \
                           not allowed.";
            return Err(S3Error::because(Code::InvalidRequest, message));
        }
    }
    Ok(found)
}

fn object_size(head: &Head) -> Result<Option<u64>, S3Error> {
    const NAME: &str = "x-amz-mp-object-size";
    let Some(text) = head.header(NAME)? else {
        return Ok(None);
    };
    let message = "Value for x-amz-mp-object-size header is invalid.";
    decimal(text)
        .map(Some)
        .ok_or_else(|| S3Error::argument(NAME, text, message))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    #[serde(rename = "Part", default)]
    parts: Vec<Part>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Part {
    #[serde(rename = "PartNumber")]
    number: String,
    #[serde(rename = "ETag")]
    etag: String,
    #[serde(rename = "ChecksumCRC32")]
    crc32: Option<String>,
    #[serde(rename = "ChecksumCRC32C")]
    crc32c: Option<String>,
    #[serde(rename = "ChecksumCRC64NVME")]
    crc64nvme: Option<String>,
    #[serde(rename = "ChecksumSHA1")]
    sha1: Option<String>,
    #[serde(rename = "ChecksumSHA256")]
    sha256: Option<String>,
    #[serde(rename = "ChecksumSHA512")]
    sha512: Option<String>,
    #[serde(rename = "ChecksumMD5")]
    md5: Option<String>,
    #[serde(rename = "ChecksumXXHASH64")]
    xxhash64: Option<String>,
    #[serde(rename = "ChecksumXXHASH3")]
    xxhash3: Option<String>,
    #[serde(rename = "ChecksumXXHASH128")]
    xxhash128: Option<String>,
}

/// Parses the document of a `CompleteMultipartUpload`.
///
/// If the same part is listed several times in a row, the last entry counts. A client that uploads
/// a part again before the first upload has ended lists it twice, and the last upload is the one
/// that is stored.
///
/// # Errors
/// - `MalformedXML` for no parts or more than 10,000.
/// - `InvalidArgument` for a part number that is out of range.
/// - `InvalidPartOrder` if the numbers are not ascending.
/// - `InvalidPart` for an invalid checksum, or more than one.
pub fn parse_parts(body: &[u8]) -> Result<Vec<CompletedPart>, S3Error> {
    let document: Document = read::document(body, "CompleteMultipartUpload")?;
    if document.parts.is_empty() || document.parts.len() > PARTS_MAX as usize {
        let count = document.parts.len();
        let why = format!("{count} <Part> elements, expected 1 to {PARTS_MAX}");
        return Err(read::malformed(why));
    }
    let mut parts: Vec<CompletedPart> = Vec::with_capacity(document.parts.len());
    for part in document.parts {
        let part = part.into_input()?;
        match parts.last_mut() {
            Some(last) if last.number == part.number => *last = part,
            Some(last) if last.number > part.number => {
                return Err(S3Error::new(Code::InvalidPartOrder));
            }
            _ => parts.push(part),
        }
    }
    Ok(parts)
}

impl Part {
    fn into_input(self) -> Result<CompletedPart, S3Error> {
        let text = self.number.trim();
        let number = decimal(text).ok_or_else(|| {
            read::malformed(format_args!("<PartNumber> is {text:?}, expected a number"))
        })?;
        if !(1..=PARTS_MAX).contains(&number) {
            let message = "PartNumber must be >= 1 and <= 10000";
            return Err(S3Error::argument("PartNumber", text, message));
        }
        let given = [
            (Algorithm::Crc32, self.crc32),
            (Algorithm::Crc32c, self.crc32c),
            (Algorithm::Crc64Nvme, self.crc64nvme),
            (Algorithm::Sha1, self.sha1),
            (Algorithm::Sha256, self.sha256),
            (Algorithm::Sha512, self.sha512),
            (Algorithm::Md5, self.md5),
            (Algorithm::XxHash64, self.xxhash64),
            (Algorithm::XxHash3, self.xxhash3),
            (Algorithm::XxHash128, self.xxhash128),
        ];
        let mut checksums = given
            .into_iter()
            .filter_map(|(algorithm, text)| Some(Checksum::from_base64(algorithm, text?.trim())));
        let checksum = checksums.next();
        if checksums.next().is_some() || checksum == Some(None) {
            return Err(S3Error::new(Code::InvalidPart).with("PartNumber", text));
        }
        let etag = self.etag.trim().trim_matches('"').to_owned();
        Ok(CompletedPart {
            number,
            etag,
            checksum: checksum.flatten(),
        })
    }
}

/// Output of `CompleteMultipartUpload`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompleteMultipartUploadOutput {
    /// The URL of the object.
    pub location: String,
    /// The name of the bucket.
    pub bucket: String,
    /// The key.
    pub key: String,
    pub object: CompletedUpload,
}

impl CompleteMultipartUploadOutput {
    /// Renders the response.
    #[must_use]
    pub fn into_response(self) -> Response {
        let mut response = reply::xml(write::document("CompleteMultipartUploadResult", |xml| {
            xml.text("Location", &self.location);
            xml.text("Bucket", &self.bucket);
            xml.text("Key", &self.key);
            xml.quoted("ETag", &self.object.etag);
            if let Some(checksum) = &self.object.checksum {
                xml.text(checksum.checksum.algorithm().element(), &checksum.to_text());
                xml.text("ChecksumType", checksum.kind.name());
            }
        }));
        reply::set_version(response.headers_mut(), self.object.version_id);
        lifecycle::show_expiry(self.object.expiry.as_deref(), response.headers_mut());
        encryption::described(response, self.object.encryption.as_ref())
    }
}

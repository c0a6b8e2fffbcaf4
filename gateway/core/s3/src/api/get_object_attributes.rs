//! `GET /bucket/key?attributes`

use cairn_model::limits::LIST_KEYS_MAX;
use http::header::LAST_MODIFIED;

use super::Response;
use super::reply;
use crate::dates::Timestamp;
use crate::decimal::decimal;
use crate::digest::{Checksum, ObjectChecksum};
use crate::error::{Code, S3Error};
use crate::head::Head;
use crate::xml::write::{self, Writer};

const ATTRIBUTES: &str = "x-amz-object-attributes";

/// Input of `GetObjectAttributes`, without the version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetObjectAttributes {
    /// The requested attributes.
    pub wanted: Wanted,
    /// The part number after which the list of parts begins.
    pub part_number_marker: u32,
    /// The maximum number of parts in the response, 0 to 1,000.
    pub max_parts: u32,
}

/// The requested attributes. There is at least one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Wanted {
    /// `ETag`
    pub etag: bool,
    /// `Checksum`
    pub checksum: bool,
    /// `ObjectParts`
    pub parts: bool,
    /// `StorageClass`
    pub storage_class: bool,
    /// `ObjectSize`
    pub size: bool,
}

impl GetObjectAttributes {
    /// Parses the request head.
    ///
    /// # Errors
    /// `InvalidRequest` if no attribute is requested, and `InvalidArgument` for an unknown
    /// attribute or an invalid number.
    pub fn from_head(head: &Head) -> Result<Self, S3Error> {
        Ok(Self {
            wanted: Wanted::from_head(head)?,
            part_number_marker: number(head, "x-amz-part-number-marker")?.unwrap_or(0),
            max_parts: number(head, "x-amz-max-parts")?
                .unwrap_or(LIST_KEYS_MAX)
                .min(LIST_KEYS_MAX),
        })
    }
}

impl Wanted {
    fn from_head(head: &Head) -> Result<Self, S3Error> {
        let mut wanted = Self::default();
        for value in head.headers().get_all(ATTRIBUTES) {
            let list = value.to_str().unwrap_or("");
            for name in list.split(',').map(str::trim) {
                let slot = match name {
                    "ETag" => &mut wanted.etag,
                    "Checksum" => &mut wanted.checksum,
                    "ObjectParts" => &mut wanted.parts,
                    "StorageClass" => &mut wanted.storage_class,
                    "ObjectSize" => &mut wanted.size,
                    _ => {
                        let message = "Invalid attribute name specified.";
                        return Err(S3Error::argument(ATTRIBUTES, name, message));
                    }
                };
                *slot = true;
            }
        }
        if wanted == Self::default() {
            let message = "The x-amz-object-attributes header specifying the attributes to be \
                           retrieved is either missing or empty";
            return Err(S3Error::because(Code::InvalidRequest, message));
        }
        Ok(wanted)
    }
}

fn number(head: &Head, name: &'static str) -> Result<Option<u32>, S3Error> {
    let Some(text) = head.header(name)? else {
        return Ok(None);
    };
    let message = format!("Argument {name} must be an integer between 0 and 2147483647");
    decimal(text)
        .map(Some)
        .ok_or_else(|| S3Error::argument(name, text, message))
}

/// Output of `GetObjectAttributes`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetObjectAttributesOutput {
    /// The request. The response contains only the requested attributes.
    pub input: GetObjectAttributes,
    /// The time at which the object was written.
    pub last_modified: Timestamp,
    /// The ETag, without quotes. Unlike other operations, this one also sends it without quotes.
    pub etag: String,
    /// The stored checksum.
    pub checksum: Option<ObjectChecksum>,
    /// The parts of a multipart object.
    pub parts: Option<PartsPage>,
    /// The storage class.
    pub storage_class: String,
    /// The length in bytes.
    pub size: u64,
    /// The version ID, in a bucket with versions.
    pub version_id: Option<String>,
}

/// A page of the parts of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartsPage {
    /// The total number of parts.
    pub total: u32,
    /// The parts after the marker, in order.
    pub parts: Vec<PartAttributes>,
    /// Whether more parts follow.
    pub is_truncated: bool,
}

/// A part of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartAttributes {
    /// The position among the parts, starting with 1.
    pub number: u32,
    /// The length in bytes.
    pub size: u64,
    /// The checksum, if the client chose the algorithm of the upload.
    pub checksum: Option<Checksum>,
}

impl GetObjectAttributesOutput {
    /// Renders the response.
    #[must_use]
    pub fn into_response(self) -> Response {
        let wanted = self.input.wanted;
        let mut response = reply::xml(write::document("GetObjectAttributesResponse", |xml| {
            if wanted.etag {
                xml.text("ETag", &self.etag);
            }
            if let Some(checksum) = self.checksum.as_ref().filter(|_| wanted.checksum) {
                xml.nest("Checksum", |xml| {
                    // This operation sends a composite checksum without the number of parts.
                    let value = checksum.checksum.to_base64();
                    xml.text(checksum.checksum.algorithm().element(), &value);
                    xml.text("ChecksumType", checksum.kind.name());
                });
            }
            if let Some(page) = self.parts.as_ref().filter(|_| wanted.parts) {
                page.write(&self.input, xml);
            }
            if wanted.storage_class {
                xml.text("StorageClass", &self.storage_class);
            }
            if wanted.size {
                xml.number("ObjectSize", self.size);
            }
        }));
        let headers = response.headers_mut();
        reply::set(
            headers,
            LAST_MODIFIED.as_str(),
            &self.last_modified.to_http_date(),
        );
        reply::set_version(headers, self.version_id.as_deref());
        response
    }
}

impl PartsPage {
    fn write(&self, input: &GetObjectAttributes, xml: &mut Writer) {
        xml.nest("ObjectParts", |xml| {
            xml.number("PartsCount", u64::from(self.total));
            xml.number("PartNumberMarker", u64::from(input.part_number_marker));
            // It is 0 after the last part, as on AWS.
            let last = self.parts.last().map_or(0, |part| part.number);
            xml.number("NextPartNumberMarker", u64::from(last));
            xml.number("MaxParts", u64::from(input.max_parts));
            xml.flag("IsTruncated", self.is_truncated);
            for part in &self.parts {
                xml.nest("Part", |xml| {
                    xml.number("PartNumber", u64::from(part.number));
                    xml.number("Size", part.size);
                    if let Some(checksum) = &part.checksum {
                        xml.text(checksum.algorithm().element(), &checksum.to_base64());
                    }
                });
            }
        });
    }
}

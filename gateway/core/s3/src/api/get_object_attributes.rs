//! `GET /bucket/key?attributes`

use cairn_model::limits::LIST_KEYS_MAX;
use http::header::LAST_MODIFIED;

use super::Response;
use super::reply;
use crate::decimal::decimal;
use crate::error::{Code, S3Error};
use crate::head::Head;
use crate::results::{ObjectAttributes, ObjectParts};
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

    /// Renders the requested attributes of an object.
    pub fn render(&self, object: &ObjectAttributes) -> Response {
        let wanted = self.wanted;
        let mut response = reply::xml(write::document("GetObjectAttributesResponse", |xml| {
            if wanted.etag {
                // Unlike other operations, this one sends it without quotes.
                xml.text("ETag", &object.etag);
            }
            if let Some(checksum) = object.checksum.as_ref().filter(|_| wanted.checksum) {
                xml.nest("Checksum", |xml| {
                    // This operation sends a composite checksum without the number of parts.
                    let value = checksum.checksum.to_base64();
                    xml.text(checksum.checksum.algorithm().element(), &value);
                    xml.text("ChecksumType", checksum.kind.name());
                });
            }
            if let Some(page) = object.parts.as_ref().filter(|_| wanted.parts) {
                self.write_parts(page, xml);
            }
            if wanted.storage_class {
                xml.text("StorageClass", &object.storage_class);
            }
            if wanted.size {
                xml.number("ObjectSize", object.size);
            }
        }));
        let headers = response.headers_mut();
        reply::set(
            headers,
            LAST_MODIFIED.as_str(),
            &object.last_modified.to_http_date(),
        );
        reply::set_version(headers, object.version_id);
        response
    }

    fn write_parts(&self, page: &ObjectParts, xml: &mut Writer) {
        xml.nest("ObjectParts", |xml| {
            xml.number("PartsCount", u64::from(page.total));
            xml.number("PartNumberMarker", u64::from(self.part_number_marker));
            // It is 0 after the last part, as on AWS.
            let last = page.parts.last().map_or(0, |part| part.number);
            xml.number("NextPartNumberMarker", u64::from(last));
            xml.number("MaxParts", u64::from(self.max_parts));
            xml.flag("IsTruncated", page.is_truncated);
            for part in &page.parts {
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

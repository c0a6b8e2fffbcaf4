//! The headers and the tags that MinIO adds to a listing for `metadata=true`. `mc find` filters by them.

use bytes::Bytes;
use cairn_objects::ObjectTags;
use cairn_objects::encryption::ShownEncryption;
use cairn_objects::object_headers::ObjectHeaders;
use http::HeaderMap;

use crate::encryption;
use crate::object_headers::{self, DEFAULT_CONTENT_TYPE, tags};
use crate::xml::write::{Writer, is_representable};

/// What a listing adds to an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListedDetails {
    /// The stored headers, if the caller may read them.
    pub headers: Option<ObjectHeaders>,
    /// How the object is encrypted. It is shown with the headers.
    pub encryption: Option<ShownEncryption>,
    /// The SHA-256 of the bytes, or nothing. Only searches show it.
    pub sha256: Bytes,
    /// The tags, if the caller may read them.
    pub tags: Option<ObjectTags>,
}

impl ListedDetails {
    pub(super) fn write(&self, xml: &mut Writer) {
        if let Some(headers) = &self.headers {
            xml.nest("UserMetadata", |xml| self.write_headers(headers, xml));
        }
        if let Some(all) = self.tags.as_ref().filter(|all| !all.is_empty()) {
            xml.text("UserTags", &tags::to_text(all));
        }
    }

    fn write_headers(&self, headers: &ObjectHeaders, xml: &mut Writer) {
        if headers.content_type.is_none() {
            write_header("content-type", DEFAULT_CONTENT_TYPE, xml);
        }
        for (name, value) in object_headers::named(headers) {
            if let Some(value) = value {
                write_header(name.as_str(), value, xml);
            }
        }
        if let Some(class) = &headers.storage_class {
            write_header("x-amz-storage-class", class, xml);
        }
        for (name, value) in &headers.metadata {
            let decoded = object_headers::encoded_words::decoded(value);
            let value = decoded.as_ref().unwrap_or(value);
            write_header(&capitalized(&format!("x-amz-meta-{name}")), value, xml);
        }
        if let Some(shown) = &self.encryption {
            let mut described = HeaderMap::new();
            encryption::write(shown, &mut described);
            for (name, value) in &described {
                write_header(
                    &capitalized(name.as_str()),
                    value.to_str().unwrap_or_default(),
                    xml,
                );
            }
        }
    }
}

/// Leaves out a header that XML cannot have as an element. It would make the whole listing unreadable.
fn write_header(name: &str, value: &str, xml: &mut Writer) {
    let is_name = name
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    if is_name && value.chars().all(is_representable) {
        xml.text(name, value);
    }
}

/// Writes a name as Go does, such as `X-Amz-Meta-Colour`. `mc` looks for exactly this form.
fn capitalized(name: &str) -> String {
    let previous = "-".chars().chain(name.chars());
    let letters = previous.zip(name.chars());
    letters
        .map(|(previous, letter)| {
            if previous == '-' {
                letter.to_ascii_uppercase()
            } else {
                letter
            }
        })
        .collect()
}

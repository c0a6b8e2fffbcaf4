//! Reads listings of objects and of versions.
//!
//! Versions and delete markers of a key are mixed, and their order matters, so the elements are read one by one. Unknown
//! elements are ignored, because each store adds some of its own.

use std::fmt::Display;

use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::{BytesRef, Event};
use quick_xml::reader::Reader;

use crate::dates::Timestamp;
use crate::error::{Code, S3Error};
use crate::uri;

/// A version of an object in another store, or an object of a bucket without versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredVersion {
    /// The key.
    pub key: String,
    /// The ID of the version, if the store gives IDs.
    pub version_id: Option<String>,
    /// When the version was written.
    pub modified: Timestamp,
    /// The ETag, without quotes.
    pub etag: String,
    /// The length in bytes.
    pub length: u64,
    /// Whether it is a delete marker.
    pub is_delete_marker: bool,
}

/// Where the next page of versions begins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Marker {
    /// The last key.
    pub key: String,
    /// The last version of the key.
    pub version_id: String,
}

/// A page of a listing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// The versions, by key and then from the newest to the oldest.
    pub versions: Vec<StoredVersion>,
    /// The common prefixes.
    pub common_prefixes: Vec<String>,
    /// Whether another page follows.
    pub is_truncated: bool,
    /// Where it begins. Only listings of versions tell this.
    pub next: Marker,
}

/// Parses a `ListBucketResult` or a `ListVersionsResult`.
///
/// # Errors
/// `ServiceUnavailable` with the reason, because a damaged answer can be whole the next time.
pub fn parse_page(document: &[u8]) -> Result<Page, S3Error> {
    let text = std::str::from_utf8(document).map_err(unreadable)?;
    let mut reader = Reader::from_str(text);
    let mut reading = Reading::default();
    loop {
        match reader.read_event().map_err(unreadable)? {
            Event::Start(start) => reading.open(start.local_name().into_inner()),
            Event::Empty(start) => {
                reading.open(start.local_name().into_inner());
                reading.close()?;
            }
            Event::End(_) => reading.close()?,
            Event::Text(text) => reading.text.push_str(&text.xml10_content()),
            Event::CData(text) => reading.text.push_str(&text.xml10_content()),
            Event::GeneralRef(reference) => reading.text.push(resolve(&reference)?),
            Event::Eof => break,
            _ => {}
        }
    }
    reading.finish()
}

fn unreadable(why: impl Display) -> S3Error {
    let message = format!("A listing of the other store cannot be read: {why}");
    S3Error::because(Code::ServiceUnavailable, message)
}

fn resolve(reference: &BytesRef<'_>) -> Result<char, S3Error> {
    if let Some(character) = reference.resolve_char_ref().map_err(unreadable)? {
        return Ok(character);
    }
    let name: &str = reference.as_ref();
    let character = resolve_xml_entity(name).and_then(|text| text.chars().next());
    character.ok_or_else(|| unreadable(format_args!("unknown entity {name}")))
}

/// A page that is being read.
#[derive(Debug, Default)]
struct Reading {
    /// The names of the open elements.
    open: Vec<String>,
    /// The text of the innermost one.
    text: String,
    /// The texts in the current version, by the names of their elements.
    fields: Vec<(String, String)>,
    page: Page,
    /// Whether keys are percent-encoded.
    is_encoded: bool,
    /// Whether the root element was closed.
    is_complete: bool,
}

impl Reading {
    fn open(&mut self, name: &str) {
        self.open.push(name.to_owned());
        self.text.clear();
    }

    fn close(&mut self) -> Result<(), S3Error> {
        let name = self.open.pop();
        let name = name.ok_or_else(|| unreadable("an end tag without its beginning"))?;
        let text = std::mem::take(&mut self.text);
        match (self.open.len(), name.as_str()) {
            (0, _) => self.is_complete = true,
            (1, "Contents" | "Version" | "DeleteMarker") => {
                let version = self.version(name == "DeleteMarker")?;
                self.page.versions.push(version);
            }
            (1, "CommonPrefixes") => {
                let prefixes = self.fields.drain(..).filter(|(field, _)| field == "Prefix");
                let prefixes = prefixes.map(|(_, prefix)| prefix);
                self.page.common_prefixes.extend(prefixes);
            }
            (1, "IsTruncated") => self.page.is_truncated = text.trim() == "true",
            (1, "NextKeyMarker") => self.page.next.key = text,
            (1, "NextVersionIdMarker") => self.page.next.version_id = text,
            (1, "EncodingType") => self.is_encoded = text.trim() == "url",
            (2, _) => self.fields.push((name, text)),
            _ => {}
        }
        if self.open.len() == 1 {
            self.fields.clear();
        }
        Ok(())
    }

    /// Returns the version at the end of its element.
    fn version(&self, is_delete_marker: bool) -> Result<StoredVersion, S3Error> {
        let field = |name: &str| {
            let mut fields = self.fields.iter();
            let found = fields.find(|(field, _)| field == name);
            found.map(|(_, text)| text.as_str())
        };
        let missing = |name| unreadable(format_args!("a version has no valid <{name}>"));
        let modified = field("LastModified").and_then(|text| Timestamp::from_rfc3339(text.trim()));
        let length = if is_delete_marker {
            Some(0)
        } else {
            field("Size").and_then(|text| text.trim().parse().ok())
        };
        Ok(StoredVersion {
            key: field("Key").ok_or_else(|| missing("Key"))?.to_owned(),
            version_id: field("VersionId").map(str::to_owned),
            modified: modified.ok_or_else(|| missing("LastModified"))?,
            etag: field("ETag")
                .unwrap_or_default()
                .trim_matches('"')
                .to_owned(),
            length: length.ok_or_else(|| missing("Size"))?,
            is_delete_marker,
        })
    }

    /// Returns the page. The encoding of the keys can be named after them.
    fn finish(mut self) -> Result<Page, S3Error> {
        if !self.is_complete {
            return Err(unreadable("it ends early"));
        }
        if self.is_encoded {
            let versions = self
                .page
                .versions
                .iter_mut()
                .map(|version| &mut version.key);
            let prefixes = self.page.common_prefixes.iter_mut();
            for key in versions.chain(prefixes).chain([&mut self.page.next.key]) {
                *key = uri::decode(key, true)?;
            }
        }
        Ok(self.page)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_and_markers_stay_in_their_order() {
        let document = "<?xml version=\"1.0\"?>\n<ListVersionsResult xmlns=\"x\"><IsTruncated>true</IsTruncated>\
            <NextKeyMarker>a+b</NextKeyMarker><NextVersionIdMarker>v1</NextVersionIdMarker>\
            <DeleteMarker><Key>a+b</Key><VersionId>v2</VersionId><Owner><ID>o</ID></Owner>\
            <LastModified>2009-10-12T17:50:30.123Z</LastModified></DeleteMarker>\n\
            <Version><Key>a+b</Key><VersionId>v1</VersionId><ETag>&quot;e&#x41;&quot;</ETag><Size>7</Size>\
            <LastModified>2009-10-12T17:50:29Z</LastModified></Version>\
            <EncodingType>url</EncodingType></ListVersionsResult>";
        let page = parse_page(document.as_bytes()).unwrap();
        assert!(page.is_truncated);
        assert_eq!(
            (page.next.key.as_str(), page.next.version_id.as_str()),
            ("a b", "v1")
        );
        let [marker, version] = page.versions.as_slice() else {
            panic!("{page:?}");
        };
        assert!(marker.is_delete_marker && !version.is_delete_marker);
        assert_eq!((marker.key.as_str(), version.key.as_str()), ("a b", "a b"));
        assert_eq!(marker.modified.millis() - version.modified.millis(), 1_123);
        assert_eq!((version.etag.as_str(), version.length), ("eA", 7));
        assert_eq!(marker.version_id.as_deref(), Some("v2"));
    }

    #[test]
    fn a_damaged_listing_is_refused() {
        let contents = "<Contents><Key>a</Key><Size>1</Size></Contents>";
        for document in [
            "",
            "<html>",
            "<ListBucketResult><Contents>",
            &format!("<ListBucketResult>{contents}</ListBucketResult>"),
        ] {
            let refused = parse_page(document.as_bytes()).unwrap_err();
            assert_eq!(refused.code(), Code::ServiceUnavailable, "{document}");
        }
    }
}

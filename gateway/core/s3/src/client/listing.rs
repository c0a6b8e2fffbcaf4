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
    /// Whether its storage class is one in which a version may need a restore before it can be read.
    pub may_be_archived: bool,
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

/// An object, a version or a delete marker, as a listing describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListedObject {
    /// The whole key.
    pub key: String,
    pub version_id: Option<String>,
    pub size: u64,
    /// The ETag, without quotes.
    pub etag: String,
    /// The time as the store has written it.
    pub last_modified: String,
    /// The time that selects the object in a read of the past. Only Cairn lists it, on request.
    pub as_of: Option<String>,
    pub storage_class: String,
    /// Whether a listing of versions calls it the newest version of its key.
    pub is_latest: bool,
    pub is_delete_marker: bool,
}

/// Everything that a listing says.
#[derive(Debug, Default)]
pub struct ParsedListing {
    pub objects: Vec<ListedObject>,
    pub common_prefixes: Vec<String>,
    pub is_truncated: bool,
    /// Where the next page of versions begins.
    pub next: Marker,
    /// The token of the next page of objects.
    pub continuation_token: Option<String>,
}

/// What a request lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListingKind {
    Objects,
    Versions,
}

/// Returns the query of a listing. Parameters without a value are left out, because some stores refuse them.
pub fn listing_query<'a>(
    kind: ListingKind,
    parameters: &[(&'static str, &'a str)],
) -> Vec<(&'static str, &'a str)> {
    let operation = match kind {
        ListingKind::Objects => ("list-type", "2"),
        ListingKind::Versions => ("versions", ""),
    };
    let mut query = vec![operation, ("encoding-type", "url")];
    query.extend(
        parameters
            .iter()
            .filter(|(_, value)| !value.is_empty())
            .copied(),
    );
    query
}

impl ParsedListing {
    /// Parses the times of the versions.
    pub fn into_page(self) -> Result<Page, S3Error> {
        let version = |object: ListedObject| {
            let modified = Timestamp::from_rfc3339(&object.last_modified);
            Ok(StoredVersion {
                modified: modified.ok_or_else(|| missing("LastModified"))?,
                key: object.key,
                version_id: object.version_id,
                etag: object.etag,
                length: object.size,
                is_delete_marker: object.is_delete_marker,
                may_be_archived: matches!(
                    object.storage_class.trim(),
                    "GLACIER" | "DEEP_ARCHIVE" | "INTELLIGENT_TIERING"
                ),
            })
        };
        let versions: Result<_, S3Error> = self.objects.into_iter().map(version).collect();
        Ok(Page {
            versions: versions?,
            common_prefixes: self.common_prefixes,
            is_truncated: self.is_truncated,
            next: self.next,
        })
    }
}

/// As [`parse_listing`], for a caller that compares the times of versions.
pub fn parse_page(document: &[u8]) -> Result<Page, S3Error> {
    parse_listing(document)?.into_page()
}

/// Parses a `ListBucketResult` or a `ListVersionsResult`.
///
/// # Errors
/// `ServiceUnavailable` with the reason, because a damaged answer can be whole the next time.
pub fn parse_listing(document: &[u8]) -> Result<ParsedListing, S3Error> {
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

fn missing(name: &str) -> S3Error {
    unreadable(format_args!("a version has no valid <{name}>"))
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
    page: ParsedListing,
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
            (0, "Error" | "html") => return Err(unreadable("it is another document")),
            (0, _) => self.is_complete = true,
            (1, "Contents" | "Version" | "DeleteMarker") => {
                let object = self.object(name == "DeleteMarker")?;
                self.page.objects.push(object);
            }
            (1, "CommonPrefixes") => {
                let prefixes = self.fields.drain(..).filter(|(field, _)| field == "Prefix");
                let prefixes = prefixes.map(|(_, prefix)| prefix);
                self.page.common_prefixes.extend(prefixes);
            }
            (1, "IsTruncated") => self.page.is_truncated = text.trim() == "true",
            (1, "NextKeyMarker") => self.page.next.key = text,
            (1, "NextVersionIdMarker") => self.page.next.version_id = text,
            (1, "NextContinuationToken") if !text.is_empty() => {
                self.page.continuation_token = Some(text);
            }
            (1, "EncodingType") => self.is_encoded = text.trim() == "url",
            (2, _) => self.fields.push((name, text)),
            _ => {}
        }
        if self.open.len() == 1 {
            self.fields.clear();
        }
        Ok(())
    }

    /// Returns the object at the end of its element.
    fn object(&mut self, is_delete_marker: bool) -> Result<ListedObject, S3Error> {
        let mut field = |name: &str| {
            let (_, text) = self.fields.iter_mut().find(|(field, _)| field == name)?;
            Some(std::mem::take(text))
        };
        let size = if is_delete_marker {
            Some(0)
        } else {
            field("Size").and_then(|text| text.trim().parse().ok())
        };
        Ok(ListedObject {
            key: field("Key").ok_or_else(|| missing("Key"))?,
            version_id: field("VersionId"),
            size: size.ok_or_else(|| missing("Size"))?,
            etag: field("ETag")
                .unwrap_or_default()
                .trim_matches('"')
                .to_owned(),
            last_modified: field("LastModified").unwrap_or_default().trim().to_owned(),
            as_of: field("AsOf"),
            storage_class: field("StorageClass").unwrap_or_default(),
            is_latest: field("IsLatest").is_some_and(|text| text.trim() == "true"),
            is_delete_marker,
        })
    }

    /// Returns the page. The encoding of the keys can be named after them.
    fn finish(mut self) -> Result<ParsedListing, S3Error> {
        if !self.is_complete {
            return Err(unreadable("it ends early"));
        }
        if self.is_encoded {
            let keys = self.page.objects.iter_mut().map(|object| &mut object.key);
            let prefixes = self.page.common_prefixes.iter_mut();
            for key in keys.chain(prefixes).chain([&mut self.page.next.key]) {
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
            "<Error><Code>SlowDown</Code></Error>",
            "<ListBucketResult><Contents>",
            &format!("<ListBucketResult>{contents}</ListBucketResult>"),
        ] {
            let refused = parse_page(document.as_bytes()).unwrap_err();
            assert_eq!(refused.code(), Code::ServiceUnavailable, "{document}");
        }
    }
}

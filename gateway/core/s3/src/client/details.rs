//! Reads details that only some stores tell.

use quick_xml::events::Event;
use quick_xml::reader::Reader;

use super::listing::resolve;

/// Resolves the escapes in the content of an element. Content with further elements or broken escapes stays as it is.
pub(super) fn unescaped(content: &str) -> String {
    let mut reader = Reader::from_str(content);
    let mut text = String::new();
    loop {
        match reader.read_event() {
            Ok(Event::Text(piece)) => text.push_str(&piece.xml10_content()),
            Ok(Event::CData(piece)) => text.push_str(&piece.xml10_content()),
            Ok(Event::GeneralRef(reference)) => match resolve(&reference) {
                Ok(character) => text.push(character),
                Err(_) => return content.to_owned(),
            },
            Ok(Event::Eof) => return text,
            _ => return content.to_owned(),
        }
    }
}

/// Returns the contents of all elements with this name, none of which contains another one.
pub(super) fn contents<'t>(text: &'t str, name: &str) -> impl Iterator<Item = &'t str> {
    let (begin, end) = (format!("<{name}>"), format!("</{name}>"));
    let mut rest = text;
    std::iter::from_fn(move || {
        let (_, after) = rest.split_once(&begin)?;
        let (content, after) = after.split_once(&end)?;
        rest = after;
        Some(content)
    })
}

/// Returns the token with which the next page of a listing is asked for, or `None` in the last one.
#[must_use]
pub fn continuation_token(document: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(document);
    contents(&text, "NextContinuationToken")
        .next()
        .map(unescaped)
}

/// Returns the KMS keys of the objects in a listing, each as often as it is named. Returns `None` if the listing does not
/// have the headers of the objects, which MinIO adds for `metadata=true`.
#[must_use]
pub fn kms_keys(document: &[u8]) -> Option<Vec<String>> {
    const KEY: &str = "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id";
    let text = String::from_utf8_lossy(document);
    let has_headers = text.contains("<UserMetadata>");
    has_headers.then(|| contents(&text, KEY).map(unescaped).collect())
}

/// Returns the numbers and the lengths of the parts in the answer to a `GetObjectAttributes`.
#[must_use]
pub fn part_lengths(document: &[u8]) -> Vec<(u32, u64)> {
    let text = String::from_utf8_lossy(document);
    let part = |part: &str| {
        let number = contents(part, "PartNumber").next()?.trim().parse().ok()?;
        let length = contents(part, "Size").next()?.trim().parse().ok()?;
        Some((number, length))
    };
    contents(&text, "Part").filter_map(part).collect()
}

/// An annotation of a version in another store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredAnnotation {
    /// The name.
    pub name: String,
    /// The ETag, without quotes.
    pub etag: String,
    /// The length in bytes.
    pub length: u64,
}

/// Returns the annotations in the answer to a `ListObjectAnnotations`, and the token of the next page. Returns `None` for
/// any other document.
#[must_use]
pub fn parse_annotations(document: &[u8]) -> Option<(Vec<StoredAnnotation>, Option<String>)> {
    let text = String::from_utf8_lossy(document);
    if !text.contains("<ListObjectAnnotationsOutput") {
        return None;
    }
    let entry = |entry: &str| {
        let field = |name| contents(entry, name).next();
        let etag = field("ETag").unwrap_or_default();
        Some(StoredAnnotation {
            name: field("AnnotationName")?.to_owned(),
            etag: etag
                .replace("&quot;", "")
                .replace("&#34;", "")
                .replace('"', ""),
            length: field("Size")?.trim().parse().ok()?,
        })
    };
    let annotations = contents(&text, "AnnotationEntry").filter_map(entry);
    let next = contents(&text, "NextContinuationToken").next();
    Some((annotations.collect(), next.map(str::to_owned)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_of_an_object_keep_their_numbers() {
        let document = "<getObjectAttributesResponse><ObjectParts><PartsCount>2</PartsCount>\
            <Part><PartNumber>10</PartNumber><Size>5242880</Size></Part>\
            <Part><PartNumber>30</PartNumber><Size>3</Size></Part></ObjectParts></getObjectAttributesResponse>";
        assert_eq!(
            part_lengths(document.as_bytes()),
            [(10, 5_242_880), (30, 3)]
        );
        assert!(part_lengths(b"the bytes of an object").is_empty());
    }

    #[test]
    fn the_annotations_of_a_version_are_listed() {
        let document = "<ListObjectAnnotationsOutput><Annotations><AnnotationEntry><AnnotationName>labels</AnnotationName>\
            <Size>3</Size><ETag>&quot;e1&quot;</ETag></AnnotationEntry></Annotations>\
            <NextContinuationToken>t</NextContinuationToken></ListObjectAnnotationsOutput>";
        let labels = StoredAnnotation {
            name: "labels".to_owned(),
            etag: "e1".to_owned(),
            length: 3,
        };
        let expected = (vec![labels], Some("t".to_owned()));
        assert_eq!(parse_annotations(document.as_bytes()), Some(expected));
        assert_eq!(parse_annotations(b"<html>"), None);
    }

    #[test]
    fn only_a_listing_with_headers_tells_the_keys() {
        let listing = |metadata: &str| format!("<Contents><Key>a</Key>{metadata}</Contents>");
        assert_eq!(kms_keys(listing("").as_bytes()), None);
        let plain = listing("<UserMetadata><content-type>a</content-type></UserMetadata>");
        assert_eq!(kms_keys(plain.as_bytes()), Some(Vec::new()));
        let name = "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id";
        let named = format!("<UserMetadata><{name}>arn:aws:kms:key1</{name}></UserMetadata>");
        let keys = kms_keys(listing(&named).as_bytes());
        assert_eq!(keys, Some(vec!["arn:aws:kms:key1".to_owned()]));
    }
}

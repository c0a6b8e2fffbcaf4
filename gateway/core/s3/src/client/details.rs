//! Reads details that only some stores tell.

use std::borrow::Cow;

use quick_xml::events::Event;
use quick_xml::reader::Reader;

/// Returns the raw contents of the elements with this name, at any depth. Proxies send error pages that are not
/// well-formed, so tags need not match.
pub(super) fn contents<'t>(text: &'t str, name: &str) -> impl Iterator<Item = Cow<'t, str>> {
    let mut reader = Reader::from_str(text);
    let config = reader.config_mut();
    config.allow_dangling_amp = true;
    config.check_end_names = false;
    config.expand_empty_elements = true;
    std::iter::from_fn(move || {
        loop {
            match reader.read_event().ok()? {
                Event::Start(start) if start.local_name().into_inner() == name => {
                    return Some(reader.read_text(start.name()).ok()?.into_inner());
                }
                Event::Eof => return None,
                _ => {}
            }
        }
    })
}

/// Resolves the escapes in the content of an element. Content with further elements or broken escapes stays as it is.
fn unescaped(content: &str) -> String {
    quick_xml::de::from_str(&format!("<a>{content}</a>")).unwrap_or_else(|_| content.to_owned())
}

/// Returns the text of the first element with this name, without white space around it.
pub(super) fn field(text: &str, name: &str) -> Option<String> {
    Some(unescaped(contents(text, name).next()?.trim()))
}

/// Returns the token with which the next page of a listing is asked for, or `None` in the last one.
fn continuation_token(document: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(document);
    let token = contents(&text, "NextContinuationToken").next()?;
    (!token.is_empty()).then(|| unescaped(&token))
}

/// Returns the KMS keys of the objects in a listing, each as often as it is named. Returns `None` if the listing does not
/// have the headers of the objects, which MinIO adds for `metadata=true`.
#[must_use]
pub fn kms_keys(document: &[u8]) -> Option<Vec<String>> {
    const KEY: &str = "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id";
    let text = String::from_utf8_lossy(document);
    contents(&text, "UserMetadata").next()?;
    Some(contents(&text, KEY).map(|key| unescaped(&key)).collect())
}

/// Returns the numbers and the lengths of the parts in the answer to a `GetObjectAttributes`.
#[must_use]
pub fn part_lengths(document: &[u8]) -> Vec<(u32, u64)> {
    let text = String::from_utf8_lossy(document);
    let part = |part: Cow<'_, str>| {
        let number = field(&part, "PartNumber")?.parse().ok()?;
        Some((number, field(&part, "Size")?.parse().ok()?))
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
    let list = contents(&text, "ListObjectAnnotationsOutput").next()?;
    let entry = |entry: Cow<'_, str>| {
        Some(StoredAnnotation {
            name: unescaped(&contents(&entry, "AnnotationName").next()?),
            etag: field(&entry, "ETag").unwrap_or_default().replace('"', ""),
            length: field(&entry, "Size")?.parse().ok()?,
        })
    };
    let annotations = contents(&list, "AnnotationEntry").filter_map(entry);
    Some((annotations.collect(), continuation_token(document)))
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
            <NextContinuationToken>a&amp;b&#43;</NextContinuationToken></ListObjectAnnotationsOutput>";
        let labels = StoredAnnotation {
            name: "labels".to_owned(),
            etag: "e1".to_owned(),
            length: 3,
        };
        let expected = (vec![labels], Some("a&b+".to_owned()));
        assert_eq!(parse_annotations(document.as_bytes()), Some(expected));
        assert_eq!(parse_annotations(b"<html>"), None);
        let empty = parse_annotations(b"<ListObjectAnnotationsOutput xmlns='x'/>");
        assert_eq!(empty, Some((Vec::new(), None)));
    }

    #[test]
    fn an_element_is_found_by_the_rules_of_xml() {
        for (document, expected) in [
            ("\u{feff}<E><Code xmlns='x'> a </Code></E>", Some("a")),
            ("<E><!-- <Code>b</Code> --><Code>a</Code></E>", Some("a")),
            ("<E><M><![CDATA[<Code>b</Code>]]></M></E>", None),
            ("<html><p>this & that<hr></html><Code>a</Code>", Some("a")),
            ("<E><Code>a</Code><Message>It ends ear", Some("a")),
            ("<E><Code/></E>", Some("")),
            ("<E><Code>a", None),
        ] {
            assert_eq!(field(document, "Code").as_deref(), expected, "{document}");
        }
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

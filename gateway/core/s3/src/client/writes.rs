//! The headers and documents of requests that write to another store, and what its answers tell.

use cairn_model::limits::KEY_LEN_MAX;
use cairn_objects::lock::Retention;
use cairn_policy::{Grant, Grantee};
use http::header::{HeaderMap, HeaderValue};

use super::details::{contents, field};
use crate::api::{CompletedPart, acl, object_lock};
use crate::object_headers::{self, ObjectHeaders, Overrides, encoded_words, tags};
use crate::xml::write;

/// Returns the headers with which an upload gives an object these. For a store that decodes metadata, they also need
/// [`object_headers::prepare_metadata_for_upload`].
#[must_use]
pub fn object_headers(stored: &ObjectHeaders) -> HeaderMap {
    let mut headers = HeaderMap::new();
    object_headers::write(stored, &Overrides::default(), &mut headers);
    headers.remove("x-amz-tagging-count");
    headers.remove("x-amz-restore");
    if !stored.tags.is_empty()
        && let Ok(tags) = HeaderValue::try_from(tags::to_text(&stored.tags))
    {
        headers.insert("x-amz-tagging", tags);
    }
    headers
}

/// Returns whether a store shows the metadata that was sent to it. AWS decodes encoded-words, and encodes the text again.
#[must_use]
pub fn is_same_metadata(sent: &HeaderValue, shown: &HeaderValue) -> bool {
    match (sent.to_str(), shown.to_str()) {
        (Ok(sent), Ok(shown)) => encoded_words::mean_the_same(sent, shown),
        _ => sent == shown,
    }
}

/// Returns the document that replaces or removes a retention.
#[must_use]
pub fn retention(retention: Option<Retention>) -> bytes::Bytes {
    match retention {
        Some(retention) => object_lock::render_retention(retention).into_body(),
        None => write::document("Retention", |_| {}),
    }
}

/// Returns the document of an access control list.
#[must_use]
pub fn access_control_list(owner: &str, grants: &[Grant]) -> bytes::Bytes {
    let write_grant = |xml: &mut write::Writer, grant: &Grant| {
        let (kind, element, name) = match &grant.grantee {
            Grantee::Account(id) => ("CanonicalUser", "ID", id.as_str()),
            group => ("Group", "URI", group.uri().unwrap_or_default()),
        };
        xml.nest_with("Grantee", acl::attributes_of(kind), |xml| {
            xml.text(element, name)
        });
        xml.plain("Permission", grant.permission.name());
    };
    write::document("AccessControlPolicy", |xml| {
        xml.nest("Owner", |xml| xml.text("ID", owner));
        xml.nest("AccessControlList", |xml| {
            for grant in grants {
                xml.nest("Grant", |xml| write_grant(xml, grant));
            }
        });
    })
}

/// Returns the document that completes an upload.
#[must_use]
pub fn completion(parts: &[CompletedPart]) -> bytes::Bytes {
    write::document("CompleteMultipartUpload", |xml| {
        for part in parts {
            xml.nest("Part", |xml| {
                xml.number("PartNumber", part.number.into());
                xml.quoted("ETag", &part.etag);
                if let Some(checksum) = &part.checksum {
                    xml.plain(checksum.algorithm().element(), &checksum.to_base64());
                }
            });
        }
    })
}

/// Returns the text of the first element with this name.
#[must_use]
pub fn element(document: &[u8], name: &str) -> Option<String> {
    field(&String::from_utf8_lossy(document), name)
}

/// Returns the ID in the answer to a `CreateMultipartUpload`.
pub fn upload_id(document: &[u8]) -> Option<String> {
    element(document, "UploadId").filter(|id| (1..=KEY_LEN_MAX).contains(&id.len()))
}

/// Returns the ETag in the answer to a `CompleteMultipartUpload`, without quotes. A store sends the status 200 before it
/// knows the outcome, so only a whole result shows that the object exists.
#[must_use]
pub fn completed_etag(document: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(document);
    let result = contents(&text, "CompleteMultipartUploadResult").next()?;
    let etag = field(&result, "ETag")?.replace('"', "");
    (!etag.is_empty()).then_some(etag)
}

/// A part that another store has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredPart {
    /// The number.
    pub number: u32,
    /// The length in bytes.
    pub length: u64,
    /// The ETag, without quotes.
    pub etag: String,
}

/// Returns the parts in the answer to a `ListParts`.
#[must_use]
pub fn stored_parts(document: &[u8]) -> Vec<StoredPart> {
    let text = String::from_utf8_lossy(document);
    let parts = contents(&text, "Part").filter_map(|part| {
        Some(StoredPart {
            number: field(&part, "PartNumber")?.parse().ok()?,
            length: field(&part, "Size")?.parse().ok()?,
            etag: field(&part, "ETag")?.replace('"', ""),
        })
    });
    parts.collect()
}

#[cfg(test)]
mod tests {
    use cairn_objects::ObjectTags;
    use cairn_objects::settings::Tag;

    use super::*;
    use crate::head::{FromHead as _, Head};

    #[test]
    fn an_upload_gives_an_object_the_stored_headers() {
        let stored = ObjectHeaders {
            content_type: Some("text/plain".to_owned()),
            metadata: vec![
                ("colour".to_owned(), "red".to_owned()),
                // The text of this value is itself an encoded-word.
                (
                    "word".to_owned(),
                    encoded_words::for_upload("=?UTF-8?Q?a?="),
                ),
            ],
            tags: ObjectTags::stored(vec![Tag {
                key: "a b".to_owned(),
                value: "é=".to_owned(),
            }]),
            storage_class: Some("GLACIER".to_owned()),
            ..ObjectHeaders::default()
        };
        let mut headers = object_headers(&stored);
        object_headers::prepare_metadata_for_upload(&mut headers);
        assert!(!headers.contains_key("x-amz-restore"));
        headers.insert("host", HeaderValue::from_static("localhost"));
        let head = Head::new(http::Method::PUT, &http::Uri::from_static("/b/k"), headers);
        assert_eq!(ObjectHeaders::from_head(&head.unwrap()).unwrap(), stored);
    }

    #[test]
    fn the_text_of_an_element_has_no_escapes() {
        for (content, expected) in [
            ("&#34;a&#x22; &lt;&amp;lt;", "\"a\" <&lt;"),
            ("<![CDATA[a<b]]>", "a<b"),
            ("this & that", "this & that"),
            ("<ID>&lt;</ID>", "<ID>&lt;</ID>"),
        ] {
            let document = format!("<Message>{content}</Message>");
            assert_eq!(element(document.as_bytes(), "Message").unwrap(), expected);
        }
    }

    #[test]
    fn only_a_whole_result_completes_an_upload() {
        let whole = b"<?xml version=\"1.0\"?> <CompleteMultipartUploadResult xmlns=\"x\">\
            <ETag>&quot;e-1&quot;</ETag></CompleteMultipartUploadResult>";
        assert_eq!(completed_etag(whole).unwrap(), "e-1");
        for length in 0..whole.len() - 1 {
            assert_eq!(completed_etag(&whole[..length]), None);
        }
    }

    #[test]
    fn the_parts_of_an_upload_have_etags_without_quotes() {
        let document = "<ListPartsResult><PartNumberMarker>0</PartNumberMarker>\
            <Part><PartNumber>1</PartNumber><ETag>&#34;e1&#34;</ETag><Size>5</Size></Part>\
            <Part><ETag>\"e2\"</ETag><PartNumber>2</PartNumber><Size>3</Size></Part></ListPartsResult>";
        let parts = stored_parts(document.as_bytes());
        let parts: Vec<_> = parts
            .iter()
            .map(|one| (one.number, one.length, one.etag.as_str()))
            .collect();
        assert_eq!(parts, [(1, 5, "e1"), (2, 3, "e2")]);
    }
}

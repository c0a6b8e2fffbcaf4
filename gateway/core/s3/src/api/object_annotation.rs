//! `GET`, `PUT` and `DELETE` of `/bucket/key?annotation`

use cairn_model::limits::ANNOTATIONS_MAX;
use cairn_objects::AnnotationName;
use cairn_objects::annotation::check_prefix;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, HeaderValue, LAST_MODIFIED};
use http::{Response as HttpResponse, StatusCode};

use super::get_object::checksum_mode;
use super::reply;
use super::{ContinuationToken, Response};
use crate::conditions::EtagMatch;
use crate::digest::ObjectChecksum;
use crate::error::S3Error;
use crate::head::Head;
use crate::object_headers::DEFAULT_CONTENT_TYPE;
use crate::results::AnnotationInfo;
use crate::xml::write::{self, Writer};
use crate::{VersionId, query};

const NAME: &str = "annotationName";
const LIMIT: &str = "max-annotation-results";

/// Input of `PutObjectAnnotation`, `GetObjectAnnotation` and `DeleteObjectAnnotation`, without the body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OneAnnotation {
    /// The name.
    pub name: AnnotationName,
    /// The version of the object. `None` means the current one.
    pub version_id: Option<String>,
    /// The ETags that the object may have when the annotation is changed.
    pub if_match: Option<EtagMatch>,
    /// Whether the response to a read includes the stored checksum.
    pub checksum_mode: bool,
}

impl OneAnnotation {
    /// Parses the request head.
    ///
    /// # Errors
    /// `InvalidAnnotationName`, `AnnotationNameTooLong` and `InvalidArgument`.
    pub fn from_head(head: &Head) -> Result<Self, S3Error> {
        let name = head.query().get(NAME).unwrap_or_default();
        let if_match = head.header("x-amz-object-if-match")?;
        Ok(Self {
            name: AnnotationName::parse(name)?,
            version_id: query::version_id(head.query())?,
            if_match: if_match.and_then(EtagMatch::parse),
            checksum_mode: checksum_mode(head)?,
        })
    }
}

/// Input of `ListObjectAnnotations`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListAnnotations {
    /// The version of the object. `None` means the current one.
    pub version_id: Option<String>,
    /// The beginning of the names to list, if the request has one.
    pub prefix: Option<String>,
    /// The maximum number of annotations in the response, 1 to 1,000, if the request has one.
    pub limit: Option<u32>,
    /// Where the page begins.
    pub token: Option<ContinuationToken>,
}

impl ListAnnotations {
    /// Parses the request head.
    ///
    /// # Errors
    /// `InvalidPrefix` and `InvalidArgument`.
    pub fn from_head(head: &Head) -> Result<Self, S3Error> {
        let query = head.query();
        let prefix = query.get("annotation-prefix");
        check_prefix(prefix.unwrap_or_default())?;
        let limit = query.integer(LIMIT)?;
        if let Some(other) = limit.filter(|limit| !(1..=ANNOTATIONS_MAX).contains(limit)) {
            let message =
                format!("Argument {LIMIT} must be an integer between 1 and {ANNOTATIONS_MAX}");
            return Err(S3Error::argument(LIMIT, other.to_string(), message));
        }
        Ok(Self {
            version_id: query::version_id(query)?,
            prefix: prefix.map(str::to_owned),
            limit,
            token: ContinuationToken::from_query(query)?,
        })
    }
}

/// Responds to `PutObjectAnnotation`.
#[must_use]
pub fn stored(
    key: &str,
    name: &AnnotationName,
    etag: &str,
    checksum: &ObjectChecksum,
    version_id: Option<VersionId>,
) -> Response {
    let document = write::document("PutObjectAnnotationOutput", |xml| {
        xml.text("Key", key);
        xml.text("AnnotationName", name.as_str());
    });
    let mut response = reply::xml(document);
    let headers = response.headers_mut();
    reply::set_written(headers, etag, checksum, None);
    set_version(headers, version_id);
    response
}

/// Responds to `DeleteObjectAnnotation`.
#[must_use]
pub fn removed(version_id: Option<VersionId>) -> Response {
    let mut response = reply::empty(StatusCode::NO_CONTENT);
    set_version(response.headers_mut(), version_id);
    response
}

fn set_version(headers: &mut HeaderMap, version_id: Option<VersionId>) {
    if let Some(version) = version_id {
        reply::set(headers, "x-amz-object-version-id", &version.to_string());
    }
}

/// Renders the headers of the response to `GetObjectAnnotation`. The caller adds the body.
pub fn render_head(annotation: &AnnotationInfo, version_id: Option<VersionId>) -> HttpResponse<()> {
    let mut response = HttpResponse::new(());
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(DEFAULT_CONTENT_TYPE));
    headers.insert(CONTENT_LENGTH, HeaderValue::from(annotation.size));
    let modified = annotation.last_modified.to_http_date();
    reply::set(headers, LAST_MODIFIED.as_str(), &modified);
    reply::set_etag(headers, &annotation.etag);
    if let Some(checksum) = &annotation.checksum {
        reply::set_checksum(headers, checksum);
    }
    set_version(headers, version_id);
    response
}

/// Output of `ListObjectAnnotations`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListAnnotationsOutput {
    /// The name of the bucket.
    pub bucket: String,
    /// The key of the object.
    pub key: String,
    /// The request.
    pub input: ListAnnotations,
    /// The annotations, sorted by name.
    pub annotations: Vec<AnnotationInfo>,
    /// Whether more annotations follow.
    pub is_truncated: bool,
    /// The version of the object, in a bucket with versions.
    pub version_id: Option<VersionId>,
}

impl ListAnnotationsOutput {
    /// Renders the response.
    #[must_use]
    pub fn into_response(self) -> Response {
        let last = self.annotations.last().filter(|_| self.is_truncated);
        let next = last.map(|last| ContinuationToken::after(last.name.as_str()).to_text());
        let token = self.input.token.as_ref().map(ContinuationToken::to_text);
        let count = u64::try_from(self.annotations.len()).unwrap_or(u64::MAX);
        let document = write::document("ListObjectAnnotationsOutput", |xml| {
            xml.nest("Annotations", |xml| {
                for annotation in &self.annotations {
                    write_entry(annotation, xml);
                }
            });
            xml.text("Bucket", &self.bucket);
            xml.text("Key", &self.key);
            xml.optional("AnnotationPrefix", self.input.prefix.as_deref());
            if let Some(limit) = self.input.limit {
                xml.number("MaxAnnotationResults", limit.into());
            }
            xml.number("AnnotationCount", count);
            xml.optional("ContinuationToken", token.as_deref());
            xml.optional("NextContinuationToken", next.as_deref());
        });
        let mut response = reply::xml(document);
        set_version(response.headers_mut(), self.version_id);
        response
    }
}

fn write_entry(annotation: &AnnotationInfo, xml: &mut Writer) {
    let checksum = annotation.checksum.as_ref();
    let algorithm = checksum.map(|shown| shown.checksum.algorithm().name());
    xml.nest("AnnotationEntry", |xml| {
        xml.text("AnnotationName", &annotation.name);
        xml.date("LastModified", annotation.last_modified);
        xml.number("Size", annotation.size);
        xml.quoted("ETag", &annotation.etag);
        xml.optional("ChecksumAlgorithm", algorithm);
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dates::Timestamp;
    use crate::digest::{Algorithm, Checksum};
    use crate::error::Code;
    use crate::testing::head;

    fn list(query: &str) -> Result<ListAnnotations, S3Error> {
        ListAnnotations::from_head(&head("GET", &format!("/b/k?annotation{query}"), &[]))
    }

    #[test]
    fn a_list_has_one_to_a_thousand_annotations() {
        assert_eq!(list("").unwrap().limit, None);
        let last = list("&max-annotation-results=1000&annotation-prefix=");
        assert_eq!(last.unwrap().limit, Some(1_000));
        for (query, code) in [
            ("&max-annotation-results=0", Code::InvalidArgument),
            ("&max-annotation-results=1001", Code::InvalidArgument),
            ("&continuation-token=x", Code::InvalidArgument),
            ("&annotation-prefix=a%20b", Code::InvalidPrefix),
        ] {
            assert_eq!(list(query).unwrap_err().code(), code, "{query}");
        }
    }

    #[test]
    fn a_truncated_list_leads_to_the_next_page() {
        let entry = AnnotationInfo {
            name: "a".to_owned(),
            last_modified: Timestamp::from_millis(0),
            etag: "e".to_owned(),
            size: 3,
            checksum: Some(ObjectChecksum::full(
                Checksum::from_base64(Algorithm::Crc64Nvme, "AAAAAAAAAAA=").unwrap(),
            )),
        };
        let output = ListAnnotationsOutput {
            bucket: "b".to_owned(),
            key: "k&".to_owned(),
            input: list("&max-annotation-results=1").unwrap(),
            annotations: vec![entry],
            is_truncated: true,
            version_id: Some(VersionId::Null),
        };
        let response = output.into_response();
        let text = std::str::from_utf8(response.body()).unwrap();
        let next = ContinuationToken::after("a").to_text();
        for expected in [
            "<AnnotationEntry><AnnotationName>a</AnnotationName>\
             <LastModified>1970-01-01T00:00:00.000Z</LastModified><Size>3</Size>\
             <ETag>&quot;e&quot;</ETag><ChecksumAlgorithm>CRC64NVME</ChecksumAlgorithm></AnnotationEntry>",
            "<Key>k&amp;</Key><MaxAnnotationResults>1</MaxAnnotationResults><AnnotationCount>1</AnnotationCount>",
            &format!("<NextContinuationToken>{next}</NextContinuationToken>"),
        ] {
            assert!(text.contains(expected), "{text}");
        }
        assert_eq!(response.headers()["x-amz-object-version-id"], "null");
    }
}

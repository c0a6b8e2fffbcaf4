//! `PUT /bucket`

use cairn_objects::settings::{Tag, Tagging};
use http::StatusCode;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::Response;
use super::head_bucket::arn;
use super::reply;
use crate::error::S3Error;
use crate::head::Head;
use crate::xml::read;

const OBJECT_LOCK: &str = "x-amz-bucket-object-lock-enabled";

/// Input of `CreateBucket`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CreateBucket {
    /// The requested region. `None` means the region of this server.
    pub location: Option<String>,
    /// The tags, if there are any.
    pub tags: Option<Tagging>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CreateBucketConfiguration {
    #[serde(rename = "LocationConstraint")]
    location: Option<String>,
    #[serde(rename = "Tags")]
    tags: Option<Tags>,
    /// The elements `Location` and `Bucket` belong to directory buckets.
    #[serde(rename = "Location")]
    zone: Option<IgnoredAny>,
    #[serde(rename = "Bucket")]
    kind: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Tags {
    #[serde(rename = "Tag", default)]
    tags: Vec<Tag>,
}

impl CreateBucket {
    /// Parses the document, which may be empty.
    ///
    /// # Errors
    /// `MalformedXML`, `NotImplemented` for a directory bucket, and the errors of [`Tagging::of`].
    pub fn from_document(body: &[u8]) -> Result<Self, S3Error> {
        if body.is_empty() {
            return Ok(Self::default());
        }
        let document: CreateBucketConfiguration =
            read::document(body, "CreateBucketConfiguration")?;
        if document.zone.is_some() || document.kind.is_some() {
            return Err(S3Error::not_implemented("Creating a directory bucket"));
        }
        let location = document.location.unwrap_or_default();
        let location = Some(location.trim().to_owned()).filter(|location| !location.is_empty());
        let tags = document.tags.map(|tags| tags.tags).unwrap_or_default();
        let tags = if tags.is_empty() {
            None
        } else {
            Some(Tagging::of(tags)?)
        };
        Ok(Self { location, tags })
    }
}

/// Returns whether the new bucket gets object lock.
///
/// # Errors
/// `InvalidArgument` for a value that is neither `true` nor `false`.
pub fn with_object_lock(head: &Head) -> Result<bool, S3Error> {
    match head.header(OBJECT_LOCK)? {
        None | Some("") => Ok(false),
        Some(text) if text.eq_ignore_ascii_case("false") => Ok(false),
        Some(text) if text.eq_ignore_ascii_case("true") => Ok(true),
        Some(other) => {
            let message = "The value must be true or false.";
            Err(S3Error::argument(OBJECT_LOCK, other, message))
        }
    }
}

/// Output of `CreateBucket`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateBucketOutput {
    /// The name of the bucket.
    pub bucket: String,
}

impl CreateBucketOutput {
    /// Renders the response.
    #[must_use]
    pub fn into_response(self) -> Response {
        let mut response = reply::empty(StatusCode::OK);
        let headers = response.headers_mut();
        reply::set(headers, "location", &format!("/{}", self.bucket));
        reply::set(headers, "x-amz-bucket-arn", &arn(&self.bucket));
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Code;

    fn read(inside: &str) -> Result<Option<String>, Code> {
        let document =
            format!("\u{feff}<CreateBucketConfiguration>{inside}</CreateBucketConfiguration>");
        let read = CreateBucket::from_document(document.as_bytes());
        read.map(|read| read.location).map_err(|error| error.code())
    }

    #[test]
    fn a_header_asks_for_object_lock() {
        let asked = |value: &str| {
            let head = crate::testing::head("PUT", "/bkt", &[(OBJECT_LOCK, value)]);
            with_object_lock(&head).map_err(|error| error.code())
        };
        assert_eq!((asked("True"), asked("false")), (Ok(true), Ok(false)));
        assert_eq!(asked("yes"), Err(Code::InvalidArgument));
    }

    #[test]
    fn an_empty_list_of_tags_asks_for_nothing() {
        for inside in [
            "",
            "<Tags/>",
            "<Tags></Tags>",
            "\r\n  <Tags>\r\n  </Tags>\r\n",
        ] {
            assert_eq!(read(inside), Ok(None), "{inside:?}");
        }
    }

    #[test]
    fn tags_are_read_and_checked() {
        let tag = "<Tag><Key>a</Key><Value>b</Value></Tag>";
        let document = |tags: &str| {
            let root = "CreateBucketConfiguration";
            format!("<{root}><Tags>{tags}</Tags></{root}>")
        };
        let read = CreateBucket::from_document(document(tag).as_bytes()).unwrap();
        let tags = read.tags.unwrap().set.tags;
        assert_eq!((tags[0].key.as_str(), tags[0].value.as_str()), ("a", "b"));
        let twice = document(&[tag, tag].concat());
        let refused = CreateBucket::from_document(twice.as_bytes()).unwrap_err();
        assert_eq!(refused.code(), Code::InvalidTag);
    }

    #[test]
    fn a_location_may_have_blanks_around_it() {
        let location = "<LocationConstraint>\r\n EU\r\n</LocationConstraint>";
        assert_eq!(read(location), Ok(Some("EU".to_owned())));
        assert_eq!(read("<LocationConstraint> </LocationConstraint>"), Ok(None));
    }

    #[test]
    fn directory_buckets_are_not_implemented() {
        let zone = "<Location><Name>usw2-az1</Name><Type>AvailabilityZone</Type></Location>";
        assert_eq!(read(zone), Err(Code::NotImplemented));
    }
}

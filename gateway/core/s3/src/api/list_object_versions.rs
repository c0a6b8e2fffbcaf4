//! `GET /bucket?versions`

use super::reply;
use super::{Entry, ListRequest, ListedDetails, Owner, Response};
use crate::error::S3Error;
use crate::head::Head;
use crate::results::ListedVersion;
use crate::xml::write::{self, Writer};

/// Input of `ListObjectVersions`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListObjectVersions {
    /// The prefix, the delimiter and the page size.
    pub request: ListRequest,
    /// The key after which the list begins. It is empty for the first page.
    pub key_marker: String,
    /// The version after which the list begins within the versions of `key_marker`.
    pub version_id_marker: Option<String>,
}

impl ListObjectVersions {
    /// Parses the request head.
    ///
    /// # Errors
    /// `InvalidArgument`, also for a version marker without a key marker.
    pub fn from_head(head: &Head) -> Result<Self, S3Error> {
        let query = head.query();
        let key_marker = query.get("key-marker").unwrap_or("").to_owned();
        let version_id_marker = query.non_empty("version-id-marker").map(str::to_owned);
        if let Some(marker) = version_id_marker
            .as_deref()
            .filter(|_| key_marker.is_empty())
        {
            let message = "A version-id marker cannot be specified without a key marker.";
            return Err(S3Error::argument("version-id-marker", marker, message));
        }
        let request = ListRequest::from_head(head, "max-keys")?;
        Ok(Self {
            request,
            key_marker,
            version_id_marker,
        })
    }
}

/// A version or a delete marker in the list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionEntry<'a> {
    pub version: ListedVersion<'a>,
    pub owner: Option<&'a Owner>,
    /// The headers and the tags, if the listing includes them.
    pub details: Option<&'a ListedDetails>,
}

impl VersionEntry<'_> {
    /// The approximate length of an entry in the document.
    const ROOM: usize = 640;

    fn write(&self, request: &ListRequest, xml: &mut Writer) {
        let Self {
            version,
            owner,
            details,
        } = *self;
        let write_version = |xml: &mut Writer| {
            xml.plain("VersionId", &version.version_id.to_string());
            xml.flag("IsLatest", version.is_latest);
        };
        let object = version.object;
        if !version.is_delete_marker {
            let entry = Entry {
                object,
                owner,
                details,
            };
            return entry.write("Version", request, xml, write_version);
        }
        xml.nest("DeleteMarker", |xml| {
            xml.text("Key", &request.shown(object.key));
            write_version(xml);
            xml.date("LastModified", object.last_modified);
            if let Some(owner) = owner {
                xml.owner("Owner", owner);
            }
        });
    }
}

/// Output of `ListObjectVersions`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListObjectVersionsOutput<'a> {
    /// The name of the bucket.
    pub bucket: String,
    /// The request.
    pub input: ListObjectVersions,
    /// The versions, sorted by key. The newest version of a key comes first.
    pub versions: Vec<VersionEntry<'a>>,
    /// The common prefixes, sorted.
    pub common_prefixes: Vec<String>,
    /// The key (or common prefix) and the version after which the next page begins, if there is
    /// one.
    pub next: Option<(String, Option<String>)>,
}

impl ListObjectVersionsOutput<'_> {
    /// Renders the response.
    #[must_use]
    pub fn into_response(self) -> Response {
        let request = &self.input.request;
        reply::xml(write::document("ListVersionsResult", |xml| {
            xml.text("Name", &self.bucket);
            xml.text("Prefix", &request.shown(&request.prefix));
            xml.text("KeyMarker", &request.shown(&self.input.key_marker));
            xml.text(
                "VersionIdMarker",
                self.input.version_id_marker.as_deref().unwrap_or(""),
            );
            if let Some((key, version)) = &self.next {
                xml.text("NextKeyMarker", &request.shown(key));
                xml.optional("NextVersionIdMarker", version.as_deref());
            }
            xml.number("MaxKeys", u64::from(request.max_keys));
            request.write_delimiter(xml);
            request.write_encoding(xml);
            xml.flag("IsTruncated", self.next.is_some());
            xml.reserve(self.versions.len() * VersionEntry::ROOM);
            for version in &self.versions {
                version.write(request, xml);
            }
            request.write_common_prefixes(&self.common_prefixes, xml);
        }))
    }
}

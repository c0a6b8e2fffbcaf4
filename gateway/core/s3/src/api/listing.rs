//! The types that the listing operations share.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cairn_digest::Sha256;
use cairn_model::limits::{KEY_LEN_MAX, LIST_KEYS_MAX};
use cairn_objects::Owner;
use cairn_objects::storage_class::is_archive;

use super::ListedDetails;
use crate::error::S3Error;
use crate::head::Head;
use crate::query::Query;
use crate::results::ListedObject;
use crate::uri;
use crate::xml::write::{self, Writer};

impl Writer {
    /// Writes the element of an account.
    pub(super) fn owner(&mut self, name: &'static str, owner: &Owner) {
        self.nest(name, |xml| {
            xml.text("ID", &owner.id);
            xml.text("DisplayName", &owner.display_name);
        });
    }
}

/// The parameters that all listings of keys have in common.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListRequest {
    /// The prefix of the keys to list. It is empty for all keys.
    pub prefix: String,
    /// The delimiter. Keys that are equal from their beginning through the first delimiter after
    /// the prefix are listed as one common prefix.
    pub delimiter: Option<String>,
    /// The maximum number of keys and common prefixes in the response, 0 to 1,000.
    pub max_keys: u32,
    /// Whether keys are percent-encoded in the response.
    pub url_encoded: bool,
    /// Whether objects of an archive are described as restored.
    pub restore_status: bool,
    /// Whether the listed times select the objects in a read of the past. Each is then repeated with its milliseconds, in
    /// the element `AsOf`.
    pub has_as_of_times: bool,
}

impl ListRequest {
    pub(super) fn from_head(head: &Head, max: &'static str) -> Result<Self, S3Error> {
        let query = head.query();
        let wanted = head.header("x-amz-optional-object-attributes")?;
        let url_encoded = match query.get("encoding-type") {
            None => false,
            Some(kind) if kind.eq_ignore_ascii_case("url") => true,
            Some(kind) => {
                let message = "Invalid Encoding Method specified in Request";
                return Err(S3Error::argument("encoding-type", kind, message));
            }
        };
        Ok(Self {
            prefix: query.get("prefix").unwrap_or("").to_owned(),
            delimiter: query.non_empty("delimiter").map(str::to_owned),
            max_keys: query
                .integer(max)?
                .unwrap_or(LIST_KEYS_MAX)
                .min(LIST_KEYS_MAX),
            url_encoded,
            restore_status: wanted.is_some_and(|text| text.eq_ignore_ascii_case("RestoreStatus")),
            has_as_of_times: false,
        })
    }

    /// Encodes a key, prefix, marker or delimiter for the response, if the client asked for it.
    pub(super) fn shown<'t>(&self, text: &'t str) -> Cow<'t, str> {
        if self.url_encoded {
            uri::encode_path(text)
        } else {
            Cow::Borrowed(text)
        }
    }

    /// Returns the text unchanged if XML can represent it, and otherwise as [`ListRequest::shown`]
    /// does.
    pub(super) fn plain_or_shown<'t>(&self, text: &'t str) -> Cow<'t, str> {
        if text.chars().all(write::is_representable) {
            Cow::Borrowed(text)
        } else {
            self.shown(text)
        }
    }

    pub(super) fn write_delimiter(&self, xml: &mut Writer) {
        if let Some(delimiter) = &self.delimiter {
            xml.text("Delimiter", &self.shown(delimiter));
        }
    }

    pub(super) fn write_encoding(&self, xml: &mut Writer) {
        if self.url_encoded {
            xml.text("EncodingType", "url");
        }
    }

    pub(super) fn write_common_prefixes(&self, prefixes: &[String], xml: &mut Writer) {
        for prefix in prefixes {
            xml.nest("CommonPrefixes", |xml| {
                xml.text("Prefix", &self.shown(prefix))
            });
        }
    }
}

/// An object in a listing. Its texts are borrowed from the page that the metadata returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry<'a> {
    pub object: ListedObject<'a>,
    /// The owner, if the listing includes owners.
    pub owner: Option<&'a Owner>,
    /// The headers and the tags, if the listing includes them.
    pub details: Option<&'a ListedDetails>,
}

impl Entry<'_> {
    /// The approximate length of an entry in the document.
    const ROOM: usize = 384;

    /// Reserves memory for this number of entries.
    pub(super) fn reserve(entries: usize, xml: &mut Writer) {
        xml.reserve(entries * Self::ROOM);
    }

    /// Writes the element of an object. `version` writes the version fields, which S3 puts between
    /// the key and the time.
    pub(super) fn write(
        &self,
        element: &'static str,
        request: &ListRequest,
        xml: &mut Writer,
        version: impl FnOnce(&mut Writer),
    ) {
        let object = &self.object;
        xml.nest(element, |xml| {
            xml.text("Key", &request.shown(object.key));
            version(xml);
            xml.date("LastModified", object.last_modified);
            if request.has_as_of_times {
                xml.plain("AsOf", &object.last_modified.to_iso8601());
            }
            xml.quoted("ETag", object.etag);
            if let Some((algorithm, kind)) = object.checksum {
                xml.plain("ChecksumAlgorithm", algorithm.name());
                xml.plain("ChecksumType", kind.name());
            }
            xml.number("Size", object.size);
            if let Some(owner) = self.owner {
                xml.owner("Owner", owner);
            }
            // Objects of an archive can be read like all others.
            if request.restore_status && is_archive(object.storage_class) {
                xml.nest("RestoreStatus", |xml| {
                    xml.flag("IsRestoreInProgress", false)
                });
            }
            xml.text("StorageClass", object.storage_class);
            if let Some(details) = self.details {
                details.write(xml);
            }
        });
    }
}

/// The position at which the next page of a listing begins. Clients treat the token as opaque. It
/// contains the last entry of the previous page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContinuationToken(String);

/// The version of the token format, which is the first byte of a token.
const TOKEN_FORMAT: u8 = 1;
/// The number of hash bytes before the position. They detect tokens that a person or a script
/// copied incompletely.
const TOKEN_CHECK_LEN: usize = 4;

impl ContinuationToken {
    /// Creates a token for the page after this entry: a key, a common prefix or a bucket name.
    #[must_use]
    pub fn after(last: impl Into<String>) -> Self {
        Self(last.into())
    }

    /// Returns the last entry of the previous page. The next page begins after it. If it was a
    /// common prefix, all keys with this prefix are skipped.
    #[must_use]
    pub fn last(&self) -> &str {
        &self.0
    }

    /// Encodes the token for the client.
    #[must_use]
    pub fn to_text(&self) -> String {
        let mut bytes = vec![TOKEN_FORMAT];
        bytes.extend_from_slice(&check(&self.0));
        bytes.extend_from_slice(self.0.as_bytes());
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Parses a token from [`ContinuationToken::to_text`].
    ///
    /// # Errors
    /// `InvalidArgument`.
    pub fn parse(text: &str) -> Result<Self, S3Error> {
        let read = || {
            let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
            let (format, rest) = bytes.split_first()?;
            let (sum, last) = rest.split_at_checked(TOKEN_CHECK_LEN)?;
            let last = std::str::from_utf8(last).ok()?;
            let good = *format == TOKEN_FORMAT && last.len() <= KEY_LEN_MAX && sum == check(last);
            good.then(|| Self(last.to_owned()))
        };
        read().ok_or_else(|| {
            let message = "The continuation token provided is incorrect";
            S3Error::argument("continuation-token", text, message)
        })
    }

    /// Parses the parameter of a query. An empty value means the first page.
    pub(super) fn from_query(query: &Query) -> Result<Option<Self>, S3Error> {
        query
            .non_empty("continuation-token")
            .map(Self::parse)
            .transpose()
    }
}

fn check(last: &str) -> [u8; TOKEN_CHECK_LEN] {
    let hash: [u8; 32] = Sha256::of(last.as_bytes());
    let [a, b, c, d, ..] = hash;
    [a, b, c, d]
}

//! `PUT /bucket/key` with `x-amz-copy-source`

use cairn_objects::{ObjectLock, ObjectTags};

use super::Response;
use super::create_multipart_upload::checksum_algorithm;
use super::{lifecycle, reply};
use crate::conditions::{self, ReadConditions, WriteConditions};
use crate::copy_source::CopySource;
use crate::digest::Algorithm;
use crate::encryption;
use crate::error::{Code, S3Error};
use crate::head::{FromHead, Head};
use crate::object_headers::{self, ObjectHeaders};
use crate::results::CopyOutput;
use crate::target::{BucketName, ObjectKey};
use crate::xml::write::{self, Writer};

/// Input of `CopyObject`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyObject {
    /// The object to copy.
    pub source: CopySource,
    /// The conditions on the source. `NotModified` counts as a failure too.
    pub source_conditions: ReadConditions,
    /// The account that must own the bucket of the source.
    pub source_owner: Option<String>,
    /// The conditions under which the copy is written.
    pub conditions: WriteConditions,
    /// The headers of the copy. `None` keeps those of the source.
    pub headers: Option<ObjectHeaders>,
    /// The redirection of the copy. A copy never keeps that of its source.
    pub redirect: Option<String>,
    /// The tags of the copy. `None` keeps those of the source.
    pub tags: Option<ObjectTags>,
    /// Whether the copy also gets the annotations of its source.
    pub annotations: bool,
    /// What protects the copy, which never has the lock of its source.
    pub lock: ObjectLock,
    /// The checksum algorithm of the copy. `None` keeps that of the source.
    pub checksum: Option<Algorithm>,
    /// The storage class of the copy, which never has that of its source. `None` means the default of the
    /// bucket.
    pub storage_class: Option<String>,
    /// Whether the request names an encryption. Naming one counts as a change if an object is copied onto itself, even
    /// if it has no effect.
    pub names_encryption: bool,
}

impl CopyObject {
    /// Parses the request head.
    ///
    /// # Errors
    /// The errors of [`CopySource::from_head`], `InvalidArgument` for an unknown directive or a
    /// range, `MetadataTooLarge`, and the errors of tags, locks and storage classes.
    pub fn from_head(head: &Head) -> Result<Self, S3Error> {
        refuse_ranges(head)?;
        let replace = directive(head, "x-amz-metadata-directive")?;
        let replaces_tags = directive(head, "x-amz-tagging-directive")?;
        let owner = head.header("x-amz-source-expected-bucket-owner")?;
        let algorithm = head.header("x-amz-checksum-algorithm")?;
        Ok(Self {
            source: CopySource::from_head(head)?,
            source_conditions: conditions::of_copy_source(head)?,
            source_owner: owner.map(str::to_owned),
            conditions: WriteConditions::from_head(head)?,
            headers: if replace {
                Some(ObjectHeaders::from_head(head)?)
            } else {
                None
            },
            redirect: object_headers::redirect(head)?,
            tags: if replaces_tags {
                Some(object_headers::tags::of_head(head)?)
            } else {
                None
            },
            annotations: copies_annotations(head)?,
            lock: object_headers::lock::of_head(head)?,
            checksum: algorithm.map(checksum_algorithm).transpose()?,
            storage_class: object_headers::storage_class::of_head(head)?,
            names_encryption: head.header("x-amz-server-side-encryption")?.is_some()
                || encryption::has_customer_key(head),
        })
    }

    /// Refuses to copy the current version of an object onto itself without a change. An encryption setting of the
    /// bucket, which `encrypts` tells, counts as one: the copy is how an object gets an encryption that was set later.
    ///
    /// # Errors
    /// `InvalidRequest`.
    pub fn check_changes(
        &self,
        bucket: &BucketName,
        key: &ObjectKey,
        encrypts: bool,
    ) -> Result<(), S3Error> {
        let itself = self.source.bucket == *bucket && self.source.key == *key;
        let changes = self.headers.is_some()
            || self.redirect.is_some()
            || self.checksum.is_some()
            || self.storage_class.is_some()
            || self.names_encryption
            || encrypts
            || self.source.version_id.is_some();
        if !itself || changes {
            return Ok(());
        }
        let message = "This copy request is illegal because it is trying to copy an object to itself \
                       without changing the object's metadata, storage class, website redirect \
                       location or encryption attributes.";
        Err(S3Error::because(Code::InvalidRequest, message))
    }
}

/// Refuses a range. This operation copies whole objects, and a client that asks for a part of one
/// must not get all of it.
fn refuse_ranges(head: &Head) -> Result<(), S3Error> {
    for (header, argument, message) in [
        ("range", "Range", "RANGE is not supported in Copy!"),
        (
            "x-amz-copy-source-range",
            "x-amz-copy-source-range",
            "CopyObject copies whole objects. Use UploadPartCopy to copy a range.",
        ),
    ] {
        if let Some(value) = head.header(header)? {
            return Err(S3Error::argument(argument, value, message));
        }
    }
    Ok(())
}

/// Returns whether a directive is `REPLACE`.
fn directive(head: &Head, name: &'static str) -> Result<bool, S3Error> {
    match head.header(name)? {
        None | Some("COPY") => Ok(false),
        Some("REPLACE") => Ok(true),
        Some(other) => Err(S3Error::argument(
            name,
            other,
            "Unknown metadata directive.",
        )),
    }
}

/// Returns whether a copy also gets the annotations of its source. This is so unless a request excludes
/// them.
fn copies_annotations(head: &Head) -> Result<bool, S3Error> {
    let name = "x-amz-object-annotation-directive";
    match head.header(name)? {
        None | Some("COPY") => Ok(true),
        Some("EXCLUDE") => Ok(false),
        Some(other) => Err(S3Error::argument(
            name,
            other,
            "Unknown annotation directive.",
        )),
    }
}

/// Renders the response to `CopyObject`.
pub fn render_object(copy: &CopyOutput) -> Response {
    let document = write::document("CopyObjectResult", |xml| {
        write_copy(copy, xml);
        if let Some(checksum) = &copy.checksum {
            xml.text("ChecksumType", checksum.kind.name());
        }
    });
    respond(copy, document)
}

/// Renders the response to `UploadPartCopy`.
pub fn render_part(copy: &CopyOutput) -> Response {
    let document = write::document("CopyPartResult", |xml| write_copy(copy, xml));
    respond(copy, document)
}

fn write_copy(copy: &CopyOutput, xml: &mut Writer) {
    xml.date("LastModified", copy.last_modified);
    xml.quoted("ETag", &copy.etag);
    if let Some(checksum) = &copy.checksum {
        xml.text(checksum.checksum.algorithm().element(), &checksum.to_text());
    }
}

fn respond(copy: &CopyOutput, document: bytes::Bytes) -> Response {
    let mut response = reply::xml(document);
    let headers = response.headers_mut();
    if let Some(version) = copy.source_version_id {
        reply::set(
            headers,
            "x-amz-copy-source-version-id",
            &version.to_string(),
        );
    }
    reply::set_version(headers, copy.version_id);
    lifecycle::show_expiry(copy.expiry.as_deref(), headers);
    encryption::described(response, copy.encryption.as_ref())
}

//! Reads a part of an upload, before or after its completion.
//!
//! ```text
//!   open upload? ── yes ──> the part in the upload     s3:GetIncompleteUpload and the action below
//!        └───────── no ───> the version that it has become ──> its part
//!                                                      s3:GetObject, or s3:GetObjectVersion in a bucket with versions
//! ```

use std::ops::Range;

use cairn_boxed::boxed;
use cairn_data::layout;
use cairn_data::read_body::ReadBody;
use cairn_data::reader::Reader;
use cairn_data::session::Entered;
use cairn_objects::range::{ByteRange, Span};
use cairn_objects::results::PartInfo;
use cairn_objects::{Code, ObjectKey, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::object::Place;
use cairn_wire::metadata::part_read::Place as PartPlace;

use super::{Upload, id};
use crate::access::{Existing, Facet, Intent};
use crate::crypto::ObjectEncryption;
use crate::objects::{Version, shown_id};
use crate::{BucketAccess, Service, acls, attributes};

/// Input of [`Service::get_part`].
#[derive(Clone, Copy, Debug)]
pub struct ReadPart<'a> {
    /// The key of the upload.
    pub key: &'a ObjectKey,
    /// The id of the upload.
    pub upload_id: &'a str,
    /// The part number, 1 to 10,000.
    pub number: u32,
    /// The bytes to read. `None` means all.
    pub range: Option<ByteRange>,
}

/// Where a part or an annotation is, and the encryption of its object.
pub(crate) struct Stored<'a> {
    pub(crate) part: wire::PartRead,
    pub(crate) encryption: Option<&'a ObjectEncryption>,
}

/// A part that was found.
struct FoundPart {
    part: wire::PartRead,
    info: PartInfo,
    encryption: Option<wire::Encryption>,
}

impl Service {
    /// Reads a part of an open or completed upload, and decides whether the caller may do so.
    ///
    /// # Errors
    /// `AccessDenied`, `NoSuchUpload`, `NoSuchPart`, `InvalidRange`, `ServiceUnavailable`;
    /// `InvalidRequest` for an object whose parts were uploaded with gaps between their numbers, and with SSE-C;
    /// the errors of KMS keys.
    #[boxed]
    pub async fn get_part(
        &self,
        access: &BucketAccess,
        read: ReadPart<'_>,
    ) -> Result<(PartInfo, ReadBody), S3Error> {
        // What the rows refer to is kept until this session ends.
        let session = self.enter().await?;
        let found = match self.open_part(access, read).await? {
            Some(found) => found,
            None => self.completed_part(access, read).await?,
        };
        let FoundPart {
            part,
            mut info,
            encryption,
        } = found;
        let refused = "GetPart does not support SSE-C.";
        let encryption = self
            .open_without_customer_key(access, encryption.as_ref(), refused)
            .await?;
        let span = read.range.map(|range| range.resolve(info.size));
        info.span = span.transpose()?;
        if !info.span.is_none_or(Span::is_whole) {
            info.checksum = None;
        }
        let range = info.span.map_or(0..info.size, Span::positions);
        let stored = Stored {
            part,
            encryption: encryption.as_deref(),
        };
        let body = self.read_part(access, session, stored, range).await?;
        info.encryption = encryption.map(|known| known.shown);
        Ok((info, body))
    }

    /// Reads a range of a part or an annotation. The session was entered before its row was read.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub(crate) async fn read_part(
        &self,
        access: &BucketAccess,
        session: Entered,
        stored: Stored<'_>,
        range: Range<u64>,
    ) -> Result<ReadBody, S3Error> {
        let length = range.end - range.start;
        let object = as_object(stored.part);
        let reader = Reader::new(&self.path, session, access.domain(), &object, range);
        let reader = reader.with_key(stored.encryption.map(ObjectEncryption::data_key));
        let body = ReadBody::open(&self.path, reader, length).await?;
        self.traffic.sent.add_object(access, length);
        Ok(body)
    }

    /// Finds a part of an open upload. Returns `None` if there is no such upload.
    async fn open_part(
        &self,
        access: &BucketAccess,
        read: ReadPart<'_>,
    ) -> Result<Option<FoundPart>, S3Error> {
        let upload = match self.upload(access, read.key, read.upload_id).await {
            // The text is no id. Only callers that may know what exists learn this.
            Err(refused) if refused.code() == Code::NoSuchUpload => return Ok(None),
            upload => upload?,
        };
        let Some(upload) = upload else {
            return Ok(None);
        };
        self.check_incomplete(access, read.key, &upload).await?;
        let query = wire::ListParts {
            upload: upload.row.upload.clone(),
            after: read.number.saturating_sub(1),
            limit: 1,
            contents: true,
        };
        let answer = self.path.metadata.parts(query).await?;
        let mut parts = answer.parts.into_iter();
        let Some(row) = parts.next().filter(|row| row.number == read.number) else {
            // The upload may have been completed since it was found.
            return match self.upload(access, read.key, read.upload_id).await? {
                Some(_) => Err(no_such_part(read)),
                None => Ok(None),
            };
        };
        let part = answer.contents.into_iter().next();
        let part = part.ok_or_else(|| S3Error::new(Code::InternalError))?;
        let algorithm = upload.checksum().algorithm();
        let info = PartInfo {
            is_completed: false,
            etag: Some(row.etag),
            size: row.length,
            span: None,
            checksum: attributes::of_algorithm(&row.checksums, algorithm),
            version_id: None,
            encryption: None,
        };
        Ok(Some(FoundPart {
            part,
            info,
            encryption: upload.encryption().cloned(),
        }))
    }

    /// Authorizes a read of an open upload. The access control list and the tags that the object will
    /// have take part in the decision.
    async fn check_incomplete(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        upload: &Upload,
    ) -> Result<(), S3Error> {
        let controls = self.ownership_of(Some(access)).await?;
        let bucket_owner = &access.bucket().owner;
        let new = acls::of_upload(&controls, bucket_owner, &upload.row);
        let attributes = upload.row.attributes.clone().unwrap_or_default();
        let future = wire::Object {
            owner: if new.owner.is_empty() {
                bucket_owner.clone()
            } else {
                new.owner
            },
            attributes: Some(wire::Attributes {
                acl: new.acl,
                ..attributes
            }),
            ..Default::default()
        };
        let (facet, object) = (Facet::Part { is_open: true }, Existing::Found(&future));
        self.record(access, Intent::read(key, Version::Newest, facet, object))
            .await
    }

    /// Finds a part of the version that an upload has become.
    async fn completed_part(
        &self,
        access: &BucketAccess,
        read: ReadPart<'_>,
    ) -> Result<FoundPart, S3Error> {
        let object = match id::from_text(read.upload_id) {
            Ok(upload) => self.completed_version(access, read.key, upload).await?,
            Err(_) => None,
        };
        let (facet, looked) = (
            Facet::Part { is_open: false },
            Existing::of(object.as_ref()),
        );
        self.record(
            access,
            Intent::read(read.key, Version::Newest, facet, looked),
        )
        .await?;
        if object.is_none() {
            self.refuse_foreign_upload(read.upload_id).await?;
        }
        let missing = || id::no_such_upload(read.upload_id);
        let object = object.ok_or_else(missing)?;
        let Some(Place::PartPages(list)) = &object.place else {
            return Err(missing());
        };
        let found = layout::find_part(&self.path.pages, list, read.number).await?;
        let (_, part) = found.ok_or_else(|| no_such_part(read))?;
        if part.number != read.number {
            let message = "GetPart does not support uploads that were completed with gaps between the part numbers. \
                           Use GetObject instead.";
            return Err(S3Error::because(Code::InvalidRequest, message));
        }
        let whole = object.attributes.as_ref().and_then(attributes::shown);
        let checksum = attributes::of_part(whole.as_ref(), &part);
        let info = PartInfo {
            is_completed: true,
            etag: Some(part.etag.clone()).filter(|etag| !etag.is_empty()),
            size: part.length,
            span: None,
            checksum: checksum.map(|shown| shown.checksum),
            version_id: shown_id(access.bucket(), &object),
            encryption: None,
        };
        Ok(FoundPart {
            part,
            info,
            encryption: object.attributes.and_then(|row| row.encryption),
        })
    }
}

fn no_such_part(read: ReadPart<'_>) -> S3Error {
    S3Error::new(Code::NoSuchPart)
        .with("UploadId", read.upload_id)
        .with("PartNumber", read.number.to_string())
}

/// Returns an object that has only the bytes of a part, because readers expect an object.
pub(crate) fn as_object(part: wire::PartRead) -> wire::Object {
    let place = part.place.map(|place| match place {
        PartPlace::Inline(bytes) => Place::Inline(bytes),
        PartPlace::Extents(list) => Place::Extents(list),
        PartPlace::Pages(pages) => Place::Pages(pages),
    });
    wire::Object {
        length: part.length,
        body: part.body,
        attributes: Some(wire::Attributes {
            checksums: part.checksums,
            ..Default::default()
        }),
        place,
        ..Default::default()
    }
}

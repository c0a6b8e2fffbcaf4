//! Finds the ETag, the checksum and the digest of a copied range, and reads as little as possible for them.
//!
//! | range | ETag | checksum |
//! |---|---|---|
//! | a stored part, or an object of one piece | the stored one | the stored one |
//! | any other of a long source | made of the CRC-64/NVME | combined from those of the chunks |
//!
//! Everything is read for a checksum that is neither stored nor a CRC-64/NVME, and if a short source or a bucket with
//! receipts would otherwise lose the MD5 or the digest.

use std::ops::Range;

use bytes::Bytes;
use cairn_data::content_digest::UploadDigest;
use cairn_data::documents::receipt_logs_of;
use cairn_data::session::Entered;
use cairn_data::{layout, range_checksum};
use cairn_model::limits;
use cairn_objects::digest::{Algorithm, Checksum, crc64nvme_etag, etag_digest};
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata::object::Place;
use serde::de::IgnoredAny;

use super::source::{Failure, Source};
use crate::{BucketAccess, Service, attributes};

/// A range of a source without encryption.
pub(super) struct CopiedRange<'a> {
    pub(super) session: &'a Entered,
    pub(super) source: &'a Source<'a>,
    pub(super) range: Range<u64>,
    /// The algorithm of the checksum of the upload.
    pub(super) algorithm: Algorithm,
}

/// The digests of a range.
pub(super) struct RangeDigests {
    pub(super) etag: String,
    pub(super) checksum: Checksum,
    /// The [digest of the content](cairn_data::content_digest), or nothing.
    pub(super) content: Bytes,
}

/// What is stored about bytes that were uploaded in one request.
struct StoredPiece {
    etag: String,
    checksum: Option<Checksum>,
}

impl Service {
    /// Returns the digests of a range for a part in the bucket of `access`. `content` is the digest that its chunks
    /// tell, or nothing.
    pub(super) async fn range_digests(
        &self,
        access: &BucketAccess,
        copied: &CopiedRange<'_>,
        content: Bytes,
    ) -> Result<RangeDigests, Failure> {
        let is_short = copied.source.object.length <= limits::COPY_READ_LEN_MAX;
        if content.is_empty() && (is_short || self.has_receipts(access).await?) {
            return self.read_digests(copied).await;
        }
        let etag = match self.stored_piece(copied).await? {
            // Old releases have not kept the ETags of parts.
            Some(piece) if etag_digest(&piece.etag).is_none() => {
                return self.read_digests(copied).await;
            }
            Some(StoredPiece {
                etag,
                checksum: Some(checksum),
            }) => {
                return Ok(RangeDigests {
                    etag,
                    checksum,
                    content,
                });
            }
            piece => piece.map(|piece| piece.etag),
        };
        if is_short || copied.algorithm != Algorithm::Crc64Nvme {
            return self.read_digests(copied).await;
        }
        let length = copied.range.end - copied.range.start;
        let _place = self.reserve_upload(access.user().domain, length)?;
        (copied.source.on_transfer)();
        let layout = self.source_layout(copied.source, copied.range.clone());
        let sum = range_checksum::crc64nvme(&self.path, copied.session, layout).await;
        let sum = sum.map_err(|error| Failure::Transfer(error.into()))?;
        let checksum = Checksum::new(Algorithm::Crc64Nvme, &sum.to_be_bytes());
        Ok(RangeDigests {
            etag: etag.unwrap_or_else(|| crc64nvme_etag(sum, length)),
            checksum: checksum.ok_or_else(|| S3Error::new(Code::InternalError))?,
            content,
        })
    }

    async fn has_receipts(&self, access: &BucketAccess) -> Result<bool, S3Error> {
        let name = receipt_logs_of(access.bucket().id);
        Ok(self.documents.read::<IgnoredAny>(&name).await?.is_some())
    }

    async fn stored_piece(&self, copied: &CopiedRange<'_>) -> Result<Option<StoredPiece>, Failure> {
        let object = &copied.source.object;
        if let Some(Place::PartPages(list)) = &object.place {
            let part = layout::part_at(&self.path.pages, list, copied.range.clone()).await;
            let part = part.map_err(|error| Failure::Transfer(error.into()))?;
            return Ok(part.map(|part| StoredPiece {
                checksum: attributes::of_whole(&part.checksums, copied.algorithm),
                etag: part.etag,
            }));
        }
        let row = copied.source.attributes();
        // An object that was made of stored chunks has another form of ETag.
        let is_piece = copied.range == (0..object.length)
            && row.parts == 0
            && etag_digest(&row.etag).is_some();
        Ok(is_piece.then(|| StoredPiece {
            checksum: attributes::of_whole(&row.checksums, copied.algorithm),
            etag: row.etag,
        }))
    }

    async fn read_digests(&self, copied: &CopiedRange<'_>) -> Result<RangeDigests, Failure> {
        let (_place, body) = self.read_source(
            copied.source,
            copied.session,
            copied.range.clone(),
            copied.algorithm,
        )?;
        let mut content = UploadDigest::default();
        let verified = body.read_through(&self.path.hashing, |piece| content.update(piece));
        let verified = verified.await.map_err(Failure::Transfer)?;
        Ok(RangeDigests {
            etag: verified.etag(),
            checksum: verified.checksum().clone(),
            content: content.finish(),
        })
    }
}

//! Copies a range of an object into a part of a multipart upload.
//!
//! Inside a domain, the part refers to the chunks of the source, and [`range_digests`](super::range_digests) finds its
//! ETag and its checksum. If the source or the upload is encrypted, the bytes are written again. An encrypted
//! source makes the upload encrypted, as it does a whole copy.

use std::ops::Range;

use cairn_boxed::boxed;
use cairn_data::manifest::{self, ReferError, Referred};
use cairn_data::session::Entered;
use cairn_data::writer;
use cairn_model::limits;
use cairn_objects::digest::{Algorithm, ObjectChecksum};
use cairn_objects::encryption::CustomerKey;
use cairn_objects::results::CopyOutput;
use cairn_objects::{Code, ObjectKey, S3Error, Timestamp};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use super::range_digests::{CopiedRange, RangeDigests};
use super::source::{self, Failure, Source};
use super::{CopyFrom, OnTransfer};
use crate::access::{Stage, Writing};
use crate::crypto::{self, ObjectEncryption};
use crate::uploads::Upload;
use crate::{BucketAccess, Service, attributes, tuning};

/// A part to be copied from an object.
#[derive(Clone, Copy, Debug)]
pub struct CopyPart<'a> {
    /// The object to copy from.
    pub from: CopyFrom<'a>,
    /// The first and last byte to copy. `None` copies the whole object.
    pub range: Option<(u64, u64)>,
    /// The key of the upload.
    pub key: &'a ObjectKey,
    /// The id of the upload.
    pub upload_id: &'a str,
    /// The part number, 1 to 10,000.
    pub number: u32,
    /// The key of the client, if the upload has SSE-C.
    pub customer_key: Option<&'a CustomerKey>,
}

/// The upload to which a part is added.
#[derive(Clone, Copy)]
struct To<'a> {
    upload: &'a Upload,
    encryption: Option<&'a ObjectEncryption>,
}

/// A part that can be committed.
struct Part {
    content: wire::Content,
    digests: RangeDigests,
    checksums: Vec<wire::Checksum>,
}

impl Service {
    /// Copies a range of an object into a part of an upload in the bucket of `access`.
    ///
    /// # Errors
    /// - For the source: those of [`Service::copy_object`], and `InvalidRequest` or
    ///   `InvalidArgument` if it does not contain the range.
    /// - For the part: `NoSuchUpload`, `SlowDown`, `InsufficientStorage`, `ServiceUnavailable`, and the errors of the
    ///   encryption of the upload.
    #[boxed]
    pub async fn upload_part_copy(
        &self,
        access: &BucketAccess,
        copy: CopyPart<'_>,
        on_transfer: OnTransfer<'_>,
    ) -> Result<CopyOutput, S3Error> {
        let (from, source_key) = (
            copy.from.object.bucket.without_snapshot(),
            &copy.from.object.key,
        );
        let part = Writing {
            stage: Stage::Part,
            source: Some((from.as_str(), source_key.as_str())),
            ..Writing::new(copy.key)
        };
        let mut upload = self.open_upload(access, part, copy.upload_id).await?;
        let mut encryption = self
            .open_encryption(access, upload.encryption(), copy.customer_key)
            .await?;
        for _ in 0..tuning::COPY_TRIES {
            let session = self.enter().await?;
            let source = self.find_source(access, copy.from, on_transfer).await?;
            if source.encryption.is_some() && encryption.is_none() {
                self.encrypt_upload(access, &upload.row).await?;
                // The copy of another part may have set the key first.
                upload = self.open_upload(access, part, copy.upload_id).await?;
                encryption = self
                    .open_encryption(access, upload.encryption(), None)
                    .await?;
            }
            let to = To {
                upload: &upload,
                encryption: encryption.as_deref(),
            };
            match self.copy_part(access, session, &copy, to, &source).await {
                Ok(output) => return Ok(output),
                Err(failure) => self.check_retry(&source, failure).await?,
            }
        }
        Err(source::changed_too_often())
    }

    async fn copy_part(
        &self,
        access: &BucketAccess,
        session: Entered,
        copy: &CopyPart<'_>,
        to: To<'_>,
        source: &Source<'_>,
    ) -> Result<CopyOutput, Failure> {
        let range = resolve(copy.range, source.object.length)?;
        source::check_length(range.end - range.start)?;
        let upload = to.upload;
        let algorithm = upload.checksum().algorithm();
        let referred = match to.encryption {
            Some(_) => None,
            None => {
                self.refer_to_chunks(access, &session, source, range.clone())
                    .await?
            }
        };
        let (session, part) = match referred {
            Some(referred) => {
                let copied = CopiedRange {
                    session: &session,
                    source,
                    range,
                    algorithm,
                };
                let part = self.referring_part(access, copied, referred).await?;
                (session, part)
            }
            None => {
                self.rewrite_range(access, session, source, range, to)
                    .await?
            }
        };
        let command = wire::PutPart {
            bucket: access.bucket().id,
            key: upload.row.key.clone(),
            upload: upload.row.upload.clone(),
            number: copy.number,
            content: Some(part.content),
            etag: part.digests.etag.clone(),
            checksums: part.checksums,
            digest: part.digests.content,
        };
        let reply = session.propose(Command::PutPart(command)).await?;
        Ok(CopyOutput {
            etag: part.digests.etag,
            last_modified: Timestamp::from_millis(reply.modified_ms),
            checksum: (upload.checksum().is_explicit())
                .then(|| ObjectChecksum::full(part.digests.checksum)),
            source_version_id: source.version_id(),
            version_id: None,
            expiry: None,
            encryption: to.encryption.map(|known| known.shown.clone()),
        })
    }

    /// Returns content that refers to the chunks of the source, or `None` if the bytes must be
    /// written again. This is the case for a source in another domain, for inline and encrypted objects, and for
    /// ranges that are short enough to be stored inline: a few bytes must not keep a whole chunk.
    async fn refer_to_chunks(
        &self,
        access: &BucketAccess,
        session: &Entered,
        source: &Source<'_>,
        range: Range<u64>,
    ) -> Result<Option<Referred>, Failure> {
        let is_short = range.end - range.start <= limits::INLINE_LEN_MAX;
        if !source.shares_domain(access) || is_short || source.encryption.is_some() {
            return Ok(None);
        }
        self.check_not_lost(session, source, range.clone()).await?;
        let view = self.path.views.get().await.map_err(S3Error::from)?;
        let stamp = session.stamp(view.group);
        let layout = self.source_layout(source, range);
        let referred = manifest::refer(session, stamp, access.bucket().id, layout).await;
        referred.map_err(|error| match error {
            ReferError::Query(error) => Failure::Transfer(error.into()),
            ReferError::Commit(error) => error.into(),
        })
    }

    /// Completes a part that refers to the chunks of a range.
    async fn referring_part(
        &self,
        access: &BucketAccess,
        copied: CopiedRange<'_>,
        referred: Referred,
    ) -> Result<Part, Failure> {
        let CopiedRange {
            session, source, ..
        } = copied;
        let digests = self
            .range_digests(access, &copied, referred.digest.clone())
            .await?;
        let mut tail = None;
        if referred.tail_len > 0 {
            let range = copied.range.end - referred.tail_len..copied.range.end;
            let (_place, body) = self.read_source(source, session, range, Algorithm::Crc64Nvme)?;
            let written = Box::pin(writer::write_chunk(
                &self.path,
                session,
                access.domain(),
                body,
            ))
            .await;
            let (extent, _) = written.map_err(|error| Failure::Transfer(error.into()))?;
            tail = Some(extent);
        }
        let checksum = ObjectChecksum::full(digests.checksum.clone());
        Ok(Part {
            content: referred.finish(session, tail).await?,
            digests,
            checksums: vec![attributes::to_row(&checksum)],
        })
    }

    /// Reads a range and writes it again. Returns the session in which the part must be committed.
    async fn rewrite_range(
        &self,
        access: &BucketAccess,
        session: Entered,
        source: &Source<'_>,
        range: Range<u64>,
        to: To<'_>,
    ) -> Result<(Entered, Part), Failure> {
        let algorithm = to.upload.checksum().algorithm();
        let (_place, body) = self.read_source(source, &session, range, algorithm)?;
        let form = crypto::stored_form(to.encryption, self.entropy.as_ref())?;
        let (bucket, class) = (access.bucket(), to.upload.class());
        let stored = writer::write(&self.path, session, bucket, class, form, body).await;
        let stored = stored.map_err(|error| Failure::Transfer(error.into()))?;
        let (session, written, verified) = stored;
        let checksums = attributes::of_one_piece(verified.checksum(), written.crc64nvme);
        let digests = RangeDigests {
            etag: crypto::part_etag(to.encryption, verified.etag()),
            checksum: verified.checksum().clone(),
            content: written.digest.clone(),
        };
        let part = Part {
            content: self.content(access, &session, written).await?,
            digests,
            checksums,
        };
        Ok((session, part))
    }
}

/// Returns the bytes to copy from a source of `total` bytes. Unlike the range of a read, the range
/// is never shortened.
///
/// # Errors
/// `InvalidRequest` if the source has none of the bytes, and `InvalidArgument` if it has only some
/// of them.
fn resolve(range: Option<(u64, u64)>, total: u64) -> Result<Range<u64>, S3Error> {
    let Some((first, last)) = range else {
        return Ok(0..total);
    };
    if first >= total {
        let message = "The specified copy range is invalid for the source object size";
        return Err(S3Error::because(Code::InvalidRequest, message));
    }
    if last >= total {
        let message = format!("Range specified is not valid for source object of size: {total}");
        return Err(S3Error::argument(
            "x-amz-copy-source-range",
            format!("bytes={first}-{last}"),
            message,
        ));
    }
    Ok(first..last + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copied_part_takes_its_whole_range_or_nothing() {
        assert_eq!(resolve(None, 10).unwrap(), 0..10);
        assert_eq!(resolve(Some((2, 9)), 10).unwrap(), 2..10);
        let code = |total| resolve(Some((2, 9)), total).unwrap_err().code();
        assert_eq!(code(9), Code::InvalidArgument);
        assert_eq!(code(2), Code::InvalidRequest);
    }
}

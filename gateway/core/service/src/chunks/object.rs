//! Makes an object, or a part of a multipart upload, of stored chunks.
//!
//! Afterwards the object is like any other. Its checksum is the CRC-64/NVME of its bytes, which is combined from those
//! of its chunks. Its ETag is `hex(SHA-256(the SHA-256s of its N chunks, in order))-N`. Clients do not take it for an
//! MD5, because it has 64 digits and a dash.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::WriteError;
use cairn_data::content_digest;
use cairn_data::metadata::CommitError;
use cairn_data::writer::{Stored, Written};
use cairn_digest::Crc64;
use cairn_model::{DomainId, Sha256, limits};
use cairn_objects::digest::{Algorithm, Checksum, ObjectChecksum};
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::results::PutOutput;
use cairn_objects::{Code, ObjectKey, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;

use super::ChunkError;
use super::rows::{self, Rows};
use crate::access::{BucketRequest, Intent, Requested, Stage, Writing};
use crate::acls::NewObject;
use crate::objects::inherited_md5::{self, Md5Doubt};
use crate::objects::{PutObject, StoredObject, row_attributes};
use crate::usage::NewBytes;
use crate::{BucketAccess, Service, attributes};

/// Access to a bucket that belongs to the user. The chunks of the bucket are therefore in the user's domain. Only this
/// module makes it.
#[derive(Clone, Debug)]
pub struct OwnBucket(pub(super) BucketAccess);

/// Returns whether the chunks of a bucket are in the domain of the user.
pub(super) fn is_own(access: &BucketAccess) -> bool {
    let user = access.user();
    access.bucket().owner == user.id && access.domain() == user.domain
}

/// Returns the checksum of stored bytes.
fn checksum_of(written: &Written) -> Result<Checksum, S3Error> {
    let checksum = Checksum::new(Algorithm::Crc64Nvme, &written.crc64nvme.to_be_bytes());
    checksum.ok_or_else(|| S3Error::new(Code::InternalError))
}

impl Service {
    /// Checks that the caller may send chunks for an object. The chunks are looked up in the user's domain, so not even
    /// root may use the bucket of another account.
    ///
    /// # Errors
    /// `NoSuchBucket`, `AccessDenied`, `ServiceUnavailable`, and `InvalidRequest` if the new object must be encrypted.
    #[boxed]
    pub async fn authorize_object_of_chunks(
        &self,
        request: &BucketRequest<'_>,
        key: &ObjectKey,
    ) -> Result<OwnBucket, S3Error> {
        let access = self.open_bucket(request).await?;
        let chunks = Writing {
            stage: Stage::Chunks,
            ..Writing::new(key)
        };
        self.check(&access, Intent::Write(chunks)).await?;
        if !is_own(&access) {
            return Err(S3Error::new(Code::AccessDenied));
        }
        if self.encryption_at(&access, key, None).await?.is_some() {
            let message = "The new object must be encrypted, which is impossible for an object of stored chunks. \
                           Upload it over the S3 API.";
            return Err(S3Error::because(Code::InvalidRequest, message));
        }
        Ok(OwnBucket(access))
    }

    /// Makes an object of chunks and their lengths. Returns the object's ETag and size.
    ///
    /// # Errors
    /// `Missing`, `WrongLength`; `NoSuchBucket`, `PreconditionFailed`, `NoSuchKey` where a condition asks for an
    /// object; `ServiceUnavailable`.
    #[boxed]
    pub async fn put_object_of_chunks(
        &self,
        OwnBucket(access): &OwnBucket,
        put: PutObject<'_>,
        chunks: &[(Sha256, u32)],
    ) -> Result<(PutOutput, u64), ChunkError> {
        let writing = Writing::asked(put.key, &put.headers, None, None).only_if(&put.conditions);
        let permit = self.permit_write(access, put.key, writing).await?;
        let rows = self.all_fit(access.domain(), chunks).await?;
        let written = gather(chunks, &rows)?;
        let size = written.length;
        let output = PutOutput {
            etag: etag(chunks),
            checksum: ObjectChecksum::full(checksum_of(&written)?),
            version_id: None,
            expiry: None,
            encryption: None,
        };
        let headers = ObjectHeaders {
            storage_class: Some(self.class_of_new(access, None).await?),
            ..put.headers
        };
        let mut attributes = row_attributes(&output, headers, written.crc64nvme);
        // Reading the chunks would defeat the purpose of sending only the changed ones.
        if self.md5_doubt(access, put.key, &attributes).await? == Some(Md5Doubt::Repeated) {
            inherited_md5::remove(&mut attributes);
        }
        let session = self.enter().await?;
        let object = StoredObject {
            requested: Requested {
                conditions: &put.conditions,
                acl: None,
                class: None,
                encryption: None,
            },
            is_form: false,
            // The caller owns the bucket.
            decided: NewObject::default(),
            attributes,
            written,
        };
        match self.commit(&permit, &session, object).await {
            Ok(committed) => {
                let output = PutOutput {
                    version_id: committed.version_id,
                    ..output
                };
                Ok((output, size))
            }
            Err(failed) => Err(self.explain(access, chunks, failed).await),
        }
    }

    /// Makes chunks a part of an upload. Returns its ETag, which has the length of an MD5, and its size.
    ///
    /// # Errors
    /// `Missing`, `WrongLength`; `NoSuchUpload`, `EntityTooLarge`, `ServiceUnavailable`; `InvalidRequest` for an upload that
    /// is encrypted, or has a checksum that cannot be combined from those of the chunks.
    #[boxed]
    pub async fn put_part_of_chunks(
        &self,
        OwnBucket(access): &OwnBucket,
        key: &ObjectKey,
        (upload_id, number): (&str, u32),
        chunks: &[(Sha256, u32)],
    ) -> Result<(String, u64), ChunkError> {
        let upload = self.find_upload(access, key, upload_id).await?;
        if upload.encryption().is_some() || upload.checksum().algorithm() != Algorithm::Crc64Nvme {
            let message = "A part of stored chunks needs an upload without encryption, and with no other checksum than CRC64NVME.";
            return Err(S3Error::because(Code::InvalidRequest, message).into());
        }
        let size: u64 = chunks.iter().map(|(_, length)| u64::from(*length)).sum();
        if size > limits::PUT_LEN_MAX {
            return Err(S3Error::new(Code::EntityTooLarge).into());
        }
        let rows = self.all_fit(access.domain(), chunks).await?;
        let written = gather(chunks, &rows)?;
        self.check_new_object(access, &upload.row.key, size, NewBytes::OfChunks)
            .await?;
        let (etag, session) = (
            etag(chunks).chars().take(32).collect::<String>(),
            self.enter().await?,
        );
        let mut command = wire::PutPart {
            bucket: access.bucket().id,
            key: upload.row.key,
            upload: upload.row.upload,
            number,
            checksums: attributes::of_one_piece(&checksum_of(&written)?, written.crc64nvme),
            digest: written.digest.clone(),
            content: None,
            etag: etag.clone(),
        };
        let committing = async {
            command.content = Some(self.stage(access, &session, written).await?);
            Ok(session.propose(Command::PutPart(command)).await?)
        };
        match committing.await {
            Ok(_) => Ok((etag, size)),
            Err(failed) => Err(self.explain(access, chunks, failed).await),
        }
    }

    /// Returns the error of a commit of chunks.
    async fn explain(
        &self,
        access: &BucketAccess,
        chunks: &[(Sha256, u32)],
        failed: WriteError,
    ) -> ChunkError {
        match failed {
            WriteError::Commit(CommitError::Refused {
                refusal: Refusal::NoSuchChunk,
                detail,
            }) => self.missing_now(access.domain(), chunks, &detail).await,
            failed => S3Error::from(failed).into(),
        }
    }

    /// Returns the rows of an object's chunks.
    ///
    /// # Errors
    /// `Missing` with the chunks that are not fit, each once, in the object's order.
    async fn all_fit(
        &self,
        domain: DomainId,
        chunks: &[(Sha256, u32)],
    ) -> Result<Rows, ChunkError> {
        let mut hashes: BTreeSet<Sha256> = chunks.iter().map(|(hash, _)| *hash).collect();
        let rows = self.chunk_rows(domain, &hashes).await?;
        let view = self.path.views.get().await.map_err(S3Error::from)?;
        let is_fit = |hash: &Sha256| rows.get(hash).is_some_and(|row| self.may_claim(&view, row));
        hashes.retain(|hash| !is_fit(hash));
        if hashes.is_empty() {
            return Ok(rows);
        }
        let in_order = chunks.iter().map(|(hash, _)| *hash);
        let missing = in_order.filter(|hash| hashes.remove(hash));
        Err(ChunkError::Missing(missing.collect()))
    }

    /// Returns the error for a commit that was refused because a chunk has just been deleted. `detail` is the hash of
    /// that chunk.
    async fn missing_now(
        &self,
        domain: DomainId,
        chunks: &[(Sha256, u32)],
        detail: &str,
    ) -> ChunkError {
        match self.all_fit(domain, chunks).await {
            Err(refused) => refused,
            // The chunk has been uploaded again. The client may repeat its request.
            Ok(_) => ChunkError::Missing(Sha256::from_hex(detail).into_iter().collect()),
        }
    }
}

/// Creates the manifest, and combines the length and the checksum of the object from those of its chunks.
fn gather(chunks: &[(Sha256, u32)], rows: &Rows) -> Result<Written, ChunkError> {
    let named = chunks
        .iter()
        .map(|(hash, length)| (hash.0, u64::from(*length)));
    let digest = content_digest::of_chunks(named);
    if chunks.is_empty() {
        return Ok(Written {
            stored: Stored::Inline(Bytes::new()),
            length: 0,
            crc64nvme: 0,
            body: Bytes::new(),
            digest,
        });
    }
    let mut extents = Vec::with_capacity(chunks.len());
    let (mut total, mut crc64nvme) = (0, 0);
    for (hash, length) in chunks {
        let missing = || ChunkError::Missing(vec![*hash]);
        let row = rows.get(hash).ok_or_else(missing)?;
        if row.length != *length {
            return Err(ChunkError::WrongLength {
                chunk: *hash,
                length: row.length,
            });
        }
        let more = u64::from(*length);
        crc64nvme = Crc64::of_both(crc64nvme, row.crc64nvme, more);
        total += more;
        extents.push(rows::claim(*hash, *length));
    }
    Ok(Written {
        stored: Stored::Chunks(extents),
        length: total,
        crc64nvme,
        body: Bytes::new(),
        digest,
    })
}

fn etag(chunks: &[(Sha256, u32)]) -> String {
    let mut digest = cairn_digest::Sha256::new();
    for (hash, _) in chunks {
        digest.update(hash.0);
    }
    format!("{}-{}", Sha256(digest.finish()), chunks.len())
}

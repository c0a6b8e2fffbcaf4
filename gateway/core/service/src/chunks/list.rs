//! Lists the chunks of an object.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_boxed::boxed;
use cairn_data::layout::Layout;
use cairn_data::metadata::QueryError;
use cairn_data::pieces::{self, Piece};
use cairn_data::readability::{Readability, ReadabilityCheck};
use cairn_data::session::Entered;
use cairn_model::{ChunkId, DomainId, Sha256, limits};
use cairn_objects::digest::Algorithm;
use cairn_objects::{Code, ObjectKey, S3Error};
use cairn_wire::metadata as wire;
use serde::Serialize;

use super::object::is_own;
use crate::access::BucketRequest;
use crate::objects::{Version, shown_id};
use crate::{Service, attributes, tuning};

/// What a client needs to transfer an object in chunks, or to choose S3 instead.
#[derive(Clone, Debug)]
pub struct ChunkListing {
    /// Whether a new object with this key can be made of chunks. It cannot if new objects are encrypted.
    pub accepts_chunks: bool,
    /// A page of the object, or why there is no such object.
    pub page: Result<ChunkPage, S3Error>,
}

/// A page of the chunks of an object.
#[derive(Clone, Debug, Serialize)]
pub struct ChunkPage {
    etag: String,
    version_id: Option<String>,
    /// The length of the object.
    pub size: u64,
    /// The CRC-64/NVME of all bytes, as S3 encodes it, if it is stored.
    crc64nvme: Option<String>,
    /// Whether the chunks are ciphertext, and therefore not listed.
    pub encrypted: bool,
    chunks: Vec<ListedChunk>,
    /// The offset of the next page.
    next: Option<u64>,
}

impl ChunkPage {
    /// Replaces the hashes of chunks of which the object has only a range by zeros. They depend on bytes of other objects.
    pub fn hide_partial_chunks(&mut self) {
        for chunk in self
            .chunks
            .iter_mut()
            .filter(|chunk| chunk.chunk_offset.is_some())
        {
            chunk.hide();
        }
    }
}

#[derive(Clone, Debug, Serialize)]
struct ListedChunk {
    offset: u64,
    length: u64,
    sha256: String,
    /// Where the bytes begin in the chunk, and its length, if the object has only a range of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    chunk_offset: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    chunk_length: Option<u64>,
    /// The bytes in base64, if they are stored in the metadata and are no chunk.
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<String>,
}

impl ListedChunk {
    fn hide(&mut self) {
        self.sha256 = Sha256([0; 32]).to_string();
    }

    fn at(offset: u64, piece: Piece) -> Self {
        let (sha256, length, range, data) = match piece {
            Piece::Chunk {
                sha256,
                chunk_length,
                chunk_offset,
                length,
            } => (
                sha256,
                length,
                (length != chunk_length).then_some((chunk_offset, chunk_length)),
                None,
            ),
            Piece::Inline(bytes) => {
                let sha256 = Sha256(cairn_digest::Sha256::of(&bytes));
                (
                    sha256,
                    bytes.len() as u64,
                    None,
                    Some(STANDARD.encode(bytes)),
                )
            }
        };
        let (sha256, (chunk_offset, chunk_length)) = (sha256.to_string(), range.unzip());
        Self {
            offset,
            length,
            sha256,
            chunk_offset,
            chunk_length,
            data,
        }
    }
}

impl Service {
    /// Authorizes a read of a version, and removes the chunks from a set that it contains from a byte offset on. A version
    /// that is absent, encrypted or of another account contains none.
    ///
    /// # Errors
    /// `NoSuchBucket`, `AccessDenied`, `ServiceUnavailable`.
    #[boxed]
    pub async fn remove_contained(
        &self,
        request: &BucketRequest<'_>,
        key: &ObjectKey,
        version: Version,
        offset: u64,
        chunks: &mut BTreeSet<Sha256>,
    ) -> Result<(), S3Error> {
        let _session = self.enter().await?;
        let (access, found) = self.query_object(request, key, version, 0, false).await?;
        if !is_own(&access) {
            return Ok(());
        }
        let object = match self.present(&access, key, version, found.object).await {
            Err(absent) if absent.status() < 500 => return Ok(()),
            object => object?,
        };
        let is_encrypted = object
            .attributes
            .as_ref()
            .is_some_and(|row| row.encryption.is_some());
        if is_encrypted || offset >= object.length {
            return Ok(());
        }
        let layout = Layout::new(
            self.path.pages.clone(),
            access.domain(),
            &object,
            offset..object.length,
        );
        Ok(pieces::remove_contained(layout, limits::CAS_BASE_CHUNKS_MAX, chunks).await?)
    }

    /// Authorizes a read of an object, and lists at most `limit` of its chunks from a byte offset on.
    ///
    /// # Errors
    /// `NoSuchBucket`; `AccessDenied`, also for the bucket of another account, whose chunks the user cannot read;
    /// `InvalidArgument` for an offset beyond the object; `ServiceUnavailable`.
    #[boxed]
    pub async fn list_chunks(
        &self,
        request: &BucketRequest<'_>,
        key: &ObjectKey,
        version: Version,
        offset: u64,
        limit: usize,
    ) -> Result<ChunkListing, S3Error> {
        // The session keeps the pages of the manifest.
        let session = self.enter().await?;
        let found = self.query_object(request, key, version, tuning::CHUNK_ROWS_FOUND, false);
        let (access, found) = found.await?;
        if !is_own(&access) {
            let message = "The chunks of this bucket belong to another account.";
            return Err(S3Error::because(Code::AccessDenied, message));
        }
        // The store's default encryption comes with the row of a bucket, and not with that of an object.
        self.cached_bucket(request.bucket).await?;
        let accepts_chunks = matches!(self.chosen_encryption(access.settings(), None), Ok(None));
        let object = match self.present(&access, key, version, found.object).await {
            Ok(object) => object,
            Err(absent) if absent.status() < 500 => {
                return Ok(ChunkListing {
                    accepts_chunks,
                    page: Err(absent),
                });
            }
            Err(error) => return Err(error),
        };
        if offset > object.length {
            return Err(S3Error::argument(
                "offset",
                offset.to_string(),
                "The object ends before this offset.",
            ));
        }
        let row = object.attributes.clone().unwrap_or_default();
        let encrypted = row.encryption.is_some();
        let layout = Layout::new(
            self.path.pages.clone(),
            access.domain(),
            &object,
            offset..object.length,
        );
        let pieces = pieces::first(layout, if encrypted { 0 } else { limit }).await?;
        let chunks = self
            .listed(&session, access.domain(), &found.chunks, offset, pieces)
            .await?;
        let end = chunks
            .last()
            .map_or(offset, |last| last.offset + last.length);
        // The checksum of an encrypted object is only for those who can decrypt it.
        let checksum =
            attributes::of_whole(&row.checksums, Algorithm::Crc64Nvme).filter(|_| !encrypted);
        let page = ChunkPage {
            version_id: shown_id(access.bucket(), &object).map(|id| id.to_string()),
            size: object.length,
            crc64nvme: checksum.map(|checksum| checksum.to_base64()),
            next: (!encrypted && end < object.length).then_some(end),
            etag: row.etag,
            encrypted,
            chunks,
        };
        Ok(ChunkListing {
            accepts_chunks,
            page: Ok(page),
        })
    }

    /// Describes pieces from an offset on. A chunk that cannot be read has zeros as its hash. Clients of all releases then
    /// see that the object differs from the original, and send the chunk again.
    async fn listed(
        &self,
        session: &Entered,
        domain: DomainId,
        rows: &[wire::Chunk],
        mut offset: u64,
        pieces: Vec<Piece>,
    ) -> Result<Vec<ListedChunk>, QueryError> {
        let chunk_of = |piece: &Piece| match *piece {
            Piece::Chunk {
                sha256,
                chunk_offset,
                length,
                ..
            } => Some((
                ChunkId { domain, sha256 },
                chunk_offset..chunk_offset + length,
            )),
            Piece::Inline(_) => None,
        };
        let mut check = ReadabilityCheck::begin(&self.path, session)
            .await?
            .knowing(rows);
        let chunks = pieces
            .iter()
            .filter_map(chunk_of)
            .map(|(chunk, _)| chunk)
            .collect();
        let doubtful = check.doubtful(chunks).await?;
        let (mut listed, mut is_unreadable) = (Vec::with_capacity(pieces.len()), false);
        for piece in pieces {
            let found =
                chunk_of(&piece).and_then(|(chunk, range)| Some((doubtful.get(&chunk)?, range)));
            let mut chunk = ListedChunk::at(offset, piece);
            if let Some((row, range)) = found {
                // Once the object needs an upload, its other doubtful chunks are sent too, instead of being read here.
                is_unreadable =
                    is_unreadable || check.of_chunk(row, range).await? != Readability::Readable;
                if is_unreadable {
                    chunk.hide();
                }
            }
            offset += chunk.length;
            listed.push(chunk);
        }
        Ok(listed)
    }
}

//! Writes objects that the gateway makes itself, such as reports.

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::hashing::BodyHashes;
use cairn_data::writer::Source;
use cairn_model::Sha256;
use cairn_objects::digest::{Algorithm, Digests, Expect, Verified};
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::results::PutOutput;
use cairn_objects::{ObjectKey, S3Error};
use cairn_world::PooledBuf;

use super::PutObject;
use crate::{BucketAccess, Service};

/// A body in memory.
#[derive(Debug)]
struct MemoryBody {
    length: u64,
    rest: Bytes,
    digests: Digests,
    hashes: BodyHashes,
}

impl Source for MemoryBody {
    type Proof = Verified;

    fn length(&self) -> u64 {
        self.length
    }

    fn makes_sha256(&self) -> bool {
        false
    }

    async fn fill(&mut self, buffer: &mut PooledBuf, wanted: usize) -> Result<(), S3Error> {
        buffer.extend_from_slice(&self.rest.split_to(wanted));
        Ok(())
    }

    fn digest(&mut self, piece: &[u8]) -> u64 {
        self.digests.update_checksums(piece);
        self.digests.crc64nvme()
    }

    fn hashes(&mut self) -> Option<&mut BodyHashes> {
        Some(&mut self.hashes)
    }

    async fn finish(mut self) -> Result<(Verified, Option<Sha256>), S3Error> {
        *self.digests.hashes() = self.hashes.finish().await;
        Ok((self.digests.finish(&[])?, None))
    }
}

impl Service {
    /// Makes a text the object of a key.
    ///
    /// # Errors
    /// Those of [`Service::put_object`].
    #[boxed]
    pub async fn put_text(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        content_type: &str,
        text: Bytes,
    ) -> Result<PutOutput, S3Error> {
        let put = plain(key, content_type);
        self.put_made(access, put, text).await
    }

    /// Stores bytes that the gateway has made.
    ///
    /// # Errors
    /// Those of [`Service::put_object`].
    #[boxed]
    pub async fn put_made(
        &self,
        access: &BucketAccess,
        put: PutObject<'_>,
        bytes: Bytes,
    ) -> Result<PutOutput, S3Error> {
        self.put_object(access, put, self.memory_body(bytes)).await
    }

    /// Returns bytes as the body of an upload.
    pub fn memory_body(&self, bytes: Bytes) -> impl Source<Proof = Verified> + use<> {
        let length = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        let mut digests = Digests::new(Expect::nothing(Algorithm::Crc64Nvme)).with_etag(self.etags);
        MemoryBody {
            length,
            rest: bytes,
            hashes: self.path.hashing.begin(length, digests.hashes()),
            digests,
        }
    }
}

/// Returns the input for an object that has only a content type.
#[must_use]
pub fn plain<'a>(key: &'a ObjectKey, content_type: &str) -> PutObject<'a> {
    PutObject {
        key,
        headers: ObjectHeaders {
            content_type: Some(content_type.to_owned()),
            ..ObjectHeaders::default()
        },
        conditions: Default::default(),
        acl: None,
        encryption: None,
        is_form: false,
    }
}

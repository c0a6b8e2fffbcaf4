//! Keeps the MD5 in the metadata of an object from outliving the content that it describes.
//!
//! rclone reads the entry `md5chksum`, and Cairn's clients write it. s3fs changes a file and sends all of its old metadata
//! again, so rclone would take the new content for the old content, or for a corrupt download.
//!
//! The entry is compared with the content wherever its MD5 is known. The content of a multipart upload or a copy has to be
//! read for that, so it is compared only if the entry can be inherited.

use cairn_objects::digest::{Algorithm, Checksum};
use cairn_objects::{ObjectKey, S3Error};
use cairn_policy::{Key, Plain};
use cairn_wire::metadata as wire;

use super::to_bytes;
use crate::{BucketAccess, Service};

const NAME: &str = "md5chksum";

/// Returns the MD5 that the metadata claims.
pub(crate) fn claimed(attributes: &wire::Attributes) -> Option<Checksum> {
    let mut metadata = attributes.user_metadata.iter();
    let entry = metadata.find(|entry| entry.name == NAME)?;
    Checksum::from_base64(Algorithm::Md5, &entry.value)
}

/// An import keeps the metadata of its source, or the two stores would never compare as equal.
fn to_verify(new: &wire::Attributes) -> Option<Checksum> {
    claimed(new).filter(|_| new.original_ms == 0)
}

pub(crate) fn remove(new: &mut wire::Attributes) {
    new.user_metadata.retain(|entry| entry.name != NAME);
}

/// Removes the entry if it differs from `md5`, the MD5 of the content.
pub(crate) fn verify(new: &mut wire::Attributes, md5: &[u8]) {
    if to_verify(new).is_some_and(|claimed| claimed.bytes() != md5) {
        remove(new);
    }
}

/// Why the entry of a new object may describe an earlier content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Md5Doubt {
    /// The replaced object has the same entry, and is not known to have the same content.
    Repeated,
    /// The replaced object has no entry, perhaps because this one was removed from it.
    Reappeared,
    /// The client is s3fs, which never computes the entry. Its cache can hold the metadata of a renamed or replaced object.
    Cached,
}

fn is_from_s3fs(access: &BucketAccess) -> bool {
    let conditions = &access.origin().conditions;
    let agent = conditions.value(&Key::Plain(Plain::UserAgent), 0);
    agent.is_some_and(|agent| agent.starts_with("s3fs/"))
}

impl Service {
    /// Returns why the entry of a new object can be inherited.
    pub(crate) async fn md5_doubt(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        new: &wire::Attributes,
    ) -> Result<Option<Md5Doubt>, S3Error> {
        let Some(md5) = to_verify(new) else {
            return Ok(None);
        };
        if is_from_s3fs(access) {
            return Ok(Some(Md5Doubt::Cached));
        }
        // Few writes get here, so the others do not carry this future.
        let replaced = Box::pin(self.object_row(access, to_bytes(key))).await?;
        let Some(old) = replaced.and_then(|object| object.attributes) else {
            return Ok(None);
        };
        let is_same_content =
            old.etag == new.etag || old.checksums.iter().any(|sum| new.checksums.contains(sum));
        Ok(match claimed(&old) {
            None => Some(Md5Doubt::Reappeared),
            Some(old) => (old == md5 && !is_same_content).then_some(Md5Doubt::Repeated),
        })
    }
}

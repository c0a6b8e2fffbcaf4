//! Keeps the MD5 in the metadata of an object from outliving the content that it describes.
//!
//! rclone reads the entry `md5chksum`, and Cairn's clients write it. s3fs changes a file and sends all of its old metadata
//! again, so rclone would take the new content for the old content, or for a corrupt download.

use cairn_objects::{ObjectKey, S3Error};
use cairn_wire::metadata as wire;

use super::to_bytes;
use crate::{BucketAccess, Service};

const NAME: &str = "md5chksum";

fn md5_of(attributes: &wire::Attributes) -> Option<&wire::Header> {
    let mut metadata = attributes.user_metadata.iter();
    metadata.find(|entry| entry.name == NAME)
}

impl Service {
    /// Removes the entry from a new object if the object that it replaces has the same entry, and is not known to have the
    /// same content. The checksums of encrypted objects cannot be compared, and Cairn's clients give those no such entry.
    pub(crate) async fn drop_inherited_md5(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        new: &mut wire::Attributes,
    ) -> Result<(), S3Error> {
        if md5_of(new).is_none() || new.encryption.is_some() {
            return Ok(());
        }
        // Few writes get here, so the others do not carry this future.
        let replaced = Box::pin(self.object_row(access, to_bytes(key))).await?;
        if let Some(old) = replaced.and_then(|object| object.attributes)
            && md5_of(&old) == md5_of(new)
            && old.etag != new.etag
            && !old.checksums.iter().any(|sum| new.checksums.contains(sum))
        {
            new.user_metadata.retain(|entry| entry.name != NAME);
        }
        Ok(())
    }
}

//! Creates a multipart upload.

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_objects::digest::{ChecksumType, MultipartChecksum};
use cairn_objects::encryption::{RequestedEncryption, ShownEncryption};
use cairn_objects::lifecycle::Expiry;
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::{ObjectKey, S3Error, Timestamp};
use cairn_policy::RequestedAcl;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use super::id;
use crate::access::{Stage, Writing};
use crate::objects::to_bytes;
use crate::{BucketAccess, Service, acls, attributes, lifecycle};

/// A multipart upload to be created.
#[derive(Clone, Debug)]
pub struct CreateUpload<'a> {
    /// The key of the future object.
    pub key: &'a ObjectKey,
    /// The headers to store with the object.
    pub headers: ObjectHeaders,
    /// The checksum settings.
    pub checksum: MultipartChecksum,
    /// The access control list. `None` gives access to the owner only.
    pub acl: Option<RequestedAcl>,
    /// How the object is encrypted. `None` leaves it to the bucket.
    pub encryption: Option<RequestedEncryption>,
}

impl CreateUpload<'_> {
    pub(super) fn writing(&self) -> Writing<'_> {
        let (acl, encryption) = (self.acl.as_ref(), self.encryption.as_ref());
        Writing {
            stage: Stage::Beginning,
            ..Writing::asked(self.key, &self.headers, acl, encryption)
        }
    }
}

/// An upload that was created.
#[derive(Clone, Debug)]
pub struct CreatedUpload {
    /// The id.
    pub id: String,
    /// When the upload will be aborted if it is not completed.
    pub abortion: Option<Box<Expiry>>,
    /// How the parts are encrypted.
    pub encryption: Option<ShownEncryption>,
}

impl Service {
    /// Creates an upload.
    ///
    /// # Errors
    /// The errors of the access control list, the tags, the lock, the storage class and the encryption, `NoSuchBucket`,
    /// `AccessDenied`, `ServiceUnavailable`.
    #[boxed]
    pub async fn create_multipart_upload(
        &self,
        access: &BucketAccess,
        mut create: CreateUpload<'_>,
    ) -> Result<CreatedUpload, S3Error> {
        let permit = self
            .permit_write(access, create.key, create.writing())
            .await?;
        let access = permit.access();
        self.check_new_lock(access, create.headers.lock).await?;
        let acl = create.acl.as_ref();
        let acl = self.requested_list(access, create.key, acl).await?;
        let class = create.headers.storage_class.as_deref();
        create.headers.storage_class = Some(self.class_of_new(access, class).await?);
        let encryption = self.new_encryption(access, create.key, create.encryption.as_ref());
        let encryption = encryption.await?;
        let session = self.enter().await?;
        let view = self.path.views.get().await?;
        let mut stamp = session.stamp(view.group);
        stamp.counter |= self.upload_mark().await?;
        let upload = stamp.to_bytes();
        let checksum = create.checksum;
        let algorithm = checksum
            .is_explicit()
            .then(|| checksum.algorithm().name().to_lowercase());
        let command = Command::CreateUpload(wire::CreateUpload {
            bucket: access.bucket().id,
            key: to_bytes(permit.key()),
            upload: Bytes::copy_from_slice(&upload),
            attributes: Some(wire::Attributes {
                acl: acl.as_ref().and_then(acls::to_row),
                encryption: encryption.as_ref().map(|known| known.row.clone()),
                ..attributes::from_headers(create.headers)
            }),
            owner: acls::writer_of(access).to_owned(),
            checksum_algorithm: algorithm.unwrap_or_default(),
            checksum_composite: checksum.kind() == ChecksumType::Composite,
        });
        let reply = session.propose(command).await?;
        let initiated = Timestamp::from_millis(reply.modified_ms);
        Ok(CreatedUpload {
            id: id::to_text(&upload),
            abortion: lifecycle::abortion(access, create.key.as_str(), initiated),
            encryption: encryption.map(|known| known.shown),
        })
    }
}

//! Writes a part of a multipart upload.

use cairn_data::writer::Source;
use cairn_objects::S3Error;
use cairn_objects::digest::{ObjectChecksum, Verified};
use cairn_objects::encryption::CustomerKey;
use cairn_objects::results::PartOutput;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use super::Upload;
use crate::{BucketAccess, Service, attributes, crypto};

impl Service {
    /// Stores a body and makes it a part of an upload. It replaces an earlier part with the same
    /// number. `customer_key` is the key of an upload with SSE-C.
    ///
    /// # Errors
    /// The errors of the body and of the encryption; `NoSuchUpload`, `SlowDown`, `InsufficientStorage`,
    /// `ServiceUnavailable`.
    pub async fn upload_part<S: Source<Proof = Verified>>(
        &self,
        access: &BucketAccess,
        upload: Upload,
        number: u32,
        customer_key: Option<&CustomerKey>,
        body: S,
    ) -> Result<PartOutput, S3Error> {
        let encryption = self.open_encryption(access, upload.encryption(), customer_key);
        let encryption = encryption.await?;
        // The object will be at least as long as one of its parts.
        self.check_quotas(access, &upload.row.key, body.length())
            .await?;
        let _place = self.reserve_upload(access.user().domain, body.length())?;
        let session = self.enter().await?;
        let stored = self.store(access, session, upload.class(), encryption.as_deref(), body);
        let (session, written, verified) = stored.await?;
        let etag = crypto::part_etag(encryption.as_deref(), verified.etag());
        let is_chosen = upload.checksum().is_explicit();
        let command = wire::PutPart {
            bucket: access.bucket().id,
            key: upload.row.key,
            upload: upload.row.upload,
            number,
            checksums: checksums(&verified, written.crc64nvme),
            digest: written.digest.clone(),
            content: Some(self.content(access, &session, written).await?),
            etag: etag.clone(),
        };
        session.propose(Command::PutPart(command)).await?;
        Ok(PartOutput {
            etag,
            checksum: match verified.declared() {
                Some(declared) => Some(declared.clone()),
                None => is_chosen.then(|| verified.checksum().clone()),
            },
            encryption: encryption.map(|known| known.shown),
        })
    }
}

/// Returns the checksums that are stored with a part.
fn checksums(verified: &Verified, crc64nvme: u64) -> Vec<wire::Checksum> {
    let mut checksums = attributes::of_one_piece(verified.checksum(), crc64nvme);
    // An upload without an algorithm accepts parts with any checksum. Clients repeat the returned checksum when they
    // complete the upload, so it is stored too.
    let declared = verified.declared();
    let other = declared.filter(|sum| sum.algorithm() != verified.checksum().algorithm());
    checksums.extend(other.map(|sum| attributes::to_row(&ObjectChecksum::full(sum.clone()))));
    checksums
}

//! Compares the object of an upload with a checksum of another algorithm than the one that it is stored with.
//!
//! An upload that was created without an algorithm stores the CRC-64/NVME, but the client can complete it with any
//! other checksum. What the client sent with the parts proves it in most cases. Otherwise the parts are read.

use std::collections::BTreeMap;

use cairn_data::reader::Reader;
use cairn_objects::digest::{
    Algorithm, Checksum, ChecksumType, Digests, EtagKind, Expect, MultipartChecksum,
};
use cairn_objects::parts::CompletedPart;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;

use super::get_part::as_object;
use super::{CompleteUpload, Upload};
use crate::copies::OnTransfer;
use crate::crypto::ObjectEncryption;
use crate::objects::inherited_md5;
use crate::{BucketAccess, Service, attributes};

/// The checksums of parts, with their lengths.
type OfParts = Vec<(Checksum, u64)>;

/// The checksums that were computed from the bytes of an upload.
struct Computed {
    parts: OfParts,
    whole: Checksum,
}

impl Service {
    /// Checks the checksum with which a client completes an upload that was created without an algorithm. `stored` has
    /// the parts of the upload, among them those that the client lists.
    ///
    /// # Errors
    /// `BadDigest`, `InvalidPart`, `SlowDown`, `ServiceUnavailable`, and the errors of the encryption, because the
    /// parts may have to be decrypted.
    pub(super) async fn check_other_checksum(
        &self,
        access: &BucketAccess,
        complete: &CompleteUpload<'_>,
        upload: &Upload,
        stored: &BTreeMap<u32, wire::Part>,
        on_transfer: OnTransfer<'_>,
    ) -> Result<(), S3Error> {
        let rule = upload.checksum();
        let is_other = |algorithm| !rule.is_explicit() && algorithm != rule.algorithm();
        let Some((algorithm, text)) = complete.checksum.filter(|(one, _)| is_other(*one)) else {
            return Ok(());
        };
        let wrong = || S3Error::new(Code::BadDigest);
        if let Some(parts) = sent_with_parts(complete.parts, stored, algorithm) {
            if is_of_parts(text, algorithm, &parts) {
                return Ok(());
            }
            // The CRC of the object follows from those of the parts. A hash does not.
            if covers_all_bytes(algorithm) {
                return Err(wrong());
            }
        }
        on_transfer();
        // Boxed, because few requests need the memory for it.
        let computed = self.compute(access, complete, upload, algorithm, algorithm);
        let computed = Box::pin(computed).await?;
        let is_whole = text == computed.whole.to_base64();
        if is_whole || is_of_parts(text, algorithm, &computed.parts) {
            Ok(())
        } else {
            Err(wrong())
        }
    }

    /// Removes the metadata `md5chksum` from the new object if it describes an earlier content.
    pub(super) async fn drop_inherited_md5(
        &self,
        access: &BucketAccess,
        complete: &CompleteUpload<'_>,
        upload: &Upload,
        new: &mut wire::Attributes,
        on_transfer: OnTransfer<'_>,
    ) -> Result<(), S3Error> {
        if self.md5_doubt(access, complete.key, new).await?.is_none() {
            return Ok(());
        }
        let mode = upload.encryption().map(wire::Encryption::mode);
        let is_readable =
            mode != Some(wire::EncryptionMode::Customer) || complete.customer_key.is_some();
        if is_readable {
            on_transfer();
            let computed = self.compute(
                access,
                complete,
                upload,
                Algorithm::Md5,
                Algorithm::Crc64Nvme,
            );
            let computed = Box::pin(computed).await?;
            inherited_md5::verify(new, computed.whole.bytes());
        } else {
            // Without the entry rclone skips a comparison, but with a wrong entry it rejects the download.
            inherited_md5::remove(new);
        }
        Ok(())
    }

    /// Reads the listed parts, one after the other.
    async fn compute(
        &self,
        access: &BucketAccess,
        complete: &CompleteUpload<'_>,
        upload: &Upload,
        of_whole: Algorithm,
        of_parts: Algorithm,
    ) -> Result<Computed, S3Error> {
        let encryption = self.open_encryption(access, upload.encryption(), complete.customer_key);
        let encryption = encryption.await?;
        let mut whole = digests(of_whole);
        let mut parts = Vec::with_capacity(complete.parts.len());
        for listed in complete.parts {
            // What the rows refer to is kept until this session ends.
            let session = self.enter().await?;
            let (part, length) = self.contents_of(upload, listed).await?;
            let _place = self.reserve_upload(access.user().domain, length)?;
            let domain = access.domain();
            let object = as_object(part);
            let reader = Reader::new(&self.path, session, domain, &object, 0..length);
            let key = encryption.as_deref().map(ObjectEncryption::data_key);
            let mut reader = reader.with_key(key);
            let mut own = digests(of_parts);
            while let Some(pieces) = reader.next().await? {
                for piece in pieces {
                    whole.update(&piece);
                    own.update(&piece);
                }
            }
            parts.push((own.finish(&[])?.checksum().clone(), length));
        }
        let whole = whole.finish(&[])?.checksum().clone();
        Ok(Computed { parts, whole })
    }

    /// Returns where the bytes of a part are, and its length.
    async fn contents_of(
        &self,
        upload: &Upload,
        listed: &CompletedPart,
    ) -> Result<(wire::PartRead, u64), S3Error> {
        let query = wire::ListParts {
            upload: upload.row.upload.clone(),
            after: listed.number.saturating_sub(1),
            limit: 1,
            contents: true,
        };
        let answer = self.path.metadata.parts(query).await?;
        let row = answer.parts.into_iter().next();
        let row = row.filter(|row| row.number == listed.number && row.etag == listed.etag);
        let row = row.ok_or_else(|| S3Error::new(Code::InvalidPart))?;
        let part = answer.contents.into_iter().next();
        let part = part.ok_or_else(|| S3Error::new(Code::InternalError))?;
        Ok((part, row.length))
    }
}

/// Returns whether the checksum of an object with this algorithm covers its bytes. A hash covers the hashes of the
/// parts.
fn covers_all_bytes(algorithm: Algorithm) -> bool {
    MultipartChecksum::new(Some(algorithm), Some(ChecksumType::FullObject)).is_ok()
}

fn digests(algorithm: Algorithm) -> Digests {
    Digests::new(Expect::nothing(algorithm)).with_etag(EtagKind::Crc64Nvme)
}

/// Returns the checksums that the client sent with the parts, if it sent one of this algorithm with each of them.
fn sent_with_parts(
    listed: &[CompletedPart],
    stored: &BTreeMap<u32, wire::Part>,
    algorithm: Algorithm,
) -> Option<OfParts> {
    let of_part = |listed: &CompletedPart| {
        let part = stored.get(&listed.number)?;
        let checksum = attributes::of_algorithm(&part.checksums, algorithm)?;
        Some((checksum, part.length))
    };
    listed.iter().map(of_part).collect()
}

/// Returns whether a text is the checksum of an object of these parts: of all bytes, or of the checksums of the parts,
/// with or without the number of parts.
fn is_of_parts(text: &str, algorithm: Algorithm, parts: &[(Checksum, u64)]) -> bool {
    let kinds = [ChecksumType::FullObject, ChecksumType::Composite];
    kinds.into_iter().any(|kind| {
        let rule = MultipartChecksum::new(Some(algorithm), Some(kind));
        let object = rule.and_then(|rule| rule.combine(parts));
        object.is_ok_and(|object| text == object.to_text() || text == object.checksum.to_base64())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(algorithm: Algorithm, bytes: &[u8]) -> (Checksum, u64) {
        let mut digests = digests(algorithm);
        digests.update(bytes);
        let checksum = digests.finish(&[]).unwrap().checksum().clone();
        (checksum, bytes.len() as u64)
    }

    #[test]
    fn the_checksum_of_an_object_covers_its_bytes_or_the_checksums_of_its_parts() {
        for algorithm in [Algorithm::Crc32, Algorithm::Crc32c, Algorithm::Sha256] {
            let parts = [of(algorithm, b"one"), of(algorithm, b"two")];
            let (whole, _) = of(algorithm, b"onetwo");
            let fits = is_of_parts(&whole.to_base64(), algorithm, &parts);
            assert_eq!(fits, covers_all_bytes(algorithm), "{algorithm:?}");
            let sums = [parts[0].0.bytes(), parts[1].0.bytes()].concat();
            let composite = of(algorithm, &sums).0.to_base64();
            for (end, fits) in [("", true), ("-2", true), ("-3", false)] {
                let text = format!("{composite}{end}");
                assert_eq!(is_of_parts(&text, algorithm, &parts), fits, "{text}");
            }
            assert!(!is_of_parts("AAAAAA==", algorithm, &parts));
        }
    }
}

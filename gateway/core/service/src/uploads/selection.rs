//! Selects the parts that a client lists, and combines them into an object.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_digest::Sha256;
use cairn_model::limits;
use cairn_objects::digest::{
    Checksum, MultipartChecksum, ObjectChecksum, etag_digest, multipart_etag,
};
use cairn_objects::parts::CompletedPart;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;

use super::{CompleteUpload, Upload};
use crate::acls::NewObject;
use crate::attributes;

/// The parts of the future object, with its ETag and checksum.
pub(super) struct Selection<'a> {
    parts: Vec<&'a wire::Part>,
    pub(super) etag: String,
    pub(super) checksum: ObjectChecksum,
    /// The length of the object.
    pub(super) length: u64,
}

impl<'a> Selection<'a> {
    /// Selects the listed parts from the `stored` ones.
    ///
    /// # Errors
    /// `InvalidPart`, `EntityTooSmall` or `EntityTooLarge`. `InvalidRequest` and `BadDigest` if the
    /// result is not the object that the client expects.
    pub(super) fn new(
        complete: &CompleteUpload<'_>,
        upload: &Upload,
        stored: &'a BTreeMap<u32, wire::Part>,
    ) -> Result<Self, S3Error> {
        let rule = upload.checksum();
        let parts = select(complete, rule, stored)?;
        let invalid = || S3Error::new(Code::InvalidPart);
        let checksums: Option<Vec<(Checksum, u64)>> = (parts.iter())
            .map(|part| {
                let checksum = attributes::of_algorithm(&part.checksums, rule.algorithm())?;
                Some((checksum, part.length))
            })
            .collect();
        let checksums = checksums.ok_or_else(invalid)?;
        let etag = combined_etag(parts.iter().map(|part| part.etag.as_str()));
        let etag = etag.ok_or_else(invalid)?;
        let length: u64 = parts.iter().map(|part| part.length).sum();
        if length > limits::OBJECT_LEN_MAX {
            return Err(S3Error::new(Code::EntityTooLarge));
        }
        let checksum = rule.combine(&checksums)?;
        check_expected(complete, rule, &checksum, length)?;
        Ok(Self {
            parts,
            etag,
            checksum,
            length,
        })
    }

    /// Builds the command that completes the upload as an object with the owner and the list in `new`.
    pub(super) fn to_command(
        &self,
        bucket: u64,
        complete: &CompleteUpload<'_>,
        upload: wire::Upload,
        new: NewObject,
    ) -> Result<wire::CompleteUpload, S3Error> {
        let count = u32::try_from(self.parts.len());
        let count = count.map_err(|_| S3Error::new(Code::TooManyParts))?;
        Ok(wire::CompleteUpload {
            bucket,
            key: upload.key,
            upload: upload.upload,
            revision: upload.revision,
            parts_digest: self.digest()?,
            numbers: self.parts.iter().map(|part| part.number).collect(),
            attributes: Some(wire::Attributes {
                etag: self.etag.clone(),
                checksums: vec![attributes::to_row(&self.checksum)],
                parts: count,
                acl: new.acl,
                ..upload.attributes.unwrap_or_default()
            }),
            conditions: attributes::conditions(complete.conditions),
            owner: new.owner,
            ..Default::default()
        })
    }

    /// Hashes number, length and ETag of each part. The state machine computes the same digest from
    /// its own rows.
    fn digest(&self) -> Result<Bytes, S3Error> {
        let mut digest = Sha256::new();
        for part in &self.parts {
            let etag_len = u8::try_from(part.etag.len());
            let etag_len = etag_len.map_err(|_| S3Error::new(Code::InvalidPart))?;
            digest.update(part.number.to_be_bytes());
            digest.update(part.length.to_be_bytes());
            digest.update([etag_len]);
            digest.update(part.etag.as_bytes());
        }
        Ok(Bytes::copy_from_slice(&digest.finish()))
    }
}

/// Combines the ETags of parts into the ETag of the object. Returns `None` if one of them cannot be that
/// of a part.
pub(super) fn combined_etag<'a>(etags: impl Iterator<Item = &'a str>) -> Option<String> {
    let digests: Vec<[u8; 16]> = etags.map(etag_digest).collect::<Option<_>>()?;
    Some(multipart_etag(&digests))
}

/// Returns the stored parts that the client lists.
fn select<'a>(
    complete: &CompleteUpload<'_>,
    rule: MultipartChecksum,
    stored: &'a BTreeMap<u32, wire::Part>,
) -> Result<Vec<&'a wire::Part>, S3Error> {
    let mut selected = Vec::with_capacity(complete.parts.len());
    for listed in complete.parts {
        let part = stored.get(&listed.number);
        let part = part.filter(|part| part.etag == listed.etag);
        if let Some(wrong) = part.and_then(|part| other_checksum(part, listed, rule)) {
            return Err(wrong);
        }
        let part = part.filter(|part| matches(part, listed));
        selected.push(part.ok_or_else(|| {
            S3Error::new(Code::InvalidPart)
                .with("UploadId", complete.upload_id)
                .with("PartNumber", listed.number.to_string())
                .with("ETag", listed.etag.clone())
        })?);
    }
    let all_but_last = selected.iter().take(selected.len().saturating_sub(1));
    if let Some(small) = all_but_last
        .into_iter()
        .find(|part| part.length < limits::PART_LEN_MIN)
    {
        return Err(S3Error::new(Code::EntityTooSmall)
            .with("PartNumber", small.number.to_string())
            .with("ETag", small.etag.clone())
            .with("ProposedSize", small.length.to_string())
            .with("MinSizeAllowed", limits::PART_LEN_MIN.to_string()));
    }
    Ok(selected)
}

/// Returns the error for a part that is listed with a checksum of the algorithm of its upload, but with another value.
fn other_checksum(
    part: &wire::Part,
    listed: &CompletedPart,
    rule: MultipartChecksum,
) -> Option<S3Error> {
    let sent = listed.checksum.as_ref()?;
    let stored = attributes::of_algorithm(&part.checksums, rule.algorithm())?;
    let is_wrong = rule.is_explicit() && sent.algorithm() == rule.algorithm() && *sent != stored;
    is_wrong.then(|| {
        let name = sent.algorithm().name().to_lowercase();
        let number = listed.number;
        let message =
            format!("The {name} you specified for part {number} did not match what we received.");
        S3Error::because(Code::BadDigest, message)
    })
}

/// Returns whether a stored part has the ETag and the checksum that the client lists.
fn matches(part: &wire::Part, listed: &CompletedPart) -> bool {
    let has = |checksum: &Checksum| {
        let stored = attributes::of_algorithm(&part.checksums, checksum.algorithm());
        stored.as_ref() == Some(checksum)
    };
    part.etag == listed.etag && listed.checksum.as_ref().is_none_or(has)
}

/// Checks the object against the checksum and the length that the client sent.
fn check_expected(
    complete: &CompleteUpload<'_>,
    rule: MultipartChecksum,
    checksum: &ObjectChecksum,
    length: u64,
) -> Result<(), S3Error> {
    let refuse = |message: &'static str| Err(S3Error::because(Code::InvalidRequest, message));
    if complete
        .checksum_type
        .is_some_and(|kind| kind != rule.kind())
    {
        let mode = if rule.is_explicit() {
            rule.kind().name()
        } else {
            "null"
        };
        let message = format!(
            "The upload was created using the {mode} checksum mode. The complete request must use the same checksum \
             mode."
        );
        return Err(S3Error::because(Code::InvalidRequest, message));
    }
    if complete.size.is_some_and(|size| size != length) {
        return refuse("The x-amz-mp-object-size header does not match the parts' sizes.");
    }
    match complete.checksum {
        // If the upload was created without an algorithm, the checksum is compared with that of the parts later.
        Some((algorithm, _)) if algorithm != rule.algorithm() && !rule.is_explicit() => Ok(()),
        Some((algorithm, _)) if algorithm != rule.algorithm() => {
            refuse("The checksum algorithm is not the one the upload was created with.")
        }
        // minio-go omits the number of parts from a composite checksum. AWS accepts both forms.
        Some((_, text)) if text != checksum.to_text() && text != checksum.checksum.to_base64() => {
            Err(S3Error::new(Code::BadDigest))
        }
        _ => Ok(()),
    }
}

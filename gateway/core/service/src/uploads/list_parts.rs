//! Lists the parts of a multipart upload.

use std::collections::BTreeMap;

use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_objects::digest::{Algorithm, MultipartChecksum};
use cairn_objects::lifecycle::Expiry;
use cairn_objects::results::ListedPart;
use cairn_objects::{ObjectKey, S3Error, Timestamp};
use cairn_wire::metadata as wire;

use super::{Upload, find, id};
use crate::access::{Intent, UploadAction};
use crate::{BucketAccess, Service, acls, attributes, lifecycle};

/// Input of [`Service::list_parts`].
#[derive(Clone, Copy, Debug)]
pub struct ListParts<'a> {
    /// The key of the upload.
    pub key: &'a ObjectKey,
    /// The id of the upload.
    pub upload_id: &'a str,
    /// The part number after which the page begins.
    pub after: u32,
    /// The maximum number of parts in the page.
    pub limit: u32,
}

/// A page of the parts of an upload.
#[derive(Clone, Debug)]
pub struct PartPage {
    /// The parts, sorted by number.
    pub parts: Vec<ListedPart>,
    /// Whether more parts follow.
    pub is_truncated: bool,
    /// The account that has begun the upload.
    pub initiator: String,
    /// The account that will own the object.
    pub owner: String,
    /// The checksum settings of the upload.
    pub checksum: MultipartChecksum,
    /// The storage class of the future object.
    pub storage_class: String,
    /// When the upload will be aborted if it is not completed.
    pub abortion: Option<Box<Expiry>>,
}

/// Describes a part, with its checksum of this algorithm.
pub(super) fn listed(part: wire::Part, algorithm: Algorithm) -> ListedPart {
    ListedPart {
        number: part.number,
        last_modified: Timestamp::from_millis(part.modified_ms),
        checksum: attributes::of_algorithm(&part.checksums, algorithm),
        etag: part.etag,
        size: part.length,
    }
}

impl Service {
    /// Lists the stored parts of an upload.
    ///
    /// # Errors
    /// `AccessDenied`, `NoSuchUpload`, `ServiceUnavailable`.
    #[boxed]
    pub async fn list_parts(
        &self,
        access: &BucketAccess,
        list: ListParts<'_>,
    ) -> Result<PartPage, S3Error> {
        let intent = Intent::Upload {
            key: list.key,
            id: list.upload_id,
            action: UploadAction::ListParts,
        };
        self.record(access, intent).await?;
        let upload = self.upload(access, list.key, list.upload_id).await?;
        let upload = upload.ok_or_else(|| id::no_such_upload(list.upload_id))?;
        let checksum = upload.checksum();
        let initiated = Timestamp::from_millis(upload.row.initiated_ms);
        let controls = self.ownership_of(Some(access)).await?;
        let bucket_owner = &access.bucket().owner;
        let (initiator, owner) = acls::accounts_of_upload(&controls, bucket_owner, &upload.row);
        let answer = match list.limit {
            0 => wire::PartsAnswer::default(),
            limit => self.parts_after(&upload, list.after, limit).await?,
        };
        let parts = answer.parts.into_iter();
        Ok(PartPage {
            parts: parts
                .map(|part| listed(part, checksum.algorithm()))
                .collect(),
            is_truncated: answer.truncated,
            initiator,
            owner,
            checksum,
            storage_class: find::storage_class(&upload.row).to_owned(),
            abortion: lifecycle::abortion(access, list.key.as_str(), initiated),
        })
    }

    /// Reads all parts of an upload, by number.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub(super) async fn all_parts(
        &self,
        upload: &Upload,
    ) -> Result<BTreeMap<u32, wire::Part>, S3Error> {
        let mut parts = BTreeMap::new();
        loop {
            let after = parts.last_key_value().map_or(0, |(number, _)| *number);
            let answer = self.parts_after(upload, after, limits::LIST_KEYS_MAX);
            let answer = answer.await?;
            let is_empty = answer.parts.is_empty();
            parts.extend(answer.parts.into_iter().map(|part| (part.number, part)));
            if !answer.truncated || is_empty {
                return Ok(parts);
            }
        }
    }

    async fn parts_after(
        &self,
        upload: &Upload,
        after: u32,
        limit: u32,
    ) -> Result<wire::PartsAnswer, S3Error> {
        let query = wire::ListParts {
            upload: upload.row.upload.clone(),
            after,
            limit,
            contents: false,
        };
        Ok(self.path.metadata.parts(query).await?)
    }
}

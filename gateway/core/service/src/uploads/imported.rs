//! The uploads of imports. One that was interrupted goes on, so that its parts are not transferred again.

use std::collections::BTreeMap;

use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_objects::S3Error;
use cairn_objects::encryption::ShownEncryption;
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::results::ListedPart;

use super::{CreateUpload, ListUploads, ListedUpload, Upload, list_parts};
use crate::access::{Intent, ListParameters};
use crate::{BucketAccess, Service, attributes};

/// The upload of an import.
#[derive(Clone, Debug)]
pub struct ImportedUpload {
    /// The id.
    pub id: String,
    /// How the parts are encrypted.
    pub encryption: Option<ShownEncryption>,
    /// The parts that are stored already, by number.
    pub parts: BTreeMap<u32, ListedPart>,
}

/// Returns whether an upload was created for the same version, with the same headers and checksums.
fn is_same(upload: &Upload, create: &CreateUpload<'_>) -> bool {
    let (Some(row), Some(imported)) = (&upload.row.attributes, create.headers.imported) else {
        return false;
    };
    let stored = ObjectHeaders {
        // The row has the name that the bucket gives to the class.
        storage_class: create.headers.storage_class.clone(),
        imported: create.headers.imported,
        ..attributes::to_headers(row)
    };
    row.original_ms.max(row.source_ms) == attributes::original_ms(imported.written)
        && row.awaits_newer == imported.awaits_newer
        && row.lock == attributes::requested_lock(&create.headers)
        && upload.checksum() == create.checksum
        && stored == create.headers
}

impl Service {
    /// Creates the upload of an import. If `resumes` is set and one exists that was created with the same input, the import
    /// was interrupted, and this one goes on.
    ///
    /// # Errors
    /// As [`Service::create_multipart_upload`].
    #[boxed]
    pub async fn begin_imported_upload(
        &self,
        access: &BucketAccess,
        create: CreateUpload<'_>,
        resumes: bool,
    ) -> Result<ImportedUpload, S3Error> {
        self.check(access, Intent::Write(create.writing())).await?;
        if resumes && let Some(found) = self.interrupted_upload(access, &create).await? {
            return Ok(found);
        }
        let created = self.create_multipart_upload(access, create).await?;
        Ok(ImportedUpload {
            id: created.id,
            encryption: created.encryption,
            parts: BTreeMap::new(),
        })
    }

    async fn interrupted_upload(
        &self,
        access: &BucketAccess,
        create: &CreateUpload<'_>,
    ) -> Result<Option<ImportedUpload>, S3Error> {
        let key = create.key.as_str();
        let list = ListUploads {
            prefix: key,
            delimiter: None,
            after_key: "",
            after_upload: None,
            limit: limits::LIST_KEYS_MAX,
            sent: ListParameters::All,
        };
        let listed = self
            .list_multipart_uploads(&access.for_store(), list)
            .await?
            .uploads;
        let is_own = |one: &ListedUpload| one.is_imported && one.key == key;
        for one in listed.into_iter().filter(is_own) {
            let upload = self.upload(access, create.key, &one.upload_id).await?;
            let Some(upload) = upload.filter(|upload| is_same(upload, create)) else {
                continue;
            };
            let encryption = self.shown_encryption(access, upload.encryption(), None)?;
            // With other keys, the ETags do not tell whether the parts belong together.
            let has_md5 = matches!(encryption, None | Some(ShownEncryption::S3));
            let wanted = self.new_encryption(access, create.key, create.encryption.as_ref());
            // The encryption of the bucket may have changed.
            if !has_md5 || wanted.await?.map(|wanted| wanted.shown) != encryption {
                continue;
            }
            let parts = self.all_parts(&upload).await?.into_values();
            let algorithm = upload.checksum().algorithm();
            let parts = parts.map(|part| (part.number, list_parts::listed(part, algorithm)));
            return Ok(Some(ImportedUpload {
                id: one.upload_id,
                encryption,
                parts: parts.collect(),
            }));
        }
        Ok(None)
    }
}

//! Lists the multipart uploads of a bucket, page by page.

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_objects::digest::MultipartChecksum;
use cairn_objects::settings::OwnershipControls;
use cairn_objects::{S3Error, Timestamp};
use cairn_wire::metadata as wire;

use super::{find, id};
use crate::access::{Intent, ListParameters, Listed};
use crate::listings::{skip_group, to_text};
use crate::{BucketAccess, Service, acls};

/// Input of [`Service::list_multipart_uploads`].
#[derive(Clone, Copy, Debug)]
pub struct ListUploads<'a> {
    /// The prefix of the keys to list. It is empty for all keys.
    pub prefix: &'a str,
    /// The delimiter. Keys that are equal from their beginning through the first delimiter after
    /// the prefix are listed as one common prefix.
    pub delimiter: Option<&'a str>,
    /// The key or common prefix after which the page begins. It is empty for the first page.
    pub after_key: &'a str,
    /// The upload after which the page begins, among the uploads for `after_key`. `None` skips all
    /// of them.
    pub after_upload: Option<&'a str>,
    /// The maximum number of uploads and common prefixes in the page.
    pub limit: u32,
    /// Which of these the caller has named.
    pub sent: ListParameters,
}

/// A page of uploads and common prefixes.
#[derive(Clone, Debug, Default)]
pub struct UploadPage {
    /// The uploads, sorted by key and then by creation time.
    pub uploads: Vec<ListedUpload>,
    /// The common prefixes, sorted.
    pub common_prefixes: Vec<String>,
    /// The last entry of this page, if another page follows.
    pub next: Option<UploadMarker>,
}

/// The last entry of a page.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct UploadMarker {
    /// The key or the common prefix.
    pub key: String,
    /// The id of the upload. It is empty for a common prefix.
    pub upload_id: String,
}

/// An upload in a listing.
#[derive(Clone, Debug)]
pub struct ListedUpload {
    /// The key of the future object.
    pub key: String,
    /// The id of the upload.
    pub upload_id: String,
    /// The account that has begun the upload.
    pub initiator: String,
    /// The account that will own the object.
    pub owner: String,
    /// The time at which the upload was created.
    pub initiated: Timestamp,
    /// The checksum settings of the upload.
    pub checksum: MultipartChecksum,
    /// The storage class of the future object.
    pub storage_class: String,
    /// Whether an import has created it.
    pub is_imported: bool,
}

impl Service {
    /// Lists the uploads of a bucket that have been neither completed nor aborted.
    ///
    /// # Errors
    /// `AccessDenied`, `NoSuchUpload` if `after_upload` is not an upload id, `ServiceUnavailable`.
    #[boxed]
    pub async fn list_multipart_uploads(
        &self,
        access: &BucketAccess,
        list: ListUploads<'_>,
    ) -> Result<UploadPage, S3Error> {
        let listing = list
            .sent
            .listing(Listed::Uploads, list.prefix, list.delimiter, list.limit);
        self.record(access, Intent::List(listing)).await?;
        if list.limit == 0 || access.snapshot().is_some() {
            return Ok(UploadPage::default());
        }
        let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());
        let after_key = match list.after_upload {
            None => skip_group(list.prefix, list.delimiter, list.after_key),
            Some(_) => list.after_key,
        };
        let after_upload = list.after_upload.map(id::from_text).transpose()?;
        let query = wire::ListUploads {
            bucket: access.bucket().id,
            prefix: bytes(list.prefix),
            delimiter: bytes(list.delimiter.unwrap_or("")),
            after_key: bytes(after_key),
            after_upload: after_upload.unwrap_or_default(),
            limit: list.limit,
        };
        let answer = self.path.metadata.uploads(query).await?;
        let prefixes = answer.common_prefixes.into_iter();
        let common_prefixes: Vec<String> = prefixes.map(to_text).collect::<Result<_, _>>()?;
        let uploads = answer.uploads.into_iter();
        let controls = self.ownership_of(Some(access)).await?;
        let bucket_owner = &access.bucket().owner;
        let listed = |row| listed(row, &controls, bucket_owner);
        let uploads: Vec<ListedUpload> = uploads.map(listed).collect::<Result<_, _>>()?;
        let next = if answer.truncated {
            last(&uploads, &common_prefixes)
        } else {
            None
        };
        Ok(UploadPage {
            uploads,
            common_prefixes,
            next,
        })
    }
}

fn listed(
    row: wire::Upload,
    controls: &OwnershipControls,
    bucket_owner: &str,
) -> Result<ListedUpload, S3Error> {
    let (initiator, owner) = acls::accounts_of_upload(controls, bucket_owner, &row);
    Ok(ListedUpload {
        is_imported: find::is_imported(&row),
        initiator,
        owner,
        checksum: find::checksum(&row),
        storage_class: find::storage_class(&row).to_owned(),
        key: to_text(row.key)?,
        upload_id: id::to_text(&row.upload),
        initiated: Timestamp::from_millis(row.initiated_ms),
    })
}

/// Returns the last entry of a page.
fn last(uploads: &[ListedUpload], common_prefixes: &[String]) -> Option<UploadMarker> {
    let upload = uploads.last().map(|upload| UploadMarker {
        key: upload.key.clone(),
        upload_id: upload.upload_id.clone(),
    });
    let prefix = common_prefixes.last().map(|prefix| UploadMarker {
        key: prefix.clone(),
        upload_id: String::new(),
    });
    upload.max(prefix)
}

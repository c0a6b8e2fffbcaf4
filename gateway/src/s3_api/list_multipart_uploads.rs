//! `GET /bucket?uploads`

use std::collections::BTreeSet;

use cairn_identity::DisplayNames;
use cairn_s3::S3Error;
use cairn_s3::api::Response;
use cairn_s3::api::list_multipart_uploads::{
    ListMultipartUploads, ListMultipartUploadsOutput, UploadEntry,
};
use cairn_service::uploads::{ListUploads, ListedUpload};

use super::listing;
use crate::call::Call;

pub(super) async fn list(call: &Call) -> Result<Response, S3Error> {
    let input = ListMultipartUploads::from_head(&call.head)?;
    let (service, access) = (call.service(), call.access()?);
    let list = ListUploads {
        prefix: &input.request.prefix,
        delimiter: input.request.delimiter.as_deref(),
        after_key: &input.key_marker,
        after_upload: input.upload_id_marker.as_deref(),
        limit: input.request.max_keys,
        sent: listing::sent(call),
    };
    let page = service.list_multipart_uploads(access, list).await?;
    let accounts = page
        .uploads
        .iter()
        .flat_map(|upload| [&upload.initiator, &upload.owner]);
    let accounts: BTreeSet<&str> = accounts.map(String::as_str).collect();
    let accounts: Vec<&str> = accounts.into_iter().collect();
    let accounts = service
        .identities
        .display_names(&call.origin.user, &accounts)
        .await?;
    let uploads = page.uploads.into_iter();
    let output = ListMultipartUploadsOutput {
        bucket: call.bucket_name()?.as_str().to_owned(),
        uploads: uploads.map(|upload| entry(upload, &accounts)).collect(),
        common_prefixes: page.common_prefixes,
        next: page.next.map(|last| (last.key, last.upload_id)),
        input,
    };
    Ok(output.into_response())
}

fn entry(upload: ListedUpload, accounts: &DisplayNames) -> UploadEntry {
    UploadEntry {
        key: upload.key,
        upload_id: upload.upload_id,
        initiator: accounts.owner(&upload.initiator),
        owner: accounts.owner(&upload.owner),
        storage_class: upload.storage_class,
        initiated: upload.initiated,
        checksum: upload.checksum,
    }
}

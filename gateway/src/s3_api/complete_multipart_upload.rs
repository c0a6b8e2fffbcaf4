//! `POST /bucket/key?uploadId`

use cairn_s3::api::Response;
use cairn_s3::api::complete_multipart_upload::{
    CompleteMultipartUpload, CompleteMultipartUploadOutput, parse_parts,
};
use cairn_s3::{Code, S3Error, encryption};
use cairn_service::uploads::CompleteUpload;

use crate::call::Call;

/// Refuses the request before its document is read.
pub(super) async fn check(call: &Call) -> Result<(), S3Error> {
    let input = CompleteMultipartUpload::from_head(&call.head)?;
    let (service, access, key) = (call.service(), call.access()?, call.key()?);
    let checked = service.check_completion(access, key, &input.upload_id, &input.conditions);
    checked.await
}

pub(super) async fn complete(call: &Call, document: &[u8]) -> Result<Response, S3Error> {
    let input = CompleteMultipartUpload::from_head(&call.head)?;
    let parts = match parse_parts(document) {
        Ok(parts) => parts,
        Err(refused) => {
            // A missing upload is the more important error.
            let upload = call
                .service()
                .find_upload(call.access()?, call.key()?, &input.upload_id);
            upload.await?;
            return Err(match refused.code() {
                Code::InvalidPartOrder => refused.with("UploadId", input.upload_id),
                _ => refused,
            });
        }
    };
    let checksum = input.checksum.as_ref();
    let customer_key = encryption::customer_key(&call.head)?;
    let complete = CompleteUpload {
        key: call.key()?,
        upload_id: &input.upload_id,
        parts: &parts,
        conditions: &input.conditions,
        checksum: checksum.map(|(algorithm, text)| (*algorithm, text.as_str())),
        checksum_type: input.checksum_type,
        size: input.object_size,
        customer_key: customer_key.as_ref(),
    };
    let service = call.service();
    let on_transfer = || call.data_moves.notify_one();
    let completed = service.complete_multipart_upload(call.access()?, complete, &on_transfer);
    let object = completed.await?;
    let output = CompleteMultipartUploadOutput {
        location: format!("{}://{}{}", call.scheme, call.head.host(), call.head.path()),
        bucket: call.bucket_name()?.as_str().to_owned(),
        key: call.key()?.as_str().to_owned(),
        object,
    };
    Ok(output.into_response())
}

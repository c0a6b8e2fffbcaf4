//! `PUT /bucket/key?partNumber&uploadId` with `x-amz-copy-source`

use cairn_s3::api::Response;
use cairn_s3::api::copy_object::render_part;
use cairn_s3::api::upload_part_copy::UploadPartCopy;
use cairn_s3::{S3Error, encryption};
use cairn_service::copies::{CopyFrom, CopyPart};

use crate::call::Call;

pub(super) async fn copy(call: &Call) -> Result<Response, S3Error> {
    let input = UploadPartCopy::from_head(&call.head)?;
    let customer_key = encryption::customer_key(&call.head)?;
    let source_key = encryption::source_key(&call.head)?;
    let copy = CopyPart {
        from: CopyFrom {
            object: &input.source,
            conditions: &input.source_conditions,
            expected_owner: input.source_owner.as_deref(),
            customer_key: source_key.as_ref(),
        },
        range: input.range,
        key: call.key()?,
        upload_id: &input.part.upload_id,
        number: input.part.part_number,
        customer_key: customer_key.as_ref(),
    };
    let on_transfer = || call.data_moves.notify_one();
    let copied = call
        .service()
        .upload_part_copy(call.access()?, copy, &on_transfer)
        .await?;
    Ok(render_part(&copied))
}

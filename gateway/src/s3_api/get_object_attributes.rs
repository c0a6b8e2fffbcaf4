//! `GET /bucket/key?attributes`

use cairn_s3::api::Response;
use cairn_s3::api::get_object_attributes::GetObjectAttributes;
use cairn_s3::{S3Error, encryption};
use cairn_service::objects::{PartRange, ReadAttributes};

use crate::call::Call;
use crate::version;

pub(super) async fn get(call: &Call) -> Result<Response, S3Error> {
    let input = GetObjectAttributes::from_head(&call.head)?;
    encryption::check_read(&call.head)?;
    let customer_key = encryption::customer_key(&call.head)?;
    let parts = PartRange {
        after: input.part_number_marker,
        limit: input.max_parts,
    };
    let read = ReadAttributes {
        key: call.key()?,
        version: version::of_request(&call.head)?,
        parts: input.wanted.parts.then_some(parts),
        customer_key: customer_key.as_ref(),
    };
    let service = call.service();
    let object = service.object_attributes(call.access()?, read).await?;
    Ok(input.render(&object))
}

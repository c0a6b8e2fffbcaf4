//! `HEAD /bucket/key`

use bytes::Bytes;
use cairn_s3::S3Error;
use cairn_s3::api::Response;
use cairn_service::objects::Found;

use super::get_object::{input_of, output, with_status};
use super::{data_check, passed_on};
use crate::call::Call;

pub(super) async fn head(call: &Call, found: Found) -> Result<Response, S3Error> {
    let (read, shown) = input_of(call)?;
    if found.is_elsewhere() {
        // Boxed, because reads rarely take this path and would all reserve the memory for it.
        let (info, _) = Box::pin(passed_on::read(call)).await?;
        return Ok(output(info, &shown).map(|()| Bytes::new()));
    }
    let service = call.service();
    let status = service
        .replication_status(call.access()?, found.row())
        .await?;
    let to_check = found.row().filter(|_| data_check::is_wanted(call));
    let to_check = to_check.cloned().map(Box::new);
    let info = service.head_object(call.access()?, call.key()?, found, read);
    let mut response = with_status(output(info.await?, &shown), status).map(|()| Bytes::new());
    if let Some(object) = to_check {
        data_check::of_object(call, &object, &mut response).await?;
    }
    Ok(response)
}

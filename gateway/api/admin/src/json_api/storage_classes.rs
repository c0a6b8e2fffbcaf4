//! `/v1/storage-classes`: the codings of storage classes.

use cairn_api::codings::{StorageClass, StorageClasses};
use cairn_api::routes;
use cairn_model::Coding;
use cairn_service::cluster::ClassCoding;

use super::call::Call;
use crate::api_error::{ApiError, ApiResult};

fn render(class: ClassCoding) -> StorageClass {
    StorageClass {
        name: class.name,
        coding: class.coding.to_string(),
    }
}

pub(super) async fn list(call: Call<routes::StorageClasses>) -> ApiResult<StorageClasses> {
    let classes = call.service.cluster().class_codings().await?;
    let storage_classes = classes.into_iter().map(render).collect();
    Ok(StorageClasses { storage_classes })
}

pub(super) async fn set(call: Call<routes::SetStorageClass>) -> ApiResult<StorageClass> {
    let document = call.document("a storage class")?;
    let coding = Coding::parse(&document.coding);
    let coding = coding.map_err(|error| ApiError::invalid(error.to_string()))?;
    let service = &call.service;
    let class = service
        .cluster()
        .set_class_coding(&call.route.name, Some(coding))
        .await?;
    Ok(render(class))
}

pub(super) async fn reset(call: Call<routes::ResetStorageClass>) -> ApiResult<StorageClass> {
    let class = call
        .service
        .cluster()
        .set_class_coding(&call.route.name, None)
        .await?;
    Ok(render(class))
}

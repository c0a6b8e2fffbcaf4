//! `/v1/storage-classes`: the codings of storage classes.

use cairn_api::codings::{StorageClass, StorageClasses};
use cairn_api::routes;
use cairn_model::Coding;

use super::call::Call;
use crate::api_error::{ApiError, ApiResult};

pub(super) async fn list(call: Call<routes::StorageClasses>) -> ApiResult<StorageClasses> {
    let storage_classes = call.service.cluster().class_codings().await?;
    Ok(StorageClasses { storage_classes })
}

pub(super) async fn set(call: Call<routes::SetStorageClass>) -> ApiResult<StorageClass> {
    let document = call.document("a storage class")?;
    let coding = Coding::parse(&document.coding);
    let coding = coding.map_err(|error| ApiError::invalid(error.to_string()))?;
    let (cluster, name) = (call.service.cluster(), &call.route.name);
    Ok(cluster.set_class_coding(name, Some(coding)).await?)
}

pub(super) async fn reset(call: Call<routes::ResetStorageClass>) -> ApiResult<StorageClass> {
    let cluster = call.service.cluster();
    Ok(cluster.set_class_coding(&call.route.name, None).await?)
}

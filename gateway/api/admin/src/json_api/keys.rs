//! `/v1/keys` and `/v1/master-key`

use cairn_api::kms_keys::{
    KmsKey, KmsKeyAction, KmsKeyChange, KmsKeys, MasterKeyChange, MasterKeyRotation, NewKmsKey,
    RotationStep,
};
use cairn_api::routes;
use cairn_requests::trail;
use cairn_service::crypto::{KeyChange, KeyError};
use http::StatusCode;

use super::call::Call;
use crate::api_error::{ApiError, ApiResult};

/// The days until a key is deleted, unless the request says otherwise. It is the same on AWS.
const DELETE_AFTER_DAYS: u64 = 30;

fn key_change(request: &KmsKeyChange) -> ApiResult<KeyChange> {
    Ok(match (request.change, request.after_days) {
        (KmsKeyAction::Delete, days) => KeyChange::Delete(days.unwrap_or(DELETE_AFTER_DAYS)),
        (_, Some(_)) => return Err(ApiError::invalid("only a deletion has after_days")),
        (KmsKeyAction::Rotate, None) => KeyChange::Rotate,
        (KmsKeyAction::Enable, None) => KeyChange::Enable,
        (KmsKeyAction::Disable, None) => KeyChange::Disable,
    })
}

impl From<KeyError> for ApiError {
    fn from(error: KeyError) -> Self {
        match error {
            KeyError::Invalid(reason) => Self::invalid(reason),
            KeyError::NoSuchKey => {
                let message = "there is no KMS key with this id";
                Self::new(StatusCode::NOT_FOUND, "NoSuchKey", message)
            }
            KeyError::Exists => {
                let message = "there is or was a KMS key with this id";
                Self::new(StatusCode::CONFLICT, "KeyExists", message)
            }
            KeyError::NotEnabled => {
                let message = "the KMS key is disabled or will be deleted: enable it first";
                Self::new(StatusCode::CONFLICT, "KeyNotEnabled", message)
            }
            KeyError::Other(error) => error.into(),
        }
    }
}

pub(super) async fn list(call: Call<routes::ListKeys>) -> ApiResult<KmsKeys> {
    let keys = call.service.list_keys().await?;
    Ok(KmsKeys { keys })
}

pub(super) async fn create(call: Call<routes::CreateKey>) -> ApiResult<KmsKey> {
    let NewKmsKey { id } = call.document("a KMS key")?;
    trail::target("kms-key", &id);
    Ok(call.service.create_key(&id).await?)
}

pub(super) async fn show(call: Call<routes::ShowKey>) -> ApiResult<KmsKey> {
    Ok(call.service.show_key(&call.route.id).await?)
}

pub(super) async fn change(call: Call<routes::ChangeKey>) -> ApiResult<KmsKey> {
    let changed = call.document("a change of a KMS key")?;
    trail::target("kms-key-change", changed.change.name());
    let change = key_change(&changed)?;
    Ok(call.service.change_key(&call.route.id, change).await?)
}

pub(super) async fn rotate_master_key(
    call: Call<routes::RotateMasterKey>,
) -> ApiResult<MasterKeyRotation> {
    let MasterKeyChange { step, key_proof } = call.document("a step of a rotation")?;
    let targets = call.backups.target_count().await?;
    match (step, key_proof.as_deref()) {
        (RotationStep::Prepare, Some(_)) => {
            Err(ApiError::invalid("only the step rotate has key_proof"))
        }
        (RotationStep::Prepare, None) => {
            trail::target("master-key-change", "prepare");
            Ok(call.service.prepare_master_key(targets).await?)
        }
        (RotationStep::Rotate, proof) => {
            trail::target("master-key-change", "rotate");
            let mut rotation = call.service.rotate_master_key(proof, targets).await?;
            rotation.unconfirmed_sites = call.exchange.confirm_key().await?;
            Ok(rotation)
        }
    }
}

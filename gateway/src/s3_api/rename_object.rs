//! `PUT /bucket/key?renameObject`

use cairn_s3::api::Response;
use cairn_s3::api::rename_object::{self, RenameObject};
use cairn_s3::{S3Error, VersionId};
use cairn_service::commits::{ClientToken, CommitAction, CommitOperation, CommitSource};

use crate::call::Call;

pub(super) async fn rename(call: &Call) -> Result<Response, S3Error> {
    let key = call.key()?;
    let input = RenameObject::from_head(&call.head, call.bucket_name()?, key)?;
    let token = input
        .token
        .map(|token| ClientToken::new(token, &input.parameters));
    let token = token.transpose()?;
    let operations = [CommitOperation {
        key: key.clone(),
        conditions: input.conditions,
        action: CommitAction::Rename(CommitSource {
            key: input.source,
            alternatives: input.alternatives,
            conditions: input.source_conditions,
        }),
    }];
    let committed = call
        .service()
        .commit_operations(call.access()?, &operations, token.as_ref());
    let record = committed.await.map_err(|refused| refused.error)?;
    let outcome = record.outcomes.first().filter(|outcome| outcome.versioned);
    let version_id = outcome.map(|outcome| VersionId::of_row(true, &outcome.version));
    let replaced = record.outcomes.first().and_then(|outcome| outcome.replaced);
    Ok(rename_object::response(version_id, replaced))
}

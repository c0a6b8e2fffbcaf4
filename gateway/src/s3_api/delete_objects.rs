//! `POST /bucket?delete`

use cairn_requests::trail;
use cairn_s3::api::Response;
use cairn_s3::api::delete_objects::{DeleteObjects, DeleteObjectsOutput, Deletion, ObjectToDelete};
use cairn_s3::api::object_lock::bypasses_governance;
use cairn_s3::upload::Document;
use cairn_s3::{Code, S3Error, minio};
use cairn_service::objects::DeleteObject;

use crate::access_lines::Deletions;
use crate::call::Call;

pub(super) async fn delete(call: &Call, document: Document) -> Result<Response, S3Error> {
    let input = DeleteObjects::from_document(document)?;
    let (service, access) = (call.service(), call.access()?);
    let mut named: Vec<DeleteObject<'_>> = input.objects.iter().filter_map(named).collect();
    if access.bucket().object_lock && bypasses_governance(&call.head)? {
        for object in &mut named {
            object.bypass_governance = true;
        }
    }
    if minio::is_forced(&call.head)? {
        service.check_forced_deletion(access, &named).await?;
    }
    let outcomes = service.delete_objects(access, &named).await?;
    // The status is 200 even so, but the trace should show the refusal.
    let mut errors = outcomes.iter().filter_map(|outcome| outcome.as_ref().err());
    if let Some(denied) = errors.find(|error| error.code() == Code::AccessDenied) {
        trail::s3_failure(denied);
    }
    let mut outcomes = outcomes.into_iter();
    let mut next = || {
        let outcome = outcomes.next();
        outcome.unwrap_or_else(|| Err(S3Error::new(Code::InternalError)))
    };
    let results = input.objects.into_iter().map(|object| Deletion {
        key: object.key,
        version_id: object.version_id,
        outcome: object.checked.and_then(|_| next()),
    });
    let output = DeleteObjectsOutput {
        results: results.collect(),
        quiet: input.quiet,
    };
    let logged = Deletions::of(call, &output);
    let mut response = output.into_response();
    if let Some(logged) = logged {
        response.extensions_mut().insert(logged);
    }
    Ok(response)
}

/// Returns the input of the object service. Returns `None` for an invalid key.
fn named(object: &ObjectToDelete) -> Option<DeleteObject<'_>> {
    Some(DeleteObject {
        key: object.checked.as_ref().ok()?,
        version_id: object.version_id.as_deref(),
        conditions: &object.conditions,
        bypass_governance: false,
    })
}

//! `GET`, `PUT` and `DELETE` of `/bucket/key?tagging`

use cairn_s3::api::{Response, configuration, object_tagging};
use cairn_s3::{Code, Op, S3Error};
use http::{HeaderName, HeaderValue};

use crate::call::Call;

const VERSION_ID: HeaderName = HeaderName::from_static("x-amz-version-id");

pub(super) async fn answer(call: &Call, document: &[u8]) -> Result<Response, S3Error> {
    change(call, document).await.map_err(of_hidden)
}

/// Returns the error about an object that a delete marker hides. It has neither tags nor a new access control list, and
/// AWS says so with the status 405 also if the request does not name the marker.
pub(super) fn of_hidden(refused: S3Error) -> S3Error {
    let marker = ("x-amz-delete-marker", "true");
    let is_hidden = refused.headers().any(|header| header == marker);
    if refused.code() != Code::NoSuchKey || !is_hidden {
        return refused;
    }
    let error = S3Error::new(Code::MethodNotAllowed).with("ResourceType", "DeleteMarker");
    (refused.headers()).fold(error, |error, (name, value)| error.header(name, value))
}

async fn change(call: &Call, document: &[u8]) -> Result<Response, S3Error> {
    let (service, access) = (call.service(), call.access()?);
    let version_id = configuration::version_id(&call.head)?;
    let object = call.object(version_id.as_deref())?;
    let (mut response, version_id) = match call.op {
        Op::GetObjectTagging => {
            let (tags, version_id) = service.object_tags(access, object).await?;
            (object_tagging::render(&tags), version_id)
        }
        Op::DeleteObjectTagging => {
            let version_id = service.delete_object_tags(access, object).await?;
            (object_tagging::removed(), version_id)
        }
        _ => {
            let tags = object_tagging::parse(document)?;
            let version_id = service.put_object_tags(access, object, &tags).await?;
            (object_tagging::stored(), version_id)
        }
    };
    if let Some(id) = version_id.and_then(|id| HeaderValue::try_from(id.to_string()).ok()) {
        response.headers_mut().insert(VERSION_ID, id);
    }
    Ok(response)
}

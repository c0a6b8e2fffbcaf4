//! `/v1/lost`: the objects whose data is lost.

use cairn_api::repair::{LostObject, LostPage};
use cairn_api::routes;
use cairn_service::lost_objects::{self, LostContent};

use super::call::Call;
use crate::api_error::ApiResult;

pub(super) async fn list(call: Call<routes::LostObjects>) -> ApiResult<LostPage> {
    let after = call.query().get("after").filter(|after| !after.is_empty());
    let page = call.service.lost_objects(after).await?;
    Ok(LostPage {
        objects: page.objects.into_iter().map(render).collect(),
        checked: page.checked,
        unavailable: page.unavailable,
        next: page.next,
    })
}

fn render(object: lost_objects::LostObject) -> LostObject {
    let (kind, id, annotation) = match object.content {
        LostContent::Current(version) => ("current", version.to_string(), None),
        LostContent::Noncurrent(version) => ("noncurrent", version.to_string(), None),
        LostContent::Annotation(version, name) => ("annotation", version.to_string(), Some(name)),
        LostContent::Upload(upload) => ("upload", upload, None),
    };
    LostObject {
        bucket: object.bucket,
        key: object.key,
        kind: kind.to_owned(),
        id,
        annotation,
    }
}

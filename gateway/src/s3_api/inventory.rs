//! The inventories of a bucket: `/bucket?inventory`

use cairn_s3::api::{Response, configuration, inventory};
use cairn_s3::{Op, S3Error};

use crate::call::Call;

/// The inventories in a page, as on AWS.
const PAGE: usize = 100;

pub(super) async fn answer(call: &Call, document: &[u8]) -> Result<Response, S3Error> {
    let (service, access) = (call.service(), call.permit()?);
    let query = call.head.query();
    let id = query.get("id").unwrap_or_default();
    match call.op {
        Op::PutBucketInventoryConfiguration => {
            let configuration = inventory::parse(document, id)?;
            service.put_inventory(access, configuration).await?;
            // AWS answers 204, unlike for most settings.
            Ok(configuration::removed())
        }
        Op::DeleteBucketInventoryConfiguration => {
            service.delete_inventory(access, id).await?;
            Ok(configuration::removed())
        }
        Op::GetBucketInventoryConfiguration => {
            let found = access.settings().inventory(id);
            let found = found.ok_or_else(cairn_service::inventories::missing)?;
            inventory::render(found)
        }
        _ => {
            let asked = query.get("continuation-token");
            let after = asked.unwrap_or_default();
            let inventories = access.settings().inventories();
            let mut left = inventories.filter(|one| one.id.as_str() > after);
            let page: Vec<_> = left.by_ref().take(PAGE).collect();
            let last = page.last().copied().map(|last| last.id.as_str());
            let next = last.filter(|_| left.next().is_some());
            inventory::render_list(page, asked, next)
        }
    }
}

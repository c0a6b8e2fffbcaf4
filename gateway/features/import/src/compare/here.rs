//! Lists the versions of this store.

use cairn_model::limits::{IMPORTED_VERSIONS_MAX, LIST_KEYS_MAX};
use cairn_s3::{Code, S3Error};
use cairn_service::access::ListParameters;
use cairn_service::listings::ListObjects;

use super::{Comparison, Keys};
use crate::history::Held;

impl Comparison {
    /// Reads the next keys with all of their versions.
    pub(super) async fn here(&self, after: &str) -> Result<Keys<Held>, S3Error> {
        let mut found = Keys::unread();
        let (mut after, mut version) = (after.to_owned(), None);
        let mut count = 0;
        loop {
            let list = ListObjects {
                prefix: &self.specification.prefix,
                delimiter: None,
                after: &after,
                limit: LIST_KEYS_MAX,
                as_of: None,
                sent: ListParameters::All,
            };
            let page = self
                .service()
                .list_object_versions(&self.access, list, version.as_deref());
            let page = page.await?;
            for listed in page.versions.decode()? {
                let versions = found.keys.entry(listed.object.key.to_owned());
                let versions: &mut Vec<Held> = versions.or_default();
                versions.push(Held::of(&listed));
                count += 1;
            }
            let Some(next) = page.next else {
                found.is_end = true;
                break;
            };
            if found.keys.len() > 1 {
                // The next page may have more versions of the last key.
                found.keys.pop_last();
                break;
            }
            if count > IMPORTED_VERSIONS_MAX {
                let message = format!("A key has more than {IMPORTED_VERSIONS_MAX} versions here.");
                return Err(S3Error::because(Code::InvalidRequest, message));
            }
            version = next.version_id.map(|id| id.to_string());
            after = next.key;
        }
        // Listings begin with the newest version.
        found
            .keys
            .values_mut()
            .for_each(|versions| versions.reverse());
        Ok(found)
    }
}

//! The lifecycle rules of buckets, as requests see them. `cairn_jobs` carries them out.

use cairn_objects::lifecycle::{Expiry, State, Version};
use cairn_objects::settings::Lifecycle;
use cairn_objects::{S3Error, Timestamp};
use cairn_wire::metadata as wire;

use crate::{BucketAccess, Service, attributes};

impl Service {
    /// Checks rules before they are stored.
    ///
    /// # Errors
    /// `MalformedXML` and `InvalidArgument` for transitions that are not possible; `ServiceUnavailable`.
    pub(crate) async fn check_lifecycle(&self, lifecycle: &Lifecycle) -> Result<(), S3Error> {
        let view = self.path.views.get().await?;
        lifecycle.check_classes(&view.own_classes)
    }
}

/// Returns when the newest version of an object will expire. It is boxed, because the futures of all requests have
/// room for it.
pub(crate) fn expiry(
    access: &BucketAccess,
    key: &str,
    row: &wire::Attributes,
    size: u64,
    written: Timestamp,
) -> Option<Box<Expiry>> {
    let rules = &access.settings().rules;
    if rules.actions.is_empty() || access.snapshot().is_some() {
        return None;
    }
    let version = Version {
        key,
        size,
        tags: &attributes::tags(row),
        class: &row.storage_class,
        state: State::Current { is_kept: false },
        since: written,
    };
    rules.expiry(&version).map(Box::new)
}

/// Returns when an upload will be aborted if it is not completed.
pub(crate) fn abortion(
    access: &BucketAccess,
    key: &str,
    initiated: Timestamp,
) -> Option<Box<Expiry>> {
    let rules = &access.settings().rules;
    rules.abortion(key, initiated).map(Box::new)
}

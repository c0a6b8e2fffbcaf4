//! Keeps an import from undoing a client's write or deletion, and a client from relying on an incomplete history.
//!
//! An import writes with conditions on the ETag, which also hold for a delete marker or an identical object that a client wrote
//! during the transfer. So its commits have a second condition, which every version of a client fails.

use std::collections::{BTreeMap, BTreeSet};

use cairn_boxed::boxed;
use cairn_objects::settings::ImportSource;
use cairn_objects::{Code, ObjectKey, S3Error};
use cairn_wire::metadata as wire;

use super::{OldObject, away};
use crate::listings::{ListObjects, is_imported};
use crate::{BucketAccess, Service};

/// Returns whether the newest version of a key is a client's, or the copy of the source's object. An earlier import can have left
/// an outdated copy, and an imported delete marker stands for an object that could not be copied.
fn accounts_for(newest: &wire::ListedVersion, object: &OldObject) -> bool {
    let is_copy = newest.etag == object.etag || newest.source_ms == object.modified.millis();
    !is_imported(newest) || (is_copy && !newest.delete_marker)
}

impl BucketAccess {
    /// Prepares the commit of a version, if an import writes the version.
    pub(crate) fn prepare_imported_commit(
        &self,
        new: &wire::Attributes,
        conditions: &mut Option<wire::Conditions>,
    ) {
        if new.original_ms != 0 {
            self.guard_import(conditions);
        }
    }

    /// As [`BucketAccess::prepare_imported_commit`], for a version or delete marker that is known to be imported.
    pub(crate) fn guard_import(&self, conditions: &mut Option<wire::Conditions>) {
        let conditions = conditions.get_or_insert_default();
        self.guard_versions(conditions);
        // A recovery from a backup is meant to go on top of what clients have done.
        conditions.if_no_client_version |= self.is_import();
    }
}

impl Service {
    /// Refuses a page of versions that lacks objects of a source without versions. Clients ask for such a page only because the
    /// import has suspended the versioning, and take it for the list of all objects.
    ///
    /// # Errors
    /// `OperationAborted`, and `ServiceUnavailable` if the other store cannot be read.
    #[boxed]
    pub(crate) async fn check_versions_complete(
        &self,
        source: &ImportSource,
        list: ListObjects<'_>,
        here: &wire::VersionsAnswer,
    ) -> Result<(), S3Error> {
        let there = self.old_store.list(self, source, list).await?;
        // The newest version of a key comes first.
        let versions = here.versions.iter().rev();
        let newest: BTreeMap<&[u8], _> = versions.map(|one| (&one.key[..], one)).collect();
        let end_here = here.truncated.then_some(&here.next_key[..]);
        let is_on_page = |name: &str| end_here.is_none_or(|end| name.as_bytes() <= end);
        let lacks_object = there.objects.iter().any(|object| {
            let found = newest.get(object.key.as_bytes());
            is_on_page(&object.key) && !found.is_some_and(|version| accounts_for(version, object))
        });
        let prefixes: BTreeSet<&[u8]> = here.common_prefixes.iter().map(|name| &name[..]).collect();
        let lacks_prefix = (there.common_prefixes.iter())
            .any(|prefix| is_on_page(prefix) && !prefixes.contains(prefix.as_bytes()));
        let has_unknown_rest = there.is_truncated
            && end_here.is_none_or(|end| there.end().map(str::as_bytes) < Some(end));
        if lacks_object || lacks_prefix || has_unknown_rest {
            let message = "These versions can be listed when the import of the bucket has finished. Until then, list and delete the objects without versions.";
            return Err(S3Error::because(Code::OperationAborted, message));
        }
        Ok(())
    }

    /// Refuses to delete a version of a key that a live import would copy again. Such a deletion leaves no marker.
    ///
    /// # Errors
    /// `OperationAborted`, and `ServiceUnavailable` if the other store cannot be read.
    pub(crate) async fn check_version_deletion(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
    ) -> Result<(), S3Error> {
        if let Some(source) = &access.settings().import_source
            && !access.is_import()
            && self
                .old_store
                .has_key(self, source, key)
                .await
                .map_err(away)?
        {
            let message =
                "Versions of this key can be deleted when the import of the bucket has finished.";
            return Err(S3Error::because(Code::OperationAborted, message));
        }
        Ok(())
    }
}

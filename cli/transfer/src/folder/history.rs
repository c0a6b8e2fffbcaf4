//! Keeps a download of the past from deleting the last copy of a file.
//!
//! A key is missing from a listing of the past whether it did not exist or its version is gone. So a file is deleted only if
//! the bucket has its content, or if the change log shows that no version from that time is gone. One such version keeps
//! all other files, because the file can have been renamed.

use cairn_api::changes::Change;
use cairn_api::route::Route;
use cairn_api::routes;
use cairn_model::RowVersion;
use cairn_objects::Timestamp;
use cairn_s3::client::Marker;

use super::FolderCopy;
use crate::files::OpenFile;
use crate::{RemoteStore, Result, comparison, workers};

/// The number of the newest versions of a key with which a file is compared.
const COMPARED_VERSIONS: &str = "20";
const MISSING: &str = "versions from that time have expired or were deleted";
const TRIMMED: &str =
    "the change log does not show whether all versions from that time still exist";
const UNREADABLE: &str = "the change log cannot be read, which needs cairn:ReadChanges";

/// Returns the time in the ID of a version, or in a position of the change log. An ID without a time counts as old.
fn time_of(id: &str) -> u64 {
    let version = hex::decode(id).ok();
    let version = version.and_then(|bytes| RowVersion::from_bytes(&bytes)?.timed());
    version.map_or(0, |timed| timed.time_ms)
}

fn millis(time: &str) -> Option<u64> {
    Timestamp::from_rfc3339(time).map(Timestamp::millis)
}

impl FolderCopy<'_> {
    /// Removes the files from `surplus` that can be last copies, and names them.
    pub(super) fn without_last_copies(&self, surplus: Vec<String>) -> Result<Vec<String>> {
        let Some(time) = self.run.store.as_of() else {
            return Ok(surplus);
        };
        let store = self.run.store.in_present();
        let stored = workers::map(surplus.iter(), |name| Ok(self.is_stored(&store, name)))?;
        let doubt = stored
            .contains(&false)
            .then(|| self.check_history(&store, time));
        let Some(Err(why)) = doubt else {
            return Ok(surplus);
        };
        let mut deleted = Vec::new();
        for (name, is_stored) in surplus.into_iter().zip(stored) {
            if is_stored {
                deleted.push(name);
            } else {
                let path = self.root.join(name);
                let text = format!("kept: {}: it can be a last copy: {why}", path.display());
                store.output.note(&text);
            }
        }
        Ok(deleted)
    }

    /// Whether the key of a file is known to have a version with its content.
    fn is_stored(&self, store: &RemoteStore<'_>, name: &str) -> bool {
        let (object, path) = (self.prefix.joined(name), self.root.join(name));
        let selection = [("max-keys", COMPARED_VERSIONS), ("prefix", &object.key)];
        let page = store.versions(&object.bucket, &selection, &Marker::default());
        let (Ok(file), Ok(page)) = (OpenFile::new(&path), page) else {
            return false;
        };
        page.versions.iter().any(|version| {
            version.key == object.key
                && version.size == file.size()
                && comparison::has_etag(&file, &version.etag).unwrap_or(false)
        })
    }

    /// Returns why the listing can lack an object that existed at `time`.
    fn check_history(&self, store: &RemoteStore<'_>, time: &str) -> Result<(), &'static str> {
        // A time without a fraction means the end of its second.
        let time = millis(time).ok_or(TRIMMED)? + if time.contains('.') { 0 } else { 999 };
        let read = |after: Option<&str>| -> Option<Vec<Change>> {
            let route = routes::Changes::new().bucket(&self.prefix.bucket);
            let answer = store.request(route.with(after, routes::Changes::after));
            let body = answer.ok()?.success().ok()?.body;
            let lines = serde_json::Deserializer::from_slice(&body).into_iter::<Change>();
            lines.collect::<Result<_, _>>().ok()
        };
        let end = read(Some("now")).and_then(|mut lines| lines.pop());
        let end = end.ok_or(UNREADABLE)?.position;
        let mut position = String::new();
        // Positions have one length, and sort by their time.
        while position < end {
            let after = (!position.is_empty()).then_some(position.as_str());
            let lines = read(after)
                .filter(|lines| lines.last().is_some_and(|last| last.position > position));
            for change in lines.ok_or(UNREADABLE)? {
                let begins_late = position.is_empty() && time_of(&change.position) > time;
                if begins_late || change.event == "Gap" {
                    return Err(TRIMMED);
                }
                if self.leaves_gap(&change, time) {
                    return Err(MISSING);
                }
                position = change.position;
            }
        }
        Ok(())
    }

    /// Whether a change has removed a version that the listing might have had.
    fn leaves_gap(&self, change: &Change, time: u64) -> bool {
        let key = change.key.as_deref();
        let Some(name) = key.and_then(|key| key.strip_prefix(&self.prefix.key)) else {
            return false;
        };
        let event = change.event.as_str();
        let is_removal = matches!(event, "ObjectRemoved:Delete" | "LifecycleExpiration:Delete");
        let is_marker = change.etag.is_none();
        let written = change.version.as_deref().map_or(0, time_of);
        let removed = change.time.as_deref().and_then(millis);
        let listed = self.objects.get(name);
        let listed = listed.and_then(|object| millis(&object.last_modified));
        is_removal
            && !is_marker
            && written <= time
            && removed.is_none_or(|removed| removed > time)
            && listed.is_none_or(|listed| listed <= written)
    }
}

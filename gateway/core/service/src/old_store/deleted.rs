//! Finds the objects that were deleted or replaced here although the old store still has them.
//!
//! A deleted object has a delete marker. Most objects that only the old store has were never written here, so the versions of
//! the whole page are read at once, and only objects with a delete marker are looked up.

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::limits::LIST_KEYS_MAX;
use cairn_objects::settings::ImportSource;
use cairn_objects::{ObjectKey, S3Error};
use cairn_wire::listing::Listed;
use cairn_wire::metadata as wire;
use futures_util::future::try_join_all;

use super::{OldPage, is_settled};
use crate::access::{ListParameters, StoreAccess};
use crate::listings::{ListObjects, VersionPage};
use crate::objects::{Version, to_bytes};
use crate::{Service, attributes};

/// The objects that are looked up at the same time.
const LOOKS_AT_ONCE: usize = 64;
/// Up to this number, objects are looked up without reading the versions of the page.
const LOOKS_MAX: usize = 16;
/// The pages of versions that are read for a page of objects.
const VERSION_PAGES_MAX: usize = 4;
/// The pages of a folder in the old store that are searched for an object that was not deleted here.
const FOLDER_PAGES_MAX: usize = 10;

/// What the versions here tell about the names on a page of the old store: its keys and its common prefixes.
#[derive(Debug, Default, PartialEq, Eq)]
struct Traces {
    /// The keys that were deleted, and the common prefixes of all versions.
    names: BTreeSet<String>,
    /// The last name about which the versions tell everything.
    end: Option<String>,
    /// Whether they tell everything about all names.
    is_all: bool,
}

impl Traces {
    fn add(&mut self, page: VersionPage) -> Result<(), S3Error> {
        let versions = page.versions.decode()?.into_iter();
        let deleted = versions.filter(|version| version.is_latest && version.is_delete_marker);
        let deleted = deleted.map(|version| version.object.key.to_owned());
        self.names.extend(deleted);
        self.names.extend(page.common_prefixes);
        self.is_all = page.next.is_none();
        self.end = page.next.map(|next| next.key);
        Ok(())
    }

    fn tells_about(&self, name: &str) -> bool {
        self.is_all || self.end.as_deref().is_some_and(|end| name <= end)
    }

    /// Returns whether an object, or all objects with a common prefix, may have been deleted here.
    fn may_be_deleted(&self, name: &str) -> bool {
        !self.tells_about(name) || self.names.contains(name)
    }
}

impl Service {
    /// Removes what was deleted here from a page of the old store. `known` are the keys and common prefixes that exist here.
    pub(super) async fn remove_deleted(
        &self,
        access: &StoreAccess,
        source: &ImportSource,
        list: ListObjects<'_>,
        known: &BTreeSet<&str>,
        there: &mut OldPage,
    ) -> Result<(), S3Error> {
        let is_other = |name: &&str| !known.contains(name);
        let keys = there.objects.iter().map(|object| object.key.as_str());
        let keys: Vec<&str> = keys.filter(is_other).collect();
        let prefixes = there.common_prefixes.iter().map(String::as_str);
        let prefixes: Vec<&str> = prefixes.filter(is_other).collect();
        let names = [&keys[..], &prefixes].concat();
        let traces = self.read_traces(access, list, &names).await?;
        let deleted = self.deleted_keys(access, &keys, &traces).await?;
        let empty = self
            .deleted_prefixes(access, source, &prefixes, &traces)
            .await?;
        there.objects.retain(|one| !deleted.contains(&one.key));
        there.common_prefixes.retain(|one| !empty.contains(one));
        Ok(())
    }

    /// Removes the objects that clients have replaced from a page of the old store, where they would pass for newer ones because
    /// the old store's clock is ahead.
    pub(super) async fn remove_replaced(
        &self,
        access: &StoreAccess,
        here: &[Listed<&str>],
        there: &mut OldPage,
    ) -> Result<(), S3Error> {
        let times: BTreeMap<&str, u64> =
            here.iter().map(|one| (one.key, one.modified_ms)).collect();
        let newer = there.objects.iter().filter(|one| {
            (times.get(one.key.as_str())).is_some_and(|here_ms| one.modified.millis() > *here_ms)
        });
        let newer: Vec<&str> = newer.map(|one| one.key.as_str()).collect();
        let replaced = self
            .keys_whose_newest(access, &newer, |row| !attributes::is_imported(row))
            .await?;
        there.objects.retain(|one| !replaced.contains(&one.key));
        Ok(())
    }

    /// Reads the versions on a page with these names.
    async fn read_traces(
        &self,
        access: &StoreAccess,
        list: ListObjects<'_>,
        names: &[&str],
    ) -> Result<Traces, S3Error> {
        let mut traces = Traces::default();
        let Some(last) = names.iter().max().filter(|_| names.len() > LOOKS_MAX) else {
            return Ok(traces);
        };
        let (mut key, mut version) = (list.after.to_owned(), None);
        for _ in 0..VERSION_PAGES_MAX {
            let list = ListObjects {
                after: &key,
                limit: LIST_KEYS_MAX,
                ..list
            };
            let page = self.list_object_versions(access, list, version.as_deref());
            let page = page.await?;
            let next = page.next.clone();
            traces.add(page)?;
            match next.filter(|_| !traces.tells_about(last)) {
                Some(next) => {
                    key = next.key;
                    version = next.version_id.map(|id| id.to_string());
                }
                None => break,
            }
        }
        Ok(traces)
    }

    /// Returns the keys whose objects were deleted here. None of them has an object here.
    async fn deleted_keys(
        &self,
        access: &StoreAccess,
        keys: &[&str],
        traces: &Traces,
    ) -> Result<BTreeSet<String>, S3Error> {
        let keys = keys.iter().filter(|key| traces.may_be_deleted(key));
        let keys: Vec<&str> = keys.copied().collect();
        self.keys_whose_newest(access, &keys, |row| row.delete_marker && is_settled(row))
            .await
    }

    /// Returns the keys whose newest version here passes a test.
    async fn keys_whose_newest(
        &self,
        access: &StoreAccess,
        keys: &[&str],
        passes: fn(&wire::Object) -> bool,
    ) -> Result<BTreeSet<String>, S3Error> {
        let mut passing = BTreeSet::new();
        for keys in keys.chunks(LOOKS_AT_ONCE) {
            let looks = keys.iter().map(|key| self.newest_of_listed(access, key));
            let looks = keys.iter().zip(try_join_all(looks).await?);
            let found = looks.filter(|(_, newest)| newest.as_ref().is_some_and(passes));
            passing.extend(found.map(|(key, _)| (*key).to_owned()));
        }
        Ok(passing)
    }

    /// Returns the common prefixes whose objects were all deleted here. Nothing here has one of them now.
    async fn deleted_prefixes(
        &self,
        access: &StoreAccess,
        source: &ImportSource,
        prefixes: &[&str],
        traces: &Traces,
    ) -> Result<BTreeSet<String>, S3Error> {
        let prefixes = prefixes.iter().filter(|one| traces.may_be_deleted(one));
        let prefixes: Vec<&str> = prefixes.copied().collect();
        let mut empty = BTreeSet::new();
        for prefixes in prefixes.chunks(LOOKS_AT_ONCE) {
            let looks = prefixes.iter();
            let looks = looks.map(|prefix| self.has_objects(access, source, prefix));
            let looks = prefixes.iter().zip(try_join_all(looks).await?);
            let found = looks.filter(|(_, has_objects)| !has_objects);
            empty.extend(found.map(|(prefix, _)| (*prefix).to_owned()));
        }
        Ok(empty)
    }

    /// Returns whether the old store has objects with a prefix that were not deleted here. Nothing here has the prefix now.
    async fn has_objects(
        &self,
        access: &StoreAccess,
        source: &ImportSource,
        prefix: &str,
    ) -> Result<bool, S3Error> {
        let mut after = String::new();
        let all = ListObjects {
            prefix,
            delimiter: None,
            after: "",
            limit: 1,
            as_of: None,
            sent: ListParameters::All,
        };
        let versions = self.list_object_versions(access, all, None).await?;
        if versions.versions.decode()?.is_empty() {
            return Ok(true);
        }
        for _ in 0..FOLDER_PAGES_MAX {
            let list = ListObjects {
                after: &after,
                limit: LIST_KEYS_MAX,
                ..all
            };
            let page = self.old_store.list(self, source, list).await?;
            let keys = page.objects.iter().map(|object| object.key.as_str());
            let keys: Vec<&str> = keys.collect();
            let traces = self.read_traces(access, list, &keys).await?;
            let is_here = keys.iter().any(|key| !traces.may_be_deleted(key));
            if is_here || self.deleted_keys(access, &keys, &traces).await?.len() < keys.len() {
                return Ok(true);
            }
            match page.end() {
                Some(end) => after = end.to_owned(),
                None => return Ok(false),
            }
        }
        // A folder with this many deleted objects is shown until the import ends.
        Ok(true)
    }

    async fn newest_of_listed(
        &self,
        access: &StoreAccess,
        key: &str,
    ) -> Result<Option<wire::Object>, S3Error> {
        let key = ObjectKey::parse(key.to_owned())?;
        self.named_row(access, to_bytes(&key), Version::Newest)
            .await
    }
}

#[cfg(test)]
mod tests {
    use cairn_objects::VersionId;

    use super::*;
    use crate::listings::VersionMarker;

    #[test]
    fn only_names_that_the_versions_tell_about_need_no_look() {
        let mut traces = Traces::default();
        assert!(traces.may_be_deleted("a"), "nothing was read");
        let page = |prefix: &str, next: Option<&str>| VersionPage {
            common_prefixes: vec![prefix.to_owned()],
            next: next.map(|key| VersionMarker {
                key: key.to_owned(),
                version_id: Some(VersionId::Null),
            }),
            ..VersionPage::default()
        };
        traces.add(page("b/", Some("c"))).unwrap();
        let looks = |traces: &Traces| ["a", "b/", "c", "d"].map(|name| traces.may_be_deleted(name));
        assert_eq!(looks(&traces), [false, true, false, true]);
        traces.add(page("d/", None)).unwrap();
        assert_eq!(looks(&traces), [false, true, false, false]);
    }
}

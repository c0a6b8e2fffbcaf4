//! Listings of the versions in the other store.
//!
//! SeaweedFS collects a page by folders, then sorts it by keys and goes on behind its last key. Everything that it would have
//! collected later is left out if it sorts before that key. Such a store is therefore listed folder by folder.
//!
//! Ceph lists the key of a `key-marker` again unless there is a `version-id-marker` too. The versions of that key are dropped,
//! and the listing continues with both markers.

use std::collections::BTreeMap;

use cairn_boxed::boxed;
use cairn_model::limits::{IMPORTED_VERSIONS_MAX, LIST_KEYS_MAX};
use cairn_s3::client::{ListingKind, Marker, Page, StoredVersion};
use cairn_s3::{Code, S3Error};

use super::Store;
use super::walk::{beginnings, folder_of};

/// Some keys in order, each with its versions from the oldest to the newest.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Keys {
    /// The versions of each key.
    pub keys: Vec<Vec<StoredVersion>>,
    /// Whether these are the last ones.
    pub is_end: bool,
}

/// What a folder has: the versions of its keys, and the names of further folders, which have no versions.
type Entries = BTreeMap<String, Vec<StoredVersion>>;

fn does_not_get_on() -> S3Error {
    let message = "The other store does not tell where its listing goes on.";
    S3Error::because(Code::InvalidRequest, message)
}

impl Store {
    /// Returns the next keys that begin with `prefix`, behind `after`. There is at least one unless these are the last.
    ///
    /// # Errors
    /// As [`Store::ask`], and `InvalidRequest` for a key with too many versions.
    #[boxed]
    pub async fn list_versions(
        &self,
        bucket: &str,
        prefix: &str,
        after: &str,
    ) -> Result<Keys, S3Error> {
        if let Some(local) = self.local() {
            return local.list_versions(bucket, prefix, after).await;
        }
        let mut marker = Marker {
            key: after.to_owned(),
            version_id: String::new(),
        };
        let mut versions = Vec::new();
        loop {
            let page = self.versions(bucket, prefix, "", &marker).await?;
            // A single page from the beginning is complete in any case.
            let is_all = after.is_empty() && !page.is_truncated;
            if !is_all
                && !self
                    .sorts_as_s3(bucket, folder_in(&page).as_deref())
                    .await?
            {
                return self.list_versions_by_folder(bucket, prefix, after).await;
            }
            versions.extend(page.versions.into_iter().filter(|one| one.key != after));
            let is_end = !page.is_truncated;
            if let Some(keys) = group(&mut versions, is_end) {
                return Ok(keys);
            }
            if versions.len() > IMPORTED_VERSIONS_MAX {
                let message = format!("A key has more than {IMPORTED_VERSIONS_MAX} versions.");
                return Err(S3Error::because(Code::InvalidRequest, message));
            }
            if page.next.key.is_empty() || page.next == marker {
                return Err(does_not_get_on());
            }
            marker = page.next;
        }
    }

    /// As [`Store::list_versions`]. Small folders are listed at once, and long ones level by level.
    async fn list_versions_by_folder(
        &self,
        bucket: &str,
        prefix: &str,
        after: &str,
    ) -> Result<Keys, S3Error> {
        let root = folder_of(prefix);
        let mut level = folder_of(if after.is_empty() { prefix } else { after }).to_owned();
        let mut last = after.to_owned();
        let (mut found, beginning) = (Keys::default(), Marker::default());
        loop {
            let wanted = if level == root {
                prefix
            } else {
                level.as_str()
            };
            let page = self.level(bucket, wanted, &last).await?;
            let is_truncated = page.is_truncated;
            let mut entries = entries(page, &level, &last);
            entries.retain(|name, _| name.starts_with(prefix) && *name > last);
            if is_truncated && entries.is_empty() {
                return Err(does_not_get_on());
            }
            let mut long = None;
            for (name, versions) in entries {
                let mut versions = versions;
                if versions.is_empty() {
                    let inner = self.versions(bucket, &name, "", &beginning).await?;
                    if inner.is_truncated {
                        long = Some(name);
                        break;
                    }
                    versions = inner.versions;
                }
                let keys = group(&mut versions, true).unwrap_or_default();
                found.keys.extend(keys.keys);
                last = name;
                if found.keys.len() >= usize::try_from(LIST_KEYS_MAX).unwrap_or(usize::MAX) {
                    return Ok(found);
                }
            }
            match long {
                Some(_) if !found.keys.is_empty() => return Ok(found),
                Some(folder) => {
                    level.clone_from(&folder);
                    last = folder;
                }
                None if is_truncated => {}
                None if level.len() <= root.len() => {
                    found.is_end = true;
                    return Ok(found);
                }
                None => {
                    let outer = folder_of(level.trim_end_matches('/')).to_owned();
                    last = std::mem::replace(&mut level, outer);
                }
            }
        }
    }

    /// Reads the versions and the folders with a prefix, up to the next slash. Only the last key can be incomplete, unless it
    /// is the only one.
    async fn level(&self, bucket: &str, prefix: &str, after: &str) -> Result<Page, S3Error> {
        let marker = Marker {
            key: after.to_owned(),
            version_id: String::new(),
        };
        let mut page = self.versions(bucket, prefix, "/", &marker).await?;
        loop {
            page.versions.retain(|version| version.key != after);
            let mut keys = page.versions.iter().map(|version| &version.key);
            let first = keys.next();
            let is_one = keys.all(|key| Some(key) == first);
            let has_marker = !page.next.version_id.is_empty();
            if !(page.is_truncated && is_one && has_marker)
                || page.versions.len().max(page.common_prefixes.len()) > IMPORTED_VERSIONS_MAX
            {
                return Ok(page);
            }
            let next = self.versions(bucket, prefix, "/", &page.next).await?;
            if next.is_truncated && next.next == page.next {
                return Err(does_not_get_on());
            }
            page.versions.extend(next.versions);
            page.common_prefixes.extend(next.common_prefixes);
            (page.is_truncated, page.next) = (next.is_truncated, next.next);
        }
    }

    /// Reads a page of versions.
    async fn versions(
        &self,
        bucket: &str,
        prefix: &str,
        delimiter: &str,
        marker: &Marker,
    ) -> Result<Page, S3Error> {
        let query = [
            ("delimiter", delimiter),
            ("key-marker", marker.key.as_str()),
            ("prefix", prefix),
            ("version-id-marker", marker.version_id.as_str()),
        ];
        self.page(bucket, ListingKind::Versions, &query).await
    }
}

/// Returns a folder in which the page has an object, with a slash at its end.
fn folder_in(page: &Page) -> Option<String> {
    let mut objects = page.versions.iter().filter(|one| !one.is_delete_marker);
    let name = objects.find_map(|one| one.key.split_once('/'));
    name.map(|(name, _)| format!("{name}/"))
}

/// Returns the entries of a page that lists one level behind `last`.
fn entries(page: Page, level: &str, last: &str) -> Entries {
    let mut entries = Entries::new();
    for version in page.versions {
        let versions = entries.entry(version.key.clone()).or_default();
        versions.push(version);
    }
    // The next page may have more versions of the last key.
    let is_open = page.is_truncated && entries.len() > 1;
    let postponed = is_open.then(|| entries.pop_last()).flatten();
    // The store has listed the folder `a` before `a-b`. It may not exist.
    let earlier = beginnings(level, last, '.').filter(|name| !name.ends_with('/'));
    let earlier = earlier.map(|name| format!("{name}/"));
    for folder in page.common_prefixes.into_iter().chain(earlier) {
        // A later folder would move the listing past the postponed key.
        if postponed.as_ref().is_none_or(|(key, _)| folder < *key) {
            entries.insert(folder, Vec::new());
        }
    }
    entries
}

/// Groups listed versions by their keys. Returns `None` if all of them belong to one key, of which more may follow.
fn group(versions: &mut Vec<StoredVersion>, is_end: bool) -> Option<Keys> {
    let mut keys: Vec<Vec<StoredVersion>> = versions
        .chunk_by(|one, next| one.key == next.key)
        .map(|versions| versions.iter().rev().cloned().collect())
        .collect();
    if !is_end {
        // The next page may have more versions of the last key.
        keys.pop();
    }
    (is_end || !keys.is_empty()).then(|| {
        versions.clear();
        Keys { keys, is_end }
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use cairn_s3::Timestamp;
    use cairn_s3::sigv4::SecretKey;
    use cairn_world::real::RealClock;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;
    use crate::s3::Address;

    /// The keys of a bucket, each with its number of versions.
    const BUCKET: [(&str, usize); 9] = [
        ("a", 1),
        ("b", 1),
        ("c/x", 1),
        ("d", 7),
        ("e", 2),
        ("f/x", 6),
        ("f/y", 2),
        ("g/x", 1),
        ("h", 5),
    ];

    #[derive(Clone, Copy, Debug, PartialEq)]
    enum Paging {
        Aws,
        /// A `key-marker` without a `version-id-marker` includes its own key.
        Ceph,
    }

    fn listing(head: &str, paging: Paging, page_len: usize) -> String {
        let head = head.replace("%2F", "/");
        let parameter = |name: &str| {
            let mut words = head.split(['?', '&', ' ']);
            words.find_map(|word| word.strip_prefix(name)).unwrap_or("")
        };
        let (prefix, key) = (parameter("prefix="), parameter("key-marker="));
        // A folder has no ID.
        let mut all: Vec<(&str, String)> = Vec::new();
        for (name, count) in BUCKET.iter().filter(|(name, _)| name.starts_with(prefix)) {
            match name[prefix.len()..].find('/') {
                Some(at) if parameter("delimiter=") == "/" => {
                    all.push((&name[..=prefix.len() + at], String::new()));
                }
                _ => all.extend((0..*count).map(|id| (*name, id.to_string()))),
            }
        }
        all.dedup();
        all.retain(|(name, id)| match parameter("version-id-marker=") {
            "" => *name > key || (*name == key && paging == Paging::Ceph),
            marker => (*name, id.as_str()) > (key, marker),
        });
        let mut body = format!("<IsTruncated>{}</IsTruncated>", all.len() > page_len);
        all.truncate(page_len);
        for (name, id) in &all {
            body += &if id.is_empty() {
                format!("<CommonPrefixes><Prefix>{name}</Prefix></CommonPrefixes>")
            } else {
                format!(
                    "<Version><Key>{name}</Key><VersionId>{id}</VersionId><Size>1</Size>\
                     <LastModified>2026-01-01T00:00:00Z</LastModified></Version>"
                )
            };
        }
        let (name, id) = all.pop().unwrap_or_default();
        format!(
            "<R>{body}<NextKeyMarker>{name}</NextKeyMarker><NextVersionIdMarker>{id}</NextVersionIdMarker></R>"
        )
    }

    async fn serve(paging: Paging, page_len: usize) -> Store {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            while let Ok((mut socket, _)) = listener.accept().await {
                let mut head = String::new();
                while !head.ends_with("\r\n\r\n") {
                    head.push(socket.read_u8().await.unwrap().into());
                }
                let body = listing(&head, paging, page_len);
                let response = format!(
                    "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
                    body.len()
                );
                socket.write_all(response.as_bytes()).await.unwrap();
            }
        });
        let address = Address {
            url: &url,
            region: "us-east-1",
            access_key: "key",
            session_token: None,
            thumbprints: &[],
        };
        let clock = Arc::new(RealClock::new());
        Store::new(address, SecretKey::new("secret"), true, clock).unwrap()
    }

    #[tokio::test]
    async fn each_version_is_listed_once_wherever_a_page_ends() {
        for page_len in 2..8 {
            for (paging, sorts_as_s3) in [
                (Paging::Aws, true),
                (Paging::Aws, false),
                (Paging::Ceph, true),
                (Paging::Ceph, false),
            ] {
                let store = serve(paging, page_len).await;
                store.sorts_as_s3.set(sorts_as_s3).unwrap();
                let mut found: Vec<(String, usize)> = Vec::new();
                while found.len() <= BUCKET.len() {
                    let after = found.last().map_or("", |(key, _)| key.as_str());
                    let Keys { keys, is_end } = store.list_versions("b", "", after).await.unwrap();
                    found.extend(keys.iter().map(|all| (all[0].key.clone(), all.len())));
                    if is_end {
                        break;
                    }
                }
                let expected = BUCKET.map(|(key, count)| (key.to_owned(), count));
                assert_eq!(found, expected, "{paging:?} {page_len} {sorts_as_s3}");
            }
        }
    }

    fn listed(keys: &[&str]) -> Vec<StoredVersion> {
        let version = |(number, key): (usize, &&str)| StoredVersion {
            key: (*key).to_owned(),
            version_id: Some(number.to_string()),
            modified: Timestamp::from_millis(1),
            etag: String::new(),
            length: 1,
            is_delete_marker: false,
            may_be_archived: false,
        };
        keys.iter().enumerate().map(version).collect()
    }

    /// Returns the IDs of the versions of each key.
    fn grouped(keys: &[&str], is_end: bool) -> Option<Vec<String>> {
        let keys = group(&mut listed(keys), is_end)?;
        let ids = |versions: &Vec<StoredVersion>| {
            let ids = versions.iter().filter_map(|one| one.version_id.clone());
            ids.collect::<String>()
        };
        Some(keys.keys.iter().map(ids).collect())
    }

    #[test]
    fn a_key_is_complete_when_another_one_follows() {
        let whole = vec!["10".to_owned(), "2".to_owned()];
        assert_eq!(grouped(&["a", "a", "b"], true), Some(whole));
        assert_eq!(
            grouped(&["a", "a", "b"], false),
            Some(vec!["10".to_owned()])
        );
        assert_eq!(grouped(&["a", "a"], false), None);
        assert_eq!(grouped(&[], true), Some(Vec::new()));
    }

    #[test]
    fn a_level_has_its_keys_and_the_folders_that_were_listed_earlier() {
        let page = |is_truncated| Page {
            versions: listed(&["x/a-b", "x/a-b", "x/b"]),
            common_prefixes: vec!["x/a0/".to_owned()],
            is_truncated,
            ..Page::default()
        };
        let names = |is_truncated| {
            let entries = entries(page(is_truncated), "x/", "x/a-");
            let counts = entries
                .iter()
                .map(|(name, versions)| format!("{name} {}", versions.len()));
            counts.collect::<Vec<_>>()
        };
        assert_eq!(names(false), ["x/a-b 2", "x/a/ 0", "x/a0/ 0", "x/b 1"]);
        assert_eq!(names(true), ["x/a-b 2", "x/a/ 0", "x/a0/ 0"]);
    }
}

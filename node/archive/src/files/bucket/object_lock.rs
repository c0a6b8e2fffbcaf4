//! The requests for a bucket with Object Lock. A lock protects a version, but anybody with the key can cover that version
//! with a delete marker or with garbage.

use bytes::{Bytes, BytesMut};
use cairn_boxed::boxed;
use cairn_s3::Timestamp;
use cairn_s3::client::writes::element;
use cairn_s3::client::{self, ListingKind, Marker, StoredVersion};
use http::StatusCode;

use super::{Bucket, Request};
use crate::error::Read;
use crate::files::{Listed, ObjectLock, Page};
use crate::names::DESCRIPTION;
use crate::{ArchiveError, ErrorKind};

/// The versions of one file that are considered. They are the oldest, so no flood of versions displaces the original.
const VERSIONS_MAX: usize = 1_000;
const COMPLIANCE: &str = "COMPLIANCE";
const GOVERNANCE: &str = "GOVERNANCE";

struct VersionLock {
    /// Is 0 if the store shows no lock.
    until_ms: u64,
    mode: Option<&'static str>,
}

fn mode_named(name: &str) -> &'static str {
    if name == GOVERNANCE {
        GOVERNANCE
    } else {
        COMPLIANCE
    }
}

fn retention_document(mode: &str, until: &str) -> Bytes {
    Bytes::from(format!(
        "<Retention><Mode>{mode}</Mode><RetainUntilDate>{until}</RetainUntilDate></Retention>"
    ))
}

fn id_of(version: &StoredVersion) -> &str {
    version.version_id.as_deref().unwrap_or("null")
}

impl Bucket {
    /// A key that may not read the configuration or the versions uses the bucket like any other.
    pub(super) async fn detect_object_lock(&self) -> Result<(), ArchiveError> {
        let configuration = self
            .send("", &[("object-lock", "")], Request::GetBucket)
            .await?
            .body;
        if element(&configuration, "ObjectLockEnabled").as_deref() != Some("Enabled") {
            return Ok(());
        }
        let probe = async {
            match self.versions(DESCRIPTION).await?.first() {
                Some(id) => self.read_version(DESCRIPTION, id, 0, 1).await.map(drop),
                None => Ok(()),
            }
        };
        match probe.await {
            Err(error) if error.kind() == ErrorKind::Refused => return Ok(()),
            probed => probed?,
        }
        // Changing the mode that the default retention has set would need the permission to bypass it.
        let mode = element(&configuration, "Mode").unwrap_or_default();
        self.lock_mode.get_or_init(|| mode_named(&mode));
        Ok(())
    }

    /// Returns a page of the versions whose names begin with `start`.
    async fn version_page(&self, start: &str, from: &Marker) -> Result<client::Page, ArchiveError> {
        let options = [
            ("key-marker", from.key.as_str()),
            ("version-id-marker", from.version_id.as_str()),
        ];
        Ok(self.page(ListingKind::Versions, start, &options).await?.0)
    }

    /// Accepts the markers of the next page, unless they would repeat a page.
    fn advance(&self, from: &Marker, next: Marker, name: &str) -> Result<Marker, ArchiveError> {
        if next.key.is_empty() || next == *from {
            return Err(self.stuck_listing(name));
        }
        Ok(next)
    }

    /// The versions and delete markers of a file, the newest first.
    async fn history(&self, name: &str) -> Result<Vec<StoredVersion>, ArchiveError> {
        let (key, mut history, mut from) = (self.target.key(name), Vec::new(), Marker::default());
        loop {
            let page = self.version_page(name, &from).await?;
            let has_ended =
                !page.is_truncated || page.versions.iter().any(|other| other.key != key);
            history.extend(
                page.versions
                    .into_iter()
                    .filter(|version| version.key == key),
            );
            history.drain(..history.len().saturating_sub(VERSIONS_MAX));
            if has_ended {
                return Ok(history);
            }
            from = self.advance(&from, page.next, name)?;
        }
    }

    fn file_of(&self, history: &[StoredVersion]) -> Option<Listed> {
        let original = history.iter().rfind(|version| !version.is_delete_marker)?;
        Some(Listed {
            name: self.name_of(&original.key)?.to_owned(),
            len: original.length,
            modified_ms: history
                .iter()
                .map(|version| version.modified.millis())
                .max()?,
            is_covered: history.len() > 1,
        })
    }

    /// A call begins after a key, because a prune deletes the version that a version marker would name. Ceph lists that key
    /// again, so the listing continues with both markers until it has reached another key.
    pub(super) async fn list_versioned(
        &self,
        folder: &str,
        after: &str,
    ) -> Result<Page, ArchiveError> {
        let mut from = Marker {
            key: after.to_owned(),
            version_id: String::new(),
        };
        let (mut versions, is_truncated) = loop {
            let mut page = self.version_page(&format!("{folder}/"), &from).await?;
            page.versions.retain(|version| version.key != after);
            if !page.is_truncated || !page.versions.is_empty() {
                break (page.versions, page.is_truncated);
            }
            from = self.advance(&from, page.next, folder)?;
        };
        // Some stores list the delete markers of a page apart from its versions.
        versions.sort_by(|a, b| a.key.cmp(&b.key));
        let mut next = None;
        if is_truncated && let Some(last) = versions.pop() {
            // The page may end among the versions of this file.
            versions.retain(|version| version.key != last.key);
            let name = self.name_of(&last.key).unwrap_or(&last.key);
            versions.extend(self.history(name).await?);
            next = Some(last.key);
        }
        let histories = versions.chunk_by(|a, b| a.key == b.key);
        let files = histories
            .filter_map(|history| self.file_of(history))
            .collect();
        Ok(Page { files, next })
    }

    pub(super) async fn remove_versions(&self, name: &str) -> Result<(), ArchiveError> {
        let history = self.history(name).await?;
        // The delete markers go last, so that an interruption uncovers nothing.
        let (markers, versions): (Vec<_>, Vec<_>) = history
            .iter()
            .rev()
            .partition(|version| version.is_delete_marker);
        for version in versions.iter().chain(&markers) {
            let Err(error) = self.delete(name, Some(id_of(version))).await else {
                continue;
            };
            if error.kind() == ErrorKind::Refused {
                let until_ms = self.retention(name, Some(id_of(version))).await?.until_ms;
                if until_ms > self.clock.wall() {
                    let until = Timestamp::from_millis(until_ms).to_iso8601();
                    let why = format!("it is locked until {until}. A later prune deletes it");
                    return Err(self.error(ErrorKind::Refused, name, &why));
                }
                // If the key may not delete versions, a lifecycle rule can expire the file behind a delete marker.
                if markers.is_empty() {
                    self.delete(name, None).await?;
                }
            }
            return Err(error);
        }
        Ok(())
    }

    async fn retention(
        &self,
        name: &str,
        version: Option<&str>,
    ) -> Result<VersionLock, ArchiveError> {
        let query = version.map(|id| ("versionId", id));
        let answer = self.send(name, query.as_slice(), Request::Head).await?;
        if !matches!(answer.status, StatusCode::OK | StatusCode::NOT_FOUND) {
            return Err(self.refusal(name, &answer));
        }
        let until = answer.header("x-amz-object-lock-retain-until-date");
        let until = until.and_then(Timestamp::from_any_zone);
        Ok(VersionLock {
            until_ms: until.map_or(0, |until| until.millis()),
            mode: answer.header("x-amz-object-lock-mode").map(mode_named),
        })
    }

    async fn put_retention(
        &self,
        name: &str,
        version: Option<&str>,
        until_ms: u64,
    ) -> Result<(), ArchiveError> {
        let mode = self.lock_mode.get().copied().unwrap_or(COMPLIANCE);
        let until = Timestamp::from_millis(until_ms).to_iso8601();
        let mut query = vec![("retention", "")];
        query.extend(version.map(|id| ("versionId", id)));
        let mut answer = self
            .put(name, &query, &retention_document(mode, &until))
            .await?;
        // A store refuses to shorten a lock, and to change its mode.
        if answer.failure().is_some() {
            let existing = self.retention(name, version).await?;
            if existing.until_ms >= until_ms {
                return Ok(());
            }
            if let Some(other) = existing.mode.filter(|other| *other != mode) {
                answer = self
                    .put(name, &query, &retention_document(other, &until))
                    .await?;
            }
        }
        if answer.failure().is_none() {
            return Ok(());
        }
        let why = format!(
            "it cannot be locked until {until}: {}",
            super::describe(&answer)
        );
        let error = self.error(ErrorKind::Refused, name, &why);
        Err(error
            .and("The key needs the permissions s3:PutObjectRetention and s3:GetObjectRetention"))
    }
}

#[boxed]
impl ObjectLock for Bucket {
    async fn versions(&self, name: &str) -> Result<Vec<String>, ArchiveError> {
        let history = self.history(name).await?;
        let versions = history
            .iter()
            .rev()
            .filter(|version| !version.is_delete_marker);
        Ok(versions.map(|version| id_of(version).to_owned()).collect())
    }

    async fn read_version(
        &self,
        name: &str,
        version: &str,
        offset: u64,
        len: usize,
    ) -> Read<BytesMut> {
        self.read_range(name, &[("versionId", version)], offset, len)
            .await
    }

    async fn locked_until_ms(&self, name: &str) -> Result<u64, ArchiveError> {
        match self.versions(name).await?.first() {
            Some(oldest) => Ok(self.retention(name, Some(oldest)).await?.until_ms),
            None => Ok(0),
        }
    }

    async fn extend(&self, file: &Listed, until_ms: u64) -> Result<(), ArchiveError> {
        if !file.is_covered {
            return self.put_retention(&file.name, None, until_ms).await;
        }
        // A newer version can be garbage or a repair.
        for version in self.versions(&file.name).await? {
            self.put_retention(&file.name, Some(&version), until_ms)
                .await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::files::Listing;
    use crate::files::bucket::tests::{response, scripted};

    const ENABLED: &str = "<C><ObjectLockEnabled>Enabled</ObjectLockEnabled></C>";

    /// Each version has a name and a number, which is its ID and its length. The number 0 is a delete marker.
    fn page(versions: &[(&str, u32)], is_truncated: bool) -> String {
        let mut body = format!("<IsTruncated>{is_truncated}</IsTruncated>");
        for (name, n) in versions {
            let tag = if *n == 0 { "DeleteMarker" } else { "Version" };
            body += &format!(
                "<{tag}><Key>p/index/{name}</Key><VersionId>{n}</VersionId><ETag>{n}</ETag><Size>{n}</Size>\
                 <LastModified>2026-01-01T00:00:00Z</LastModified></{tag}>"
            );
        }
        response(200, &format!("<R>{body}</R>"))
    }

    #[tokio::test]
    async fn a_file_is_listed_once_across_pages_and_is_deleted_by_version() {
        let history = || page(&[("b", 0), ("b", 9), ("b", 2), ("b2", 0)], false);
        let mut responses = vec![
            page(&[], false),
            response(200, ENABLED),
            page(&[], false),
            page(&[("a", 1), ("b", 0), ("b", 9)], true),
            history(),
            page(&[("b2", 0), ("c", 3)], false),
            history(),
        ];
        responses.extend(vec![response(204, ""); 3]);
        let (files, server) = scripted(responses).await;
        files.top().await.unwrap();
        let listed = Listing::new(&files, "index").all().await.unwrap();
        let listed: Vec<_> = listed
            .iter()
            .map(|file| (file.len, file.is_covered))
            .collect();
        assert_eq!(listed, [(1, false), (2, true), (3, false)]);
        files.remove("index/b").await.unwrap();
        for (head, id) in server.await.unwrap()[7..].iter().zip([2, 9, 0]) {
            assert!(head.starts_with(&format!("DELETE /b/p/index/b?versionId={id} ")));
        }
    }

    #[tokio::test]
    async fn a_listing_that_repeats_its_page_fails() {
        let stuck =
            "<R><IsTruncated>true</IsTruncated><NextKeyMarker>p/index/a</NextKeyMarker></R>";
        let mut responses = vec![page(&[], false), response(200, ENABLED), page(&[], false)];
        responses.extend(vec![response(200, stuck); 2]);
        let (files, _server) = scripted(responses).await;
        files.top().await.unwrap();
        let error = files.list("index", None).await.unwrap_err();
        assert_eq!(error.kind(), crate::ErrorKind::Refused);
    }

    #[tokio::test]
    async fn a_refused_lock_is_retried_in_the_mode_of_the_existing_lock() {
        let headers = "x-amz-object-lock-mode: GOVERNANCE\r\nconnection:";
        let (files, _server) = scripted(vec![
            page(&[], false),
            response(200, ENABLED),
            page(&[], false),
            page(&[("a", 1)], false),
            response(403, ""),
            response(200, "").replace("connection:", headers),
            response(200, ""),
        ])
        .await;
        files.top().await.unwrap();
        let listed = files.list("index", None).await.unwrap().files;
        let bucket = files.object_lock().unwrap();
        assert_eq!(bucket.extend(&listed[0], 1_000).await, Ok(()));
    }

    #[tokio::test]
    async fn a_key_needs_no_permission_for_locks_or_versions() {
        for configuration in [response(403, ""), response(501, ""), response(200, ENABLED)] {
            let (files, _server) =
                scripted(vec![page(&[], false), configuration, response(403, "")]).await;
            files.top().await.unwrap();
            assert!(files.object_lock().is_none());
        }
    }
}

//! A volume as the source of imports.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::path::Path;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use cairn_boxed::boxed;
use cairn_model::limits::LIST_KEYS_MAX;
use cairn_remote::s3::{Keys, Listing, LocalStore, Payload, fault};
use cairn_s3::client::{Page, StoredVersion};
use cairn_s3::{Code, Head, S3Error, Timestamp};
use cairn_world::{WeightedCache, lock};
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use http::{Response, StatusCode};

use crate::content::Content;
use crate::walk::Walk;
use crate::xl_meta::Version;
use crate::{KeyCounts, Unreadable, Volume, response, tuning};

/// All readers of an object wait for one verification, which continues if they give up.
type Verification = Shared<BoxFuture<'static, Result<(), S3Error>>>;

/// Reads a volume on the threads for blocking calls.
#[derive(Debug)]
pub struct VolumeSource {
    volume: Arc<Volume>,
    surveyed: KeyCounts,
    verifications: Mutex<WeightedCache<PathBuf, Verification>>,
}

fn unavailable(reason: impl Display) -> S3Error {
    fault(
        Code::ServiceUnavailable,
        format!("MinIO's volume cannot be read: {reason}"),
    )
}

/// Starts a read. Its result counts only if MinIO has not touched the volume.
fn read<T, F>(volume: &Arc<Volume>, work: F) -> BoxFuture<'static, Result<T, S3Error>>
where
    T: Send + 'static,
    F: FnOnce(&Volume) -> Result<T, Unreadable> + Send + 'static,
{
    let volume = Arc::clone(volume);
    let task = tokio::task::spawn_blocking(move || {
        let outcome = work(&volume);
        volume.check_unused().and(outcome).map_err(unavailable)
    });
    task.map(|joined| joined.map_err(unavailable)?).boxed()
}

fn listed(key: &str, version: &Version) -> StoredVersion {
    let object = version.object.as_ref();
    StoredVersion {
        key: key.to_owned(),
        version_id: Some(version.id.clone()),
        modified: version.modified,
        etag: object.map(|object| object.etag.clone()).unwrap_or_default(),
        length: object.map_or(0, |object| object.length),
        is_delete_marker: object.is_none(),
        may_be_archived: false,
    }
}

fn history(volume: &Volume, root: &Path, key: &str) -> Result<Vec<StoredVersion>, Unreadable> {
    let versions = volume.versions(root, key)?;
    Ok(versions
        .iter()
        .map(|version| listed(key, version))
        .collect())
}

/// Returns the common prefix under which a listing shows a key.
fn group<'k>(list: Listing<'_>, key: &'k str) -> Option<&'k str> {
    let delimiter = list.delimiter.filter(|delimiter| !delimiter.is_empty())?;
    let position = key.strip_prefix(list.prefix)?.find(delimiter)?;
    key.get(..list.prefix.len() + position + delimiter.len())
}

fn page(volume: &Volume, root: &Path, list: Listing<'_>) -> Result<Page, Unreadable> {
    let mut page = Page::default();
    let mut walk = Walk::new(&volume.listings, root, list.prefix, list.after)?;
    while let Some(key) = walk.next().transpose()? {
        let versions = volume.versions(root, &key)?;
        let Some(newest) = versions.last().filter(|newest| newest.object.is_some()) else {
            continue;
        };
        let group = group(list, &key);
        if let Some(group) = group {
            walk.leave(group);
            if group <= list.after {
                continue;
            }
        }
        if page.versions.len() + page.common_prefixes.len() >= list.limit as usize {
            page.is_truncated = true;
            break;
        }
        match group {
            Some(group) => page.common_prefixes.push(group.to_owned()),
            None => page.versions.push(StoredVersion {
                version_id: None,
                ..listed(&key, newest)
            }),
        }
    }
    Ok(page)
}

impl VolumeSource {
    /// Creates the source. `surveyed` is what the first start has counted.
    #[must_use]
    pub fn new(volume: Arc<Volume>, surveyed: KeyCounts) -> Self {
        Self {
            volume,
            surveyed,
            verifications: Mutex::new(WeightedCache::new(tuning::VERIFIED_MAX, 1)),
        }
    }

    /// Finds the version with an ID, or the newest version.
    async fn find(
        &self,
        bucket: &str,
        key: &str,
        id: Option<&str>,
    ) -> Result<Option<(Content, Timestamp)>, S3Error> {
        let (bucket, key, id) = (bucket.to_owned(), key.to_owned(), id.map(str::to_owned));
        let found = read(&self.volume, move |volume| {
            let root = volume.bucket(&bucket)?;
            let versions = volume.versions(&root, &key)?;
            let version = versions
                .iter()
                .rfind(|version| id.as_ref().is_none_or(|id| *id == version.id));
            Ok(version
                .and_then(|version| Some((Content::of(&root, &key, version)?, version.modified))))
        });
        found.await
    }
}

#[boxed]
impl LocalStore for VolumeSource {
    async fn buckets(&self) -> Result<Vec<String>, S3Error> {
        let buckets = read(&self.volume, Volume::buckets).await?;
        // A comparison must not overlook a bucket whose folder has vanished.
        let mut names: BTreeSet<String> = self.surveyed.keys().cloned().collect();
        names.extend(buckets.iter().map(|name| name.as_str().to_owned()));
        Ok(names.into_iter().collect())
    }

    async fn list(&self, bucket: &str, list: Listing<'_>) -> Result<Page, S3Error> {
        let [bucket, prefix, after] = [bucket, list.prefix, list.after].map(str::to_owned);
        let (delimiter, limit) = (list.delimiter.map(str::to_owned), list.limit);
        let listed = read(&self.volume, move |volume| {
            let list = Listing {
                prefix: &prefix,
                delimiter: delimiter.as_deref(),
                after: &after,
                limit,
            };
            page(volume, &volume.bucket(&bucket)?, list)
        });
        listed.await
    }

    async fn list_versions(
        &self,
        bucket: &str,
        prefix: &str,
        after: &str,
    ) -> Result<Keys, S3Error> {
        let [bucket, prefix, after] = [bucket, prefix, after].map(str::to_owned);
        let listed = read(&self.volume, move |volume| {
            let root = volume.bucket(&bucket)?;
            let (mut keys, mut count) = (Vec::new(), 0);
            for key in Walk::new(&volume.listings, &root, &prefix, &after)? {
                let versions = history(volume, &root, &key?)?;
                if versions.is_empty() {
                    continue;
                }
                if count >= LIST_KEYS_MAX as usize {
                    return Ok(Keys {
                        keys,
                        is_end: false,
                    });
                }
                count += versions.len();
                keys.push(versions);
            }
            Ok(Keys { keys, is_end: true })
        });
        listed.await
    }

    async fn versions(&self, bucket: &str, key: &str) -> Result<Vec<StoredVersion>, S3Error> {
        let [bucket, key] = [bucket, key].map(str::to_owned);
        read(&self.volume, move |volume| {
            history(volume, &volume.bucket(&bucket)?, &key)
        })
        .await
    }

    async fn verify(&self, bucket: &str, key: &str) -> Result<(), S3Error> {
        let Some((content, _)) = self.find(bucket, key, None).await? else {
            return Ok(());
        };
        let folder = content.folder.clone();
        let verification = {
            let known = lock(&self.verifications);
            match known.get(&folder) {
                // The cause of a failure may have passed, or the file may have been restored.
                Some(earlier) if !matches!(earlier.peek(), Some(Err(_))) => earlier,
                Some(_) | None => {
                    let new = read(&self.volume, move |_| content.verify(&mut |_| {})).shared();
                    known.insert(folder, new.clone(), 1);
                    new
                }
            }
        };
        verification.await
    }

    async fn check_complete(&self, bucket: &str) -> Result<(), S3Error> {
        let Some(&expected) = self.surveyed.get(bucket) else {
            return Ok(());
        };
        let bucket = bucket.to_owned();
        let found = read(&self.volume, move |volume| volume.count_keys(&bucket)).await?;
        if found >= expected {
            return Ok(());
        }
        let message = format!(
            "{} of {expected} keys have vanished from MinIO's volume since the first start. Unless they were copied before, Cairn lacks them. Restore their folders and import the bucket again.",
            expected - found
        );
        Err(S3Error::because(Code::InvalidBucketState, message))
    }

    async fn respond(
        &self,
        bucket: &str,
        key: Option<&str>,
        head: &Head,
        now: Timestamp,
    ) -> Result<Response<Payload>, S3Error> {
        let query = head.query();
        let Some(key) = key else {
            let bucket = bucket.to_owned();
            let settings = read(&self.volume, move |volume| volume.settings(&bucket)).await?;
            return Ok(
                match settings.into_iter().find(|(name, _)| query.has(name)) {
                    Some((_, document)) => response::document(document),
                    None => response::empty(StatusCode::NOT_FOUND),
                },
            );
        };
        if query
            .pairs()
            .any(|(name, _)| !matches!(name, "partNumber" | "tagging" | "versionId"))
        {
            return Ok(response::empty(StatusCode::NOT_IMPLEMENTED));
        }
        match self.find(bucket, key, query.get("versionId")).await? {
            Some((content, modified)) => response::of_object(content, modified, head, now),
            None => Ok(response::empty(StatusCode::NOT_FOUND)),
        }
    }
}

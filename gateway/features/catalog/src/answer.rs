//! Writes the answer to a request.

use cairn_api::catalog as api;
use cairn_objects::{S3Error, Timestamp, VersionId};
use cairn_s3::api::ListedDetails;
use cairn_s3::object_headers::DEFAULT_CONTENT_TYPE;
use cairn_service::storage_classes;
use cairn_wire::metadata::CatalogEntry;

use crate::ListedName;
use crate::permissions::SearchedBucket;
use crate::progress::SearchPage;
use crate::search::SearchCall;

impl SearchCall<'_> {
    pub(crate) async fn answer(&self, page: SearchPage) -> Result<api::CatalogPage, S3Error> {
        let request = self.request;
        let mut entries = Vec::new();
        for of_bucket in page.entries.chunk_by(have_same_bucket) {
            let mut details = self.details_of(of_bucket).await?.into_iter();
            for entry in of_bucket {
                entries.push(self.entry(entry, details.next().unwrap_or_default()));
            }
        }
        let folders = page
            .folders
            .into_iter()
            .map(|(name, sum)| api::CatalogFolder {
                bucket: name.bucket,
                prefix: name.prefix,
                count: sum.count,
                bytes: sum.length,
            });
        Ok(api::CatalogPage {
            entries,
            folders: folders.collect(),
            total_count: request.counts.then_some(page.total.count),
            total_bytes: request.counts.then_some(page.total.length),
            scanned: page.scanned,
            importing: page.importing,
            denied: page.denied,
            unencrypted_uploads: page.unencrypted_uploads,
            complete: page.is_complete,
            token: page.next.map(|token| token.to_text(&request.parameters)),
        })
    }

    fn version_id(&self, entry: &CatalogEntry) -> Option<VersionId> {
        self.request
            .shows_versions()
            .then(|| VersionId::of_row(entry.versioned, &entry.version))
    }

    /// Returns the details of entries of one bucket, if they are wanted.
    async fn details_of(&self, entries: &[CatalogEntry]) -> Result<Vec<ListedDetails>, S3Error> {
        if self.request.wants_details
            && let Some(first) = entries.first()
            && let SearchedBucket::Open(access) = self.open(first.rank().bucket).await?
        {
            let names: Vec<_> = entries
                .iter()
                .map(|entry| ListedName {
                    key: entry.rank().key,
                    etag: &entry.etag,
                    version: self.version_id(entry),
                    is_current: entry.latest,
                })
                .collect();
            return self.catalog.details(&access, &names, None).await;
        }
        Ok(Vec::new())
    }

    fn entry(&self, entry: &CatalogEntry, details: ListedDetails) -> api::CatalogEntry {
        let is_object = !entry.delete_marker;
        let has_versions = self.request.query.versions;
        let content_type = details.headers.as_ref().map(|headers| {
            let stored = headers.content_type.as_deref();
            stored.unwrap_or(DEFAULT_CONTENT_TYPE).to_owned()
        });
        let written = Timestamp::from_millis(entry.modified_ms).to_iso8601();
        let (modified, last_modified) = if self.request.shows_versions() {
            (
                Timestamp::from_millis(entry.as_of_ms).to_iso8601(),
                Some(written),
            )
        } else {
            (written, None)
        };
        api::CatalogEntry {
            bucket: entry.rank().bucket.to_owned(),
            key: entry.rank().key.to_owned(),
            size: entry.length,
            modified,
            last_modified,
            as_of: (!self.request.shows_versions() && entry.as_of_ms != 0)
                .then(|| Timestamp::from_millis(entry.as_of_ms).to_iso8601()),
            etag: is_object.then(|| entry.etag.clone()),
            storage_class: is_object
                .then(|| storage_classes::shown(&entry.storage_class).to_owned()),
            version_id: self.version_id(entry).map(|id| id.to_string()),
            latest: has_versions.then_some(entry.latest),
            delete_marker: has_versions.then_some(entry.delete_marker),
            content_type,
            metadata: details
                .headers
                .map(|headers| headers.metadata.into_iter().collect()),
            tags: details.tags.map(|tags| {
                tags.iter()
                    .map(|tag| (tag.key.clone(), tag.value.clone()))
                    .collect()
            }),
            sha256: (!details.sha256.is_empty()).then(|| hex::encode(&details.sha256)),
        }
    }
}

fn have_same_bucket(one: &CatalogEntry, other: &CatalogEntry) -> bool {
    one.rank().bucket == other.rank().bucket
}

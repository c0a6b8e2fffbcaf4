//! Writes the answer to a request.

use cairn_objects::{S3Error, Timestamp, VersionId};
use cairn_s3::object_headers::DEFAULT_CONTENT_TYPE;
use cairn_service::storage_classes;
use cairn_wire::metadata::CatalogEntry;
use serde_json::{Map, Value, json};

use crate::progress::SearchPage;
use crate::search::SearchCall;
use crate::{ListedName, ObjectDetails};

impl SearchCall<'_> {
    pub(crate) async fn answer(&self, page: SearchPage) -> Result<Value, S3Error> {
        let request = self.request;
        let mut entries = Vec::new();
        for of_bucket in page.entries.chunk_by(have_same_bucket) {
            let mut details = self.details_of(of_bucket).await?.into_iter();
            for entry in of_bucket {
                entries.push(self.entry(entry, details.next().unwrap_or_default()));
            }
        }
        let folders = page.folders.iter().map(|(name, sum)| {
            json!({ "bucket": name.bucket, "prefix": name.prefix, "count": sum.count, "bytes": sum.length })
        });
        Ok(json!({
            "entries": entries,
            "folders": folders.collect::<Value>(),
            "total_count": request.counts.then_some(page.total.count),
            "total_bytes": request.counts.then_some(page.total.length),
            "scanned": page.scanned,
            "importing": page.importing,
            "complete": page.is_complete,
            "token": page.next.map(|token| token.to_text(&request.parameters)),
        }))
    }

    fn version_id(&self, entry: &CatalogEntry) -> Option<VersionId> {
        self.request
            .shows_versions()
            .then(|| VersionId::of_row(entry.versioned, &entry.version))
    }

    /// Returns the details of entries of one bucket, if they are wanted.
    async fn details_of(&self, entries: &[CatalogEntry]) -> Result<Vec<ObjectDetails>, S3Error> {
        if self.request.wants_details
            && let Some(first) = entries.first()
            && let Some(access) = self.open(first.rank().bucket).await?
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

    fn entry(&self, entry: &CatalogEntry, details: ObjectDetails) -> Map<String, Value> {
        let mut members = Map::new();
        let mut set = |name: &str, value: Value| members.insert(name.to_owned(), value);
        set("bucket", entry.rank().bucket.into());
        set("key", entry.rank().key.into());
        set("size", entry.length.into());
        set(
            "modified",
            Timestamp::from_millis(entry.modified_ms)
                .to_iso8601()
                .into(),
        );
        if !entry.delete_marker {
            set("etag", entry.etag.as_str().into());
            set(
                "storage_class",
                storage_classes::shown(&entry.storage_class).into(),
            );
        }
        if let Some(id) = self.version_id(entry) {
            set("version_id", id.to_string().into());
        }
        if self.request.query.versions {
            set("latest", entry.latest.into());
            set("delete_marker", entry.delete_marker.into());
        }
        if let Some(headers) = details.headers {
            set(
                "content_type",
                headers
                    .content_type
                    .as_deref()
                    .unwrap_or(DEFAULT_CONTENT_TYPE)
                    .into(),
            );
            set("metadata", headers.metadata.into_iter().collect());
        }
        if !details.sha256.is_empty() {
            set("sha256", hex::encode(details.sha256).into());
        }
        if let Some(tags) = details.tags {
            set(
                "tags",
                tags.iter()
                    .map(|tag| (tag.key.as_str(), tag.value.as_str()))
                    .collect(),
            );
        }
        members
    }
}

fn have_same_bucket(one: &CatalogEntry, other: &CatalogEntry) -> bool {
    one.rank().bucket == other.rank().bucket
}

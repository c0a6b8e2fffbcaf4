//! Searches all versions for chunks whose rows do not know the storage class of the version.
//!
//! A class that has no coding of its own leaves no trace in the chunk rows, so only the versions tell which chunks have to
//! get its first coding. The search writes no shards. It makes such chunks due, and the status then counts them.

use bytes::Bytes;
use cairn_data::recoding::Chunks;
use cairn_data::view::View;
use cairn_model::{DomainId, limits};
use cairn_objects::S3Error;
use cairn_service::Service;
use cairn_service::version_scan::{ScanStart, VersionScan};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::find_version::Which;
use serde::{Deserialize, Serialize};

use crate::rewriter::assign_classes;

/// The place in the search.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct SearchCursor {
    /// The name of the last bucket that is done.
    after_bucket: String,
    /// The ID of the bucket after that.
    bucket: u64,
    /// Its last version that is done, in hexadecimal.
    key: String,
    version: String,
}

/// What a part of the search has done.
#[derive(Debug)]
pub(super) enum Searched {
    Versions(u64),
    Everything,
}

impl SearchCursor {
    pub(super) fn is_at_start(&self) -> bool {
        *self == Self::default()
    }

    /// Searches the next page of versions.
    pub(super) async fn advance(
        &mut self,
        service: &Service,
        view: &View,
    ) -> Result<Searched, S3Error> {
        let metadata = &service.path.metadata;
        let next = wire::ListUsage {
            accounts: false,
            after: self.after_bucket.clone(),
            limit: 1,
        };
        let next = metadata.usages(next).await?;
        let Some(name) = next.usages.into_iter().next().map(|one| one.name) else {
            return Ok(Searched::Everything);
        };
        let asked = wire::GetBucket {
            name: name.clone(),
            known_settings: None,
        };
        let mut found = metadata.bucket(asked).await?;
        let mut done = Self {
            after_bucket: name,
            ..Self::default()
        };
        let Some(bucket) = found.buckets.pop() else {
            *self = done;
            return Ok(Searched::Versions(0));
        };
        let start = if bucket.id == self.bucket {
            let key = hex::decode(&self.key).unwrap_or_default();
            ScanStart::stored(key.into(), &self.version)
        } else {
            ScanStart::First
        };
        let limit = u32::try_from(limits::ASSIGNED_VERSIONS_PER_ENTRY).unwrap_or(u32::MAX);
        let mut scan = VersionScan::new(bucket.id, start).with_chunks();
        let page = scan.next_page(service, limit).await?;
        let search = BucketSearch {
            service,
            view,
            bucket: &bucket,
        };
        search.search(&page.versions).await?;
        if let Some(last) = page.versions.last().filter(|_| page.truncated) {
            done = Self {
                after_bucket: std::mem::take(&mut self.after_bucket),
                bucket: bucket.id,
                key: hex::encode(&last.key),
                version: hex::encode(&last.version),
            };
        }
        *self = done;
        Ok(Searched::Versions(page.versions.len() as u64))
    }
}

struct BucketSearch<'a> {
    service: &'a Service,
    view: &'a View,
    bucket: &'a wire::Bucket,
}

impl BucketSearch<'_> {
    /// Reads the chunk rows of a page with one query, as far as the rows of the versions name the chunks.
    async fn search(&self, page: &[wire::ListedVersion]) -> Result<(), S3Error> {
        let mut query = wire::GetChunks::default();
        for listed in page {
            let Some(chunks) = &listed.chunks else {
                self.search_manifest(listed).await?;
                continue;
            };
            let key = |sha256: &Bytes| wire::ChunkKey {
                domain: self.bucket.domain,
                sha256: sha256.clone(),
            };
            query.chunks.extend(chunks.sha256.iter().map(key));
        }
        if query.chunks.is_empty() {
            return Ok(());
        }
        let rows = self.service.path.metadata.chunks(query).await?.chunks;
        let versions = page.iter().filter_map(|listed| {
            let own = &listed.chunks.as_ref()?.sha256;
            self.unlisted(listed, rows.iter().filter(|row| own.contains(&row.sha256)))
        });
        self.assign(versions.collect()).await
    }

    async fn search_manifest(&self, listed: &wire::ListedVersion) -> Result<(), S3Error> {
        let path = &self.service.path;
        let version = listed.versioned.then(|| listed.version.clone());
        let query = wire::FindVersion {
            bucket: self.bucket.name.clone(),
            key: listed.key.clone(),
            which: Some(Which::Version(version.unwrap_or_default())),
            ..wire::FindVersion::default()
        };
        // The session keeps the pages of the manifest.
        let _session = self.service.enter().await?;
        let found = path.metadata.find_version(query).await?.object;
        let Some(object) = found.filter(|object| object.version == listed.version) else {
            return Ok(());
        };
        let domain = DomainId(self.bucket.domain);
        let wanted = self.view.placement(&listed.storage_class);
        let mut next = Some(0);
        while let Some(offset) = next {
            let chunks = Chunks::after(path, domain, &object, offset, wanted).await?;
            let unlisted = self.unlisted(listed, chunks.rows.iter());
            self.assign(unlisted.into_iter().collect()).await?;
            next = chunks.next;
        }
        Ok(())
    }

    /// Selects the chunks that do not know the class of a version, and shared chunks that are not yet marked as due.
    fn unlisted<'r>(
        &self,
        listed: &wire::ListedVersion,
        rows: impl Iterator<Item = &'r wire::Chunk>,
    ) -> Option<wire::VersionChunks> {
        let pools = &self.view.pools;
        let needs_review = |row: &&wire::Chunk| {
            !pools.is_used_by(row, &listed.storage_class)
                || (!row.classes.is_empty() && pools.due_class(row).is_some())
        };
        let mut sha256: Vec<Bytes> = (rows.filter(needs_review))
            .map(|row| row.sha256.clone())
            .collect();
        sha256.sort_unstable();
        sha256.dedup();
        (!sha256.is_empty()).then(|| wire::VersionChunks {
            key: listed.key.clone(),
            version: listed.version.clone(),
            sha256,
        })
    }

    async fn assign(&self, versions: Vec<wire::VersionChunks>) -> Result<(), S3Error> {
        let command = wire::AssignClasses {
            bucket: self.bucket.id,
            versions,
            ..wire::AssignClasses::default()
        };
        assign_classes(self.service, command).await
    }
}

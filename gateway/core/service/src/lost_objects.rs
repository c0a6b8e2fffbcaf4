//! Lists the objects of the whole store whose data is lost.
//!
//! Chunks do not know their objects, so the search goes through all buckets by name: first the versions of a bucket, then
//! its open uploads. A page of versions comes with the names of its chunks, and costs a few queries. Only versions with
//! doubtful chunks, pages of chunks or annotations are looked up one by one, and only doubtful chunks are read
//! ([`cairn_data::readability`]).
//!
//! The search keeps no state. Each answer has the position at which the next request continues.

use std::collections::BTreeSet;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::metadata::QueryError;
use cairn_data::readability::{Readability, ReadabilityCheck};
use cairn_data::session::Entered;
use cairn_model::{ChunkId, DomainId, RowVersion, Sha256, limits};
use cairn_objects::{ObjectKey, S3Error, VersionId};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::find_version::Which;
use serde::{Deserialize, Serialize};

use crate::access::StoreAccess;
use crate::objects::{Version, to_bytes, to_row_version};
use crate::uploads::{as_object, id_text};
use crate::version_scan::{ScanStart, VersionScan};
use crate::{Service, tuning};

/// A version or an open upload with lost data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostObject {
    /// The name of its bucket.
    pub bucket: String,
    /// Its key.
    pub key: String,
    /// Which content of the key is affected.
    pub content: LostContent,
}

/// The content of a key that has lost data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LostContent {
    /// The object that a GET of the key reads.
    Current(VersionId),
    /// An older version.
    Noncurrent(VersionId),
    /// The annotation with this name of a version.
    Annotation(VersionId, String),
    /// A part of the multipart upload with this ID.
    Upload(String),
}

/// A page of the search. It can be empty although another page follows.
#[derive(Clone, Debug, Default)]
pub struct LostPage {
    /// The objects that are lost.
    pub objects: Vec<LostObject>,
    /// The number of versions and uploads that were looked at.
    pub checked: u64,
    /// The number of those that are damaged and cannot be read now, but are not lost.
    pub unavailable: u64,
    /// The doubtful chunks, if they were [collected](DoubtfulChunks::Collect).
    pub chunks: BTreeSet<ChunkId>,
    /// Where the next page begins.
    pub next: Option<String>,
}

/// What the search of a bucket does with doubtful chunks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DoubtfulChunks {
    /// It reads them, and names the lost objects.
    Read,
    /// It only collects them.
    Collect,
}

/// What cannot be read of a version.
#[derive(Clone, Debug, Default)]
pub struct UnreadableParts {
    /// Whether its bytes cannot be read.
    pub content: bool,
    /// The names of the annotations.
    pub annotations: Vec<String>,
}

/// The last version or upload that the search has looked at.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Position {
    bucket: String,
    stage: Stage,
    /// Empty at the beginning of a stage.
    key: String,
    /// The row version or the upload, in hexadecimal.
    id: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum Stage {
    Versions,
    Uploads,
    #[default]
    Done,
}

impl Position {
    fn parse(text: &str) -> Option<Self> {
        let position: Self = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(text).ok()?).ok()?;
        let id = hex::decode(&position.id).ok()?;
        let is_version = id.is_empty() || RowVersion::from_bytes(&id).is_some();
        (is_version || position.stage != Stage::Versions).then_some(position)
    }

    fn text(&self) -> String {
        URL_SAFE_NO_PAD.encode(serde_json::to_vec(self).unwrap_or_default())
    }

    fn begin(&mut self, stage: Stage) {
        self.stage = stage;
        self.key.clear();
        self.id.clear();
    }
}

/// The search for one page.
struct Search<'a> {
    service: &'a Service,
    check: ReadabilityCheck<'a>,
    position: Position,
    page: LostPage,
    deadline: Duration,
}

impl Service {
    /// Returns a page of the objects with lost data. `after` comes from the page before. If the store knows of no data that
    /// cannot be read, the search ends at once.
    ///
    /// # Errors
    /// `InvalidArgument` for an invalid position, and `ServiceUnavailable`.
    #[boxed]
    pub async fn lost_objects(&self, after: Option<&str>) -> Result<LostPage, S3Error> {
        let session = self.enter().await?;
        let search = Search::begin(self, &session, after).await?;
        Ok(search.run().await?)
    }

    /// As [`Service::lost_objects`], for the versions of one bucket and their annotations.
    ///
    /// # Errors
    /// As [`Service::lost_objects`].
    #[boxed]
    pub async fn lost_versions(
        &self,
        bucket: &wire::Bucket,
        after: Option<&str>,
        doubtful: DoubtfulChunks,
    ) -> Result<LostPage, S3Error> {
        let session = self.enter().await?;
        let mut search = Search::begin(self, &session, after).await?;
        if doubtful == DoubtfulChunks::Collect {
            search.check = search.check.collecting();
        }
        Ok(search.run_in(bucket).await?)
    }

    /// Finds out which parts of a version are known to be unreadable. A comparison must treat them as absent.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn unreadable_parts(
        &self,
        access: &StoreAccess,
        key: &ObjectKey,
        id: VersionId,
    ) -> Result<UnreadableParts, S3Error> {
        if !self.path.may_have_unreadable_data().await? {
            return Ok(UnreadableParts::default());
        }
        let session = self.enter().await?;
        let Some(object) = self
            .named_row(access, to_bytes(key), Version::Id(id))
            .await?
        else {
            return Ok(UnreadableParts::default());
        };
        let mut check = ReadabilityCheck::begin(&self.path, &session).await?;
        let annotations = of_annotations(self, &mut check, access.bucket(), &object).await?;
        Ok(UnreadableParts {
            content: self.readability(access, &object).await? != Readability::Readable,
            annotations: annotations.into_iter().map(|(name, _)| name).collect(),
        })
    }
}

impl<'a> Search<'a> {
    async fn begin(
        service: &'a Service,
        session: &'a Entered,
        after: Option<&str>,
    ) -> Result<Search<'a>, S3Error> {
        let parse = |text: &str| {
            let invalid = || S3Error::argument("after", text, "No page has ended there.");
            Position::parse(text).ok_or_else(invalid)
        };
        let position = after.map(parse).transpose()?.unwrap_or_default();
        // The operator may have declared a disk lost just now.
        let cached = service.path.views.get().await?;
        service.path.views.newer_than(Some(&cached)).await?;
        let check = ReadabilityCheck::begin(&service.path, session).await;
        Ok(Self {
            service,
            check: check?,
            position,
            page: LostPage::default(),
            deadline: service.clock.monotonic() + tuning::LOST_PAGE_TIME,
        })
    }

    /// Searches the next page of the versions of one bucket.
    async fn run_in(mut self, bucket: &wire::Bucket) -> Result<LostPage, QueryError> {
        if !self.check.is_worthwhile().await? {
            return Ok(self.page);
        }
        if self.position.stage != Stage::Versions {
            self.position.begin(Stage::Versions);
        }
        self.position.bucket.clone_from(&bucket.name);
        self.search_versions(bucket).await?;
        self.page.chunks = self.check.take_collected();
        self.page.next = (self.position.stage == Stage::Versions).then(|| self.position.text());
        Ok(self.page)
    }

    async fn run(mut self) -> Result<LostPage, QueryError> {
        if !self.check.is_worthwhile().await? {
            return Ok(self.page);
        }
        let metadata = &self.service.path.metadata;
        loop {
            if self.position.stage == Stage::Done {
                let query = wire::ListUsage {
                    accounts: false,
                    after: self.position.bucket.clone(),
                    limit: 1,
                };
                let Some(next) = metadata.usages(query).await?.usages.pop() else {
                    return Ok(self.page);
                };
                self.position.bucket = next.name;
                self.position.begin(Stage::Versions);
            }
            let query = wire::GetBucket {
                name: self.position.bucket.clone(),
                known_settings: None,
            };
            let bucket = metadata.bucket(query).await?.buckets.pop();
            match (bucket, self.position.stage) {
                (Some(bucket), Stage::Versions) => self.search_versions(&bucket).await?,
                (Some(bucket), Stage::Uploads) => self.search_uploads(&bucket).await?,
                (None, _) | (_, Stage::Done) => self.position.begin(Stage::Done),
            }
            if self.is_full() {
                self.page.next = Some(self.position.text());
                return Ok(self.page);
            }
        }
    }

    fn is_full(&self) -> bool {
        self.page.objects.len() >= limits::LIST_KEYS_MAX as usize
            || self.service.clock.monotonic() >= self.deadline
    }

    /// Moves behind a version or an upload, and notes its verdict.
    fn pass(&mut self, key: &[u8], id: &[u8], verdict: Readability, content: LostContent) {
        self.position.key = String::from_utf8_lossy(key).into_owned();
        self.position.id = hex::encode(id);
        self.page.checked += 1;
        self.note(key, verdict, content);
    }

    fn note(&mut self, key: &[u8], verdict: Readability, content: LostContent) {
        match verdict {
            Readability::Readable => {}
            Readability::Unavailable => self.page.unavailable += 1,
            Readability::Lost => self.page.objects.push(LostObject {
                bucket: self.position.bucket.clone(),
                key: String::from_utf8_lossy(key).into_owned(),
                content,
            }),
        }
    }

    /// Searches the next page of the versions of a bucket.
    async fn search_versions(&mut self, bucket: &wire::Bucket) -> Result<(), QueryError> {
        let start = ScanStart::stored(self.position.key.clone().into(), &self.position.id);
        let mut scan = VersionScan::new(bucket.id, start).with_chunks();
        let listed = scan.next_page(self.service, limits::LIST_KEYS_MAX).await?;
        let chunks = listed
            .versions
            .iter()
            .flat_map(|one| chunks_of(bucket, one));
        let chunks = chunks.collect();
        let doubtful = self.check.doubtful(chunks).await?;
        for version in &listed.versions {
            let id = VersionId::of_row(version.versioned, &version.version);
            // The listing names no chunks for a version with pages or annotations.
            let is_unknown = version.chunks.is_none() && !version.delete_marker;
            let is_doubtful = chunks_of(bucket, version).any(|one| doubtful.contains_key(&one));
            let mut verdict = Readability::Readable;
            if is_unknown || is_doubtful {
                verdict = self.of_version(bucket, &version.key, id).await?;
            }
            let content = if version.latest {
                LostContent::Current(id)
            } else {
                LostContent::Noncurrent(id)
            };
            self.pass(&version.key, &version.version, verdict, content);
            if self.is_full() {
                return Ok(());
            }
        }
        if !listed.truncated {
            self.position.begin(Stage::Uploads);
        }
        Ok(())
    }

    async fn of_version(
        &mut self,
        bucket: &wire::Bucket,
        key: &Bytes,
        id: VersionId,
    ) -> Result<Readability, QueryError> {
        let query = wire::FindVersion {
            bucket: bucket.name.clone(),
            key: key.clone(),
            chunks: 0,
            bare: true,
            which: Some(Which::Version(to_row_version(id))),
        };
        let Some(object) = self.service.path.metadata.find_version(query).await?.object else {
            return Ok(Readability::Readable);
        };
        for (name, verdict) in
            of_annotations(self.service, &mut self.check, bucket, &object).await?
        {
            self.note(key, verdict, LostContent::Annotation(id, name));
        }
        self.of_object(bucket, &object).await
    }

    async fn of_object(
        &mut self,
        bucket: &wire::Bucket,
        object: &wire::Object,
    ) -> Result<Readability, QueryError> {
        let (domain, all) = (DomainId(bucket.domain), 0..object.length);
        let verdict = self.check.of_object(domain, object, all, Readability::Lost);
        verdict.await
    }

    /// Searches the next page of the open uploads of a bucket.
    async fn search_uploads(&mut self, bucket: &wire::Bucket) -> Result<(), QueryError> {
        let query = wire::ListUploads {
            bucket: bucket.id,
            after_key: self.position.key.clone().into(),
            after_upload: hex::decode(&self.position.id).unwrap_or_default().into(),
            limit: limits::LIST_KEYS_MAX,
            ..wire::ListUploads::default()
        };
        let listed = self.service.path.metadata.uploads(query).await?;
        for upload in &listed.uploads {
            let verdict = self.of_upload(bucket, &upload.upload).await?;
            let content = LostContent::Upload(id_text(&upload.upload));
            self.pass(&upload.key, &upload.upload, verdict, content);
            if self.is_full() {
                return Ok(());
            }
        }
        if !listed.truncated {
            self.position.begin(Stage::Done);
        }
        Ok(())
    }

    async fn of_upload(
        &mut self,
        bucket: &wire::Bucket,
        upload: &Bytes,
    ) -> Result<Readability, QueryError> {
        let (mut worst, mut after) = (Readability::Readable, 0);
        loop {
            let query = wire::ListParts {
                upload: upload.clone(),
                after,
                limit: limits::LIST_KEYS_MAX,
                contents: true,
            };
            let listed = self.service.path.metadata.parts(query).await?;
            for part in listed.contents {
                worst = worst.max(self.of_object(bucket, &as_object(part)).await?);
                if worst == Readability::Lost {
                    return Ok(worst);
                }
            }
            match listed.parts.last() {
                Some(last) if listed.truncated => after = last.number,
                _ => return Ok(worst),
            }
        }
    }
}

/// Returns the annotations of a version that cannot be read.
async fn of_annotations(
    service: &Service,
    check: &mut ReadabilityCheck<'_>,
    bucket: &wire::Bucket,
    object: &wire::Object,
) -> Result<Vec<(String, Readability)>, QueryError> {
    const { assert!(limits::ANNOTATIONS_MAX <= limits::LIST_KEYS_MAX) };
    let mut unreadable = Vec::new();
    if object.annotations.is_none() {
        return Ok(unreadable);
    }
    let ask = |name: String| {
        service.path.metadata.annotations(wire::GetAnnotations {
            bucket: bucket.id,
            key: object.key.clone(),
            version: object.version.clone(),
            name,
            limit: limits::LIST_KEYS_MAX,
            ..wire::GetAnnotations::default()
        })
    };
    // Only the answer for a name says where the bytes are.
    for listed in ask(String::new()).await?.annotations {
        let found = ask(listed.name.clone()).await?.annotations.pop();
        let Some(text) = found.and_then(|found| found.content).map(as_object) else {
            continue;
        };
        let (domain, all) = (DomainId(bucket.domain), 0..text.length);
        let verdict = check
            .of_object(domain, &text, all, Readability::Lost)
            .await?;
        if verdict != Readability::Readable {
            unreadable.push((listed.name, verdict));
        }
    }
    Ok(unreadable)
}

/// The chunks that a listing names for a version.
fn chunks_of<'a>(
    bucket: &wire::Bucket,
    version: &'a wire::ListedVersion,
) -> impl Iterator<Item = ChunkId> + use<'a> {
    let domain = DomainId(bucket.domain);
    let hashes = version.chunks.iter().flat_map(|listed| &listed.sha256);
    hashes.filter_map(move |hash| {
        let sha256 = Sha256(hash.as_ref().try_into().ok()?);
        Some(ChunkId { domain, sha256 })
    })
}

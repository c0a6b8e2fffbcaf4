//! Carries out one request of a search.

use std::sync::Arc;
use std::time::Duration;

use cairn_api::catalog::CatalogPage;
use cairn_boxed::boxed;
use cairn_data::response_memory;
use cairn_identity::{OperatorAction, Origin};
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_model::limits::{CATALOG_RESTARTS_MAX, LIST_BUCKETS_MAX, LIST_KEYS_MAX};
use cairn_model::quota::QuotaHolder;
use cairn_objects::{Code, ObjectKey, S3Error, Timestamp, VersionId};
use cairn_policy::Resource;
use cairn_service::BucketAccess;
use cairn_service::buckets::ListBuckets;
use cairn_service::objects::{Version, check_time};
use cairn_wire::metadata::{FindObjects, ListUploads, Upload};
use tokio::sync::Semaphore;

use crate::paused::SearchOwner;
use crate::permissions::{self, NamedVersion, ObjectPermissions, SearchedBucket};
use crate::progress::{RunningScan, SearchPage, SearchProgress};
use crate::token::SearchToken;
use crate::{Catalog, SearchRequest};

/// The pages of a bucket's open uploads that one request checks.
const UPLOAD_PAGES_MAX: usize = 100;

/// A request that has been admitted.
pub(crate) struct SearchCall<'a> {
    pub(crate) catalog: &'a Catalog,
    pub(crate) request: &'a SearchRequest,
    origin: &'a Origin,
    turns: Arc<Semaphore>,
    deadline: Duration,
}

impl Catalog {
    /// Scans for a few seconds at most, and returns the answer of `GET /v1/catalog`.
    ///
    /// # Errors
    /// `AccessDenied`, `NoSuchBucket`, `SlowDown`, `ServiceUnavailable`; `InvalidArgument` for a time that the bucket
    /// does not know.
    #[boxed]
    pub async fn search(
        &self,
        origin: &Origin,
        request: &SearchRequest,
    ) -> Result<CatalogPage, S3Error> {
        if request
            .query
            .filter
            .as_ref()
            .is_some_and(|filter| filter.unencrypted)
        {
            // The metadata nodes of the previous release would ignore the filter.
            let (what, refused) = (
                "Searches for unencrypted objects",
                "such a search is refused",
            );
            self.service
                .path
                .views
                .require_level(LEVEL_OF_SAFE_DEFAULTS, what, refused)
                .await?;
        }
        let call = SearchCall {
            catalog: self,
            request,
            origin,
            turns: self.turns.join(origin.user.domain)?,
            deadline: self.service.clock.monotonic() + self.scan_time,
        };
        let mut scan = RunningScan::new(request, call.resume()?);
        let is_at_end = call.scan_buckets(&mut scan).await?;
        let mut page = scan.finish(is_at_end);
        call.pause(&mut page);
        call.answer(page).await
    }
}

impl SearchCall<'_> {
    fn owner(&self, search: u64) -> SearchOwner {
        SearchOwner {
            search,
            access_key: self.origin.user.access_key.clone(),
            limit: self.request.limit,
        }
    }

    fn resume(&self) -> Result<SearchProgress, S3Error> {
        let mut token = self.request.token.clone();
        if let Some(search) = token.paused {
            if let Some(mut progress) = self.catalog.paused.take(&self.owner(search)) {
                progress.token.restarts = token.restarts;
                return Ok(progress);
            }
            if token.restarts >= CATALOG_RESTARTS_MAX {
                let message = "The search had to begin again too often. Send its requests to one gateway, or use a longer prefix.";
                return Err(S3Error::because(Code::OperationAborted, message));
            }
            token.restarts += 1;
        }
        Ok(SearchProgress {
            token,
            best: Vec::new(),
        })
    }

    /// Keeps the entries that cannot be shown yet. The token then stays at the last place from which any gateway can go on.
    fn pause(&self, page: &mut SearchPage) {
        let Some(next) = &mut page.next else {
            return;
        };
        if page.held_back.is_empty() {
            next.paused = None;
            return;
        }
        let search = *next
            .paused
            .get_or_insert_with(|| self.catalog.service.entropy.next_u64());
        let progress = SearchProgress {
            token: next.clone(),
            best: std::mem::take(&mut page.held_back),
        };
        self.catalog.paused.put(self.owner(search), &progress);
        *next = SearchToken {
            paused: Some(search),
            restarts: next.restarts,
            ..self.request.token.clone()
        };
    }

    async fn bucket_names(&self) -> Result<Vec<String>, S3Error> {
        if let Some(bucket) = &self.request.bucket {
            return Ok(vec![bucket.as_str().to_owned()]);
        }
        if self.request.all_accounts {
            return self.buckets_of_all_accounts().await;
        }
        let service = &self.catalog.service;
        service
            .identities
            .check_own(self.origin, "s3:ListAllMyBuckets", Resource::Buckets)?;
        let mut names = Vec::new();
        let mut next = Some(String::new());
        while let Some(after) = next {
            let list = ListBuckets {
                region: None,
                prefix: String::new(),
                after,
                limit: LIST_BUCKETS_MAX,
            };
            let page = service.list_buckets(&self.origin.user, list).await?;
            names.extend(page.buckets.into_iter().map(|bucket| bucket.name));
            next = page.next;
        }
        Ok(names)
    }

    async fn buckets_of_all_accounts(&self) -> Result<Vec<String>, S3Error> {
        let service = &self.catalog.service;
        service
            .identities
            .check_operator(self.origin, OperatorAction::ReadObjectNames)?;
        let mut names = Vec::new();
        let mut next = Some(String::new());
        while let Some(after) = next {
            let page = service.list_usage(QuotaHolder::Bucket, &after).await?;
            names.extend(page.usages.into_iter().map(|bucket| bucket.name));
            next = page.next;
        }
        Ok(names)
    }

    /// Authorizes the search of a bucket.
    pub(crate) async fn open(&self, bucket: &str) -> Result<SearchedBucket, S3Error> {
        permissions::authorize(&self.catalog.service, self.origin, bucket, self.request).await
    }

    fn must_stop(&self, scan: &RunningScan<'_>) -> bool {
        scan.is_full() || self.catalog.service.clock.monotonic() >= self.deadline
    }

    /// Returns whether the scan has reached the end of the last bucket.
    async fn scan_buckets(&self, scan: &mut RunningScan<'_>) -> Result<bool, S3Error> {
        // A search that waited for memory during its turn would block the searches that hold the memory.
        response_memory::reserve(self.request.limit as usize * response_memory::ROW_LEN).await?;
        let mut names = self.bucket_names().await?;
        names.retain(|name| name.as_str() >= scan.bucket());
        for (index, name) in names.iter().enumerate() {
            scan.enter(name);
            if index > 0 && self.must_stop(scan) {
                return Ok(false);
            }
            match self.open(name).await? {
                SearchedBucket::Open(access) if access.require_filled().is_err() => {
                    scan.page.importing.push(name.clone());
                }
                SearchedBucket::Open(access) => {
                    if !self.scan_bucket(&access, scan).await? {
                        return Ok(false);
                    }
                }
                SearchedBucket::Denied => scan.page.denied.push(name.clone()),
                SearchedBucket::Deleted => {}
            }
        }
        Ok(true)
    }

    /// Returns whether all open uploads under the prefix are known to be encrypted.
    async fn are_uploads_encrypted(&self, access: &BucketAccess) -> Result<bool, S3Error> {
        let metadata = &self.catalog.service.path.metadata;
        let mut query = ListUploads {
            bucket: access.bucket().id,
            prefix: self.request.query.prefix.clone().into(),
            limit: LIST_KEYS_MAX,
            ..ListUploads::default()
        };
        let is_clear = |upload: &Upload| {
            upload
                .attributes
                .as_ref()
                .is_none_or(|all| all.encryption.is_none())
        };
        for _ in 0..UPLOAD_PAGES_MAX {
            let _turn = self.turns.acquire().await;
            let mut page = metadata.uploads(query.clone()).await?;
            if page.uploads.iter().any(is_clear) {
                return Ok(false);
            }
            match page.uploads.pop() {
                Some(last) if page.truncated => {
                    (query.after_key, query.after_upload) = (last.key, last.upload);
                }
                _ => return Ok(true),
            }
        }
        Ok(false)
    }

    /// Returns whether the scan has reached the end of the bucket.
    async fn scan_bucket(
        &self,
        access: &BucketAccess,
        scan: &mut RunningScan<'_>,
    ) -> Result<bool, S3Error> {
        let service = &self.catalog.service;
        let permissions = ObjectPermissions::new(service, access);
        let readable_owner = permissions.readable_owner().unwrap_or_default();
        let filter = self.request.query.filter.clone().unwrap_or_default();
        if service.unfinished_import(access.bucket()).await?.is_some() {
            scan.page.importing.push(access.bucket().name.clone());
        }
        let asked = self.request.query.as_of_ms.map(Timestamp::from_millis);
        let (as_of_ms, snapshot) = access.past_state(asked);
        if let Some(time_ms) = as_of_ms {
            service
                .prepare_past_read(time_ms, self.request.if_incomplete)
                .await?;
        }
        // The uploads come first, so that an upload that is completed meanwhile is found as an object.
        if filter.unencrypted
            && scan.is_at_start_of_bucket()
            && access.snapshot().is_none()
            && !self.are_uploads_encrypted(access).await?
        {
            scan.page
                .unencrypted_uploads
                .push(access.bucket().name.clone());
        }
        loop {
            let _turn = self.turns.acquire().await;
            // Metadata in the same process answers without waiting, so nothing else would let other requests run.
            tokio::task::yield_now().await;
            let query = FindObjects {
                bucket: access.bucket().id,
                as_of_ms,
                snapshot: snapshot.clone(),
                rows: self.catalog.page_rows,
                readable_owner: readable_owner.clone(),
                ..scan.next_query()
            };
            let mut answer = service.path.metadata.find_objects(query).await?;
            check_time(access.bucket(), answer.earliest_ms)?;
            self.request
                .if_incomplete
                .check(answer.incomplete.as_deref())?;
            for undecided in std::mem::take(&mut answer.undecided) {
                let entry = undecided.entry.unwrap_or_default();
                let version = NamedVersion {
                    key: ObjectKey::parse(entry.rank().key.to_owned())?,
                    object: &undecided.object.unwrap_or_default(),
                    is_current: entry.latest,
                    listed_as: match self.request.query.as_of_ms {
                        Some(time) => Some(Version::AsOf(Timestamp::from_millis(time))),
                        None => (self.request.query.versions).then(|| {
                            Version::Id(VersionId::of_row(entry.versioned, &entry.version))
                        }),
                    },
                };
                if permissions.allows_filter(&filter, &version).await? {
                    scan.add_match(entry);
                }
            }
            let is_at_end = answer.next.is_none();
            scan.add_page(answer);
            if is_at_end || self.must_stop(scan) {
                return Ok(is_at_end);
            }
        }
    }
}

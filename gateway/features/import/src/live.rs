//! Live imports: requests for objects that are not transferred yet.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_identity::{OperatorAction, Origin};
use cairn_job_runner::Work;
use cairn_remote::s3::{Listing, Store};
use cairn_s3::settings::ImportSource;
use cairn_s3::{BucketName, Code, ObjectKey, S3Error, Timestamp};
use cairn_service::Service;
use cairn_service::access::Entry;
use cairn_service::listings::ListObjects;
use cairn_service::old_store::{Fetched, OldObject, OldPage, OldStore, away, lacks_space};
use cairn_world::lock;
use serde_json::Value;

use super::encryption::MissingKeys;
use super::object::{Transfer, is_denied_here};
use super::{Import, Specification, deletions, may_pass, versions_of};

/// How long a gateway knows a live import before it reads the job again.
const KNOWN_FOR: Duration = Duration::from_secs(5);
/// The live imports that a gateway knows at most.
const KNOWN_MAX: usize = 100;

/// What a gateway knows about a live import, and when it has read it. `None` if the import has ended.
pub(super) type Known = (Duration, Option<Arc<Live>>);

/// A live import.
#[derive(Debug)]
pub(super) struct Live {
    /// It is kept while the job exists: it has open connections, and knows how the other store sorts.
    pub(super) store: Arc<Store>,
    /// What the store was made of.
    pub(super) specification: Value,
    secret: Bytes,
    /// The bucket in the other store.
    pub(super) from: String,
    to: BucketName,
    /// The submitter of the import, for whom the objects are written. `None` if that user may no longer import.
    origin: Option<Origin>,
    creates_keys: bool,
    entry: Entry,
    /// When the import was submitted. Applications no longer write to the other store since.
    begun: Timestamp,
}

impl Live {
    /// Returns the user for whom requests read the other store.
    pub(super) fn submitter(&self) -> Result<&Origin, S3Error> {
        self.origin.as_ref().ok_or_else(unauthorized)
    }
}

impl Import {
    fn known(&self) -> MutexGuard<'_, BTreeMap<String, Known>> {
        lock(&self.live)
    }

    /// Returns a live import, or `None` if its job was cancelled.
    pub(super) async fn find_live(
        &self,
        service: &Service,
        job: &str,
    ) -> Result<Option<Arc<Live>>, S3Error> {
        let now = self.clock.monotonic();
        let known = self.known().get(job).cloned();
        let last = match known {
            Some((read, live)) if now.saturating_sub(read) < KNOWN_FOR => return Ok(live),
            known => known.and_then(|(_, live)| live),
        };
        let live = self.read_live(service, job, last.as_deref()).await?;
        let live = live.map(Arc::new);
        let mut known = self.known();
        if known.len() >= KNOWN_MAX {
            known.clear();
        }
        known.insert(job.to_owned(), (now, live.clone()));
        Ok(live)
    }

    async fn read_live(
        &self,
        service: &Service,
        name: &str,
        last: Option<&Live>,
    ) -> Result<Option<Live>, S3Error> {
        let Some(job) = cairn_job_runner::unfinished(service, name).await? else {
            return Ok(None);
        };
        let specification = Specification::stored(&job.specification)?;
        let is_same =
            |last: &&Live| last.specification == job.specification && last.secret == job.data;
        let store = match last.filter(is_same) {
            Some(last) => Arc::clone(&last.store),
            None => {
                let store = self.open_store(service, &specification, job.data.clone());
                Arc::new(store.await?.without_repeats())
            }
        };
        let to = BucketName::parse(&specification.to)?;
        let entry = specification.source_id().entry(service, &to, name).await?;
        Ok(Some(Live {
            store,
            specification: job.specification,
            secret: job.data,
            to,
            from: specification.bucket,
            creates_keys: specification.missing_keys == MissingKeys::Create,
            entry,
            begun: job.submitted,
            origin: job.origin.filter(|origin| {
                service
                    .identities
                    .may_operate(origin, OperatorAction::ControlImports)
            }),
        }))
    }
}

/// Fails a live import that is about to serve clients, if it would bring back keys that they have permanently deleted. The job
/// can have been idle for long, while another import did its work.
pub(super) async fn refuse_if_outdated(
    work: &Work<'_>,
    own: &Specification,
) -> Result<(), S3Error> {
    for (job, later) in
        cairn_job_runner::done_of_kind_since(work.service, "import", work.submitted).await?
    {
        let later = Specification::stored(&later)?;
        if later.live && later.from == own.from && later.bucket == own.bucket && later.to == own.to
        {
            let message = format!("The job {job} has replaced this job and finished the import.");
            return Err(S3Error::because(Code::InvalidBucketState, message));
        }
    }
    // Finished jobs expire, but the record of the bucket stays.
    if own.restore_deleted {
        return Ok(());
    }
    deletions::check_live(work.service, &BucketName::parse(&own.to)?).await
}

/// Refuses to cancel the job through which clients read the uncopied objects of a bucket.
pub(super) async fn check_cancellation(
    service: &Service,
    job: &str,
    specification: &Specification,
) -> Result<(), S3Error> {
    let to = &specification.to;
    if let Some(bucket) = service.bucket(&BucketName::parse(to)?).await?
        && service.unfinished_import(&bucket).await?.as_deref() == Some(job)
    {
        let message = format!(
            "Clients read the uncopied objects of {to} through this live import, so cancelling it would make those objects disappear. \
             To stop copying, run `cairn admin job pause {job}`. To abandon the objects, run `cairn admin job cancel {job} --force`."
        );
        return Err(S3Error::because(Code::InvalidBucketState, message));
    }
    Ok(())
}

/// Refuses a request that needs the other store, if this one may be a rehearsal of a restore.
pub(super) async fn require_released(service: &Service) -> Result<(), S3Error> {
    let refused = "does not read the store from which this bucket is imported";
    service.path.views.require_released(refused).await
}

/// Returns the error for a request that needs an import which may not work any more. Passing the request on would let the
/// submitter, who may control the other store, decide what clients read.
fn unauthorized() -> S3Error {
    let message = "The bucket is being imported, but the user who submitted the import was removed, has no active access key or \
                   lacks a permission. An administrator has to restore that access, or import the bucket again.";
    S3Error::because(Code::ServiceUnavailable, message)
}

/// Returns an error of the source for a client, who must not take the expiry of the import's credentials for their own.
pub(super) fn for_client(error: S3Error) -> S3Error {
    if may_pass(&error) { away(error) } else { error }
}

#[boxed]
impl OldStore for Import {
    async fn fetch(
        &self,
        service: &Service,
        source: &ImportSource,
        key: &ObjectKey,
        imported: Option<Timestamp>,
        passes_on: bool,
    ) -> Result<Fetched, S3Error> {
        let Some(live) = self.find_live(service, &source.job).await.map_err(away)? else {
            return Ok(Fetched::Here);
        };
        if imported.is_some_and(|time| time > live.begun) {
            return Ok(Fetched::Here);
        }
        require_released(service).await.map_err(away)?;
        let transfer = Transfer {
            service,
            origin: live.submitter()?,
            store: &live.store,
            from: &live.from,
            to: &live.to,
            entry: live.entry,
            repeats: None,
            job: None,
            creates_keys: live.creates_keys,
            is_dry_run: false,
        };
        let versions = versions_of(&live.store, &live.from, key.as_str(), source.has_versions())
            .await
            .map_err(away)?;
        match transfer.at_once(&versions, passes_on).await {
            Err(error) if is_denied_here(&error) => Err(unauthorized().noting(error.to_string())),
            Err(error) if !lacks_space(&error) => Err(away(error)),
            fetched => fetched,
        }
    }

    async fn has_key(
        &self,
        service: &Service,
        source: &ImportSource,
        key: &ObjectKey,
    ) -> Result<bool, S3Error> {
        let Some(live) = self.find_live(service, &source.job).await? else {
            return Ok(false);
        };
        live.submitter()?;
        require_released(service).await?;
        let versions = versions_of(&live.store, &live.from, key.as_str(), source.has_versions())
            .await
            .map_err(for_client)?;
        Ok(!versions.is_empty())
    }

    async fn list(
        &self,
        service: &Service,
        source: &ImportSource,
        list: ListObjects<'_>,
    ) -> Result<OldPage, S3Error> {
        let Some(live) = self.find_live(service, &source.job).await.map_err(away)? else {
            return Ok(OldPage::default());
        };
        live.submitter()?;
        require_released(service).await.map_err(away)?;
        let list = Listing {
            prefix: list.prefix,
            delimiter: list.delimiter,
            after: list.after,
            limit: list.limit,
        };
        let page = live.store.list(&live.from, list, source.has_versions());
        let page = page.await.map_err(|error| match error.code() {
            Code::NotImplemented => error,
            _ => away(error),
        })?;
        let objects = page.versions.into_iter().map(|version| OldObject {
            key: version.key,
            modified: version.modified,
            etag: version.etag,
            length: version.length,
        });
        Ok(OldPage {
            objects: objects.collect(),
            common_prefixes: page.common_prefixes,
            is_truncated: page.is_truncated,
        })
    }
}

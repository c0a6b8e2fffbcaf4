//! Foresees whether the writes of a dry run fit into the quotas of their bucket and its account.

use std::sync::{Mutex, OnceLock};

use cairn_api::route::Route;
use cairn_api::routes;
use cairn_api::usage::Usage;
use cairn_model::quota::{Amount, QuotaHolder, QuotaUse};
use cairn_world::lock;
use serde::Deserialize;

use crate::forecast::ATTEMPTS;
use crate::store::NO_HEADERS;
use crate::{BucketVersioning, ObjectName, RemoteStore, Result, TransferError};

/// The writes that a dry run has pretended. All of them go to one bucket.
pub(crate) struct QuotaForecast<'a> {
    store: RemoteStore<'a>,
    destination: OnceLock<Destination>,
    writes: Mutex<PlannedWrites>,
}

/// Where the content of a pretended write comes from.
#[derive(Clone, Copy)]
pub(crate) enum WriteSource<'a> {
    Request,
    /// An upload of chunks can take over or give up the leased chunks of an interrupted upload.
    Chunks,
    /// A copy gets the annotations of this object and version.
    Copy(&'a ObjectName, Option<&'a str>),
}

#[derive(Default)]
struct Destination {
    versioning: BucketVersioning,
    /// The holders that have a quota.
    limited: Vec<(QuotaHolder, Usage)>,
    /// Why a quota cannot be checked.
    obstacle: Option<String>,
}

#[derive(Clone, Copy, Default)]
struct PlannedWrites {
    /// What the writes add to the usage, not counting those that replace a longer version.
    growth: Amount,
    /// What the writes that replace a longer version give back.
    freed_bytes: u64,
    replaces_unknown: bool,
    may_use_chunks: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AnnotationListing {
    annotations: AnnotationEntries,
}

#[derive(Deserialize)]
struct AnnotationEntries {
    #[serde(default, rename = "AnnotationEntry")]
    entries: Vec<AnnotationEntry>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AnnotationEntry {
    size: u64,
}

impl<'a> QuotaForecast<'a> {
    pub(crate) fn new(store: &RemoteStore<'a>) -> Self {
        Self {
            store: store.for_destination(),
            destination: OnceLock::new(),
            writes: Mutex::default(),
        }
    }

    /// Counts a write of `size` bytes. Without a quota, only the first call sends requests.
    pub(crate) fn plan_write(&self, object: &ObjectName, size: u64, source: WriteSource<'_>) {
        let destination = self
            .destination
            .get_or_init(|| self.look_up(&object.bucket));
        if destination.limited.is_empty() {
            return;
        }
        let length = match source {
            WriteSource::Request | WriteSource::Chunks => size,
            WriteSource::Copy(from, version_id) => size + self.annotated_bytes(from, version_id),
        };
        let replaced = self.replaced_length(object, destination.versioning);
        let mut writes = lock(&self.writes);
        writes.may_use_chunks |= matches!(source, WriteSource::Chunks);
        let Ok(replaced) = replaced else {
            writes.replaces_unknown = true;
            return;
        };
        let growth = Amount::of_version(length, replaced);
        writes.growth.bytes += growth.bytes;
        writes.growth.versions += growth.versions;
        writes.freed_bytes += replaced.unwrap_or(0).saturating_sub(length);
    }

    /// Fails if the writes would exceed a quota, in whichever order they arrive. Says what remains uncertain.
    pub(crate) fn check(&self) -> Result<()> {
        let Some(destination) = self.destination.get() else {
            return Ok(());
        };
        let (writes, output) = (*lock(&self.writes), self.store.output);
        if writes.replaces_unknown {
            output.note("the quotas were not checked, because some objects that would be replaced cannot be read");
            return Ok(());
        }
        let net_growth = Amount {
            bytes: writes.growth.bytes.saturating_sub(writes.freed_bytes),
            ..writes.growth
        };
        for (holder, usage) in &destination.limited {
            let (quota, holder) = (quota_use(usage, writes), holder.name());
            if quota.is_exceeded_by(net_growth) {
                let why = format!("the uploads would exceed the quota of the {holder}");
                return Err(TransferError::new("QuotaExceeded", why));
            }
            if quota.is_exceeded_by(writes.growth) {
                output.note(&format!(
                    "some uploads can exceed the quota of the {holder} until others have replaced longer objects. If they fail, a second run copies them"
                ));
            }
        }
        if let Some(obstacle) = &destination.obstacle {
            output.note(&format!("not all quotas were checked, because {obstacle}"));
        }
        Ok(())
    }

    fn look_up(&self, bucket: &str) -> Destination {
        let mut destination = Destination::default();
        let of_bucket = match self.usage(routes::BucketUsage::new(bucket)) {
            Ok(Some(usage)) => usage,
            Ok(None) => return destination,
            Err(error) => {
                destination.obstacle = Some(obstacle(&error, "cairn:ReadUsage"));
                return destination;
            }
        };
        let of_account = self.usage(routes::AccountUsage::new(&of_bucket.account));
        destination.limited.push((QuotaHolder::Bucket, of_bucket));
        match of_account {
            Ok(usage) => destination
                .limited
                .extend(usage.map(|usage| (QuotaHolder::Account, usage))),
            Err(error) => destination.obstacle = Some(obstacle(&error, "cairn.admin:ReadUsage")),
        }
        destination
            .limited
            .retain(|(_, usage)| usage.quota.bytes.or(usage.quota.versions).is_some());
        if !destination.limited.is_empty() {
            match self.store.versioning(bucket) {
                Ok(versioning) => destination.versioning = versioning,
                // A bucket without versions gives back the most, so a refusal stays certain.
                Err(error) => {
                    destination.obstacle = Some(obstacle(&error, "s3:GetBucketVersioning"))
                }
            }
        }
        destination
    }

    /// Returns `None` if the bucket does not exist, or if the store is not Cairn.
    fn usage(&self, route: impl Route<Response = Usage>) -> Result<Option<Usage>> {
        let response =
            self.store
                .send_at_most(ATTEMPTS, "GET", &route.target(), NO_HEADERS, &[])?;
        if response.status != 404 && response.json("/error").is_some() {
            return Err(response.refusal());
        }
        Ok(serde_json::from_slice(&response.body).ok())
    }

    /// Returns what the quotas charge for the version that a write replaces, if there is one.
    fn replaced_length(
        &self,
        object: &ObjectName,
        versioning: BucketVersioning,
    ) -> Result<Option<u64>> {
        let version_id = match versioning {
            BucketVersioning::Enabled => return Ok(None),
            BucketVersioning::Suspended => Some("null"),
            BucketVersioning::Disabled => None,
        };
        let path = object.path_of_version(version_id);
        let found = self.store.send("HEAD", &path, NO_HEADERS, &[])?;
        // 405 is the status for a delete marker.
        if matches!(found.status, 404 | 405) {
            return Ok(None);
        }
        let headers = found.success()?.headers;
        let size = headers.get("content-length");
        let size: u64 = size
            .and_then(|size| size.parse().ok())
            .ok_or_else(|| TransferError::new(object, "the response has no length"))?;
        Ok(Some(size + self.annotated_bytes(object, version_id)))
    }

    /// Returns the length of the annotations that this user can list. One page has all of them.
    fn annotated_bytes(&self, object: &ObjectName, version_id: Option<&str>) -> u64 {
        let separator = if version_id.is_some() { '&' } else { '?' };
        let path = format!(
            "{}{separator}annotation",
            object.path_of_version(version_id)
        );
        let listing = self.store.send("GET", &path, NO_HEADERS, &[]);
        let listing = listing.and_then(|response| response.document("ListObjectAnnotationsOutput"));
        listing.map_or(0, |AnnotationListing { annotations }| {
            annotations.entries.iter().map(|entry| entry.size).sum()
        })
    }
}

fn obstacle(error: &TransferError, permission: &str) -> String {
    if error.is_denied() {
        format!("you lack the permission {permission}")
    } else {
        format!("a request has failed: {error}")
    }
}

fn quota_use(usage: &Usage, writes: PlannedWrites) -> QuotaUse {
    QuotaUse {
        quota: Amount {
            bytes: usage.quota.bytes.unwrap_or(0),
            versions: usage.quota.versions.unwrap_or(0),
        },
        stored: Amount {
            bytes: usage.bytes,
            versions: usage.versions,
        },
        leased_bytes: if writes.may_use_chunks {
            0
        } else {
            usage.leased_bytes
        },
    }
}

//! Replaces the lost chunks of a version with bytes from its replicas and from complete backups.
//!
//! Each chunk comes from the first place that has it, so places that are damaged themselves can add up. A chunk is stored
//! only if its hash fits, and the version itself does not change.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_data::lost_chunks::{LostChunk, LostChunks};
use cairn_data::session::Entered;
use cairn_identity::OperatorAction;
use cairn_job_runner::HealedVersion;
use cairn_model::ChunkId;
use cairn_objects::{Code, S3Error, VersionId};
use cairn_service::spare_copies::{CopyKeeper, CopyMiss, SpareCopy};
use cairn_service::{BucketAccess, Service};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::EncryptionMode;
use cairn_world::lock;
use tokio::sync::Semaphore;

use super::Batch;

/// How long a site waits for the next chunk from the other sites.
const SITE_PATIENCE: Duration = Duration::from_secs(15);
/// The time between two looks at such a chunk.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// For how long no version waits after one has waited in vain. A job may meet many that no site has.
const IMPATIENT_FOR: Duration = Duration::from_secs(60);

/// The versions that a gateway heals at the same time. Each holds a whole chunk in memory.
const HEALED_AT_ONCE: usize = 4;

const ADVICE: &str = "Repeat the job if a copy can be made readable. Otherwise upload the original again, fetch it from a \
                      store that has it with `cairn admin import`, or delete the version.";

const ADVICE_FOR_SITES: &str = "Another site may still have the data, and this site fetches it from there by itself. Do not \
                                delete the version, because that deletes it at all sites. Check with `cairn site list` that \
                                the sites are connected, and repeat the job in a minute.";

/// Where the jobs of a gateway get lost chunks.
#[derive(Debug)]
pub(super) struct HealingSources {
    keepers: Vec<Arc<dyn CopyKeeper>>,
    healing: Semaphore,
    /// By the monotonic clock.
    impatient_until: Mutex<Duration>,
}

impl HealingSources {
    pub(super) fn new(keepers: &[Arc<dyn CopyKeeper>]) -> Self {
        Self {
            keepers: keepers.to_vec(),
            healing: Semaphore::new(HEALED_AT_ONCE),
            impatient_until: Mutex::default(),
        }
    }

    /// Removes the chunks that the other sites heal. The read that has found them lost has started that.
    async fn wait_for_sites(
        &self,
        service: &Service,
        left: &mut Vec<ChunkId>,
    ) -> Result<(), S3Error> {
        let clock = &service.clock;
        let is_impatient = clock.monotonic() < *lock(&self.impatient_until);
        let mut deadline = clock.monotonic() + SITE_PATIENCE;
        while let Some(chunk) = left.last().copied() {
            if !service.is_chunk_unreadable(chunk).await? {
                left.pop();
                deadline = clock.monotonic() + SITE_PATIENCE;
            } else if is_impatient {
                break;
            } else if clock.monotonic() >= deadline {
                *lock(&self.impatient_until) = clock.monotonic() + IMPATIENT_FOR;
                break;
            } else {
                clock.sleep(LOOK_EVERY).await;
            }
        }
        Ok(())
    }
}

/// A place with a copy, and its last refusal.
struct AskedCopy<'k> {
    copy: Box<dyn SpareCopy + 'k>,
    miss: Option<CopyMiss>,
}

/// The healing of one version.
struct Healing<'k> {
    copies: Vec<AskedCopy<'k>>,
    /// Only an administrator may learn where the copies are.
    names_places: bool,
    /// The places that have supplied a chunk.
    used: BTreeSet<String>,
}

impl Healing<'_> {
    /// Returns a chunk from the first place that has it, and the name of that place.
    async fn fetch(&mut self, lost: &LostChunk) -> Option<(Bytes, String)> {
        for AskedCopy { copy, miss } in &mut self.copies {
            if matches!(miss, Some(CopyMiss::Unreachable(_))) {
                continue;
            }
            match copy.chunk(lost).await {
                Ok(bytes) if self.names_places => return Some((bytes, copy.name())),
                Ok(bytes) => return Some((bytes, copy.kind().to_owned())),
                Err(why) => *miss = Some(why),
            }
        }
        None
    }

    fn sources(&self) -> String {
        let used: Vec<&str> = self.used.iter().map(String::as_str).collect();
        used.join(" and ")
    }

    /// Says why each place has not helped.
    fn reasons(&self) -> String {
        if self.copies.is_empty() {
            return "The bucket has no replication rule, and the store has no backup target."
                .to_owned();
        }
        let reason = |asked: &AskedCopy<'_>| {
            let (CopyMiss::Lacks(why) | CopyMiss::Unreachable(why)) = asked.miss.as_ref()?;
            let why = why.trim_end_matches('.').replace(char::is_control, " ");
            Some(format!("Tried {}: {why}.", asked.copy.name()))
        };
        let reasons: Vec<String> = self.copies.iter().filter_map(reason).collect();
        reasons.join(" ")
    }

    fn failure(&self, left: usize, advice: &str) -> S3Error {
        let mut message = format!("Lost chunks that were not healed: {left}. ");
        if !self.used.is_empty() {
            message.push_str(&format!("Others were healed from {}. ", self.sources()));
        }
        let reasons = self.reasons();
        if self.names_places {
            message.push_str(&reasons);
        } else {
            tracing::warn!(reasons, "a job cannot heal a version");
            message.push_str("The log of the server tells the operator why.");
        }
        S3Error::because(Code::DataLost, format!("{message} {advice}"))
    }
}

/// Heals as many chunks of a version as possible. Returns `None` if it has no lost chunk any more.
///
/// # Errors
/// `DataLost` with the reasons and the advice if a lost chunk is left, and those of writes.
pub(super) async fn heal(
    batch: &Batch<'_>,
    sources: &HealingSources,
    session: &Entered,
    access: &BucketAccess,
    row: &wire::Object,
) -> Result<Option<HealedVersion>, S3Error> {
    let service = batch.work.service;
    let (identities, origin) = (&service.identities, batch.work.origin);
    let mut healing = Healing {
        copies: Vec::new(),
        names_places: identities.may_operate(origin, OperatorAction::ReadReplication),
        used: BTreeSet::new(),
    };
    for keeper in &sources.keepers {
        for copy in keeper.copies_of(access.bucket(), row).await? {
            healing.copies.push(AskedCopy { copy, miss: None });
        }
    }
    let attributes = row.attributes.as_ref();
    let sealed = attributes.and_then(|attributes| attributes.encryption.as_ref());
    let sealed = sealed.filter(|sealed| sealed.mode() != EncryptionMode::Customer);
    let key = match sealed {
        Some(_) => service.object_key(access, sealed).await?,
        None => None,
    };
    let mut chunks = LostChunks::new(&service.path, session, access.domain(), row, key);
    let mut left = Vec::new();
    let permit = sources.healing.acquire().await;
    while let Some(lost) = chunks.next().await? {
        match healing.fetch(&lost).await {
            Some((bytes, place)) => {
                service.heal_chunk(lost.chunk, vec![bytes]).await?;
                healing.used.insert(place);
            }
            None => left.push(lost.chunk),
        }
    }
    drop(permit);
    let (lacking, mut advice) = (left.len(), ADVICE);
    if lacking != 0 && is_at_other_sites(service, access).await? {
        sources.wait_for_sites(service, &mut left).await?;
        advice = ADVICE_FOR_SITES;
    }
    if left.len() < lacking {
        healing.used.insert("another site".to_owned());
    }
    if !left.is_empty() {
        return Err(healing.failure(left.len(), advice));
    }
    Ok((!healing.used.is_empty()).then(|| HealedVersion {
        bucket: access.bucket().name.clone(),
        key: String::from_utf8_lossy(&row.key).into_owned(),
        version_id: VersionId::of_row(row.versioned, &row.version).to_string(),
        message: format!("Healed from {}.", healing.sources()),
    }))
}

async fn is_at_other_sites(service: &Service, access: &BucketAccess) -> Result<bool, S3Error> {
    let sites = service
        .path
        .metadata
        .site_progress(wire::GetSiteProgress {});
    let has_peers = !sites.await?.peers.is_empty();
    Ok(has_peers && !access.bucket().is_local)
}

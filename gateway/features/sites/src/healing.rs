//! Replaces the chunks that this site cannot read by the copies of its peers.
//!
//! ```text
//!   walk     the suspect chunks, which reads, scrubs and repairs mark ──┐
//!   search   the shared buckets of accounts that also have local ones ──┼──> each peer in turn ──> Service::heal_chunk
//!   hints    the chunks that clients have just failed to read ──────────┘
//! ```
//!
//! A request tells a peer the hash of a chunk, and peers must learn nothing about the contents of a local bucket. A chunk
//! knows its account but not its buckets. So the walk leaves an account with a local bucket to the search.

mod attempts;
mod donor;
mod hints;
#[cfg(test)]
mod tests;
mod transfers;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_model::{ChunkId, DomainId, Sha256, limits};
use cairn_service::Service;
use cairn_service::lost_objects::DoubtfulChunks;
use cairn_wire::metadata::{Bucket, Chunk, GetBucket, GetMissingShards, ListBuckets, ListUsage};
use cairn_world::lock;

use self::attempts::Attempts;
pub(crate) use self::donor::find_chunks;
use self::donor::{Donor, DonorState};
pub(crate) use self::hints::publish_hints;
use self::transfers::Urgency;
use crate::error::ExchangeFault;
use crate::line::PeerLine;
use crate::{Exchange, faults, tuning};

/// The chunks that one request asks for. Their hashes must fit into [`limits::SITE_REQUEST_LEN_MAX`].
const PAGE_CHUNKS: u32 = 256;
/// How often a healthy site looks for work.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// The shortest pause between two pages.
const PAGE_PAUSE: Duration = Duration::from_millis(50);
const FAILURE_PAUSE: Duration = Duration::from_secs(10);
/// A walk is followed by this rest for each page on which it has healed nothing. A million hopeless chunks are then asked for
/// about once an hour.
const REST_PER_PAGE: Duration = Duration::from_secs(1);
const REST_MAX: Duration = Duration::from_secs(3_600);
/// A search rests so many times as long as its pages took.
const SEARCH_REST: u32 = 8;

/// The healing at the gateway that pulls.
pub(crate) struct Healer {
    exchange: Arc<Exchange>,
    donors: Mutex<Vec<Arc<Donor>>>,
    /// What the peers were like when they were last looked at.
    seen: Mutex<BTreeSet<DonorState>>,
    attempts: Mutex<Attempts>,
    /// The chunks that are being transferred.
    fetching: Mutex<BTreeSet<ChunkId>>,
    /// The accounts of the domains. Each site numbers its domains itself.
    owners: Mutex<BTreeMap<DomainId, String>>,
    /// The accounts whose shared buckets have to be searched.
    unsearched: Mutex<BTreeSet<String>>,
}

fn id_of(row: &Chunk) -> Option<ChunkId> {
    Some(ChunkId {
        domain: DomainId(row.domain),
        sha256: Sha256(row.sha256.as_ref().try_into().ok()?),
    })
}

fn by_domain(chunks: impl IntoIterator<Item = ChunkId>) -> BTreeMap<DomainId, Vec<ChunkId>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for chunk in chunks {
        all.entry(chunk.domain).or_default().push(chunk);
    }
    all
}

impl Healer {
    pub(crate) fn new(exchange: Arc<Exchange>) -> Self {
        Self {
            exchange,
            donors: Mutex::default(),
            seen: Mutex::default(),
            attempts: Mutex::default(),
            fetching: Mutex::default(),
            owners: Mutex::default(),
            unsearched: Mutex::default(),
        }
    }

    fn service(&self) -> &Service {
        &self.exchange.service
    }

    /// Takes over the present lines. All chunks are due again if a peer has come back or changed, or a repair was ordered.
    pub(crate) fn follow<'a>(&self, lines: impl Iterator<Item = &'a Arc<PeerLine>>) {
        let mut donors = lock(&self.donors);
        let donor_of = |line: &Arc<PeerLine>| {
            let known = donors.iter().find(|one| Arc::ptr_eq(&one.line, line));
            known.map_or_else(|| Arc::new(Donor::new(Arc::clone(line))), Arc::clone)
        };
        let present: Vec<Arc<Donor>> = lines.map(donor_of).collect();
        let states: BTreeSet<DonorState> = present.iter().filter_map(|one| one.state()).collect();
        *donors = present;
        let mut seen = lock(&self.seen);
        if !states.is_subset(&seen) {
            *lock(&self.attempts) = Attempts::default();
        }
        *seen = states;
    }

    /// Heals for as long as the future is polled.
    pub(crate) async fn run(self: Arc<Self>) {
        tokio::join!(
            Box::pin(self.count()),
            Box::pin(self.walk()),
            Box::pin(self.search()),
            Box::pin(self.follow_hints()),
        );
    }

    /// Notes the number of unreadable chunks in the lines, from where the batches take it.
    async fn count(&self) {
        loop {
            self.service().clock.sleep(tuning::RENEW).await;
            if let Some(count) = faults::unreadable_chunks(self.service()).await {
                for donor in lock(&self.donors).iter() {
                    lock(&donor.line.state).unreadable_here = Some(count);
                }
            }
        }
    }

    async fn walk(&self) {
        let clock = &self.service().clock;
        let status = self.service().tasks.task("site-healing");
        let (mut after, mut rest) = (Bytes::new(), Duration::ZERO);
        let mut pause = LOOK_EVERY;
        loop {
            clock.sleep(pause).await;
            let begun = clock.monotonic();
            let healed = self.walk_page(&mut after).await;
            status.end_with(&healed);
            pause = match healed {
                Ok(1..) => PAGE_PAUSE,
                Ok(0) => {
                    rest += REST_PER_PAGE;
                    let taken = clock.monotonic().saturating_sub(begun);
                    taken.clamp(PAGE_PAUSE, FAILURE_PAUSE)
                }
                Err(error) => {
                    tracing::debug!(%error, "chunks cannot be healed now");
                    FAILURE_PAUSE
                }
            };
            if after.is_empty() {
                pause = pause.max(std::mem::take(&mut rest).clamp(LOOK_EVERY, REST_MAX));
            }
        }
    }

    /// Heals the next page of the damaged chunks, and returns how many. It moves `after` on also if that fails.
    async fn walk_page(&self, after: &mut Bytes) -> Result<u64, ExchangeFault> {
        let path = &self.service().path;
        if !path.may_have_unreadable_data().await? {
            after.clear();
            return Ok(0);
        }
        let query = GetMissingShards {
            limit: PAGE_CHUNKS,
            after: after.clone(),
        };
        let page = path.metadata.chunks_to_repair(query).await?;
        *after = page.next;
        let now = path.clock.monotonic();
        let suspects = page.chunks.iter().filter(|row| row.suspect);
        let due = suspects
            .filter_map(id_of)
            .filter(|chunk| lock(&self.attempts).is_due(*chunk, now));
        let domains = by_domain(due);
        self.learn_owners(&domains).await?;
        let (mut healed, mut failure) = (0, None);
        for (domain, chunks) in domains {
            match self.heal_of_domain(domain, &chunks).await {
                Ok(more) => healed += more,
                Err(fault) => failure = Some(fault),
            }
        }
        failure.map_or(Ok(healed), Err)
    }

    async fn heal_of_domain(
        &self,
        domain: DomainId,
        chunks: &[ChunkId],
    ) -> Result<u64, ExchangeFault> {
        if let Some(owner) = self.owner_of(domain) {
            let buckets = self.buckets_of(&owner).await?;
            if buckets.iter().all(|bucket| !bucket.is_local) {
                return self.heal(&owner, chunks, Urgency::Background).await;
            }
            lock(&self.unsearched).insert(owner);
        }
        let now = self.service().clock.monotonic();
        let mut attempts = lock(&self.attempts);
        for chunk in chunks {
            attempts.note_failure(*chunk, now);
        }
        Ok(0)
    }

    fn owner_of(&self, domain: DomainId) -> Option<String> {
        lock(&self.owners).get(&domain).cloned()
    }

    /// Looks up the accounts of new domains. An account without a bucket stays unknown.
    async fn learn_owners(
        &self,
        domains: &BTreeMap<DomainId, Vec<ChunkId>>,
    ) -> Result<(), ExchangeFault> {
        if domains.keys().all(|one| self.owner_of(*one).is_some()) {
            return Ok(());
        }
        let metadata = &self.service().path.metadata;
        let mut accounts = BTreeSet::new();
        let mut query = ListUsage {
            limit: limits::LIST_KEYS_MAX,
            ..ListUsage::default()
        };
        loop {
            let page = metadata.usages(query.clone()).await?;
            for usage in page.usages {
                query.after.clone_from(&usage.name);
                if !accounts.insert(usage.account) {
                    continue;
                }
                let named = GetBucket {
                    name: usage.name,
                    known_settings: None,
                };
                if let Some(bucket) = metadata.bucket(named).await?.buckets.pop() {
                    lock(&self.owners).insert(DomainId(bucket.domain), bucket.owner);
                }
            }
            if !page.truncated {
                return Ok(());
            }
        }
    }

    async fn buckets_of(&self, owner: &str) -> Result<Vec<Bucket>, ExchangeFault> {
        let mut buckets = Vec::<Bucket>::new();
        loop {
            let query = ListBuckets {
                owner: owner.to_owned(),
                prefix: String::new(),
                after: buckets
                    .last()
                    .map(|last| last.name.clone())
                    .unwrap_or_default(),
                limit: limits::LIST_BUCKETS_MAX,
            };
            let page = self.service().path.metadata.buckets(query).await?;
            buckets.extend(page.buckets);
            if !page.truncated {
                return Ok(buckets);
            }
        }
    }

    async fn search(&self) {
        let clock = &self.service().clock;
        let mut rest = Duration::ZERO;
        loop {
            clock.sleep(rest.max(LOOK_EVERY)).await;
            rest = Duration::ZERO;
            let owners = std::mem::take(&mut *lock(&self.unsearched));
            for owner in owners {
                match self.search_account(&owner).await {
                    Ok(taken) => rest += SEARCH_REST * taken,
                    Err(error) => {
                        tracing::debug!(%error, "damaged chunks cannot be searched for now");
                        lock(&self.unsearched).insert(owner);
                        rest += FAILURE_PAUSE;
                    }
                }
            }
        }
    }

    /// Heals the chunks of the shared buckets of an account. Returns the time that the queries for their versions took.
    async fn search_account(&self, owner: &str) -> Result<Duration, ExchangeFault> {
        let service = self.service();
        let mut taken = Duration::ZERO;
        let mut buckets = self.buckets_of(owner).await?;
        buckets.retain(|bucket| !bucket.is_local);
        for bucket in buckets {
            let (mut after, mut has_failed) = (None::<String>, false);
            loop {
                let begun = service.clock.monotonic();
                let page =
                    service.lost_versions(&bucket, after.as_deref(), DoubtfulChunks::Collect);
                let page = page.await;
                let time = service.clock.monotonic().saturating_sub(begun);
                taken += time.min(LOOK_EVERY);
                // A long search must not begin again because of one failure.
                let page = match page {
                    Ok(page) => page,
                    Err(error) if has_failed => return Err(error.into()),
                    Err(_) => {
                        has_failed = true;
                        service.clock.sleep(FAILURE_PAUSE).await;
                        continue;
                    }
                };
                has_failed = false;
                let chunks: Vec<ChunkId> = page.chunks.into_iter().collect();
                for chunks in chunks.chunks(PAGE_CHUNKS as usize) {
                    if let Err(error) = self.heal(owner, chunks, Urgency::Background).await {
                        tracing::debug!(%error, "chunks cannot be healed now");
                        service.clock.sleep(FAILURE_PAUSE).await;
                    }
                }
                service
                    .clock
                    .sleep(time.clamp(PAGE_PAUSE, LOOK_EVERY))
                    .await;
                after = page.next;
                if after.is_none() {
                    break;
                }
            }
        }
        Ok(taken)
    }
}

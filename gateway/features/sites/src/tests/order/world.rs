//! Two or three sites, their faults, and the checks after one of them is lost.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_api::sites::{Bandwidth, Joining, NewSite};
use cairn_fakes::keyspace::change::ChangeKey;
use cairn_fakes::keyspace::round::{
    HoldsKey, InboxKey, KeptKey, OwedKey, QueueKey, QueuedKey, QueuedNameKey,
};
use cairn_fakes::{DiskFault, FakeMetadata, current_objects};
use cairn_model::limits::{INLINE_LEN_MAX, SITE_HOLD_MS};
use cairn_wire::commands::Space;
use cairn_wire::metadata::TrimChanges;
use cairn_wire::metadata::entry::Command;
use cairn_world::sim::SeededRng;
use cairn_world::{Clock as _, lock};
use tokio::task::JoinSet;

use super::lines::LineConditions;
use super::observer::{BUCKETS, Observer, PLAIN, VERSIONED};
use super::site::{Site, new_cluster};
use super::writer::Writer;

/// The steps in which the clocks advance.
const TICK: Duration = Duration::from_millis(200);
/// Time limit for healthy sites to catch up. It is shorter than the time after which a version counts as unreadable.
const CATCH_UP_SECONDS: u64 = 240;

pub(super) struct World {
    pub(super) sites: Vec<Site>,
    pub(super) observer: Arc<Observer>,
    pub(super) lines: Arc<Mutex<LineConditions>>,
    pub(super) random: SeededRng,
    /// What has happened, for the report of a failure.
    pub(super) events: Vec<String>,
    _clocks: JoinSet<()>,
}

fn has_waiting_rows(metadata: &FakeMetadata) -> bool {
    !metadata.rows::<QueueKey>().is_empty()
        || !metadata.rows::<QueuedKey>().is_empty()
        || !metadata.rows::<QueuedNameKey>().is_empty()
}

fn has_holds(metadata: &FakeMetadata) -> bool {
    !metadata.rows::<HoldsKey>().is_empty() || !metadata.rows::<KeptKey>().is_empty()
}

impl World {
    /// Starts clusters that are no sites yet.
    pub(super) fn new(seed: u64, count: usize) -> Self {
        let clusters: Vec<_> = (0..count).map(new_cluster).collect();
        let mut clocks = JoinSet::new();
        let all = clusters.iter();
        let timed: Vec<_> = all
            .map(|one| (Arc::clone(&one.metadata), Arc::clone(&one.clock)))
            .collect();
        let stores = timed.iter().map(|(metadata, _)| Arc::clone(metadata));
        let observer = Arc::new(Observer::new(stores.collect()));
        clocks.spawn(async move {
            loop {
                tokio::time::sleep(TICK).await;
                for (metadata, clock) in &timed {
                    clock.advance(TICK);
                    metadata.advance(TICK);
                }
            }
        });
        let lines = Arc::default();
        let mut random = SeededRng::new(seed);
        let mut sites = Vec::new();
        for (place, cluster) in clusters.into_iter().enumerate() {
            let mut site = Site::new(place, cluster, &observer, &lines);
            site.start(random.next_u64());
            sites.push(site);
        }
        Self {
            sites,
            observer,
            lines,
            random,
            events: Vec::new(),
            _clocks: clocks,
        }
    }

    /// Makes the clusters sites of each other, and creates the buckets.
    pub(super) async fn join(&mut self) -> Result<(), String> {
        tokio::time::sleep(TICK).await;
        let addresses = |site: &Site| vec![format!("{}.example:1", site.name())];
        let (first, others) = self.sites.split_first().unwrap();
        let site = NewSite {
            name: Some(first.name()),
            addresses: addresses(first),
            ..NewSite::default()
        };
        first.exchange().token_of_root(site).await;
        first.gateway.create_bucket(PLAIN).await;
        first.gateway.create_versioned_bucket(VERSIONED).await;
        for site in others {
            let joining = Joining {
                token: first.exchange().token_of_root(NewSite::default()).await,
                name: site.name(),
                addresses: addresses(site),
                ..Joining::default()
            };
            site.exchange().join(joining).await.unwrap();
        }
        self.catch_up().await
    }

    pub(super) fn note(&mut self, event: &str) {
        let now_ms = self.sites[0].gateway.clock.wall();
        self.events.push(format!("{now_ms} {event}"));
    }

    pub(super) fn any_place(&mut self) -> usize {
        usize::try_from(self.random.below(self.sites.len() as u64)).unwrap()
    }

    pub(super) fn writer(&mut self, place: usize, bucket: &'static str) -> Writer<'_> {
        Writer {
            site: &self.sites[place],
            bucket,
            observer: &self.observer,
            random: &mut self.random,
            events: &mut self.events,
        }
    }

    fn running(&self) -> impl Iterator<Item = &Site> {
        self.sites.iter().filter(|site| site.is_running())
    }

    /// Lets the sites work, and checks what they say about each other.
    pub(super) async fn pass(&self, time: Duration) -> Result<(), String> {
        tokio::time::sleep(time).await;
        for site in self.running() {
            self.observer.check_confirmed(site.place);
        }
        self.observer.verdict()
    }

    pub(super) async fn limit_bandwidth(&self, place: usize, limit: &str) {
        let bandwidth = Bandwidth {
            limit: Some(limit.to_owned()),
            schedule: Vec::new(),
        };
        let exchange = self.sites[place].exchange();
        exchange.limit(&bandwidth).await.unwrap();
    }

    /// Begins or ends a fault of a site or of a line.
    pub(super) fn change_faults(&mut self, may_trim: bool) {
        let (place, other) = (self.any_place(), self.any_place());
        let site = &mut self.sites[place];
        let event = match self.random.below(12) {
            0..2 => {
                lock(&self.lines).cut.insert((place, other));
                format!("cannot call site {other}")
            }
            2..4 => {
                site.crash();
                if self.random.chance(2, 3) {
                    site.start(self.random.next_u64());
                }
                format!("crashes; running: {}", site.is_running())
            }
            4 => {
                site.gateway.disks.fault(0, DiskFault::Full);
                site.has_full_disk = true;
                "has a full disk".to_owned()
            }
            5 => {
                let free = *self.random.pick(&[Space::Deletes, Space::Rows]).unwrap();
                *lock(&site.route.free) = free;
                format!("has space only for {free:?}")
            }
            6..8 if may_trim => {
                let metadata = &site.gateway.metadata;
                if let Some((ChangeKey(last), _)) = metadata.rows::<ChangeKey>().pop() {
                    let before = last.to_bytes().to_vec().into();
                    metadata.run(Command::TrimChanges(TrimChanges { before }));
                    self.observer.note_trimmed_log();
                }
                "trims its change log".to_owned()
            }
            _ => return self.heal(0..self.sites.len()),
        };
        self.note(&format!("site {place} {event}"));
    }

    /// Mends the lines, and ends the faults of some sites.
    pub(super) fn heal(&mut self, places: impl Iterator<Item = usize>) {
        lock(&self.lines).cut.clear();
        for place in places {
            let site = &mut self.sites[place];
            site.gateway.disks.heal();
            site.has_full_disk = false;
            *lock(&site.route.free) = Space::Contents;
            if !site.is_running() {
                site.start(self.random.next_u64());
            }
        }
        self.note("the faults end");
    }

    async fn until(&self, failure: &str, is_done: impl Fn(&Site) -> bool) -> Result<(), String> {
        for _ in 0..CATCH_UP_SECONDS {
            if self.running().all(&is_done) {
                return self.pass(Duration::ZERO).await;
            }
            self.pass(Duration::from_secs(1)).await?;
        }
        let mut text = failure.to_owned();
        for site in self.running().filter(|site| !is_done(site)) {
            let metadata = &site.gateway.metadata;
            text += &format!(
                "\nsite {}: {:?}\n  {:?}\n  {:?}\n  {:?}",
                site.place,
                site.exchange().report().await.map(|report| report.peers),
                metadata.rows::<InboxKey>(),
                metadata.rows::<QueueKey>(),
                metadata.rows::<HoldsKey>(),
            );
        }
        Err(text)
    }

    /// Waits until the running sites have all changes of each other, and no row waits.
    pub(super) async fn catch_up(&self) -> Result<(), String> {
        let has_all = |site: &Site| {
            let mut others = self.running().filter(|other| other.place != site.place);
            let (observer, place) = (&self.observer, site.place);
            !has_waiting_rows(&site.gateway.metadata)
                && others.all(|other| observer.is_confirmed(other.place, place))
                && self
                    .running()
                    .all(|one| observer.are_equal(one.place, place))
        };
        self.until("the sites do not catch up", has_all).await
    }

    /// Destroys a site, and removes it at a survivor.
    pub(super) async fn lose(&mut self, lost: usize) -> Result<(), String> {
        self.sites[lost].crash();
        self.note(&format!("site {lost} is lost"));
        self.heal((0..self.sites.len()).filter(|place| *place != lost));
        let pause = Duration::from_millis(self.random.below(5_000));
        self.pass(pause).await?;
        self.note("it is removed");
        let survivor = self.running().next().unwrap();
        let name = self.sites[lost].name();
        survivor.exchange().remove(&name).await.unwrap();
        self.catch_up().await
    }

    /// Checks that the survivors can read their objects, and keep nothing for rounds.
    pub(super) async fn check_survivors(&mut self) -> Result<(), String> {
        if self.running().any(|site| has_holds(&site.gateway.metadata)) {
            self.pass(Duration::from_secs(5)).await?;
            let lifetime = Duration::from_millis(SITE_HOLD_MS);
            for site in &self.sites {
                site.gateway.clock.advance(lifetime);
                site.gateway.metadata.advance(lifetime);
            }
            self.note("all holds are due");
            let is_free = |site: &Site| !has_holds(&site.gateway.metadata);
            self.until("a hold does not end", is_free).await?;
        }
        for site in self.running() {
            let (place, gateway) = (site.place, &site.gateway);
            let owed = gateway.metadata.rows::<OwedKey>();
            if !owed.is_empty() {
                return Err(format!(
                    "no data was damaged, but site {place} has {owed:?}"
                ));
            }
            let audit = gateway.metadata.audit_rows();
            if !audit.is_clean() {
                return Err(format!("site {place} has {:?}", audit.discrepancies));
            }
            for bucket in BUCKETS {
                let objects = current_objects(gateway.metadata.view().as_ref(), bucket, "");
                for (key, row) in objects {
                    if row.length > INLINE_LEN_MAX && gateway.get(bucket, &key).await.is_none() {
                        return Err(format!("site {place} cannot read {bucket}/{key}"));
                    }
                }
            }
        }
        Ok(())
    }
}

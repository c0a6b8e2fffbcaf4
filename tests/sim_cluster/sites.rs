//! Simulates several clusters that are sites of each other, and compares them after faults.
//!
//! ```text
//!   join ─> disputes ─> [ storm with cut lines ─> heal ─> one rare event ] x rounds ─> settle ─> checks ─> loss of a site
//!
//!   rare events: a cut of hours, a restore from a backup, a jump of the clock, a restart of each process in turn,
//!                a return to copied disks, the deletion of a version on its way, a local bucket that is shared,
//!                a removal and a return, a store that joins with data and leaves, a client that changes sites
//! ```
//!
//! Clients work at all sites all the time.

mod access;
mod checks;
mod clients;
mod directed;
mod events;
mod failover;
mod ledger;
mod loss;
mod membership;
mod plain_buckets;
pub(crate) mod site;
pub(crate) mod wan;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use cairn_compat_suite::Call;
use cairn_model::planted::Bug;
use cairn_tests::sites::DisputeSet;
use cairn_world::buggify;
use cairn_world::sim::SeededRng;
use futures_util::future::join_all;

use crate::clock::TrueTime;
use crate::options::Options;
use crate::trace::Trace;
use clients::Clients;
use events::Event;
use ledger::Ledger;
use site::Site;
use wan::Wan;

/// The planted bugs that these runs find, each with the event that shows it. `cairn_sites` finds the other ones.
pub(crate) const BUGS: [(Bug, Event); 34] = [
    (Bug::SiteCredentialKeyKept, Event::Failover),
    (Bug::SiteUncoveredPurged, Event::Return),
    (Bug::ExchangeJoinedKeyUnstamped, Event::Visit),
    (Bug::ExchangeJoinGrantsAccess, Event::Visit),
    (Bug::ExchangeLeavesEarly, Event::Visit),
    (Bug::SiteReturnUnchecked, Event::Return),
    (Bug::SiteUnconfirmedDropped, Event::Return),
    (Bug::ExchangeLeaseStays, Event::Pinned),
    (Bug::SiteRecordMergedWhole, Event::Disputes),
    (Bug::SiteLaterSettingWins, Event::Disputes),
    (Bug::SiteRecreationUnnoticed, Event::Disputes),
    (Bug::ExchangePutBackUnnoticed, Event::PutBack),
    (Bug::ExchangeWaitsForDeleted, Event::DeletionOnTheWay),
    (Bug::SiteLoserReplaced, Event::PlainBuckets),
    (Bug::SiteReplacementForgotten, Event::PlainBuckets),
    (Bug::ExchangeDeletionPassesCopy, Event::PlainBuckets),
    (Bug::ExchangeLocalBucketSent, Event::PlainBuckets),
    (Bug::ExchangeSharingUnstamped, Event::PlainBuckets),
    (Bug::ExchangePositionFirst, Event::DeletionOnTheWay),
    (Bug::ExchangeOrderIgnored, Event::Loss),
    (Bug::ExchangeSealsEarly, Event::Loss),
    (Bug::ExchangeRelaysHalfRound, Event::Loss),
    (Bug::ExchangeHoldIgnored, Event::Loss),
    (Bug::ExchangeLifecycleEverywhere, Event::LongCut),
    (Bug::ExchangeLifecycleAlone, Event::LongCut),
    (Bug::ExchangeKeyVersionLost, Event::Restarts),
    (Bug::SiteTombstonePurgedEarly, Event::LongCut),
    (Bug::SiteTrimmedLogUsed, Event::LongCut),
    (Bug::SiteClockIgnored, Event::ClockBehind),
    (Bug::SiteFutureAccepted, Event::ClockAhead),
    (Bug::SiteDeletionBreaksLock, Event::LongCut),
    (Bug::SiteLastArrivalWins, Event::LongCut),
    (Bug::SiteSumKeepsDeleted, Event::Restarts),
    (Bug::SiteRemovedStillHeard, Event::Loss),
];

/// What a run has done.
#[derive(Default)]
pub(crate) struct Outcome {
    pub(crate) violations: Vec<String>,
    pub(crate) acknowledged: BTreeMap<&'static str, u64>,
    pub(crate) faults: BTreeMap<&'static str, u64>,
    pub(crate) calls: u64,
}

/// The sites, the lines between them, and what their clients were promised.
struct World {
    sites: Vec<Site>,
    wan: Wan,
    /// The places of the sites that have no address.
    behind_nat: Range<usize>,
    ledger: Arc<Ledger>,
    time: TrueTime,
    trace: Trace,
    random: SeededRng,
    /// Whether the change logs keep only minutes, so that tombstones are purged and comparisons replace the logs.
    has_short_logs: bool,
    /// The disputes that the sites have merged. Their outcome must last.
    disputes: Vec<DisputeSet>,
    /// Whether a site was put back. Nothing else may make a repair necessary.
    may_repair: bool,
    faults: BTreeMap<&'static str, u64>,
}

/// Runs `count` sites.
pub(crate) async fn run(options: &Options, count: usize, time: TrueTime, trace: &Trace) -> Outcome {
    let mut random = SeededRng::new(options.seed ^ 0x517E);
    let focus = BUGS
        .iter()
        .find(|(bug, _)| options.plant == Some(*bug))
        .map(|(_, event)| *event)
        .or(options.loss.then_some(Event::Loss));
    let has_short_logs = focus.map_or(random.chance(1, 2), |event| {
        matches!(event, Event::LongCut | Event::Return)
    });
    let behind_nat = match (focus, options.seed % 3) {
        (Some(Event::Pinned), _) | (None, 1) => 0..1,
        (None, 2) => 1..count,
        _ => 0..0,
    };
    let mut world = World {
        behind_nat,
        sites: Vec::new(),
        wan: Wan::new(random.next_u64(), time),
        ledger: Arc::new(Ledger::new(time)),
        time,
        trace: trace.clone(),
        random,
        has_short_logs,
        disputes: Vec::new(),
        may_repair: false,
        faults: BTreeMap::new(),
    };
    let failure = world.drive(options, count, focus).await.err();
    let (mut violations, acknowledged) = world.ledger.outcome();
    violations.extend(failure);
    let calls = world
        .sites
        .iter()
        .map(|site| site.cluster.network.counts().calls)
        .sum();
    Outcome {
        violations,
        acknowledged,
        faults: world.faults,
        calls,
    }
}

impl World {
    async fn drive(
        &mut self,
        options: &Options,
        count: usize,
        focus: Option<Event>,
    ) -> Result<(), String> {
        for place in 0..count {
            let site = self.create_site(place).await?;
            self.sites.push(site);
        }
        self.settle().await?;
        if focus == Some(Event::Loss) {
            return self.happen(Event::Loss).await;
        }
        for event in Event::at_start(focus, options.rounds) {
            self.happen(event).await?;
            if self.ledger.has_violations() {
                return Ok(());
            }
        }
        // Each site then creates the KMS key `aws/s3` by itself.
        if self.random.chance(1, 2) || focus.is_some() {
            self.wan.isolate(0);
            for Site { door, .. } in &self.sites {
                let call = Call::new("PUT", &format!("locked/encrypted-{}", door.place));
                door.must(
                    call.header("x-amz-server-side-encryption", "AES256")
                        .body("text"),
                )
                .await?;
            }
        }
        for _ in 0..options.rounds {
            let clients = self.clients(clients::BUSY);
            self.storm(options).await?;
            clients.end().await?;
            let event = focus.unwrap_or(*self.random.pick(&Event::ALL).unwrap());
            self.happen(event).await?;
            if self.ledger.has_violations() {
                return Ok(());
            }
        }
        self.wan.mend();
        self.settle().await?;
        self.check().await?;
        self.check_access().await?;
        self.happen(Event::Loss).await
    }

    fn clients(&mut self, pause: Duration) -> Clients {
        let doors = self.sites.iter().map(|site| site.door.clone()).collect();
        Clients::begin(doors, &self.ledger, &mut self.random, pause)
    }

    /// Injects faults into some of the sites and into the lines, and ends them.
    async fn storm(&mut self, options: &Options) -> Result<(), String> {
        if options.calm {
            self.wan.mend();
            tokio::time::sleep(options.storm).await;
            return Ok(());
        }
        buggify::begin_with(self.random.next_u64(), &[], &[]);
        let (count, random) = (self.sites.len(), &mut self.random);
        let hit = self.sites.iter_mut().filter(|_| random.chance(1, 2));
        let storms = join_all(hit.map(|site| site.faults.storm(&mut site.cluster, options.storm)));
        tokio::join!(storms, self.wan.storm(count, options.storm));
        buggify::end();
        self.wan.mend();
        for site in &mut self.sites {
            site.faults.heal(&mut site.cluster).await?;
            self.ledger
                .note_all(std::mem::take(&mut site.faults.violations));
            for (name, count) in std::mem::take(&mut site.faults.counts) {
                *self.faults.entry(name).or_default() += count;
            }
        }
        Ok(())
    }
}

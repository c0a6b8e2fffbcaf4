//! What happens to a whole site.

use std::time::Duration;

use bytes::Bytes;
use cairn_api::sites::State;
use cairn_compat_suite::Call;
use cairn_wire::metadata::AcceptClock;
use cairn_wire::metadata::entry::Command;

use super::World;
use super::clients::{BUSY, legal_hold, of_version, tags, version_in};
use super::ledger::{Change, Promise};
use super::site::{Door, SHORT_LOG};
use crate::cluster::{GATEWAYS, LIFECYCLE_DAY};
use crate::machine::End;
use crate::restore;

const MINUTE: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// A site is cut off for longer than a short change log reaches, and in some runs for hours.
    LongCut,
    /// A site is restored from a backup. If the others refuse it, it is replaced by an empty one.
    Restore,
    /// The clocks of a site are minutes ahead, and in some runs more than an hour. Its changes must wait at the others
    /// (kanidm/kanidm#2243).
    ClockAhead,
    /// The clocks of a site are most of a minute behind.
    ClockBehind,
    /// Each process of a site is restarted in turn, as for an upgrade.
    Restarts,
    /// During a short cut, two sites make conflicting changes of users, groups, policies, keys and buckets.
    Disputes,
    /// All machines of a site are put back to earlier copies of their disks, and nobody tells the site.
    PutBack,
    /// A version is deleted while its chunks travel.
    DeletionOnTheWay,
    /// A local bucket without versioning is shared, and then overwritten at several sites.
    PlainBuckets,
    /// Load balancers send all connections of sites without an address to one gateway, and then to the other one.
    Pinned,
    /// A site is removed during a transfer. It returns after the others have deleted versions and an access key.
    Return,
    /// A further store joins with data, and leaves.
    Visit,
    /// A client goes on at another site while its own is cut off, and a third one is removed.
    Failover,
    /// A site is destroyed while the others lack some of its changes. Every run ends with this.
    Loss,
}

impl Event {
    pub(super) const ALL: [Self; 13] = [
        Self::Failover,
        Self::Return,
        Self::Visit,
        Self::Pinned,
        Self::PlainBuckets,
        Self::LongCut,
        Self::Restore,
        Self::ClockAhead,
        Self::ClockBehind,
        Self::Restarts,
        Self::Disputes,
        Self::PutBack,
        Self::DeletionOnTheWay,
    ];
    /// The events that check their own outcome, and need no storm.
    const DIRECTED: [Self; 8] = [
        Self::Failover,
        Self::Visit,
        Self::Return,
        Self::Pinned,
        Self::Disputes,
        Self::PlainBuckets,
        Self::DeletionOnTheWay,
        Self::PutBack,
    ];

    /// Returns the events before the first storm.
    pub(super) fn at_start(focus: Option<Self>, rounds: u64) -> Vec<Self> {
        match focus {
            Some(event) if Self::DIRECTED.contains(&event) => vec![event],
            Some(_) => Vec::new(),
            None if rounds == 0 => Self::DIRECTED.to_vec(),
            None => vec![Self::Disputes],
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::LongCut => "site cut off",
            Self::Restore => "site restored",
            Self::ClockAhead => "site ahead",
            Self::ClockBehind => "site behind",
            Self::Restarts => "site restarted",
            Self::Disputes => "sites in dispute",
            Self::PlainBuckets => "bucket shared",
            Self::PutBack => "site put back",
            Self::DeletionOnTheWay => "version deleted on its way",
            Self::Return => "site returned",
            Self::Visit => "store joined and left",
            Self::Failover => "client failed over",
            Self::Loss => "site lost",
            Self::Pinned => "connections pinned",
        }
    }
}

impl World {
    pub(super) async fn happen(&mut self, event: Event) -> Result<(), String> {
        let place = usize::try_from(self.random.below(self.sites.len() as u64)).unwrap();
        let is_long = self.random.chance(1, 4);
        tracing::info!(?event, place, is_long, "a site has an event");
        *self.faults.entry(event.name()).or_default() += 1;
        // The event can destroy the traces of a repair, or excuse later ones.
        self.check_repairs().await?;
        match event {
            Event::LongCut => {
                self.cut(place, if is_long { 120 * MINUTE } else { 6 * SHORT_LOG })
                    .await
            }
            Event::Restore => self.restore(place).await,
            Event::ClockAhead => {
                self.jump(place, if is_long { 3_700_000 } else { 300_000 })
                    .await
            }
            Event::ClockBehind => self.jump(place, -45_000).await,
            Event::Restarts => self.restart(place).await,
            Event::Disputes => self.dispute(place).await,
            Event::PlainBuckets => self.use_plain_bucket(place).await,
            Event::PutBack => self.put_back(place).await,
            Event::DeletionOnTheWay => self.delete_on_the_way(place).await,
            Event::Return => self.remove_and_return().await,
            Event::Visit => self.join_and_leave().await,
            Event::Failover => self.fail_over().await,
            Event::Loss => self.lose_site(place).await,
            Event::Pinned => self.pin_connections().await,
        }
    }

    pub(super) async fn work(&mut self, lasting: Duration, pause: Duration) -> Result<(), String> {
        let clients = self.clients(pause);
        tokio::time::sleep(lasting).await;
        clients.end().await
    }

    async fn cut(&mut self, place: usize, lasting: Duration) -> Result<(), String> {
        let disputes = self.prepare_disputes().await?;
        self.isolate_and_disagree(place).await?;
        self.diverge(&disputes, place).await?;
        self.work(lasting, lasting / 20).await?;
        self.wan.mend();
        self.work(MINUTE / 3, BUSY).await?;
        self.judge(disputes).await
    }

    /// Cuts a site off, and makes the changes that clients rarely make at two sites at once.
    async fn isolate_and_disagree(&mut self, place: usize) -> Result<(), String> {
        let alone = self.door(place);
        let other = self.door(place + 1);
        self.settle().await?;
        let written = other.must(Call::new("PUT", "locked/disputed")).await?;
        let name = ("locked/disputed".to_owned(), version_in(&written).unwrap());
        let mut tagged = Vec::new();
        for path in ["locked/tagged-0", "locked/tagged-1"] {
            let written = other.must(Call::new("PUT", path)).await?;
            tagged.push((path.to_owned(), version_in(&written).unwrap()));
        }
        // These objects become due while both sites have them. Each must end with one delete marker.
        let created = self.time.elapsed();
        let aging = |name| Call::new("PUT", &format!("aging/{name}-{}", created.as_millis()));
        other.must(aging("kept")).await?;
        other.must(aging("renewed")).await?;
        self.settle().await?;
        self.wan.isolate(place);
        if self.time.elapsed() < created + LIFECYCLE_DAY / 2 {
            alone.must(aging("renewed")).await?;
        }
        alone.must(of_version("DELETE", &name)).await?;
        other.must(legal_hold(&name)).await?;
        let receipt = |door: &Door| (door.place, self.time.elapsed());
        let promise = Promise {
            body: Some(Bytes::new()),
            written: receipt(&other),
            deletion: Change::Acknowledged(receipt(&alone)),
            hold: Change::Acknowledged(receipt(&other)),
        };
        self.ledger.state().versions.insert(name, promise);
        // Each site has the last word on one version, so the order of arrival is wrong for one of them.
        for doors in [[&alone, &other], [&other, &alone]] {
            for (door, name) in doors.into_iter().zip(&tagged) {
                let number = self.random.next_u64();
                let call = of_version("PUT", name).query("tagging", "");
                door.must(call.body(tags(number))).await?;
                self.ledger.state().tags.insert(name.clone(), number);
            }
            self.work(MINUTE / 2, BUSY).await?;
        }
        Ok(())
    }

    /// Moves the clocks of the nodes. Those of the gateways stay right, because they check the times of signatures.
    async fn jump(&mut self, place: usize, millis: i64) -> Result<(), String> {
        self.ledger.state().ahead = Some(place);
        let machines = &self.sites.get(place).unwrap().cluster.machines;
        let clocks: Vec<_> = machines
            .values()
            .map(|machine| machine.time.clone())
            .collect();
        clocks.iter().for_each(|clock| clock.jump(millis));
        self.work(2 * MINUTE, BUSY).await?;
        let path = format!("locked/dated-{}", self.time.elapsed().as_secs());
        self.door(place).must(Call::new("PUT", &path)).await?;
        clocks.iter().for_each(|clock| clock.set_right());
        self.check_lag(place, &path).await?;
        // The stamps of the site stay ahead until the true time has reached them.
        tokio::time::sleep(Duration::from_millis(millis.max(0).cast_unsigned())).await;
        self.ledger.state().ahead = None;
        let accept = Command::AcceptClock(AcceptClock::default());
        self.sites
            .get(place)
            .unwrap()
            .cluster
            .command(accept)
            .await
            .map(drop)
    }

    async fn restart(&mut self, place: usize) -> Result<(), String> {
        let clients = self.clients(BUSY);
        let cluster = &mut self.sites.get_mut(place).unwrap().cluster;
        for id in cluster.nodes.keys().copied().collect::<Vec<_>>() {
            cluster.stop(id).await;
            cluster.start(id).await?;
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
        for index in (0..GATEWAYS as usize).cycle().take(8) {
            if let Some(gateway) = cluster.take_gateway(index) {
                gateway.stop(&cluster.network).await;
            }
            cluster.start_gateway(index);
            tokio::time::sleep(Duration::from_secs(7)).await;
        }
        clients.end().await
    }

    async fn restore(&mut self, place: usize) -> Result<(), String> {
        // A version that no other site has yet could lose its chunks between the backup and the restore.
        self.settle().await?;
        let (begun, clients) = (self.time.elapsed(), self.clients(4 * BUSY));
        let doubt = {
            let mut state = self.ledger.state();
            state.has_restored_site = true;
            state.doubts.push((place, begun..Duration::MAX));
            state.doubts.len() - 1
        };
        let site = self.sites.get_mut(place).unwrap();
        self.ledger
            .note_all(restore::act(&mut site.cluster, &mut self.random).await?);
        clients.end().await?;
        self.ledger.state().doubts.get_mut(doubt).unwrap().1.end = self.time.elapsed();
        for _ in 0..30 {
            if site.door.report().await?.state == State::Ready {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_secs(10)).await;
        }
        let report = site.door.report().await?;
        let is_refused = report.peers.iter().any(|peer| {
            peer.problem
                .as_ref()
                .is_some_and(|one| one.contains("restored from a backup"))
        });
        if is_refused && self.has_short_logs {
            self.rebuild(place).await
        } else {
            Err(format!("a restored site does not catch up: {report:?}"))
        }
    }

    /// Destroys a site, removes it at another one, and lets an empty cluster join in its place.
    async fn rebuild(&mut self, place: usize) -> Result<(), String> {
        *self.faults.entry("site rebuilt").or_default() += 1;
        // Sites without an address could not hear of the successor of their only relay.
        if self.behind_nat.len() > 1 && !self.behind_nat.contains(&place) {
            self.open_port().await?;
        }
        let mut old = self.sites.remove(place);
        old.cluster.crash_all(End::PowerCut);
        self.sites
            .first()
            .unwrap()
            .door
            .remove_site(&old.door.name)
            .await?;
        let clients = self.clients(BUSY);
        let site = self.create_site(place).await?;
        self.sites.insert(place, site);
        tokio::time::sleep(MINUTE / 2).await;
        clients.end().await?;
        self.settle().await
    }
}

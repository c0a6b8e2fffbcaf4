//! Takes the first line of the status at its word, in a layout that the seed chooses.
//!
//! ```text
//!   healthy ── one failure more than promised ── some object is unreadable
//!   an earlier fault ── the promised failures ── every object is read, and uploads work if that was promised too
//!   an idle disk dies ── `ok-to-stop` allows a stop ── every object is read, and uploads work
//! ```
//!
//! [`subsets`] also compares sets of faults with their subsets.
//!
//! A machine with several data disks also has an SSD for its indexes and its metadata, which counts as one more disk that
//! can fail. The simulated voter has no other copy of its metadata, so it stops with the SSD, and the data disks must go on.

mod links;
mod subsets;

use std::sync::Arc;
use std::time::Duration;

use cairn_model::limits::{REPAIR_RATE_MIN, VOTERS_MAX};
use cairn_rpc::ShardService as _;
use cairn_tests::simulated::transport::Transport;
use cairn_world::sim::{Fault, FaultOn, SeededRng};
use serde_json::Value;

use super::{NOTICED, QUESTIONS, TICK, Trial, disks_of};
use crate::clients::new_bytes;
use crate::cluster::{Cluster, ClusterShape};
use crate::machine::End;
use crate::observe;
use crate::sent_objects::SentObjects;

/// The machines, the disks of each, the zones, the scheme and the failure domain.
const LAYOUTS: [(u64, usize, u64, &str, &str); 12] = [
    (4, 1, 0, "2+2", "node"),
    (3, 2, 0, "3+3", "node"),
    (6, 1, 0, "4+2", "node"),
    (5, 2, 0, "2+2", "node"),
    (6, 1, 0, "3+3", "node"),
    (7, 1, 0, "4+2", "node"),
    (3, 1, 0, "2+1", "node"),
    (3, 2, 0, "2+2", "disk"),
    (6, 1, 3, "3+3", "zone"),
    (5, 1, 4, "2+2", "zone"),
    (3, 3, 0, "5+4", "node"),
    (3, 4, 0, "5+4", "node"),
];
/// An inline object, one that is stored as copies, and two that are stored as shards.
const LENGTHS: [usize; 4] = [100, 16_384, 131_072, 262_144];
/// After this time the gateways have noticed that a machine is dead, but the metadata has not.
const JUST_NOTICED: Duration = Duration::from_secs(3);

/// How many cases a run tries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Coverage {
    /// A few cases, which the seed chooses.
    Sample,
    /// More earlier faults, and every subset of the devices of every machine.
    Exhaustive,
}

impl Coverage {
    const fn earlier_faults(self) -> usize {
        match self {
            Self::Sample => 1,
            Self::Exhaustive => 4,
        }
    }
}

/// The layout of a seed.
pub(crate) fn shape(seed: u64) -> ClusterShape {
    let mut layouts = LAYOUTS.into_iter();
    let index = usize::try_from(seed).unwrap() % LAYOUTS.len();
    let (machines, disks, zones, coding, domain) = layouts.nth(index).unwrap();
    let most_voters = machines.min(VOTERS_MAX as u64);
    // These layouts are about the subsets of a machine that the store can lose, so the metadata must survive that loss.
    let voters = if disks >= 3 {
        most_voters
    } else {
        1 + SeededRng::new(seed ^ 0x1A70).below(most_voters)
    };
    ClusterShape {
        machines,
        voters,
        zones,
        disks,
        has_ssds: disks > 1,
        coding,
        domain,
    }
}

/// What can fail.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    /// One machine, or the machines of a zone.
    Machines(Vec<u64>),
    /// A machine, and the position of the disk in it.
    Disk(u64, usize),
    /// The SSD of a machine.
    Ssd(u64),
}

impl Part {
    fn is_in_machine(&self, machine: u64) -> bool {
        matches!(self, Self::Disk(id, _) | Self::Ssd(id) if *id == machine)
    }
}

/// What the status promises.
#[derive(Clone, Copy, Debug)]
struct Claim {
    reads: usize,
    uploads: Option<usize>,
    is_degraded: bool,
}

/// Runs the test on a new cluster. The error describes a broken promise.
pub(crate) async fn phase(
    cluster: &mut Cluster,
    transport: &Arc<dyn Transport>,
    seed: u64,
    coverage: Coverage,
) -> Result<(), String> {
    cluster.until_level().await?;
    // The last voters get their votes meanwhile.
    tokio::time::sleep(NOTICED).await;
    observe::until_mended(cluster).await?;
    let shape = cluster.shape;
    let mut trial = Trial {
        cluster,
        transport: transport.as_ref(),
        random: SeededRng::new(seed ^ 0x1A71),
        objects: SentObjects::begin(transport, super::BUCKET).await?,
    };
    let all = async {
        trial.break_a_link_before_a_stop().await?;
        trial.fail_subsets(coverage).await?;
        for _ in 0..3 {
            if !trial.write_each_kind().await {
                return Err("an upload fails without any fault".to_owned());
            }
        }
        trial.fail_as_promised(&[]).await?;
        trial.fail_an_ssd().await?;
        for _ in 0..coverage.earlier_faults() {
            let failed = trial.cause_earlier_fault().await?;
            trial.fail_as_promised(&failed).await?;
        }
        trial.stop_as_allowed(None).await?;
        let disk = trial.draw(&mut trial.disks());
        trial.stop_as_allowed(disk).await?;
        if shape.domain == "disk" {
            // The search for the worst choice among so many devices would take too long.
            return Ok(());
        }
        trial.exceed_the_promise().await
    };
    all.await.map_err(|error| format!("{shape:?}: {error}"))
}

/// All ways to choose `count` of the parts.
fn choices(parts: &[Part], count: usize) -> Vec<Vec<Part>> {
    match parts.split_first() {
        _ if count == 0 => vec![Vec::new()],
        None => Vec::new(),
        Some((first, rest)) => {
            let mut all = choices(rest, count - 1);
            for choice in &mut all {
                choice.push(first.clone());
            }
            all.extend(choices(rest, count));
            all
        }
    }
}

impl Trial<'_> {
    fn disks(&self) -> Vec<Part> {
        let shape = self.cluster.shape;
        let of_machine = |id| (0..shape.disks).map(move |disk| Part::Disk(id, disk));
        (1..=shape.machines).flat_map(of_machine).collect()
    }

    /// The data disks and the SSDs.
    fn devices(&self) -> Vec<Part> {
        let machines = self.cluster.machines.values();
        let with_ssd = machines.filter(|machine| machine.ssd.is_some());
        let ssds = with_ssd.map(|machine| Part::Ssd(machine.id));
        ssds.chain(self.disks()).collect()
    }

    /// The failure domains, beginning with those of the voters.
    fn parts(&self) -> Vec<Part> {
        let shape = self.cluster.shape;
        let machines = || 1..=shape.machines;
        let zone_of = |first: u64| {
            let is_near = |id: &u64| shape.zone(*id) == shape.zone(first);
            Part::Machines(machines().filter(is_near).collect())
        };
        match shape.domain {
            "disk" => self.devices(),
            "zone" => (1..=shape.zones).map(zone_of).collect(),
            _ => machines().map(|id| Part::Machines(vec![id])).collect(),
        }
    }

    fn fail(&mut self, part: &Part) {
        match part {
            Part::Machines(ids) => {
                for id in ids {
                    self.cluster.crash(*id, End::PowerCut);
                }
            }
            Part::Disk(id, position) => {
                let machine = self.cluster.machines.get(id).unwrap();
                let disk = disks_of(machine).nth(*position).unwrap();
                for on in [FaultOn::Read, FaultOn::Write] {
                    disk.inject(Fault::new(on).lasting());
                }
            }
            Part::Ssd(id) => {
                let machine = self.cluster.machines.get(id).unwrap();
                machine.ssd.as_ref().unwrap().fail();
                if let Some(voter) = &machine.voter {
                    voter.disk.inject(Fault::new(FaultOn::Write).lasting());
                }
            }
        }
    }

    /// Fails a part, and uses its disks. The status cannot know of a failure that no operation has met.
    async fn fail_noticeably(&mut self, part: &Part) {
        self.fail(part);
        match part {
            Part::Disk(id, _) => {
                let node = self.cluster.nodes.get(id).unwrap();
                for disk in &node.disks {
                    let _ = node.storage.probe(*disk).await;
                }
            }
            Part::Ssd(_) => {
                // Every voter writes this command to its journal. Without a quorum, the command never ends.
                let _ = tokio::time::timeout(NOTICED, self.hold_repair()).await;
            }
            Part::Machines(_) => {}
        }
    }

    /// Keeps the shards of missing disks from moving to other disks, until the store is healed.
    async fn hold_repair(&self) -> Result<(), String> {
        self.cluster.set_repair(REPAIR_RATE_MIN, u64::MAX).await
    }

    async fn write_each_kind(&mut self) -> bool {
        let mut are_stored = true;
        for length in LENGTHS {
            are_stored &= self.objects.send(new_bytes(&mut self.random, length)).await;
        }
        are_stored
    }

    /// Waits until the status makes a claim that is wanted.
    async fn claim(&self, is_wanted: fn(&Claim) -> bool) -> Result<Claim, String> {
        let read = |status: &Value| {
            let tolerance = status.pointer("/overview/tolerance")?;
            let number = |name: &str| usize::try_from(tolerance.get(name)?.as_u64()?).ok();
            Some(Claim {
                reads: number("reads")?,
                uploads: number("uploads"),
                is_degraded: tolerance.get("degraded")?.as_bool()?,
            })
        };
        let mut status = Value::Null;
        for _ in 0..QUESTIONS {
            status = self.get("v1/status").await.unwrap_or_default();
            if let Some(claim) = read(&status).filter(is_wanted) {
                return Ok(claim);
            }
            tokio::time::sleep(TICK).await;
        }
        let last = status.pointer("/overview/tolerance");
        Err(format!("the status keeps saying {last:?}"))
    }

    /// Causes a failure that the store tolerates. Returns the parts that are still missing.
    async fn cause_earlier_fault(&mut self) -> Result<Vec<Part>, String> {
        if self.claim(|claim| !claim.is_degraded).await?.reads == 0 {
            return Ok(Vec::new());
        }
        self.cluster.set_repair(REPAIR_RATE_MIN, 0).await?;
        let mut parts = if self.random.chance(1, 4) {
            self.disks()
        } else {
            self.parts()
        };
        // Only the keeper of real directories reports that a running voter has lost its last copy.
        parts.retain(|part| !matches!(part, Part::Ssd(_)));
        let part = self.draw(&mut parts).unwrap();
        self.fail_noticeably(&part).await;
        tokio::time::sleep(JUST_NOTICED).await;
        if self.random.chance(1, 3) {
            return Ok(vec![part]);
        }
        tokio::time::sleep(NOTICED).await;
        self.write_each_kind().await;
        match &part {
            Part::Machines(ids) if self.random.chance(1, 2) => {
                for id in ids {
                    self.cluster.start(*id).await?;
                }
                self.until_nothing_is_missing().await;
                Ok(Vec::new())
            }
            Part::Machines(_) | Part::Disk(..) | Part::Ssd(_) => Ok(vec![part]),
        }
    }

    /// Fails as many parts as the status allows for reads or for uploads, in addition to the `failed` ones.
    async fn fail_as_promised(&mut self, failed: &[Part]) -> Result<(), String> {
        let claim = self.claim(|_| true).await?;
        let for_uploads = claim.uploads.filter(|_| self.random.chance(1, 3));
        let count = for_uploads.unwrap_or(claim.reads);
        let mut parts = self.parts();
        parts.retain(|part| !failed.contains(part));
        let chosen = self.draw(&mut choices(&parts, count));
        let chosen = chosen.ok_or_else(|| format!("{claim:?} exceeds the parts"))?;
        let truth = self.cluster.network.truth();
        truth.count("parts failed as the status allowed", count);
        let outcome = self
            .check_without(&chosen, claim.uploads >= Some(count))
            .await;
        outcome.map_err(|error| format!("{claim:?} without {failed:?}, but {error}"))
    }

    /// The failure of an SSD is one disk failure, so every promise of one failure includes it.
    async fn fail_an_ssd(&mut self) -> Result<(), String> {
        let claim = self.claim(|claim| !claim.is_degraded).await?;
        if !self.cluster.shape.has_ssds || claim.reads == 0 {
            return Ok(());
        }
        let ssd = Part::Ssd(self.cluster.leader().ok_or("there is no leader")?);
        let outcome = self.check_without(&[ssd], claim.uploads > Some(0)).await;
        outcome.map_err(|error| format!("{claim:?}, but {error}"))
    }

    /// Stops the first machine that `ok-to-stop` allows, just after a disk has died unnoticed.
    async fn stop_as_allowed(&mut self, dead_disk: Option<Part>) -> Result<(), String> {
        self.claim(|claim| !claim.is_degraded).await?;
        // The disks are checked after the last restart.
        tokio::time::sleep(NOTICED).await;
        let mut running = self.running();
        if let Some(disk) = &dead_disk {
            self.fail(disk);
        }
        while let Some(id) = self.draw(&mut running) {
            let answer = self.get(&format!("v1/nodes/{id:016x}/ok-to-stop")).await;
            if answer.unwrap_or_default().get("verdict") == Some(&Value::from("yes")) {
                self.cluster
                    .network
                    .truth()
                    .count(super::Loss::Stop.name(), 1);
                let outcome = self.check_without(&[Part::Machines(vec![id])], true).await;
                return outcome
                    .map_err(|error| format!("ok to stop without {dead_disk:?}, but {error}"));
            }
        }
        self.heal().await
    }

    /// Fails the parts, uses the store, and heals it.
    async fn check_without(&mut self, parts: &[Part], must_write: bool) -> Result<(), String> {
        for part in parts {
            match part {
                // Otherwise the election after the failure of a leader's SSD would begin with the first request.
                Part::Ssd(_) => self.fail_noticeably(part).await,
                Part::Machines(_) | Part::Disk(..) => self.fail(part),
            }
        }
        tokio::time::sleep(NOTICED).await;
        if let Some(wrong) = self.objects.read().await.first() {
            return Err(format!("{wrong} after the failure of {parts:?}"));
        }
        if must_write && !self.write_each_kind().await {
            return Err(format!("an upload fails after the failure of {parts:?}"));
        }
        self.heal().await
    }

    /// Finds a choice of one more failure than promised that makes an object unreadable.
    async fn exceed_the_promise(&mut self) -> Result<(), String> {
        let claim = self.claim(|claim| !claim.is_degraded).await?;
        for choice in choices(&self.parts(), claim.reads + 1) {
            for part in &choice {
                self.fail(part);
            }
            tokio::time::sleep(NOTICED).await;
            if !self.objects.read().await.is_empty() {
                return Ok(());
            }
            self.heal().await?;
        }
        Err(format!("{claim:?}, but one more failure does no harm"))
    }
}

//! Takes the status at its word: whatever it says that the data survives is lost, and every object is read.
//!
//! ```text
//!   a machine is away ── objects are written ── it may return, to a slow repair
//!        ── the status allows the loss of machines or disks ── they are lost ── every object is read
//! ```
//!
//! [`crate::truth`] compares the leader's figures with the disks. This test goes on from there, through the status that
//! operators read, and through the reads of a gateway.

pub(crate) mod layouts;

use std::sync::Arc;
use std::time::Duration;

use cairn_compat_suite::Call;
use cairn_model::limits::REPAIR_RATE_MIN;
use cairn_tests::simulated::transport::{Received, Transport};
use cairn_world::sim::{Fault, FaultOn, SeededRng, SimDisk};
use serde_json::Value;

use crate::clients::new_bytes;
use crate::cluster::Cluster;
use crate::machine::{End, Machine};
use crate::observe;
use crate::sent_objects::SentObjects;

const BUCKET: &str = "simulated-promises";
const OBJECTS: usize = 12;
const TICK: Duration = Duration::from_secs(1);
/// After this time all processes have noticed a failure.
const NOTICED: Duration = Duration::from_secs(30);
/// The status is asked so many times, once per tick, until it allows a loss.
const QUESTIONS: u32 = 90;

/// What the status is asked for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Loss {
    /// As many machines as the data survives.
    Machines,
    /// As many disks as the least protected data survives.
    Disks,
    /// A machine that `ok-to-stop` allows to stop. Writes must go on too.
    Stop,
}

impl Loss {
    pub(crate) const ALL: &[Self] = &[Self::Machines, Self::Disks, Self::Stop];

    fn name(self) -> &'static str {
        match self {
            Self::Machines => "machines lost as the status allowed",
            Self::Disks => "disks lost as the status allowed",
            Self::Stop => "machine stopped as the status allowed",
        }
    }
}

/// Whether the run of this seed begins with the test.
pub(crate) const fn is_drawn(seed: u64) -> bool {
    seed % 8 == 3
}

struct Trial<'a> {
    cluster: &'a mut Cluster,
    transport: &'a dyn Transport,
    random: SeededRng,
    objects: SentObjects,
}

/// Runs the test on a cluster without faults. Returns the errors that it finds.
pub(crate) async fn phase(
    cluster: &mut Cluster,
    transport: &Arc<dyn Transport>,
    seed: u64,
    losses: &[Loss],
) -> Result<Vec<String>, String> {
    cluster.until_level().await?;
    observe::until_mended(cluster).await?;
    let mut trial = Trial {
        cluster,
        transport: transport.as_ref(),
        random: SeededRng::new(seed ^ 0x9807),
        objects: SentObjects::begin(transport, BUCKET).await?,
    };
    for loss in losses.iter().copied() {
        trial.degrade().await?;
        if let Some(lost) = trial.lose(loss).await {
            trial.cluster.network.truth().count(loss.name(), 1);
            tokio::time::sleep(NOTICED).await;
            let mut wrong = trial.objects.read().await;
            if matches!(loss, Loss::Stop) && !trial.write().await {
                wrong.push("a write fails".to_owned());
            }
            if let Some(first) = wrong.first() {
                let count = wrong.len();
                return Ok(vec![format!(
                    "the status allowed the loss of {lost}, but then {first} ({count} errors)"
                )]);
            }
        }
        trial.heal().await?;
    }
    trial.objects.read_and_delete().await
}

fn disks_of(machine: &Machine) -> impl Iterator<Item = &SimDisk> {
    let further = machine.further.iter().map(|one| &one.shards);
    further.chain([&machine.shards])
}

impl Trial<'_> {
    /// Removes a random element.
    fn draw<T>(&mut self, from: &mut Vec<T>) -> Option<T> {
        let index = usize::try_from(self.random.below(from.len().max(1) as u64)).unwrap();
        (index < from.len()).then(|| from.swap_remove(index))
    }

    fn running(&self) -> Vec<u64> {
        self.cluster.nodes.keys().copied().collect()
    }

    /// Writes an object that is stored as copies or as shards. Returns whether it is acknowledged.
    async fn write(&mut self) -> bool {
        let length = 16_384 << self.random.below(4);
        self.objects.send(new_bytes(&mut self.random, length)).await
    }

    /// Writes objects that lack the shards of one machine. The machine usually returns.
    async fn degrade(&mut self) -> Result<(), String> {
        self.cluster.set_repair(REPAIR_RATE_MIN, 0).await?;
        let away = self.draw(&mut self.running()).ok_or("no node runs")?;
        if self.random.chance(1, 2) {
            self.cluster.stop(away).await;
        } else {
            self.cluster.crash(away, End::PowerCut);
        }
        tokio::time::sleep(NOTICED).await;
        for _ in 0..OBJECTS {
            self.write().await;
        }
        if self.random.chance(3, 4) {
            self.cluster.start(away).await?;
            // Until the status has noticed the return, it allows too little to be wrong about the missing shards.
            if self.random.chance(3, 4) {
                self.until_nothing_is_missing().await;
            }
        }
        Ok(())
    }

    async fn until_nothing_is_missing(&self) {
        for _ in 0..QUESTIONS {
            let status = self.get("v1/cluster").await.unwrap_or_default();
            let missing = status.pointer("/survival/missing");
            if missing.and_then(Value::as_array).is_some_and(Vec::is_empty) {
                return;
            }
            tokio::time::sleep(TICK / 10).await;
        }
    }

    /// Loses parts at the first moment at which the status allows that. Returns their description.
    async fn lose(&mut self, loss: Loss) -> Option<String> {
        for _ in 0..QUESTIONS {
            let lost = match loss {
                Loss::Machines => self.lose_machines().await,
                Loss::Disks => self.lose_disks().await,
                Loss::Stop => self.stop_machine().await,
            };
            if lost.is_some() {
                return lost;
            }
            tokio::time::sleep(TICK).await;
        }
        None
    }

    async fn get(&self, path: &str) -> Option<Value> {
        match self.transport.send(0, Call::new("GET", path)).await {
            Received::Answer(answer) if answer.status == 200 => {
                serde_json::from_slice(&answer.body).ok()
            }
            _ => None,
        }
    }

    async fn lose_machines(&mut self) -> Option<String> {
        let status = self.get("v1/cluster").await?;
        let losses = status.pointer("/survival/losses_now")?.as_u64()?;
        let metadata = status.pointer("/survival/metadata")?.as_str()?;
        let mut spares_voter = metadata.ends_with("any 1 of 3 voters");
        let (mut running, mut lost) = (self.running(), Vec::new());
        while (lost.len() as u64) < losses
            && let Some(id) = self.draw(&mut running)
        {
            let is_voter = self.cluster.machines.get(&id)?.voter.is_some();
            if !is_voter || std::mem::take(&mut spares_voter) {
                self.cluster.crash(id, End::PowerCut);
                lost.push(id);
            }
        }
        (!lost.is_empty()).then(|| format!("the machines {lost:?}"))
    }

    async fn stop_machine(&mut self) -> Option<String> {
        let id = self.draw(&mut self.running())?;
        let answer = self.get(&format!("v1/nodes/{id:016x}/ok-to-stop")).await?;
        (answer.get("verdict")? == "yes").then(|| {
            self.cluster.crash(id, End::PowerCut);
            format!("machine {id} with `ok-to-stop`")
        })
    }

    async fn lose_disks(&mut self) -> Option<String> {
        let status = self.get("v1/cluster").await?;
        let classes = status.pointer("/repair/protection")?.as_array()?.iter();
        let spares = classes.map(|class| class.get("spare_disks").and_then(Value::as_u64));
        let losses = spares.min()?.filter(|losses| *losses > 0)?;
        let machines = self.cluster.machines.values();
        let running = machines.filter(|machine| self.cluster.nodes.contains_key(&machine.id));
        let mut disks: Vec<SimDisk> = running.flat_map(disks_of).cloned().collect();
        for _ in 0..losses {
            let disk = self.draw(&mut disks)?;
            for on in [FaultOn::Read, FaultOn::Write] {
                disk.inject(Fault::new(on).lasting());
            }
        }
        Some(format!("{losses} disks"))
    }

    /// Brings all disks and machines back, and waits for the repair.
    async fn heal(&mut self) -> Result<(), String> {
        let ids: Vec<u64> = self.cluster.machines.keys().copied().collect();
        for id in ids {
            let machine = self.cluster.machines.get(&id).unwrap();
            disks_of(machine).for_each(SimDisk::clear_faults);
            if let Some(ssd) = &machine.ssd {
                ssd.repair();
            }
            if let Some(voter) = &machine.voter {
                voter.disk.clear_faults();
            }
            self.cluster.crash(id, End::Kill);
            self.cluster.start(id).await?;
        }
        self.cluster.set_repair(0, 0).await?;
        observe::until_mended(self.cluster).await
    }
}

//! Tests slots that leave their disks and return. A move takes longer than most storms last, so this happens in few of them.
//!
//! ```text
//!   a machine joins ── its disk leaves, so the slots return ── the disk stays after all
//!        ── another node is away until its disk is being emptied ── it returns
//! ```
//!
//! All the time a client writes, the leader is killed now and then, and earlier releases arrive again.

use std::sync::Arc;
use std::time::Duration;

use cairn_model::DiskId;
use cairn_model::limits::{REPAIR_BEGIN_AFTER_MS_MIN, REPAIR_RATE_MIN};
use cairn_tests::simulated::transport::Transport;
use cairn_wire::metadata::ClusterAnswer;
use cairn_world::sim::SeededRng;

use crate::cluster::{Cluster, NODES, VOTERS};
use crate::machine::End;
use crate::sent_objects::SentObjects;
use crate::{look, observe};

const BUCKET: &str = "simulated-round-trip";
/// One of so many seeds begins with this test.
const EVERY: u64 = 4;
/// Number of objects before the first move. At the lowest rate, the shards of a disk then take some seconds.
const OBJECTS: usize = 48;
const TICK: Duration = Duration::from_secs(2);
/// Time limit for each step.
const PATIENCE: Duration = Duration::from_secs(20 * 60);

/// Whether the run of this seed begins with the test.
pub(crate) const fn is_drawn(seed: u64) -> bool {
    seed % EVERY == 1
}

struct RoundTrip<'a> {
    cluster: &'a mut Cluster,
    random: SeededRng,
    objects: SentObjects,
}

/// Runs the test on a new cluster, which has one more machine afterwards. Returns the errors that it finds.
pub(crate) async fn phase(
    cluster: &mut Cluster,
    transport: &Arc<dyn Transport>,
    seed: u64,
) -> Result<Vec<String>, String> {
    let mut trip = RoundTrip {
        cluster,
        random: SeededRng::new(seed ^ 0x70),
        objects: SentObjects::begin(transport, BUCKET).await?,
    };
    for _ in 0..OBJECTS {
        trip.objects.put(&mut trip.random);
        tokio::time::sleep(TICK / 10).await;
    }
    let disk = trip.grow().await?;
    trip.cluster
        .set_repair(REPAIR_RATE_MIN, REPAIR_BEGIN_AFTER_MS_MIN)
        .await?;
    trip.leave_and_stay(disk).await?;
    trip.be_absent().await?;
    trip.cluster.set_repair(0, 0).await?;
    observe::until_mended(trip.cluster).await?;
    let mut wrong = look::healed(trip.cluster).await?;
    wrong.extend(look::released(trip.cluster).await?);
    wrong.extend(trip.objects.read_and_delete().await?);
    Ok(wrong)
}

fn has_slots(view: &ClusterAnswer, disk: DiskId) -> bool {
    let rows = view.partitions.iter();
    rows.flat_map(|row| &row.current)
        .any(|own| own == disk.0.as_slice())
}

impl RoundTrip<'_> {
    /// Adds a machine, and returns its disk when the old disks have released what has moved there.
    async fn grow(&mut self) -> Result<DiskId, String> {
        let id = self.cluster.join(false).await?;
        let disk = self.disk_of(id)?;
        let has_moved = |view: &ClusterAnswer| has_slots(view, disk) && view.moves.is_empty();
        self.until("slots have moved", has_moved).await?;
        // The releases of some runs are not executed before the slots begin to return.
        let is_held = self.random.chance(1, 3);
        self.cluster.network.hold_releases(is_held);
        self.pass_time(10).await?;
        Ok(disk)
    }

    async fn leave_and_stay(&mut self, disk: DiskId) -> Result<(), String> {
        self.cluster.empty_disk(disk).await?;
        self.until("the disk is empty", |view| !has_slots(view, disk))
            .await?;
        self.cluster.network.hold_releases(false);
        self.cluster.network.repeat_releases().await;
        let ticks = self.random.below(5);
        self.pass_time(ticks).await?;
        self.cluster.keep_disk(disk).await?;
        // The next failure hits these moves or follows them.
        let ticks = self.random.below(60);
        self.pass_time(ticks).await
    }

    async fn be_absent(&mut self) -> Result<(), String> {
        let id = VOTERS + 1 + self.random.below(NODES - VOTERS);
        let disk = self.disk_of(id)?;
        self.cluster.crash(id, End::PowerCut);
        let is_absent = |view: &ClusterAnswer| view.absent.iter().any(|one| one == &disk.0[..]);
        self.until("the disk is absent", is_absent).await?;
        // The node returns while its shards are rebuilt, before its slots are cut over, or afterwards.
        let most = *self.random.pick(&[8, 30, 90]).unwrap();
        let ticks = 3 + self.random.below(most);
        self.pass_time(ticks).await?;
        self.cluster.start(id).await?;
        self.until("the disk is back", |view| !is_absent(view))
            .await?;
        self.pass_time(10).await
    }

    fn disk_of(&self, id: u64) -> Result<DiskId, String> {
        let disk = self.cluster.nodes.get(&id).map(|node| node.disk);
        disk.ok_or_else(|| format!("node {id} does not run"))
    }

    async fn until(
        &mut self,
        what: &str,
        is_reached: impl Fn(&ClusterAnswer) -> bool,
    ) -> Result<(), String> {
        let begun = self.cluster.time.elapsed();
        while !is_reached(&self.cluster.cluster().await?) {
            if self.cluster.time.elapsed() - begun > PATIENCE {
                return Err(format!("it takes more than {PATIENCE:?} until {what}"));
            }
            self.tick().await?;
        }
        tracing::info!(what, at = ?self.cluster.time.elapsed(), "round trip");
        Ok(())
    }

    async fn pass_time(&mut self, ticks: u64) -> Result<(), String> {
        for _ in 0..ticks {
            self.tick().await?;
        }
        Ok(())
    }

    async fn tick(&mut self) -> Result<(), String> {
        if self.random.chance(1, 4) {
            self.objects.put(&mut self.random);
        }
        if self.random.chance(1, 8) {
            self.cluster.network.repeat_releases().await;
        }
        let killed = self.cluster.leader().filter(|_| self.random.chance(1, 30));
        if let Some(leader) = killed {
            self.cluster.crash(leader, End::PowerCut);
        }
        tokio::time::sleep(TICK).await;
        if let Some(leader) = killed {
            self.cluster.start(leader).await?;
        }
        self.cluster.network.truth().verdict()
    }
}

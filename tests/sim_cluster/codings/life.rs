//! The life of three machines with four disks each.
//!
//! ```text
//!   2+2 over disks ── 3+3 ── 5+4 ── back to 3+3 ── 5+4, each in the middle of the recoding ── the ack rule
//!        ── a machine and one more disk are lost, and replaced ── a narrower coding ── old tables and shards are gone
//! ```
//!
//! A client writes all the time. During the recodings, machines with slow disks lose power and gateways are killed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_model::DiskId;
use cairn_model::limits::REPAIR_RATE_MIN;
use cairn_tests::simulated::transport::Transport;
use cairn_world::Disk as _;
use cairn_world::sim::{SeededRng, SimDisk};

use crate::clients::new_bytes;
use crate::cluster::{Cluster, FIRST_GATEWAY, GATEWAYS};
use crate::machine::End;
use crate::sent_objects::SentObjects;
use crate::{look, observe};

const BUCKET: &str = "simulated-life";
/// Number of objects before the first change. At the lowest rate, their recoding takes some seconds.
const OBJECTS: usize = 48;
/// The lengths of an object that is stored as copies, and of one that is stored as shards.
const SMALL: usize = 16 << 10;
const LARGE: usize = 128 << 10;
const TICK: Duration = Duration::from_secs(1);
/// After this time all processes have noticed a failure or its end.
const NOTICED: Duration = Duration::from_secs(30);
/// Time limit for each step.
const PATIENCE: Duration = Duration::from_secs(20 * 60);

struct Life<'a> {
    cluster: &'a mut Cluster,
    random: SeededRng,
    objects: SentObjects,
}

/// Runs the test on a new cluster. Returns the errors that it finds.
pub(crate) async fn phase(
    cluster: &mut Cluster,
    transport: &Arc<dyn Transport>,
    seed: u64,
) -> Result<Vec<String>, String> {
    cluster.until_level().await?;
    cluster.set_repair(REPAIR_RATE_MIN, 0).await?;
    let mut life = Life {
        cluster,
        random: SeededRng::new(seed ^ 0x11FE),
        objects: SentObjects::begin(transport, BUCKET).await?,
    };
    for _ in 0..OBJECTS {
        life.objects.put(&mut life.random);
        tokio::time::sleep(TICK / 5).await;
    }
    for coding in ["3+3", "5+4", "3+3"] {
        life.set(coding).await?;
        let outdated = observe::outdated_chunks(life.cluster).await?;
        life.recode_until(outdated * 2 / 3).await?;
    }
    life.widen_behind_cut_lines().await?;
    life.recode_until(0).await?;
    life.mend().await?;
    life.fill_a_machine().await?;
    life.lose_a_machine_and_a_disk().await?;
    let narrower = *life.random.pick(&["2+2", "2+1", "3+2"]).unwrap();
    life.set(narrower).await?;
    life.recode_until(0).await?;
    life.cluster.set_repair(0, 0).await?;
    life.mend().await?;
    let mut wrong = look::quiet(life.cluster).await?;
    wrong.extend(life.objects.read_and_delete().await?);
    Ok(wrong)
}

fn require_none(wrong: Vec<String>, when: &str) -> Result<(), String> {
    wrong.first().map_or(Ok(()), |first| {
        Err(format!("{when}: {first} ({} errors)", wrong.len()))
    })
}

impl Life<'_> {
    fn any_machine(&mut self) -> u64 {
        let ids: Vec<u64> = self.cluster.nodes.keys().copied().collect();
        *self.random.pick(&ids).unwrap()
    }

    async fn is_acknowledged(&mut self, length: usize) -> bool {
        self.objects.send(new_bytes(&mut self.random, length)).await
    }

    async fn set(&mut self, coding: &str) -> Result<(), String> {
        let begun = self.cluster.time.elapsed();
        while let Err(why) = super::set(&self.cluster.metadata(), coding).await {
            if self.cluster.time.elapsed() - begun > PATIENCE {
                return Err(format!("{coding} cannot be set: {why}"));
            }
            tokio::time::sleep(TICK).await;
        }
        tracing::info!(coding, at = ?self.cluster.time.elapsed(), "life");
        Ok(())
    }

    /// Waits until at most so many chunks have an old coding. Faults follow the progress, so that they hit its writes.
    async fn recode_until(&mut self, most: usize) -> Result<(), String> {
        let begun = self.cluster.time.elapsed();
        let slow = self.any_machine();
        self.cluster.network.slow_disks(slow, TICK / 4);
        let mut left = observe::outdated_chunks(self.cluster).await?;
        while left > most {
            if self.cluster.time.elapsed() - begun > PATIENCE {
                return Err(format!("{left} chunks are not recoded after {PATIENCE:?}"));
            }
            if self.random.chance(1, 80) {
                self.objects.put(&mut self.random);
            }
            tokio::time::sleep(TICK / 10).await;
            let before = left;
            left = observe::outdated_chunks(self.cluster).await?;
            if left < before {
                self.disturb(slow).await?;
            }
            self.cluster.network.truth().verdict()?;
        }
        self.cluster.network.slow_disks(slow, Duration::ZERO);
        Ok(())
    }

    async fn disturb(&mut self, slow: u64) -> Result<(), String> {
        if self.random.chance(1, 3) {
            self.cluster.crash(slow, End::PowerCut);
            tokio::time::sleep(TICK).await;
            self.cluster.start(slow).await?;
        } else if self.random.chance(1, 8) {
            tokio::time::sleep(Duration::from_millis(self.random.below(1_500))).await;
            let index = usize::try_from(self.random.below(GATEWAYS)).unwrap();
            self.cluster
                .take_gateway(index)
                .unwrap()
                .kill(&self.cluster.network);
            self.cluster.start_gateway(index);
        }
        Ok(())
    }

    async fn mend(&self) -> Result<(), String> {
        observe::until_mended(self.cluster).await?;
        require_none(look::healed(self.cluster).await?, "after the repair")
    }

    /// Only the gateways miss a machine, so the leader lets the recoding go on. It must not write chunks that the loss of
    /// another machine would destroy, as an upload may.
    async fn widen_behind_cut_lines(&mut self) -> Result<(), String> {
        require_none(self.objects.read().await, "during the recoding")?;
        self.set("5+4").await?;
        let rows = observe::chunk_rows(self.cluster).await?.into_iter();
        let earlier: BTreeSet<Bytes> = rows.map(|row| row.incarnation).collect();
        let hidden = self.any_machine();
        for gateway in FIRST_GATEWAY..FIRST_GATEWAY + GATEWAYS {
            self.cluster.network.cut_way(gateway, hidden);
        }
        let end = self.cluster.time.elapsed() + 2 * NOTICED;
        while self.cluster.time.elapsed() < end {
            tokio::time::sleep(TICK / 2).await;
            for row in observe::chunk_rows(self.cluster).await? {
                let is_wide = row.coding.is_some_and(|coding| coding.data == 5);
                if is_wide && row.missing.len() > 1 && !earlier.contains(&row.incarnation) {
                    let lacking = row.missing.len();
                    return Err(format!(
                        "a chunk was recoded to 5+4 without {lacking} shards"
                    ));
                }
            }
        }
        self.cluster.network.mend_lines();
        Ok(())
    }

    /// A machine that answers and takes no shards is not away, so the six shards of the others are too few.
    async fn fill_a_machine(&mut self) -> Result<(), String> {
        let id = self.any_machine();
        let machine = self.cluster.machines.get(&id).unwrap();
        let further = machine.further.iter().map(|one| &one.shards);
        let disks: Vec<SimDisk> = further.chain([&machine.shards]).cloned().collect();
        let spaces: Vec<_> = disks.iter().map(|disk| disk.space().unwrap()).collect();
        for (disk, space) in disks.iter().zip(&spaces) {
            disk.set_capacity(space.total - space.free);
        }
        tokio::time::sleep(5 * TICK).await;
        let body = new_bytes(&mut self.random, LARGE);
        if self.objects.send(body).await {
            let rows = observe::chunk_rows(self.cluster).await?;
            if rows.iter().any(|row| row.missing.len() > 1) {
                return Err("a write was acknowledged without a machine that answers".to_owned());
            }
        }
        for (disk, space) in disks.iter().zip(&spaces) {
            disk.set_capacity(space.total);
        }
        self.mend().await
    }

    async fn lose_a_machine_and_a_disk(&mut self) -> Result<(), String> {
        let id = self.any_machine();
        let mut lost = self.cluster.nodes.get(&id).unwrap().disks.clone();
        let first = self.cluster.lose(id).unwrap();
        tokio::time::sleep(NOTICED).await;
        for length in [SMALL, SMALL, LARGE, LARGE] {
            if !self.is_acknowledged(length).await {
                return Err(format!(
                    "a write of {length} bytes fails while a machine is away"
                ));
            }
        }
        lost.push(self.replace_a_disk().await?);
        tokio::time::sleep(NOTICED).await;
        require_none(self.objects.read().await, "without a machine and a disk")?;
        for disk in lost {
            self.cluster.give_up(disk).await?;
        }
        self.cluster.join(true).await?;
        if self.random.chance(1, 2) {
            // The recoding and the repair then work on the same chunks.
            self.set("3+3").await?;
        }
        self.mend().await?;
        self.cluster.forget(id, first).await?;
        tokio::time::sleep(NOTICED).await;
        Ok(())
    }

    /// Restarts a machine with an empty disk in the place of its last one, which it returns.
    async fn replace_a_disk(&mut self) -> Result<DiskId, String> {
        let id = self.any_machine();
        let disk = *self.cluster.nodes.get(&id).unwrap().disks.last().unwrap();
        self.cluster.crash(id, End::PowerCut);
        let machine = self.cluster.machines.get_mut(&id).unwrap();
        machine.further.pop();
        machine.add_disk();
        self.cluster.start(id).await?;
        Ok(disk)
    }
}

//! An operator who changes the coding while clients work and faults occur.

pub(crate) mod life;

use std::time::Duration;

use cairn_model::Coding;
use cairn_rpc::{MetadataGroup, MetadataService as _};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{PlanCoding, Query, Refusal};
use cairn_wire::pools::STANDARD;
use cairn_world::sim::SeededRng;
use tokio::task::JoinHandle;

use crate::cluster::{Cluster, ClusterShape};
use crate::faults::Kind as Fault;

/// A server that two more machines have joined, and whose coding does not know of them yet.
pub(crate) const THREE_MACHINES: ClusterShape = ClusterShape {
    machines: 3,
    voters: 3,
    zones: 0,
    disks: 4,
    has_ssds: false,
    coding: "2+2",
    domain: "disk",
};
/// The faults that destroy a machine. A chunk that was written while another one was away would not survive them.
pub(crate) const UNFIT_FAULTS: [Fault; 3] =
    [Fault::MachineLost, Fault::JournalRot, Fault::JournalEmptied];
/// The codings for six machines with one disk, and for three with four. They are few, so that pools are taken up again.
const FOR_ONE_DISK: [&str; 4] = ["4+2", "3+2", "2+2", "3+3"];
const FOR_SEVERAL_DISKS: [&str; 4] = ["5+4", "3+3", "2+1", "7+5"];
/// The longest pauses between two changes, in milliseconds. The short ones end in the middle of a recoding.
const PAUSES_MS: [u64; 3] = [3_000, 20_000, 90_000];

/// Whether the coding changes in the storms of this seed.
pub(crate) const fn is_drawn(seed: u64) -> bool {
    seed % 8 == 6
}

/// Tries once to set a coding that survives the loss of a machine.
async fn set(metadata: &MetadataGroup, coding: &str) -> Result<(), String> {
    let query = Some(Asked::PlanCoding(PlanCoding {
        storage_class: STANDARD.to_owned(),
        coding: Some(Coding::parse(coding).unwrap().into()),
        domain: "node".to_owned(),
        ..PlanCoding::default()
    }));
    let answer = metadata.query(Query { query }).await;
    let Some(Kind::CodingPlan(plan)) = answer.map_err(|error| error.to_string())?.answer else {
        return Err("there is no plan".to_owned());
    };
    let command = Command::SetCoding(plan.command.ok_or(plan.refusal)?);
    let reply = metadata.propose(0, 0, command).await;
    match reply.map_err(|error| error.to_string())?.refusal() {
        Refusal::None => Ok(()),
        refusal => Err(format!("{refusal:?}")),
    }
}

/// Sets the coding that the manual advises for three machines, in a cluster without faults.
pub(crate) async fn set_advised(cluster: &Cluster) -> Result<(), String> {
    set(&cluster.metadata(), "5+4").await
}

/// Changes the coding again and again for some time.
pub(crate) fn keep_changing(
    cluster: &Cluster,
    random: &mut SeededRng,
    lasting: Duration,
) -> JoinHandle<u64> {
    let mut random = SeededRng::new(random.next_u64());
    let metadata = cluster.metadata();
    let codings = if cluster.shape.disks == 1 {
        FOR_ONE_DISK
    } else {
        FOR_SEVERAL_DISKS
    };
    let time = cluster.time;
    let end = time.elapsed() + lasting;
    tokio::spawn(async move {
        let mut changes = 0;
        while time.elapsed() < end {
            let coding = *random.pick(&codings).unwrap();
            let outcome = set(&metadata, coding).await;
            tracing::info!(coding, ?outcome, "another coding");
            changes += u64::from(outcome.is_ok());
            let most = outcome.map_or(PAUSES_MS[0], |()| *random.pick(&PAUSES_MS).unwrap());
            let pause = Duration::from_millis(1 + random.below(most));
            tokio::time::sleep(pause.min(end.saturating_sub(time.elapsed()))).await;
        }
        changes
    })
}

/// Waits for the end of [`keep_changing`], and returns the number of its changes.
pub(crate) async fn count(changes: Option<JoinHandle<u64>>) -> u64 {
    match changes {
        Some(changes) => changes.await.unwrap(),
        None => 0,
    }
}

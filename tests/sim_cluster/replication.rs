//! Replicates a bucket to another one of the same cluster, and compares the two after faults.
//!
//! ```text
//!   writers ── write, tag and delete ──> source ── rule ──> destination <── foreign objects
//!
//!   crashes of all gateways while they copy ─> compare ─> suspended versioning ─> storm ─> heal ─> compare
//! ```
//!
//! In the first part the network is fair, so that no request outlives its gateway and nothing may be copied twice.

mod compare;
mod pair;
mod suspension;
mod writers;

use std::sync::Arc;
use std::time::Duration;

use cairn_tests::simulated::transport::Transport;
use cairn_wire::metadata::GetChanges;
use cairn_world::buggify;
use cairn_world::sim::SeededRng;

use crate::cluster::Cluster;
use crate::faults::{Faults, Kind};
use crate::focus::Focus;
use crate::observe;
use crate::options::Options;
use compare::Copies;
use pair::Pair;
use writers::Writers;

/// One of so many seeds ends with this test.
const EVERY: u64 = 4;
/// How often all gateways crash in the first part.
const CRASHES: usize = 2;
/// Pause between two looks at the destination. It is shorter than the time in which a gateway records a replica.
const LOOK: Duration = Duration::from_millis(25);
/// Time after a crash in which no gateway takes over. Changes pile up, and looks would only cost processor time.
const INTERRUPTED: Duration = Duration::from_secs(20);
/// Time limit for the next replica. Another gateway takes over much earlier.
const NEXT_REPLICA: Duration = Duration::from_secs(60);
const STORM: Duration = Duration::from_secs(45);
/// The faults that can hold up a request until its sender has given up or was replaced.
const DELAYING: [Kind; 7] = [
    Kind::Split,
    Kind::OneWay,
    Kind::LeaderCutOff,
    Kind::GatewayCutOff,
    Kind::Weather,
    Kind::Lag,
    Kind::Pause,
];

/// Whether the run of this seed ends with the test.
pub(crate) const fn is_drawn(seed: u64) -> bool {
    seed.is_multiple_of(EVERY)
}

/// Runs the test, and counts its faults in `faults`. There must be no faults yet. Returns the errors that it finds.
pub(crate) async fn phase(
    cluster: &mut Cluster,
    transport: &Arc<dyn Transport>,
    faults: &mut Faults,
    options: &Options,
) -> Result<Vec<String>, String> {
    *faults.counts.entry("replication").or_default() += 1;
    let mut random = SeededRng::new(options.seed ^ 0x4E91);
    cluster.until_level().await?;
    let pair = Arc::new(Pair::begin(cluster, transport).await?);

    let writers = Writers::begin(&pair, "crashes", &mut random).await?;
    for _ in 0..CRASHES {
        until_copying(cluster, pair.destination).await?;
        if !options.calm {
            crash_gateways(cluster);
        }
        tokio::time::sleep(INTERRUPTED).await;
    }
    writers.request_end();
    let mut wrong = compare::check(&pair, &writers.ended().await?, Copies::One).await?;
    wrong.extend(suspension::check(&pair).await?);
    if !wrong.is_empty() || options.calm {
        return Ok(wrong);
    }

    let focus = Focus {
        kinds: &[Kind::GatewayEnds],
        ..Focus::default()
    };
    let mut own = Faults::draw(random.next_u64(), &focus);
    tracing::info!(faults = ?own.kinds(), "replication");
    let writers = Writers::begin(&pair, "storm", &mut random).await?;
    buggify::begin_with(random.next_u64(), &[], &[]);
    own.storm(cluster, STORM).await;
    writers.request_end();
    buggify::end();
    own.heal(cluster).await?;
    let has_occurred = |kind: &Kind| own.counts.contains_key(kind.name());
    let copies = if DELAYING.iter().any(has_occurred) {
        Copies::Several
    } else {
        Copies::One
    };
    for (name, count) in own.counts {
        *faults.counts.entry(name).or_default() += count;
    }
    let mut wrong = compare::check(&pair, &writers.ended().await?, copies).await?;
    wrong.extend(own.violations);
    Ok(wrong)
}

/// Waits until the next change of the destination.
async fn until_copying(cluster: &Cluster, bucket: u64) -> Result<(), String> {
    let end = observe::changes(cluster, GetChanges::default()).await?;
    let next = GetChanges {
        after: end.position,
        bucket,
        limit: 1,
        since_ms: 0,
    };
    let begun = cluster.time.elapsed();
    while cluster.time.elapsed() - begun < NEXT_REPLICA {
        let page = observe::changes(cluster, next.clone()).await?;
        if !page.changes.is_empty() {
            return Ok(());
        }
        tokio::time::sleep(LOOK).await;
    }
    Err("nothing is replicated although there are no faults".to_owned())
}

/// Kills all gateways and starts them again.
fn crash_gateways(cluster: &mut Cluster) {
    for index in 0..cluster.gateway_times.len() {
        if let Some(gateway) = cluster.take_gateway(index) {
            gateway.kill(&cluster.network);
        }
        cluster.start_gateway(index);
    }
}

//! Counts the round trips between machines that small requests need at a server that is a follower.

use std::time::Duration;

use cairn_compat_suite::Call;
use cairn_tests::simulated::transport::Transport;
use tokio::time::sleep;

use crate::clients::must;
use crate::cluster::Cluster;

/// The counts do not depend on the seed, so only the seed of the full check measures them.
pub(crate) const SEED: u64 = 1;

const BUCKET: &str = "simulated-latency";
const KEY: &str = "simulated-latency/key";
/// All other delays together are much shorter.
const ROUND_TRIP: Duration = Duration::from_millis(100);
/// The cached rows of users and buckets expire in this time.
const PAUSE: Duration = Duration::from_millis(1_300);
const SAMPLES: u8 = 15;

/// Runs the test on a healthy cluster. Returns the requests whose median is too high.
pub(crate) async fn phase(
    cluster: &Cluster,
    transport: &dyn Transport,
) -> Result<Vec<String>, String> {
    must(transport, Call::new("PUT", BUCKET)).await?;
    for node in cluster.nodes.keys() {
        cluster.network.lag(*node, ROUND_TRIP);
    }
    let mut wrong = Vec::new();
    for (name, method, length, pause, most) in [
        ("a PUT of 4 KiB after a pause", "PUT", 4 << 10, PAUSE, 4.0),
        ("a GET after a pause", "GET", 0, PAUSE, 2.0),
        ("a HEAD after a pause", "HEAD", 0, PAUSE, 2.0),
        ("a PUT of 16 KiB", "PUT", 16 << 10, Duration::ZERO, 3.0),
    ] {
        let mut counts = Vec::new();
        for sample in 0..SAMPLES {
            let call = Call::new(method, KEY).body(vec![sample; length]);
            sleep(pause).await;
            let begun = cluster.time.elapsed();
            must(transport, call).await?;
            counts.push((cluster.time.elapsed() - begun).div_duration_f64(ROUND_TRIP));
        }
        counts.sort_by(f64::total_cmp);
        tracing::info!("round trips of {name}: {counts:.1?}");
        let median = counts.get(usize::from(SAMPLES / 2));
        // The fraction is the wait for a heartbeat in flight, which takes less than a round trip, and about half on average.
        if median.is_none_or(|median| median.floor() > most) {
            wrong.push(format!("{name} takes {counts:.1?} round trips, not {most}"));
        }
    }
    cluster.network.mend();
    must(transport, Call::new("DELETE", KEY)).await?;
    must(transport, Call::new("DELETE", BUCKET)).await?;
    Ok(wrong)
}

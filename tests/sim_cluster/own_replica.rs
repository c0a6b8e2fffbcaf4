//! Tests the reads of a server that is a follower. Its gateway is the first one, and the second gateway writes.
//!
//! ```text
//!   healthy: no rows cross the network ── the replica lags ── it recovers ── it hangs ── it recovers
//! ```
//!
//! Every read must return the last write. While the replica fails, reads stay quick, and only a few of them wait for it.

use std::time::Duration;

use cairn_compat_suite::Call;
use cairn_tests::simulated::transport::{Received, Transport};
use tokio::time::sleep;

use crate::clients::must;
use crate::cluster::{Cluster, FIRST_GATEWAY};

const BUCKET: &str = "simulated-own-replica";
const KEY: &str = "simulated-own-replica/key";
/// Reads in each step, and the pause between them.
const READS: u64 = 40;
const PAUSE: Duration = Duration::from_millis(100);
/// After this time, a gateway asks a replica again that has failed.
const RECOVERY: Duration = Duration::from_secs(6);
/// How late a lagging replica gets its entries.
const LAG: Duration = Duration::from_millis(400);
/// How long a read index travels. A write fits into this time.
const ROUND_TRIP: Duration = Duration::from_millis(60);
/// A read that takes longer has waited for the own replica.
const QUICK: Duration = Duration::from_millis(50);
/// No read takes longer.
const LONGEST: Duration = Duration::from_millis(300);

struct Scene<'a> {
    cluster: &'a Cluster,
    transport: &'a dyn Transport,
    /// The voter on the machine of the first gateway.
    voter: u64,
    /// The number in the last acknowledged write.
    written: u64,
    wrong: Vec<String>,
}

/// Runs the test on a new cluster. Returns the errors that it finds.
pub(crate) async fn phase(
    cluster: &Cluster,
    transport: &dyn Transport,
) -> Result<Vec<String>, String> {
    let gateway = cluster.gateways.lock().unwrap().first().cloned().flatten();
    let voter = gateway.and_then(|gateway| gateway.own_voter);
    let voter = voter.filter(|voter| cluster.leader() != Some(*voter));
    let voter = voter.ok_or("the first gateway is not on the machine of a follower")?;
    let node = cluster.nodes.get(&voter).ok_or("the voter does not run")?;
    must(transport, Call::new("PUT", BUCKET)).await?;
    let mut scene = Scene {
        cluster,
        transport,
        voter,
        written: 0,
        wrong: Vec::new(),
    };
    scene.write().await?;
    scene.read_locally("at first").await?;
    scene.list_with_one_read_index().await?;

    cluster.network.lag(voter, LAG);
    scene.write_while_a_read_index_travels().await?;
    scene.read_elsewhere("lags").await?;
    cluster.network.mend();
    scene.read_locally("after the lag").await?;

    node.process.pause();
    let outcome = scene.read_elsewhere("hangs").await;
    node.process.resume();
    outcome?;
    scene.read_locally("after the hang").await?;
    must(transport, Call::new("DELETE", KEY)).await?;
    must(transport, Call::new("DELETE", BUCKET)).await?;
    Ok(scene.wrong)
}

impl Scene<'_> {
    async fn write(&mut self) -> Result<(), String> {
        self.written += 1;
        let call = Call::new("PUT", KEY).body(self.written.to_string().into_bytes());
        match self.transport.send(1, call).await {
            Received::Answer(answer) if answer.status == 200 => Ok(()),
            other => Err(format!("PUT {KEY} through the second gateway: {other:?}")),
        }
    }

    /// Reads the key at the server, and returns how long that took.
    async fn read(&self) -> Result<Duration, String> {
        let (begun, written) = (self.cluster.time.elapsed(), self.written.to_string());
        match self.transport.send(0, Call::new("GET", KEY)).await {
            Received::Answer(answer) if answer.body == written.as_bytes() => {
                Ok(self.cluster.time.elapsed() - begun)
            }
            other => Err(format!(
                "a read at a follower does not return write {written}: {other:?}"
            )),
        }
    }

    async fn read_locally(&mut self, when: &str) -> Result<(), String> {
        let network = &self.cluster.network;
        sleep(RECOVERY).await;
        network.take_remote_lookups(FIRST_GATEWAY);
        for _ in 0..READS {
            self.read().await?;
            sleep(PAUSE).await;
        }
        // An entry of the background work can arrive late, and send the reads elsewhere for a moment.
        let remote = network.take_remote_lookups(FIRST_GATEWAY);
        if remote > READS / 2 {
            self.wrong.push(format!(
                "{when}, other replicas answer {remote} of {READS} reads at a healthy follower"
            ));
        }
        Ok(())
    }

    async fn read_elsewhere(&mut self, fault: &str) -> Result<(), String> {
        let mut times = Vec::new();
        for _ in 0..READS {
            self.write().await?;
            times.push(self.read().await?);
            sleep(PAUSE).await;
        }
        let waited = times.iter().filter(|time| **time > QUICK).count() as u64;
        if waited > READS / 5 || times.iter().any(|time| *time > LONGEST) {
            self.wrong.push(format!(
                "reads wait for an own replica that {fault}: {times:?}"
            ));
        }
        Ok(())
    }

    /// A listing queries its bucket and its objects. The quickest listing has not waited for an earlier read index.
    async fn list_with_one_read_index(&mut self) -> Result<(), String> {
        self.cluster
            .network
            .delay_answers(self.voter, ROUND_TRIP / 2);
        let mut quickest = Duration::MAX;
        for _ in 0..10 {
            let begun = self.cluster.time.elapsed();
            must(self.transport, Call::new("GET", BUCKET)).await?;
            quickest = quickest.min(self.cluster.time.elapsed() - begun);
            sleep(PAUSE).await;
        }
        self.cluster.network.mend();
        if quickest >= ROUND_TRIP {
            self.wrong.push(format!(
                "a listing takes {quickest:?}, which is more than one read index"
            ));
        }
        Ok(())
    }

    /// The first read requests a read index. The second read begins after a write, and before that index arrives.
    async fn write_while_a_read_index_travels(&mut self) -> Result<(), String> {
        let (network, transport) = (&self.cluster.network, self.transport);
        for _ in 0..5 {
            sleep(RECOVERY).await;
            // This fills the caches of both gateways, so that each read needs only one query.
            transport.send(1, Call::new("GET", KEY)).await;
            self.read().await?;
            network.delay_answers(self.voter, ROUND_TRIP);
            let second = async {
                sleep(ROUND_TRIP / 4).await;
                self.write().await?;
                self.read().await
            };
            let (_, second) = tokio::join!(transport.send(0, Call::new("GET", KEY)), second);
            network.delay_answers(self.voter, Duration::ZERO);
            second?;
        }
        Ok(())
    }
}

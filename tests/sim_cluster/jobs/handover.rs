//! Tests a gateway that loses a job in the middle of a step. Its machine is suspended together with its clock, so that it
//! does not notice this when it goes on, long after another gateway has completed the job.
//!
//! ```text
//!   one gateway   half of the first job ── suspended ─────────────────────── other requests ── goes on: nothing may change
//!   the other                               first job ── second job ── done ──┘
//! ```

use std::time::Duration;

use super::scene::{Order, Scene};
use super::{FIRST_GROUP, Jobs, KEPT, PAUSING, TAGGED, rule};
use crate::cluster::{Cluster, FIRST_GATEWAY};
use crate::gateway::gateway_name;
use crate::observe;

const NAME: &str = "simulated-handover";
const FIRST: &str = "handed-over";
const SECOND: &str = "after-the-handover";
/// Requests to the gateway before the job goes on. The first one tells it that its session has ended, and another one
/// begins a new session.
const REQUESTS: usize = 3;
/// Time in which the gateway goes on with what it was doing.
const GOES_ON: Duration = Duration::from_secs(20);

impl Jobs {
    /// Runs the test. Returns the errors that it finds.
    pub(super) async fn handover(&mut self, cluster: &Cluster) -> Result<Vec<String>, String> {
        let random = &mut self.random;
        let scene = Scene::begin(cluster, &self.transport, NAME, &[TAGGED], random).await?;
        scene.request_end();
        let first = Order::tag(FIRST, PAUSING);
        scene.submit(Some(0), first, random).await?;
        scene.until_changing(cluster, FIRST).await?;
        tokio::time::sleep(FIRST_GROUP).await;
        let holder = observe::job(cluster, FIRST).await?.gateway;
        let (index, other) = if holder == gateway_name(FIRST_GATEWAY + 1) {
            (1, 0)
        } else {
            (0, 1)
        };
        let gateways = cluster.gateways.lock().unwrap().clone();
        let gateway = gateways.get(index).and_then(Option::as_ref);
        let gateway = gateway.ok_or("there is no gateway")?;
        gateway.suspend();
        scene.until_done(Some(other), FIRST, random).await?;
        let second = Order::tag(SECOND, 100);
        scene.submit(Some(other), second, random).await?;
        scene.until_done(Some(other), SECOND, random).await?;
        gateway.resume();
        let key = format!("{}0", KEPT.0);
        for _ in 0..REQUESTS {
            scene.replace(Some(index), &key, random).await;
        }
        tokio::time::sleep(GOES_ON).await;
        scene.check(cluster, rule(), self.has_leapt).await
    }
}

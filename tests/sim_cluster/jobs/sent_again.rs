//! Tests commands of a job that are lost, and that the gateway sends again much later. A job that had ended before would
//! undo what has happened since.
//!
//! ```text
//!   half of the first job ── its next commands are lost ── one is sent again after two minutes ── first job is done ── second job
//!                                                              the first job has to wait for it ──┘
//! ```

use std::time::Duration;

use cairn_membership::timeouts;
use cairn_model::limits;
use cairn_world::buggify;

use super::scene::{Order, Scene};
use super::{Jobs, PAUSING, TAGGED, rule};
use crate::cluster::Cluster;
use crate::network::Weather;
use crate::points;

const NAME: &str = "simulated-sent-again";
const FIRST: &str = "sent-again";
const SECOND: &str = "after-all-commands";
/// Time in which the job sends the rest of its commands.
const LOST: Duration = Duration::from_secs(2);
/// Time after which the gateway has noticed that there is no answer.
const NOTICED: Duration = timeouts::METADATA.saturating_add(Duration::from_secs(2));
/// Time after which it has sent all commands again.
const SENT_AGAIN: Duration = Duration::from_secs(limits::SESSION_EXPIRY_SECS + 30);
/// The gateway pauses before it sends a command again.
const POINTS: &[&str] = &["outcome-asked-late"];

impl Jobs {
    /// Runs the test. Returns the errors that it finds.
    pub(super) async fn sent_again(&mut self, cluster: &Cluster) -> Result<Vec<String>, String> {
        let random = &mut self.random;
        let scene = Scene::begin(cluster, &self.transport, NAME, &[TAGGED], random).await?;
        scene.request_end();
        let first = Order::tag(FIRST, PAUSING);
        scene.submit(None, first, random).await?;
        scene.until_changing(cluster, FIRST).await?;
        points::begin(POINTS)?;
        cluster.network.set_weather(Weather {
            loses_commands: true,
            ..Weather::fair()
        });
        tokio::time::sleep(LOST).await;
        cluster.network.set_weather(Weather::fair());
        tokio::time::sleep(NOTICED).await;
        buggify::end();
        let sent_again = cluster.time.elapsed() + SENT_AGAIN;
        scene.until_done(None, FIRST, random).await?;
        let second = Order::tag(SECOND, 100);
        scene.submit(None, second, random).await?;
        scene.until_done(None, SECOND, random).await?;
        let left = sent_again.saturating_sub(cluster.time.elapsed());
        tokio::time::sleep(left).await;
        scene.check(cluster, rule(), self.has_leapt).await
    }
}

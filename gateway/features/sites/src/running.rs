//! Starts and stops the tasks of a gateway that talk to other sites.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_rpc::sites::SiteNetwork;
use cairn_telemetry::Registry;
use tokio::task::JoinSet;

use crate::exchange::Exchange;
use crate::{holder, metrics, offers, tuning};

impl Exchange {
    /// Answers other sites, pulls from them and updates the metrics, for as long as the future is polled. The work has tasks
    /// of its own, so that it does not delay the keep-alives of sessions.
    #[boxed]
    pub async fn keep(self: &Arc<Self>, registry: &Registry) {
        self.guard_writes();
        let mut tasks = JoinSet::new();
        tasks.spawn(crate::healing::publish_hints(Arc::clone(self)));
        let Ok(network) = self.network() else {
            let metrics = async {
                self.is_site.notified().await;
                metrics::run(self, registry).await;
            };
            tokio::join!(self.watch_state(), metrics);
            return;
        };
        tasks.spawn(Arc::clone(self).serve(Arc::clone(network)));
        tasks.spawn(holder::run(Arc::clone(self)));
        tasks.spawn(offers::run(Arc::clone(self)));
        tokio::join!(self.watch_state(), metrics::run(self, registry));
    }

    async fn serve(self: Arc<Self>, network: Arc<dyn SiteNetwork>) {
        let mut keys = self.key.subscribe();
        let error = loop {
            let Ok(key) = self.key().await else {
                self.service.clock.sleep(tuning::MEMBERS_VALID).await;
                continue;
            };
            let public = key.public();
            let is_replaced =
                keys.wait_for(|now| now.as_ref().is_some_and(|(_, now)| now.public() != public));
            tokio::select! {
                biased;
                error = network.serve(&key, self.server()) => break error,
                () = async { drop(is_replaced.await) } => {}
            }
        };
        tracing::error!(%error, "this gateway does not answer other sites");
    }

    /// Stops pulling, and lets another gateway take over.
    #[boxed]
    pub async fn stop(&self) {
        self.stop.send_replace(true);
        drop(self.running.lock().await);
    }
}

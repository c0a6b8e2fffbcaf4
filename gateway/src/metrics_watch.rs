//! Keeps the metrics up to date that come from the metadata.

use std::collections::BTreeMap;
use std::sync::Mutex;

use cairn_model::NodeId;
use cairn_model::quota::QuotaHolder;
use cairn_s3::Timestamp;
use cairn_wire::metadata as wire;
use cairn_world::StepOutcome;

use crate::state::AppState;
use crate::tuning;

/// Updates the metrics of the cluster, and adds to the history of the load, which has no gaps in an idle process.
pub(crate) async fn watch_status(inner: &AppState) {
    let last_owed = Mutex::default();
    let sample = async {
        loop {
            let now = Timestamp::from_millis(inner.clock.wall());
            let owed = *cairn_world::lock(&last_owed);
            inner.metrics.sample(now, inner.service.transferred(), owed);
            inner.clock.tick(tuning::STATUS_EVERY).await;
        }
    };
    tokio::join!(show_status(inner, &last_owed), sample);
}

/// Reads the status of a metadata replica regularly. `last_owed` gets the number of chunks that wait for repair.
async fn show_status(inner: &AppState, last_owed: &Mutex<Option<u64>>) {
    let (service, metrics, clock) = (&inner.service, &inner.metrics, &inner.clock);
    let metadata = &service.path.metadata;
    let task = service.tasks.task("cluster-metrics");
    loop {
        let answers = metadata.answers_within(tuning::READY_PATIENCE).await;
        let mut owed = None;
        let status = metadata.status(wire::GetStatus {}).await;
        task.end_with(&status);
        match status {
            Ok(mut status) => {
                owed = status.work.as_ref().map(|work| work.owed);
                // A leader that has lost its majority still reports itself as the leader.
                if !answers {
                    status.leader = 0;
                }
                metrics.show_cluster(&status, &addresses(inner).await);
            }
            Err(_) => {
                metrics.no_status();
                let own = own_health(inner);
                metrics.show_faults(own.as_slice(), &addresses(inner).await);
            }
        }
        let cluster = if answers {
            service.cluster().cluster_info().await.ok()
        } else {
            None
        };
        metrics.show_repair(cluster.as_ref());
        *cairn_world::lock(last_owed) = owed;
        clock.next_round(tuning::STATUS_EVERY).await;
    }
}

/// The faults of this process, which are known without the metadata.
fn own_health(inner: &AppState) -> Option<wire::NodeHealth> {
    let board = inner.service.health.get()?;
    let faults = board.faults().into_iter();
    Some(wire::NodeHealth {
        node: inner.node?.0,
        silent_ms: 0,
        health: Some(wire::Health {
            faults: faults.map(cairn_rpc::health::message).collect(),
            process: cairn_rpc::health::process_usage(board),
            ..wire::Health::default()
        }),
    })
}

async fn addresses(inner: &AppState) -> BTreeMap<NodeId, String> {
    let view = inner.service.path.views.get().await;
    view.map(|view| view.addresses().clone())
        .unwrap_or_default()
}

/// Updates the metrics of the largest buckets and accounts regularly.
pub(crate) async fn watch_usage(inner: &AppState) {
    let (service, metrics, clock) = (&inner.service, &inner.metrics, &inner.clock);
    let task = service.tasks.task("usage-metrics");
    // A gateway that has just started may not reach the metadata yet.
    clock.sleep(tuning::STATUS_EVERY).await;
    loop {
        let mut outcome = StepOutcome::Idle;
        for holders in [QuotaHolder::Bucket, QuotaHolder::Account] {
            match service.largest(holders, tuning::USAGE_SERIES).await {
                Ok(usages) => metrics.show_usage(holders, &usages),
                Err(error) => {
                    tracing::debug!(%error, "the usage cannot be read now");
                    outcome = StepOutcome::Failed(error.to_string());
                }
            }
        }
        task.end(outcome);
        clock.next_round(tuning::USAGE_EVERY).await;
    }
}

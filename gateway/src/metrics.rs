//! The metrics of the gateway and of the cluster.
//!
//! ```text
//!   every response ──> cairn_requests_total{operation,status}, cairn_request_seconds{operation}
//!   every 15 s ──────> status of a metadata replica ──> Raft, nodes, disks, pending work
//!              ├─────> the leader ──> protection, bytes to go, capacity
//!              └─────> the load of the last hour
//!   every minute ────> the largest buckets and accounts
//! ```

mod cluster;
mod faults;
pub(crate) mod names;
pub(crate) mod processes;
mod repair;
mod usage;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, RwLock};
use std::time::Duration;

use cairn_admin::history::{History, Totals};
use cairn_api::usage::Usage;
use cairn_model::NodeId;
use cairn_model::quota::QuotaHolder;
use cairn_s3::Timestamp;
use cairn_service::cluster::ClusterInfo;
use cairn_telemetry::{Buckets, Counter, Gauge, Histogram, Metric, Registry, catalog};
use cairn_world::{read_lock, write_lock};

use cairn_wire::metadata::{NodeHealth, StatusAnswer};

use cairn_data::session::Occupied;

/// The metrics of the gateway, in the registry of the process.
#[derive(Debug)]
pub(crate) struct Metrics {
    registry: Arc<Registry>,
    /// The number of open connections.
    pub(crate) connections: Gauge,
    sessions: Gauge,
    held: Gauge,
    oldest: Gauge,
    oldest_held: Gauge,
    /// The series by operation and status, so that a request does not lock the registry.
    answers: RwLock<BTreeMap<(&'static str, u16), Answers>>,
    /// The load of the last hour.
    pub(crate) history: Arc<History>,
}

/// The series for the responses to one operation with one status.
#[derive(Debug)]
struct Answers {
    count: Counter,
    /// The histogram, which all statuses of an operation share.
    took: Histogram,
}

impl Answers {
    fn add(&self, took: Duration) {
        self.count.increment();
        self.took.observe_duration(took);
    }
}

impl Metrics {
    pub(crate) fn new(registry: Arc<Registry>) -> Self {
        Self {
            connections: catalog::CONNECTIONS.series(&registry, []),
            sessions: catalog::SESSIONS_OPEN.series(&registry, []),
            held: catalog::SESSION_BYTES.series(&registry, []),
            oldest: catalog::SESSION_OLDEST_SECONDS.series(&registry, []),
            oldest_held: catalog::SESSION_OLDEST_BYTES.series(&registry, []),
            answers: RwLock::default(),
            history: Arc::default(),
            registry,
        }
    }

    /// Counts a response. The operations are constants, so the number of series is limited.
    pub(crate) fn answered(&self, operation: &'static str, status: u16, took: Duration) {
        let key = (operation, status);
        if let Some(answers) = read_lock(&self.answers).get(&key) {
            return answers.add(took);
        }
        let made = self.answers_of(operation, status);
        write_lock(&self.answers)
            .entry(key)
            .or_insert(made)
            .add(took);
    }

    fn answers_of(&self, operation: &'static str, status: u16) -> Answers {
        let status = status.to_string();
        let registry = &self.registry;
        Answers {
            count: catalog::REQUESTS_TOTAL.series(registry, [operation, &status]),
            took: catalog::REQUEST_SECONDS.series(registry, Buckets::LATENCY, [operation]),
        }
    }

    /// Adds the present counters to the history of the load. `received` and `sent` are the object bytes since the start
    /// of the process, and `owed` is the number of chunks that wait for repair.
    pub(crate) fn sample(&self, at: Timestamp, (received, sent): (u64, u64), owed: Option<u64>) {
        let mut totals = Totals {
            received,
            sent,
            ..Totals::default()
        };
        let all = read_lock(&self.answers);
        let mut counted = "";
        for ((operation, status), answers) in all.iter() {
            let count = answers.count.get();
            totals.requests += count;
            totals.errors += if *status >= 500 { count } else { 0 };
            // All statuses of an operation share the histogram.
            if *operation != counted {
                counted = *operation;
                for (index, (bound, below)) in answers.took.cumulative().enumerate() {
                    match totals.took.get_mut(index) {
                        Some((_, sum)) => *sum += below,
                        None => totals.took.push((bound, below)),
                    }
                }
            }
        }
        drop(all);
        self.history.add(at, totals, owed);
    }

    /// Updates the metrics of the sessions.
    pub(crate) fn show(&self, now: &Occupied) {
        self.sessions.set(shown(now.sessions));
        self.held.set(shown(now.bytes));
        self.oldest.set(shown(now.oldest.as_secs()));
        self.oldest_held.set(shown(now.oldest_bytes));
    }

    /// Updates the metrics of the cluster from the status of a metadata replica and the addresses of the nodes.
    pub(crate) fn show_cluster(&self, status: &StatusAnswer, addresses: &BTreeMap<NodeId, String>) {
        cluster::show(&self.registry, status, addresses);
        self.show_faults(&status.health, addresses);
    }

    /// Replaces the metrics of faults, clocks and processes.
    pub(crate) fn show_faults(
        &self,
        processes: &[NodeHealth],
        addresses: &BTreeMap<NodeId, String>,
    ) {
        faults::show(&self.registry, processes, addresses);
        processes::show_nodes(&self.registry, processes, addresses);
    }

    /// Replaces the metrics of the repair and of the capacity. `None` removes them, because they are not known.
    pub(crate) fn show_repair(&self, cluster: Option<&ClusterInfo>) {
        let repair = cluster.and_then(|cluster| cluster.repair.as_ref());
        repair::show(&self.registry, repair);
        let capacity = cluster.and_then(|cluster| cluster.capacity.as_ref());
        repair::show_capacity(&self.registry, capacity);
        let tolerance = cluster.and_then(|cluster| cluster.tolerance.as_ref());
        repair::show_tolerance(&self.registry, tolerance);
        let is_unreleased = cluster.map(|info| info.cluster.is_unreleased);
        repair::show_release(&self.registry, is_unreleased);
    }

    /// Records that the metadata does not respond.
    pub(crate) fn no_status(&self) {
        cluster::show_none(&self.registry);
    }

    /// Replaces the metrics of what buckets or accounts contain.
    pub(crate) fn show_usage(&self, holders: QuotaHolder, usages: &[Usage]) {
        usage::show(&self.registry, holders, usages);
    }

    /// Returns the registry of the process.
    pub(crate) fn registry(&self) -> &Arc<Registry> {
        &self.registry
    }
}

/// The value of a gauge for a number.
fn shown(number: impl TryInto<i64>) -> i64 {
    number.try_into().unwrap_or(i64::MAX)
}

/// Replaces all series of a metric. Each has the values of its labels and its number.
fn replace<const N: usize>(
    registry: &Registry,
    metric: &Metric<Gauge, N>,
    series: impl IntoIterator<Item = ([String; N], impl TryInto<i64>)>,
) {
    let mut kept = BTreeSet::new();
    for (values, number) in series {
        let gauge = metric.series(registry, values.each_ref().map(String::as_str));
        gauge.set(shown(number));
        kept.insert(Vec::from(values));
    }
    metric.retain(registry, &kept);
}

/// The labels `node` and `address` of a process.
fn node_labels(node: u64, addresses: &BTreeMap<NodeId, String>) -> [String; 2] {
    let address = addresses.get(&NodeId(node)).cloned();
    [format!("{node:016x}"), address.unwrap_or_default()]
}

#[cfg(test)]
mod monitoring_tests;

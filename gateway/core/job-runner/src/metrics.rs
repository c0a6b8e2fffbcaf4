//! What the jobs of a kind have done on this gateway.

use cairn_telemetry::{Counter, Gauge, Registry};

use super::kind::Tally;

/// The metrics of a kind of job.
#[derive(Debug)]
pub(super) struct Metrics {
    /// The jobs that this gateway works on.
    pub(super) active: Gauge,
    objects: Counter,
    bytes: Counter,
    failures: Counter,
}

impl Metrics {
    pub(super) fn new(registry: &Registry, kind: &str) -> Self {
        let labels = [("kind", kind)];
        let active = "Jobs that this gateway works on.";
        let objects = "Objects that jobs have processed on this gateway.";
        let bytes = "Length of the objects that jobs have processed on this gateway.";
        let failures = "Objects for which jobs have failed on this gateway.";
        Self {
            active: registry.gauge("cairn_jobs_active", active, &labels),
            objects: registry.counter("cairn_job_objects_total", objects, &labels),
            bytes: registry.counter("cairn_job_bytes_total", bytes, &labels),
            failures: registry.counter("cairn_job_failures_total", failures, &labels),
        }
    }

    pub(super) fn add(&self, tally: &Tally) {
        self.objects.add(tally.objects);
        self.bytes.add(tally.bytes);
        let failures = u64::try_from(tally.failures.len()).unwrap_or(u64::MAX);
        self.failures.add(failures);
    }
}

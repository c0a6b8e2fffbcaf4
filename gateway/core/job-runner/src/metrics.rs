//! What the jobs of a kind have done on this gateway.

use cairn_telemetry::{Counter, Gauge, Registry, catalog};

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
        Self {
            active: catalog::JOBS_ACTIVE.series(registry, [kind]),
            objects: catalog::JOB_OBJECTS_TOTAL.series(registry, [kind]),
            bytes: catalog::JOB_BYTES_TOTAL.series(registry, [kind]),
            failures: catalog::JOB_FAILURES_TOTAL.series(registry, [kind]),
        }
    }

    pub(super) fn add(&self, tally: &Tally) {
        self.objects.add(tally.objects);
        self.bytes.add(tally.bytes);
        let failures = u64::try_from(tally.failures.len()).unwrap_or(u64::MAX);
        self.failures.add(failures);
    }
}

//! The metrics of a target.

use cairn_telemetry::{Counter, Gauge, Registry, catalog};

/// The metrics of a target.
#[derive(Debug)]
pub(super) struct Metrics {
    /// Messages that the target has taken.
    pub(super) delivered: Counter,
    /// Attempts that failed.
    pub(super) failed: Counter,
    /// The number of times that changes were missing in the change log.
    pub(super) gaps: Counter,
    /// How old the oldest event is that this gateway has to deliver.
    pub(super) lag: Gauge,
}

impl Metrics {
    pub(super) fn new(registry: &Registry, target: &str) -> Self {
        Self {
            delivered: catalog::NOTIFICATIONS_DELIVERED_TOTAL.series(registry, [target]),
            failed: catalog::NOTIFICATIONS_FAILED_TOTAL.series(registry, [target]),
            gaps: catalog::NOTIFICATION_GAPS_TOTAL.series(registry, [target]),
            lag: catalog::NOTIFICATION_LAG_SECONDS.series(registry, [target]),
        }
    }
}

//! The metrics of a target.

use cairn_telemetry::{Counter, Gauge, Registry};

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
        let labels = [("target", target)];
        let delivered = "Notifications that a target has taken.";
        let failed = "Attempts to deliver a notification that failed.";
        let gaps =
            "Times that notifications were lost because the change log did not have them any more.";
        let lag = "Age of the oldest notification that this gateway still has to deliver.";
        Self {
            delivered: registry.counter("cairn_notifications_delivered_total", delivered, &labels),
            failed: registry.counter("cairn_notifications_failed_total", failed, &labels),
            gaps: registry.counter("cairn_notification_gaps_total", gaps, &labels),
            lag: registry.gauge("cairn_notification_lag_seconds", lag, &labels),
        }
    }
}

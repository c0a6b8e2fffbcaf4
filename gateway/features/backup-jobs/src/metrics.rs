//! The metrics of backups. Every gateway reports all targets.

use std::collections::BTreeSet;

use cairn_api::backups::{BackupStatus, BackupTargetStatus};
use cairn_telemetry::{Gauge, Metric, Registry, catalog};

/// A gauge, and how to read its value. Without a value there is no series.
type Series = (Metric<Gauge, 1>, fn(&BackupTargetStatus) -> Option<u64>);

const OF_TARGETS: [Series; 5] = [
    (catalog::BACKUP_AGE_SECONDS, |target| {
        Some(target.age_seconds)
    }),
    (catalog::BACKUP_INTERVAL_SECONDS, |target| {
        Some(target.schedule.as_ref()?.every_seconds)
    }),
    (catalog::BACKUP_FAILED, |target| {
        Some(u64::from(target.failure.is_some()))
    }),
    (catalog::BACKUP_DAMAGED, |target| {
        Some(target.damaged_backups)
    }),
    (catalog::BACKUP_MAINTENANCE_FAILED, |target| {
        Some(u64::from(target.maintenance_failure.is_some()))
    }),
];

/// Replaces all series.
pub(crate) fn show(registry: &Registry, status: &BackupStatus) {
    let shown = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
    for (metric, value) in OF_TARGETS {
        let mut names = BTreeSet::new();
        for target in &status.targets {
            if let Some(value) = value(target) {
                metric.series(registry, [&target.target]).set(shown(value));
                names.insert(vec![target.target.clone()]);
            }
        }
        metric.retain(registry, &names);
    }
    let targets = status.targets.iter();
    let holds = targets.filter_map(|target| target.running.as_ref()?.hold_seconds);
    // A hold in its first second must not look like none.
    let longest = holds.max().map_or(0, |seconds| seconds.max(1));
    let gauge = catalog::BACKUP_HOLD_SECONDS.series(registry, []);
    gauge.set(shown(longest));
}

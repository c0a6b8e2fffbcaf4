//! The metrics of replication. Every gateway shows the numbers of the whole cluster.

use std::collections::BTreeSet;

use cairn_telemetry::Registry;

use crate::report::RuleReport;
use crate::{Replicator, tuning};

/// The name and the help text of a metric, and how to read its value. Without a value there is no series.
type Series = (&'static str, &'static str, fn(&RuleReport) -> Option<u64>);

const GAUGES: [Series; 4] = [
    (
        "cairn_replication_pending_changes",
        "Changes that wait for the replication rule. There is no series while this is not known.",
        |rule| rule.pending_changes,
    ),
    (
        "cairn_replication_pending_bytes",
        "Bytes that wait for the replication rule.",
        |rule| rule.pending_bytes,
    ),
    (
        "cairn_replication_lag_seconds",
        "Age of the oldest change that waits for the replication rule, or 0.",
        |rule| Some(rule.lag_seconds),
    ),
    (
        "cairn_replication_failures",
        "Versions that the replication rule could not copy.",
        |rule| Some(rule.failures),
    ),
];

const COUNTERS: [Series; 3] = [
    (
        "cairn_replication_skipped_versions_total",
        "Versions and delete markers that the replication rule selects and has left out.",
        |rule| Some(rule.skipped_versions),
    ),
    (
        "cairn_replication_copied_versions_total",
        "Versions and delete markers that the replication rule has copied.",
        |rule| Some(rule.copied_versions),
    ),
    (
        "cairn_replication_copied_bytes_total",
        "Bytes that the replication rule has copied.",
        |rule| Some(rule.copied_bytes),
    ),
];

fn signed(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

/// Replaces the series of the rules.
fn show(registry: &Registry, rules: &[RuleReport]) {
    // These have no names of buckets, so every client of the metrics sees them.
    let (lags, failures) = (
        rules.iter().map(|one| one.lag_seconds),
        rules.iter().map(|one| one.failures),
    );
    let help = "Age of the oldest change that waits for any replication rule, or 0.";
    registry
        .gauge("cairn_replication_highest_lag_seconds", help, &[])
        .set(signed(lags.max().unwrap_or(0)));
    let help = "Versions that replication rules could not copy.";
    registry
        .gauge("cairn_replication_all_failures", help, &[])
        .set(signed(failures.sum()));
    let gauges = GAUGES.iter().map(|series| (series, false));
    for ((name, help, value), is_counter) in
        gauges.chain(COUNTERS.iter().map(|series| (series, true)))
    {
        let mut shown = BTreeSet::new();
        for rule in rules.iter().take(tuning::METRICS_RULES) {
            let Some(value) = value(rule) else {
                continue;
            };
            let labels = [
                ("bucket", rule.bucket.as_str()),
                ("rule", rule.rule.as_str()),
            ];
            if is_counter {
                let counter = registry.counter(name, help, &labels);
                // A rule that was created again counts from 0. Its series is dropped, and begins again with the next look.
                let Some(more) = value.checked_sub(counter.get()) else {
                    continue;
                };
                counter.add(more);
            } else {
                registry.gauge(name, help, &labels).set(signed(value));
            }
            shown.insert(vec![rule.bucket.clone(), rule.rule.clone()]);
        }
        registry.retain(name, &shown);
    }
}

/// Updates the metrics regularly.
pub(crate) async fn keep(replicator: &Replicator, registry: &Registry) {
    show(registry, &[]);
    loop {
        replicator.service.clock.sleep(tuning::METRICS_EVERY).await;
        match replicator.report_all().await {
            Ok(rules) => show(registry, &rules),
            Err(error) => tracing::debug!(%error, "the numbers of replication cannot be read now"),
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_telemetry::prometheus;

    use super::*;

    #[test]
    fn an_unknown_number_has_no_series_and_neither_has_a_removed_rule() {
        let registry = Registry::new();
        let rule = RuleReport {
            bucket: "a".to_owned(),
            rule: "b".to_owned(),
            lag_seconds: 9,
            copied_bytes: 7,
            ..RuleReport::default()
        };
        for _ in 0..2 {
            show(&registry, std::slice::from_ref(&rule));
        }
        let text = prometheus::render(&registry);
        assert!(
            text.contains("cairn_replication_copied_bytes_total{bucket=\"a\",rule=\"b\"} 7\n"),
            "{text}"
        );
        assert!(
            text.contains("cairn_replication_highest_lag_seconds 9\n"),
            "{text}"
        );
        assert!(
            !text.contains("cairn_replication_pending_changes{"),
            "{text}"
        );
        show(&registry, &[]);
        assert!(!prometheus::render(&registry).contains("bucket=\"a\""));
    }
}

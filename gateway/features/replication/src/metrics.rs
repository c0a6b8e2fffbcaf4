//! The metrics of replication. Every gateway shows the numbers of the whole cluster.

use std::collections::BTreeSet;

use cairn_telemetry::Registry;

use crate::report::RuleReport;
use crate::{Replicator, tuning};

/// A metric of each rule.
struct Series {
    name: &'static str,
    help: &'static str,
    /// Without a value there is no series.
    value: fn(&RuleReport) -> Option<u64>,
}

const GAUGES: [Series; 4] = [
    Series {
        name: "cairn_replication_pending_changes",
        help: "Changes that wait for the replication rule. There is no series while this is not known.",
        value: |rule| rule.pending_changes,
    },
    Series {
        name: "cairn_replication_pending_bytes",
        help: "Bytes that wait for the replication rule.",
        value: |rule| rule.pending_bytes,
    },
    Series {
        name: "cairn_replication_lag_seconds",
        help: "Age of the oldest change that waits for the replication rule, or 0.",
        value: |rule| Some(rule.lag_seconds),
    },
    Series {
        name: "cairn_replication_failures",
        help: "Versions that the replication rule could not copy.",
        value: |rule| Some(rule.failures),
    },
];

const COUNTERS: [Series; 3] = [
    Series {
        name: "cairn_replication_skipped_versions_total",
        help: "Versions and delete markers that the replication rule selects and has left out.",
        value: |rule| Some(rule.skipped_versions),
    },
    Series {
        name: "cairn_replication_copied_versions_total",
        help: "Versions and delete markers that the replication rule has copied.",
        value: |rule| Some(rule.copied_versions),
    },
    Series {
        name: "cairn_replication_copied_bytes_total",
        help: "Bytes that the replication rule has copied.",
        value: |rule| Some(rule.copied_bytes),
    },
];

fn signed(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

/// Replaces the series of the rules.
fn show(registry: &Registry, rules: &[RuleReport]) {
    // These have no names of buckets, so every client of the metrics sees them.
    let lags = rules.iter().map(|one| one.lag_seconds);
    let failures = rules.iter().map(|one| one.failures);
    let help = "Age of the oldest change that waits for any replication rule, or 0.";
    registry
        .gauge("cairn_replication_highest_lag_seconds", help, &[])
        .set(signed(lags.max().unwrap_or(0)));
    let help = "Versions that replication rules could not copy.";
    registry
        .gauge("cairn_replication_all_failures", help, &[])
        .set(signed(failures.sum()));
    let gauges = GAUGES.iter().map(|series| (series, false));
    for (Series { name, help, value }, is_counter) in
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
pub(crate) async fn run(replicator: &Replicator, registry: &Registry) {
    show(registry, &[]);
    let status = replicator.service.tasks.task("replication-metrics");
    loop {
        replicator.service.clock.sleep(tuning::METRICS_EVERY).await;
        let rules = replicator.report_all().await;
        status.end_with(&rules);
        match rules {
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

//! The metrics of replication. Every gateway shows the numbers of the whole cluster.

use std::collections::BTreeSet;

use cairn_telemetry::{Counter, Gauge, Metric, Registry, catalog};

use crate::RuleReport;
use crate::{Replicator, tuning};

/// A metric of each rule.
struct Series<S> {
    metric: Metric<S, 2>,
    /// Without a value there is no series.
    value: fn(&RuleReport) -> Option<u64>,
}

const GAUGES: [Series<Gauge>; 4] = [
    Series {
        metric: catalog::REPLICATION_PENDING_CHANGES,
        value: |rule| rule.pending_changes,
    },
    Series {
        metric: catalog::REPLICATION_PENDING_BYTES,
        value: |rule| rule.pending_bytes,
    },
    Series {
        metric: catalog::REPLICATION_LAG_SECONDS,
        value: |rule| Some(rule.lag_seconds),
    },
    Series {
        metric: catalog::REPLICATION_FAILURES,
        value: |rule| Some(rule.failures),
    },
];

const COUNTERS: [Series<Counter>; 3] = [
    Series {
        metric: catalog::REPLICATION_SKIPPED_VERSIONS_TOTAL,
        value: |rule| Some(rule.skipped_versions),
    },
    Series {
        metric: catalog::REPLICATION_COPIED_VERSIONS_TOTAL,
        value: |rule| Some(rule.copied_versions),
    },
    Series {
        metric: catalog::REPLICATION_COPIED_BYTES_TOTAL,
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
    catalog::REPLICATION_HIGHEST_LAG_SECONDS
        .series(registry, [])
        .set(signed(lags.max().unwrap_or(0)));
    catalog::REPLICATION_ALL_FAILURES
        .series(registry, [])
        .set(signed(failures.sum()));
    let rules = rules.iter().take(tuning::METRICS_RULES);
    for Series { metric, value } in GAUGES {
        let mut shown = BTreeSet::new();
        for rule in rules.clone() {
            let Some(value) = value(rule) else {
                continue;
            };
            let gauge = metric.series(registry, [&rule.bucket, &rule.rule]);
            gauge.set(signed(value));
            shown.insert(vec![rule.bucket.clone(), rule.rule.clone()]);
        }
        metric.retain(registry, &shown);
    }
    for Series { metric, value } in COUNTERS {
        let mut shown = BTreeSet::new();
        for rule in rules.clone() {
            let Some(value) = value(rule) else {
                continue;
            };
            let counter = metric.series(registry, [&rule.bucket, &rule.rule]);
            // A rule that was created again counts from 0. Its series is dropped, and begins again with the next look.
            let Some(more) = value.checked_sub(counter.get()) else {
                continue;
            };
            counter.add(more);
            shown.insert(vec![rule.bucket.clone(), rule.rule.clone()]);
        }
        metric.retain(registry, &shown);
    }
}

/// Updates the metrics regularly.
pub(crate) async fn run(replicator: &Replicator, registry: &Registry) {
    show(registry, &[]);
    let status = replicator.service.tasks.task("replication-metrics");
    loop {
        replicator
            .service
            .clock
            .next_round(tuning::METRICS_EVERY)
            .await;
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

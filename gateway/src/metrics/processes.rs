//! Metrics of the resources that processes use. Storage nodes have no HTTP port, so gateways report for them.

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::NodeId;
use cairn_telemetry::{Gauge, Metric, Registry, catalog};
use cairn_wire::metadata::{NodeHealth, ProcessUsage};

use super::{node_labels, replace, shown};

/// A value that is exported for this process under its conventional name, and for each node.
struct UsageGauge {
    own: Metric<Gauge, 0>,
    of_node: Metric<Gauge, 2>,
    read: fn(&ProcessUsage) -> u64,
}

const GAUGES: [UsageGauge; 4] = [
    UsageGauge {
        own: catalog::PROCESS_START_TIME_SECONDS,
        of_node: catalog::NODE_START_TIME_SECONDS,
        read: |usage| usage.started_ms / 1_000,
    },
    UsageGauge {
        own: catalog::PROCESS_RESIDENT_MEMORY_BYTES,
        of_node: catalog::NODE_RESIDENT_MEMORY_BYTES,
        read: |usage| usage.resident_bytes,
    },
    UsageGauge {
        own: catalog::PROCESS_OPEN_FDS,
        of_node: catalog::NODE_OPEN_FDS,
        read: |usage| usage.open_files,
    },
    UsageGauge {
        own: catalog::PROCESS_MAX_FDS,
        of_node: catalog::NODE_MAX_FDS,
        read: |usage| usage.open_files_max,
    },
];

fn cpu_nanos(usage: &ProcessUsage) -> u64 {
    usage.cpu_ms.saturating_mul(1_000_000)
}

/// Updates the series of this process.
pub(crate) fn show_own(registry: &Registry, usage: &ProcessUsage) {
    for gauge in GAUGES {
        gauge
            .own
            .series(registry, [])
            .set(shown((gauge.read)(usage)));
    }
    let cpu = catalog::PROCESS_CPU_SECONDS_TOTAL.series(registry, []);
    cpu.raise_to(cpu_nanos(usage));
}

/// Replaces the series of the nodes.
pub(super) fn show_nodes(
    registry: &Registry,
    reports: &[NodeHealth],
    addresses: &BTreeMap<NodeId, String>,
) {
    let usages = reports.iter().filter_map(|report| {
        let usage = report.health.as_ref()?.process?;
        Some((node_labels(report.node, addresses), usage))
    });
    for UsageGauge { of_node, read, .. } in GAUGES {
        let series = usages.clone().map(|(labels, usage)| (labels, read(&usage)));
        replace(registry, &of_node, series);
    }
    let mut kept = BTreeSet::new();
    for ([node, address], usage) in usages {
        let cpu = catalog::NODE_CPU_SECONDS_TOTAL.series(registry, [&node, &address]);
        cpu.mirror(cpu_nanos(&usage));
        kept.insert(vec![node, address]);
    }
    catalog::NODE_CPU_SECONDS_TOTAL.retain(registry, &kept);
}

#[cfg(test)]
mod tests {
    use cairn_telemetry::prometheus::render;
    use cairn_wire::metadata::Health;

    use super::*;

    #[test]
    fn the_series_follow_a_restart_and_end_when_the_node_reports_nothing() {
        let registry = Registry::new();
        let show = |process| {
            let health = Some(Health {
                process,
                ..Health::default()
            });
            let report = NodeHealth {
                node: 0x2a,
                silent_ms: 0,
                health,
            };
            show_nodes(
                &registry,
                &[report],
                &[(NodeId(0x2a), "m2:9100".to_owned())].into(),
            );
            render(&registry)
        };
        let labels = r#"{node="000000000000002a",address="m2:9100"}"#;
        for (started_ms, cpu_ms, start, cpu) in
            [(5_000, 61_250, 5, "61.25"), (90_000, 30, 90, "0.03")]
        {
            let text = show(Some(ProcessUsage {
                started_ms,
                cpu_ms,
                ..ProcessUsage::default()
            }));
            for line in [
                format!("cairn_node_start_time_seconds{labels} {start}\n"),
                format!("cairn_node_cpu_seconds_total{labels} {cpu}\n"),
            ] {
                assert!(text.contains(&line), "{text}");
            }
        }
        assert!(!show(None).contains(labels));
    }
}

//! Metrics of what the processes report about their own health.

use std::collections::BTreeMap;

use cairn_model::NodeId;
use cairn_telemetry::{Registry, catalog};
use cairn_wire::metadata::NodeHealth;

use super::{node_labels, replace};

/// Replaces the series of faults and of clocks.
pub(super) fn show(
    registry: &Registry,
    processes: &[NodeHealth],
    addresses: &BTreeMap<NodeId, String>,
) {
    let (mut faults, mut clocks) = (Vec::new(), Vec::new());
    for process in processes {
        let Some(health) = &process.health else {
            continue;
        };
        let [node, address] = node_labels(process.node, addresses);
        for fault in &health.faults {
            let labels = [&node, &address, &fault.kind, &fault.part];
            faults.push((labels.map(String::clone), 1));
        }
        clocks.extend(health.clock_ahead_ms.map(|ms| ([node, address], ms)));
    }
    replace(registry, &catalog::FAULT, faults);
    replace(registry, &catalog::NODE_CLOCK_OFFSET_MILLISECONDS, clocks);
}

#[cfg(test)]
mod tests {
    use cairn_telemetry::prometheus::render;
    use cairn_wire::metadata::{Fault, Health};

    use super::*;

    #[test]
    fn a_fault_has_a_series_for_as_long_as_it_is_reported() {
        let registry = Registry::new();
        let process = NodeHealth {
            node: 0x2a,
            silent_ms: 0,
            health: Some(Health {
                faults: vec![Fault {
                    kind: "shard-disk".to_owned(),
                    part: "/mnt/\"d\n".to_owned(),
                    ..Fault::default()
                }],
                clock_ahead_ms: Some(-7),
                ..Health::default()
            }),
        };
        let addresses = [(NodeId(0x2a), "m2:9100".to_owned())].into();
        show(&registry, &[process], &addresses);
        let text = render(&registry);
        let machine = r#"node="000000000000002a",address="m2:9100""#;
        for line in [
            format!(r#"cairn_fault{{{machine},kind="shard-disk",part="/mnt/\"d\n"}} 1"#),
            format!("cairn_node_clock_offset_milliseconds{{{machine}}} -7"),
        ] {
            assert!(text.lines().any(|seen| seen == line), "{line}: {text}");
        }
        show(&registry, &[], &addresses);
        assert!(!render(&registry).contains("m2:9100"));
    }
}

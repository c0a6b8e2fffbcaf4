//! Metrics of what the processes report about their own health.

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::NodeId;
use cairn_telemetry::{Registry, catalog};
use cairn_wire::metadata::NodeHealth;

/// Replaces the series of faults and of clocks.
pub(super) fn show(
    registry: &Registry,
    processes: &[NodeHealth],
    addresses: &BTreeMap<NodeId, String>,
) {
    let (mut faults, mut clocks) = (BTreeSet::new(), BTreeSet::new());
    for process in processes {
        let Some(health) = &process.health else {
            continue;
        };
        let node = format!("{:016x}", process.node);
        let address = addresses.get(&NodeId(process.node));
        let address = address.map(String::as_str).unwrap_or_default();
        for fault in &health.faults {
            let labels = [node.as_str(), address, &fault.kind, &fault.part];
            catalog::FAULT.series(registry, labels).set(1);
            faults.insert(labels.map(str::to_owned).to_vec());
        }
        if let Some(ahead_ms) = health.clock_ahead_ms {
            let labels = [node.as_str(), address];
            let offset = catalog::NODE_CLOCK_OFFSET_MILLISECONDS.series(registry, labels);
            offset.set(ahead_ms);
            clocks.insert(labels.map(str::to_owned).to_vec());
        }
    }
    catalog::FAULT.retain(registry, &faults);
    catalog::NODE_CLOCK_OFFSET_MILLISECONDS.retain(registry, &clocks);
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

//! The faulty parts that the processes have reported, each with its machine.

use cairn_api::cluster::ClusterFault;
use cairn_api::states::{ClusterFaultKind, FaultCause};
use cairn_wire::metadata as wire;
use cairn_world::FaultKind;

use crate::info::data_directory;

const AFTER_LOSS: &str = "Replace the disk as in the runbook \"Replace a failed disk\", or restart the process without this directory";

/// Lists the faults in a status. A single server has no nodes in `cluster`.
pub(super) fn all(cluster: &wire::ClusterAnswer, status: &wire::StatusAnswer) -> Vec<ClusterFault> {
    let mut all = Vec::new();
    for process in &status.health {
        let faults = process.health.iter().flat_map(|health| &health.faults);
        all.extend(faults.map(|fault| {
            let mut fault = fault.clone();
            if let Some(why) = departure(process.node, &fault, cluster, status) {
                fault.remedy = format!("{why}. {AFTER_LOSS}");
            }
            describe(process.node, &cluster.nodes, &fault)
        }));
    }
    all.sort_by(|one, other| (&one.address, &one.node).cmp(&(&other.address, &other.node)));
    all
}

fn describe(node: u64, members: &[wire::Node], fault: &wire::Fault) -> ClusterFault {
    let member = members.iter().find(|member| member.node == node);
    let has_address = |member: &wire::Node| member.address == fault.part;
    let machine = match member {
        None => String::new(),
        Some(member) if member.address.is_empty() => format!("node {node:016x}: "),
        Some(member) => format!("{}: ", member.address),
    };
    let kind = ClusterFaultKind::named(&fault.kind);
    let subject = match kind {
        ClusterFaultKind::Clock
        | ClusterFaultKind::MetadataErasure
        | ClusterFaultKind::Resource
        | ClusterFaultKind::Variable
        | ClusterFaultKind::Ldap => fault.part.clone(),
        ClusterFaultKind::Link if member.is_some_and(has_address) => "incoming calls".to_owned(),
        ClusterFaultKind::Link if members.iter().any(has_address) => {
            format!("link to {}", fault.part)
        }
        // An address that is not committed yet can be that of the process or of a peer.
        ClusterFaultKind::Link => format!("address {}", fault.part),
        _ => format!("{} {}", kind.name().replace('-', " "), fault.part),
    };
    let address = member.map(|member| member.address.clone());
    ClusterFault {
        node: format!("{node:016x}"),
        address: address.unwrap_or_default(),
        kind,
        cause: (!fault.cause.is_empty()).then(|| FaultCause::named(&fault.cause)),
        part: fault.part.clone(),
        problem: fault.problem.clone(),
        remedy: fault.remedy.clone(),
        warning: format!("{machine}{subject}: {}. {}", fault.problem, fault.remedy),
    }
}

/// Says why the store no longer uses the shard disk of a fault. The node of the disk does not know that, and waits for the
/// disk to recover.
fn departure(
    node: u64,
    fault: &wire::Fault,
    cluster: &wire::ClusterAnswer,
    status: &wire::StatusAnswer,
) -> Option<&'static str> {
    if fault.kind != FaultKind::ShardDisk.name() || cluster.partitions.is_empty() {
        return None;
    }
    let report = status.nodes.iter().find(|report| report.node == node)?;
    let mut disks = report.disks.iter().filter(|one| !one.disk.is_empty());
    let found = disks.find(|one| data_directory(one) == fault.part)?;
    if cluster
        .leaving
        .iter()
        .any(|one| one.lost && one.disk == found.disk)
    {
        Some("The disk was declared lost, and is not used even if it works again")
    } else if cluster.disks.iter().all(|one| one.disk != found.disk) {
        Some("The disk is not part of the store, and no data depends on it")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warning(address: Option<&str>, kind: &str, part: &str) -> String {
        let member = |node, address: &str| wire::Node {
            node,
            address: address.to_owned(),
            ..Default::default()
        };
        let members = address.map(|address| vec![member(7, address), member(8, "m1:9100")]);
        let fault = wire::Fault {
            kind: kind.to_owned(),
            part: part.to_owned(),
            problem: "it hangs".to_owned(),
            remedy: "Check it".to_owned(),
            ..Default::default()
        };
        let status = wire::StatusAnswer {
            health: vec![wire::NodeHealth {
                node: 7,
                silent_ms: 0,
                health: Some(wire::Health {
                    faults: vec![fault],
                    ..Default::default()
                }),
            }],
            ..Default::default()
        };
        let cluster = wire::ClusterAnswer {
            nodes: members.unwrap_or_default(),
            ..Default::default()
        };
        all(&cluster, &status).remove(0).warning
    }

    #[test]
    fn the_status_knows_the_kinds_that_processes_report() {
        for (reported, known) in [
            (FaultKind::Clock, ClusterFaultKind::Clock),
            (FaultKind::Resource, ClusterFaultKind::Resource),
            (FaultKind::Variable, ClusterFaultKind::Variable),
            (FaultKind::Ldap, ClusterFaultKind::Ldap),
            (FaultKind::OpenId, ClusterFaultKind::OpenId),
            (FaultKind::MetadataDisk, ClusterFaultKind::MetadataDisk),
            (
                FaultKind::MetadataErasure,
                ClusterFaultKind::MetadataErasure,
            ),
            (FaultKind::ShardDisk, ClusterFaultKind::ShardDisk),
            (FaultKind::Link, ClusterFaultKind::Link),
            (FaultKind::SlowPeer, ClusterFaultKind::SlowPeer),
            (FaultKind::Import, ClusterFaultKind::Import),
            (FaultKind::Credentials, ClusterFaultKind::Credentials),
        ] {
            assert_eq!(ClusterFaultKind::named(reported.name()), known);
        }
        for (reported, known) in [
            (FaultKind::MetadataCopy, FaultCause::MissingCopy),
            (FaultKind::MetadataSpace, FaultCause::LowSpace),
        ] {
            assert_eq!(FaultCause::named(reported.cause()), known);
        }
    }

    #[test]
    fn a_warning_names_the_machine_the_part_and_the_remedy() {
        assert_eq!(
            warning(Some("m2:9100"), "shard-disk", "/mnt/d3"),
            "m2:9100: shard disk /mnt/d3: it hangs. Check it"
        );
        assert_eq!(
            warning(Some(""), "link", "m1:9100"),
            "node 0000000000000007: link to m1:9100: it hangs. Check it"
        );
        assert_eq!(
            warning(None, "resource", "file descriptors"),
            "file descriptors: it hangs. Check it"
        );
    }

    #[test]
    fn a_node_that_nobody_can_call_has_no_link_to_itself() {
        assert_eq!(
            warning(Some("m2:9100"), "link", "m2:9100"),
            "m2:9100: incoming calls: it hangs. Check it"
        );
        assert_eq!(
            warning(Some("m2:9100"), "link", "new:9100"),
            "m2:9100: address new:9100: it hangs. Check it"
        );
    }

    #[test]
    fn nobody_is_told_to_wait_for_a_lost_or_removed_disk() {
        let id = || vec![3_u8; 16].into();
        let health = wire::Health {
            faults: vec![wire::Fault {
                kind: "shard-disk".to_owned(),
                part: "/mnt/d3".to_owned(),
                problem: "it hangs".to_owned(),
                remedy: "Wait".to_owned(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let status = wire::StatusAnswer {
            health: vec![wire::NodeHealth {
                node: 7,
                silent_ms: 0,
                health: Some(health),
            }],
            nodes: vec![wire::NodeStatus {
                node: 7,
                disks: vec![wire::DiskStatus {
                    disk: id(),
                    directory: "/mnt/d3/shards".to_owned(),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let remedy = |cluster: &wire::ClusterAnswer| all(cluster, &status).remove(0).remedy;
        let mut cluster = wire::ClusterAnswer {
            partitions: vec![wire::PartitionRow::default()],
            ..Default::default()
        };
        assert!(remedy(&cluster).starts_with("The disk is not part of the store"));
        cluster.disks.push(wire::Disk {
            disk: id(),
            ..Default::default()
        });
        assert_eq!(remedy(&cluster), "Wait");
        cluster.leaving.push(wire::LeavingDisk {
            disk: id(),
            lost: true,
        });
        assert!(remedy(&cluster).starts_with("The disk was declared lost"));
        assert!(remedy(&cluster).ends_with(AFTER_LOSS));
    }
}

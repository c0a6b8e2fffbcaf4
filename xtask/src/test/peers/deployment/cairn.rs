//! Runs `cairn server`, alone or as the machines of a cluster, or storage nodes behind a gateway.

use std::path::Path;
use std::process::Command;

use cairn_harness::scratch::output_of;
use serde_json::Value;

use super::{ACCESS_KEY, CERTIFICATES, Deployment, SECRET_KEY, StoreMachine};
use crate::test::peers::layout::ErasureCoding;

/// The storage nodes that vote.
const VOTERS: usize = 3;

pub(in crate::test::peers) fn start(
    store: &mut Deployment,
    program: &Path,
    coding: Option<ErasureCoding>,
    memory: Option<&str>,
) -> Result<(), String> {
    let machines = store.machines.clone();
    let is_cluster = machines.len() > 1;
    for (index, machine) in machines.iter().enumerate() {
        let mut server = command(store, program);
        server.arg("server").args(&machine.directories);
        server.args(["--console", "off", "--listen", &machine.s3_address]);
        server.args(memory.map(|memory| format!("--memory={memory}")));
        if store.tls {
            server.args(["--certs-dir", CERTIFICATES]);
        }
        if is_cluster {
            server.args(["--advertise", &machine.node_address]);
            server.args(["--node-listen", &machine.node_address]);
            if index == 0 {
                let issue = |other: &StoreMachine| format!("--issue=server={}.token", other.name);
                server.args(["--failure-domain", "node"]);
                server.args(machines.iter().skip(1).map(issue));
            } else {
                server.arg(format!("--token-file={}.token", machine.name));
            }
        } else {
            server.args(coding.map(|coding| format!("--coding={coding}")));
        }
        store.spawn(&mut server)?;
    }
    store.wait_for_health("/health/writes")?;
    match coding {
        Some(coding) if is_cluster => set_coding(store, program, coding),
        _ => Ok(()),
    }
}

/// Runs a storage node on each machine, and a gateway on the first.
pub(in crate::test::peers) fn start_nodes(
    store: &mut Deployment,
    program: &Path,
    coding: ErasureCoding,
) -> Result<(), String> {
    let machines = store.machines.clone();
    let first = machines.first().ok_or("a store needs a machine")?;
    for (index, machine) in machines.iter().enumerate() {
        let mut node = command(store, program);
        node.arg("storage-node").args(&machine.directories);
        node.args(["--advertise", &machine.node_address]);
        node.args(["--listen", &machine.node_address]);
        if index == 0 {
            node.args(["--init", "--issue=gateway=gateway.token"]);
            node.arg(format!("--coding={coding}"));
            for other in 1..machines.len() {
                let votes = if other < VOTERS { "+metadata" } else { "" };
                node.arg(format!("--issue=storage{votes}={other}.token"));
            }
        } else {
            node.arg(format!("--token-file={index}.token"));
            node.args((index < VOTERS).then_some("--metadata"));
        }
        store.spawn(&mut node)?;
    }
    let mut gateway = command(store, program);
    gateway.args(["gateway", "gateway", "--token-file=gateway.token"]);
    gateway.args(["--console", "off", "--listen", &first.s3_address]);
    if store.tls {
        gateway.args(["--certs-dir", CERTIFICATES]);
    }
    store.spawn(&mut gateway)?;
    store.endpoints = 1;
    let mut cluster = command(store, program);
    cluster.args(["admin", "--endpoint", &first.url, "cluster", "--json"]);
    store.wait_for(|| check_members(&output_of(&mut cluster)?, VOTERS, machines.len()))?;
    store.wait_for_health("/health/writes")
}

/// Sets the coding when all machines have joined. Each machine gets the command, because it would otherwise write with
/// the first coding for up to ten seconds.
fn set_coding(store: &mut Deployment, program: &Path, coding: ErasureCoding) -> Result<(), String> {
    let machines = store.machines.clone();
    let disks = machines
        .iter()
        .map(|machine| machine.directories.len())
        .sum();
    for machine in &machines {
        let admin = ["admin", "--endpoint", &machine.url];
        let mut cluster = command(store, program);
        cluster.args(admin).args(["cluster", "--json"]);
        store.wait_for(|| check_members(&output_of(&mut cluster)?, machines.len(), disks))?;
        let change = ["coding", "set", &coding.to_string()];
        // An impossible coding fails at once. The change itself is repeated, because a cluster refuses it while it changes.
        output_of(
            command(store, program)
                .args(admin)
                .args(change)
                .arg("--dry-run"),
        )?;
        let mut set = command(store, program);
        set.args(admin).args(change);
        store.wait_for(|| output_of(&mut set))?;
    }
    store.wait_for_health("/health/writes")
}

/// A cluster accepts writes before all its machines vote, and would be too fast then.
fn check_members(json: &str, voters: usize, disks: usize) -> Result<(), String> {
    let cluster: Value = serde_json::from_str(json).map_err(|why| why.to_string())?;
    let count = |list: &str, field: &str| {
        let all = cluster
            .get(list)
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        all.filter(|one| one.get(field) == Some(&Value::Bool(true)))
            .count()
    };
    let voting = count("nodes", "votes");
    let ready = count("disks", "ready");
    if voting == voters && ready == disks {
        Ok(())
    } else {
        Err(format!(
            "{voting} machines vote, and {ready} disks are ready"
        ))
    }
}

/// The URL of a machine that does not lead the metadata.
pub(in crate::test::peers) fn follower(
    store: &Deployment,
    program: &Path,
) -> Result<String, String> {
    let first = store.machines.first().ok_or("a store needs a machine")?;
    let words = ["admin", "--endpoint", &first.url, "cluster", "--json"];
    let json = output_of(command(store, program).args(words))?;
    let cluster: Value = serde_json::from_str(&json).map_err(|why| why.to_string())?;
    let mut nodes = cluster
        .get("nodes")
        .and_then(Value::as_array)
        .into_iter()
        .flatten();
    let leader = nodes.find(|node| node.get("leads") == Some(&Value::Bool(true)));
    let address = leader.and_then(|node| node.get("address")?.as_str());
    let address = address.ok_or("the cluster has no leader")?;
    let follower = store
        .machines
        .iter()
        .find(|machine| machine.node_address != address);
    Ok(follower.ok_or("the cluster has no follower")?.url.clone())
}

fn command(store: &Deployment, program: &Path) -> Command {
    let mut command = store.command(program);
    command.env("CAIRN_ROOT_ACCESS_KEY", ACCESS_KEY);
    command.env("CAIRN_ROOT_SECRET_KEY", SECRET_KEY);
    command.envs(store.certificate().map(|file| ("CAIRN_CACERT", file)));
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_is_measured_only_with_all_voters_and_disks() {
        let json = r#"{"nodes":[{"votes":true},{"votes":false}],"disks":[{"ready":true}]}"#;
        assert!(check_members(json, 1, 1).is_ok());
        assert!(check_members(json, 2, 1).is_err());
        assert!(check_members(json, 1, 2).is_err());
    }
}

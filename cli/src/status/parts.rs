//! The tables of machines and disks in `cairn status`.

use std::collections::BTreeMap;

use cairn_api::cluster::{Cluster, Disk, Node};
use cairn_api::health::{Member, ONLINE};
use cairn_api::names::PartNames;
use cairn_api::repair::Repair;
use cairn_placement::amounts::{duration, rate, size};

use super::screen::{Detail, Screen, ScreenLine};
use crate::console::printable;

/// The rows of each table that fit on one screen.
const ROWS_MAX: usize = 6;

struct PartRow<'a> {
    name: &'a str,
    state: &'a str,
    cells: Vec<String>,
    /// The cells that only `cairn admin cluster` shows.
    details: Vec<String>,
}

pub(super) fn add(screen: &mut Screen, cluster: &Cluster, detail: Detail) {
    let names = PartNames::of(cluster);
    let mut of_machines = vec![
        "machine",
        "state",
        "role",
        "disks online",
        "used",
        "free",
        "version",
    ];
    let mut of_disks = vec!["disk", "state", "used", "free", "size"];
    if detail == Detail::WithIds {
        of_machines.extend(["address", "zone", "id"]);
        of_disks.extend(["type", "partitions", "id"]);
    }
    if !cluster.is_single_server() {
        let rows = cluster
            .nodes
            .iter()
            .map(|node| machine_row(cluster, node, &names));
        add_table(screen, of_machines, rows.collect(), detail);
    }
    let rows = cluster.disks.iter().map(|disk| PartRow {
        name: names.get(&disk.id),
        state: cluster.disk_state(disk),
        cells: [disk.used, free(disk), disk.total.filter(|total| *total > 0)]
            .map(amount)
            .into(),
        details: vec![
            disk.kind.clone().unwrap_or_default(),
            disk.partitions.to_string(),
            disk.id.clone(),
        ],
    });
    add_table(screen, of_disks, rows.collect(), detail);
}

/// Adds what a server without a quorum knows about the other machines.
pub(super) fn add_members(screen: &mut Screen, members: &[Member], detail: Detail) {
    let rows = members.iter().map(|member| PartRow {
        name: &member.address,
        state: member.state(),
        cells: vec![if member.votes { "voter" } else { "member" }.to_owned()],
        details: Vec::new(),
    });
    add_table(
        screen,
        vec!["machine", "state", "role"],
        rows.collect(),
        detail,
    );
}

fn add_table(
    screen: &mut Screen,
    headings: Vec<&'static str>,
    mut rows: Vec<PartRow<'_>>,
    detail: Detail,
) {
    if rows.is_empty() {
        return;
    }
    rows.sort_by_key(|row| (row.state == ONLINE, row.name));
    let hidden = if detail == Detail::OneScreen && rows.len() > ROWS_MAX + 1 {
        rows.split_off(ROWS_MAX)
    } else {
        Vec::new()
    };
    screen.text("");
    screen.0.push(ScreenLine::Headings(headings));
    for mut row in rows {
        if detail == Detail::WithIds {
            row.cells.append(&mut row.details);
        }
        let cells = [row.name, row.state]
            .into_iter()
            .chain(row.cells.iter().map(String::as_str));
        screen.text(cells.map(printable).collect::<Vec<_>>().join("\t"));
    }
    if !hidden.is_empty() {
        let online = hidden.iter().filter(|row| row.state == ONLINE).count();
        screen.text(format!(
            "... and {} more, of which {online} are online. `cairn status --all` lists them.",
            hidden.len()
        ));
    }
}

fn machine_row<'a>(cluster: &Cluster, node: &'a Node, names: &'a PartNames) -> PartRow<'a> {
    let disks: Vec<&Disk> = cluster
        .disks
        .iter()
        .filter(|disk| disk.node == node.id)
        .collect();
    let is_unreachable = cluster.is_unreachable(&node.id);
    let is_online = |disk: &&&Disk| disk.ready == Some(true) && !is_unreachable;
    let online = disks.iter().filter(is_online).count();
    let used = disks.iter().filter_map(|disk| disk.used);
    let free_by_device: BTreeMap<&String, u64> = disks
        .iter()
        .filter_map(|disk| Some((disk.shared_device.as_ref().unwrap_or(&disk.id), free(disk)?)))
        .collect();
    let role = match (node.leads, node.votes) {
        (true, _) => "leader".to_owned(),
        (false, true) => "voter".to_owned(),
        (false, false) => node.role_names(),
    };
    let version = node
        .build
        .as_ref()
        .and_then(|build| build.version.as_deref())
        .unwrap_or("-");
    PartRow {
        name: names.get(&node.id),
        state: cluster.machine_state(node),
        cells: vec![
            role,
            format!("{online} of {}", disks.len()),
            amount(used.reduce(u64::saturating_add)),
            amount(free_by_device.into_values().reduce(u64::saturating_add)),
            version.to_owned(),
        ],
        details: vec![node.address.clone(), node.zone.clone(), node.id.clone()],
    }
}

fn free(disk: &Disk) -> Option<u64> {
    if disk.ready == Some(true) {
        disk.free
    } else {
        None
    }
}

fn amount(bytes: Option<u64>) -> String {
    bytes.map_or_else(|| "-".to_owned(), size)
}

/// The work that is left, for people.
pub(crate) fn work_left(repair: &Repair) -> Option<String> {
    let kinds = [
        (repair.repair_bytes, "to rebuild"),
        (repair.balance_bytes, "to rebalance"),
        (repair.recoding_bytes, "to re-encode"),
        (repair.waiting_bytes, "waiting for offline disks"),
    ];
    let mut parts: Vec<String> = kinds
        .into_iter()
        .filter_map(|(bytes, kind)| {
            Some(format!(
                "{} {kind}",
                size(bytes.filter(|bytes| *bytes > 0)?)
            ))
        })
        .collect();
    if parts.is_empty() {
        return repair
            .progress
            .as_ref()
            .map(|_| "counting the data to move".to_owned());
    }
    if repair.bytes_per_second > 0 {
        parts.push(rate(repair.bytes_per_second));
    }
    parts.extend(
        repair
            .seconds_left
            .or(repair.repair_seconds_left)
            .map(|left| format!("about {} left", duration(left))),
    );
    if repair.paused {
        parts.push("rebalancing is paused".to_owned());
    }
    Some(parts.join(", "))
}

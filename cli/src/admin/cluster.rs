//! `cairn admin cluster`, `disk` and `node`.

use std::ops::ControlFlow;
use std::path::Path;

use cairn_api::cluster::{
    Build, Capacity, Cluster, ClusterFault, ClusterOverview, Disk, DiskDeparture, DiskKindSetting,
    Node, NodeLoss,
};
use cairn_api::health::{Health, Member, without_majority};
use cairn_api::routes;
use cairn_api::states::{BuildState, DiskRollback, DiskTrouble, HealthState, NodeRole};
use cairn_placement::amounts::size;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Client, erasure, jobs, part_ids, repair};
use crate::args::{DiskCommand, WaitArgs, Waiting};
use crate::client::read;
use crate::console::{self, printable};
use crate::status::backups::status_lines;
use crate::{Fatal, status};

/// Shows the cluster. Without a majority of the voters only the health check answers, so it comes first.
pub(super) fn show(client: &Client) -> Result<(), Fatal> {
    let health = health(client);
    if !health.members.is_empty() && !console::is_json() {
        console::columns(&["member", "state"]);
        health.members.iter().map(member).for_each(console::line);
        let loss = without_majority(&health.members);
        return Err(Fatal::new(loss.finding, loss.remedy));
    }
    print(&describe(client)?)
}

fn health(client: &Client) -> Health {
    let health = client.ask("/health").ok();
    let health = health.and_then(|text| serde_json::from_str(&text).ok());
    health.unwrap_or_default()
}

/// Gets the answer of the JSON API. If the server is unavailable, only its health check says why.
fn describe(client: &Client) -> Result<String, Fatal> {
    let answer = client.request_text(routes::Cluster);
    answer.map_err(|error| {
        let Health { status, reason, .. } = health(client);
        match reason.filter(|_| status == Some(HealthState::Unavailable)) {
            Some(reason) => Fatal::new(error.to_string().trim_end_matches('.'), printable(&reason)),
            None => error,
        }
    })
}

fn member(member: &Member) -> String {
    let kind = if member.votes { "voter" } else { "node" };
    let state = match (member.answers, member.rejoins) {
        (true, false) => console::either("online", "answers"),
        (true, true) => "can NOT vote: its metadata is outdated or damaged",
        (false, _) if member.outdated => "is refused: its release is too old",
        (false, _) => console::either("offline", "does NOT answer"),
    };
    format!("{kind} {}\t{state}", member.address)
}

/// Asks the server what the store in `dir` survives. Returns `None` if it does not run.
pub(crate) fn survival(dir: &Path) -> Option<(String, Vec<String>)> {
    let client = Client::of_server(dir).ok()?;
    let survival = client.request(routes::Cluster).ok()?.cluster.survival?;
    Some((survival.data, survival.warnings))
}

/// Changes the state of a disk.
pub(super) fn disk(client: &Client, command: &DiskCommand) -> Result<(), Fatal> {
    let (DiskCommand::Leave { id, .. }
    | DiskCommand::Lost { id, .. }
    | DiskCommand::Kind { id, .. }
    | DiskCommand::Stay { id }
    | DiskCommand::Remove { id }) = command;
    let id = &part_ids::disk(client, id)?;
    let leave = |departure: DiskDeparture, waiting: WaitArgs| {
        let answer = client.submit_for_text(routes::LeaveDisk::new(id), &departure)?;
        drained(client, answer, waiting, |disk| {
            disk.id.eq_ignore_ascii_case(id)
        })
    };
    let answer = match *command {
        DiskCommand::Leave { waiting, .. } => leave(
            DiskDeparture {
                lost: false,
                force: false,
            },
            waiting,
        )?,
        DiskCommand::Lost { force, waiting, .. } => {
            leave(DiskDeparture { lost: true, force }, waiting)?
        }
        DiskCommand::Kind { ref kind, .. } => {
            let setting = DiskKindSetting { kind: kind.clone() };
            client.submit_for_text(routes::SetDiskKind::new(id), &setting)?
        }
        DiskCommand::Stay { .. } => client.request_text(routes::KeepDisk::new(id))?,
        DiskCommand::Remove { .. } => {
            let answer = client.request_text(routes::RemoveDisk::new(id))?;
            print(&answer)?;
            console::notice(erasure::of_disk(client, id, &read(&answer)?));
            return Ok(());
        }
    };
    print(&answer)
}

/// Declares a node lost.
pub(super) fn lose_node(
    client: &Client,
    id: &str,
    force: bool,
    waiting: WaitArgs,
) -> Result<(), Fatal> {
    let answer = client.submit_for_text(routes::LoseNode::new(id), &NodeLoss { force })?;
    print(&drained(client, answer, waiting, |disk| {
        disk.node.eq_ignore_ascii_case(id)
    })?)
}

/// Returns `answer`, or with `--wait` the cluster once the selected disks have no partitions.
fn drained(
    client: &Client,
    answer: String,
    waiting: WaitArgs,
    is_selected: impl Fn(&&Disk) -> bool,
) -> Result<String, Fatal> {
    if !waiting.waits(Waiting::NoWait) {
        return Ok(answer);
    }
    jobs::poll(|| {
        let answer = client.request_text(routes::Cluster)?;
        let cluster: Cluster = read(&answer)?;
        let disks = || cluster.disks.iter().filter(&is_selected);
        if disks().any(|disk| disk.leaving.is_none()) {
            return Ok(ControlFlow::Break(Err(Fatal::new(
                "disk",
                "its drain was cancelled",
            ))));
        }
        Ok(match disks().map(|disk| disk.partitions).sum::<usize>() {
            0 => ControlFlow::Break(Ok(answer)),
            left => {
                let work = cluster.repair.as_ref().map(repair::progress);
                ControlFlow::Continue(format!(
                    "{left} partitions to move; {}",
                    work.unwrap_or_default()
                ))
            }
        })
    })?
}

/// Removes a node.
pub(super) fn remove_node(client: &Client, id: &str) -> Result<(), Fatal> {
    // The node reports nothing after its removal. The removal itself needs no permission to read the cluster.
    let before = client.request(routes::Cluster).ok();
    let dirs = erasure::local_dirs(client, id);
    print(&client.request_text(routes::RemoveNode::new(id))?)?;
    console::notice(erasure::of_node(
        id,
        before.map(|before| before.cluster),
        &dirs,
    ));
    Ok(())
}

fn print(answer: &str) -> Result<(), Fatal> {
    if !console::is_for_people() {
        return print_status(answer, lines);
    }
    let overview: ClusterOverview = read(answer)?;
    summary_lines(&overview).into_iter().for_each(console::line);
    status::show_parts(&overview.cluster);
    Ok(())
}

/// Prints a response as lines, or with `--json` unchanged, so that it keeps the fields of a newer server.
pub(super) fn print_status<T: DeserializeOwned>(
    answer: &str,
    lines: fn(&T) -> Vec<String>,
) -> Result<(), Fatal> {
    if console::is_json() {
        console::json(&read::<Value>(answer)?);
    } else {
        lines(&read(answer)?).into_iter().for_each(console::line);
    }
    Ok(())
}

/// What waits after a restore.
fn restore_lines(cluster: &Cluster) -> Vec<String> {
    let mut lines = Vec::new();
    if cluster.restore_unreleased {
        lines.push(
            "restore\tnot released: no site, witness or target is contacted, and no job, lifecycle rule, scheduled deletion or backup runs. If the original store is permanently gone, run `cairn backup release`".to_owned(),
        );
    }
    lines.extend(deletion_line(cluster));
    lines
}

fn summary_lines(overview: &ClusterOverview) -> Vec<String> {
    let cluster = &overview.cluster;
    let mut lines = vec![format!(
        "cluster {}  coding {}  failure domain {}  partitions {} ({} slots moving)  feature level {}",
        cluster.cluster,
        word(&cluster.coding),
        word(&cluster.failure_domain),
        cluster.partitions,
        cluster.moving,
        cluster.feature_level,
    )];
    lines.extend(restore_lines(cluster));
    if let Some(notice) = &cluster.clock_notice {
        lines.push(format!("clock\t{notice}"));
    }
    if let Some(mark) = &cluster.mark {
        let label = console::either("metadata audit", "mark");
        lines.push(match mark.discrepancies {
            0 => format!("{label}\t{} rows\tevery count is right", mark.rows),
            wrong => format!(
                "{label}\t{} rows\t{wrong} counts are WRONG: the leader's log names them",
                mark.rows
            ),
        });
    }
    if let Some(survival) = &cluster.survival {
        match &cluster.tolerance {
            Some(tolerance) if console::is_for_people() => {
                lines.extend(
                    [&tolerance.summary]
                        .into_iter()
                        .chain(&tolerance.details)
                        .cloned(),
                );
            }
            // Programs compare these sentences.
            _ => lines.extend(
                [&survival.data]
                    .into_iter()
                    .chain(&survival.metadata)
                    .cloned(),
            ),
        }
        let warnings = survival.warnings.iter();
        lines.extend(warnings.map(|warning| format!("WARNING: {warning}")));
        lines.extend(
            survival
                .advice
                .iter()
                .map(|advice| format!("hint: {advice}")),
        );
    }
    lines.extend(cluster.faults.iter().map(fault_line));
    let cut_off = overview.site_warning.iter();
    lines.extend(cut_off.map(|why| format!("WARNING: {why}")));
    lines.extend(cluster.nodes.iter().filter_map(not_heard_yet));
    lines.extend(cluster.repair.iter().flat_map(repair::summary));
    lines.extend(cluster.capacity.iter().flat_map(capacity_lines));
    lines.extend(overview.backups.iter().flat_map(status_lines));
    if cluster.nodes.is_empty() && !cluster.disks.is_empty() {
        let shown = version(cluster.server_build.as_ref());
        lines.push(format!("server\t{shown}"));
    }
    lines
}

/// The lines that programs read.
fn lines(overview: &ClusterOverview) -> Vec<String> {
    let (cluster, mut lines) = (&overview.cluster, summary_lines(overview));
    for node in &cluster.nodes {
        let vote = match (node.leads, node.votes) {
            (true, _) => "leads",
            (false, true) => "votes",
            (false, false) => "-",
        };
        let received = node.silent_ms.map_or_else(
            || "-".to_owned(),
            |ms| format!("{}.{} s ago", ms / 1_000, ms % 1_000 / 100),
        );
        lines.push(format!(
            "node {}\t{}\t{}\t{}\t{vote}\theard {received}\t{}",
            node.id,
            roles(node),
            or_dash(&node.address),
            or_dash(&node.zone),
            version(node.build.as_ref()),
        ));
    }
    lines.extend(cluster.disks.iter().map(|disk| disk_line(cluster, disk)));
    lines
}

fn fault_line(fault: &ClusterFault) -> String {
    format!("WARNING: {}", printable(&fault.warning))
}

fn roles(node: &Node) -> String {
    if node.roles.is_empty() {
        "lost".to_owned()
    } else {
        node.role_names()
    }
}

/// Why deletion is frozen, if it is.
fn deletion_line(cluster: &Cluster) -> Option<String> {
    let generation = cluster.frozen_since?;
    let is_ahead = |disk: &Disk| disk.rollback == Some(DiskRollback::Ahead);
    Some(if cluster.disks.iter().any(is_ahead) {
        "deletion\tfrozen until an operator has decided, because the metadata is older than a disk"
            .to_owned()
    } else {
        format!(
            "deletion\tfrozen since generation {generation} was restored, until all counts are checked and every disk is looked at"
        )
    })
}

/// The room for objects, and the room that cannot be used. Less than 1 % of the disks is not worth a line.
fn capacity_lines(capacity: &Capacity) -> Vec<String> {
    let about = if capacity.estimated { "about " } else { "" };
    let mut lines = vec![format!(
        "capacity\t{about}{} for objects, {} free\ton disks of {}",
        size(capacity.object_bytes),
        size(capacity.free_bytes),
        size(capacity.disk_bytes)
    )];
    for room in &capacity.unusable {
        if room.bytes >= capacity.disk_bytes / 100 {
            let explanation = printable(&room.explanation);
            lines.push(format!("not usable\t{}\t{explanation}", size(room.bytes)));
        }
    }
    lines
}

/// A metadata node that has just started calls no node missing for ten seconds. That is when an operator who upgrades
/// a cluster decides whether the next node may stop.
fn not_heard_yet(node: &Node) -> Option<String> {
    let has_disks = node.roles.contains(&NodeRole::Storage);
    (has_disks && node.silent_ms.is_none()).then(|| {
        format!(
            "WARNING: not heard of yet: {}. It is starting or missing.",
            or_dash(&node.address)
        )
    })
}

/// The version and the commit of a process, or why they are not known.
fn version(build: Option<&Build>) -> String {
    match build.map(|build| (&build.version, build)) {
        Some((Some(version), build)) => {
            let commit = build.commit.as_deref().unwrap_or("unknown commit");
            printable(&format!("{version} ({commit})"))
        }
        Some((None, build)) if build.state == BuildState::Away => {
            "version unknown: the process is away".to_owned()
        }
        _ => "version unknown".to_owned(),
    }
}

fn word(text: &Option<String>) -> String {
    text.clone().unwrap_or_else(|| "-".to_owned())
}

/// The line of a disk.
fn disk_line(cluster: &Cluster, disk: &Disk) -> String {
    let node = cluster.nodes.iter().find(|node| node.id == disk.node);
    let silent = node.and_then(|node| node.silent_ms);
    let state = match (&disk.leaving, disk.ready) {
        (Some(leaving), _) => leaving.to_string(),
        (None, Some(true)) => disk
            .rollback
            .as_ref()
            .map_or("ready", DiskRollback::name)
            .to_owned(),
        (None, Some(false)) if disk.condition == Some(DiskTrouble::Unresponsive) => {
            "unresponsive".to_owned()
        }
        (None, Some(false)) => "failed".to_owned(),
        (None, None) => silent.map_or_else(
            || "not heard of".to_owned(),
            |ms| format!("not heard of for {} s", ms / 1_000),
        ),
    };
    let room = match (disk.free, disk.total) {
        (Some(free), Some(total)) => format!("{} of {} MiB free", free >> 20, total >> 20),
        _ => "-".to_owned(),
    };
    let kind = disk
        .kind
        .as_ref()
        .map(|kind| format!("\tkind {kind}"))
        .unwrap_or_default();
    format!(
        "disk {}\ton {}\t{state}\t{} partitions\t{room}\t{}\t{}{kind}",
        disk.id,
        disk.node,
        disk.partitions,
        word(&disk.directory),
        disk.detail.as_deref().unwrap_or_default()
    )
}

fn or_dash(text: &str) -> &str {
    if text.is_empty() { "-" } else { text }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Reads a response, with default values for the members that it lacks.
    fn overview(answer: &str) -> ClusterOverview {
        let complete = |value: &mut Value, defaults: Value| {
            for (name, default) in defaults.as_object().unwrap() {
                let members = value.as_object_mut().unwrap();
                members.entry(name).or_insert_with(|| default.clone());
            }
        };
        let mut value: Value = read(answer).unwrap();
        for disk in value["disks"].as_array_mut().unwrap() {
            complete(disk, json!(Disk::default()));
        }
        if let Some(survival) = value.get_mut("survival") {
            complete(survival, json!(cairn_api::cluster::Survival::default()));
        }
        serde_json::from_value(value).unwrap()
    }

    #[test]
    fn a_disk_that_hangs_has_not_failed() {
        let answer = r#"{"cluster":"c1","coding":"4+2","failure_domain":"node","feature_level":2,"partitions":1024,"moving":0,"nodes":[],
            "disks":[{"id":"d1","node":"5e","partitions":7,"ready":false,"condition":"unresponsive"},
                     {"id":"d2","node":"5e","partitions":7,"ready":false}]}"#;
        let cluster = overview(answer).cluster;
        assert!(disk_line(&cluster, &cluster.disks[0]).contains("\tunresponsive\t"));
        assert!(disk_line(&cluster, &cluster.disks[1]).contains("\tfailed\t"));
    }

    #[test]
    fn unknown_values_are_shown_as_a_dash() {
        let answer = r#"{"cluster":"c1","coding":"4+2","failure_domain":"node","feature_level":2,"partitions":1024,"moving":2,
            "nodes":[{"id":"5e","address":"","zone":"","roles":["gateway"],"votes":false,"leads":false,"silent_ms":null}],
            "disks":[{"id":"d1","node":"5e","zone":"","partitions":7,"leaving":"lost","ready":null,"free":null,"total":null,"detail":null},
                     {"id":"d2","node":"5e","zone":"","partitions":7,"leaving":null,"ready":true,"free":2097152,"total":4194304,"directory":"/mnt/d2","detail":null}]}"#;
        let lines = lines(&overview(answer));
        assert!(lines[0].contains("4+2") && lines[0].contains("2 slots moving"));
        assert!(lines[0].ends_with("feature level 2"), "{}", lines[0]);
        assert!(
            lines[1].contains("gateway\t-\t-\t-\theard -"),
            "{}",
            lines[1]
        );
        assert!(lines[2].contains("lost\t7 partitions\t-"), "{}", lines[2]);
        assert!(
            lines[3].contains("ready\t7 partitions\t2 of 4 MiB free\t/mnt/d2\t"),
            "{}",
            lines[3]
        );
    }

    #[test]
    fn a_storage_node_that_has_never_reported_gets_a_warning() {
        let answer = r#"{"cluster":"c1","partitions":1,"moving":0,"disks":[],"nodes":[
            {"id":"1","address":"n1:1","zone":"","roles":["storage"],"votes":true,"leads":true,"silent_ms":100},
            {"id":"2","address":"n2:1","zone":"","roles":["storage"],"votes":true,"leads":false,"silent_ms":null},
            {"id":"3","address":"","zone":"","roles":["gateway"],"votes":false,"leads":false,"silent_ms":null}]}"#;
        let mut lines = lines(&overview(answer));
        lines.retain(|line| line.starts_with("WARNING"));
        assert_eq!(
            lines,
            ["WARNING: not heard of yet: n2:1. It is starting or missing."]
        );
    }

    #[test]
    fn a_fault_is_a_warning_whose_text_cannot_steer_the_terminal() {
        let answer = r#"{"cluster":"c1","partitions":1,"moving":0,"disks":[],"nodes":[],
            "faults":[{"node":"","address":"","kind":"","part":"","problem":"","remedy":"","warning":"m2:9100: shard disk /d\u001b[2J: it hangs"}]}"#;
        assert_eq!(
            lines(&overview(answer))[1..],
            [r"WARNING: m2:9100: shard disk /d\u{1b}[2J: it hangs"]
        );
    }

    #[test]
    fn a_server_that_may_be_cut_off_does_not_point_to_a_restore() {
        let said = |answers: &[bool]| {
            let voter = |answers: &bool| Member {
                address: String::new(),
                votes: true,
                answers: *answers,
                rejoins: false,
                outdated: false,
            };
            without_majority(&answers.iter().map(voter).collect::<Vec<_>>()).to_string()
        };
        let alone = said(&[true, false, false]);
        assert!(alone.contains("may still work"), "{alone}");
        assert!(!alone.contains("restore"), "{alone}");
        assert!(said(&[true, false]).contains("the majority of the voters is lost"));
    }

    #[test]
    fn a_disk_of_a_silent_node_is_not_called_ready() {
        let answer = r#"{"cluster":"c1","coding":"1+1","failure_domain":"node","partitions":1,"moving":0,
            "nodes":[{"id":"5e","address":"n1:1","zone":"","roles":["storage"],"votes":false,"leads":false,"silent_ms":12400}],
            "disks":[{"id":"d1","node":"5e","zone":"","partitions":7,"leaving":null,"ready":null,"free":1,"total":1,"detail":null}],
            "survival":{"data":"1+1: survives","metadata":"metadata: fine","warnings":["missing: n1:1"]}}"#;
        let lines = lines(&overview(answer));
        assert_eq!(
            lines[1..4],
            ["1+1: survives", "metadata: fine", "WARNING: missing: n1:1"]
        );
        assert!(lines[5].contains("not heard of for 12 s"), "{}", lines[5]);
    }

    #[test]
    fn a_process_is_shown_with_its_version_or_with_the_reason_why_it_has_none() {
        let shown = |build| {
            let build: Option<Build> = serde_json::from_str(build).unwrap();
            version(build.as_ref())
        };
        let complete = r#"{"state":"reported","version":"0.2.0","commit":"1a2b3c4d"}"#;
        assert_eq!(shown(complete), "0.2.0 (1a2b3c4d)");
        let of_archive = r#"{"state":"reported","version":"0.2.0","commit":null}"#;
        assert_eq!(shown(of_archive), "0.2.0 (unknown commit)");
        assert!(shown(r#"{"state":"away"}"#).ends_with("the process is away"));
        assert_eq!(shown("null"), "version unknown");
    }

    #[test]
    fn the_capacity_is_shown_with_the_room_that_cannot_be_used() {
        let answer = r#"{"cluster":"c1","partitions":1,"moving":0,"nodes":[],"disks":[],"capacity":{
            "disk_bytes":4096,"object_bytes":2048,"free_bytes":512,"estimated":true,
            "unusable":[{"reason":"reserved","bytes":1024,"explanation":"the reserve"},{"reason":"uneven","bytes":3,"explanation":"rounding"}]}}"#;
        let expected = [
            "capacity\tabout 2 KiB for objects, 512 B free\ton disks of 4 KiB",
            "not usable\t1 KiB\tthe reserve",
        ];
        assert_eq!(lines(&overview(answer))[1..], expected);
    }

    #[test]
    fn a_freeze_is_told_while_it_lasts() {
        let told = |since: &str| {
            let answer = format!(
                r#"{{"cluster":"c1","coding":null,"failure_domain":null,"partitions":0,"moving":0,"frozen_since":{since},"mark":null,"nodes":[],"disks":[]}}"#
            );
            lines(&overview(&answer)).split_off(1)
        };
        assert!(told("null").is_empty());
        let frozen = told("2");
        assert!(
            frozen[0].contains("frozen since generation 2"),
            "{frozen:?}"
        );
    }

    #[test]
    fn wrong_counts_are_not_overlooked() {
        let told = |mark: &str| {
            let answer = format!(
                r#"{{"cluster":"c1","coding":null,"failure_domain":null,"partitions":0,"moving":0,"mark":{mark},"nodes":[],"disks":[]}}"#
            );
            lines(&overview(&answer)).split_off(1)
        };
        assert!(told("null").is_empty());
        assert_eq!(
            told(r#"{"finished_ms":1,"took_ms":1,"rows":40,"discrepancies":0}"#),
            ["mark\t40 rows\tevery count is right"]
        );
        let wrong = told(r#"{"finished_ms":1,"took_ms":1,"rows":40,"discrepancies":2}"#);
        assert!(wrong[0].contains("2 counts are WRONG"), "{wrong:?}");
    }
}

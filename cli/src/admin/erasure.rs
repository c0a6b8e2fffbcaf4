//! Says whether a removed disk or node is erased. The removal has succeeded in any case, so nothing here is an error.

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::time::Duration;

use cairn_api::cluster::Cluster;
use cairn_api::routes;
use cairn_api::states::{BuildState, NodeRole};
use cairn_dirs::{erasure, identity};
use cairn_world::Clock as _;
use cairn_world::real::RealClock;

use super::{Client, jobs};
use crate::Fatal;
use crate::console::printable;

/// How long a command waits for an erasure, which first copies the metadata and checks every shard.
const DISK_PATIENCE: Duration = Duration::from_secs(300);
/// How long a removed node may take to stop and to delete its metadata.
const NODE_PATIENCE: Duration = Duration::from_secs(60);
const CHECK: &str = "Unless a data directory has received the file cairn-erased, wipe its disk before you reuse it or give it away.";
const WIPE: &str = "Wipe or destroy the storage before you reuse it or give it away.";

/// Waits for the erasure of a disk, and returns the report. `removed` is the response to its removal.
pub(super) fn of_disk(client: &Client, id: &str, removed: &Cluster) -> String {
    let outcome = |cluster: &Cluster| {
        let mut disks = cluster.removed_disks.iter();
        match disks.find(|disk| disk.id.eq_ignore_ascii_case(id)) {
            Some(disk) if disk.shards_erased && disk.secrets_erased => {
                Some("The disk is erased: its shards, metadata and keys are deleted.".to_owned())
            }
            Some(disk) => disk.obstacle.as_ref().map(|why| {
                let why = printable(why);
                format!("The disk was not erased completely: {why}. {CHECK}")
            }),
            None => Some(format!(
                "The disk was not erased, because the disk or its node is offline, or the node has no copy of the metadata. {WIPE}"
            )),
        }
    };
    let look = || Ok(outcome(&client.request(routes::Cluster)?.cluster));
    let report = outcome(removed).or_else(|| wait(DISK_PATIENCE, look));
    report.unwrap_or_else(|| format!("The erasure is not confirmed. {CHECK}"))
}

/// The data directories of a node, if the command runs on its machine.
pub(super) fn local_dirs(client: &Client, id: &str) -> Vec<PathBuf> {
    let mut dirs = client
        .endpoint
        .dir()
        .map(identity::with_siblings)
        .unwrap_or_default();
    let node = u64::from_str_radix(id, 16).ok();
    dirs.retain(|dir| matches!(identity::find(dir), Ok(Some(found)) if Some(found.node.0) == node));
    dirs
}

/// Returns the report about a removed node. `before` is the cluster before the removal, and `dirs` are the [`local_dirs`].
pub(super) fn of_node(id: &str, before: Option<Cluster>, dirs: &[PathBuf]) -> String {
    if let Some(why) = before.and_then(|before| node_obstacle(&format!("{id:0>16}"), &before)) {
        return format!("The node was not erased completely, because {why}. {WIPE}");
    }
    let look = || {
        Ok(dirs
            .iter()
            .all(|dir| erasure::is_node_erased(dir))
            .then_some(()))
    };
    if !dirs.is_empty() && wait(NODE_PATIENCE, look).is_some() {
        return "The node is erased: its shards, metadata and keys are deleted.".to_owned();
    }
    format!("The erasure is not confirmed, because a removed node no longer reports. {CHECK}")
}

fn node_obstacle(id: &str, cluster: &Cluster) -> Option<&'static str> {
    let node = cluster
        .nodes
        .iter()
        .find(|node| node.id.eq_ignore_ascii_case(id))?;
    let mut disks = cluster.removed_disks.iter();
    if node
        .build
        .as_ref()
        .is_some_and(|build| build.state == BuildState::Away)
    {
        Some("it is offline")
    } else if !node.roles.contains(&NodeRole::Metadata) {
        Some("only voters erase their directories")
    } else if disks.any(|disk| disk.node == node.id && !disk.shards_erased) {
        Some("a removed disk still had its shards")
    } else {
        None
    }
}

/// Returns the first result of `look`, or `None` if it fails or has none in time.
fn wait<T>(patience: Duration, look: impl Fn() -> Result<Option<T>, Fatal>) -> Option<T> {
    let clock = RealClock::new();
    let deadline = clock.monotonic() + patience;
    let waited = jobs::poll(|| {
        Ok(match look()? {
            None if clock.monotonic() < deadline => ControlFlow::Continue("erasing".to_owned()),
            result => ControlFlow::Break(result),
        })
    });
    waited.ok().flatten()
}

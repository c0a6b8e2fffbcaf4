//! `mc admin info`: the servers, their disks, and what the buckets contain.

use cairn_api::cluster::{Disk, Node};
use cairn_api::usage::Usage;
use cairn_identity::OperatorAction;
use cairn_identity::users::ROOT;
use cairn_model::quota::QuotaHolder;
use cairn_policy::Resource;
use cairn_s3::{S3Error, Timestamp};
use cairn_service::cluster::ClusterInfo;
use serde_json::{Value, json};

use super::ask::{Ask, Reply};
use super::error::AdminError;

/// The action with which the operator of the cluster lets users of its own account see the overview.
pub(super) const READ_SERVER_INFO: &str = "cairn:ReadServerInfo";

/// What all buckets contain.
#[derive(Debug, Default)]
struct Totals {
    buckets: u64,
    objects: u64,
    versions: u64,
    delete_markers: u64,
    bytes: u64,
}

/// Adds up the buckets for which `counts` returns true.
async fn totals(
    ask: &Ask<'_>,
    mut counts: impl FnMut(&Usage) -> bool,
) -> Result<Totals, AdminError> {
    let (mut totals, mut after) = (Totals::default(), String::new());
    loop {
        let page = ask.service.list_usage(QuotaHolder::Bucket, &after).await?;
        for usage in page.usages.iter().filter(|usage| counts(usage)) {
            totals.buckets += 1;
            totals.objects += usage.objects;
            totals.versions += usage.versions;
            totals.delete_markers += usage.delete_markers;
            totals.bytes += usage.bytes;
        }
        match page.next {
            Some(next) => after = next,
            None => return Ok(totals),
        }
    }
}

/// Describes a disk. `mc` takes the first disks of each set for the capacity, and those behind them for the parity.
fn disk(disk: &Disk, index: usize, width: usize) -> Value {
    let (free, total) = (disk.free.unwrap_or(0), disk.total.unwrap_or(0));
    let directory = disk.directory.as_deref().unwrap_or_default();
    json!({
        "endpoint": directory,
        "path": directory,
        "uuid": disk.id,
        "state": if disk.ready == Some(true) { "ok" } else { "offline" },
        "totalspace": total,
        "availspace": free,
        "usedspace": total.saturating_sub(free),
        "pool_index": 0,
        "set_index": index / width,
        "disk_index": index % width,
    })
}

/// Describes a server. The uptime is known of the one that answers if it is the only one.
fn server(endpoint: &str, node: Option<&Node>, disks: Vec<Value>, uptime: Option<u64>) -> Value {
    let is_online = node.is_none_or(|node| node.silent_ms.is_some() && !node.is_offline());
    let state = if is_online { "online" } else { "offline" };
    let mut shown = json!({
        "state": state,
        "endpoint": endpoint,
        "network": { endpoint: state },
        "drives": disks,
        "poolNumber": 1,
        "poolNumbers": [1],
    });
    if let (Some(uptime), Some(members)) = (uptime, shown.as_object_mut()) {
        members.insert("uptime".to_owned(), json!(uptime));
    }
    let own = Some(env!("CARGO_PKG_VERSION"));
    let version = node.map_or(own, |node| node.build.as_ref()?.version.as_deref());
    if let (Some(version), Some(members)) = (version, shown.as_object_mut()) {
        members.insert("version".to_owned(), json!(version));
    }
    shown
}

fn render(info: &ClusterInfo, totals: &Totals, host: &str, uptime: u64) -> Value {
    let (cluster, class) = (info.describe(), info.cluster.classes.first());
    let coding = class.and_then(|class| class.coding);
    let (data, parity) = coding.map_or((1, 0), |coding| (coding.data, coding.parity));
    let width = usize::try_from(data + parity).unwrap_or(1).max(1);
    let disks: Vec<(&str, Value)> = cluster
        .disks
        .iter()
        .enumerate()
        .map(|(index, one)| (one.node.as_str(), disk(one, index, width)))
        .collect();
    let of = |node: Option<&str>| -> Vec<Value> {
        let own = disks
            .iter()
            .filter(|(id, _)| node.is_none_or(|node| node == *id));
        own.map(|(_, disk)| disk.clone()).collect()
    };
    let nodes = cluster
        .nodes
        .iter()
        .filter(|node| cluster.disks.iter().any(|disk| disk.node == node.id));
    let mut servers: Vec<Value> = nodes
        .map(|node| server(&node.address, Some(node), of(Some(&node.id)), None))
        .collect();
    if servers.len() < 2 {
        servers = vec![server(host, None, of(None), Some(uptime))];
    }
    let online = cluster
        .disks
        .iter()
        .filter(|disk| disk.ready == Some(true))
        .count();
    json!({
        "mode": "online",
        "deploymentID": cluster.cluster,
        "buckets": { "count": totals.buckets },
        "objects": { "count": totals.objects },
        "versions": { "count": totals.versions },
        "deletemarkers": { "count": totals.delete_markers },
        "usage": { "size": totals.bytes },
        "backend": {
            "backendType": "Erasure",
            "onlineDisks": online,
            "offlineDisks": disks.len() - online,
            "standardSCParity": parity,
            "rrSCParity": parity,
            "totalSets": [disks.len().div_ceil(width)],
            "totalDrivesPerSet": [width],
        },
        "servers": servers,
    })
}

/// Requires an operator action, or [`READ_SERVER_INFO`]. Other accounts write their own policies, so that action too counts
/// only in the root account.
fn check_reader(ask: &Ask<'_>, action: OperatorAction) -> Result<(), S3Error> {
    let (identities, user) = (&ask.service.identities, &ask.origin.user);
    let own = identities.check_own(ask.origin, READ_SERVER_INFO, Resource::Buckets);
    if user.id == ROOT && !user.is_temporary() && own.is_ok() {
        Ok(())
    } else {
        identities.check_operator(ask.origin, action)
    }
}

/// Returns a test for the buckets that the caller sees. Those of other accounts need an operator action.
fn visibility<'a>(ask: &Ask<'a>) -> impl Fn(&Usage) -> bool + use<'a> {
    let sees_all = ask.may_operate(OperatorAction::ReadUsage);
    let origin = ask.origin;
    move |usage| sees_all || usage.account == origin.user.id
}

/// `GET datausageinfo`
pub(super) async fn usage(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    check_reader(ask, OperatorAction::ReadUsage)?;
    let is_visible = visibility(ask);
    let mut buckets = serde_json::Map::new();
    let totals = totals(ask, |usage| {
        if !is_visible(usage) {
            return false;
        }
        let shown = json!({
            "size": usage.bytes,
            "objectsCount": usage.objects,
            "versionsCount": usage.versions,
            "deleteMarkersCount": usage.delete_markers,
        });
        buckets.insert(usage.name.clone(), shown);
        true
    });
    let totals = totals.await?;
    Ok(Reply::Plain(json!({
        "lastUpdate": Timestamp::from_millis(ask.service.clock.wall()).to_iso8601(),
        "objectsCount": totals.objects,
        "versionsCount": totals.versions,
        "deleteMarkersCount": totals.delete_markers,
        "objectsTotalSize": totals.bytes,
        "bucketsCount": totals.buckets,
        "bucketsUsageInfo": buckets,
    })))
}

/// `GET info`
pub(super) async fn show(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    check_reader(ask, OperatorAction::ReadCluster)?;
    let cluster = ask.service.cluster().cluster_info().await?;
    let totals = totals(ask, visibility(ask)).await?;
    Ok(Reply::Plain(render(
        &cluster,
        &totals,
        ask.head.host(),
        ask.uptime,
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_of_a_cluster_has_the_version_that_it_reports() {
        let version = |version| {
            let build = cairn_api::cluster::Build {
                state: cairn_api::states::BuildState::Reported,
                version,
                commit: None,
            };
            let node = Node {
                address: "n1:9100".to_owned(),
                silent_ms: Some(100),
                build: Some(build),
                ..Node::default()
            };
            let shown = server(&node.address, Some(&node), Vec::new(), None);
            shown.get("version").cloned()
        };
        assert_eq!(version(Some("7.1.0".to_owned())), Some(json!("7.1.0")));
        assert_eq!(version(None), None);
    }
}

//! Finds out whether two addresses lead to the same running store.
//!
//! A restored copy has the keys and the cluster ID of its original, so only values of running processes tell the two apart.

use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use aws_sigv4::http_request::SignableBody;
use cairn_api::cluster::Cluster;
use cairn_api::route::Route;
use cairn_api::routes;
use cairn_dirs::credentials::Credentials;
use cairn_dirs::endpoint::{self, Endpoint};
use cairn_dirs::{data_dirs, layout};
use cairn_host::files;

use super::connection::StoreConnection;
use super::keys::KeySource;
use super::{Client, StoreSettings, direct_agent};
use crate::Fatal;

const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// The last digits of a request ID, which a gateway draws at its start.
const PROCESS_DIGITS: usize = 16;

/// Refuses the endpoint of `settings`, which the user has not typed, unless it leads to the store in `dir`.
pub(super) fn check_directory(settings: &StoreSettings, dir: &Path) -> Result<(), Fatal> {
    let (url, own) = (&settings.endpoint.url, Endpoint::find(None, Some(dir))?);
    if is_same_address(url, &own.url) {
        return check_noted_address(url, dir);
    }
    let own = if endpoint::is_noted(dir) && is_served(dir) {
        if is_same_server(&own.url, url) || is_same_cluster(settings, dir, &own) == Some(true) {
            return Ok(());
        }
        format!("add --endpoint {} or unset CAIRN_ENDPOINT", own.url)
    } else {
        "start its server".to_owned()
    };
    Err(Fatal::new(
        "the store is ambiguous",
        format_args!(
            "the environment names {url}, which cannot be confirmed as the store in {}, so nothing was done. To use the \
             store in that directory, {own}. To use the other address, add --endpoint {url}",
            files::pasteable(dir)
        ),
    ))
}

/// Refuses the address in a directory that no server uses. A stopped store and the copy of a directory keep an address at
/// which another server may answer.
pub(super) fn check_noted_address(url: &str, dir: &Path) -> Result<(), Fatal> {
    // If nothing answers, the command reports that or waits for the server. The server may also have started during the probe.
    if is_served(dir) || process_id(url).is_none() || is_served(dir) {
        return Ok(());
    }
    Err(Fatal::new(
        "the store is ambiguous",
        format_args!(
            "the server at {url} does not use {}, so nothing was done. To use the store in that directory, start its server, \
             or name another of its directories if this disk has failed. To use that address, add --endpoint {url}",
            files::pasteable(dir)
        ),
    ))
}

/// The directory of a gateway has no shards, and so no lock that could tell.
fn is_served(dir: &Path) -> bool {
    !dir.join(layout::SHARDS).exists() || data_dirs::is_in_use(dir)
}

/// Whether two URLs are the same address, or two names of one running process.
pub(super) fn is_same_server(local: &str, other: &str) -> bool {
    is_same_address(local, other)
        || process_id(local).is_some_and(|id| Some(id) == process_id(other))
}

fn is_same_address(one: &str, other: &str) -> bool {
    let numeric = |url: &str| url.replace("//localhost:", "//127.0.0.1:");
    numeric(one) == numeric(other)
}

/// Returns a random value of the process at `url`. The request has no credentials, and needs no quorum.
fn process_id(url: &str) -> Option<String> {
    let request = direct_agent(None, PROBE_TIMEOUT).get(format!("{url}/health/live"));
    let response = request.call().ok()?;
    let host_id = response.headers().get("x-amz-id-2")?.to_str().ok()?;
    let digits = host_id.get(host_id.len().checked_sub(PROCESS_DIGITS)?..)?;
    Some(digits.to_owned())
}

/// Asks both addresses for their members, as root. Returns `None` if one of them does not tell.
fn is_same_cluster(settings: &StoreSettings, dir: &Path, own: &Endpoint) -> Option<bool> {
    let root = Credentials::read(dir).ok()??;
    let client = Client {
        endpoint: settings.endpoint.clone(),
        connection: StoreConnection::new(settings, PROBE_TIMEOUT).ok()?,
        source: KeySource::fixed(&root.access_key, &root.secret_key, None),
        current: Mutex::new(None),
    };
    let named = client.request(routes::Cluster).ok()?.cluster;
    let mut signer = client.signer().ok()?;
    signer.endpoint = own;
    let request = signer.signed_head(
        "GET",
        &routes::Cluster.target(),
        &[],
        SignableBody::Bytes(&[]),
    );
    // The server runs on this machine, and its certificate often has only the public name.
    let mut response = direct_agent(None, PROBE_TIMEOUT).run(request.ok()?).ok()?;
    let local = serde_json::from_str(&response.body_mut().read_to_string().ok()?).ok()?;
    Some(share_a_process(&local, &named))
}

/// Whether both reports have a member that was started in the same millisecond.
fn share_a_process(one: &Cluster, other: &Cluster) -> bool {
    let starts = |cluster: &Cluster| -> Vec<(String, u64)> {
        let nodes = cluster.nodes.iter().map(|node| (&node.id, &node.process));
        nodes
            .chain([(&cluster.cluster, &cluster.server_process)])
            .filter_map(|(id, process)| Some((id.clone(), process.as_ref()?.started_ms?)))
            .collect()
    };
    let others = starts(other);
    starts(one).iter().any(|start| others.contains(start))
}

#[cfg(test)]
mod tests {
    use cairn_api::cluster::Node;
    use serde_json::json;

    use super::*;

    fn cluster(starts: &[Option<u64>]) -> Cluster {
        let node = |(id, started_ms): (usize, &Option<u64>)| Node {
            id: id.to_string(),
            process: serde_json::from_value(json!({"state": "reported", "started_ms": started_ms}))
                .unwrap(),
            ..Node::default()
        };
        Cluster {
            nodes: starts.iter().enumerate().map(node).collect(),
            ..Cluster::default()
        }
    }

    #[test]
    fn only_a_running_member_shows_that_two_reports_are_of_one_cluster() {
        let live = cluster(&[Some(1), Some(2), None]);
        assert!(share_a_process(&live, &cluster(&[Some(7), Some(2), None])));
        // A restored cluster has the same IDs.
        assert!(!share_a_process(&live, &cluster(&[Some(2), Some(1), None])));
        assert!(!share_a_process(&cluster(&[None]), &cluster(&[None])));
    }
}

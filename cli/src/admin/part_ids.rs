//! Finds the node or disk that a command names, by its ID or by its name in `cairn status`.

use std::collections::BTreeMap;

use cairn_api::names::PartNames;
use cairn_api::routes;

use super::Client;
use crate::Fatal;

pub(super) fn node(client: &Client, given: &str) -> Result<String, Fatal> {
    if is_id(given, 16) || given == "self" {
        return Ok(given.to_owned());
    }
    let cluster = client.request(routes::Cluster)?.cluster;
    let at_address: Vec<_> = cluster
        .nodes
        .iter()
        .filter(|node| !given.is_empty() && node.address == given)
        .collect();
    match at_address.as_slice() {
        [node] => Ok(node.id.clone()),
        _ => find(PartNames::of(&cluster).machines, given, "machine"),
    }
}

pub(super) fn disk(client: &Client, given: &str) -> Result<String, Fatal> {
    if is_id(given, 32) {
        return Ok(given.to_owned());
    }
    find(
        PartNames::of(&client.request(routes::Cluster)?.cluster).disks,
        given.trim_end_matches('/'),
        "disk",
    )
}

/// A complete ID needs no permission to read the cluster.
fn is_id(given: &str, digits: usize) -> bool {
    given.len() == digits && given.bytes().all(|digit| digit.is_ascii_hexdigit())
}

fn find(names: BTreeMap<String, String>, given: &str, kind: &str) -> Result<String, Fatal> {
    match names.into_iter().find(|(_, name)| name == given) {
        Some((id, _)) => Ok(id),
        // The server also takes the ID of a node without its leading zeros.
        None if !given.is_empty() && is_id(given, given.len()) => Ok(given.to_owned()),
        None => Err(Fatal::new(
            given,
            format!(
                "this is not the name or ID of exactly one {kind}. `cairn status --all` lists the names"
            ),
        )),
    }
}

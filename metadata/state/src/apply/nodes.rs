//! Adds nodes and disks to the cluster.
//!
//! ```text
//!   PutJoinToken   an operator creates a token for one node
//!   RegisterNode   the node joins, which uses up its token
//!   MoveNode       the node has another address now
//!   AddDisks       the disks of a storage node become members, without any partition at first
//!   PlaceTable     writes the first partition table, when enough disks have joined
//! ```
//!
//! A node is identified by its id and its public key. Neither of them ever changes, and an id is
//! not used again.

use bytes::Bytes;
use cairn_model::format_version::{
    LEVEL_OF_ISOLATION, LEVEL_OF_SAFE_DEFAULTS, LEVEL_OF_SAFE_MERGES,
};
use cairn_model::limits;
use cairn_wire::join_tokens::token_id;
use cairn_wire::metadata::{
    AddDisks, ChangeEvent, Disk, MoveNode, Node, PlaceTable, PutJoinToken, Refusal, RegisterNode,
    Reply, Role,
};

use super::{Context, Stop, Transaction, audit_events, changes, cluster, malformed, pools, refuse};
use crate::keyspace::KeyKind as _;
use crate::keyspace::cluster::ClusterKey;
use crate::keyspace::node::{JoinTokenKey, JoinTokenRow, NodeKey};
use crate::keyspace::partition::PartitionKey;

const ALL_ROLES: u32 = Role::Gateway as u32 | Role::Storage as u32 | Role::Metadata as u32;

fn check_roles(roles: u32) -> Result<(), Stop> {
    if roles == 0 || roles & !ALL_ROLES != 0 {
        return malformed("roles");
    }
    Ok(())
}

pub(super) fn digest(bytes: &Bytes) -> Result<JoinTokenKey, Stop> {
    match <[u8; 32]>::try_from(bytes.as_ref()) {
        Ok(digest) => Ok(JoinTokenKey(digest)),
        Err(_) => malformed("a digest is 32 bytes"),
    }
}

/// Stores a token with which one node can join, and deletes expired ones.
pub(super) fn put_token(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &PutJoinToken,
) -> Result<Reply, Stop> {
    context.cluster()?;
    check_roles(command.roles)?;
    let key = digest(&command.digest)?;
    if !(1..=limits::JOIN_TOKEN_MS_MAX).contains(&command.lifetime_ms) {
        return malformed("lifetime of a token");
    }
    let tokens = txn.scan::<JoinTokenKey>(&[JoinTokenKey::PREFIX], limits::JOIN_TOKENS_MAX)?;
    let mut left = tokens.len();
    for (old, row) in tokens {
        if row.end_ms <= context.now_ms {
            txn.delete(&old);
            left -= 1;
        }
    }
    if left >= limits::JOIN_TOKENS_MAX {
        return refuse(Refusal::TooMany);
    }
    let row = JoinTokenRow {
        roles: command.roles,
        end_ms: context.now_ms + command.lifetime_ms,
        creator: if context.has_level(LEVEL_OF_SAFE_DEFAULTS) {
            command.creator
        } else {
            0
        },
    };
    // A machine that has the cluster secret gets the same token at each attempt.
    if txn.get(&key)?.is_none() {
        record_token(txn, context, "CreateJoinToken", &key, row.creator)?;
    }
    txn.put(&key, &row);
    Ok(Reply::default())
}

/// Records for the audit log that a node has created or used a token.
fn record_token(
    txn: &mut Transaction<'_>,
    context: &Context,
    operation: &str,
    token: &JoinTokenKey,
    node: u64,
) -> Result<(), Stop> {
    let targets = [
        ("join-token", token_id(&token.0)),
        ("node", format!("{node:016x}")),
    ];
    audit_events::record(txn, context, operation, &targets)
}

/// Adds a node that has a valid token, and deletes the token. If the same node registers again,
/// nothing changes.
pub(super) fn register(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: RegisterNode,
) -> Result<Reply, Stop> {
    context.cluster()?;
    let token = digest(&command.token)?;
    let Some(node) = command.node else {
        return malformed("no node");
    };
    check(&node)?;
    let key = NodeKey(node.node);
    if let Some(known) = txn.get(&key)? {
        if is_former_voter(&known, &node) && context.cluster()?.has_level(LEVEL_OF_ISOLATION) {
            return return_role(txn, context, &token, known);
        }
        let same = known.public_key == node.public_key && known.roles == node.roles;
        return if same {
            Ok(Reply::default())
        } else {
            refuse(Refusal::NodeConflict)
        };
    }
    match txn.get(&token)? {
        Some(row) if row.end_ms > context.now_ms && node.roles & !row.roles == 0 => {}
        _ => return refuse(Refusal::NoSuchToken),
    }
    let nodes = txn.scan::<NodeKey>(&[NodeKey::PREFIX], limits::NODES_MAX)?;
    if nodes.len() >= limits::NODES_MAX {
        return refuse(Refusal::TooMany);
    }
    if nodes
        .iter()
        .any(|(_, other)| other.public_key == node.public_key)
    {
        return refuse(Refusal::NodeConflict);
    }
    txn.delete(&token);
    let row = Node {
        joined_ms: context.now_ms,
        left_disks: adopt_disks(txn, context, &node)?,
        ..node
    };
    txn.put(&key, &row);
    changes::log_member(txn, context, ChangeEvent::NodeJoined, key.0, Bytes::new())?;
    record_token(txn, context, "UseJoinToken", &token, key.0)?;
    Ok(Reply::default())
}

/// Whether a member asks for the metadata role, which a restore has taken from it. A lost node has no role at all.
fn is_former_voter(known: &Node, asking: &Node) -> bool {
    known.public_key == asking.public_key
        && ![Role::None as u32, asking.roles].contains(&known.roles)
        && known.roles | Role::Metadata as u32 == asking.roles
}

/// Gives a member the metadata role in exchange for a token.
fn return_role(
    txn: &mut Transaction<'_>,
    context: &Context,
    token: &JoinTokenKey,
    mut node: Node,
) -> Result<Reply, Stop> {
    node.roles |= Role::Metadata as u32;
    match txn.get(token)? {
        Some(row) if row.end_ms > context.now_ms && node.roles & !row.roles == 0 => {}
        _ => return refuse(Refusal::NoSuchToken),
    }
    txn.delete(token);
    record_token(txn, context, "UseJoinToken", token, node.node)?;
    txn.put(&NodeKey(node.node), &node);
    Ok(Reply::default())
}

/// A server that becomes the first node of a cluster has disks already. They get its zone. Returns
/// the disks that were removed from it, which must not come back.
fn adopt_disks(
    txn: &mut Transaction<'_>,
    context: &Context,
    node: &Node,
) -> Result<Vec<Bytes>, Stop> {
    let cluster = context.cluster()?;
    let is_own = |disk: &Disk| disk.node == node.node;
    if !cluster.has_level(LEVEL_OF_SAFE_MERGES) || !cluster.disks.iter().any(is_own) {
        return Ok(Vec::new());
    }
    let mut cluster = cluster.clone();
    for disk in cluster.disks.iter_mut().filter(|disk| is_own(disk)) {
        disk.zone.clone_from(&node.zone);
    }
    let left = std::mem::take(&mut cluster.left_disks);
    txn.put(&ClusterKey, &cluster);
    Ok(left)
}

fn check(node: &Node) -> Result<(), Stop> {
    check_roles(node.roles)?;
    if node.node == 0 || node.public_key.len() != 32 {
        return malformed("node id or public key");
    }
    if node.zone.len() > limits::ZONE_LEN_MAX {
        return malformed("name of a zone");
    }
    check_address(node.roles, &node.address)
}

/// Checks the address of a node. Only a gateway needs none, because no other node calls it.
fn check_address(roles: u32, address: &str) -> Result<(), Stop> {
    let called = roles & !(Role::Gateway as u32) != 0;
    if address.len() > limits::ADDRESS_LEN_MAX || (called && address.is_empty()) {
        return malformed("address");
    }
    Ok(())
}

/// Changes the address of a node.
pub(super) fn relocate(txn: &mut Transaction<'_>, command: MoveNode) -> Result<Reply, Stop> {
    let key = NodeKey(command.node);
    let Some(mut row) = txn.get(&key)? else {
        return refuse(Refusal::NoSuchNode);
    };
    check_address(row.roles, &command.address)?;
    row.address = command.address;
    txn.put(&key, &row);
    Ok(Reply::default())
}

/// Adds disks of storage nodes. Disks that are members already, or were removed, are ignored.
pub(super) fn add_disks(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: AddDisks,
) -> Result<Reply, Stop> {
    let mut cluster = context.cluster()?.clone();
    for disk in command.disks {
        if disk.disk.len() != 16 {
            return malformed("ids are 16 bytes");
        }
        let (zone, left) = match txn.get(&NodeKey(disk.node))? {
            Some(node) if node.roles & Role::Storage as u32 == 0 => {
                return malformed("only a storage node has disks");
            }
            Some(node) => (node.zone, node.left_disks),
            // A cluster of one process has no node rows. Its first disks were added when it was
            // created.
            None if cluster.disks.iter().any(|known| known.node == disk.node) => {
                (String::new(), cluster.left_disks.clone())
            }
            None => return refuse(Refusal::NoSuchNode),
        };
        // A node keeps reporting a disk that was removed. The disk can join again only under a new
        // id.
        if left.contains(&disk.disk) {
            continue;
        }
        match cluster.disks.iter().find(|known| known.disk == disk.disk) {
            Some(known) if known.node == disk.node => {}
            Some(_) => return refuse(Refusal::NodeConflict),
            None => {
                let (node, id) = (disk.node, disk.disk.clone());
                changes::log_member(txn, context, ChangeEvent::DiskAdded, node, id)?;
                cluster.disks.push(Disk { zone, ..disk });
            }
        }
    }
    if cluster.disks.len() > limits::DISKS_MAX {
        return refuse(Refusal::TooMany);
    }
    txn.put(&ClusterKey, &cluster);
    Ok(Reply::default())
}

/// Writes the first partition table of a cluster that was created without disks.
pub(super) fn place(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &PlaceTable,
) -> Result<Reply, Stop> {
    let row = context.cluster()?;
    let placed = txn.scan::<PartitionKey>(&[PartitionKey::PREFIX], 1)?;
    if !placed.is_empty() {
        return refuse(Refusal::AlreadyInitialized);
    }
    let Some(coding) = row.classes.first().and_then(cluster::coding_of) else {
        return malformed("storage class");
    };
    let disks: Vec<Bytes> = row.disks.iter().map(|disk| disk.disk.clone()).collect();
    if !command.disks.is_empty() && command.disks != disks {
        return malformed("the cluster has other disks by now");
    }
    let rows = cluster::table(&command.slots, &disks, coding, row.partition_bits)?;
    if command.shards_per_domain > 1 && row.has_level(LEVEL_OF_ISOLATION) {
        let mut rule = pools::first_rule(row);
        rule.shards_per_domain = command.shards_per_domain;
        let mut row = row.clone();
        pools::set_first_rule(&mut row, rule, coding, &rows)?;
        txn.put(&ClusterKey, &row);
    }
    for (number, row) in (0_u32..).zip(&rows) {
        txn.put(&PartitionKey(number), row);
    }
    Ok(Reply::default())
}

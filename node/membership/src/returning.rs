//! The former voters of a restored cluster.
//!
//! ```text
//!   Member ── hears of a later generation without its vote ──> Superseded: it stops, and does not start again
//!      └────────────── `cairn restore --rejoin` ──────────────────┴──> Returning ── admitted ──> Joining
//! ```
//!
//! A restore takes the metadata role from the other voters, so the two histories refuse each other's connections. A node
//! asks for the role again only after it has given up its metadata. Which history continues is the operator's decision,
//! so no node gives up its metadata by itself.

use std::cmp::Reverse;
use std::path::Path;
use std::time::Duration;

use cairn_digest::Sha256;
use cairn_dirs::identity::node_dir::{NodeDir, State};
use cairn_dirs::world::World;
use cairn_host::{Fatal, files};
use cairn_metadata::Metadata;
use cairn_model::NodeId;
use cairn_rpc::MetadataService;
use cairn_rpc::quic::ClusterCa;
use cairn_rpc::quic::join::{JoinToken, ask_history};
use cairn_wire::control::{AskHistory, History};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{Node, PutJoinToken, Role};
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use zeroize::Zeroizing;

use super::{Member, clones, joining};
use crate::startup_calls;
use crate::tokens::digest;

/// The pause between two questions to the voters that refuse calls or are offline.
const ASK_EVERY: Duration = Duration::from_secs(2);
/// The lifetime of the token of a former voter, which is used at once.
const TOKEN_MS: u64 = 60_000;

/// The secret with which a former voter asks for its role. Only voters and former voters have the key that it takes.
pub(super) fn secret(authority: &ClusterCa, node: u64) -> Result<Zeroizing<[u8; 32]>, Fatal> {
    let message = [&b"cairn returning voter"[..], &node.to_be_bytes()].concat();
    let signed = authority.key().sign(&message);
    let signed = signed.map_err(|error| Fatal::new("authority", error))?;
    Ok(Zeroizing::new(Sha256::of(&signed)))
}

/// The token of a voter for the other voters that it has stored.
fn own_token(node_dir: &NodeDir) -> Result<JoinToken, Fatal> {
    let (authority, me) = (node_dir.authority()?, node_dir.profile.node.0);
    let others = node_dir.members()?.nodes.into_iter();
    let voters = others.filter(|node| node.node != me && node.roles & Role::Metadata as u32 != 0);
    let addresses = voters.map(|node| node.address);
    Ok(JoinToken {
        cluster: node_dir.profile.cluster,
        authority: authority.key().public(),
        secret: secret(&authority, me)?,
        addresses: addresses.take(JoinToken::ADDRESSES_MAX).collect(),
    })
}

/// Asks the voters in `token`. A voter that does not answer has the generation 0.
async fn histories(token: &JoinToken, me: NodeId, world: &World) -> Vec<(String, History)> {
    let asked = token.addresses.iter().map(|address| async move {
        let question = AskHistory {
            node: me.0,
            ..AskHistory::default()
        };
        let history = ask_history(address, token, question, &world.clock).await;
        (address.clone(), history.unwrap_or_default())
    });
    join_all(asked).await
}

/// The addresses of the other voters, if those that run are a majority without the stopped voter in `node_dir`.
pub async fn running_majority(node_dir: &NodeDir, world: &World) -> Option<Vec<String>> {
    let token = own_token(node_dir).ok()?;
    let voters = token.addresses.len() + 1;
    if voters < 3 {
        return None;
    }
    let answers = histories(&token, node_dir.profile.node, world).await;
    let running = answers.into_iter().filter(|(_, told)| told.keeps_metadata);
    let running: Vec<String> = running.map(|(address, _)| address).collect();
    (2 * running.len() > voters).then_some(running)
}

/// Refuses the start of a clone or a superseded voter, and waits until a returning voter has its role back. Other nodes pass.
pub async fn resume(
    node_dir: NodeDir,
    address: &str,
    peers: &[String],
    world: &World,
) -> Result<NodeDir, Fatal> {
    match node_dir.state() {
        State::Returning => {}
        State::Superseded => return Err(superseded(node_dir.data_dir(), "another voter")),
        State::Founding | State::Asking => return Ok(node_dir),
        State::Joining | State::Member => {
            clones::refuse_clone(&node_dir, address, world).await?;
            return Ok(node_dir);
        }
    }
    let dir = files::pasteable(node_dir.data_dir());
    let refused = |why: &dyn std::fmt::Display| {
        Fatal::from_text(format!(
            "{why}. If this node joined after the backup was taken, run `cairn restore --join-again {dir}`, and start it with a new token"
        ))
    };
    let mut token = own_token(&node_dir)?;
    token.addresses.extend_from_slice(peers);
    if token.addresses.is_empty() {
        return Err(refused(&"this node knows no other voter"));
    }
    tracing::info!("asking the restored cluster for the metadata role");
    let mut answers = histories(&token, node_dir.profile.node, world).await;
    answers.sort_by_key(|(_, told)| Reverse(told.generation));
    token.addresses = answers.into_iter().map(|(address, _)| address).collect();
    let admitted = joining::ask(node_dir, address, &token, world).await;
    admitted.map_err(|error| refused(&error))
}

/// Creates the token for `node` if it is a member that has proven to be a former voter.
///
/// # Errors
/// Why the node has to ask again later.
pub(super) async fn grant_token(
    metadata: &dyn MetadataService,
    authority: &ClusterCa,
    node: &Node,
    given: &[u8],
) -> Result<(), String> {
    let expected = secret(authority, node.node).map_err(|error| error.to_string())?;
    if digest(given) != digest(expected.as_slice()) {
        return Ok(());
    }
    let cluster = startup_calls::cluster(metadata).await;
    let cluster = cluster.map_err(|error| error.to_string())?;
    let lacks_role = |row: &Node| {
        row.node == node.node && row.public_key == node.public_key && row.roles != node.roles
    };
    if !cluster.nodes.iter().any(lacks_role) {
        return Ok(());
    }
    let command = Command::PutJoinToken(PutJoinToken {
        digest: digest(given),
        roles: node.roles,
        lifetime_ms: TOKEN_MS,
        creator: node.node,
    });
    let reply = metadata.propose(0, 0, command).await;
    reply.map(drop).map_err(|error| error.to_string())
}

/// Returns only when another voter has turned out to be restored without this one. Until then the two histories would both
/// serve clients. The question also tells a voter that refuses this one if it was put back to an earlier time.
pub async fn until_superseded(member: &Member, own: &Metadata, world: &World) -> Fatal {
    let me = member.node;
    let Ok(token) = member.node_dir(|node_dir| own_token(node_dir)) else {
        return std::future::pending().await;
    };
    let mut has_asked = false;
    loop {
        let members = member.peers.members();
        let voters = members.voters();
        let is_doubted = |node: &NodeId| !has_asked || !member.peers.network.is_reachable(*node);
        let addresses = members.addresses().into_iter();
        let doubted = addresses.filter(|(node, _)| voters.contains(node) && is_doubted(node));
        let ask = |(node, address): (NodeId, String)| {
            let question = AskHistory {
                node: me.0,
                seen: own.host().counter_of(node.0).unwrap_or_default().into(),
                row: members.own_row(),
            };
            let token = &token;
            async move {
                let told = ask_history(&address, token, question, &world.clock).await;
                (address, told)
            }
        };
        // The first answer must not wait for a voter that is offline.
        let mut asked: FuturesUnordered<_> = doubted.map(ask).collect();
        while let Some((address, told)) = asked.next().await {
            if told.is_some_and(|told| supersedes(told, own.history(me))) {
                return member.node_dir(|node_dir| {
                    if let Err(error) = node_dir.advance(State::Superseded) {
                        tracing::error!(%error, "this node could not record that it must not start again");
                    }
                    superseded(node_dir.data_dir(), &address)
                });
            }
        }
        has_asked = true;
        world.clock.next_round(ASK_EVERY).await;
    }
}

/// Returns when this node has applied its own removal, and another voter confirms that its vote is not needed any more.
pub async fn until_removed(member: &Member, own: &Metadata, world: &World) {
    // A new replica replays a time before its admission, so a missing row counts only after the row was there.
    let mut was_listed = false;
    loop {
        if let Some(members) = own.members_applied().await {
            let is_listed = members.nodes.iter().any(|row| row.node == member.node.0);
            was_listed |= is_listed;
            if was_listed
                && !is_listed
                && let Ok(token) = member.node_dir(|node_dir| own_token(node_dir))
            {
                let generation = own.history(member.node).generation;
                let mut answers = histories(&token, member.node, world).await.into_iter();
                if answers.any(|(_, told)| told.is_removed && told.generation == generation) {
                    return;
                }
            }
        }
        world.clock.next_round(ASK_EVERY).await;
    }
}

/// Whether the answer of another voter shows a restore. A generation can also begin with all voters, and a voter that
/// is behind may not know a new one.
fn supersedes(told: History, own: History) -> bool {
    own.keeps_metadata && !told.keeps_metadata && told.generation > own.generation
}

fn superseded(dir: &Path, by: &str) -> Fatal {
    Fatal::from_text(format!(
        "the cluster was restored on {by}, so the metadata of this node belongs to an abandoned history and must not serve clients. Run `cairn restore --rejoin {}` and start the node: it keeps its shards, and votes again. If that restore was a mistake, stop all servers and follow \"Recover from one voter\" in docs/runbooks/lost-quorum.md with this node",
        files::pasteable(dir)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_generation_without_this_voter_supersedes_it() {
        let history = |generation, keeps_metadata| History {
            generation,
            keeps_metadata,
            is_removed: false,
        };
        assert!(supersedes(history(2, false), history(1, true)));
        for (told, own) in [
            (history(2, true), history(1, true)),
            (history(2, false), history(2, true)),
            (history(2, false), history(1, false)),
            (history(2, false), History::default()),
            (History::default(), history(1, true)),
        ] {
            assert!(!supersedes(told, own), "{told:?} {own:?}");
        }
    }
}

//! Founds a cluster: creates its ids and keys, its properties in the metadata, the root user, and join tokens for the
//! other members.
//!
//! Every step can be repeated. The node becomes a member only after the last one, so an interrupted founding continues
//! at the next start.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use cairn_metadata::Metadata;
use cairn_metadata::raft::Member as Replica;
use cairn_model::{NodeId, limits};
use cairn_rpc::MetadataService;
use cairn_rpc::quic::join::JoinToken;
use cairn_rpc::quic::{ClusterCa, ClusterId, NodeKey, Roles};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{InitCluster, Node as Row, PutJoinToken, RegisterNode, StorageClass};
use cairn_world::Entropy;
use zeroize::Zeroizing;

use super::Node;
use crate::bootstrap::first_settings;
use crate::credentials::{Credentials, Origin};
use crate::member::node_dir::{NodeDir, Profile, State};
use crate::member::{Member, World, digest, members_of};
use crate::server::cluster::GENERATION;
use crate::settings::{FoundingSettings, StorageNodeSettings, TokenRequest};
use crate::{Fatal, Notice, buckets, files, startup_calls, users};

/// Lifetime of the join tokens that a founder writes.
const TOKEN_MS: u64 = 24 * 3_600_000;

/// Refuses to found a second cluster in the place of the first.
///
/// The files with join tokens outlive the data directory of the founder. If they exist and the directory is empty, the
/// founder has lost its disk and was started again with the same arguments.
pub(super) fn check_first(issues: &[TokenRequest]) -> Result<(), Fatal> {
    let mut issued = issues.iter().map(|issue| &issue.file);
    let Some((file, cluster)) = issued.find_map(|file| Some((file, cluster_of_token(file)?)))
    else {
        return Ok(());
    };
    let why = format!(
        "this join token belongs to cluster {cluster}, which exists already. If this node founded it, its disk is lost or not mounted. \
         Replace a lost disk like that of any other node: start the node with a token of another voter (`cairn token DIR --roles storage+metadata`), \
         and with --metadata --token-file FILE in the place of --init and --issue. To found another cluster, remove the tokens first"
    );
    Err(Fatal::new(file.display(), why))
}

/// Creates the ids and keys of a new cluster and of its first node.
pub(super) fn draw(
    first: &Path,
    roles: Roles,
    zone: &str,
    world: &World,
) -> Result<NodeDir, Fatal> {
    let entropy = world.entropy.as_ref();
    let draw = || NodeKey::draw(entropy).map_err(|error| Fatal::new("key", error));
    let mut cluster = [0; 16];
    entropy.fill(&mut cluster);
    let cluster = ClusterId(cluster);
    let authority = ClusterCa::new(cluster, draw()?);
    let authority = authority.map_err(|error| Fatal::new("authority", error))?;
    let profile = Profile {
        cluster,
        node: NodeId(entropy.next_u64() | 1),
        roles,
        zone: zone.to_owned(),
    };
    NodeDir::create(first, profile, State::Founding, &draw()?, Some(&authority))
}

/// Continues the founding where it was interrupted. Does nothing if the node is a member already.
pub(super) async fn found(
    node: &Node,
    metadata: &Arc<Metadata>,
    settings: &StorageNodeSettings,
    world: &World,
) -> Result<(), Fatal> {
    if node.member.node_dir(|node_dir| node_dir.state()) != State::Founding {
        return Ok(());
    }
    let (founding, notify) = (&settings.founding, settings.notify);
    let host = metadata.host();
    if !host.is_initialized() {
        let alone = Replica {
            id: node.member.node.0,
            address: node.address.clone(),
        };
        let founded = host.initialize(vec![alone]).await;
        founded.map_err(|error| Fatal::new("metadata", error))?;
    }
    let cluster = startup_calls::cluster(metadata.as_ref()).await?;
    if cluster.cluster.is_empty() {
        let init = Command::InitCluster(init(founding, node));
        startup_calls::command(metadata.as_ref(), init).await?;
        let settings = Command::PutSettings(first_settings());
        startup_calls::command(metadata.as_ref(), settings).await?;
        notify(&Notice::StoreCreated(&node.directories.paths));
        notify(&Notice::ClusterFounded {
            coding: founding.coding,
            domain: founding.domain,
        });
    }
    let entropy = world.entropy.as_ref();
    introduce(node, metadata.as_ref(), entropy).await?;
    // No secret key is ever stored in clear text.
    startup_calls::secure(metadata).await?;
    let metadata = metadata.as_ref();
    let first = node.directories.first()?;
    let known = users::root(metadata).await?;
    let (root, origin) = Credentials::find(first, known, entropy)?;
    users::ensure_root(metadata, &root, entropy).await?;
    root.keep(first);
    if origin == Origin::Generated {
        notify(&Notice::RootGenerated(&root));
    }
    if let Some(bootstrap) = &founding.bootstrap {
        let bootstrap = crate::bootstrap::Bootstrap::read(bootstrap)?;
        users::apply_bootstrap(metadata, &bootstrap, notify, entropy).await?;
    }
    buckets::ensure_of_root(metadata, &founding.buckets).await?;
    for issue in &founding.issue {
        write_token(node, metadata, issue, entropy).await?;
    }
    node.member
        .node_dir(|node_dir| node_dir.advance(State::Member))
}

fn init(founding: &FoundingSettings, node: &Node) -> InitCluster {
    InitCluster {
        cluster: Bytes::copy_from_slice(&node.directories.cluster),
        generation: GENERATION,
        disks: Vec::new(),
        classes: vec![StorageClass {
            name: "STANDARD".to_owned(),
            coding: Some(founding.coding.into()),
            domain: founding.domain.name().to_owned(),
        }],
        partition_bits: limits::PARTITION_BITS_DEFAULT,
        slots: Bytes::new(),
    }
}

/// Registers the first node with a join token, like any other node.
async fn introduce(
    node: &Node,
    metadata: &dyn MetadataService,
    entropy: &dyn Entropy,
) -> Result<(), Fatal> {
    let asked = members_of(metadata).await;
    let mut members = asked.map_err(|error| Fatal::new("metadata", error))?;
    let me = node.member.node.0;
    if !members.nodes.iter().any(|row| row.node == me) {
        let (roles, zone, key) = node.member.node_dir(|node_dir| {
            let profile = node_dir.profile.clone();
            (profile.roles, profile.zone, node_dir.key())
        });
        let mut secret = [0; 32];
        entropy.fill(&mut secret);
        put_token(metadata, &secret, roles, TOKEN_MS).await?;
        let row = Row {
            node: me,
            address: node.address.clone(),
            public_key: Bytes::copy_from_slice(&key?.public().0),
            zone,
            roles: roles.bits(),
            joined_ms: 0,
            left_disks: Vec::new(),
        };
        let command = Command::RegisterNode(RegisterNode {
            token: digest(&secret),
            node: Some(row),
        });
        startup_calls::command(metadata, command).await?;
        let asked = members_of(metadata).await;
        members = asked.map_err(|error| Fatal::new("metadata", error))?;
    }
    node.member.peers.learn(&members);
    Ok(())
}

/// Registers a join token.
pub(crate) async fn put_token(
    metadata: &dyn MetadataService,
    secret: &[u8; 32],
    roles: Roles,
    lifetime_ms: u64,
) -> Result<(), Fatal> {
    let command = Command::PutJoinToken(PutJoinToken {
        digest: digest(secret),
        roles: roles.bits(),
        lifetime_ms,
    });
    startup_calls::command(metadata, command).await.map(drop)
}

/// Creates and registers a join token for the cluster of `member`, which is a voter. The token contains the addresses at
/// which the new member can ask.
pub(crate) async fn make_token(
    metadata: &dyn MetadataService,
    member: &Member,
    addresses: Vec<String>,
    roles: Roles,
    lifetime_ms: u64,
    entropy: &dyn Entropy,
) -> Result<Zeroizing<String>, Fatal> {
    let (cluster, authority) =
        member.node_dir(|node_dir| (node_dir.profile.cluster, node_dir.authority()));
    let authority = authority?.key().public();
    let mut secret = Zeroizing::new([0; 32]);
    entropy.fill(secret.as_mut_slice());
    put_token(metadata, &secret, roles, lifetime_ms).await?;
    let token = JoinToken {
        cluster,
        authority,
        secret,
        addresses,
    };
    Ok(token.text())
}

/// Writes a join token to a file, where the new member waits for it. A token of this cluster stays; a token of an
/// earlier cluster is useless and is replaced.
async fn write_token(
    node: &Node,
    metadata: &dyn MetadataService,
    issue: &TokenRequest,
    entropy: &dyn Entropy,
) -> Result<(), Fatal> {
    let cluster = node.member.node_dir(|node_dir| node_dir.profile.cluster);
    if cluster_of_token(&issue.file) == Some(cluster) {
        return Ok(());
    }
    let addresses = vec![node.address.clone()];
    let text = make_token(
        metadata,
        &node.member,
        addresses,
        issue.roles,
        TOKEN_MS,
        entropy,
    )
    .await?;
    files::replace(&issue.file, text.as_bytes(), files::SECRET)
        .map_err(|error| Fatal::new(issue.file.display(), error))
}

/// The cluster of the join token in a file.
fn cluster_of_token(file: &Path) -> Option<ClusterId> {
    let text = std::fs::read_to_string(file).ok()?;
    text.parse().ok().map(|token: JoinToken| token.cluster)
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_rpc::quic::PublicKey;

    #[test]
    fn no_cluster_is_founded_beside_the_tokens_of_another() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("node2");
        let ours = ClusterId([1; 16]);
        let issues = [TokenRequest {
            roles: Roles::of(&[]),
            file: file.clone(),
        }];
        assert_eq!(cluster_of_token(&file), None, "there is none");
        check_first(&issues).unwrap();
        let token = JoinToken {
            cluster: ours,
            authority: PublicKey([2; 32]),
            secret: Zeroizing::new([3; 32]),
            addresses: vec!["n1:9100".to_owned()],
        };
        std::fs::write(&file, token.text().as_bytes()).unwrap();
        assert_eq!(cluster_of_token(&file), Some(ours));
        let refused = check_first(&issues).unwrap_err().to_string();
        assert!(refused.contains(&ours.to_string()), "{refused}");
        std::fs::write(&file, "half of").unwrap();
        assert_eq!(cluster_of_token(&file), None);
        check_first(&issues).unwrap();
    }
}

//! Founds a cluster: creates its ids and keys, its properties in the metadata, the root user, and join tokens for the
//! other members.
//!
//! Every step can be repeated. The node becomes a member only after the last one, so an interrupted founding continues
//! at the next start.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use cairn_declarations::bootstrap::first_settings;
use cairn_declarations::{buckets, users};
use cairn_dirs::credentials::{Credentials, KeySource, Origin};
use cairn_dirs::first_placement::GENERATION;
use cairn_dirs::identity::Directories;
use cairn_dirs::identity::node_dir::{NodeDir, Profile, State};
use cairn_dirs::world::World;
use cairn_host::Fatal;
use cairn_membership::settings::TokenRequest;
use cairn_membership::startup_calls;
use cairn_membership::tokens::{TOKEN_MS, TokenIssuer, cluster_of_token, digest, put_token};
use cairn_metadata::Metadata;
use cairn_metadata::raft::Member as Replica;
use cairn_model::{Coding, DomainLevel, NodeId, limits};
use cairn_rpc::MetadataService;
use cairn_rpc::quic::{ClusterCa, ClusterId, NodeKey, Role, Roles};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{InitCluster, MembersAnswer, Node as Row, RegisterNode, StorageClass};
use cairn_world::Entropy;

use crate::process::ClusterNode;
use crate::settings::StorageNodeSettings;
use crate::{Notice, Notify, notice};

/// Refuses to found a second cluster in the place of the first.
///
/// The files with join tokens outlive the data directory of the founder. If they exist and the directory is empty, the
/// founder has lost its disk and was started again with the same arguments.
pub(crate) fn check_first(issues: &[TokenRequest]) -> Result<(), Fatal> {
    let mut issued = issues.iter().map(|issue| &issue.file);
    let Some((file, cluster)) = issued.find_map(|file| Some((file, cluster_of_token(file)?)))
    else {
        return Ok(());
    };
    let why = format!(
        "this join token belongs to cluster {cluster}, which exists already. If this node founded it, its disk is lost or not mounted. \
         Replace a lost disk like that of any other node: start the node with a token of another voter (`cairn token DIR --roles storage+metadata`), \
         and with --metadata --token-file FILE in the place of --init and --issue. A server needs a token with --roles server, and no --metadata. To found another cluster, remove the tokens first"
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
    node: &ClusterNode,
    directories: &Directories,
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
        let coding = founding.coding.map_or_else(|| Coding::new(4, 2), Ok);
        let coding = coding.map_err(|error| Fatal::new("coding", error))?;
        let domain = founding.domain.unwrap_or(DomainLevel::Node);
        notify(&Notice::StoreCreated(&directories.paths));
        create_without_disks(metadata.as_ref(), directories, coding, domain, notify).await?;
    }
    let entropy = world.entropy.as_ref();
    let row = node
        .member
        .node_dir(|node_dir| row_of(node_dir, &node.address))?;
    let members = introduce(row, metadata.as_ref(), entropy).await?;
    node.member.peers.learn(&members);
    // No secret key is ever stored in clear text.
    startup_calls::secure(metadata).await?;
    let metadata = metadata.as_ref();
    let first = directories.first()?;
    let known = users::root(metadata).await?;
    // No key has been revoked before the founding ends.
    let (root, origin) = Credentials::find(first, known, KeySource::Other, &|_| false, entropy)?;
    let source = match origin {
        Origin::Environment | Origin::MinioVariables => KeySource::Supplied,
        Origin::Generated => KeySource::Generated,
        Origin::Kept | Origin::Edited => KeySource::Other,
    };
    users::ensure_root(metadata, &root, source, entropy).await?;
    root.keep(
        first,
        source,
        Some(&startup_calls::master_key(metadata).await?),
    );
    if origin == Origin::Generated {
        notify(&Notice::RootGenerated {
            dir: first,
            root: &root,
        });
    }
    if let Some(bootstrap) = &founding.bootstrap {
        let bootstrap = cairn_declarations::bootstrap::Bootstrap::read(bootstrap)?;
        users::apply_bootstrap(metadata, &bootstrap, entropy).await?;
        notice::without_effect(&bootstrap, notify);
    }
    buckets::ensure(metadata, &founding.buckets).await?;
    let issuer = node.member.node_dir(|node_dir| TokenIssuer::of(node_dir))?;
    for issue in &founding.issue {
        issuer
            .write_token(metadata, &node.address, issue, entropy)
            .await?;
    }
    node.member
        .node_dir(|node_dir| node_dir.advance(State::Member))
}

/// Creates a cluster that gets its partition table when enough disks have joined.
pub(crate) async fn create_without_disks(
    metadata: &dyn MetadataService,
    directories: &Directories,
    coding: Coding,
    domain: DomainLevel,
    notify: Notify,
) -> Result<(), Fatal> {
    let init = Command::InitCluster(init(directories, coding, domain));
    startup_calls::command(metadata, init).await?;
    startup_calls::command(metadata, Command::PutSettings(first_settings())).await?;
    notify(&Notice::ClusterFounded { coding, domain });
    Ok(())
}

fn init(directories: &Directories, coding: Coding, domain: DomainLevel) -> InitCluster {
    InitCluster {
        cluster: Bytes::copy_from_slice(&directories.cluster),
        generation: GENERATION,
        disks: Vec::new(),
        classes: vec![StorageClass {
            name: "STANDARD".to_owned(),
            coding: Some(coding.into()),
            domain: domain.name().to_owned(),
        }],
        partition_bits: limits::PARTITION_BITS_DEFAULT,
        slots: Bytes::new(),
    }
}

/// The row of a node in the list of members.
pub(crate) fn row_of(node_dir: &NodeDir, address: &str) -> Result<Row, Fatal> {
    Ok(Row {
        node: node_dir.profile.node.0,
        address: address.to_owned(),
        public_key: Bytes::copy_from_slice(&node_dir.key()?.public().0),
        zone: node_dir.profile.zone.clone(),
        roles: node_dir.profile.roles.bits(),
        ..Row::default()
    })
}

/// Registers the first node with a join token, like any other node. Returns the members.
pub(crate) async fn introduce(
    row: Row,
    metadata: &dyn MetadataService,
    entropy: &dyn Entropy,
) -> Result<MembersAnswer, Fatal> {
    let members = startup_calls::members(metadata).await?;
    if members.nodes.iter().any(|known| known.node == row.node) {
        return Ok(members);
    }
    let mut secret = [0; 32];
    entropy.fill(&mut secret);
    put_token(
        metadata,
        NodeId(row.node),
        &secret,
        Roles::of(&Role::ALL),
        TOKEN_MS,
    )
    .await?;
    let command = Command::RegisterNode(RegisterNode {
        token: digest(&secret),
        node: Some(row),
    });
    startup_calls::command(metadata, command).await?;
    startup_calls::members(metadata).await
}

#[cfg(test)]
mod tests {
    use cairn_rpc::quic::PublicKey;
    use cairn_rpc::quic::join::JoinToken;
    use zeroize::Zeroizing;

    use super::*;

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

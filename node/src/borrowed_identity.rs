//! Commands that borrow the identity of a node on this machine.
//!
//! The command reads the identity from the data directory and calls the running process over the network, as any other
//! member would.

mod join_tokens;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_declarations::users;
use cairn_dirs::credentials::{Credentials, KeySource};
use cairn_dirs::identity;
use cairn_dirs::identity::node_dir::{NodeDir, State};
use cairn_dirs::world::World;
use cairn_host::{Fatal, files};
use cairn_membership::tokens::TokenIssuer;
use cairn_membership::{Member, Members, members_of, startup_calls};
use cairn_model::NodeId;
use cairn_rpc::quic::{Role, Roles};
use cairn_rpc::sockets::ANY_ADDRESS;
use zeroize::Zeroizing;

pub use join_tokens::{TokenAction, manage_join_tokens};

fn open(dir: &Path) -> Result<NodeDir, Fatal> {
    let none = || {
        Fatal::new(
            dir.display(),
            "this is not the first data directory of a cluster member; a process that waits for its token is none yet, and a server becomes one with --advertise. If a server has lost this disk, name another of its directories",
        )
    };
    if let Some(node_dir) = NodeDir::open(dir)? {
        return Ok(node_dir);
    }
    // Any directory of a server will do, because the operator does not choose those with the identity.
    let found = NodeDir::newest(&identity::siblings(dir))?;
    found.filter(NodeDir::is_server).ok_or_else(none)
}

/// The roles of a token if the operator names none: a server admits servers, and a storage node storage nodes.
///
/// # Errors
/// A directory that belongs to no member.
pub fn usual_roles(dir: &Path) -> Result<Roles, Fatal> {
    if open(dir)?.is_server() {
        Ok(Roles::of(&Role::ALL))
    } else {
        Ok(Roles::of(&[Role::StorageNode]))
    }
}

/// Connects to the cluster with the identity in `node_dir`.
fn connect(node_dir: NodeDir, world: &World) -> Result<Member, Fatal> {
    let members = Arc::new(Members::of_guest(node_dir.members()?));
    Member::connect(node_dir, ANY_ADDRESS, None, None, members, None, world)
}

/// Connects with the identity of the metadata node in `dir`.
async fn connect_as_voter(dir: &Path, world: &World) -> Result<Member, Fatal> {
    let node_dir = open(dir)?;
    if !node_dir.profile.roles.has(Role::MetadataVoter) {
        let why = "this needs the first data directory of a metadata node";
        return Err(Fatal::new(dir.display(), why));
    }
    let member = connect(node_dir, world)?;
    let asked = members_of(member.metadata.as_ref()).await;
    let members = asked.map_err(|error| Fatal::new("metadata", error))?;
    member.peers.members().learn(members);
    Ok(member)
}

/// The id of the node whose first data directory is `dir`; `None` if the directory belongs to no node.
///
/// # Errors
/// An identity that cannot be read.
pub fn node_id(dir: &Path) -> Result<Option<NodeId>, Fatal> {
    Ok(NodeDir::open(dir)?.map(|node_dir| node_dir.profile.node))
}

/// Creates a join token with the identity of the metadata node in `dir`.
///
/// # Errors
/// A directory of another kind, and a cluster that does not answer.
#[boxed]
pub async fn join_token(
    dir: &Path,
    roles: Roles,
    lifetime: Duration,
) -> Result<Zeroizing<String>, Fatal> {
    let world = World::real();
    let member = connect_as_voter(dir, &world).await?;
    let lifetime_ms = u64::try_from(lifetime.as_millis()).unwrap_or(u64::MAX);
    let issuer = member.node_dir(|node_dir| TokenIssuer::of(node_dir))?;
    let text = issuer
        .make_token(
            member.metadata.as_ref(),
            member.peers.members().admission_addresses(),
            roles,
            lifetime_ms,
            world.entropy.as_ref(),
        )
        .await?;
    member.leave().await;
    Ok(text)
}

/// Replaces the credentials of the root user, with the identity of the metadata node in `dir`. Generates new ones if
/// `given` is `None`. Returns the credentials that are valid now.
///
/// # Errors
/// Given keys that root has or had, a directory of another kind, and a cluster that does not answer.
#[boxed]
pub async fn replace_root_keys(
    dir: &Path,
    given: Option<Credentials>,
) -> Result<Credentials, Fatal> {
    let world = World::real();
    let member = connect_as_voter(dir, &world).await?;
    let source = given
        .as_ref()
        .map_or(KeySource::Generated, |_| KeySource::Supplied);
    let root = given.unwrap_or_else(|| Credentials::generate(world.entropy.as_ref()));
    let (metadata, entropy) = (member.metadata.as_ref(), world.entropy.as_ref());
    if let Some(stored) = users::StoredRoot::read(metadata).await?
        && (stored.credentials.secret_key == root.secret_key || stored.has_replaced(&root))
    {
        member.leave().await;
        let why = format!(
            "root has or had this secret key, so nothing was changed. To generate new keys, run\n  \
             env -u CAIRN_ROOT_ACCESS_KEY -u CAIRN_ROOT_SECRET_KEY -u CAIRN_ROOT_ACCESS_KEY_FILE -u CAIRN_ROOT_SECRET_KEY_FILE cairn root-keys {0}\n\
             or, in a container without a shell,\n  cairn admin --dir {0} user add root --replace-keys",
            files::pasteable(dir)
        );
        return Err(Fatal::new("CAIRN_ROOT_SECRET_KEY", why));
    }
    users::ensure_root(metadata, &root, source, entropy).await?;
    let master = startup_calls::master_key(metadata).await.ok();
    member.leave().await;
    // Only the running process knows whether its master key is supplied, so only that process may write clear text.
    root.keep(dir, KeySource::Other, master.as_ref());
    Ok(root)
}

/// Sends one heartbeat to the storage node whose first data directory is `dir`. Returns its id and the round-trip time.
///
/// # Errors
/// A node that is not a member, or does not answer within `patience`.
#[boxed]
pub async fn heartbeat(dir: &Path, patience: Duration) -> Result<(NodeId, Duration), Fatal> {
    let fail = |why: &dyn std::fmt::Display| Fatal::new(dir.display(), why);
    let node_dir = open(dir)?;
    let node = node_dir.profile.node;
    if matches!(node_dir.state(), State::Asking) {
        return Err(fail(&"it is not admitted yet"));
    }
    let guest = connect(node_dir, &World::real())?;
    let connections = guest.pool.connections(node);
    let connections =
        connections.ok_or_else(|| fail(&"it has no address in the list of members"))?;
    let received = connections.commands.heartbeat(1, patience).await;
    guest.leave().await;
    let took = received.map_err(|error| fail(&error))?;
    Ok((node, took))
}

#[cfg(test)]
mod heartbeat_tests;
#[cfg(test)]
mod tests;

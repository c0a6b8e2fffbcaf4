//! Joins a cluster: exchanges a join token for a certificate.

mod check;

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use cairn_dirs::growth::SchemeChoice;
use cairn_dirs::identity::node_dir::{NodeAddresses, NodeDir, Profile, State};
use cairn_dirs::world::World;
use cairn_host::{Fatal, text};
use cairn_keys::MasterKey;
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_model::{NodeId, typed};
use cairn_rpc::quic::join::{self, JoinError, JoinToken};
use cairn_rpc::quic::{NodeKey, Role, Roles};
use cairn_wire::control::Join;
use cairn_wire::metadata::Node;

use crate::settings::{JoinSettings, TokenSource};

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(300);
/// Number of attempts between two log messages.
const SAY_EVERY: u32 = 30;

/// A process that may have to join a cluster.
#[derive(Debug)]
pub struct Newcomer<'a> {
    /// The roles that the process asks for.
    pub roles: Roles,
    /// The zone of the machine, or nothing.
    pub zone: &'a str,
    /// A gateway has none.
    pub addresses: Option<&'a NodeAddresses>,
    /// The key that the operator has given to a voter.
    pub master_key: Option<&'a MasterKey>,
    /// The token, and the addresses of members.
    pub settings: &'a JoinSettings,
    /// What happens if a member cannot reach the process.
    pub if_unreached: IfUnreached,
    /// `None` if the process brings no new disks.
    pub machine: Option<NewMachine>,
}

/// A machine that brings empty disks to a cluster.
#[derive(Clone, Copy, Debug)]
pub struct NewMachine {
    /// The number of its data directories.
    pub disks: usize,
    /// The number of machines in `--peers`, or 0.
    pub peers: usize,
    /// What its options say about the scheme.
    pub choice: SchemeChoice,
}

/// What a process does if the members do not reach it at its address.
#[derive(Clone, Copy, Debug)]
pub enum IfUnreached {
    /// An operator has started the join, and can correct the address.
    Fail,
    /// The process joins by itself, and its name may not resolve yet.
    Wait,
}

impl JoinSettings {
    /// The addresses of members that the operator has given, directly or with a token.
    pub fn contacts(&self) -> Vec<String> {
        let token = self.token.as_ref().and_then(TokenSource::peek);
        let of_token = token.into_iter().flat_map(|token| token.addresses);
        self.peers.iter().cloned().chain(of_token).collect()
    }
}

impl TokenSource {
    /// The token of a member. One that is gone or unreadable has done its job.
    fn peek(&self) -> Option<JoinToken> {
        let text = match self {
            Self::Text(text) => text.clone(),
            Self::File(path) => text::find(path).ok()??,
        };
        typed::trim(&text).parse().ok()
    }

    /// Refuses a token of another cluster than that of a member.
    pub fn check_cluster(&self, member: &NodeDir) -> Result<(), Fatal> {
        let token = self.peek();
        if token.is_some_and(|token| token.cluster != member.profile.cluster) {
            let why = "it belongs to another cluster than the token, perhaps because its first start had none. Only empty directories can join a cluster";
            return Err(Fatal::new(member.data_dir().display(), why));
        }
        Ok(())
    }

    async fn read(&self, world: &World) -> Result<JoinToken, Fatal> {
        let (text, from) = match self {
            Self::Text(text) => (text.clone(), "join token".to_owned()),
            Self::File(path) => (appear(path, world).await?, path.display().to_string()),
        };
        typed::trim(&text)
            .parse()
            .map_err(|error| Fatal::new(from, error))
    }
}

/// Waits for a file and reads it. A file is complete once it exists, because it is written under another name first.
async fn appear(path: &Path, world: &World) -> Result<String, Fatal> {
    let mut tries = 0;
    loop {
        if let Some(text) = text::find(path)? {
            return Ok(text);
        }
        if tries % SAY_EVERY == 0 {
            tracing::info!(path = %path.display(), "waiting for the join token");
        }
        tries += 1;
        world.clock.sleep(PAUSE).await;
    }
}

/// Makes the process with data directory `first` a member of a cluster. Continues an interrupted attempt. Does nothing
/// if the process is a member already.
pub async fn join(first: &Path, newcomer: &Newcomer<'_>, world: &World) -> Result<NodeDir, Fatal> {
    let roles = newcomer.roles;
    let found = NodeDir::open(first)?;
    if let Some(mut node_dir) = found.filter(|node_dir| node_dir.state() != State::Asking) {
        if node_dir.profile.roles != roles {
            return Err(Fatal::new(first.display(), other_roles(&node_dir, roles)));
        }
        node_dir.rewrite_lost();
        return Ok(node_dir);
    }
    let mut parsed = need(newcomer.settings.token.as_ref())?.read(world).await?;
    // The members may have moved since the token was made.
    let mut peers = newcomer.settings.peers.clone();
    peers.retain(|peer| !parsed.addresses.contains(peer));
    parsed.addresses.splice(..0, peers);
    with_token(first, newcomer, &parsed, world).await
}

/// Joins the cluster of `token`. The process must not be a member yet.
pub(super) async fn with_token(
    first: &Path,
    newcomer: &Newcomer<'_>,
    token: &JoinToken,
    world: &World,
) -> Result<NodeDir, Fatal> {
    let Newcomer { roles, zone, .. } = *newcomer;
    let found = NodeDir::open(first)?;
    let address = newcomer.addresses.map_or("", |own| &own.advertised);
    let wanted = |node| Profile {
        cluster: token.cluster,
        node,
        roles,
        zone: zone.to_owned(),
    };
    // The identity of an earlier attempt is used again only if it asked for the same cluster, roles and zone.
    if let Some(node_dir) =
        found.filter(|node_dir| node_dir.profile == wanted(node_dir.profile.node))
    {
        let key = node_dir.key()?;
        let asked = request(&node_dir.profile, &key, address, token);
        check::check(newcomer, asked, &key, token, world).await?;
        return ask(node_dir, address, token, world).await;
    }
    NodeDir::check_free(first)?;
    let key = NodeKey::draw(world.entropy.as_ref()).map_err(|error| Fatal::new("key", error))?;
    let profile = wanted(NodeId(world.entropy.next_u64() | 1));
    let asked = request(&profile, &key, address, token);
    check::check(newcomer, asked, &key, token, world).await?;
    let node_dir = NodeDir::create(first, profile, State::Asking, &key, None)?;
    ask(node_dir, address, token, world).await
}

/// The error if a member is started with other roles than it has.
fn other_roles(node_dir: &NodeDir, asked: Roles) -> String {
    let votes = |roles: Roles| roles.has(Role::MetadataVoter);
    let hint = match (votes(node_dir.profile.roles), votes(asked)) {
        _ if node_dir.is_server() => ": `cairn server` starts it",
        (true, false) => ": start it with --metadata",
        (false, true) => ": start it without --metadata and --init",
        _ => "",
    };
    let roles: Vec<&str> = node_dir.profile.roles.each().map(Role::name).collect();
    format!("it is a member as {}{hint}", roles.join("+"))
}

fn need(token: Option<&TokenSource>) -> Result<&TokenSource, Fatal> {
    token.ok_or_else(|| {
        Fatal::new(
            "this directory belongs to no cluster yet",
            "give --token-file or CAIRN_JOIN_TOKEN (made by `cairn token` on a metadata node), or found one with --init",
        )
    })
}

fn request(profile: &Profile, key: &NodeKey, address: &str, token: &JoinToken) -> Join {
    Join {
        proof: Bytes::new(),
        feature_level: FEATURE_LEVEL,
        secret: Bytes::copy_from_slice(token.secret.as_slice()),
        node: Some(Node {
            node: profile.node.0,
            address: address.to_owned(),
            public_key: Bytes::copy_from_slice(&key.public().0),
            zone: profile.zone.clone(),
            roles: profile.roles.bits(),
            joined_ms: 0,
            left_disks: Vec::new(),
        }),
    }
}

pub(super) async fn ask(
    mut node_dir: NodeDir,
    address: &str,
    token: &JoinToken,
    world: &World,
) -> Result<NodeDir, Fatal> {
    let profile = node_dir.profile.clone();
    let key = node_dir.key()?;
    let asked = request(&profile, &key, address, token);
    let mut tries = 0;
    loop {
        for member in &token.addresses {
            match join::join(member, token, asked.clone(), &key, &world.clock).await {
                Ok(joined) => {
                    node_dir.admitted(&joined)?;
                    tracing::info!(node = %format_args!("{:016x}", profile.node.0), "admitted");
                    return Ok(node_dir);
                }
                Err(error @ JoinError::Refused(_)) => return Err(Fatal::new("join", error)),
                Err(JoinError::Later(why)) if tries % SAY_EVERY == 0 => {
                    tracing::info!(why, "not admitted yet");
                }
                Err(JoinError::Later(_)) => {}
            }
        }
        tries += 1;
        world.clock.sleep(PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_dirs::identity::Directories;
    use cairn_rpc::quic::{ClusterId, PublicKey, Role};
    use cairn_world::real::OsEntropy;
    use zeroize::Zeroizing;

    #[tokio::test]
    async fn a_server_s_directory_is_nobody_else_s() {
        let dir = tempfile::tempdir().unwrap();
        let paths = [dir.path().to_path_buf()];
        Directories::open(&paths, &OsEntropy).unwrap();
        let secret = Zeroizing::new([3; 32]);
        let token = JoinToken {
            cluster: ClusterId([1; 16]),
            authority: PublicKey([2; 32]),
            secret,
            addresses: vec!["localhost:1".to_owned()],
        };
        let token = TokenSource::Text(token.text().as_str().to_owned());
        let error = fails(dir.path(), Some(&token)).await;
        assert!(error.contains("`cairn server` goes on with it"), "{error}");
        assert!(Directories::open(&paths, &OsEntropy).is_ok());
    }

    async fn fails(first: &Path, token: Option<&TokenSource>) -> String {
        let newcomer = Newcomer {
            roles: Roles::of(&[Role::Gateway]),
            zone: "",
            addresses: None,
            master_key: None,
            if_unreached: IfUnreached::Fail,
            machine: None,
            settings: &JoinSettings {
                token: token.cloned(),
                peers: Vec::new(),
            },
        };
        let joined = join(first, &newcomer, &World::real()).await;
        joined.unwrap_err().to_string()
    }

    #[tokio::test]
    async fn without_a_token_or_with_a_bad_one_nothing_is_made() {
        let dir = tempfile::tempdir().unwrap();
        let error = fails(dir.path(), None).await;
        assert!(error.contains("--token-file"), "{error}");
        let bad = TokenSource::Text("cairn-join-1.zzz".to_owned());
        let error = fails(dir.path(), Some(&bad)).await;
        assert!(error.contains("no join token"), "{error}");
        assert!(NodeDir::open(dir.path()).unwrap().is_none());
    }

    #[tokio::test]
    async fn a_process_does_not_change_its_roles_by_an_option() {
        let dir = tempfile::tempdir().unwrap();
        let profile = Profile {
            cluster: ClusterId([1; 16]),
            node: NodeId(1),
            roles: Roles::of(&[Role::StorageNode]),
            zone: String::new(),
        };
        let key = NodeKey::draw(&OsEntropy).unwrap();
        NodeDir::create(dir.path(), profile.clone(), State::Asking, &key, None).unwrap();
        let error = fails(dir.path(), None).await;
        assert!(error.contains("--token-file"), "as nothing yet: {error}");
        NodeDir::create(dir.path(), profile, State::Member, &key, None).unwrap();
        let error = fails(dir.path(), None).await;
        assert!(error.ends_with("it is a member as storage"), "{error}");
        let node_dir = NodeDir::open(dir.path()).unwrap().unwrap();
        let voter = Roles::of(&[Role::StorageNode, Role::MetadataVoter]);
        let told = other_roles(&node_dir, voter);
        assert!(
            told.ends_with("storage: start it without --metadata and --init"),
            "{told}"
        );
    }
}

//! How a server becomes a member of a cluster.
//!
//! | the directories have | no `--advertise` | `--advertise` | with a token too | with `--peers` too |
//! |---|---|---|---|---|
//! | nothing | a new store | a new store, as the first node | joins | joins or founds, see `discovery` |
//! | a store | stays alone | becomes the first node | refused | the first node, if all peers are empty |
//! | a member | goes on, at its last address | goes on, at this address | the same, if it is of this cluster | the same |
//!
//! The first node keeps the ids of its store and its Raft group, so nothing is copied. Every step can be repeated.

use std::path::PathBuf;

use cairn_dirs::identity::node_dir::{NodeAddresses, NodeDir, Profile, State};
use cairn_dirs::identity::{self, new_store};
use cairn_dirs::world::World;
use cairn_dirs::{dir_probe, master_key};
use cairn_host::Fatal;
use cairn_keys::MasterKey;
use cairn_membership::discovery::{Contents, Discovered, PeerList};
use cairn_membership::tokens::TokenIssuer;
use cairn_membership::{IfUnreached, NewMachine, Newcomer, join, returning, startup_calls};
use cairn_metadata::Metadata;
use cairn_rpc::quic::{ClusterCa, ClusterId, NodeKey, Role, Roles};
use cairn_rpc::sockets;

use super::OpenServer;
use super::cluster::FirstCoding;
use super::parts::Parts;
use crate::settings::{MachineSettings, ServerSettings};
use crate::storage_node::founding;

/// A server that is a member of a cluster, or is to become one.
pub(super) struct Membership {
    /// `None` until the server has joined, or has become the first node.
    pub(super) node_dir: Option<NodeDir>,
    pub(super) addresses: NodeAddresses,
    pub(super) peers: Option<PeerList>,
    /// The coding of the cluster, if this start creates it.
    pub(super) first_coding: FirstCoding,
    /// The number of disks of each machine of `--peers`, if this start creates their cluster.
    pub(super) founding_machines: Vec<usize>,
}

impl Membership {
    /// Compares the directories with the options, and changes nothing. Returns `None` for a server that stays alone.
    pub(super) fn find(settings: &ServerSettings) -> Result<Option<Self>, Fatal> {
        let machine = &settings.machine;
        let node_dir = NodeDir::newest(&settings.dirs)?;
        if let Some(other) = node_dir.as_ref().filter(|found| !found.is_server()) {
            return Err(identity::of_another_command(other.data_dir()));
        }
        let Some(addresses) = addresses(machine, node_dir.as_ref().and_then(NodeDir::addresses))
        else {
            let has_cluster = machine.join.token.is_some() || !machine.contacts().is_empty();
            if node_dir.is_none() && !has_cluster && machine.issue.is_empty() {
                return Ok(None);
            }
            let why = "say with --advertise HOST:PORT where the other machines reach this one";
            return Err(Fatal::new("a server in a cluster needs an address", why));
        };
        // There is no way back from a cluster, so a port that is in use has to show first.
        let listen = addresses.listen;
        sockets::bind_udp(listen)
            .map_err(|error| Fatal::new(format!("cannot listen on {listen} (UDP)"), error))?;
        let peers = machine.peers.as_ref();
        Ok(Some(Self {
            peers: peers
                .map(|peers| PeerList::read(peers, &addresses))
                .transpose()?,
            first_coding: FirstCoding::asked(settings),
            founding_machines: Vec::new(),
            node_dir,
            addresses,
        }))
    }

    /// Like [`Membership::join`]. A former voter of a restored cluster first gets its role back, or is refused.
    pub(super) async fn enter(
        mut self,
        settings: &ServerSettings,
        master_key: Option<&MasterKey>,
        world: &World,
    ) -> Result<Self, Fatal> {
        if let Some(node_dir) = self.node_dir.take() {
            let address = &self.addresses.advertised;
            let mut peers = settings.machine.contacts();
            peers.retain(|peer| peer != address);
            self.node_dir = Some(returning::resume(node_dir, address, &peers, world).await?);
        }
        let is_member = self
            .node_dir
            .as_ref()
            .is_some_and(|found| found.state() != State::Asking);
        match self.peers.clone() {
            Some(peers) if !is_member => {
                return self.discover(&peers, settings, master_key, world).await;
            }
            Some(peers) => {
                if let Err(error) = peers.check_own_address() {
                    tracing::warn!("{error}");
                }
            }
            None => {}
        }
        self.join(settings, master_key, world).await
    }

    /// Joins the cluster of the peers, unless the server has to found it.
    async fn discover(
        mut self,
        peers: &PeerList,
        settings: &ServerSettings,
        master_key: Option<&MasterKey>,
        world: &World,
    ) -> Result<Self, Fatal> {
        let (machine, dirs) = (&settings.machine, &settings.dirs);
        if machine.join.token.is_some() {
            tracing::warn!(
                "ignoring the join token: with --peers, a server asks its peers for one"
            );
        }
        let mut newcomer = Newcomer {
            roles: Roles::of(&Role::ALL),
            zone: &machine.zone,
            addresses: Some(&self.addresses),
            master_key,
            settings: &machine.join,
            if_unreached: IfUnreached::Wait,
            machine: new_machine(settings),
        };
        let used = dirs.iter().find(|dir| !new_store::lacks_identity(dir));
        let asking = self.node_dir.take();
        let contents = match (&asking, used) {
            (_, None) => new_store::check_empty(dirs).map(|()| Contents::Nothing)?,
            (None, Some(_)) => Contents::Store,
            (Some(asking), Some(_)) => {
                (newcomer.roles, newcomer.zone) = (asking.profile.roles, &asking.profile.zone);
                Contents::Shards
            }
        };
        let dir = used.or(dirs.first()).map(PathBuf::as_path);
        let dir = asking.as_ref().map(NodeDir::data_dir).or(dir);
        let dir = dir.ok_or_else(|| Fatal::new("server", "no directory"))?;
        match peers
            .discover(dir, contents, dirs.len(), &newcomer, world)
            .await?
        {
            Discovered::Joined(joined) => self.node_dir = Some(*joined),
            Discovered::Founder { disks } => {
                founding::check_first(&machine.issue)?;
                if contents == Contents::Nothing {
                    self.first_coding.check_machines(disks.len())?;
                }
                self.first_coding = self.first_coding.for_machines(&disks);
                self.founding_machines = disks;
                // The server may have asked a cluster that has since been emptied.
                NodeDir::open(dir)?
                    .filter(|left| left.state() == State::Asking)
                    .map_or(Ok(()), NodeDir::discard)?;
            }
        }
        Ok(self)
    }

    /// Joins the cluster of the token, unless the server is a member or becomes the first node.
    async fn join(
        mut self,
        settings: &ServerSettings,
        master_key: Option<&MasterKey>,
        world: &World,
    ) -> Result<Self, Fatal> {
        let machine = &settings.machine;
        let token = &machine.join.token;
        let used = settings
            .dirs
            .iter()
            .find(|dir| !new_store::lacks_identity(dir));
        let mut newcomer = Newcomer {
            roles: Roles::of(&Role::ALL),
            zone: &machine.zone,
            addresses: Some(&self.addresses),
            master_key,
            settings: &machine.join,
            if_unreached: IfUnreached::Fail,
            machine: new_machine(settings),
        };
        let joined = match (&self.node_dir, used) {
            (Some(member), _) if member.state() != State::Asking => {
                return check_options(member, settings).map(|()| self);
            }
            (Some(asking), _) if token.is_none() => {
                let why = "it has asked to join a cluster, and is not admitted yet: give --token-file with a token of `cairn token`";
                return Err(Fatal::new(asking.data_dir().display(), why));
            }
            // After a restore, a server asks again as what it is.
            (Some(asking), Some(_)) => {
                (newcomer.roles, newcomer.zone) = (asking.profile.roles, &asking.profile.zone);
                join(asking.data_dir(), &newcomer, world).await?
            }
            (None, _) if token.is_none() && !machine.join.peers.is_empty() => {
                let why = "this server is no member, and without a join token it would create a cluster of its own. Give --token-file with a token of `cairn token`, or mount the disks of the member";
                return Err(Fatal::new("--peer", why));
            }
            (None, _) if token.is_none() => {
                return founding::check_first(&machine.issue).map(|()| self);
            }
            (None, Some(dir)) => {
                let why = "it has a store of its own, and only empty directories can join a cluster. Without the token, this store becomes the first node of a cluster";
                return Err(Fatal::new(dir.display(), why));
            }
            (asking, None) => {
                new_store::check_empty(&settings.dirs)?;
                let first = asking
                    .as_ref()
                    .map(NodeDir::data_dir)
                    .or(settings.dirs.first().map(PathBuf::as_path));
                let first = first.ok_or_else(|| Fatal::new("server", "no directory"))?;
                join(first, &newcomer, world).await?
            }
        };
        self.node_dir = Some(joined);
        Ok(self)
    }

    /// Returns the identity of the member, with all its copies. The first node creates it, and registers itself.
    pub(super) async fn settle(
        self,
        server: &OpenServer,
        parts: Option<&Parts>,
    ) -> Result<NodeDir, Fatal> {
        let mut node_dir = match self.node_dir {
            Some(found) if dir_probe::is_hung(found.data_dir()) => {
                NodeDir::newest(&server.directories.paths)?.unwrap_or(found)
            }
            Some(node_dir) => node_dir,
            None => draw(server)?,
        };
        // `cairn restore` needs the identity and the metadata in one directory.
        let mut dirs = server.directories.paths.clone();
        dirs.sort_by_key(|dir| !parts.is_some_and(|parts| parts.dirs.has_copy(dir)));
        node_dir.spread(&dirs, &self.addresses);
        server.directories.note_founded()?;
        let Some(parts) = parts else {
            return Ok(node_dir);
        };
        if node_dir.state() == State::Founding || parts.voters().await == [node_dir.profile.node.0]
        {
            register(
                &mut node_dir,
                &self.addresses.advertised,
                &parts.metadata,
                server,
            )
            .await?;
        }
        let checked = parts.metadata.check_key(false);
        checked.map_err(|error| master_key::refusal(error, &server.directories.paths))?;
        Ok(node_dir)
    }
}

impl MachineSettings {
    /// All addresses of members that the operator has given.
    pub(crate) fn contacts(&self) -> Vec<String> {
        let peers = self.peers.iter().flat_map(|peers| peers.addresses.clone());
        self.join.contacts().into_iter().chain(peers).collect()
    }
}

/// The server as a machine that is added to a cluster. A server that returns with its shards adds nothing.
fn new_machine(settings: &ServerSettings) -> Option<NewMachine> {
    let (dirs, peers) = (&settings.dirs, settings.machine.peers.as_ref());
    let is_empty = dirs.iter().all(|dir| new_store::lacks_identity(dir));
    is_empty.then(|| NewMachine {
        disks: dirs.len(),
        peers: peers.map_or(0, |peers| peers.addresses.len()),
        choice: settings.scheme_choice(),
    })
}

/// Compares the options of a member with its identity.
fn check_options(member: &NodeDir, settings: &ServerSettings) -> Result<(), Fatal> {
    let MachineSettings {
        zone,
        join,
        peers,
        issue,
        ..
    } = &settings.machine;
    if let Some(token) = &join.token {
        token.check_cluster(member)?;
    }
    if !zone.is_empty() && *zone != member.profile.zone {
        tracing::warn!(
            "ignoring --zone {zone}: a member keeps the zone with which it began, here {:?}",
            member.profile.zone
        );
    }
    let is_guarded =
        settings.forbids_new_store || join.token.is_some() || peers.is_some() || !issue.is_empty();
    if !is_guarded && member.members().is_ok_and(|known| known.nodes.len() > 1) {
        tracing::warn!(
            "after a reinstallation, this command would create a new store beside the cluster, and serve it to clients. Add --no-new-store (CAIRN_NO_NEW_STORE=true)"
        );
    }
    Ok(())
}

/// The addresses of this start. `before` are those of the last one.
fn addresses(machine: &MachineSettings, before: Option<&NodeAddresses>) -> Option<NodeAddresses> {
    let advertised = machine
        .advertised
        .as_ref()
        .or(before.map(|before| &before.advertised))?;
    let kept = before.filter(|before| before.advertised == *advertised);
    let usual = || NodeAddresses::usual_listen(advertised);
    Some(NodeAddresses {
        advertised: advertised.clone(),
        listen: machine
            .listen
            .or(kept.map(|kept| kept.listen))
            .or_else(usual)?,
    })
}

/// Creates the keys of the cluster and of its first node, for the ids that the store has.
fn draw(server: &OpenServer) -> Result<NodeDir, Fatal> {
    let key =
        || NodeKey::draw(server.world.entropy.as_ref()).map_err(|error| Fatal::new("key", error));
    let profile = Profile {
        cluster: ClusterId(server.directories.cluster),
        node: server.directories.node,
        roles: Roles::of(&Role::ALL),
        zone: server.settings.machine.zone.clone(),
    };
    let authority = ClusterCa::new(profile.cluster, key()?);
    let authority = authority.map_err(|error| Fatal::new("authority", error))?;
    let first = server.directories.first()?;
    NodeDir::create_beside_data(first, profile, State::Founding, &key()?, Some(&authority))
}

/// Puts the only voter into the list of members. It is also missing there after the restore of a backup from the time
/// before the cluster.
async fn register(
    node_dir: &mut NodeDir,
    address: &str,
    metadata: &Metadata,
    server: &OpenServer,
) -> Result<(), Fatal> {
    let is_unknown = startup_calls::members(metadata).await?.nodes.is_empty();
    let checked = metadata.check_key(true);
    checked.map_err(|error| master_key::refusal(error, &server.directories.paths))?;
    let is_founding = node_dir.state() == State::Founding;
    if !is_unknown && !is_founding {
        return Ok(());
    }
    startup_calls::reach_floor(metadata).await?;
    let entropy = server.world.entropy.as_ref();
    let row = founding::row_of(node_dir, address)?;
    node_dir.keep_members(&founding::introduce(row, metadata, entropy).await?)?;
    if is_founding {
        let issuer = TokenIssuer::of(node_dir)?;
        for issue in &server.settings.machine.issue {
            issuer
                .write_token(metadata, address, issue, entropy)
                .await?;
        }
    }
    if server.settings.machine.peers.is_none() {
        tracing::info!(
            "this server is the first node of a cluster now: `cairn token DIR` admits another machine"
        );
    }
    node_dir.advance(State::Member)
}

#[cfg(test)]
mod tests {
    use cairn_rpc::quic::TcpPort;

    use super::*;

    fn found(
        advertised: Option<&str>,
        listen: Option<&str>,
        before: Option<&NodeAddresses>,
    ) -> Option<NodeAddresses> {
        let machine = MachineSettings {
            advertised: advertised.map(str::to_owned),
            listen: listen.map(|listen| listen.parse().unwrap()),
            tcp_port: TcpPort::Off,
            zone: String::new(),
            join: Default::default(),
            peers: None,
            issue: Vec::new(),
        };
        addresses(&machine, before)
    }

    #[test]
    fn a_member_keeps_its_addresses_until_it_advertises_another() {
        assert_eq!(found(None, Some("[::]:9100"), None), None);
        let before = found(Some("m1:9100"), Some("10.0.0.1:9200"), None);
        assert_eq!(found(None, None, before.as_ref()), before);
        for (advertised, listen) in [
            ("m1:9100", "10.0.0.1:9200"),
            ("m2:9300", "[::]:9300"),
            ("localhost:9300", "127.0.0.1:9300"),
        ] {
            let now = found(Some(advertised), None, before.as_ref()).unwrap();
            assert_eq!(now.listen.to_string(), listen);
        }
    }
}

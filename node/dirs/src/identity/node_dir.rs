//! The identity of a cluster member on its own disk.
//!
//! ```text
//!   DIR/cluster/node.toml      cluster, node, roles, zone, and the state of joining
//!               node.key       the private key of the node (Ed25519)                     0600
//!               node.crt       its certificate
//!               authority.crt  the certificate of the cluster's authority
//!               authority.key  the private key of the authority; only on voters          0600
//!               members.toml   the last known members
//! ```
//!
//! A voter with a supplied master key seals both private keys with it, see [`sealed`].
//!
//! A process in state `founding` or `asking` may start over, unless it has disks: then it asks again after a restore. The
//! metadata replica of a voter may be empty in the states `founding` and `joining`. A `member` without a journal has lost
//! it and cannot vote under its id any more.

mod copies;
mod derived;
mod private_keys;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use cairn_host::{Fatal, background_files, files, text};
use cairn_model::{DiskId, NodeId, format_version};
use cairn_rpc::quic::{ClusterCa, ClusterId, Identity, NodeKey, Role, Roles};
use cairn_wire::control::Joined;
use cairn_wire::metadata::{Disk, MembersAnswer, Node};
use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use serde::{Deserialize, Serialize};

use crate::identity::{self, sealed};

/// Name of the subdirectory in the first data directory.
pub const DIR: &str = "cluster";
const NODE: &str = "node.toml";
const KEY: &str = "node.key";
const CERTIFICATE: &str = "node.crt";
const AUTHORITY: &str = "authority.crt";
const AUTHORITY_KEY: &str = "authority.key";
const MEMBERS: &str = "members.toml";

/// The progress of a process on its way into a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// The process founds a cluster.
    Founding,
    /// The process has a key, and needs a join token to be admitted.
    Asking,
    /// The process has a certificate. It is a voter whose metadata replica is still empty.
    Joining,
    /// The process is a member.
    Member,
    /// The process is a voter that has found the cluster restored without it. It does not start.
    Superseded,
    /// The process has given up its metadata after a restore, and has to ask for the metadata role.
    Returning,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Record {
    format: u16,
    cluster: String,
    node: String,
    roles: Vec<String>,
    zone: String,
    state: State,
    #[serde(skip_serializing_if = "Option::is_none")]
    server: Option<ServerRecord>,
}

/// What only a server has in its identity.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct ServerRecord {
    /// Of the copies in several directories, the one with the highest number counts.
    revision: u64,
    addresses: NodeAddresses,
}

/// Where the other members reach a process.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct NodeAddresses {
    /// The address (host:port) under which the other members call the process.
    pub advertised: String,
    /// The UDP address that the process listens on.
    pub listen: SocketAddr,
}

#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct MembersRecord {
    #[serde(default)]
    node: Vec<NodeRecord>,
    #[serde(default)]
    disk: Vec<DiskRecord>,
}

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct NodeRecord {
    id: String,
    address: String,
    key: String,
    zone: String,
    roles: u32,
}

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct DiskRecord {
    id: String,
    node: String,
    zone: String,
}

/// The identity of a process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Profile {
    /// The id of the cluster.
    pub cluster: ClusterId,
    /// The id of the process in that cluster.
    pub node: NodeId,
    /// The roles that its certificate allows.
    pub roles: Roles,
    /// The zone of the machine, or nothing.
    pub zone: String,
}

impl Profile {
    /// The ids that the data directories of the process have.
    pub fn identity(&self) -> identity::Identity {
        identity::Identity {
            cluster: self.cluster.0,
            node: self.node,
        }
    }
}

/// The subdirectory with the identity of one process.
#[derive(Debug)]
pub struct NodeDir {
    dir: PathBuf,
    /// The further subdirectories of a server, which get the same writes.
    copies: Vec<PathBuf>,
    /// Who the process is.
    pub profile: Profile,
    state: State,
    server: Option<ServerRecord>,
}

/// Whether `first` is the first data directory of a cluster member.
pub fn is_node_dir(first: &Path) -> bool {
    first.join(DIR).join(NODE).exists() || NodeDir::derive(first).is_some()
}

/// The error of a server whose metadata belongs to a cluster, and whose data directories `dirs` have no identity.
pub fn missing(dirs: &[PathBuf]) -> Fatal {
    Fatal::from_text(format!(
        "the metadata belongs to a cluster, but the identity of the node is missing: name all directories. {}",
        way_out(dirs)
    ))
}

fn way_out(dirs: &[PathBuf]) -> String {
    let folder = dirs.first().map(|dir| dir.join(DIR)).unwrap_or_default();
    let dirs: Vec<String> = dirs.iter().map(|dir| files::pasteable(dir)).collect();
    format!(
        "Put a saved copy of the folder `{DIR}` at {}. Without a copy, the keys of this node are lost: while the other voters have a quorum, replace the machine as the runbook \"Replace a failed machine\" describes. If there is no other machine, `cairn export {} --to cairn-export` writes the objects to a folder",
        folder.display(),
        dirs.join(" ")
    )
}

impl NodeDir {
    /// Reads the identity in data directory `first`. Returns `None` if there is none.
    pub fn open(first: &Path) -> Result<Option<Self>, Fatal> {
        match Self::read(first) {
            Ok(Some(found)) => Ok(Some(found)),
            lost => Self::derive(first).map_or(lost, |derived| Ok(Some(derived))),
        }
    }

    fn read(first: &Path) -> Result<Option<Self>, Fatal> {
        let dir = first.join(DIR);
        let path = dir.join(NODE);
        let Some(text) = text::find(&path)? else {
            return Ok(None);
        };
        let unreadable = || Fatal::new(path.display(), "it cannot be read");
        let record: Record = toml::from_str(&text).map_err(|_| unreadable())?;
        if record.format != format_version::DIRECTORY {
            return Err(Fatal::new(
                path.display(),
                "it was written by another version of cairn: start the version that was used last",
            ));
        }
        let roles: Option<Vec<Role>> = record
            .roles
            .iter()
            .map(|name| Role::from_name(name))
            .collect();
        let profile = Profile {
            cluster: ClusterId::from_hex(&record.cluster).ok_or_else(unreadable)?,
            node: number(&record.node).map(NodeId).ok_or_else(unreadable)?,
            roles: Roles::of(&roles.ok_or_else(unreadable)?),
            zone: record.zone,
        };
        Ok(Some(Self {
            dir,
            profile,
            state: record.state,
            copies: Vec::new(),
            server: record.server,
        }))
    }

    /// Writes the identity of a new process.
    pub fn create(
        first: &Path,
        profile: Profile,
        state: State,
        key: &NodeKey,
        authority: Option<&ClusterCa>,
    ) -> Result<Self, Fatal> {
        Self::check_free(first)?;
        Self::create_beside_data(first, profile, state, key, authority)
    }

    /// Refuses a directory whose disk belongs to a process already.
    pub fn check_free(first: &Path) -> Result<(), Fatal> {
        if identity::is_taken(first)? {
            let why = match Self::open(first)? {
                // The disks belong to the old identity, so it must not be replaced.
                Some(Self { profile, .. }) => format!(
                    "it has shards of cluster {}: start it without --init and --metadata, with a token of that cluster and with --zone {:?}",
                    profile.cluster, profile.zone
                ),
                None => "a store lies here already: `cairn server` goes on with it, or name another directory".to_owned(),
            };
            return Err(Fatal::new(first.display(), why));
        }
        Ok(())
    }

    /// Like [`NodeDir::create`], also in a directory with disks. `profile` must have their ids.
    pub fn create_beside_data(
        first: &Path,
        profile: Profile,
        state: State,
        key: &NodeKey,
        authority: Option<&ClusterCa>,
    ) -> Result<Self, Fatal> {
        let dir = first.join(DIR);
        files::create_dir(&dir)?;
        let mut node_dir = Self {
            copies: Vec::new(),
            server: None,
            dir,
            profile,
            state,
        };
        let is_voter = node_dir.profile.roles.has(Role::MetadataVoter);
        let master = sealed::supplied().filter(|_| is_voter);
        node_dir.put_private_key(KEY, &key.to_pem(), master)?;
        if let Some(authority) = authority {
            let issued = authority
                .issue(node_dir.profile.node, key.public(), node_dir.profile.roles)
                .map_err(|error| Fatal::new("certificate", error))?;
            let key = authority.key().to_pem();
            node_dir.put_private_key(AUTHORITY_KEY, &key, master)?;
            node_dir.put_certificates(issued.pem(), authority.certificate().pem())?;
        }
        // This file comes last, because the identity counts only with it.
        node_dir.write()?;
        Ok(node_dir)
    }

    /// Deletes the identity of a process that was never admitted and has no disks.
    pub fn discard(self) -> Result<(), Fatal> {
        // The record goes last, because the other files without it would count as the identity of a member.
        for name in [MEMBERS, CERTIFICATE, NODE] {
            let path = self.dir.join(name);
            if path.exists() {
                let removed = files::remove(&path).and_then(|()| files::sync_parent(&path));
                removed.map_err(|error| Fatal::new(path.display(), error))?;
            }
        }
        Ok(())
    }

    fn put(&self, name: &str, bytes: &[u8], mode: u32) -> Result<(), Fatal> {
        for path in self.copies.iter().map(|copy| copy.join(name)) {
            if let Err(error) = files::replace(&path, bytes, mode) {
                tracing::warn!(path = %path.display(), %error, "this copy of the identity could not be written");
            }
        }
        let path = self.dir.join(name);
        files::replace(&path, bytes, mode).map_err(|error| Fatal::new(path.display(), error))
    }

    fn get(&self, name: &str) -> Result<String, Fatal> {
        let path = self.dir.join(name);
        files::read_text(&path).map_err(|error| Fatal::new(path.display(), error))
    }

    fn damaged(&self, name: &str, error: &dyn std::fmt::Display) -> Fatal {
        Fatal::new(
            self.dir.join(name).display(),
            format_args!("it is damaged: {error}"),
        )
    }

    fn put_certificates(&self, own: &str, authority: &str) -> Result<(), Fatal> {
        self.put(CERTIFICATE, own.as_bytes(), files::OPEN)?;
        self.put(AUTHORITY, authority.as_bytes(), files::OPEN)
    }

    fn write(&mut self) -> Result<(), Fatal> {
        if let Some(server) = &mut self.server {
            // With the time, a restore of an old copy outranks the copies that were used since.
            server.revision = server
                .revision
                .saturating_add(1)
                .max(RealClock::new().wall());
        }
        let Profile {
            cluster,
            node,
            roles,
            zone,
        } = &self.profile;
        let record = Record {
            format: format_version::DIRECTORY,
            cluster: cluster.to_string(),
            node: hex(node.0),
            roles: roles.each().map(|role| role.name().to_owned()).collect(),
            zone: zone.clone(),
            state: self.state,
            server: self.server.clone(),
        };
        let text = toml::to_string(&record).map_err(|error| Fatal::new(NODE, error))?;
        self.put(NODE, text.as_bytes(), files::OPEN)
    }

    /// The progress of joining.
    pub fn state(&self) -> State {
        self.state
    }

    /// Records the next state durably.
    pub fn advance(&mut self, state: State) -> Result<(), Fatal> {
        self.state = state;
        self.write()
    }

    /// The private key of the node.
    pub fn key(&self) -> Result<NodeKey, Fatal> {
        NodeKey::from_pem(&self.private_key(KEY)?).map_err(|error| self.damaged(KEY, &error))
    }

    /// The certificates with which the node proves its identity and checks others.
    pub fn identity(&self) -> Result<Identity, Fatal> {
        let read = |name| self.certificate(name);
        Identity::new(&read(CERTIFICATE)?, &self.key()?, &read(AUTHORITY)?)
            .map_err(|error| Fatal::new(self.dir.display(), error))
    }

    /// The authority of the cluster, which signs certificates. Only voters have its key.
    pub fn authority(&self) -> Result<ClusterCa, Fatal> {
        let key = NodeKey::from_pem(&self.private_key(AUTHORITY_KEY)?);
        let made = key.and_then(|key| ClusterCa::new(self.profile.cluster, key));
        made.map_err(|error| self.damaged(AUTHORITY_KEY, &error))
    }

    /// Stores the certificates that the cluster issued.
    pub fn admitted(&mut self, joined: &Joined) -> Result<(), Fatal> {
        if !joined.authority_key.is_empty() {
            let master = sealed::supplied().filter(|_| self.has_sealed_keys());
            self.put_private_key(AUTHORITY_KEY, &joined.authority_key, master)?;
        }
        self.put_certificates(&joined.certificate, &joined.authority)?;
        self.identity()?;
        self.keep_members(&MembersAnswer {
            nodes: joined.members.clone(),
            disks: Vec::new(),
        })?;
        let voter = self.profile.roles.has(Role::MetadataVoter);
        self.advance(if voter { State::Joining } else { State::Member })
    }

    /// Removes the voter role, and issues a new certificate without it. The cluster would refuse the old one.
    pub fn give_up_metadata(&mut self) -> Result<(), Fatal> {
        let authority = self.authority()?;
        let kept = self.profile.roles.each();
        let kept: Vec<Role> = kept.filter(|role| *role != Role::MetadataVoter).collect();
        let roles = Roles::of(&kept);
        let issued = authority
            .issue(self.profile.node, self.key()?.public(), roles)
            .map_err(|error| Fatal::new("certificate", error))?;
        self.put_certificates(issued.pem(), authority.certificate().pem())?;
        self.profile.roles = roles;
        self.advance(State::Member)
    }

    /// The last known members. A voter does without them, because its replica of the metadata has them too.
    pub fn members(&self) -> Result<MembersAnswer, Fatal> {
        match self.stored_members() {
            Err(error)
                if self.state == State::Member && self.profile.roles.has(Role::MetadataVoter) =>
            {
                tracing::warn!(%error, "the list of members is taken from the metadata");
                Ok(MembersAnswer::default())
            }
            stored => stored,
        }
    }

    fn stored_members(&self) -> Result<MembersAnswer, Fatal> {
        let path = self.dir.join(MEMBERS);
        let text = text::find(&path)?.unwrap_or_default();
        let unreadable = || Fatal::new(path.display(), "it cannot be read");
        let record: MembersRecord = toml::from_str(&text).map_err(|_| unreadable())?;
        let nodes: Option<Vec<Node>> = record.node.iter().map(NodeRecord::read).collect();
        let disks: Option<Vec<Disk>> = record.disk.iter().map(DiskRecord::read).collect();
        Ok(MembersAnswer {
            nodes: nodes.ok_or_else(unreadable)?,
            disks: disks.ok_or_else(unreadable)?,
        })
    }

    /// Stores the members for the next start.
    pub fn keep_members(&self, members: &MembersAnswer) -> Result<(), Fatal> {
        self.put(MEMBERS, members_text(members)?.as_bytes(), files::OPEN)
    }

    /// Like [`NodeDir::keep_members`], but does not wait for a disk that hangs.
    pub fn keep_members_later(&self, members: &MembersAnswer) {
        let text = match members_text(members) {
            Ok(text) => text,
            Err(error) => {
                return tracing::error!(%error, "the list of members could not be written");
            }
        };
        let dirs = self.copies.iter().chain([&self.dir]);
        background_files::replace_all(dirs.map(|dir| dir.join(MEMBERS)), &text, files::OPEN);
    }
}

fn members_text(members: &MembersAnswer) -> Result<String, Fatal> {
    let record = MembersRecord {
        node: members.nodes.iter().map(NodeRecord::of).collect(),
        disk: members.disks.iter().map(DiskRecord::of).collect(),
    };
    toml::to_string(&record).map_err(|error| Fatal::new(MEMBERS, error))
}

fn hex(number: u64) -> String {
    format!("{number:016x}")
}

fn number(text: &str) -> Option<u64> {
    let plain = text.len() == 16 && text.bytes().all(|digit| digit.is_ascii_hexdigit());
    plain.then(|| u64::from_str_radix(text, 16).ok()).flatten()
}

impl NodeRecord {
    fn of(node: &Node) -> Self {
        Self {
            id: hex(node.node),
            address: node.address.clone(),
            key: hex::encode(&node.public_key),
            zone: node.zone.clone(),
            roles: node.roles,
        }
    }

    fn read(&self) -> Option<Node> {
        Some(Node {
            node: number(&self.id)?,
            address: self.address.clone(),
            public_key: hex::decode(&self.key).ok()?.into(),
            zone: self.zone.clone(),
            roles: self.roles,
            joined_ms: 0,
            left_disks: Vec::new(),
        })
    }
}

impl DiskRecord {
    fn of(disk: &Disk) -> Self {
        Self {
            id: hex::encode(&disk.disk),
            node: hex(disk.node),
            zone: disk.zone.clone(),
        }
    }

    fn read(&self) -> Option<Disk> {
        Some(Disk {
            disk: Bytes::copy_from_slice(&DiskId::from_hex(&self.id)?.0),
            node: number(&self.node)?,
            zone: self.zone.clone(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_world::real::OsEntropy;
    use std::os::unix::fs::PermissionsExt as _;

    fn profile(roles: &[Role]) -> Profile {
        Profile {
            cluster: ClusterId([0xc1; 16]),
            node: NodeId(42),
            roles: Roles::of(roles),
            zone: "east".to_owned(),
        }
    }

    fn authority() -> ClusterCa {
        let key = NodeKey::draw(&OsEntropy).unwrap();
        ClusterCa::new(ClusterId([0xc1; 16]), key).unwrap()
    }

    fn node(id: u64, key: &NodeKey) -> Node {
        Node {
            node: id,
            address: "there:9100".to_owned(),
            public_key: Bytes::copy_from_slice(&key.public().0),
            zone: String::new(),
            roles: 6,
            joined_ms: 0,
            left_disks: Vec::new(),
        }
    }

    #[test]
    fn a_founder_is_found_again_with_all_it_needs() {
        let dir = tempfile::tempdir().unwrap();
        assert!(NodeDir::open(dir.path()).unwrap().is_none());
        let (key, ca) = (NodeKey::draw(&OsEntropy).unwrap(), authority());
        let roles = profile(&[Role::StorageNode, Role::MetadataVoter]);
        NodeDir::create(dir.path(), roles.clone(), State::Founding, &key, Some(&ca)).unwrap();
        let mut node_dir = NodeDir::open(dir.path()).unwrap().unwrap();
        assert_eq!(
            (&node_dir.profile, node_dir.state()),
            (&roles, State::Founding)
        );
        assert_eq!(node_dir.identity().unwrap().me().key, key.public());
        let again = node_dir.authority().unwrap();
        assert_eq!(again.key().public(), ca.key().public());
        node_dir.advance(State::Member).unwrap();
        let node_dir = NodeDir::open(dir.path()).unwrap().unwrap();
        assert_eq!(node_dir.state(), State::Member);
        for secret in [KEY, AUTHORITY_KEY] {
            let path = dir.path().join(DIR).join(secret);
            let mode = path.metadata().unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o600, "{secret}");
        }
    }

    #[test]
    fn an_admitted_node_has_certificates_and_the_list_of_members() {
        let dir = tempfile::tempdir().unwrap();
        let (key, ca) = (NodeKey::draw(&OsEntropy).unwrap(), authority());
        let gateway = profile(&[Role::Gateway]);
        let mut node_dir =
            NodeDir::create(dir.path(), gateway.clone(), State::Asking, &key, None).unwrap();
        assert!(node_dir.identity().is_err(), "nobody has certified it");
        let issued = ca.issue(NodeId(42), key.public(), gateway.roles).unwrap();
        let joined = Joined {
            certificate: issued.pem().to_owned(),
            authority: ca.certificate().pem().to_owned(),
            authority_key: String::new(),
            members: vec![node(7, &key)],
        };
        node_dir.admitted(&joined).unwrap();
        let node_dir = NodeDir::open(dir.path()).unwrap().unwrap();
        assert_eq!(node_dir.state(), State::Member, "a gateway keeps nothing");
        assert_eq!(node_dir.members().unwrap().nodes, joined.members);
        assert!(node_dir.identity().is_ok());
        assert!(node_dir.authority().is_err(), "it admits nobody");
    }

    #[test]
    fn a_certificate_for_another_key_is_not_taken() {
        let dir = tempfile::tempdir().unwrap();
        let (key, ca) = (NodeKey::draw(&OsEntropy).unwrap(), authority());
        let other = NodeKey::draw(&OsEntropy).unwrap().public();
        let gateway = profile(&[Role::Gateway]);
        let mut node_dir =
            NodeDir::create(dir.path(), gateway.clone(), State::Asking, &key, None).unwrap();
        let issued = ca.issue(NodeId(42), other, gateway.roles).unwrap();
        let joined = Joined {
            certificate: issued.pem().to_owned(),
            authority: ca.certificate().pem().to_owned(),
            ..Joined::default()
        };
        assert!(node_dir.admitted(&joined).is_err());
        assert_eq!(node_dir.state(), State::Asking);
    }

    #[test]
    fn an_intact_copy_replaces_any_damaged_file_of_a_server() {
        let files = [NODE, KEY, CERTIFICATE, AUTHORITY, AUTHORITY_KEY, MEMBERS];
        let harms: [fn(&Path); 3] = [
            |path| std::fs::write(path, [0; 512]).unwrap(),
            |path| std::fs::write(path, &std::fs::read(path).unwrap()[..40]).unwrap(),
            |path| std::fs::remove_file(path).unwrap(),
        ];
        let addresses = NodeAddresses {
            advertised: "here:9100".to_owned(),
            listen: "127.0.0.1:9100".parse().unwrap(),
        };
        for (name, harm) in files
            .into_iter()
            .flat_map(|name| harms.map(|harm| (name, harm)))
        {
            let home = tempfile::tempdir().unwrap();
            let dirs = ["a", "b"].map(|name| home.path().join(name));
            let (key, ca) = (NodeKey::draw(&OsEntropy).unwrap(), authority());
            let created = NodeDir::create(
                &dirs[0],
                profile(&Role::ALL),
                State::Member,
                &key,
                Some(&ca),
            );
            let mut created = created.unwrap();
            let members = MembersAnswer {
                nodes: vec![node(7, &key)],
                disks: Vec::new(),
            };
            created.keep_members(&members).unwrap();
            created.spread(&dirs, &addresses);
            harm(&dirs[0].join(DIR).join(name));
            NodeDir::newest(&dirs)
                .unwrap()
                .unwrap()
                .spread(&dirs, &addresses);
            for dir in dirs.chunks(1) {
                let copy = NodeDir::newest(dir).unwrap().unwrap();
                assert_eq!(copy.members().unwrap(), members, "{name}");
            }
        }
    }

    #[test]
    fn damaged_files_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let (key, ca) = (NodeKey::draw(&OsEntropy).unwrap(), authority());
        let roles = profile(&[Role::MetadataVoter]);
        let node_dir = NodeDir::create(dir.path(), roles, State::Member, &key, Some(&ca)).unwrap();
        node_dir
            .keep_members(&MembersAnswer {
                nodes: vec![node(7, &key)],
                disks: vec![Disk {
                    disk: Bytes::from_static(&[3; 16]),
                    node: 7,
                    zone: String::new(),
                }],
            })
            .unwrap();
        let members = dir.path().join(DIR).join(MEMBERS);
        let text = std::fs::read_to_string(&members).unwrap();
        std::fs::write(&members, text.replace("0000000000000007", "seven")).unwrap();
        assert!(node_dir.stored_members().is_err());
        assert!(node_dir.members().unwrap().nodes.is_empty());
        std::fs::write(dir.path().join(DIR).join(NODE), "state = \"member\"").unwrap();
        assert!(NodeDir::open(dir.path()).is_err());
    }

    #[test]
    fn the_only_copy_needs_nothing_but_its_private_keys() {
        let harms: [fn(&Path); 3] = [
            |path| std::fs::write(path, [0; 512]).unwrap(),
            |path| std::fs::write(path, &std::fs::read(path).unwrap()[..40]).unwrap(),
            |path| std::fs::remove_file(path).unwrap(),
        ];
        let files = [NODE, CERTIFICATE, AUTHORITY, KEY, AUTHORITY_KEY];
        for (name, harm) in files
            .into_iter()
            .flat_map(|name| harms.map(|harm| (name, harm)))
        {
            let home = tempfile::tempdir().unwrap();
            let dirs = [home.path().to_owned()];
            let (key, ca) = (NodeKey::draw(&OsEntropy).unwrap(), authority());
            let created = NodeDir::create(
                home.path(),
                profile(&Role::ALL),
                State::Member,
                &key,
                Some(&ca),
            );
            let own = Node {
                zone: "east".to_owned(),
                ..node(42, &key)
            };
            let members = MembersAnswer {
                nodes: vec![own],
                disks: Vec::new(),
            };
            created.unwrap().keep_members(&members).unwrap();
            let path = home.path().join(DIR).join(name);
            harm(&path);
            let found = NodeDir::newest(&dirs);
            if [KEY, AUTHORITY_KEY].contains(&name) {
                assert!(found.unwrap_err().to_string().contains("`cairn export "));
                continue;
            }
            let mut found = found.unwrap().unwrap();
            assert_eq!(found.profile, profile(&Role::ALL), "{name}");
            found.rewrite_lost();
            assert!(std::fs::read_to_string(path).unwrap().len() > 100, "{name}");
            let again = NodeDir::read(home.path()).unwrap().unwrap();
            assert_eq!(again.identity().unwrap().me().key, key.public());
            let advertised = again.addresses().map(|both| both.advertised.as_str());
            assert_eq!(advertised, (name == NODE).then_some("there:9100"));
        }
    }

    #[test]
    fn a_spare_copy_of_the_identity_is_removed_only_beside_enough_others() {
        let home = tempfile::tempdir().unwrap();
        let dirs = ["a", "b", "c", "d"].map(|name| home.path().join(name));
        let (key, ca) = (NodeKey::draw(&OsEntropy).unwrap(), authority());
        let mut node_dir = NodeDir::create(
            &dirs[3],
            profile(&Role::ALL),
            State::Founding,
            &key,
            Some(&ca),
        )
        .unwrap();
        let addresses = NodeAddresses {
            advertised: "here:9100".to_owned(),
            listen: "127.0.0.1:9100".parse().unwrap(),
        };
        let has_key = |dir: &PathBuf| {
            let found = NodeDir::open(dir).ok().flatten();
            found.is_some_and(|found| found.key().unwrap().public() == key.public())
        };
        // No folder can be created below a file.
        std::fs::write(&dirs[0], "").unwrap();
        node_dir.spread(&dirs, &addresses);
        assert_eq!(dirs.each_ref().map(has_key), [false, true, true, true]);
        std::fs::remove_file(&dirs[0]).unwrap();
        node_dir.spread(&dirs, &addresses);
        assert_eq!(dirs.each_ref().map(has_key), [true, true, true, false]);
    }

    #[test]
    fn a_discarded_request_for_admission_leaves_room_for_a_new_identity() {
        let dir = tempfile::tempdir().unwrap();
        let create = || {
            let key = NodeKey::draw(&OsEntropy).unwrap();
            NodeDir::create(dir.path(), profile(&Role::ALL), State::Asking, &key, None).unwrap()
        };
        create().discard().unwrap();
        assert!(NodeDir::open(dir.path()).unwrap().is_none());
        assert_eq!(create().state(), State::Asking);
    }
}

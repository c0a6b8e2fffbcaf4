//! A server keeps its identity in up to three directories, like its metadata.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use cairn_host::{Fatal, files, text};
use cairn_model::limits;
use cairn_rpc::quic::Role;

use super::{
    AUTHORITY, AUTHORITY_KEY, CERTIFICATE, DIR, KEY, MEMBERS, NODE, NodeAddresses, NodeDir,
    ServerRecord, State,
};
use crate::identity;

/// The files and their permissions. A copy counts only with the last one.
const FILES: [(&str, u32); 6] = [
    (KEY, files::SECRET),
    (AUTHORITY_KEY, files::SECRET),
    (CERTIFICATE, files::OPEN),
    (AUTHORITY, files::OPEN),
    (MEMBERS, files::OPEN),
    (NODE, files::OPEN),
];

impl NodeDir {
    /// Finds the newest intact copy of the identity that most of `dirs` have. Returns `None` if there is none, not even a damaged one.
    pub fn newest(dirs: &[PathBuf]) -> Result<Option<Self>, Fatal> {
        // A start without its disks may have left a request for admission in a mount point.
        let has_disk = |dir: &PathBuf| matches!(identity::is_taken(dir), Ok(true));
        let is_new = !dirs.iter().any(has_disk);
        let owners = identity::Owners::of(dirs)?;
        let mut found = Vec::new();
        let (mut damage, mut locked) = (None, None);
        for dir in dirs
            .iter()
            .filter(|dir| !owners.is_foreign(dir))
            .filter(|dir| super::is_node_dir(dir) && (is_new || has_disk(dir)))
        {
            let copy = Self::open(dir);
            if let Ok(Some(copy)) = &copy
                && copy.has_sealed_keys()
                && let Err(error) = copy.private_key(KEY)
            {
                locked.get_or_insert(error);
                continue;
            }
            match copy.and_then(|copy| copy.map(Self::verified).transpose()) {
                Ok(copy) => found.extend(copy),
                Err(error) => {
                    tracing::warn!(dir = %dir.display(), %error, "this copy of the identity cannot be used");
                    damage.get_or_insert(error);
                }
            }
        }
        let rank = |copy: &Self| {
            let members = copy
                .stored_members()
                .map_or(0, |members| members.nodes.len());
            Reverse((
                copy.server.as_ref().map(|server| server.revision),
                members > 0,
            ))
        };
        // A missing master key is far more likely than damage, and has another remedy.
        if let Some(error) = locked.filter(|_| found.is_empty()) {
            return Err(error);
        }
        match (found.into_iter().min_by_key(rank), damage) {
            (None, Some(error)) => Err(Fatal::from_text(format!(
                "{error}. No directory has an intact copy of the folder `{DIR}`, which is the identity of this node. {}",
                super::way_out(dirs)
            ))),
            (None, None) => Ok(None),
            (Some(newest), _) => {
                let disks = newest.stored_members().unwrap_or_default().disks;
                let own = disks
                    .iter()
                    .filter(|disk| disk.node == newest.profile.node.0);
                owners.check_share(own.count())?;
                Ok(Some(newest))
            }
        }
    }

    /// The address of a node, as far as this directory knows it.
    pub(crate) fn address_of(&self, node: identity::Identity) -> Option<String> {
        if self.profile.cluster.0 != node.cluster {
            return None;
        }
        let mut rows = self.stored_members().ok()?.nodes.into_iter();
        Some(rows.find(|row| row.node == node.node.0)?.address)
    }

    fn verified(self) -> Result<Self, Fatal> {
        if self.state != State::Asking {
            self.identity()?;
            self.members()?;
            if self.profile.roles.has(Role::MetadataVoter) {
                self.authority()?;
            }
        }
        Ok(self)
    }

    /// Whether `cairn server` runs this member. No other process has both disks and clients.
    pub fn is_server(&self) -> bool {
        self.profile.roles.has(Role::Gateway) && self.profile.roles.has(Role::StorageNode)
    }

    /// The data directory from which the identity is read.
    pub fn data_dir(&self) -> &Path {
        self.dir.parent().unwrap_or(&self.dir)
    }

    /// The addresses of a server at its last start.
    pub fn addresses(&self) -> Option<&NodeAddresses> {
        self.server.as_ref().map(|server| &server.addresses)
    }

    /// Keeps the identity with these addresses in the first of `dirs` that take it, and removes it from the others.
    /// Failures are only logged, because a server with full disks has to start.
    pub fn spread(&mut self, dirs: &[PathBuf], addresses: &NodeAddresses) {
        self.rewrite_lost();
        let mut kept = Vec::new();
        let mut spare = Vec::new();
        for dir in dirs.iter().map(|dir| dir.join(DIR)) {
            if kept.len() == limits::METADATA_COPIES {
                spare.push(dir);
            } else if let Err(error) = self.copy_to(&dir) {
                tracing::warn!(%error, "this directory has no copy of the identity");
            } else {
                kept.push(dir);
            }
        }
        if let Some((first, others)) = kept.split_first() {
            self.dir.clone_from(first);
            self.copies = others.to_vec();
        }
        self.server = Some(ServerRecord {
            revision: self.server.as_ref().map_or(0, |server| server.revision),
            addresses: addresses.clone(),
        });
        if let Err(error) = self.write() {
            tracing::warn!(%error, "the addresses of this server could not be recorded");
        }
        for dir in spare.iter().filter(|dir| dir.exists()) {
            if let Err(error) = std::fs::remove_dir_all(dir) {
                tracing::warn!(dir = %dir.display(), %error, "an old copy of the identity could not be removed");
            }
        }
    }

    /// Keeps the identity of a server in `others` instead of the data directory `dir`. Returns whether `dir` is not needed.
    pub fn leave(&mut self, dir: &Path, others: &[PathBuf]) -> bool {
        let folder = dir.join(DIR);
        let is_used = |own: &Self| own.dir == folder || own.copies.contains(&folder);
        if let Some(addresses) = self.addresses().cloned()
            && is_used(self)
            && !others.is_empty()
        {
            self.spread(others, &addresses);
        }
        !is_used(self)
    }

    fn copy_to(&self, dir: &Path) -> Result<(), Fatal> {
        files::create_dir(dir)?;
        for (name, mode) in FILES {
            let path = dir.join(name);
            let Some(contents) = text::find(&self.dir.join(name))? else {
                continue;
            };
            if text::find(&path).ok().flatten().as_ref() != Some(&contents) {
                let written = files::replace(&path, contents.as_bytes(), mode);
                written.map_err(|error| Fatal::new(path.display(), error))?;
            }
        }
        files::sync_parent(dir).map_err(|error| Fatal::new(dir.display(), error))
    }
}

//! The identity of a process: a node of a cluster, with roles. A certificate for its Ed25519 key
//! contains all three.
//!
//! ```text
//!   cluster CA ── signs ──> certificate { node, cluster, roles } for the node's public key
//!                                 │ TLS 1.3 proves possession of the key
//!   membership: pinned (node, key, roles) ──> accepts or refuses the peer on every connection and call
//! ```
//!
//! Certificates do not expire; access ends when the member is removed from the list. So a cluster
//! never stops because of an expired certificate, and a wrong clock cannot lock out a node.

pub(crate) mod authority;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::RwLock;

use cairn_model::NodeId;
use cairn_world::{read_lock, write_lock};
use rustls::SignatureScheme;
use rustls::pki_types::CertificateDer;
use webpki::EndEntityCert;

pub use authority::{Certificate, ClusterCa, NodeKey};

/// The DER encoding of an Ed25519 SubjectPublicKeyInfo, up to the 32 bytes of the key (RFC 8410).
pub(super) const ED25519_SPKI: [u8; 12] = [
    0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00,
];

/// The random id of a cluster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId(pub [u8; 16]);

impl ClusterId {
    /// Parses the format of `Display`.
    #[must_use]
    pub fn from_hex(text: &str) -> Option<Self> {
        let mut bytes = [0; 16];
        hex::decode_to_slice(text, &mut bytes).ok()?;
        is_lower_hex(text).then_some(Self(bytes))
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl fmt::Debug for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

/// An Ed25519 public key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PublicKey(pub [u8; 32]);

impl PublicKey {
    /// Whether `signature` is a valid signature of `message` by this key.
    #[must_use]
    pub fn verifies(&self, message: &[u8], signature: &[u8]) -> bool {
        let known = cairn_tls::provider().signature_verification_algorithms;
        let ed25519 = known.mapping.iter();
        let mut ed25519 = ed25519
            .filter(|(scheme, _)| *scheme == SignatureScheme::ED25519)
            .flat_map(|(_, algorithms)| algorithms.iter());
        ed25519.any(|algorithm| {
            algorithm
                .verify_signature(&self.0, message, signature)
                .is_ok()
        })
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

/// A role of a process in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// The process serves the S3 API.
    Gateway,
    /// The process stores shards.
    StorageNode,
    /// The process votes in the metadata group.
    MetadataVoter,
}

impl Role {
    /// All roles.
    pub const ALL: [Self; 3] = [Self::Gateway, Self::StorageNode, Self::MetadataVoter];

    /// The name of the role, for certificates and for operators.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Gateway => "gateway",
            Self::StorageNode => "storage",
            Self::MetadataVoter => "metadata",
        }
    }

    /// Returns the role with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.name() == name)
    }

    fn bit(self) -> u8 {
        match self {
            Self::Gateway => 1,
            Self::StorageNode => 2,
            Self::MetadataVoter => 4,
        }
    }
}

/// A set of roles.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Roles(u8);

impl Roles {
    /// The empty set.
    pub const NONE: Self = Self(0);

    /// Returns the set of these roles.
    #[must_use]
    pub fn of(roles: &[Role]) -> Self {
        Self(roles.iter().fold(0, |bits, role| bits | role.bit()))
    }

    /// Decodes a set from the bits of `Node.roles` in the metadata. Returns `None` if a role is
    /// unknown to this build.
    #[must_use]
    pub fn of_bits(bits: u32) -> Option<Self> {
        let known = Self::of(&Role::ALL);
        let set = Self(u8::try_from(bits).ok()?);
        set.within(known).then_some(set)
    }

    /// Encodes the set as bits.
    #[must_use]
    pub fn bits(self) -> u32 {
        u32::from(self.0)
    }

    /// Whether `role` is in the set.
    #[must_use]
    pub fn has(self, role: Role) -> bool {
        self.0 & role.bit() != 0
    }

    /// Whether at least one of `roles` is in the set.
    #[must_use]
    pub fn has_any(self, roles: &[Role]) -> bool {
        roles.iter().any(|role| self.has(*role))
    }

    /// Whether all roles of this set are also in `other`.
    #[must_use]
    pub fn within(self, other: Self) -> bool {
        self.0 & !other.0 == 0
    }

    /// Iterates over the roles in the set.
    pub fn each(self) -> impl Iterator<Item = Role> {
        Role::ALL.into_iter().filter(move |role| self.has(*role))
    }
}

impl fmt::Debug for Roles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.each()).finish()
    }
}

/// Why an identity cannot be created or read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    /// The text is not an Ed25519 key in PKCS#8 PEM. It is not included in the error, because it
    /// may contain a part of a key.
    #[error("the key is not an Ed25519 key in PKCS#8")]
    Key,
    /// The certificate cannot be read.
    #[error("the certificate cannot be read: {0}")]
    Certificate(String),
    /// The certificate, the key and the CA do not match.
    #[error("the certificate, the key and the CA do not match: {0}")]
    Mismatch(String),
}

/// The identity of a peer. Its certificate states it, and the peer has proven that it has the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Peer {
    /// The cluster.
    pub cluster: ClusterId,
    /// The node.
    pub node: NodeId,
    /// The public key.
    pub key: PublicKey,
    /// The roles.
    pub roles: Roles,
}

impl Peer {
    /// Reads the identity from a certificate that TLS has verified.
    ///
    /// # Errors
    /// [`IdentityError::Certificate`] if it does not have the form that `docs/internals/formats/wire.md`
    /// specifies.
    pub fn of_certificate(der: &CertificateDer<'_>) -> Result<Self, IdentityError> {
        let unreadable = |what: &str| IdentityError::Certificate(what.to_owned());
        let certificate =
            EndEntityCert::try_from(der).map_err(|error| unreadable(&error.to_string()))?;
        let spki = certificate.subject_public_key_info();
        let key = spki
            .strip_prefix(ED25519_SPKI.as_slice())
            .and_then(|key| <[u8; 32]>::try_from(key).ok())
            .ok_or_else(|| unreadable("its key is not Ed25519"))?;
        let (node, cluster, roles) = read_names(certificate.valid_dns_names())
            .ok_or_else(|| unreadable("its names do not identify one node of one cluster"))?;
        Ok(Self {
            cluster,
            node,
            key: PublicKey(key),
            roles,
        })
    }
}

/// The DNS name of a node in its certificate.
#[must_use]
pub(crate) fn node_name(node: NodeId, cluster: ClusterId) -> String {
    format!("{:016x}.node.{cluster}.cairn", node.0)
}

/// The DNS name of all nodes with a role, for callers that do not know a node's id.
pub(crate) fn role_name(role: Role, cluster: ClusterId) -> String {
    format!("{}.role.{cluster}.cairn", role.name())
}

/// Reads the names of a certificate. They must contain exactly one node, belong to one cluster and
/// all be valid.
fn read_names<'a>(names: impl Iterator<Item = &'a str>) -> Option<(NodeId, ClusterId, Roles)> {
    let mut node = None;
    let mut cluster = None;
    let mut roles = Roles::default();
    for name in names {
        let mut labels = name.split('.');
        let (first, kind) = (labels.next()?, labels.next()?);
        let here = ClusterId::from_hex(labels.next()?)?;
        if labels.next() != Some("cairn")
            || labels.next().is_some()
            || *cluster.get_or_insert(here) != here
        {
            return None;
        }
        match kind {
            "node" if node.is_none() && first.len() == 16 && is_lower_hex(first) => {
                node = Some(NodeId(u64::from_str_radix(first, 16).ok()?));
            }
            "role" => roles.0 |= Role::from_name(first)?.bit(),
            _ => return None,
        }
    }
    Some((node?, cluster?, roles))
}

fn is_lower_hex(text: &str) -> bool {
    text.bytes()
        .all(|digit| digit.is_ascii_digit() || (b'a'..=b'f').contains(&digit))
}

/// The members of the cluster. [`Membership::admits`] is called for every connection and every
/// call, so it must be fast.
pub trait Membership: Send + Sync + fmt::Debug {
    /// Whether the node currently is a member with this key and these roles.
    fn admits(&self, peer: &Peer) -> bool;
}

/// A list of members in memory: node -> (key, permitted roles).
#[derive(Debug, Default)]
pub struct PinnedMembers {
    pins: RwLock<BTreeMap<NodeId, (PublicKey, Roles)>>,
}

impl PinnedMembers {
    /// Accepts a node with this key and with any subset of these roles. This replaces the node's
    /// previous entry.
    pub fn pin(&self, node: NodeId, key: PublicKey, roles: Roles) {
        let mut pins = write_lock(&self.pins);
        pins.insert(node, (key, roles));
    }

    /// Removes a node. Its next call is refused.
    pub fn remove(&self, node: NodeId) {
        let mut pins = write_lock(&self.pins);
        pins.remove(&node);
    }
}

impl Membership for PinnedMembers {
    fn admits(&self, peer: &Peer) -> bool {
        let pins = read_lock(&self.pins);
        pins.get(&peer.node)
            .is_some_and(|(key, roles)| *key == peer.key && peer.roles.within(*roles))
    }
}

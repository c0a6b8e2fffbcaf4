//! Replaces the files of an identity that only repeat what its other files have. Only the private keys cannot be replaced.
//!
//! | lost file | comes from |
//! |---|---|
//! | `node.toml` | the node's certificate, and its row in `members.toml` |
//! | a certificate | the key of the authority, which voters have |

use std::net::{Ipv6Addr, SocketAddr};
use std::path::Path;

use cairn_host::{Fatal, files};
use cairn_model::{format_version, typed};
use cairn_rpc::quic::{Certificate, Role};
use cairn_store::access::is_damage;

use super::{
    AUTHORITY, CERTIFICATE, DIR, NODE, NodeAddresses, NodeDir, Profile, Record, ServerRecord, State,
};

impl NodeAddresses {
    /// Where a process listens that advertises this address, unless it is told otherwise.
    pub fn usual_listen(advertised: &str) -> Option<SocketAddr> {
        match typed::listen_address(advertised) {
            Ok(local) if local.ip().is_loopback() => Some(local),
            _ => Some(
                (
                    Ipv6Addr::UNSPECIFIED,
                    advertised.rsplit_once(':')?.1.parse().ok()?,
                )
                    .into(),
            ),
        }
    }
}

/// Whether `node.toml` is missing or damaged, as opposed to inaccessible or written by another release.
fn is_record_lost(dir: &Path) -> bool {
    let text = match std::fs::read_to_string(dir.join(NODE)) {
        Ok(text) => text,
        Err(error) => return is_damage(&error),
    };
    let format = text
        .parse::<toml::Table>()
        .ok()
        .and_then(|table| table.get("format")?.as_integer());
    format.is_none_or(|format| format == i64::from(format_version::DIRECTORY))
        && toml::from_str::<Record>(&text).is_err()
}

impl NodeDir {
    /// The identity in a data directory whose `node.toml` is lost. A process is among the members only once it was
    /// admitted, so an interrupted first start never counts.
    pub(super) fn derive(first: &Path) -> Option<Self> {
        let dir = first.join(DIR);
        if !is_record_lost(&dir) {
            return None;
        }
        let pem = std::fs::read_to_string(dir.join(CERTIFICATE)).ok()?;
        let owner = Certificate::from_pem(&pem).ok()?.owner().ok()?;
        let mut derived = Self {
            dir,
            copies: Vec::new(),
            profile: Profile {
                cluster: owner.cluster,
                node: owner.node,
                roles: owner.roles,
                zone: String::new(),
            },
            // In this state a voter without a journal does not vote.
            state: State::Member,
            server: None,
        };
        let mut members = derived.stored_members().ok()?.nodes.into_iter();
        let row = members.find(|row| row.node == owner.node.0)?;
        derived.profile.zone = row.zone;
        let listen = NodeAddresses::usual_listen(&row.address).filter(|_| derived.is_server());
        // Every intact copy has a higher revision.
        derived.server = listen.map(|listen| ServerRecord {
            revision: 0,
            addresses: NodeAddresses {
                advertised: row.address,
                listen,
            },
        });
        Some(derived)
    }

    /// Reads one of the two certificates. A voter issues a lost certificate again.
    pub(super) fn certificate(&self, name: &str) -> Result<Certificate, Fatal> {
        self.stored_certificate(name)
            .or_else(|error| self.issue_again(name).ok_or(error))
    }

    fn stored_certificate(&self, name: &str) -> Result<Certificate, Fatal> {
        Certificate::from_pem(&self.get(name)?).map_err(|error| self.damaged(name, &error))
    }

    fn issue_again(&self, name: &str) -> Option<Certificate> {
        let Profile { node, roles, .. } = self.profile;
        let authority = self
            .authority()
            .ok()
            .filter(|_| roles.has(Role::MetadataVoter))?;
        if name == AUTHORITY {
            return Some(authority.certificate().clone());
        }
        authority.issue(node, self.key().ok()?.public(), roles).ok()
    }

    /// Writes the lost files again. Failures are only logged, because the next start can derive these files too.
    pub fn rewrite_lost(&mut self) {
        let mut written = Ok(());
        for name in [CERTIFICATE, AUTHORITY] {
            if self.stored_certificate(name).is_err()
                && let Some(issued) = self.issue_again(name)
            {
                files::keep_damaged(&self.dir.join(name));
                written = written.and(self.put(name, issued.pem().as_bytes(), files::OPEN));
            }
        }
        if is_record_lost(&self.dir) {
            files::keep_damaged(&self.dir.join(NODE));
            written = written.and(self.write());
        }
        if let Err(error) = written {
            tracing::warn!(%error, "a lost file of the identity could not be written again");
        }
    }
}

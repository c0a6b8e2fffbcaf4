//! The calls that each role may make. All others are refused.

use cairn_wire::frame::FrameType;

use super::identity::{Role, Roles};

/// A kind of call, for access control.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    /// Control: check whether the peer responds.
    Heartbeat,
    /// Test a connection, or open a tunnel. The connection in a tunnel has its own handshake, so a tunnel grants nothing.
    Path,
    /// Raft messages.
    Consensus,
    /// Metadata: propose a command.
    Propose,
    /// Metadata: propose a command that concerns the caller itself.
    ProposeOwn,
    /// Metadata: propose a command that admits nodes or changes which history is valid.
    Govern,
    /// Metadata: read the members and the partition table.
    Look,
    /// Metadata: any query. Some answers contain secret keys.
    Query,
    /// Metadata: keep sessions alive.
    KeepAlive,
    /// Storage: write a shard, for an upload or a rebuild.
    Prepare,
    /// Storage: read cells of a shard.
    Read,
    /// Storage: carry out committed deletes. Only the metadata's planner does this.
    Delete,
    /// Storage: read the free space of a disk.
    Space,
    /// Storage: list the shards on a disk.
    Inventory,
    /// Storage: rebuild a shard. Only the metadata's planner orders this.
    Rebuild,
}

impl Call {
    const ALL: [Self; 15] = [
        Self::Heartbeat,
        Self::Path,
        Self::Consensus,
        Self::Propose,
        Self::ProposeOwn,
        Self::Govern,
        Self::Look,
        Self::Query,
        Self::KeepAlive,
        Self::Prepare,
        Self::Read,
        Self::Delete,
        Self::Space,
        Self::Inventory,
        Self::Rebuild,
    ];

    fn kind(self) -> FrameType {
        match self {
            Self::Heartbeat => FrameType::Control,
            Self::Path => FrameType::Path,
            Self::Consensus => FrameType::Consensus,
            Self::Propose | Self::ProposeOwn | Self::Govern => FrameType::Metadata,
            Self::Look | Self::Query | Self::KeepAlive => FrameType::Metadata,
            Self::Prepare | Self::Read | Self::Delete => FrameType::Storage,
            Self::Space | Self::Inventory | Self::Rebuild => FrameType::Storage,
        }
    }

    fn callers(self) -> &'static [Role] {
        use Role::{Gateway, MetadataVoter, StorageNode};
        match self {
            Self::Heartbeat | Self::Path | Self::Look | Self::Space => {
                &[Gateway, StorageNode, MetadataVoter]
            }
            Self::Consensus | Self::Govern | Self::Delete | Self::Rebuild => &[MetadataVoter],
            // Voters forward the calls that arrive at a follower.
            Self::Propose | Self::Query | Self::KeepAlive => &[Gateway, MetadataVoter],
            // Every role that may propose any command may also propose this one.
            Self::ProposeOwn => &[Gateway, StorageNode, MetadataVoter],
            Self::Prepare | Self::Read => &[Gateway, StorageNode],
            Self::Inventory => &[StorageNode, MetadataVoter],
        }
    }

    /// Whether a peer with these roles may make the call.
    pub(crate) fn allows(self, roles: Roles) -> bool {
        roles.has_any(self.callers())
    }
}

/// Whether a peer with these roles may send messages of this type at all.
pub(crate) fn may_send(roles: Roles, kind: FrameType) -> bool {
    Call::ALL
        .into_iter()
        .any(|call| call.kind() == kind && call.allows(roles))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn may(role: Role) -> Vec<Call> {
        let allowed = |call: &Call| call.allows(Roles::of(&[role]));
        Call::ALL.into_iter().filter(allowed).collect()
    }

    #[test]
    fn each_role_has_its_calls_and_no_other() {
        use Call::*;
        assert_eq!(
            may(Role::Gateway),
            [
                Heartbeat, Path, Propose, ProposeOwn, Look, Query, KeepAlive, Prepare, Read, Space
            ]
        );
        assert_eq!(
            may(Role::StorageNode),
            [
                Heartbeat, Path, ProposeOwn, Look, Prepare, Read, Space, Inventory
            ]
        );
        assert_eq!(
            may(Role::MetadataVoter),
            [
                Heartbeat, Path, Consensus, Propose, ProposeOwn, Govern, Look, Query, KeepAlive,
                Delete, Space, Inventory, Rebuild
            ]
        );
    }

    #[test]
    fn only_voters_send_raft_messages_and_no_role_sends_site_messages() {
        let kinds = |role| {
            let roles = Roles::of(&[role]);
            let sent = FrameType::ALL
                .into_iter()
                .filter(|kind| may_send(roles, *kind));
            sent.map(FrameType::number).collect::<Vec<_>>()
        };
        assert_eq!(kinds(Role::Gateway), [5, 6, 7, 8]);
        assert_eq!(kinds(Role::StorageNode), [5, 6, 7, 8]);
        assert_eq!(kinds(Role::MetadataVoter), [4, 5, 6, 7, 8]);
        assert!(
            FrameType::ALL
                .into_iter()
                .all(|kind| !may_send(Roles::NONE, kind))
        );
    }
}

//! Admits new members: a log entry uses up the join token, and the key of the cluster's authority signs the certificate.

use std::sync::{Arc, OnceLock};

use cairn_boxed::boxed;
use cairn_dirs::growth::{Scheme, SchemeChoice, disks_by_node};
use cairn_metadata::Metadata;
use cairn_model::NodeId;
use cairn_model::format_version::LEVEL_FLOOR;
use cairn_rpc::quic::join::{Admission, Applicant, PeerResponder};
use cairn_rpc::quic::{ClusterCa, PublicKey, Role, Roles};
use cairn_rpc::{MetadataError, MetadataService};
use cairn_wire::control::{AskHistory, ClusterGrowth, History, Join, Joined, NotAdmitted};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{MembersAnswer, Node, Refusal, RegisterNode};

use super::peers::{Peers, members_of};
use super::{Inviter, returning};
use crate::startup_calls;
use crate::tokens::digest;

const OTHER_MASTER_KEY: &str = "this is not the master key of the cluster. Give --master-key-file or CAIRN_MASTER_KEY the key of the other members, or leave the key out if they are started without one";

/// The voter's side of a join. The leader decides, and every voter can sign the certificate.
#[derive(Debug)]
pub struct VoterAdmission {
    /// Signs the certificates of new members.
    pub authority: ClusterCa,
    /// The replica of this process, which checks a join.
    pub own: Arc<Metadata>,
    /// The metadata of the cluster. It is set once the process is on the network.
    pub metadata: Arc<OnceLock<Arc<dyn MetadataService>>>,
    /// The other members. They are set before the metadata.
    pub peers: Arc<OnceLock<Peers>>,
    /// Only a server with a cluster secret has one.
    pub inviter: Option<Inviter>,
    /// What the operator has told this process about the scheme.
    pub choice: SchemeChoice,
}

fn refused(reason: impl std::fmt::Display) -> NotAdmitted {
    NotAdmitted {
        reason: reason.to_string(),
        later: false,
    }
}

fn later(reason: impl std::fmt::Display) -> NotAdmitted {
    NotAdmitted {
        reason: reason.to_string(),
        later: true,
    }
}

/// Translates the answer of the state machine for the process that wants to join.
fn judge(refusal: Refusal, detail: &str) -> Result<(), NotAdmitted> {
    match refusal {
        Refusal::None => Ok(()),
        Refusal::NoSuchToken => Err(refused(
            "the token is not known: it was used or revoked, has expired, or is for other roles. Create a new one with `cairn token` on a metadata node; a server needs --roles server",
        )),
        Refusal::NodeConflict => Err(refused(
            "another node has its id or key: if its directory is a copy, start with an empty one",
        )),
        Refusal::TooMany => Err(refused("the cluster has as many nodes as it may have")),
        Refusal::NotInitialized => Err(later("the cluster is being founded")),
        other => Err(refused(format!("{} {detail}", other.as_str_name()))),
    }
}

/// Refuses a release that is too old for the cluster. A voter that cannot apply the log would get its vote, stop, and leave a
/// small cluster without a majority.
fn check_level(reported: u32, needed: u32) -> Result<(), NotAdmitted> {
    if reported >= needed {
        return Ok(());
    }
    Err(refused(
        "this release of cairn is too old for the cluster's feature level. Install the release that the other members run, and start it again",
    ))
}

impl VoterAdmission {
    /// Describes the cluster to a node that would add a machine. A replacement for a machine has the same address.
    async fn growth(&self, address: &str) -> Result<Option<ClusterGrowth>, NotAdmitted> {
        let metadata = self.metadata.get().ok_or_else(|| later("it is starting"))?;
        let cluster = startup_calls::cluster(metadata.as_ref()).await;
        let cluster = cluster.map_err(later)?;
        let is_replacement = cluster.nodes.iter().any(|node| node.address == address);
        if address.is_empty() || is_replacement || cluster.partitions.is_empty() {
            return Ok(None);
        }
        let standard = cluster.classes.first();
        let current = standard.and_then(Scheme::of);
        let disks = disks_by_node(&cluster.disks).into_values();
        Ok(Some(ClusterGrowth {
            standard: standard.cloned(),
            machine_disks: disks.filter_map(|disks| disks.try_into().ok()).collect(),
            is_scheme_chosen: current.is_some_and(|current| self.choice.covers_machines(current)),
        }))
    }

    async fn register(
        metadata: &dyn MetadataService,
        secret: &[u8],
        node: Node,
    ) -> Result<(), NotAdmitted> {
        let command = Command::RegisterNode(RegisterNode {
            token: digest(secret),
            node: Some(node),
        });
        let sent = metadata.propose(0, 0, command).await;
        match sent {
            Ok(reply) => judge(reply.refusal(), &reply.detail),
            Err(MetadataError::Refused(why)) => Err(refused(why)),
            Err(error) => Err(later(error)),
        }
    }
}

#[boxed]
impl Admission for VoterAdmission {
    fn responder(&self) -> Option<&dyn PeerResponder> {
        self.inviter.as_ref().map(|inviter| inviter as _)
    }

    fn history(&self, asked: AskHistory) -> History {
        // The stored members are as old as the metadata. One later voter is enough to learn the others from.
        if let (Some(row), Some(peers)) = (asked.row, self.peers.get())
            && row.node == asked.node
            && self.own.host().is_outdated_by(asked.node, &asked.seen)
        {
            peers.learn(&peers.members().with_row(row));
        }
        self.own.history(NodeId(asked.node))
    }

    async fn admit(&self, join: Join) -> Result<Joined, NotAdmitted> {
        let node = join.node.unwrap_or_default();
        let key = <[u8; 32]>::try_from(node.public_key.as_ref());
        let (Ok(key), Some(roles)) = (key, Roles::of_bits(node.roles)) else {
            return Err(refused("its key or roles cannot be read"));
        };
        let id = NodeId(node.node);
        let (Some(metadata), Some(peers)) = (self.metadata.get(), self.peers.get()) else {
            return Err(later("it is starting"));
        };
        let needed = if roles.has(Role::MetadataVoter) {
            let cluster = startup_calls::cluster(metadata.as_ref()).await;
            cluster.map_err(later)?.feature_level
        } else {
            LEVEL_FLOOR
        };
        check_level(join.feature_level, needed)?;
        let granted =
            returning::grant_token(metadata.as_ref(), &self.authority, &node, &join.secret);
        granted.await.map_err(later)?;
        Self::register(metadata.as_ref(), &join.secret, node).await?;
        let certificate = self.authority.issue(id, PublicKey(key), roles);
        let certificate = certificate.map_err(later)?;
        // This process has to accept the calls of the new member at once, not only after the next refresh.
        let members: MembersAnswer = members_of(metadata.as_ref()).await.map_err(later)?;
        // A join removes no member: one that the answer does not name may still have a vote.
        peers.learn(&peers.members().with_voters(&members, |_| true));
        let admits = roles.has(Role::MetadataVoter);
        Ok(Joined {
            certificate: certificate.pem().to_owned(),
            authority: self.authority.certificate().pem().to_owned(),
            authority_key: if admits {
                self.authority.key().to_pem().to_string()
            } else {
                String::new()
            },
            members: members.nodes,
        })
    }

    async fn check(&self, join: &Join, key_proof: &[u8]) -> Result<Applicant, NotAdmitted> {
        let node = join.node.clone().unwrap_or_default();
        let (node_key, address) = (node.public_key.clone(), node.address.clone());
        let command = RegisterNode {
            token: digest(&join.secret),
            node: Some(node),
        };
        let outlook = self.own.try_register(command).await.map_err(later)?;
        judge(outlook.reply.refusal(), &outlook.reply.detail)?;
        // A voter without a key gets the key of the cluster, and a cluster without a key takes that of any voter.
        if !key_proof.is_empty() && self.own.has_master_key() {
            let is_right = self.own.is_master_key_proven(&node_key, key_proof);
            if !is_right.map_err(later)? {
                return Err(refused(OTHER_MASTER_KEY));
            }
        }
        Ok(if outlook.is_member {
            Applicant::Member
        } else {
            Applicant::New(self.growth(&address).await?)
        })
    }
}

#[cfg(test)]
mod tests {
    use cairn_fakes::FakeMetadata;
    use cairn_model::Coding;
    use cairn_rpc::quic::{ClusterId, NodeKey};
    use cairn_world::real::OsEntropy;

    use super::*;
    use crate::tokens::put_token;

    #[test]
    fn only_passing_refusals_are_tried_again() {
        assert_eq!(judge(Refusal::None, ""), Ok(()));
        assert!(judge(Refusal::NotInitialized, "").unwrap_err().later);
        for last in [
            Refusal::NoSuchToken,
            Refusal::NodeConflict,
            Refusal::TooMany,
            Refusal::Malformed,
        ] {
            let not = judge(last, "why").unwrap_err();
            assert!(!not.later && !not.reason.is_empty(), "{last:?}");
        }
    }

    #[test]
    fn the_cluster_knows_a_token_by_its_sha256() {
        let empty = digest(b"");
        assert_eq!(empty[..4], [0xe3, 0xb0, 0xc4, 0x42]);
    }

    #[test]
    fn a_release_that_is_too_old_is_refused_for_good() {
        assert_eq!(check_level(LEVEL_FLOOR, LEVEL_FLOOR), Ok(()));
        for reported in [0, LEVEL_FLOOR - 1] {
            assert!(!check_level(reported, LEVEL_FLOOR).unwrap_err().later);
        }
    }

    #[tokio::test]
    async fn only_the_secret_of_a_former_voter_returns_its_vote() {
        let metadata = FakeMetadata::new(Coding::new(1, 0).unwrap(), 1);
        let authority =
            || ClusterCa::new(ClusterId([1; 16]), NodeKey::draw(&OsEntropy).unwrap()).unwrap();
        let (ours, other) = (authority(), authority());
        let (storage, voter) = (
            Roles::of(&[Role::StorageNode]),
            Roles::of(&[Role::StorageNode, Role::MetadataVoter]),
        );
        let node = |id: u8, roles: Roles| Node {
            node: id.into(),
            address: format!("n{id}:9100"),
            public_key: vec![id; 32].into(),
            roles: roles.bits(),
            ..Node::default()
        };
        let is_admitted = async |node: Node, secret: &[u8; 32]| {
            returning::grant_token(&metadata, &ours, &node, secret)
                .await
                .unwrap();
            VoterAdmission::register(&metadata, secret, node)
                .await
                .is_ok()
        };
        let token = [7; 32];
        put_token(&metadata, NodeId(1), &token, storage, 60_000)
            .await
            .unwrap();
        assert!(!is_admitted(node(7, voter), &token).await);
        assert!(is_admitted(node(7, storage), &token).await);

        let secret = |authority, id| returning::secret(authority, id).unwrap();
        assert!(!is_admitted(node(7, voter), &token).await);
        assert!(!is_admitted(node(7, voter), &secret(&other, 7)).await);
        assert!(!is_admitted(node(7, voter), &secret(&ours, 8)).await);
        // The secret is no join token for a node that is not a member.
        assert!(!is_admitted(node(8, voter), &secret(&ours, 8)).await);
        assert!(is_admitted(node(7, voter), &secret(&ours, 7)).await);
    }
}

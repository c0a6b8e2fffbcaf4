//! Tells whether a node could join and whether its replica has caught up, without changing anything.

use cairn_boxed::boxed;
use cairn_keys::MasterKey;
use cairn_rpc::MetadataError;
use cairn_state::apply;
use cairn_wire::Codec as _;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{RegisterNode, Reply};

use super::{Metadata, members_in};

/// What would happen to a node that joined now.
#[derive(Debug)]
pub struct JoinOutlook {
    /// The reply that its command would get.
    pub reply: Reply,
    /// Whether a member has its id already.
    pub is_member: bool,
}

impl Metadata {
    /// Applies the command to the current rows and discards the changes, so that the check and the join have one rule.
    ///
    /// # Errors
    /// This replica cannot make a linearizable read.
    #[boxed]
    pub async fn try_register(&self, command: RegisterNode) -> Result<JoinOutlook, MetadataError> {
        let unavailable = |why: &str| MetadataError::Unavailable(why.to_owned());
        if self.host.is_rejoining() {
            return Err(unavailable("the replica rebuilds its metadata"));
        }
        let view = self.view_for(None).await?;
        let id = command.node.as_ref().map(|node| node.node);
        let entry = self.entry(self.clock.wall(), 0, 0, Command::RegisterNode(command));
        let applied = apply::apply(view.as_ref(), &[entry.to_bytes()]);
        let applied = applied.ok().and_then(|mut applied| applied.pop());
        let (Some(applied), Some(members)) = (applied, members_in(view.as_ref())) else {
            return Err(unavailable("the replica cannot read its rows"));
        };
        Ok(JoinOutlook {
            reply: applied.reply,
            is_member: members.nodes.iter().any(|node| Some(node.node) == id),
        })
    }

    /// Whether this replica has applied everything that the cluster had acknowledged before the call.
    #[boxed]
    pub async fn has_caught_up(&self) -> bool {
        !self.host.is_rejoining() && self.view_for(None).await.is_ok()
    }

    /// Whether the node with this public key has made `proof` with the master key of the cluster.
    ///
    /// # Errors
    /// This replica does not have the master key.
    pub fn is_master_key_proven(
        &self,
        node_key: &[u8],
        proof: &[u8],
    ) -> Result<bool, MetadataError> {
        let answer = self.master_key()?;
        let key = MasterKey::from_message(&answer.key, &answer.ring);
        Ok(key.is_some_and(|key| key.is_proven(node_key, proof)))
    }
}

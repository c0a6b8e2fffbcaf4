//! Registers the address and the disks of a storage node with the cluster.

use cairn_boxed::boxed;
use cairn_model::{DiskId, NodeId};
use cairn_rpc::MetadataService;
use cairn_storage_node::registration::pending_commands;
use cairn_wire::metadata::{MembersAnswer, Refusal};

/// Registers the address and the disks of `node` if `members` do not contain them yet. `members` is the latest answer
/// of the metadata. The caller calls this function with every new answer, so a command that fails is sent again.
#[boxed]
pub async fn register(
    metadata: &dyn MetadataService,
    members: &MembersAnswer,
    node: NodeId,
    address: &str,
    disks: &[DiskId],
) {
    for command in pending_commands(members, node.0, address, disks) {
        match metadata.propose(0, 0, command).await {
            Ok(reply) if reply.refusal() == Refusal::None => {}
            Ok(reply) => {
                let refusal = reply.refusal().as_str_name();
                tracing::error!(
                    refusal,
                    detail = reply.detail,
                    "the cluster refused the address or the disks of this node"
                );
            }
            Err(error) => {
                tracing::warn!(%error, "this node could not register its address or its disks")
            }
        }
    }
}

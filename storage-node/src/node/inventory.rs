//! Lists the shards on a disk for the metadata leader's planner.

use cairn_boxed::boxed;
use cairn_model::{DiskId, Incarnation};
use cairn_rpc::{ShardError, ShardFound, ShardInventory};

use super::StorageNode;

#[boxed]
impl ShardInventory for StorageNode {
    async fn inventory(
        &self,
        disk: DiskId,
        after: Option<(Incarnation, u8)>,
        limit: usize,
    ) -> Result<Vec<ShardFound>, ShardError> {
        let disk = self.disk(disk)?;
        disk.on_reader(move |volume| volume.inventory(after, limit))
            .await
    }
}

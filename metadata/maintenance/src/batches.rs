//! Divides orders to rebuild shards into batches for each disk. This module does no I/O.

use std::collections::BTreeMap;

use cairn_model::{DiskId, limits};
use cairn_rpc::Rebuild;

/// The bytes of shards after which a batch is full. A batch has the same time limit whatever it contains.
const BATCH_BYTES: u64 = 32 << 20;

/// Orders for one disk that its node gets in one call.
#[derive(Debug, Default)]
pub(super) struct OrderBatch {
    /// For each order, the position of its chunk in the caller's list.
    pub(super) places: Vec<usize>,
    pub(super) orders: Vec<Rebuild>,
    bytes: u64,
}

impl OrderBatch {
    fn is_full(&self) -> bool {
        self.orders.len() >= limits::REBUILD_BATCH_MAX || self.bytes >= BATCH_BYTES
    }
}

/// The batches of each disk. Orders keep their sequence, so the most endangered chunks still come first.
pub(super) fn by_disk(orders: Vec<(usize, Rebuild)>) -> BTreeMap<DiskId, Vec<OrderBatch>> {
    let mut all: BTreeMap<DiskId, Vec<OrderBatch>> = BTreeMap::new();
    for (place, order) in orders {
        let batches = all.entry(order.disk).or_default();
        let open = batches.pop_if(|last| !last.is_full());
        let mut batch = open.unwrap_or_default();
        batch.bytes += order.coding.shard_len(order.chunk_len);
        batch.places.push(place);
        batch.orders.push(order);
        batches.push(batch);
    }
    all
}

#[cfg(test)]
mod tests {
    use cairn_model::{ChunkId, Coding, Incarnation};

    use super::*;

    fn order(disk: u8, chunk_len: u64) -> Rebuild {
        Rebuild {
            chunk: ChunkId::from_bytes(&[1; ChunkId::LEN]).unwrap(),
            incarnation: Incarnation::from_bytes(&[1; Incarnation::LEN]).unwrap(),
            coding: Coding::new(1, 1).unwrap(),
            chunk_len,
            table_digest: [0; 16],
            shard: 0,
            disk: DiskId([disk; 16]),
            epoch: 1,
            sources: Vec::new(),
            thorough: false,
        }
    }

    #[test]
    fn a_batch_is_for_one_disk_and_limited_in_orders_and_bytes() {
        let large = std::iter::repeat_n(order(1, 16 << 20), 3);
        let small = std::iter::repeat_n(order(2, 5_000), limits::REBUILD_BATCH_MAX + 1);
        let batches = by_disk(large.chain(small).enumerate().collect());
        let places = |disk: u8| -> Vec<Vec<usize>> {
            let batches = batches[&DiskId([disk; 16])].iter();
            batches.map(|batch| batch.places.clone()).collect()
        };
        assert_eq!(places(1), [vec![0, 1], vec![2]]);
        let end = 3 + limits::REBUILD_BATCH_MAX;
        assert_eq!(places(2), [(3..end).collect(), vec![end]]);
    }
}

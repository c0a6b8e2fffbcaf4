//! The bytes of the shards in each slot, from the totals of the partitions. This module does no I/O.

use std::collections::BTreeMap;

use cairn_state::keyspace::chunk_index::ChunkTotal;

/// The size of every slot.
#[derive(Clone, Debug, Default)]
pub(crate) struct SlotSizes(BTreeMap<u32, Vec<u64>>);

impl SlotSizes {
    pub(crate) fn new(totals: &[ChunkTotal]) -> Self {
        let mut sizes: BTreeMap<u32, Vec<u64>> = BTreeMap::new();
        for ChunkTotal { key, row } in totals {
            let shards = usize::from(key.data) + usize::from(key.parity);
            let slots = sizes.entry(key.partition).or_default();
            slots.resize(slots.len().max(shards), 0);
            for size in slots.iter_mut().take(shards) {
                *size += row.shard_bytes;
            }
        }
        Self(sizes)
    }

    /// The bytes of the shards that belong in a slot.
    pub(crate) fn of(&self, partition: u32, slot: u8) -> u64 {
        let slots = self.0.get(&partition);
        let size = slots.and_then(|slots| slots.get(usize::from(slot)));
        size.copied().unwrap_or(0)
    }
}

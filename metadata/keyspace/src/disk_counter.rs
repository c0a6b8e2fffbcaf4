//! `0x5e` disk -> its counter, which reveals that the disk or the metadata has gone back in time.

use cairn_model::DiskId;
use cairn_wire::metadata::DiskCounter;

use super::encoding::key_kind;

/// A disk. Its row outlives its membership, because the disk may join again with the same counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskCounterKey(pub DiskId);

key_kind!(0x5e: DiskCounterKey(Fixed) => DiskCounter);

impl DiskCounterKey {
    /// What a stored row means in a generation. That of an older generation counts as absent.
    #[must_use]
    pub fn current(self, stored: Option<DiskCounter>, generation: u32) -> DiskCounter {
        let stored = stored.filter(|row| row.generation == generation);
        stored.unwrap_or_else(|| DiskCounter::unused(self.0.0.to_vec().into(), generation))
    }
}

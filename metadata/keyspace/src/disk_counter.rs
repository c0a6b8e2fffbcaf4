//! `0x5e` disk -> its counter, which reveals that the disk or the metadata has gone back in time.

use cairn_model::DiskId;
use cairn_wire::metadata::DiskCounter;

use super::KeyKind;

/// A disk. Its row outlives its membership, because the disk may join again with the same counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskCounterKey(pub DiskId);

impl KeyKind for DiskCounterKey {
    const PREFIX: u8 = 0x5e;
    type Row = DiskCounter;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend(self.0.0);
    }

    fn read(fields: &[u8]) -> Option<Self> {
        Some(Self(DiskId(fields.try_into().ok()?)))
    }
}

impl DiskCounterKey {
    /// What a stored row means in a generation. That of an older generation counts as absent.
    #[must_use]
    pub fn current(self, stored: Option<DiskCounter>, generation: u32) -> DiskCounter {
        let stored = stored.filter(|row| row.generation == generation);
        stored.unwrap_or_else(|| DiskCounter::unused(self.0.0.to_vec().into(), generation))
    }
}

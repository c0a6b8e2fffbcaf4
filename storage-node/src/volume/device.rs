//! Divides the last free space of a device among the directories of a node that share the device.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use cairn_model::DiskId;
use cairn_world::lock;

use super::{Ledger, Volume};
use crate::tuning::{SEGMENT_UNITS_MIN, TOMBSTONE_RESERVE, UNIT_U64};

/// What the directories on one device have in common.
#[derive(Debug, Default)]
pub(crate) struct SharedDevice {
    /// Locked while a directory takes scarce space, so that no two directories take the same bytes.
    pub(super) growth: Mutex<()>,
    ledgers: Mutex<BTreeMap<DiskId, Weak<Mutex<Ledger>>>>,
}

impl Volume {
    pub(crate) fn join_device(&self, device: &Arc<SharedDevice>) {
        lock(&device.ledgers).insert(self.id(), Arc::downgrade(&self.ledger));
        *lock(&self.device) = Arc::clone(device);
    }

    /// Measures the ledger of each other open directory on the device.
    pub(super) fn neighbours(&self, measure: fn(&Ledger) -> u64) -> Vec<u64> {
        let mut ledgers = lock(&lock(&self.device).ledgers).clone();
        ledgers.remove(&self.id());
        let open = ledgers.values().filter_map(Weak::upgrade);
        open.map(|ledger| measure(&lock(&ledger))).collect()
    }

    /// Whether `room` bytes are too few to give each directory on the device a segment for small and for large records.
    /// Until then no directory waits for another.
    pub(super) fn is_contended(&self, room: u64) -> bool {
        let sharers = lock(&lock(&self.device).ledgers).len() as u64;
        sharers > 1 && room < 2 * sharers * self.settings.segment_len
    }

    /// The part of `room` bytes that this directory may take for a client record of `needed` units. An upload needs
    /// several directories, so each gets an equal share, which includes the ends of its open segments.
    pub(super) fn share_of(&self, room: u64, needed: u32) -> u64 {
        let others = self.neighbours(|ledger| ledger.client_room(0));
        let own: Vec<u64> = self.ledger().client_ends(0).collect();
        let held: u64 = own.iter().sum();
        let share = (room + held + others.iter().sum::<u64>()) / (others.len() as u64 + 1);
        let least = u64::from((needed + TOMBSTONE_RESERVE + 1).max(SEGMENT_UNITS_MIN)) * UNIT_U64;
        let fits = own.iter().any(|end| *end >= u64::from(needed) * UNIT_U64);
        match share.saturating_sub(held) {
            rest if rest < least && fits => 0,
            // The other directories may already have reserved their shards of this chunk, which lowers the share.
            rest => rest.max(least).min(room),
        }
    }
}

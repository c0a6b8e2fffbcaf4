//! Headers with a valid checksum and values that no writer produces.

use std::sync::Arc;

use cairn_world::Disk;
use cairn_world::sim::{SimDisk, SimEntropy};

use super::*;
use crate::identity::{self, Identity};
use crate::{Driver, Journal, NewLog, Survey, segments};

fn settings() -> JournalSettings {
    JournalSettings {
        segment_len: 8 * BLOCK as u64,
        entry_len_max: BLOCK,
        driver: Driver::Inline,
        ..JournalSettings::new([1; 16], 2)
    }
}

fn open(disk: &Arc<dyn Disk>) -> Result<Journal, JournalError> {
    Journal::open(Arc::clone(disk), settings(), &SimEntropy::new(1))
}

/// Returns a new journal whose first group has a changed header, and its seed.
fn journal_with(change: impl FnOnce(&mut GroupHeader)) -> (Arc<dyn Disk>, Seed) {
    let sim = SimDisk::new(1);
    let disk: Arc<dyn Disk> = Arc::new(sim.clone());
    open(&disk).unwrap().close().unwrap();
    let Ok(Identity::Ready(Keeper { seed, .. })) = identity::load(&sim, &settings()) else {
        panic!("the journal has no identity");
    };
    let (name, place) = (segments::name("journal", 1), Place { file: 1, offset: 0 });
    let block = sim.peek(&name, 0, BLOCK as u64).unwrap();
    let mut header = GroupHeader::decode(&seed, place, &block).unwrap();
    change(&mut header);
    header.payload_sum = seed.payload_sum(place, header.lap, header.number, &[]);
    sim.poke(&name, 0, &header.encode(&seed, place)).unwrap();
    (disk, seed)
}

fn assert_is_replaceable(disk: &Arc<dyn Disk>) {
    assert!(matches!(open(disk), Err(JournalError::Damaged { .. })));
    let empty = NewLog {
        vote: None,
        purged: None,
        kept: 0..0,
        appended: Vec::new(),
        committed: None,
    };
    let survey = Survey::read(disk, &settings()).unwrap();
    survey.replace(disk, &SimEntropy::new(2), empty).unwrap();
    open(disk).unwrap();
}

#[test]
fn a_number_without_a_successor_is_damage() {
    assert_is_replaceable(&journal_with(|header| header.number = u64::MAX).0);
    assert_is_replaceable(&journal_with(|header| header.lap = u64::MAX).0);
    assert_is_replaceable(&journal_with(|header| header.durable_upto = u64::MAX).0);
    let (disk, seed) = journal_with(|_| {});
    identity::overwrite(disk.as_ref(), &settings(), &seed, u64::MAX).unwrap();
    assert_is_replaceable(&disk);
}

#[test]
fn a_group_that_is_longer_than_its_segment_takes_no_memory() {
    let (disk, _) = journal_with(|header| header.payload_len = 256 << 20);
    let used = allocation_counter::measure(|| assert_is_replaceable(&disk));
    assert!(used.bytes_max < 8 << 20, "{used:?}");
}

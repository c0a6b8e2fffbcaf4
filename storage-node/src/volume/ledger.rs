//! The ledger records which units of which segment are free, being written, live or dead. It does
//! no I/O.
//!
//! ```text
//!   Filling(class) --no space--> Draining --last upload ends--> Sealed --compaction--> removed
//!
//!   | header | live | hole | open | live | dead | punched |  next ->            end |
//! ```
//!
//! Units are allocated in ascending order. If an upload ends before it writes a trailer, its units
//! become a hole and are allocated again. Units that may contain a trailer are never allocated
//! again: old bytes there could pass for a record, and recovery skips the whole length of a record.

use std::collections::{BTreeMap, BTreeSet};

use crate::format::Salt;
use crate::format::tombstone::ENTRY_LEN;
use crate::tuning::{SMALL_UNITS, SPARSE_SEGMENT_PART, TOMBSTONE_RESERVE, UNIT_U64};

/// Kinds of records that are written to different segments, because they are deleted at different
/// times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Class {
    /// Client records of up to [`SMALL_UNITS`], and tombstones.
    Small,
    /// Larger client records.
    Large,
    /// Records that compaction copies or repair rebuilds. Clients use these segments only on a full
    /// disk, and only the part that is not headroom.
    Maintenance,
}

impl Class {
    const ALL: [Self; 3] = [Self::Large, Self::Small, Self::Maintenance];

    /// The units at the end of a segment that clients must leave, if the free space is `lacking` units below
    /// the headroom.
    fn kept_from_clients(self, lacking: u32) -> u32 {
        match self {
            Self::Small => TOMBSTONE_RESERVE,
            Self::Large => 0,
            Self::Maintenance => lacking.max(TOMBSTONE_RESERVE),
        }
    }

    /// The class of a client record.
    pub(crate) fn of(units: u32) -> Self {
        if units <= SMALL_UNITS {
            Self::Small
        } else {
            Self::Large
        }
    }
}

/// A range of units in a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) segment: u64,
    pub(crate) unit: u32,
    pub(crate) units: u32,
}

impl Place {
    /// The offset of the first byte in the file.
    pub(crate) fn offset(&self) -> u64 {
        u64::from(self.unit) * UNIT_U64
    }

    /// The length in bytes.
    pub(crate) fn len(&self) -> u64 {
        u64::from(self.units) * UNIT_U64
    }

    /// The part of a dead record that is punched. The first record of a segment keeps its header, which is the spare
    /// copy of the salt.
    pub(crate) fn hole(&self) -> Self {
        let kept = u32::from(self.unit == 1);
        Self {
            segment: self.segment,
            unit: self.unit + kept,
            units: self.units.saturating_sub(kept),
        }
    }
}

/// The phase of a segment's life.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Filling(Class),
    Draining,
    Sealed,
}

/// The state of one segment.
#[derive(Clone, Debug)]
pub(crate) struct Segment {
    pub(crate) salt: Salt,
    /// Units of the file, including the header.
    pub(crate) units: u32,
    pub(crate) phase: Phase,
    /// The first unit that was never allocated.
    pub(crate) next: u32,
    /// Units of live records.
    pub(crate) live: u64,
    /// Units that were returned to the file system.
    pub(crate) punched: u64,
    /// Units that will be returned to the file system.
    pub(crate) to_punch: u64,
    /// Tombstones in this segment that are still needed.
    pub(crate) tombstones: u64,
    /// Whether bytes of a client may be outside of the valid records.
    pub(crate) may_have_torn: bool,
    /// Reservations that have not ended.
    open: u32,
    holes: BTreeMap<u32, u32>,
    /// Compaction failed to read the segment completely. It is left alone until the next start.
    pub(crate) skip_compaction: bool,
}

impl Segment {
    /// A new segment that contains only its header.
    pub(crate) fn new(salt: Salt, units: u32, phase: Phase) -> Self {
        Self {
            salt,
            units,
            phase,
            next: 1,
            live: 0,
            punched: 0,
            to_punch: 0,
            tombstones: 0,
            may_have_torn: false,
            open: 0,
            holes: BTreeMap::new(),
            skip_compaction: false,
        }
    }

    /// The number of units that occupy blocks.
    fn allocated(&self) -> u64 {
        u64::from(self.units).saturating_sub(self.punched)
    }

    /// The number of units that a copy of the live records and needed tombstones would take.
    pub(crate) fn needed(&self) -> u64 {
        self.live + (self.tombstones * ENTRY_LEN as u64).div_ceil(UNIT_U64)
    }

    /// The number of allocated units that hold garbage: they were not punched, and
    /// [`Segment::needed`] does not count them.
    pub(crate) fn garbage(&self) -> u64 {
        u64::from(self.next.saturating_sub(1))
            .saturating_sub(self.punched)
            .saturating_sub(self.needed())
    }

    fn take(&mut self, units: u32, end: u32) -> Option<u32> {
        let hole = self
            .holes
            .iter()
            .find(|(_, len)| **len >= units)
            .map(|(unit, len)| (*unit, *len));
        let unit = if let Some((unit, len)) = hole {
            self.holes.remove(&unit);
            if len > units {
                self.holes.insert(unit + units, len - units);
            }
            unit
        } else {
            let after = self.next.checked_add(units)?;
            if after > end {
                return None;
            }
            std::mem::replace(&mut self.next, after)
        };
        self.open += 1;
        Some(unit)
    }

    fn give_back(&mut self, unit: u32, units: u32) {
        let mut hole = (unit, units);
        if let Some((before, len)) = self.holes.range(..unit).next_back().map(|(a, b)| (*a, *b))
            && before + len == unit
        {
            self.holes.remove(&before);
            hole = (before, len + units);
        }
        if let Some(len) = self.holes.remove(&(unit + units)) {
            hole.1 += len;
        }
        if hole.0 + hole.1 == self.next {
            self.next = hole.0;
        } else {
            self.holes.insert(hole.0, hole.1);
        }
    }
}

/// The purpose of a reservation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A client record of this many units.
    Client(u32),
    /// One unit of tombstones.
    Tombstone,
    /// A record of this many units that compaction copies.
    Compaction(u32),
    /// A record of this many units that is being rebuilt.
    Repair(u32),
}

/// All segments of a disk.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    pub(crate) segments: BTreeMap<u64, Segment>,
    active: BTreeMap<Class, u64>,
    /// The number of the next segment.
    pub(crate) next_segment: u64,
    /// Segments on disk that cannot be read. They are never changed and their numbers never reused.
    pub(crate) unreadable: BTreeSet<u64>,
}

impl Ledger {
    /// Allocates space in a segment that is being filled, or returns `None` if a new segment is
    /// needed.
    pub(crate) fn reserve(&mut self, purpose: Purpose) -> Option<Place> {
        match purpose {
            Purpose::Client(units) => {
                let class = Class::of(units);
                self.take(class, units, class.kept_from_clients(0))
            }
            Purpose::Tombstone => self
                .take(Class::Small, 1, 0)
                .or_else(|| self.take(Class::Maintenance, 1, 0)),
            Purpose::Compaction(units) | Purpose::Repair(units) => {
                self.take(Class::Maintenance, units, 0)
            }
        }
    }

    /// Allocates space for a client record in any segment that is being filled, because no new one can
    /// be created. `lacking` is the number of units by which the free space is below the headroom.
    pub(crate) fn reserve_anywhere(&mut self, units: u32, lacking: u32) -> Option<Place> {
        let mut classes = Class::ALL.into_iter();
        classes.find_map(|class| self.take(class, units, class.kept_from_clients(lacking)))
    }

    fn take(&mut self, class: Class, units: u32, kept: u32) -> Option<Place> {
        let number = *self.active.get(&class)?;
        let segment = self.segments.get_mut(&number)?;
        let unit = segment.take(units, segment.units.saturating_sub(kept))?;
        Some(Place {
            segment: number,
            unit,
            units,
        })
    }

    /// Returns the units to add to the short segment of `class`, in which a record of `needed` units then fits: up to
    /// `room`, and up to a length of `whole`. The segment is not sealed before [`Ledger::end_extension`].
    pub(crate) fn begin_extension(
        &mut self,
        class: Class,
        needed: u32,
        room: u32,
        whole: u32,
    ) -> Option<Place> {
        let number = *self.active.get(&class)?;
        let segment = self.segments.get_mut(&number)?;
        let added = room.min(whole.saturating_sub(segment.units));
        let left = segment.units.saturating_sub(segment.next);
        if added == 0 || left + added < needed + class.kept_from_clients(0) {
            return None;
        }
        segment.open += 1;
        Some(Place {
            segment: number,
            unit: segment.units,
            units: added,
        })
    }

    /// Ends an extension, by which the file of a segment has got `added` more units.
    pub(crate) fn end_extension(&mut self, number: u64, added: u32) {
        if let Some(segment) = self.segments.get_mut(&number) {
            segment.open = segment.open.saturating_sub(1);
            segment.units += added;
        }
    }

    /// Adds a segment. If it is to be filled, it replaces the current segment of its class.
    pub(crate) fn install(&mut self, number: u64, segment: Segment) {
        if let Phase::Filling(class) = segment.phase
            && let Some(former) = self.active.insert(class, number)
        {
            self.drain(former);
        }
        self.next_segment = self.next_segment.max(number + 1);
        self.segments.insert(number, segment);
    }

    fn drain(&mut self, number: u64) {
        if let Some(segment) = self.segments.get_mut(&number) {
            segment.phase = Phase::Draining;
        }
    }

    /// Stops filling a segment that has at least `least` units of garbage, and more than it has left for clients.
    /// Copying the rest must take at most `room` units. `lacking` is as in [`Ledger::reserve_anywhere`]. Returns whether
    /// there was such a segment.
    pub(crate) fn drain_wasted(&mut self, least: u64, room: u64, lacking: u32) -> bool {
        let is_wasted = |class: Class, segment: &Segment| {
            let garbage = segment.garbage().saturating_sub(segment.to_punch);
            let left = segment.units.saturating_sub(segment.next);
            let left = left.saturating_sub(class.kept_from_clients(lacking));
            // The records of open uploads look like garbage.
            segment.open == 0 && garbage >= least.max(left.into()) && segment.needed() <= room
        };
        let wasted = self.active.iter().find(|(class, number)| {
            let segment = self.segments.get(number);
            segment.is_some_and(|segment| is_wasted(**class, segment))
        });
        let Some(number) = wasted.map(|(_, number)| *number) else {
            return false;
        };
        self.active.retain(|_, other| *other != number);
        self.drain(number);
        true
    }

    /// Stops filling all segments, so that they can be sealed.
    pub(crate) fn drain_all(&mut self) {
        for number in std::mem::take(&mut self.active).into_values() {
            self.drain(number);
        }
    }

    /// Returns the segments that may have torn records, and stops filling them. Only in a sealed segment can a torn record
    /// be told from an open upload.
    pub(crate) fn drain_torn(&mut self) -> BTreeSet<u64> {
        let segments = self.segments.iter();
        let torn = segments.filter(|(_, segment)| segment.may_have_torn);
        let torn: BTreeSet<u64> = torn.map(|(number, _)| *number).collect();
        let filled = self
            .active
            .extract_if(.., |_, number| torn.contains(number));
        for (_class, number) in filled.collect::<Vec<_>>() {
            self.drain(number);
        }
        torn
    }

    /// Notes that an upload has written a part of its record, and will write no trailer.
    pub(crate) fn mark_torn(&mut self, place: Place) {
        if let Some(segment) = self.segments.get_mut(&place.segment) {
            segment.may_have_torn = true;
        }
    }

    /// Notes that all torn records of a segment were erased, which has left these holes.
    pub(crate) fn erased_torn(&mut self, number: u64, holes: &[Place]) {
        self.punched(holes);
        if let Some(segment) = self.segments.get_mut(&number) {
            segment.may_have_torn = false;
        }
    }

    /// Ends the reservation of an upload that wrote no trailer. The units can be allocated again.
    pub(crate) fn release(&mut self, place: Place) {
        if let Some(segment) = self.segments.get_mut(&place.segment) {
            segment.open = segment.open.saturating_sub(1);
            segment.give_back(place.unit, place.units);
        }
    }

    /// Ends the reservation of a record that is, or may be, on disk but is not live. The units are
    /// garbage.
    pub(crate) fn add_garbage(&mut self, place: Place) {
        if let Some(segment) = self.segments.get_mut(&place.segment) {
            segment.open = segment.open.saturating_sub(1);
        }
    }

    /// Ends the reservation of a record that is live.
    pub(crate) fn add_live(&mut self, place: Place) {
        if let Some(segment) = self.segments.get_mut(&place.segment) {
            segment.open = segment.open.saturating_sub(1);
            segment.live += u64::from(place.units);
        }
    }

    /// Marks the units of a live record as garbage.
    pub(crate) fn mark_dead(&mut self, place: Place) {
        if let Some(segment) = self.segments.get_mut(&place.segment) {
            segment.live = segment.live.saturating_sub(u64::from(place.units));
        }
    }

    /// Notes that the blocks of a dead record will be freed.
    pub(crate) fn queue_punch(&mut self, place: Place) {
        if let Some(segment) = self.segments.get_mut(&place.segment) {
            segment.to_punch += u64::from(place.units);
        }
    }

    /// Notes that a dead record has left the queue.
    pub(crate) fn end_punch(&mut self, place: Place) {
        if let Some(segment) = self.segments.get_mut(&place.segment) {
            segment.to_punch = segment.to_punch.saturating_sub(u64::from(place.units));
        }
    }

    /// Notes that the blocks of these holes were freed.
    pub(crate) fn punched(&mut self, holes: &[Place]) {
        for hole in holes {
            if let Some(segment) = self.segments.get_mut(&hole.segment) {
                segment.punched += u64::from(hole.units);
            }
        }
    }

    /// The segments that can be sealed now: they are no longer being filled and no reservation is
    /// open.
    pub(crate) fn drained(&self) -> Vec<u64> {
        self.segments
            .iter()
            .filter(|(_, segment)| segment.phase == Phase::Draining && segment.open == 0)
            .map(|(number, _)| *number)
            .collect()
    }

    /// Finds the sealed segment with the highest share of garbage. That share must be at least
    /// `percent` of the blocks it holds, and copying the rest must take at most `room` units.
    /// Blocks that will be punched do not count, because freeing them costs nothing.
    pub(crate) fn most_wasted(&self, percent: u64, room: u64) -> Option<u64> {
        self.segments
            .iter()
            .filter(|(_, segment)| segment.phase == Phase::Sealed && !segment.skip_compaction)
            .filter(|(_, segment)| segment.needed() <= room)
            .filter_map(|(number, segment)| {
                let garbage = segment.garbage().saturating_sub(segment.to_punch);
                let held = garbage + segment.needed();
                let share = (garbage * 100).checked_div(held).unwrap_or(100);
                (share >= percent).then_some((share, *number))
            })
            .max()
            .map(|(_, number)| number)
    }

    /// The bytes that wait to be freed: those of dead large records, and the garbage of sealed segments in which it is at
    /// least `percent` of the blocks.
    pub(crate) fn backlog(&self, percent: u64) -> u64 {
        let units = |segment: &Segment| {
            let garbage = segment.garbage().saturating_sub(segment.to_punch);
            let is_due = segment.phase == Phase::Sealed
                && !segment.skip_compaction
                && garbage * 100 >= (garbage + segment.needed()) * percent;
            segment.to_punch + if is_due { garbage } else { 0 }
        };
        self.segments.values().map(units).sum::<u64>() * UNIT_U64
    }

    /// Finds the shortest of the sealed segments below `units`, if there are at least `crowd` of
    /// them. Frequent restarts leave many short segments behind. Segments that are almost all holes count
    /// too, or a disk could end up with a file for each small record.
    pub(crate) fn shortest_of_many(&self, units: u32, crowd: usize) -> Option<u64> {
        let is_sparse =
            |segment: &Segment| segment.allocated() * SPARSE_SEGMENT_PART < units.into();
        let short: Vec<(u64, u64)> = self
            .segments
            .iter()
            .filter(|(_, segment)| segment.phase == Phase::Sealed && !segment.skip_compaction)
            .filter(|(_, segment)| segment.units < units || is_sparse(segment))
            .map(|(number, segment)| (segment.allocated(), *number))
            .collect();
        let shortest = short.iter().min()?;
        (short.len() >= crowd).then_some(shortest.1)
    }

    /// The number of bytes that clients can still write to the segments that are being filled.
    /// `lacking` is as in [`Ledger::reserve_anywhere`].
    pub(crate) fn client_room(&self, lacking: u32) -> u64 {
        self.client_ends(lacking).sum()
    }

    /// The part of [`Ledger::client_room`] in each segment.
    pub(crate) fn client_ends(&self, lacking: u32) -> impl Iterator<Item = u64> {
        Class::ALL
            .into_iter()
            .map(move |class| (class, class.kept_from_clients(lacking)))
            .filter_map(|(class, kept)| Some((self.active.get(&class)?, kept)))
            .filter_map(|(number, kept)| Some((self.segments.get(number)?, kept)))
            .map(|(segment, kept)| {
                let tail = segment
                    .units
                    .saturating_sub(kept)
                    .saturating_sub(segment.next);
                u64::from(tail) * UNIT_U64
            })
    }

    /// The bytes of the file system that the segments occupy.
    pub(crate) fn allocated(&self) -> u64 {
        self.segments.values().map(Segment::allocated).sum::<u64>() * UNIT_U64
    }

    /// The segments that are being filled.
    pub(crate) fn being_filled(&self) -> Vec<u64> {
        self.active.values().copied().collect()
    }

    /// The bytes at the ends of the segments that are being filled.
    pub(crate) fn unfilled(&self) -> u64 {
        let filling = self
            .active
            .values()
            .filter_map(|number| self.segments.get(number));
        let units = filling.map(|segment| u64::from(segment.units.saturating_sub(segment.next)));
        units.sum::<u64>() * UNIT_U64
    }

    /// The bytes of the live records.
    pub(crate) fn live(&self) -> u64 {
        let units = self.segments.values().map(|segment| segment.live);
        units.sum::<u64>() * UNIT_U64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn ledger(units: u32) -> Ledger {
        let mut ledger = Ledger::default();
        for (number, class) in [
            (1, Class::Small),
            (2, Class::Large),
            (3, Class::Maintenance),
        ] {
            ledger.install(
                number,
                Segment::new(Salt([0; 16]), units, Phase::Filling(class)),
            );
        }
        ledger
    }

    proptest! {
        #[test]
        fn open_places_never_overlap(steps in proptest::collection::vec((1_u32..6, 0_usize..8, 0_u8..3), 1..120)) {
            let mut ledger = ledger(64);
            let mut open: Vec<Place> = Vec::new();
            let mut fixed: Vec<Place> = Vec::new();
            for (units, pick, act) in steps {
                if act > 0 && !open.is_empty() {
                    let place = open.remove(pick % open.len());
                    if act == 1 { ledger.release(place) } else { ledger.add_live(place); fixed.push(place) }
                    continue;
                }
                let Some(place) = ledger.reserve(Purpose::Client(units)) else { continue };
                prop_assert!(place.unit >= 1 && place.unit + place.units <= 64 - TOMBSTONE_RESERVE);
                for other in open.iter().chain(&fixed) {
                    prop_assert!(
                        place.unit + place.units <= other.unit || other.unit + other.units <= place.unit
                    );
                }
                open.push(place);
            }
        }
    }

    #[test]
    fn released_room_is_given_out_again_and_burnt_room_never() {
        let mut ledger = ledger(16);
        let first = ledger.reserve(Purpose::Client(5)).unwrap();
        let second = ledger.reserve(Purpose::Client(5)).unwrap();
        assert_eq!(ledger.reserve(Purpose::Client(5)), None);
        ledger.release(first);
        assert_eq!(ledger.reserve(Purpose::Client(5)), Some(first));
        ledger.add_garbage(second);
        assert_eq!(ledger.reserve(Purpose::Client(5)), None);
    }

    #[test]
    fn tombstones_find_room_where_clients_do_not() {
        let mut ledger = ledger(16);
        assert!(ledger.reserve(Purpose::Client(11)).is_some());
        assert_eq!(ledger.reserve(Purpose::Client(1)), None);
        for _ in 0..TOMBSTONE_RESERVE {
            assert_eq!(ledger.reserve(Purpose::Tombstone).unwrap().segment, 1);
        }
        assert_eq!(ledger.reserve(Purpose::Tombstone).unwrap().segment, 3);
    }

    #[test]
    fn a_segment_drains_before_it_is_sealed() {
        let mut ledger = ledger(16);
        let place = ledger.reserve(Purpose::Client(1)).unwrap();
        ledger.install(
            9,
            Segment::new(Salt([0; 16]), 16, Phase::Filling(Class::Small)),
        );
        assert_eq!(ledger.drained(), Vec::<u64>::new());
        ledger.add_live(place);
        assert_eq!(ledger.drained(), vec![1]);
    }

    #[test]
    fn headroom_at_the_end_of_a_segment_does_not_keep_its_garbage() {
        let mut ledger = ledger(64);
        let place = ledger.reserve(Purpose::Compaction(20)).unwrap();
        ledger.add_garbage(place);
        assert!(!ledger.drain_wasted(2, u64::MAX, 0), "clients have room");
        assert!(ledger.drain_wasted(2, u64::MAX, 40));
        assert_eq!(ledger.drained(), vec![3]);
    }

    #[test]
    fn an_open_upload_does_not_end_the_filling_of_its_segment() {
        let mut ledger = ledger(64);
        let place = ledger.reserve(Purpose::Client(50)).unwrap();
        assert!(!ledger.drain_wasted(2, u64::MAX, 0));
        ledger.add_garbage(place);
        assert!(ledger.drain_wasted(2, u64::MAX, 0));
    }

    #[test]
    fn the_most_wasted_sealed_segment_is_found() {
        let mut ledger = Ledger::default();
        for (number, live, tombstones) in [(1, 9, 0), (2, 2, 0), (3, 0, 600)] {
            let mut segment = Segment::new(Salt([0; 16]), 32, Phase::Sealed);
            segment.next = 11;
            segment.live = live;
            segment.tombstones = tombstones;
            ledger.install(number, segment);
        }
        assert_eq!(ledger.most_wasted(50, u64::MAX), Some(2));
        assert_eq!(ledger.most_wasted(50, 0), None);
        assert_eq!(ledger.backlog(50), 8 * UNIT_U64);
        ledger.segments.get_mut(&2).unwrap().skip_compaction = true;
        assert_eq!(ledger.most_wasted(50, u64::MAX), None);
    }
}

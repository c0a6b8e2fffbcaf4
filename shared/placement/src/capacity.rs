//! How many bytes of objects a store can hold, and why the rest of its disks cannot be used.
//!
//! The room of a store is k+m columns of equal *height*, of which k hold data. A disk contributes at most one column, and
//! a failure domain as many as it may have shards of a chunk. `shares.rs` caps slots likewise.
//!
//! ```text
//!   size of all disks = (k+m) × height + unusable room          room for objects = k × height
//! ```

use std::collections::BTreeMap;

use cairn_model::Coding;

/// Whether a disk takes new shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskUse {
    /// It does.
    Serving,
    /// An operator lets it leave, or has declared it lost.
    Leaving,
    /// It has failed or is silent.
    Away,
}

/// The room of a disk, in bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// The name of its failure domain.
    pub domain: String,
    /// Whether it takes new shards.
    pub state: DiskUse,
    /// Its size.
    pub total: u64,
    /// What shards can use of it.
    pub usable: u64,
    /// What new shards can still use.
    pub free: u64,
    /// The number of slots that it holds now.
    pub slots: u64,
}

/// The partition table, as far as the capacity depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableShape {
    /// The erasure code.
    pub coding: Coding,
    /// The most shards of a chunk in one failure domain.
    pub per_domain: u64,
    /// The number of partitions.
    pub partitions: u64,
    /// Whether slots are moving or about to move.
    pub is_moving: bool,
}

/// Why room cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnusableReason {
    /// It is the reserve, or metadata and other files have it.
    Reserved,
    /// Its disks leave the cluster.
    Leaving,
    /// Its disks have failed, are silent, or are full of other files.
    Away,
    /// There are too few failure domains for the shards of a chunk.
    TooFewDomains,
    /// Its failure domains are larger than one column.
    LargeDomain,
    /// Its disks get more slots when the moves have ended.
    Balancing,
    /// No slot moves, and the slots are not exactly in proportion to the room.
    Uneven,
}

impl UnusableReason {
    /// All reasons.
    pub const ALL: [Self; 7] = [
        Self::Reserved,
        Self::Leaving,
        Self::Away,
        Self::TooFewDomains,
        Self::LargeDomain,
        Self::Balancing,
        Self::Uneven,
    ];

    /// The name that programs see.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Reserved => "reserved",
            Self::Leaving => "leaving",
            Self::Away => "away",
            Self::TooFewDomains => "too_few_domains",
            Self::LargeDomain => "large_domain",
            Self::Balancing => "balancing",
            Self::Uneven => "uneven",
        }
    }
}

/// Room of the disks that shards cannot use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnusableRoom {
    /// Why not.
    pub reason: UnusableReason,
    /// How much.
    pub bytes: u64,
    /// The reason in words.
    pub explanation: String,
}

/// The room of a store, in bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreCapacity {
    /// The size of all disks.
    pub disks: u64,
    /// The length of the objects that fit, those that are stored included.
    pub objects: u64,
    /// The length of the objects that can be added until the first disk is full.
    pub free: u64,
    /// The room that neither data nor parity can use. Reasons without bytes are left out.
    pub unusable: Vec<UnusableRoom>,
}

impl StoreCapacity {
    /// Divides the room of `disks`.
    #[must_use]
    pub fn new(disks: &[DiskSpace], table: TableShape) -> Self {
        let total_of = |state| sum(in_state(disks, state).map(|disk| disk.total));
        let usable = by_domain(disks, |disk| disk.usable);
        let all_usable = sum(usable.values().flatten().copied());
        let columns = columns(disks, table);
        let balanced = balanced_height(&usable, columns, table.per_domain);
        let height = balanced.min(table_height(disks, table, |disk| disk.usable));
        let free = balanced_height(
            &by_domain(disks, |disk| disk.free),
            columns,
            table.per_domain,
        );
        let free = free.min(table_height(disks, table, |disk| disk.free));
        let surplus = |rooms: &Vec<u64>| {
            sum(rooms.iter().copied()) - filled(rooms, balanced, table.per_domain)
        };

        let bytes_of = |reason| match reason {
            UnusableReason::Reserved => total_of(DiskUse::Serving).saturating_sub(all_usable),
            UnusableReason::Leaving => total_of(DiskUse::Leaving),
            UnusableReason::Away => total_of(DiskUse::Away),
            UnusableReason::TooFewDomains if columns == 0 => all_usable,
            UnusableReason::LargeDomain if columns > 0 => sum(usable.values().map(surplus)),
            UnusableReason::Balancing if table.is_moving => (balanced - height) * columns,
            UnusableReason::Uneven if !table.is_moving => (balanced - height) * columns,
            _ => 0,
        };
        let large = usable.iter().filter(|(_, rooms)| surplus(rooms) > 0);
        let large: Vec<String> = large.map(|(name, _)| (*name).to_owned()).collect();
        let unusable = UnusableReason::ALL.map(|reason| UnusableRoom {
            reason,
            bytes: bytes_of(reason),
            explanation: explain(reason, table, &large),
        });
        let data = table.coding.data() as u64;
        Self {
            disks: sum(disks.iter().map(|disk| disk.total)),
            objects: height.saturating_mul(data),
            free: free.min(height).saturating_mul(data),
            unusable: unusable.into_iter().filter(|room| room.bytes > 0).collect(),
        }
    }
}

fn explain(reason: UnusableReason, table: TableShape, large: &[String]) -> String {
    let TableShape {
        coding, per_domain, ..
    } = table;
    let shards = coding.shards();
    match reason {
        UnusableReason::Reserved => {
            "the reserve (--keep-free), metadata and other files".to_owned()
        }
        UnusableReason::Leaving => "disks that leave or are lost".to_owned(),
        UnusableReason::Away => {
            "disks that have failed, are silent, or are full of other files".to_owned()
        }
        UnusableReason::TooFewDomains => format!(
            "{coding} needs {} failure domains",
            (shards as u64).div_ceil(per_domain.max(1))
        ),
        UnusableReason::LargeDomain => format!(
            "with {coding} no failure domain can hold more than {per_domain}/{shards} of the shards, and these are larger: {}",
            crate::survival::names(large).unwrap_or_default()
        ),
        UnusableReason::Balancing => "usable when the slots have moved".to_owned(),
        UnusableReason::Uneven => {
            "the slots are not divided exactly in proportion to the room of the disks".to_owned()
        }
    }
}

fn sum(numbers: impl Iterator<Item = u64>) -> u64 {
    numbers.fold(0, u64::saturating_add)
}

fn in_state(disks: &[DiskSpace], state: DiskUse) -> impl Iterator<Item = &DiskSpace> {
    disks.iter().filter(move |disk| disk.state == state)
}

/// Some room of each serving disk, by failure domain.
fn by_domain(disks: &[DiskSpace], room: fn(&DiskSpace) -> u64) -> BTreeMap<&str, Vec<u64>> {
    let mut domains: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for disk in in_state(disks, DiskUse::Serving) {
        domains.entry(&disk.domain).or_default().push(room(disk));
    }
    domains
}

/// The number of columns that the serving disks hold, or 0 if they cannot hold objects. Slots that have no other domain
/// to go to stay on their disks, and the other columns hold the objects as before.
fn columns(disks: &[DiskSpace], table: TableShape) -> u64 {
    let coding = table.coding;
    let domains = by_domain(disks, |_| 1);
    let serving = sum(domains
        .values()
        .map(|disks| filled(disks, 1, table.per_domain)));
    let is_placed = disks.iter().any(|disk| disk.slots > 0);
    let needed = if is_placed {
        coding.data()
    } else {
        coding.shards()
    };
    if serving < needed as u64 {
        return 0;
    }
    serving.min(coding.shards() as u64)
}

/// What the disks of one domain contribute to columns of this height.
fn filled(rooms: &[u64], height: u64, per_domain: u64) -> u64 {
    sum(rooms.iter().map(|room| height.min(*room))).min(height.saturating_mul(per_domain))
}

/// The greatest height of `columns` columns, if the slots can be divided at will.
fn balanced_height(domains: &BTreeMap<&str, Vec<u64>>, columns: u64, per_domain: u64) -> u64 {
    let mut low = 0;
    let mut high = sum(domains.values().flatten().copied())
        .checked_div(columns)
        .unwrap_or(0);
    while low < high {
        let middle = high - (high - low) / 2;
        if sum(domains
            .values()
            .map(|rooms| filled(rooms, middle, per_domain)))
            >= middle * columns
        {
            low = middle;
        } else {
            high = middle - 1;
        }
    }
    low
}

/// The height at which the first disk is full, with the slots that the disks hold now.
fn table_height(disks: &[DiskSpace], table: TableShape, room: fn(&DiskSpace) -> u64) -> u64 {
    let heights = in_state(disks, DiskUse::Serving).filter_map(|disk| {
        let height = u128::from(room(disk)) * u128::from(table.partitions);
        u64::try_from(height.checked_div(disk.slots.into())?).ok()
    });
    heights.min().unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk(domain: &str, usable: u64, slots: u64) -> DiskSpace {
        DiskSpace {
            domain: domain.to_owned(),
            state: DiskUse::Serving,
            total: usable,
            usable,
            free: usable,
            slots,
        }
    }

    /// The capacity with the coding 2+1 and 100 partitions.
    fn capacity(disks: &[DiskSpace], is_moving: bool) -> StoreCapacity {
        let table = TableShape {
            coding: Coding::new(2, 1).unwrap(),
            per_domain: 1,
            partitions: 100,
            is_moving,
        };
        StoreCapacity::new(disks, table)
    }

    fn unusable(capacity: &StoreCapacity) -> Vec<(&str, u64)> {
        let rooms = capacity.unusable.iter();
        rooms.map(|room| (room.reason.name(), room.bytes)).collect()
    }

    #[test]
    fn objects_get_the_usable_room_without_parity() {
        let mut disks = ["a", "b", "c"].map(|name| disk(name, 900, 100));
        disks[0].total = 1_000;
        disks[1].free = 200;
        let found = capacity(&disks, false);
        assert_eq!((found.disks, found.objects), (2_800, 1_800));
        assert_eq!(found.free, 400, "until the first disk is full");
        assert_eq!(unusable(&found), [("reserved", 100)]);
    }

    #[test]
    fn a_failure_domain_holds_at_most_one_shard_of_each_chunk() {
        let disks = [
            disk("big", 2_000, 50),
            disk("big", 2_000, 50),
            disk("b", 1_000, 100),
            disk("c", 500, 50),
            disk("d", 500, 50),
        ];
        let found = capacity(&disks, false);
        assert_eq!(found.objects, 2_000);
        assert_eq!(unusable(&found), [("large_domain", 3_000)]);
        let explanation = &found.unusable[0].explanation;
        assert!(explanation.ends_with("1/3 of the shards, and these are larger: big"));
    }

    #[test]
    fn a_new_disk_counts_when_it_has_its_slots() {
        let disks = |old, new| {
            let mut disks = ["a", "b", "c"].map(|name| disk(name, 600, old)).to_vec();
            disks.push(disk("d", 600, new));
            disks
        };
        let before = capacity(&disks(100, 0), true);
        assert_eq!(before.objects, 1_200);
        assert_eq!(unusable(&before), [("balancing", 600)]);
        let stuck = capacity(&disks(100, 0), false);
        assert_eq!(unusable(&stuck), [("uneven", 600)]);
        let after = capacity(&disks(75, 75), false);
        assert_eq!((after.objects, unusable(&after)), (1_600, vec![]));
    }

    #[test]
    fn disks_that_leave_or_are_away_do_not_count() {
        let mut disks = ["a", "b", "c", "d", "e"].map(|name| disk(name, 600, 60));
        disks[3].state = DiskUse::Leaving;
        disks[4].state = DiskUse::Away;
        let found = capacity(&disks, true);
        assert_eq!(found.objects, 1_200);
        assert_eq!(unusable(&found), [("leaving", 600), ("away", 600)]);
    }

    #[test]
    fn a_store_that_lacks_a_domain_still_holds_its_objects() {
        let mut disks = ["a", "b", "c"].map(|name| disk(name, 600, 100));
        disks[2].state = DiskUse::Away;
        let found = capacity(&disks, false);
        assert_eq!(found.objects, 1_200);
        assert_eq!(unusable(&found), [("away", 600)]);
    }

    #[test]
    fn a_cluster_that_waits_for_domains_holds_nothing() {
        let found = capacity(&["a", "b"].map(|name| disk(name, 600, 0)), false);
        assert_eq!((found.objects, found.free), (0, 0));
        assert_eq!(unusable(&found), [("too_few_domains", 1_200)]);
    }
}

//! Incarnations: ids that a gateway assigns to a chunk before its content is known.
//!
//! ```text
//!  0        2            4                 10                16
//!  | group  | generation | session (u48)   | counter (u48)   |   big-endian
//! ```
//!
//! The highest byte of the counter names the pool. It is 0 in all incarnations from before there were pools.

use std::fmt;

use crate::limits;

/// The maximum of the two 48-bit fields.
pub const U48_MAX: u64 = (1 << 48) - 1;

/// The bits of a counter below its pool.
const POOL_SHIFT: u32 = 40;

/// The number of a partition among those of all pools. `index` is its place in the table of its pool.
#[must_use]
pub fn partition_number(pool: u8, index: u32) -> u32 {
    (u32::from(pool) << limits::PARTITION_BITS_MAX) | index
}

/// The pool in a [`partition_number`].
#[must_use]
pub fn pool_of(partition: u32) -> u8 {
    u8::try_from(partition >> limits::PARTITION_BITS_MAX).unwrap_or(u8::MAX)
}

/// The place in the table of its pool that a [`partition_number`] names.
#[must_use]
pub fn index_of(partition: u32) -> u32 {
    partition & ((1 << limits::PARTITION_BITS_MAX) - 1)
}

/// The session of a gateway. The metadata service assigns the ids and never reuses them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub u64);

/// The id of one physical write of a chunk. Each upload of the same content gets a new incarnation.
/// The placement of the shards depends on it. A delete names the incarnation, so a delayed delete
/// can never hit a chunk that was written again later.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Incarnation {
    /// The metadata group that is responsible for this incarnation. Only this group may delete it.
    pub group: u16,
    /// The generation of the cluster. A restore from a backup increments it, and storage nodes
    /// refuse writes of older ones.
    pub generation: u16,
    /// The session that wrote the chunk (48 bits).
    pub session: SessionId,
    /// The number of the chunk within the session (48 bits). Failed writes have numbers too.
    pub counter: u64,
}

impl Incarnation {
    /// The length of the encoded incarnation.
    pub const LEN: usize = 16;

    /// Encodes the incarnation in the format that the module documentation shows.
    ///
    /// # Panics
    /// If one of the two 48-bit fields is too large.
    #[must_use]
    pub fn to_bytes(self) -> [u8; Self::LEN] {
        assert!(
            self.session.0 <= U48_MAX && self.counter <= U48_MAX,
            "48-bit stamp field overflow"
        );
        let head = (u64::from(self.group) << 48)
            | (u64::from(self.generation) << 32)
            | (self.session.0 >> 16);
        let tail = (self.session.0 << 48) | self.counter;
        let mut bytes = [0; Self::LEN];
        let (first, second) = bytes.split_at_mut(8);
        first.copy_from_slice(&head.to_be_bytes());
        second.copy_from_slice(&tail.to_be_bytes());
        bytes
    }

    /// The inverse of [`Incarnation::to_bytes`]. Returns `None` if the length is wrong.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (first, second) = bytes.split_at_checked(8)?;
        let head = u64::from_be_bytes(first.try_into().ok()?);
        let tail = u64::from_be_bytes(second.try_into().ok()?);
        Some(Self {
            group: u16::try_from(head >> 48).ok()?,
            generation: u16::try_from((head >> 32) & 0xffff).ok()?,
            session: SessionId(((head & 0xffff_ffff) << 16) | (tail >> 48)),
            counter: tail & U48_MAX,
        })
    }

    /// The 64-bit hash that determines the partition by its highest bits. It is part of the format
    /// and must not change: two rounds of the splitmix64 finaliser (Steele, Lea, Flood 2014) over
    /// both halves of the encoded incarnation.
    #[must_use]
    pub fn placement_hash(self) -> u64 {
        let number = u128::from_be_bytes(self.to_bytes());
        let high = u64::try_from(number >> 64).unwrap_or(0);
        let low = u64::try_from(number & u128::from(u64::MAX)).unwrap_or(0);
        splitmix(splitmix(high) ^ low)
    }

    /// The pool whose partition table places the shards.
    #[must_use]
    pub fn pool(self) -> u8 {
        u8::try_from(self.counter >> POOL_SHIFT).unwrap_or(u8::MAX)
    }

    /// The incarnation with the same number in another pool.
    #[must_use]
    pub fn in_pool(self, pool: u8) -> Self {
        let number = self.counter & ((1 << POOL_SHIFT) - 1);
        Self {
            counter: (u64::from(pool) << POOL_SHIFT) | number,
            ..self
        }
    }

    /// The [`partition_number`] if each pool has `2^bits` partitions.
    #[must_use]
    pub fn partition_number(self, bits: u32) -> u32 {
        partition_number(self.pool(), self.partition(bits))
    }

    /// The place in the table of its pool, if that has `2^bits` partitions.
    #[must_use]
    pub fn partition(self, bits: u32) -> u32 {
        assert!((1..=32).contains(&bits), "partition bits out of range");
        u32::try_from(self.placement_hash() >> (64 - bits)).unwrap_or(u32::MAX)
    }
}

fn splitmix(seed: u64) -> u64 {
    let mut z = seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

impl fmt::Display for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}.{}.{}.{}",
            self.group, self.generation, self.session.0, self.counter
        )
    }
}

impl fmt::Debug for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn any_incarnation() -> impl Strategy<Value = Incarnation> {
        (any::<u16>(), any::<u16>(), 0..=U48_MAX, 0..=U48_MAX).prop_map(
            |(group, generation, session, counter)| Incarnation {
                group,
                generation,
                session: SessionId(session),
                counter,
            },
        )
    }

    proptest! {
        #[test]
        fn bytes_round_trip_and_keep_order(a in any_incarnation(), b in any_incarnation()) {
            prop_assert_eq!(Incarnation::from_bytes(&a.to_bytes()), Some(a));
            prop_assert_eq!(a.cmp(&b), a.to_bytes().cmp(&b.to_bytes()));
        }

        #[test]
        fn the_number_of_a_partition_names_its_pool(a in any_incarnation(), pool: u8, bits in 1_u32..=16) {
            let placed = a.in_pool(pool);
            let number = placed.partition_number(bits);
            prop_assert_eq!(pool_of(number), pool);
            prop_assert_eq!(index_of(number), placed.partition(bits));
            prop_assert_eq!(placed.session, a.session);
        }

        #[test]
        fn doubling_partitions_splits_each_row_in_two(a in any_incarnation(), bits in 1_u32..20) {
            prop_assert_eq!(a.partition(bits + 1) >> 1, a.partition(bits));
        }
    }

    #[test]
    fn the_placement_hash_is_part_of_the_format() {
        let stamp = Incarnation {
            group: 1,
            generation: 2,
            session: SessionId(3),
            counter: 4,
        };
        assert_eq!(
            stamp.to_bytes(),
            [0, 1, 0, 2, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 4]
        );
        assert_eq!(
            stamp.placement_hash(),
            0xeccf_44b7_4e54_bb6a,
            "{:#x}",
            stamp.placement_hash()
        );
    }

    #[test]
    fn partitions_are_even() {
        let mut counts = [0_u32; 64];
        for counter in 0..64_000 {
            let stamp = Incarnation {
                group: 1,
                generation: 1,
                session: SessionId(7),
                counter,
            };
            counts[stamp.partition(6) as usize] += 1;
        }
        assert!(
            counts.iter().all(|count| (800..1200).contains(count)),
            "{counts:?}"
        );
    }
}

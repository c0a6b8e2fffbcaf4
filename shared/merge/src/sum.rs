//! Keyed sums of rows, which tell whether two sites have the same rows.

use std::hash::Hasher as _;

use cairn_model::RowVersion;
use cairn_model::planted::{Bug, planted};
use siphasher::sip128::{Hasher128 as _, SipHasher24};

use crate::row::Row;
use crate::vector::Stamp;

/// The key of the hashes, which all sites share. A client that knew it could write different rows with equal sums.
#[derive(Clone)]
pub struct SumKey([u8; 16]);

impl SumKey {
    /// Takes 16 random bytes as the key.
    #[must_use]
    pub fn new(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    /// Returns the hash of the name of a row.
    pub(crate) fn hash_name(&self, name: &[u8]) -> u128 {
        self.hash(&[name], &[])
    }

    /// Returns the hash of a row. A stamp belongs to one change, so equal stamps mean equal attributes.
    pub(crate) fn hash_row(&self, name: &[u8], row: &impl Row) -> u128 {
        let mut stamps = row.stamps();
        if planted(Bug::SiteSumMissesChanges) {
            stamps.truncate(1);
        }
        self.hash(&[name, row.etag()], &stamps)
    }

    fn hash(&self, texts: &[&[u8]], stamps: &[Stamp]) -> u128 {
        let mut hasher = SipHasher24::new_with_key(&self.0);
        for text in texts {
            hasher.write(&(text.len() as u64).to_be_bytes());
            hasher.write(text);
        }
        for stamp in stamps {
            hasher.write(&RowVersion::from(*stamp).to_bytes());
        }
        hasher.finish128().as_u128()
    }
}

impl std::fmt::Debug for SumKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SumKey(..)")
    }
}

/// The sum of the hashes of some rows, modulo 2^128. It does not depend on their order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sum(pub u128);

impl Sum {
    /// Returns the hash of a single row.
    pub fn of(key: &SumKey, name: &[u8], row: &impl Row) -> Self {
        Self(key.hash_row(name, row))
    }

    /// Updates the sum of a bucket for the change of a row. Tombstones do not count, because sites purge them at
    /// different times.
    pub fn replace<R: Row>(&mut self, key: &SumKey, name: &[u8], old: Option<&R>, new: &R) {
        let hash = |row: &R| {
            if row.is_tombstone() {
                0
            } else {
                key.hash_row(name, row)
            }
        };
        if new.is_tombstone() && planted(Bug::SiteSumKeepsDeleted) {
            return;
        }
        self.0 = self
            .0
            .wrapping_sub(old.map_or(0, hash))
            .wrapping_add(hash(new));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::vector::stamp;
    use crate::version::{Attribute, Version};

    type Text = Version<&'static str, ()>;

    fn sum_of(key: u8, name: &str, row: &Text) -> Sum {
        let mut sum = Sum::default();
        sum.replace(&SumKey::new([key; 16]), name.as_bytes(), None, row);
        sum
    }

    #[test]
    fn the_sum_depends_on_the_key_the_name_the_id_the_etag_and_the_stamps() {
        let version = |time_ms, etag| Text::new(stamp(1, time_ms).into(), etag);
        let mut tagged = version(1, "bc");
        tagged.set(stamp(1, 2), &Attribute::Tags, ());
        let plain = sum_of(0, "a", &version(1, "bc"));
        for other in [
            sum_of(1, "a", &version(1, "bc")),
            sum_of(0, "b", &version(1, "bc")),
            sum_of(0, "a", &version(2, "bc")),
            sum_of(0, "a", &version(1, "bd")),
            sum_of(0, "ab", &version(1, "c")),
            sum_of(0, "a", &tagged),
        ] {
            assert_ne!(plain, other);
        }
    }

    #[test]
    fn a_deleted_version_leaves_no_trace_in_the_sum() {
        let version = Text::new(stamp(1, 1).into(), "etag");
        let (mut sum, mut deleted) = (sum_of(0, "a", &version), version.clone());
        deleted.delete(stamp(1, 2));
        sum.replace(&SumKey::new([0; 16]), b"a", Some(&version), &deleted);
        assert_eq!(sum, Sum::default());
    }
}

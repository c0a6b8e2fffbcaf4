//! The master key as a key ring, which a rotation advances.
//!
//! ```text
//!   earlier keys, the oldest first | active key | waiting keys
//!   sealed predecessors:           for each earlier key, length u8 | the form of an encryption key under the active key
//! ```
//!
//! A key file does not say which key is active. The metadata does, with the check value and the sealed predecessors.

use cairn_world::Entropy;
use subtle::ConstantTimeEq as _;

use crate::master::KeyBytes;
use crate::{CannotDecrypt, DataKey, KEY_LEN, MasterKey, open_encryption_key, seal_encryption_key};

/// The most keys that a store can have in its life.
pub const MASTER_KEYS_MAX: usize = 256;

/// A predecessor is encrypted like a version of a KMS key with this ID, which no KMS key can have.
const SEALED_AS: &str = "earlier master key";

impl MasterKey {
    /// Makes the last key active. A repeated key counts where it first appears.
    pub(crate) fn from_keys(keys: Vec<KeyBytes>) -> Option<Self> {
        let mut earlier = Vec::with_capacity(keys.len());
        for key in keys {
            if !earlier.contains(&key) {
                earlier.push(key);
            }
        }
        Some(Self {
            active: earlier.pop()?,
            earlier,
            waiting: Vec::new(),
        })
    }

    /// Reads the active key and [`MasterKey::ring_bytes`] from a message. Returns `None` if they do not fit together.
    #[must_use]
    pub fn from_message(active: &[u8], ring: &[u8]) -> Option<Self> {
        let active = Self::from_bytes(active)?;
        if ring.is_empty() {
            return Some(active);
        }
        let keys = ring.chunks(KEY_LEN).map(KeyBytes::from_bytes);
        Self::from_keys(keys.collect::<Option<_>>()?)?.activate(&active.check_value())
    }

    /// Returns all keys in their order for a message, or nothing if there is only the active key.
    #[must_use]
    pub fn ring_bytes(&self) -> Vec<u8> {
        if self.key_count() == 1 {
            return Vec::new();
        }
        self.all().flat_map(|key| *key.0).collect()
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &KeyBytes> {
        self.earlier
            .iter()
            .chain([&self.active])
            .chain(&self.waiting)
    }

    /// Returns the number of keys in the ring.
    #[must_use]
    pub fn key_count(&self) -> usize {
        self.earlier.len() + 1 + self.waiting.len()
    }

    /// Returns each key by itself, the active key first.
    pub fn ring(&self) -> impl Iterator<Item = Self> {
        self.unretired().chain(self.predecessors())
    }

    pub(crate) fn unretired(&self) -> impl Iterator<Item = Self> {
        [&self.active]
            .into_iter()
            .chain(&self.waiting)
            .map(KeyBytes::alone)
    }

    /// Returns each earlier key by itself, the newest first.
    pub fn predecessors(&self) -> impl Iterator<Item = Self> {
        self.earlier.iter().rev().map(KeyBytes::alone)
    }

    /// Returns the active key by itself.
    #[must_use]
    pub fn active(&self) -> Self {
        self.active.alone()
    }

    /// Returns the oldest key by itself, for values that a rotation must not change.
    #[must_use]
    pub fn first(&self) -> Self {
        self.earlier.first().unwrap_or(&self.active).alone()
    }

    /// Returns the position of the active key, which is 0 before the first rotation.
    #[must_use]
    pub fn position(&self) -> usize {
        self.earlier.len()
    }

    /// Returns the key that is or was active at a [`MasterKey::position`].
    #[must_use]
    pub fn at(&self, position: usize) -> Option<Self> {
        let mut used = self.earlier.iter().chain([&self.active]);
        used.nth(position).map(KeyBytes::alone)
    }

    /// Makes the key with this check value active, and keeps the order. Returns `None` if the ring lacks that key.
    #[must_use]
    pub fn activate(&self, check: &[u8]) -> Option<Self> {
        let fits = |key: &KeyBytes| bool::from(key.alone().check_value().as_slice().ct_eq(check));
        let position = self.all().position(fits)?;
        let mut keys = self.all().cloned();
        Some(Self {
            earlier: keys.by_ref().take(position).collect(),
            active: keys.next()?,
            waiting: keys.collect(),
        })
    }

    /// Makes the last waiting key active, and retires all other keys. Returns `None` if no key waits.
    #[must_use]
    pub fn rotated(&self) -> Option<Self> {
        self.activate(&self.waiting.last()?.alone().check_value())
    }

    /// Adds those keys of `other` that the ring lacks, as waiting keys.
    #[must_use]
    pub fn with(&self, other: &Self) -> Self {
        let mut united = self.clone();
        let added = other.all().filter(|key| !self.all().any(|own| own == *key));
        united.waiting.extend(added.cloned());
        united
    }

    /// Returns whether both rings have a key in common, and so belong to the same store.
    #[must_use]
    pub fn overlaps(&self, other: &Self) -> bool {
        self.all().any(|own| other.all().any(|key| key == own))
    }

    /// Encrypts the earlier keys with the active key, so that the loss of an earlier key loses no data.
    ///
    /// # Errors
    /// As [`DataKey::seal`].
    pub fn seal_predecessors(&self, entropy: &dyn Entropy) -> Result<Vec<u8>, CannotDecrypt> {
        let mut all = Vec::new();
        for (position, key) in (0..).zip(&self.earlier) {
            let key = DataKey::from_bytes(key.0.as_slice()).ok_or(CannotDecrypt)?;
            let sealed = seal_encryption_key(self, SEALED_AS, position, &key, entropy)?;
            all.push(u8::try_from(sealed.len()).map_err(|_| CannotDecrypt)?);
            all.extend(sealed);
        }
        Ok(all)
    }

    /// Arranges the ring as a store has recorded it: the sealed `predecessors`, the key with the value `check`, and all other
    /// keys as waiting keys. Returns `None` if the ring lacks the active key, or the predecessors are damaged.
    #[must_use]
    pub fn resolve(&self, check: &[u8], mut predecessors: &[u8]) -> Option<Self> {
        let mut resolved = self.activate(check)?.active();
        while let Some((length, rest)) = predecessors.split_first() {
            let (sealed, rest) = rest.split_at_checked((*length).into())?;
            let position = u32::try_from(resolved.position()).ok()?;
            let key = open_encryption_key(&resolved.active(), SEALED_AS, position, sealed).ok()?;
            resolved.earlier.push(KeyBytes::from_bytes(key.as_bytes())?);
            predecessors = rest;
        }
        Some(resolved.with(self))
    }
}

#[cfg(test)]
mod tests {
    use cairn_wire::metadata::User;
    use cairn_world::sim::SimEntropy;

    use super::*;
    use crate::{open_console_session, open_session, open_user};
    use crate::{seal_console_session, seal_session, seal_user};

    fn key(byte: u8) -> MasterKey {
        MasterKey::from_bytes(&[byte; KEY_LEN]).unwrap()
    }

    fn ring(bytes: &[u8]) -> MasterKey {
        let lines = bytes.iter().map(|byte| key(*byte).to_text().to_string());
        MasterKey::parse(&lines.collect::<String>()).unwrap()
    }

    #[test]
    fn a_ring_survives_its_file_and_its_message() {
        let all = ring(&[1, 2, 3]);
        assert_eq!(
            (all.active(), all.first(), all.position()),
            (key(3), key(1), 2)
        );
        for separator in ["\n", "\r\n\r\n", ", "] {
            let text = all.to_text().replace('\n', separator);
            assert_eq!(MasterKey::parse(&text), Ok(all.clone()));
        }
        assert_eq!(ring(&[1, 2, 1]), ring(&[1, 2]));
        let middle = all.activate(&key(2).check_value()).unwrap();
        assert_eq!(middle.to_text(), all.to_text());
        for sent in [middle, all.clone(), key(1)] {
            let read = MasterKey::from_message(sent.as_bytes(), &sent.ring_bytes());
            assert_eq!(read, Some(sent));
        }
        assert_eq!(
            MasterKey::from_message(key(4).as_bytes(), &all.ring_bytes()),
            None
        );
        assert_eq!(
            MasterKey::from_message(all.as_bytes(), &all.ring_bytes()[..95]),
            None
        );
    }

    #[test]
    fn the_record_decides_the_order_and_replaces_lost_predecessors() {
        let (stored, check) = (ring(&[1, 2, 3]), key(3).check_value());
        let sealed = stored.seal_predecessors(&SimEntropy::new(1)).unwrap();
        for file in [&[1, 2, 3][..], &[3, 2, 1], &[3]] {
            let resolved = ring(file).resolve(&check, &sealed).unwrap();
            assert_eq!((&resolved, resolved.rotated()), (&stored, None));
        }
        let prepared = ring(&[4, 3]).resolve(&check, &sealed).unwrap();
        assert_eq!((prepared.at(1), prepared.at(3)), (Some(key(2)), None));
        assert_eq!(prepared.rotated(), Some(ring(&[1, 2, 3, 4])));
        assert_eq!(ring(&[1, 2]).resolve(&check, &sealed), None);
        assert_eq!(stored.resolve(&check, &sealed[..sealed.len() - 1]), None);
    }

    #[test]
    fn the_ring_opens_earlier_secrets_and_the_old_key_opens_no_later_secret() {
        let (old, new, entropy) = (key(1), ring(&[1, 2]), SimEntropy::new(2));
        let material = DataKey::generate(&entropy);
        let opens = |sealer: &MasterKey, opener: &MasterKey| {
            let mut user = User {
                secret_key: "12345678".to_owned(),
                ..User::default()
            };
            seal_user(sealer, &mut user, &entropy).unwrap();
            let version = seal_encryption_key(sealer, "a", 1, &material, &entropy).unwrap();
            let token = seal_session(sealer, "a", b"", &entropy).unwrap();
            let cookie = seal_console_session(sealer, "a", b"", &entropy).unwrap();
            [
                open_user(opener, &mut user).is_ok(),
                open_encryption_key(opener, "a", 1, &version).is_ok(),
                open_session(opener, "a", &token).is_some(),
                open_console_session(opener, "a", &cookie).is_some(),
            ]
        };
        assert_eq!(opens(&old, &new), [true, true, false, false]);
        assert_eq!(opens(&new, &old), [false; 4]);
        assert_eq!(opens(&new, &new), [true; 4]);
        assert_eq!(old.fingerprint("a", "b"), new.fingerprint("a", "b"));
        assert_ne!(old.of_site(b"a"), new.of_site(b"a"));
        assert!(!new.is_copy_proven(&old.proof_of_copy()));
        assert!(!new.is_proven(b"a", &old.proof_for(b"a")));
    }
}

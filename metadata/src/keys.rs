//! The master key that this process holds.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, RwLock};
use std::time::Duration;

use bytes::Bytes;
use cairn_keys::{CheckValue, MasterKey};
use cairn_state::keyspace::master_key::MasterKeyRow;
use cairn_wire::metadata::MasterKeyPlace;
use cairn_world::{Entropy, lock, read_lock, write_lock};

/// How long a repeated preparation of a rotation keeps the key that it has generated.
const PREPARED_KEY_VALID: Duration = Duration::from_secs(3_600);

/// Keeps the master key for the next start of the process.
pub trait KeyStore: std::fmt::Debug + Send + Sync + 'static {
    /// Stores the key, which replaces an earlier one. It is durable when the function returns.
    ///
    /// # Errors
    /// The key could not be stored.
    fn store(&self, key: &MasterKey) -> io::Result<()>;

    /// Notes the check value of the cluster's key, for tools that look at a stopped process.
    ///
    /// # Errors
    /// The value could not be stored.
    fn store_check(&self, _check: &CheckValue) -> io::Result<()> {
        Ok(())
    }

    /// Reads the operator's key file again. Returns `None` if the key has not come from a file that can be read twice.
    ///
    /// # Errors
    /// The file is unreadable, or does not contain keys.
    fn read_given(&self) -> io::Result<Option<MasterKey>> {
        Ok(None)
    }
}

/// A master key and its source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldKey {
    /// The key.
    pub key: MasterKey,
    /// Whether an operator provides the key at each start, here or on another member. Such a key is not stored.
    pub is_given: bool,
}

impl HeldKey {
    /// Arranges the keys as the metadata has recorded them. Returns `None` if the active key is not among them.
    pub(crate) fn resolve(&self, row: &MasterKeyRow) -> Option<Self> {
        Some(Self {
            key: self.key.resolve(&row.check, &row.predecessors)?,
            is_given: self.is_given,
        })
    }
}

/// Where a process finds the master key at its start. It tells whether the key survives the loss of the data disks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyLocation {
    /// How close the key is to the data.
    pub place: MasterKeyPlace,
    /// The path of the key's file. It is empty if there is no file.
    pub file: String,
}

/// What a member knows when a leader offers it a master key.
#[derive(Debug, Default)]
pub(crate) struct Known {
    /// The newest term in which it has voted.
    pub(crate) term: u64,
    /// The check value of the cluster's key, if the member has applied it.
    pub(crate) check: Option<Bytes>,
}

/// Why a member does not take a master key.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TakeError {
    /// An operator has given another key to the process.
    #[error("this node was started with another master key")]
    Other,
    /// The cluster has recorded the check value of another key.
    #[error("it is not the master key of the cluster")]
    Foreign,
    /// The key comes from a leader that was replaced.
    #[error("there is a newer leader")]
    Outdated,
    #[error("the master key could not be stored: {0}")]
    Io(#[from] io::Error),
}

/// Why a voter cannot take part in a rotation.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConfirmError {
    #[error("it was started without the master key: restart it with --master-key-file")]
    InMemory,
    #[error(
        "its key file lacks the current master key, so it could not start again: put that key back, and add the new key as another line"
    )]
    LacksActiveKey,
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// The master key of a process, once it has one.
#[derive(Debug)]
pub struct Keys {
    held: RwLock<Option<HeldKey>>,
    /// Whether an operator has given a key to this process. No other member replaces it.
    is_fixed: bool,
    location: KeyLocation,
    /// The term of the newest leader that has sent its key. Locked while the key changes.
    changing: Mutex<u64>,
    /// The check value that was last passed to the store.
    noted: Mutex<Option<CheckValue>>,
    /// The last key that this process has generated for a rotation, with the monotonic time.
    prepared: Mutex<Option<(CheckValue, Duration)>>,
    store: Box<dyn KeyStore>,
    entropy: Arc<dyn Entropy>,
}

impl Keys {
    /// Begins with the key that the process has at its start, if there is one.
    #[must_use]
    pub fn new(held: Option<HeldKey>, store: Box<dyn KeyStore>, entropy: Arc<dyn Entropy>) -> Self {
        Self {
            is_fixed: held.as_ref().is_some_and(|held| held.is_given),
            held: RwLock::new(held),
            location: KeyLocation::default(),
            changing: Mutex::default(),
            noted: Mutex::default(),
            prepared: Mutex::default(),
            store,
            entropy,
        }
    }

    /// Says where the process finds the key. Without this call, the key is assumed to be in a data directory.
    #[must_use]
    pub fn with_location(self, location: KeyLocation) -> Self {
        Self { location, ..self }
    }

    pub(crate) fn location(&self) -> &KeyLocation {
        &self.location
    }

    /// The key that the process has now.
    #[must_use]
    pub fn held(&self) -> Option<HeldKey> {
        let held = read_lock(&self.held);
        held.clone()
    }

    /// Whether an operator has given a key to this process.
    pub(crate) fn is_fixed(&self) -> bool {
        self.is_fixed
    }

    /// Whether this check value was the last one to be noted.
    pub(crate) fn has_noted(&self, check: &CheckValue) -> bool {
        lock(&self.noted).as_ref() == Some(check)
    }

    /// Notes the check value that the metadata has recorded. May block.
    pub(crate) fn note_check(&self, check: &CheckValue) {
        *lock(&self.noted) = Some(*check);
        if let Err(error) = self.store.store_check(check) {
            tracing::warn!(%error, "the check value of the master key could not be written, so `cairn doctor` cannot compare the key");
        }
    }

    /// Random numbers for nonces.
    pub(crate) fn entropy(&self) -> &dyn Entropy {
        self.entropy.as_ref()
    }

    fn changing(&self) -> MutexGuard<'_, u64> {
        lock(&self.changing)
    }

    fn hold(&self, held: HeldKey) {
        *write_lock(&self.held) = Some(held);
    }

    /// Returns the key that the process has, or draws a new one. Stores it unless an operator provides it, because an
    /// earlier attempt may not have reached every place. May block.
    pub(crate) fn or_generate(&self) -> io::Result<HeldKey> {
        let _one = self.changing();
        let held = self.held().unwrap_or_else(|| HeldKey {
            key: MasterKey::generate(self.entropy()),
            is_given: false,
        });
        if !held.is_given {
            self.store.store(&held.key)?;
        }
        self.hold(held.clone());
        Ok(held)
    }

    /// Takes the key that the leader of `term` offers, and stores it unless an operator provides it. `known` is called
    /// while no other key can be taken. May block.
    pub(crate) fn take(
        &self,
        mut offered: HeldKey,
        term: u64,
        known: impl FnOnce() -> io::Result<Known>,
    ) -> Result<(), TakeError> {
        let mut newest = self.changing();
        let known = known()?;
        if term < known.term.max(*newest) {
            return Err(TakeError::Outdated);
        }
        let fits = |held: &HeldKey| (known.check.as_ref()).is_none_or(|check| held.key.fits(check));
        if !fits(&offered) {
            return Err(TakeError::Foreign);
        }
        *newest = term;
        match self.held().filter(|held| held.key.overlaps(&offered.key)) {
            Some(_) if self.is_fixed => return Ok(()),
            None if self.is_fixed => return Err(TakeError::Other),
            // A leader may lack a key that a former leader has prepared, so no key is ever dropped.
            Some(held) if held.is_given == offered.is_given => {
                offered.key = held.key.with(&offered.key);
                if offered == held {
                    return Ok(());
                }
            }
            Some(held) if offered.is_given && fits(&held) => return Ok(()),
            // A key that this member has in memory only is stored as soon as another member has stored it.
            _ => {}
        }
        if !offered.is_given {
            self.store.store(&offered.key)?;
        }
        self.hold(offered);
        Ok(())
    }

    /// Returns the keys that the next start of this process finds without the help of another member. `check` is the
    /// recorded check value. May block.
    pub(crate) fn confirm(&self, check: &[u8]) -> Result<HeldKey, ConfirmError> {
        let _one = self.changing();
        let held = self.held().filter(|held| self.is_fixed || !held.is_given);
        let mut held = held.ok_or(ConfirmError::InMemory)?;
        if !self.is_fixed {
            self.store.store(&held.key)?;
        } else if let Some(key) = self.store.read_given()? {
            held.key = key.activate(check).ok_or(ConfirmError::LacksActiveKey)?;
            self.hold(held.clone());
        }
        Ok(held)
    }

    /// Generates a key that waits for a rotation, and stores it behind the other keys. A repetition keeps the `waiting`
    /// key only if this process has just generated it, because an older key may have leaked together with the active key. May
    /// block.
    pub(crate) fn add_generated(
        &self,
        waiting: Option<CheckValue>,
        now: Duration,
    ) -> io::Result<HeldKey> {
        let _one = self.changing();
        let held = self.held().filter(|held| !held.is_given);
        let mut held = held.ok_or_else(|| io::Error::other("this node stores no master key"))?;
        let mut prepared = lock(&self.prepared);
        if prepared
            .is_some_and(|(check, at)| waiting == Some(check) && now < at + PREPARED_KEY_VALID)
        {
            return Ok(held);
        }
        let new = MasterKey::generate(self.entropy());
        held.key = held.key.with(&new);
        self.store.store(&held.key)?;
        *prepared = Some((new.check_value(), now));
        self.hold(held.clone());
        Ok(held)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_world::sim::SimEntropy;

    /// Records the stored keys.
    #[derive(Clone, Debug, Default)]
    struct Stored(Arc<Mutex<Vec<MasterKey>>>);

    impl KeyStore for Stored {
        fn store(&self, key: &MasterKey) -> io::Result<()> {
            self.0.lock().unwrap().push(key.clone());
            Ok(())
        }
    }

    fn keys(held: Option<HeldKey>) -> (Keys, Stored) {
        let stored = Stored::default();
        let entropy = Arc::new(SimEntropy::new(3));
        (Keys::new(held, Box::new(stored.clone()), entropy), stored)
    }

    /// Offers a key to a member that knows nothing.
    fn take(keys: &Keys, offered: HeldKey, term: u64) -> Result<(), TakeError> {
        keys.take(offered, term, || Ok(Known::default()))
    }

    fn held(byte: u8, is_given: bool) -> HeldKey {
        let key = MasterKey::from_bytes(&[byte; 32]).unwrap();
        HeldKey { key, is_given }
    }

    #[test]
    fn a_key_is_generated_once_and_stored_before_its_use() {
        let (keys, stored) = keys(None);
        assert_eq!(keys.held(), None);
        let fresh = keys.or_generate().unwrap();
        assert_eq!(keys.or_generate().unwrap(), fresh);
        let expected = [fresh.key.clone(), fresh.key];
        assert_eq!(*stored.0.lock().unwrap(), expected);
    }

    #[test]
    fn the_clusters_key_replaces_a_generated_one_but_not_one_of_the_operator() {
        let (own, stored) = keys(Some(held(1, false)));
        take(&own, held(2, false), 1).unwrap();
        take(&own, held(2, false), 1).unwrap();
        assert_eq!(*stored.0.lock().unwrap(), [held(2, false).key]);
        let (given, stored) = keys(Some(held(1, true)));
        let refused = take(&given, held(2, false), 1);
        assert!(matches!(refused, Err(TakeError::Other)), "{refused:?}");
        assert_eq!(given.held(), Some(held(1, true)));
        assert!(stored.0.lock().unwrap().is_empty());
    }

    #[test]
    fn a_key_that_operators_provide_is_not_stored() {
        let (keys, stored) = keys(None);
        take(&keys, held(2, true), 1).unwrap();
        assert_eq!(keys.held(), Some(held(2, true)));
        assert!(stored.0.lock().unwrap().is_empty());
        // The next leader has decided for another key before this one was used.
        take(&keys, held(3, true), 2).unwrap();
        assert_eq!(keys.held(), Some(held(3, true)));
    }

    #[test]
    fn a_key_in_memory_is_stored_once_another_member_has_stored_it() {
        let (keys, stored) = keys(None);
        take(&keys, held(2, true), 1).unwrap();
        take(&keys, held(2, false), 2).unwrap();
        assert_eq!(*stored.0.lock().unwrap(), [held(2, false).key]);
        assert_eq!(keys.held(), Some(held(2, false)));
    }

    #[test]
    fn a_prepared_key_is_kept_when_the_next_leader_lacks_it() {
        let (keys, stored) = keys(Some(held(1, false)));
        let prepared = keys.add_generated(None, Duration::ZERO).unwrap();
        take(&keys, held(1, false), 1).unwrap();
        assert_eq!(keys.held(), Some(prepared.clone()));
        let mut other = held(1, false);
        other.key = other.key.with(&held(2, false).key);
        take(&keys, other.clone(), 2).unwrap();
        let united = prepared.key.with(&other.key);
        assert_eq!(*stored.0.lock().unwrap(), [prepared.key, united]);
    }

    #[test]
    fn a_repeated_preparation_keeps_only_a_key_that_was_just_generated() {
        let (keys, _) = keys(Some(held(1, false)));
        let first = keys.add_generated(None, Duration::ZERO).unwrap();
        let waiting = first.key.rotated().map(|key| key.check_value());
        let soon = Duration::from_secs(60);
        assert_eq!(keys.add_generated(waiting, soon).unwrap(), first);
        let later = keys.add_generated(waiting, PREPARED_KEY_VALID).unwrap();
        assert_eq!(later.key.key_count(), 3);
    }

    #[test]
    fn a_key_from_another_member_is_not_confirmed_unless_it_is_stored() {
        let (keys, _) = keys(None);
        let check = held(1, true).key.check_value();
        take(&keys, held(1, true), 1).unwrap();
        assert!(matches!(keys.confirm(&check), Err(ConfirmError::InMemory)));
        take(&keys, held(1, false), 1).unwrap();
        assert_eq!(keys.confirm(&check).unwrap(), held(1, false));
    }

    #[test]
    fn a_former_leader_cannot_replace_the_key() {
        let (keys, _) = keys(None);
        take(&keys, held(2, false), 5).unwrap();
        // The member has not voted for the new leader, but has its key.
        let refused = take(&keys, held(1, false), 4);
        assert!(matches!(refused, Err(TakeError::Outdated)), "{refused:?}");
        let voted = || {
            Ok(Known {
                term: 7,
                check: None,
            })
        };
        let refused = keys.take(held(1, false), 6, voted);
        assert!(matches!(refused, Err(TakeError::Outdated)), "{refused:?}");
        let recorded = || {
            Ok(Known {
                term: 7,
                check: Some(held(2, false).key.check_value().to_vec().into()),
            })
        };
        let refused = keys.take(held(1, false), 8, recorded);
        assert!(matches!(refused, Err(TakeError::Foreign)), "{refused:?}");
        keys.take(held(2, false), 8, recorded).unwrap();
        assert_eq!(keys.held(), Some(held(2, false)));
    }
}

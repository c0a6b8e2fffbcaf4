//! Replaces the store as a whole when it has to be rebuilt.
//!
//! Each store has a number, which is called its generation here. It is not the generation of the cluster. The number
//! is part of the store's name, and a small file says which store is in use. A new store is written and synced first,
//! then the file is changed, and then the old store is removed.

use cairn_store::{CachedRows, ImageSource, OrderedStore, StoreError, memory};
use cairn_world::Disk;
use std::io;
use std::sync::Arc;

use crate::journal::two_slot::TwoSlot;

const KIND: &[u8] = b"cairn store generation 1";
const DOUBTED: &[u8] = b"cairn doubted generation 1";

/// The generation that a new one replaces. It may have most of the tables.
#[derive(Clone, Copy, Debug)]
pub struct FormerGeneration<'a> {
    /// Its name.
    pub name: &'a str,
    /// Whether its tables may be taken without being verified.
    pub is_trusted: bool,
}

/// Opens and removes store generations by name (`gen-1`, `gen-2`, ...).
pub trait StoreFactory: Send + Sync + 'static {
    /// Opens a store, or creates it.
    ///
    /// # Errors
    /// The store engine failed.
    fn open(&self, name: &str) -> Result<Arc<dyn OrderedStore>, StoreError>;

    /// Removes a store that is not in use, if it exists.
    ///
    /// # Errors
    /// The store engine failed.
    fn remove(&self, name: &str) -> Result<(), StoreError>;

    /// Creates a store from the image in a checkpoint. An engine with files must replace this function.
    ///
    /// # Errors
    /// A table is damaged, or the store engine failed.
    fn import(
        &self,
        name: &str,
        image: &dyn ImageSource,
        _former: FormerGeneration<'_>,
    ) -> Result<Arc<dyn OrderedStore>, StoreError> {
        let store = self.open(name)?;
        memory::import(store.as_ref(), image)?;
        Ok(store)
    }

    /// The names of the stores that exist, as far as the engine can list them.
    fn existing(&self) -> Vec<String> {
        Vec::new()
    }

    /// The same for the stores in a folder beside the others. Their names there begin with the folder and a slash.
    fn existing_in(&self, _folder: &str) -> Vec<String> {
        Vec::new()
    }

    /// Moves a store that is not in use to another folder, if the store exists. An engine without files has no folders,
    /// and drops the store.
    ///
    /// # Errors
    /// The store engine failed.
    fn rename(&self, from: &str, _to: &str) -> Result<(), StoreError> {
        self.remove(from)
    }

    /// Whether a store exists, and is known to have no readers.
    fn is_closed(&self, _name: &str) -> bool {
        false
    }

    /// The most bytes for the cache of rows in front of a store.
    fn row_cache_len(&self) -> usize {
        usize::MAX
    }
}

/// The number of the generation in use, and the stores.
pub(super) struct Generations {
    stores: Arc<dyn StoreFactory>,
    disk: Arc<dyn Disk>,
    /// The name of the file with the number of a generation that could not be read.
    doubted: String,
    pointer: TwoSlot,
    number: u64,
    /// Whether this process has accepted or created the generation in use.
    is_accepted: bool,
    /// Whether the stores belong to another host now.
    is_closed: bool,
}

fn name(number: u64) -> String {
    format!("gen-{number}")
}

/// The number of the generation with this name. `None` for other names.
#[must_use]
pub fn generation_number(store: &str) -> Option<u64> {
    let number = store.strip_prefix("gen-")?.parse().ok()?;
    (name(number) == store).then_some(number)
}

/// The generation in use according to its file, or according to the stores if damage may have taken the newest number from
/// that file. Of two stores the older one is taken, because the newer one may be unfinished.
fn in_use(found: Option<&(TwoSlot, Option<u64>)>, stores: &dyn StoreFactory) -> Option<u64> {
    let recorded = found.and_then(|(_, number)| *number);
    if recorded.is_some() && found.is_some_and(|(file, _)| !file.has_invalid_slot()) {
        return recorded;
    }
    let names = stores.existing();
    let existing = names.iter().filter_map(|name| generation_number(name));
    let existing = existing.min_by_key(|number| (Some(*number) != recorded, *number));
    existing.or(recorded)
}

/// The name of the store in use, if there is one. Nothing is written.
pub(super) fn find(
    disk: &dyn Disk,
    file: &str,
    stores: &dyn StoreFactory,
) -> io::Result<Option<String>> {
    Ok(in_use(number_in(disk, file, KIND)?.as_ref(), stores).map(name))
}

/// Chooses the first store of an emptied directory. Its name and those of its neighbours differ from the `former` store and
/// its neighbours, whose engines may live on in a reader and still remove files by their paths.
pub(super) fn begin_after(
    former: Option<&str>,
    disk: &dyn Disk,
    file: &str,
    stores: &dyn StoreFactory,
) -> io::Result<()> {
    let number = former.and_then(generation_number).unwrap_or(0) + 3;
    stores.remove(&name(number)).map_err(io_error)?;
    TwoSlot::create(disk, file, KIND, &number.to_le_bytes()).map(drop)
}

fn io_error(error: StoreError) -> io::Error {
    io::Error::other(error)
}

/// Opens a two-slot file and reads the number in it.
fn number_in(
    disk: &dyn Disk,
    file: &str,
    kind: &'static [u8],
) -> io::Result<Option<(TwoSlot, Option<u64>)>> {
    let number = |value: Vec<u8>| Some(u64::from_le_bytes(value.try_into().ok()?));
    let found = TwoSlot::open(disk, file, kind)?;
    Ok(found.map(|(file, value)| (file, value.and_then(number))))
}

impl Generations {
    /// Reads the number of the generation in use. If there is none, the first generation begins empty.
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        file: &str,
        stores: Arc<dyn StoreFactory>,
    ) -> io::Result<Self> {
        let found = number_in(disk.as_ref(), file, KIND)?;
        let number = match in_use(found.as_ref(), stores.as_ref()) {
            Some(number) => number,
            None => {
                // A store under the first name was never taken into use.
                stores.remove(&name(1)).map_err(io_error)?;
                1
            }
        };
        let mut pointer = match found {
            Some((pointer, Some(_))) => pointer,
            _ => TwoSlot::create(disk.as_ref(), file, KIND, &number.to_le_bytes())?,
        };
        if pointer.has_invalid_slot() {
            pointer.write(&number.to_le_bytes())?;
        }
        Ok(Self {
            stores,
            disk,
            doubted: format!("{file}-doubted"),
            pointer,
            number,
            is_accepted: false,
            is_closed: false,
        })
    }

    /// Notes that the generation in use could not be read. The next start checks every row of it.
    pub(super) fn doubt(&self) -> io::Result<()> {
        self.write_doubted(self.number)
    }

    /// Makes the next generation verify the tables that it takes from the one in use.
    pub(super) fn distrust(&mut self) {
        self.is_accepted = false;
    }

    /// Notes that the generation in use is good.
    pub(super) fn trust(&mut self) -> io::Result<()> {
        self.is_accepted = true;
        if self.is_doubted() {
            self.write_doubted(0)
        } else {
            Ok(())
        }
    }

    /// Whether a read of the generation in use has failed.
    pub(super) fn is_doubted(&self) -> bool {
        let doubted = number_in(self.disk.as_ref(), &self.doubted, DOUBTED);
        matches!(doubted, Ok(Some((_, Some(number)))) if number == self.number)
    }

    fn write_doubted(&self, number: u64) -> io::Result<()> {
        let (disk, number) = (self.disk.as_ref(), number.to_le_bytes());
        match number_in(disk, &self.doubted, DOUBTED)? {
            Some((mut file, _)) => file.write(&number),
            None => TwoSlot::create(disk, &self.doubted, DOUBTED, &number).map(drop),
        }
    }

    /// Opens the generation in use, and removes the one before and the one after it, which a crash may have left.
    pub(super) fn current(&self) -> Result<Arc<dyn OrderedStore>, StoreError> {
        for other in [self.number.wrapping_sub(1), self.number.wrapping_add(1)] {
            self.stores.remove(&name(other))?;
        }
        self.open_by_name(&name(self.number))
    }

    /// Creates the next generation as an empty store. It is not in use yet.
    pub(super) fn prepare(&self) -> Result<Arc<dyn OrderedStore>, StoreError> {
        let next = self.clear_next()?;
        self.open_by_name(&next)
    }

    /// Creates the next generation from an image. It is not in use yet.
    pub(super) fn import(
        &self,
        image: &dyn ImageSource,
    ) -> Result<Arc<dyn OrderedStore>, StoreError> {
        let next = self.clear_next()?;
        let former = FormerGeneration {
            name: &name(self.number),
            is_trusted: self.is_accepted && !self.is_doubted(),
        };
        Ok(self.cached(self.stores.import(&next, image, former)?))
    }

    /// Removes what an earlier attempt has left of the next generation, and returns its name.
    fn clear_next(&self) -> Result<String, StoreError> {
        if self.is_closed {
            return Err(StoreError::Inaccessible("it was set aside".into()));
        }
        let next = name(self.number + 1);
        self.stores.remove(&next)?;
        Ok(next)
    }

    /// Refuses to create any further generation.
    pub(super) fn close(&mut self) {
        self.is_closed = true;
    }

    fn open_by_name(&self, name: &str) -> Result<Arc<dyn OrderedStore>, StoreError> {
        Ok(self.cached(self.stores.open(name)?))
    }

    fn cached(&self, engine: Arc<dyn OrderedStore>) -> Arc<dyn OrderedStore> {
        Arc::new(CachedRows::within(engine, self.stores.row_cache_len()))
    }

    /// Whether the generation before the one in use still takes space although it has no readers.
    pub(super) fn is_previous_closed(&self) -> bool {
        self.stores.is_closed(&name(self.number.wrapping_sub(1)))
    }

    /// Takes the next generation into use, which must be complete and synced. The change is durable when the function
    /// returns.
    pub(super) fn switch(&mut self) -> io::Result<()> {
        let next = self.number + 1;
        self.pointer.write_both(&next.to_le_bytes())?;
        self.number = next;
        self.is_accepted = true;
        Ok(())
    }

    /// Removes the next generation, which could not be completed.
    pub(super) fn remove_next(&self) -> Result<(), StoreError> {
        self.stores.remove(&name(self.number + 1))
    }

    /// Removes the generation before the one in use, which must have no readers left.
    pub(super) fn remove_previous(&self) -> Result<(), StoreError> {
        self.stores.remove(&name(self.number.wrapping_sub(1)))
    }

    /// The number of the generation in use.
    pub(super) fn number(&self) -> u64 {
        self.number
    }
}

#[cfg(test)]
mod tests;

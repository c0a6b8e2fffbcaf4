//! Divides limited resources of a gateway among the accounts: concurrent uploads, memory for documents, and readers of
//! the change log.
//!
//! An account can hold at most seven eighths of what the other accounts do not hold. An account that takes as much as
//! it can therefore leaves a part to the next account, unless almost nothing was left.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use cairn_data::memory::{RequestMemory, account_share};
use cairn_model::{DomainId, limits};
use cairn_objects::{Code, S3Error};
use cairn_world::lock;

use crate::Service;

/// The resources that all requests share.
#[derive(Debug)]
pub struct Shares {
    uploads: Shared,
    short_uploads: Shared,
    /// The memory for documents, in bytes.
    pub documents: Shared,
    readers: Arc<Shared>,
}

impl Shares {
    /// Creates the resources of a gateway with this memory.
    pub(crate) fn new(memory: RequestMemory) -> Self {
        Self {
            uploads: Shared::new(memory.open_uploads, 0),
            short_uploads: Shared::new(memory.open_uploads.max(limits::SHORT_UPLOADS_MAX), 0),
            documents: Shared::new(memory.documents, limits::DOCUMENT_LEN_FREE),
            readers: Arc::new(Shared::new(limits::CHANGE_READERS_MAX, 0)),
        }
    }
}

impl Service {
    /// Reserves a place among the concurrent uploads for a body of `length` bytes. Short bodies have places of their
    /// own, so that many slow uploads do not stop them.
    ///
    /// # Errors
    /// `SlowDown` if the account holds its whole share of the places.
    pub fn reserve_upload(
        &self,
        account: DomainId,
        length: u64,
    ) -> Result<Reservation<'_>, S3Error> {
        let places = if length <= u64::from(limits::CELL_LEN) {
            &self.shares.short_uploads
        } else {
            &self.shares.uploads
        };
        let mut place = places.reserve(account);
        place.take(1)?;
        Ok(place)
    }

    /// Reserves a place among the requests that wait for changes.
    ///
    /// # Errors
    /// `SlowDown` if the account holds its whole share of the places.
    pub fn reserve_reader(&self, account: DomainId) -> Result<Place, S3Error> {
        let places = Arc::clone(&self.shares.readers);
        places.take(account, 1)?;
        Ok(Place { places, account })
    }
}

/// A limited amount of one resource, which all accounts share.
#[derive(Debug)]
pub struct Shared {
    all: usize,
    /// The amount that each request gets in addition, without counting towards the share of its account.
    free: usize,
    /// The amount that each account holds. An account that holds nothing has no entry.
    held: Mutex<BTreeMap<DomainId, usize>>,
}

impl Shared {
    fn new(all: usize, free: usize) -> Self {
        Self {
            all,
            free,
            held: Mutex::default(),
        }
    }

    /// Creates an empty reservation for a request of this account.
    pub fn reserve(&self, account: DomainId) -> Reservation<'_> {
        Reservation {
            shared: self,
            account,
            free: self.free,
            count: 0,
        }
    }

    /// Gives an account `more` of the resource.
    fn take(&self, account: DomainId, more: usize) -> Result<(), S3Error> {
        let mut held = self.held();
        let mine = held.get(&account).copied().unwrap_or(0);
        let others = held.values().sum::<usize>() - mine;
        if mine.saturating_add(more) > account_share(self.all.saturating_sub(others)) {
            return Err(S3Error::new(Code::SlowDown));
        }
        held.insert(account, mine + more);
        Ok(())
    }

    /// Takes back what an account got.
    fn give_back(&self, account: DomainId, count: usize) {
        let mut held = self.held();
        let mine = held.get(&account).copied().unwrap_or(0);
        match mine.saturating_sub(count) {
            0 => held.remove(&account),
            left => held.insert(account, left),
        };
    }

    fn held(&self) -> MutexGuard<'_, BTreeMap<DomainId, usize>> {
        lock(&self.held)
    }
}

/// The amount that one request holds. It is returned when the reservation is dropped.
#[derive(Debug)]
pub struct Reservation<'a> {
    shared: &'a Shared,
    account: DomainId,
    /// The rest of the amount that does not count towards the share of the account.
    free: usize,
    count: usize,
}

impl Reservation<'_> {
    /// Adds `wanted` to the reservation.
    ///
    /// # Errors
    /// `SlowDown` if the account would exceed its share.
    pub fn take(&mut self, wanted: usize) -> Result<(), S3Error> {
        let free = wanted.min(self.free);
        self.free -= free;
        let more = wanted - free;
        if more == 0 {
            return Ok(());
        }
        self.shared.take(self.account, more)?;
        self.count += more;
        Ok(())
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        if self.count > 0 {
            self.shared.give_back(self.account, self.count);
        }
    }
}

/// The place of a request that outlives its handler. It is returned when the value is dropped.
#[derive(Debug)]
pub struct Place {
    places: Arc<Shared>,
    account: DomainId,
}

impl Drop for Place {
    fn drop(&mut self) {
        self.places.give_back(self.account, 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_leaves_some_of_what_the_others_do() {
        let shared = Shared::new(64, 0);
        let all_of = |account| {
            let one = || {
                let mut held = shared.reserve(DomainId(account));
                held.take(1).ok().map(|()| held)
            };
            std::iter::from_fn(one).collect::<Vec<_>>()
        };
        let held: Vec<_> = (1..=7).map(all_of).collect();
        let counts: Vec<usize> = held.iter().map(Vec::len).collect();
        assert_eq!(counts, [56, 7, 1, 0, 0, 0, 0]);
        drop(held);
        assert!(shared.held().is_empty());
        assert_eq!(all_of(7).len(), 56);
    }

    #[test]
    fn free_places_are_used_first_and_count_for_no_account() {
        let shared = Shared::new(16, 4);
        let (mut one, mut other) = (shared.reserve(DomainId(1)), shared.reserve(DomainId(1)));
        one.take(3).unwrap();
        assert!(shared.held().is_empty());
        one.take(15).unwrap();
        assert!(one.take(1).is_err());
        other.take(4).unwrap();
        assert!(other.take(1).is_err());
        drop(one);
        other.take(14).unwrap();
    }
}

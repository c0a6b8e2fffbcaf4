//! Keeps the deletion of a moved object behind its copy.
//!
//! Without versioning, a tombstone that passed the copy would leave this site with neither name, and without the chunks. A copy
//! can have another ETag than its source, so every version with the same length counts as one.

use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::watch;

/// The versions that are on their way from one peer.
#[derive(Default)]
pub(crate) struct PossibleCopies {
    /// The numbers of their transfers.
    by_length: BTreeMap<u64, watch::Sender<BTreeSet<u64>>>,
    last: u64,
}

/// Holds back later deletions until it is dropped.
pub(crate) struct CopyGuard {
    numbers: watch::Sender<BTreeSet<u64>>,
    number: u64,
}

impl PossibleCopies {
    pub(crate) fn add(&mut self, length: u64) -> CopyGuard {
        self.last += 1;
        let number = self.last;
        let numbers = self.by_length.entry(length).or_default().clone();
        numbers.send_if_modified(|all| {
            all.insert(number);
            false
        });
        CopyGuard { numbers, number }
    }

    pub(crate) fn has_length(&self, length: u64) -> bool {
        self.by_length.contains_key(&length)
    }

    /// Waits for the versions with a length that were added before this call.
    pub(crate) fn arrival(&self, length: u64) -> impl Future<Output = ()> + use<> {
        let numbers = self.by_length.get(&length).map(watch::Sender::subscribe);
        let last = self.last;
        async move {
            if let Some(mut numbers) = numbers {
                // An error means that all guards are gone.
                drop(
                    numbers
                        .wait_for(|all| all.first().is_none_or(|first| *first > last))
                        .await,
                );
            }
        }
    }

    pub(crate) fn forget_arrived(&mut self) {
        self.by_length
            .retain(|_, numbers| !numbers.borrow().is_empty());
    }
}

impl Drop for CopyGuard {
    fn drop(&mut self) {
        self.numbers.send_if_modified(|all| {
            let was_first = all.first() == Some(&self.number);
            all.remove(&self.number);
            was_first
        });
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_deletion_waits_only_for_earlier_versions_with_its_length() {
        let mut copies = PossibleCopies::default();
        let first = copies.add(7);
        let second = copies.add(7);
        let _other = copies.add(8);
        let mut arrival = Box::pin(copies.arrival(7));
        let _later = copies.add(7);
        drop(second);
        assert!(arrival.as_mut().now_or_never().is_none());
        drop(first);
        assert!(arrival.now_or_never().is_some());
    }
}

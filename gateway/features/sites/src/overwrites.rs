//! Lets the null versions of one key travel one at a time, the newest first.
//!
//! A key can be overwritten faster than it travels. The attempts of its replaced versions would then take the bandwidth of
//! the newest one. Once that has arrived, they need no chunks any more.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_wire::metadata::SharedVersion;
use tokio::sync::watch;

use crate::puller::{OwnedBucket, bucket_of};

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct KeyName {
    bucket: OwnedBucket,
    key: Bytes,
}

/// The transfers of a key, which are numbered from 1.
#[derive(Default)]
struct Transfers {
    newest: u64,
    running: Option<u64>,
    /// The newest one that has ended.
    ended: u64,
}

/// The keys whose null versions are on their way from one peer.
#[derive(Default)]
pub(crate) struct TravellingKeys {
    all: BTreeMap<KeyName, watch::Sender<Transfers>>,
}

/// The place of a transfer among those of its key.
pub(crate) struct KeyTurn {
    transfers: watch::Sender<Transfers>,
    number: u64,
}

impl TravellingKeys {
    pub(crate) fn add(&mut self, version: &SharedVersion) -> KeyTurn {
        let name = KeyName {
            bucket: bucket_of(version),
            key: version.key.clone(),
        };
        let transfers = self.all.entry(name).or_default().clone();
        transfers.send_if_modified(|all| {
            all.newest += 1;
            false
        });
        let number = transfers.borrow().newest;
        KeyTurn { transfers, number }
    }

    pub(crate) fn forget_arrived(&mut self) {
        self.all.retain(|_, transfers| transfers.sender_count() > 1);
    }
}

impl KeyTurn {
    /// Waits until the transfer may make an attempt. Returns whether another one of its key has ended before.
    pub(crate) async fn take(&self) -> bool {
        let mut changes = self.transfers.subscribe();
        while !self.try_take() && changes.changed().await.is_ok() {}
        self.transfers.borrow().ended > 0
    }

    pub(crate) fn try_take(&self) -> bool {
        let mut may_run = false;
        self.transfers.send_if_modified(|all| {
            if all.newest == self.number {
                all.running.get_or_insert(self.number);
            }
            may_run = all.running == Some(self.number) || all.ended > self.number;
            false
        });
        may_run
    }

    /// Lets a newer version go first after a failed attempt. The peer may no longer have the chunks of this one.
    pub(crate) fn release(&self) {
        self.transfers.send_if_modified(|all| {
            all.running
                .take_if(|running| *running == self.number)
                .is_some()
        });
    }
}

impl Drop for KeyTurn {
    fn drop(&mut self) {
        self.release();
        self.transfers.send_if_modified(|all| {
            all.ended = all.ended.max(self.number);
            all.ended == self.number
        });
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_begun_version_goes_on_and_the_newest_one_follows_it() {
        let mut keys = TravellingKeys::default();
        let mut add = || keys.add(&SharedVersion::default());
        let begun = add();
        assert_eq!(begun.take().now_or_never(), Some(false));
        let passed = add();
        let newest = add();
        assert_eq!(newest.take().now_or_never(), None);
        drop(begun);
        assert_eq!(passed.take().now_or_never(), None);
        assert_eq!(newest.take().now_or_never(), Some(true));
        let _later = add();
        drop(newest);
        assert_eq!(passed.take().now_or_never(), Some(true));
    }
}

//! The newest changes, for the readers that wait for them.
//!
//! The metadata is asked once for all readers, however many there are. A reader that is further behind
//! reads the log itself.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use cairn_wire::metadata::{ChangeRecord, ChangesAnswer};
use cairn_world::lock;
use tokio::sync::Notify;
use tokio::sync::futures::Notified;

use super::ChangeReader;
use crate::tuning;

/// The end of the log, as far as this gateway knows it.
#[derive(Debug, Default)]
pub(crate) struct Tail {
    newest: Mutex<Newest>,
    /// Notified when there are new changes.
    news: Notify,
    /// Held by the reader that asks the metadata. Contains the time of the last query.
    turn: tokio::sync::Mutex<Duration>,
}

#[derive(Debug, Default)]
struct Newest {
    /// The position before the first of `changes`. There is none until a reader waits.
    start: Option<Bytes>,
    changes: VecDeque<Arc<ChangeRecord>>,
}

impl Newest {
    fn from(start: Bytes) -> Self {
        Self {
            start: Some(start),
            changes: VecDeque::new(),
        }
    }

    fn end(&self) -> Option<&Bytes> {
        let last = self.changes.back().map(|last| &last.position);
        last.or(self.start.as_ref())
    }

    /// Returns how many of the changes a reader at a position has read, or `None` if the position is not here.
    fn place(&self, position: &Bytes) -> Option<usize> {
        if position == self.start.as_ref()? {
            return Some(0);
        }
        let found = self
            .changes
            .binary_search_by(|change| change.position.cmp(position));
        found.ok().map(|index| index + 1)
    }
}

impl Tail {
    fn newest(&self) -> MutexGuard<'_, Newest> {
        lock(&self.newest)
    }

    /// Completes when there are new changes.
    pub(super) fn news(&self) -> Notified<'_> {
        self.news.notified()
    }

    /// Waits until no other reader asks the metadata.
    pub(super) async fn turn(&self) -> tokio::sync::MutexGuard<'_, Duration> {
        self.turn.lock().await
    }

    /// Returns the position after which the next changes are.
    pub(super) fn end(&self) -> Bytes {
        self.newest().end().cloned().unwrap_or_default()
    }

    /// Returns the next changes for a reader, which are none at the end. Returns `None` if the reader has
    /// to read the log.
    pub(super) fn read(
        &self,
        reader: &mut ChangeReader,
        limit: u32,
    ) -> Option<Vec<Arc<ChangeRecord>>> {
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        let newest = self.newest();
        let place = newest.place(&reader.position)?;
        let mut read = Vec::new();
        for change in newest.changes.iter().skip(place) {
            if read.len() >= limit {
                break;
            }
            reader.position = change.position.clone();
            if reader.wants(change) {
                read.push(Arc::clone(change));
            }
        }
        Some(read)
    }

    /// Begins at a position that was the end of the log a moment ago, unless the position is known.
    ///
    /// Readers may be waiting at an earlier position. They are woken to read the changes in between from the log.
    pub(super) fn begin(&self, position: &Bytes) {
        let mut newest = self.newest();
        if newest.place(position).is_some() {
            return;
        }
        *newest = Newest::from(position.clone());
        drop(newest);
        self.news.notify_waiters();
    }

    /// Adds the answer to a query for all changes after `after`. Returns whether there is news.
    pub(super) fn extend(&self, after: &Bytes, answer: ChangesAnswer) -> bool {
        let mut newest = self.newest();
        if newest.end() != Some(after) {
            return true;
        }
        if answer.gap {
            // Each reader asks for itself and learns of the gap.
            *newest = Newest::from(answer.position);
        } else if answer.changes.is_empty() {
            return false;
        }
        newest
            .changes
            .extend(answer.changes.into_iter().map(Arc::new));
        while newest.changes.len() > tuning::CHANGES_KNOWN {
            if let Some(oldest) = newest.changes.pop_front() {
                newest.start = Some(oldest.position.clone());
            }
        }
        drop(newest);
        self.news.notify_waiters();
        true
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;

    fn position(number: u64) -> Bytes {
        let mut bytes = vec![0; 4];
        bytes.extend(number.to_be_bytes());
        bytes.into()
    }

    /// The changes with these numbers. The bucket of a change is the last digit of its number.
    fn answer(numbers: std::ops::Range<u64>) -> ChangesAnswer {
        let change = |number: u64| ChangeRecord {
            position: position(number),
            bucket: number % 10,
            ..ChangeRecord::default()
        };
        ChangesAnswer {
            position: position(numbers.end - 1),
            changes: numbers.map(change).collect(),
            ..ChangesAnswer::default()
        }
    }

    fn read(tail: &Tail, bucket: u64, after: u64, limit: u32) -> Option<(Vec<u64>, u64)> {
        let number = |position: &Bytes| u64::from_be_bytes(position[4..].try_into().unwrap());
        let mut reader = ChangeReader::of_bucket(bucket, position(after));
        let changes = tail.read(&mut reader, limit)?;
        let numbers = changes.iter().map(|change| number(&change.position));
        Some((numbers.collect(), number(&reader.position)))
    }

    #[test]
    fn readers_at_known_positions_are_served() {
        let tail = Tail::default();
        assert_eq!(read(&tail, 0, 5, 9), None);
        tail.begin(&position(5));
        assert_eq!(read(&tail, 0, 5, 9), Some((vec![], 5)));
        assert!(tail.extend(&position(5), answer(6..10)));
        assert_eq!(read(&tail, 0, 5, 9), Some((vec![6, 7, 8, 9], 9)));
        assert_eq!(read(&tail, 0, 7, 1), Some((vec![8], 8)));
        assert_eq!(read(&tail, 8, 5, 9), Some((vec![8], 9)), "of one bucket");
        assert_eq!(read(&tail, 0, 9, 9), Some((vec![], 9)));
        assert_eq!(read(&tail, 0, 4, 9), None, "too far behind");
        assert_eq!(read(&tail, 0, 10, 9), None, "ahead");
    }

    #[test]
    fn answers_must_follow_on_what_is_known() {
        let tail = Tail::default();
        tail.begin(&position(5));
        assert!(!tail.extend(&position(5), ChangesAnswer::default()));
        assert!(
            tail.extend(&position(4), answer(5..7)),
            "somebody began anew"
        );
        assert_eq!(tail.end(), position(5));
        let gap = ChangesAnswer {
            gap: true,
            position: position(30),
            ..ChangesAnswer::default()
        };
        assert!(tail.extend(&position(5), gap));
        assert_eq!(read(&tail, 0, 5, 9), None);
        assert_eq!(read(&tail, 0, 30, 9), Some((vec![], 30)));
    }

    #[test]
    fn waiting_readers_learn_that_the_tail_begins_after_them() {
        let tail = Tail::default();
        tail.begin(&position(5));
        let mut news = pin!(tail.news());
        assert!(!news.as_mut().enable());
        tail.begin(&position(5));
        assert!(!news.as_mut().enable(), "the position is known");
        tail.begin(&position(7));
        assert!(news.as_mut().enable());
        assert_eq!(read(&tail, 0, 5, 9), None, "the log has the changes");
    }

    #[test]
    fn the_number_of_known_changes_is_bounded() {
        let tail = Tail::default();
        tail.begin(&position(0));
        let most = tuning::CHANGES_KNOWN as u64;
        assert!(tail.extend(&position(0), answer(1..most + 3)));
        assert_eq!(tail.newest().changes.len(), tuning::CHANGES_KNOWN);
        assert_eq!(read(&tail, 0, 1, 9), None);
        assert_eq!(read(&tail, 0, 2, 1), Some((vec![3], 3)));
    }
}

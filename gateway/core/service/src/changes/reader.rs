//! Pages through the change log, for clients and for all features that follow it.
//!
//! The reader does not store its position. Each feature stores one together with the results of its work, in the row that
//! its own lease protects, and creates a reader from it.

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::metadata::QueryError;
use cairn_wire::metadata as wire;

use super::Position;
use crate::Service;

/// The bucket in a query for all changes.
const ALL: u64 = 0;

/// Where a reader continues if the log no longer has the changes after its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterGap {
    /// At the end of the log. This suits a reader that catches up by comparing the buckets with its own state.
    End,
    /// At the oldest change that is left. This suits a reader that records the changes themselves.
    Oldest,
}

/// A reader of the change log.
#[derive(Clone, Debug)]
pub struct ChangeReader {
    bucket: u64,
    /// The position after which the reader continues. It is empty for the beginning of the log.
    pub(super) position: Bytes,
    after_gap: AfterGap,
}

impl ChangeReader {
    /// Creates the reader of a bucket for work of the cluster itself, which needs no permission. The ID 0 selects all
    /// changes.
    #[must_use]
    pub fn of_bucket(bucket: u64, position: Bytes) -> Self {
        Self {
            bucket,
            position,
            after_gap: AfterGap::End,
        }
    }

    /// Creates a reader of all changes for work of the cluster itself.
    #[must_use]
    pub fn of_all(position: Bytes) -> Self {
        Self::of_bucket(ALL, position)
    }

    /// Chooses where the reader continues after a gap. By default it continues at the end.
    #[must_use]
    pub fn after_gap(self, after_gap: AfterGap) -> Self {
        Self { after_gap, ..self }
    }

    /// Returns the position at which the reader continues.
    #[must_use]
    pub fn position(&self) -> Position {
        Position(self.position.clone())
    }

    /// Reads at most `limit` changes, and moves behind them. The page of a bucket can be empty although more follow. If
    /// the call fails or is dropped, the reader stays where it was.
    ///
    /// # Errors
    /// See [`QueryError`].
    #[boxed]
    pub async fn next_page(
        &mut self,
        service: &Service,
        limit: u32,
    ) -> Result<wire::ChangesAnswer, QueryError> {
        let query = |after| wire::GetChanges {
            after,
            bucket: self.bucket,
            limit,
            since_ms: 0,
        };
        let metadata = &service.path.metadata;
        let mut page = metadata.changes(query(self.position.clone())).await?;
        if page.gap && self.after_gap == AfterGap::Oldest {
            page = metadata.changes(query(Bytes::new())).await?;
            page.gap = true;
        }
        self.position = page.position.clone();
        Ok(page)
    }

    pub(super) fn wants(&self, change: &wire::ChangeRecord) -> bool {
        self.bucket == ALL || self.bucket == change.bucket
    }
}

#[cfg(test)]
mod tests {
    use cairn_wire::metadata::entry::Command;

    use super::*;
    use crate::testing::TestGateway;

    /// Writes `a`, `b` and `c` to one bucket and `x` to another. Returns the position before these changes.
    async fn write_objects(gateway: &TestGateway) -> Bytes {
        gateway.create_bucket("photos").await;
        gateway.create_bucket("other").await;
        let before = gateway.service.end_of_changes().await.unwrap();
        for (bucket, key) in [
            ("photos", "a"),
            ("other", "x"),
            ("photos", "b"),
            ("photos", "c"),
        ] {
            gateway.put(bucket, key, "text").await;
        }
        before
    }

    fn keys(page: &wire::ChangesAnswer) -> Vec<&str> {
        let keys = page.changes.iter().map(|change| &change.key);
        keys.map(|key| str::from_utf8(key).unwrap()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_reader_gets_each_change_once_across_errors_and_restarts() {
        let gateway = TestGateway::new();
        let _time = gateway.let_time_run();
        let before = write_objects(&gateway).await;
        let service = &gateway.service;
        let bucket = gateway.access("photos").await.bucket().id;
        let mut reader = ChangeReader::of_bucket(bucket, before);

        let first = reader.next_page(service, 2).await.unwrap();
        assert_eq!((keys(&first), first.more), (vec!["a", "b"], true));
        gateway.metadata.set_down(true);
        assert!(reader.next_page(service, 2).await.is_err());
        gateway.metadata.set_down(false);

        let restarted = ChangeReader::of_bucket(bucket, first.position);
        for mut reader in [reader, restarted] {
            let last = reader.next_page(service, 2).await.unwrap();
            assert_eq!((keys(&last), last.more), (vec!["c"], false));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_gap_is_reported_once_wherever_the_reader_continues() {
        let gateway = TestGateway::new();
        let before = write_objects(&gateway).await;
        let service = &gateway.service;
        let mut all = ChangeReader::of_all(before.clone());
        let all = all.next_page(service, 10).await.unwrap();
        gateway
            .metadata
            .run(Command::TrimChanges(wire::TrimChanges {
                before: all.changes[2].position.clone(),
            }));

        for (after_gap, expected) in [(AfterGap::End, vec![]), (AfterGap::Oldest, vec!["b", "c"])] {
            let mut reader = ChangeReader::of_all(before.clone()).after_gap(after_gap);
            let page = reader.next_page(service, 10).await.unwrap();
            assert_eq!((keys(&page), page.gap), (expected, true));
            let next = reader.next_page(service, 10).await.unwrap();
            assert_eq!((keys(&next), next.gap), (vec![], false));
            assert_eq!(next.position, all.position);
        }
    }
}

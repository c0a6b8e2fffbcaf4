//! Pages through the versions of a bucket for background work, which needs no permission.
//!
//! Keys come in ascending order, and the versions of a key from the newest to the oldest. A scan holds no snapshot, so it
//! can be resumed at any time from a [`ScanStart`], even if that version was deleted meanwhile. Each feature stores this
//! position in its own cursor, together with the results of its work.

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::metadata::QueryError;
use cairn_wire::metadata as wire;

use crate::Service;

/// Where a scan begins or is resumed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScanStart {
    /// At the first key.
    First,
    /// After all versions of this key.
    AfterKey(Bytes),
    /// After one version of a key.
    AfterVersion {
        /// The key.
        key: Bytes,
        /// The row version.
        version: Bytes,
    },
}

impl ScanStart {
    /// Reads a position from a cursor that has the version in hexadecimal. Without a version, all of the key is done.
    #[must_use]
    pub fn stored(key: Bytes, version: &str) -> Self {
        match hex::decode(version) {
            Ok(version) if !version.is_empty() => Self::AfterVersion {
                key,
                version: version.into(),
            },
            Ok(_) | Err(_) => Self::AfterKey(key),
        }
    }
}

/// A scan over the versions of a bucket, including its delete markers.
#[derive(Debug)]
pub struct VersionScan {
    bucket: u64,
    prefix: Bytes,
    start: ScanStart,
    with_chunks: bool,
}

impl VersionScan {
    /// Begins a scan of the bucket with this ID.
    #[must_use]
    pub fn new(bucket: u64, start: ScanStart) -> Self {
        Self {
            bucket,
            prefix: Bytes::new(),
            start,
            with_chunks: false,
        }
    }

    /// Limits the scan to the keys with a prefix.
    #[must_use]
    pub fn with_prefix(self, prefix: Bytes) -> Self {
        Self { prefix, ..self }
    }

    /// Also asks for the chunks of the versions, as far as their rows name them.
    #[must_use]
    pub fn with_chunks(self) -> Self {
        Self {
            with_chunks: true,
            ..self
        }
    }

    /// Returns the key at or after which the next page begins. It is empty before the first key.
    #[must_use]
    pub fn after_key(&self) -> Bytes {
        match &self.start {
            ScanStart::First => Bytes::new(),
            ScanStart::AfterKey(key) | ScanStart::AfterVersion { key, .. } => key.clone(),
        }
    }

    /// Reads at most `limit` versions, and moves behind them. The last page is not `truncated`. If the call fails or is
    /// dropped, the scan stays where it was.
    ///
    /// # Errors
    /// See [`QueryError`].
    #[boxed]
    pub async fn next_page(
        &mut self,
        service: &Service,
        limit: u32,
    ) -> Result<wire::VersionsAnswer, QueryError> {
        let query = wire::ListVersions {
            bucket: self.bucket,
            prefix: self.prefix.clone(),
            delimiter: Bytes::new(),
            after_key: self.after_key(),
            after_version: match &self.start {
                ScanStart::First | ScanStart::AfterKey(_) => None,
                ScanStart::AfterVersion { version, .. } => Some(version.clone()),
            },
            limit,
            with_chunks: self.with_chunks,
        };
        let page = service.path.metadata.versions(query).await?;
        if let Some(last) = page.versions.last() {
            self.start = ScanStart::AfterVersion {
                key: last.key.clone(),
                version: last.version.clone(),
            };
        }
        Ok(page)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::TestGateway;

    /// Writes versions whose lengths number them in the order of a scan. Returns the ID of their bucket.
    async fn write_versions(gateway: &TestGateway) -> u64 {
        gateway.create_versioned_bucket("photos").await;
        for (key, length) in [
            ("a", 1),
            ("b/1", 4),
            ("b/1", 3),
            ("b/1", 2),
            ("b/2", 5),
            ("c", 6),
        ] {
            gateway.put("photos", key, vec![0; length]).await;
        }
        gateway.access("photos").await.bucket().id
    }

    async fn lengths(gateway: &TestGateway, mut scan: VersionScan) -> Vec<u64> {
        let mut lengths = Vec::new();
        loop {
            let page = scan.next_page(&gateway.service, 2).await.unwrap();
            lengths.extend(page.versions.iter().map(|listed| listed.length));
            if !page.truncated {
                let behind = scan.next_page(&gateway.service, 2).await.unwrap();
                assert_eq!(behind.versions, []);
                return lengths;
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn each_version_comes_once_although_pages_end_within_a_key() {
        let gateway = TestGateway::new();
        let bucket = write_versions(&gateway).await;
        let scan = || VersionScan::new(bucket, ScanStart::First);
        assert_eq!(lengths(&gateway, scan()).await, [1, 2, 3, 4, 5, 6]);
        let folder = scan().with_prefix("b/".into());
        assert_eq!(lengths(&gateway, folder).await, [2, 3, 4, 5]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_scan_is_resumed_from_a_stored_position() {
        let gateway = TestGateway::new();
        let bucket = write_versions(&gateway).await;
        let mut scan = VersionScan::new(bucket, ScanStart::First);
        let page = scan.next_page(&gateway.service, 2).await.unwrap();
        let version = hex::encode(&page.next_version);
        for (key, version, expected) in [
            ("", "", &[1, 2, 3, 4, 5, 6][..]),
            ("b/1", &version, &[3, 4, 5, 6]),
            ("b/1", "", &[5, 6]),
        ] {
            let scan = VersionScan::new(bucket, ScanStart::stored(key.into(), version));
            assert_eq!(lengths(&gateway, scan).await, expected, "{key} {version}");
        }
    }
}

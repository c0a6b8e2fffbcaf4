//! Reads the objects of one backup, for `cairn backup ls`, `cairn backup recover` and `cairn export`.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use cairn_archive::{ArchiveError, Backup, ChunkFinder, ErrorKind, RowPieces, RowView};
use cairn_boxed::boxed;
use cairn_data::archived::{ArchivedStore, malformed};
use cairn_model::ChunkId;
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_objects::{Code, S3Error};
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::bucket::BucketKey;
use cairn_store::View as _;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::answer::Answer;
use cairn_wire::metadata::query::Query;

/// Reads only those rows and chunks of a backup that are requested.
#[derive(Debug)]
pub struct BackupReader {
    backup: Backup,
    rows: Arc<RowPieces>,
    chunks: ChunkFinder,
}

fn failure(error: ArchiveError) -> S3Error {
    let code = match error.kind() {
        ErrorKind::Damaged => Code::DataLost,
        ErrorKind::Unavailable => Code::ServiceUnavailable,
        // A recovery keeps the credentials of its submission, so waiting would not help.
        ErrorKind::Expired => {
            let why = format!("{error}. Repeat the command with new credentials");
            return S3Error::because(Code::OperationAborted, why);
        }
        _ => Code::OperationAborted,
    };
    S3Error::because(code, error.to_string())
}

impl BackupReader {
    /// Opens a backup.
    ///
    /// # Errors
    /// See [`ArchivedStore`].
    #[boxed]
    pub async fn open(backup: &Backup) -> Result<Self, S3Error> {
        let level = backup.info().feature_level;
        if level > FEATURE_LEVEL {
            let why = format!(
                "the backup has feature level {level}, and this release knows {FEATURE_LEVEL}. Use a newer release of Cairn"
            );
            return Err(S3Error::because(Code::OperationAborted, why));
        }
        Ok(Self {
            backup: backup.clone(),
            rows: RowPieces::load(backup).await.map_err(failure)?,
            chunks: ChunkFinder::of_backup(backup),
        })
    }

    /// Returns a view of the rows.
    #[must_use]
    pub fn rows(&self) -> RowView {
        self.rows.view()
    }

    /// Returns the buckets of all accounts.
    ///
    /// # Errors
    /// See [`ArchivedStore`].
    #[boxed]
    pub async fn buckets(&self) -> Result<Vec<wire::Bucket>, S3Error> {
        self.read(|view| {
            let rows = view.scan(
                Bound::Included(&[BucketKey::PREFIX]),
                Bound::Excluded(&[BucketKey::PREFIX + 1]),
            );
            rows.map(|row| BucketKey::decode_row(&row.ok()?.1).ok())
                .collect()
        })
        .await
    }

    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&RowView) -> Option<T> + Send + 'static,
    ) -> Result<T, S3Error> {
        let view = self.rows();
        let task = tokio::task::spawn_blocking(move || {
            let found = read(&view);
            match view.errors().pop() {
                Some(error) => Err(failure(error)),
                None => found.ok_or_else(malformed),
            }
        });
        task.await
            .map_err(|_| S3Error::new(Code::ServiceUnavailable))?
    }
}

#[boxed]
impl ArchivedStore for BackupReader {
    async fn query(&self, query: Query) -> Result<Answer, S3Error> {
        let query = wire::Query { query: Some(query) };
        self.read(move |view| cairn_state::query::answer(view, query).ok()?.answer)
            .await
    }

    async fn record_damage(&self) {
        self.backup.record_damage().await.ok();
    }

    async fn chunk(&self, chunk: ChunkId, length: u64) -> Result<Bytes, S3Error> {
        let read = self.chunks.read(chunk, length).await.map_err(failure)?;
        read.map_err(|loss| S3Error::because(Code::DataLost, format!("its data is lost: {loss}")))
    }
}

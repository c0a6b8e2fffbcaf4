//! Which buckets are compressed. Each has a shared document, so that every site decides about its own disks.

use cairn_api::compression::BucketCompression;
use cairn_api::states::JobState;
use cairn_boxed::boxed;
use cairn_data::documents::StoredDocument;
use cairn_objects::{BucketName, Code, S3Error};
use cairn_service::Service;
use cairn_wire::metadata as wire;
use serde::{Deserialize, Serialize};

use super::versions::VersionOffset;
use crate::Jobs;

const PREFIX: &str = "compression/";
/// How often a change is tried while the job writes the same document.
const ATTEMPTS: usize = 8;

/// What the job has done for a bucket. Chunks that were deleted since then still count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompressedBytes {
    /// The length of the chunks that it has compressed.
    pub bytes_before: u64,
    /// Their stored length.
    pub bytes_after: u64,
    /// The chunks that it has left because they could not be read.
    pub unreadable_chunks: u64,
}

impl CompressedBytes {
    pub(super) fn add(&mut self, more: Self) {
        self.bytes_before += more.bytes_before;
        self.bytes_after += more.bytes_after;
        self.unreadable_chunks += more.unreadable_chunks;
    }
}

/// The document of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BucketState {
    pub(super) id: u64,
    pub(super) name: String,
    /// The last pass began after this position of the change log. It is empty before the first.
    pub(super) covers: String,
    pub(super) pass: Option<PassCursor>,
    pub(super) done: CompressedBytes,
}

/// The last version that a pass has completed, in hexadecimal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PassCursor {
    pub(super) key: String,
    pub(super) version: String,
    pub(super) begun: VersionOffset,
}

impl BucketState {
    pub(super) fn report(self, problem: Option<String>) -> BucketCompression {
        BucketCompression {
            problem,
            bucket: self.name,
            enabled: true,
            scanning: self.pass.is_some() || self.covers.is_empty(),
            bytes_before: self.done.bytes_before,
            bytes_after: self.done.bytes_after,
            unreadable_chunks: self.done.unreadable_chunks,
        }
    }
}

fn document_of(bucket: u64) -> String {
    format!("{PREFIX}{bucket:016x}")
}

pub(super) async fn list(service: &Service) -> Result<Vec<StoredDocument<BucketState>>, S3Error> {
    service.documents.list(PREFIX).await
}

/// Stores the progress of a bucket, or deletes its document. Nothing happens if an operator has changed it meanwhile.
pub(super) async fn store(
    service: &Service,
    mut row: StoredDocument<BucketState>,
    state: Option<BucketState>,
) -> Result<(), S3Error> {
    match state {
        None => service.documents.delete(&row).await,
        Some(state) if state == row.document => Ok(()),
        Some(state) => service.documents.replace(&mut row, state).await.map(drop),
    }
}

async fn id_of(service: &Service, name: &str) -> Result<Option<u64>, S3Error> {
    let query = wire::GetBucket {
        name: name.to_owned(),
        known_settings: None,
    };
    let answer = service.path.metadata.bucket(query).await?;
    Ok(answer.buckets.first().map(|bucket| bucket.id))
}

pub(super) async fn exists(service: &Service, state: &BucketState) -> Result<bool, S3Error> {
    Ok(id_of(service, &state.name).await? == Some(state.id))
}

/// Returns why the job does not get on.
pub(super) async fn problem(service: &Service) -> Result<Option<String>, S3Error> {
    Ok(
        match cairn_job_runner::describe_unchecked(service, super::NAME).await? {
            Some(job) if matches!(job.status, JobState::Pausing | JobState::Paused) => {
                Some("The job `compression` is paused.".to_owned())
            }
            Some(job) => job.problem,
            None => {
                Some("The job `compression` was not created. Turn compression on again.".to_owned())
            }
        },
    )
}

/// Shows and changes which buckets are compressed.
#[derive(Clone, Copy, Debug)]
pub struct CompressionControl<'a>(pub &'a Jobs);

impl CompressionControl<'_> {
    async fn bucket_id(&self, name: &BucketName) -> Result<u64, S3Error> {
        let missing = || S3Error::new(Code::NoSuchBucket).with("BucketName", name.as_str());
        id_of(self.0.service(), name.as_str())
            .await?
            .ok_or_else(missing)
    }

    /// Returns the compression of a bucket.
    ///
    /// # Errors
    /// `NoSuchBucket`, `ServiceUnavailable`.
    #[boxed]
    pub async fn compression(&self, bucket: &BucketName) -> Result<BucketCompression, S3Error> {
        let name = document_of(self.bucket_id(bucket).await?);
        let row = self
            .0
            .service()
            .documents
            .read::<BucketState>(&name)
            .await?;
        Ok(match row {
            Some(row) => row.document.report(problem(self.0.service()).await?),
            None => BucketCompression {
                bucket: bucket.as_str().to_owned(),
                ..BucketCompression::default()
            },
        })
    }

    /// Turns the compression of a bucket on or off. What is compressed stays so.
    ///
    /// # Errors
    /// As [`Self::compression`].
    #[boxed]
    pub async fn set_compression(&self, bucket: &BucketName, is_on: bool) -> Result<(), S3Error> {
        let service = self.0.service();
        let id = self.bucket_id(bucket).await?;
        let wanted = is_on.then(|| BucketState {
            id,
            name: bucket.as_str().to_owned(),
            ..BucketState::default()
        });
        for _ in 0..ATTEMPTS {
            let row = service.documents.read_or_default(&document_of(id)).await?;
            match (is_on, row.revision.is_empty()) {
                (true, false) => return self.0.require(super::NAME).await,
                (false, true) => return Ok(()),
                _ => store(service, row, wanted.clone()).await?,
            }
        }
        Err(S3Error::new(Code::OperationAborted))
    }
}

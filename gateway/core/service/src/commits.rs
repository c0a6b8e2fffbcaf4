//! Renames objects, and changes several objects of a bucket at once.
//!
//! ```text
//!   check the limits ──> authorize and prepare each operation ──> one command `Commit`
//!                          ^                                          │
//!                          └── a source, an upload or the settings ───┘
//!                              of the bucket have changed
//! ```

mod operation;
mod prepare;
mod readings;
mod source;
mod token;

use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_data::{error, origin};
use cairn_model::limits;
use cairn_model::planted::{Bug, planted};
use cairn_objects::{BucketName, Code, S3Error};
use cairn_wire::commits::RefusedOperation;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::commit_operation::Operation;
use cairn_wire::metadata::entry::Command;
use futures_util::future::join_all;
use prost::Message as _;

pub use self::operation::{CommitAction, CommitOperation, CommitSource};
pub use self::token::ClientToken;
use self::token::TokenHashes;
use crate::access::BucketRequest;
use crate::{BucketAccess, Service, bucket_snapshots, tuning};

/// Why a commit was not carried out.
#[derive(Clone, Debug)]
pub struct RefusedCommit {
    /// The index of the operation that is the cause, if one is.
    pub operation: Option<usize>,
    /// The reason.
    pub error: S3Error,
}

impl RefusedCommit {
    /// Refuses a commit because of the operation with this index.
    #[must_use]
    pub fn at(index: usize, error: S3Error) -> Self {
        let operation = Some(index);
        Self { operation, error }
    }
}

impl From<S3Error> for RefusedCommit {
    fn from(error: S3Error) -> Self {
        let operation = None;
        Self { operation, error }
    }
}

impl Service {
    /// Carries out all operations or none. Each is decided by itself. `access` may come from
    /// [`Service::open_for_write`].
    ///
    /// # Errors
    /// Those of the corresponding requests of S3; `InvalidRequest` and `EntityTooLarge` for the limits of a commit;
    /// `IdempotencyParameterMismatch`.
    #[boxed]
    pub async fn commit_operations(
        &self,
        access: &BucketAccess,
        operations: &[CommitOperation],
        token: Option<&ClientToken>,
    ) -> Result<wire::CommitRecord, RefusedCommit> {
        if access.snapshot().is_some() {
            return Err(bucket_snapshots::read_only().into());
        }
        operation::check_limits(operations)?;
        let mut access = access.clone();
        for _ in 0..tuning::COPY_TRIES {
            let hashes = token.map(|token| token.hashes(&access)).unwrap_or_default();
            if let Some(record) = self.try_commit(&access, operations, &hashes).await? {
                if record.parameters != hashes.parameters {
                    return Err(S3Error::new(Code::IdempotencyParameterMismatch).into());
                }
                origin::note_position(&record.position);
                return Ok(record);
            }
            access = self.read_bucket_again(&access).await?;
        }
        let message = "The objects are being changed by other requests. Please try again.";
        Err(S3Error::because(Code::ServiceUnavailable, message).into())
    }

    /// Returns `None` if the attempt was based on outdated rows.
    async fn try_commit(
        &self,
        access: &BucketAccess,
        operations: &[CommitOperation],
        hashes: &TokenHashes,
    ) -> Result<Option<wire::CommitRecord>, RefusedCommit> {
        let session = self.enter().await?;
        let mut command = wire::Commit {
            bucket: access.bucket().id,
            settings: access.bucket().settings.clone(),
            token: hashes.token.clone(),
            parameters: hashes.parameters.clone(),
            ..Default::default()
        };
        for some in operations.chunks(tuning::PREPARED_AT_ONCE) {
            let prepared = some
                .iter()
                .map(|one| self.prepare_operation(access, &session, one));
            for prepared in join_all(prepared).await {
                match prepared {
                    Ok(operation) => command.operations.push(operation),
                    Err(_) if access.assumed_settings().is_some() => return Ok(None),
                    Err(error) => {
                        let refused = RefusedCommit::at(command.operations.len(), error);
                        return self.unless_repeated(hashes, refused).await.map(Some);
                    }
                }
            }
        }
        check_length(&command)?;
        let rest = planted(Bug::RenameInTwoEntries).then(|| split_renames(&mut command));
        let refused = match session.propose(Command::Commit(command)).await {
            Ok(reply) => {
                if let Some(rest) = rest {
                    session.propose(Command::DeleteObjects(rest)).await.ok();
                }
                let record = reply
                    .commit
                    .ok_or_else(|| S3Error::new(Code::InternalError))?;
                return Ok(Some(*record));
            }
            Err(refused) => refused,
        };
        match refused {
            CommitError::Refused {
                refusal:
                    Refusal::RowChanged
                    | Refusal::NoSuchBucket
                    | Refusal::SourceChanged
                    | Refusal::PartSetChanged,
                ..
            } => Ok(None),
            CommitError::Refused { refusal, detail } => Err(explain(refusal, &detail)),
            CommitError::Full => {
                let refused = S3Error::from(refused).into();
                self.unless_repeated(hashes, refused).await.map(Some)
            }
            other => Err(S3Error::from(other).into()),
        }
    }

    /// Looks for the token of a commit that has not reached the state machine. Its own earlier success can be the reason,
    /// because that has used up its sources and uploads.
    async fn unless_repeated(
        &self,
        hashes: &TokenHashes,
        refused: RefusedCommit,
    ) -> Result<wire::CommitRecord, RefusedCommit> {
        if hashes.token.is_empty() {
            return Err(refused);
        }
        self.find_commit(hashes).await?.ok_or(refused)
    }

    /// Returns the commit of this caller that has used a token, whatever its parameters were.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn earlier_commit(
        &self,
        access: &BucketAccess,
        token: &ClientToken,
    ) -> Result<Option<wire::CommitRecord>, S3Error> {
        self.find_commit(&token.hashes(access)).await
    }

    async fn find_commit(
        &self,
        hashes: &TokenHashes,
    ) -> Result<Option<wire::CommitRecord>, S3Error> {
        let token = hashes.token.clone();
        let query = wire::GetCommit { token };
        Ok(self.path.metadata.earlier_commit(query).await?.record)
    }

    async fn read_bucket_again(&self, access: &BucketAccess) -> Result<BucketAccess, S3Error> {
        let name = BucketName::parse(&access.bucket().name)?;
        self.buckets.remove(name.as_str());
        let request = BucketRequest {
            // Another account may have got the name in the meantime.
            expected_owner: Some(&access.bucket().owner),
            ..access.request_for(&name)
        };
        self.open_bucket(&request).await
    }
}

fn check_length(command: &wire::Commit) -> Result<(), S3Error> {
    let length = u64::try_from(command.encoded_len()).unwrap_or(u64::MAX);
    if length <= limits::COMMIT_LEN_MAX {
        return Ok(());
    }
    let message = format!(
        "The keys, bytes and attributes of the operations take {length} bytes, and the limit is {}.",
        limits::COMMIT_LEN_MAX
    );
    Err(S3Error::because(Code::EntityTooLarge, message))
}

/// Tells a client what the state machine has refused.
fn explain(refusal: Refusal, detail: &str) -> RefusedCommit {
    let operation = RefusedOperation::parse(detail);
    let detail = operation.map_or(detail, |operation| operation.detail);
    let error = match refusal {
        Refusal::PreconditionFailed => {
            S3Error::new(Code::PreconditionFailed).with("Condition", detail)
        }
        Refusal::TooMany => {
            let message = format!(
                "The commit would free more than {} chunks. Replace or delete fewer large objects at once.",
                limits::ENTRY_CHUNK_COUNTERS_MAX
            );
            S3Error::because(Code::InvalidRequest, message)
        }
        other => error::of_refusal(other, detail),
    };
    let operation = operation.map(|operation| operation.index);
    RefusedCommit { operation, error }
}

/// Turns renames into copies, and returns the deletion of their sources. This is a planted bug.
fn split_renames(command: &mut wire::Commit) -> wire::DeleteObjects {
    let mut items = Vec::new();
    for one in &mut command.operations {
        if let Some(Operation::Rename(rename)) = &one.operation {
            let key = rename.source_key.clone();
            items.push(wire::DeleteItem {
                key,
                conditions: None,
            });
            one.operation = Some(Operation::Copy(rename.clone()));
        }
    }
    wire::DeleteObjects {
        bucket: command.bucket,
        items,
        ..Default::default()
    }
}

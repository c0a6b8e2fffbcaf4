//! The source of a copy: finds it, authorizes the read, checks the conditions on it, and reads it.

use std::ops::Range;

use cairn_boxed::boxed;
use cairn_data::layout::Layout;
use cairn_data::metadata::CommitError;
use cairn_data::readability::{Readability, ReadabilityCheck};
use cairn_data::reader::Reader;
use cairn_data::session::Entered;
use cairn_model::limits;
use cairn_objects::conditions::{ReadConditions, ReadOutcome};
use cairn_objects::digest::Algorithm;
use cairn_objects::encryption::CustomerKey;
use cairn_objects::{Code, CopySource, S3Error, Timestamp, VersionId};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;

use super::body::CopyBody;
use crate::access::BucketRequest;
use crate::account_shares::Reservation;
use crate::crypto::ObjectEncryption;
use crate::objects::{Version, shown_id};
use crate::{BucketAccess, Service, attributes, tuning};

/// The object to copy from, and the conditions on it.
#[derive(Clone, Copy, Debug)]
pub struct CopyFrom<'a> {
    /// The object.
    pub object: &'a CopySource,
    /// The conditions on the object. `NotModified` counts as a failure too.
    pub conditions: &'a ReadConditions,
    /// The account that the client expects to own the bucket of the object.
    pub expected_owner: Option<&'a str>,
    /// The key of the client, if the object has SSE-C.
    pub customer_key: Option<&'a CustomerKey>,
}

/// A function that the service calls when a copy begins to read bytes, which can take long. It is not
/// called for a copy that only refers to the chunks of its source.
pub type OnTransfer<'a> = &'a (dyn Fn() + Sync);

/// A version of an object that is being copied.
pub(super) struct Source<'a> {
    pub(super) access: BucketAccess,
    /// The version that the client means.
    pub(super) version: Version,
    pub(super) object: wire::Object,
    /// The rows of its chunks, if it has only a few.
    pub(super) chunks: Vec<wire::Chunk>,
    pub(super) encryption: Option<Box<ObjectEncryption>>,
    pub(super) on_transfer: OnTransfer<'a>,
}

/// The reason why an attempt failed.
#[derive(Debug)]
pub(super) enum Failure {
    /// The source has changed since it was found.
    SourceChanged,
    /// The bytes could not be read or written, and nothing was committed. If the source has
    /// changed, this may be the cause.
    Transfer(S3Error),
    /// Another attempt would fail too.
    Final(S3Error),
}

impl Failure {
    /// Returns the error of a copy that is not tried again at once.
    pub(super) fn into_error(self) -> S3Error {
        match self {
            Self::SourceChanged => changed_too_often(),
            Self::Transfer(error) | Self::Final(error) => error,
        }
    }
}

impl From<CommitError> for Failure {
    fn from(error: CommitError) -> Self {
        match error {
            CommitError::Refused {
                refusal: Refusal::SourceChanged | Refusal::NoSuchChunk,
                ..
            } => Self::SourceChanged,
            other => Self::Final(other.into()),
        }
    }
}

impl From<S3Error> for Failure {
    fn from(error: S3Error) -> Self {
        Self::Final(error)
    }
}

impl Source<'_> {
    /// Returns the attributes of the source.
    pub(super) fn attributes(&self) -> wire::Attributes {
        self.object.attributes.clone().unwrap_or_default()
    }

    /// Returns the version id that responses contain.
    pub(super) fn version_id(&self) -> Option<VersionId> {
        // AWS does not name a null version.
        shown_id(self.access.bucket(), &self.object).filter(|id| *id != VersionId::Null)
    }

    /// Returns whether the copy can share chunks with the source. Chunks are never shared between
    /// domains.
    pub(super) fn shares_domain(&self, access: &BucketAccess) -> bool {
        self.access.domain() == access.domain()
    }
}

impl Service {
    /// Finds the source of a copy into the bucket of `access`. The caller must have entered a
    /// session before.
    ///
    /// # Errors
    /// `NoSuchBucket`, `AccessDenied`, `InvalidArgument` for an invalid version id, `InvalidRequest` for a
    /// delete marker or for a missing, wrong or surplus key of the client, `NoSuchKey`, `NoSuchVersion`,
    /// `PreconditionFailed`, `ServiceUnavailable`, and the errors of KMS keys.
    pub(super) async fn find_source<'a>(
        &self,
        access: &BucketAccess,
        from: CopyFrom<'_>,
        on_transfer: OnTransfer<'a>,
    ) -> Result<Source<'a>, S3Error> {
        let CopySource {
            bucket,
            key,
            version_id,
        } = from.object;
        let request = BucketRequest {
            expected_owner: from.expected_owner,
            ..access.request_for(bucket)
        };
        let version = Version::named(version_id.as_deref())?;
        let found = self.query_object(&request, key, version, tuning::CHUNK_ROWS_FOUND, false);
        let (access, found) = found.await?;
        let object = self.present(&access, key, version, found.object);
        let object = *object.await.map_err(of_source)?;
        let modified = attributes::modified(&object);
        let now = Timestamp::from_millis(self.clock.wall());
        let attributes = object.attributes.as_ref();
        let etag = attributes.map_or("", |row| row.etag.as_str());
        let encryption = attributes.and_then(|row| row.encryption.as_ref());
        let encryption = self.open_encryption(&access, encryption, from.customer_key);
        let encryption = encryption.await?;
        match from.conditions.evaluate(etag, modified, now) {
            ReadOutcome::Proceed => Ok(Source {
                access,
                version,
                object,
                chunks: found.chunks,
                encryption,
                on_transfer,
            }),
            // Unlike a read, a copy has no response 304.
            ReadOutcome::Failed(condition) | ReadOutcome::NotModified(condition) => {
                let condition = format!("x-amz-copy-source-{condition}");
                Err(S3Error::new(Code::PreconditionFailed).with("Condition", condition))
            }
        }
    }

    /// Refuses to refer to a range of the source that is known to be lost. Such a copy would look like a good one.
    #[boxed]
    pub(super) async fn check_not_lost(
        &self,
        session: &Entered,
        source: &Source<'_>,
        range: Range<u64>,
    ) -> Result<(), Failure> {
        let failed = |error| Failure::Transfer(S3Error::from(error));
        let check = ReadabilityCheck::begin(&self.path, session).await;
        let mut check = check.map_err(failed)?.knowing(&source.chunks);
        let domain = source.access.domain();
        let verdict = check.of_object(domain, &source.object, range, Readability::Lost);
        match verdict.await.map_err(failed)? {
            Readability::Lost => Err(Failure::Transfer(S3Error::new(Code::DataLost))),
            Readability::Readable | Readability::Unavailable => Ok(()),
        }
    }

    /// Returns without an error if the source has changed and the copy should be tried again.
    ///
    /// # Errors
    /// The error of the attempt, if another one would fail too.
    pub(super) async fn check_retry(
        &self,
        source: &Source<'_>,
        failure: Failure,
    ) -> Result<(), S3Error> {
        match failure {
            Failure::SourceChanged => Ok(()),
            Failure::Final(error) => Err(error),
            Failure::Transfer(error) => {
                let key = source.object.key.clone();
                let now = self.row_of(&source.access, key, source.version);
                if now
                    .await?
                    .is_some_and(|now| now.version == source.object.version)
                {
                    Err(error)
                } else {
                    Ok(())
                }
            }
        }
    }

    /// Returns where a range of the source is stored.
    pub(super) fn source_layout(&self, source: &Source<'_>, range: Range<u64>) -> Layout {
        let pages = self.path.pages.clone();
        Layout::new(pages, source.access.domain(), &source.object, range)
    }

    /// Returns a range of the source as a body, with an ETag and the checksum of `algorithm`. The copy
    /// counts as an upload of its user for as long as the reservation lives.
    ///
    /// # Errors
    /// `SlowDown`.
    pub(super) fn read_source(
        &self,
        source: &Source<'_>,
        session: &Entered,
        range: Range<u64>,
        algorithm: Algorithm,
    ) -> Result<(Reservation<'_>, CopyBody), S3Error> {
        let length = range.end - range.start;
        let place = self.reserve_upload(source.access.user().domain, length)?;
        (source.on_transfer)();
        let domain = source.access.domain();
        let data_key = source.encryption.as_ref().map(|known| known.data_key());
        let reader = Reader::new(&self.path, session.clone(), domain, &source.object, range);
        let reader = reader.with_key(data_key);
        let hashing = &self.path.hashing;
        let body = CopyBody::new(reader, length, algorithm, self.etags, hashing);
        Ok((place, body))
    }
}

/// Returns the error of a copy whose source cannot be read. The headers about a delete marker would
/// belong to the copy.
fn of_source(refused: S3Error) -> S3Error {
    if refused.code() == Code::MethodNotAllowed {
        let message = "The source of a copy request may not specifically refer to a delete marker by version id.";
        return S3Error::because(Code::InvalidRequest, message);
    }
    refused.without_headers()
}

/// Returns the error for a source that changed in every attempt.
pub(super) fn changed_too_often() -> S3Error {
    let message = "The source of the copy is being changed. Please try again.";
    S3Error::because(Code::ServiceUnavailable, message)
}

/// Refuses to copy more bytes at once than a single upload may have.
///
/// # Errors
/// `InvalidRequest`.
pub(super) fn check_length(length: u64) -> Result<(), S3Error> {
    if length <= limits::PUT_LEN_MAX {
        return Ok(());
    }
    let message = format!(
        "The specified copy source is larger than the maximum allowable size for a copy source: {}",
        limits::PUT_LEN_MAX
    );
    Err(S3Error::because(Code::InvalidRequest, message))
}

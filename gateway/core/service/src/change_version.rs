//! Changes what is stored with a version of an object besides its content.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_data::error;
use cairn_data::metadata::CommitError;
use cairn_data::session::Entered;
use cairn_model::limits;
use cairn_objects::{Code, S3Error, VersionId};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use crate::access::{About, Change};
use crate::acls::ObjectRequest;
use crate::objects::shown_id;
use crate::{BucketAccess, Service, tuning};

impl Service {
    /// Reads a version of an object, authorizes the request, and sends the command that `change` makes of
    /// the row. Without a command, nothing changes. Returns the id of the version.
    ///
    /// If the version is replaced in the meantime, this begins again with the new one.
    ///
    /// # Errors
    /// The errors of [`Service::owned_row`] and of `change`; `AccessDenied` for a locked version;
    /// `OperationAborted`, `ServiceUnavailable`.
    pub(crate) async fn amend(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
        intended: Change<'_>,
        change: impl Fn(&wire::Object) -> Result<Option<Command>, S3Error>,
    ) -> Result<Option<VersionId>, S3Error> {
        let session = self.enter().await?;
        self.amend_in(&session, access, object, intended, change)
            .await
    }

    /// As [`Service::amend`], for a command that only this session can commit.
    ///
    /// # Errors
    /// As [`Service::amend`].
    pub(crate) async fn amend_in(
        &self,
        session: &Entered,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
        intended: Change<'_>,
        change: impl Fn(&wire::Object) -> Result<Option<Command>, S3Error>,
    ) -> Result<Option<VersionId>, S3Error> {
        for _ in 0..tuning::AMEND_TRIES {
            let row = self
                .owned_row(access, object, About::Change(intended))
                .await?;
            let version_id = shown_id(access.bucket(), &row);
            let Some(command) = change(&row)? else {
                return Ok(version_id);
            };
            let outcome = propose(session, command).await;
            if error::unless_replaced(outcome)?.is_some() {
                return Ok(version_id);
            }
        }
        Err(S3Error::new(Code::OperationAborted))
    }
}

/// Commits a command that changes a version. One that changes annotations is sent again while the metadata
/// copies those that the version shares with another one.
#[boxed]
pub(crate) async fn propose(session: &Entered, mut command: Command) -> Result<(), CommitError> {
    // If the version is copied in the meantime, it shares its annotations again.
    let entries = 2 * limits::ANNOTATIONS_MAX as usize / limits::ANNOTATIONS_PER_ENTRY;
    session.name_origin(&mut command);
    let command = Arc::new(command);
    for _ in 0..entries {
        if session.propose(Arc::clone(&command)).await?.number == 0 {
            return Ok(());
        }
    }
    Err(CommitError::RetryUpload)
}

//! The commands for the rows of readers of the change log. [`documents`](crate::documents) stores everything in such rows.

use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;
use serde::Serialize;

use crate::metadata::CommitError;
use crate::session::Sessions;

/// Stores the document of a reader, and returns its new revision. Returns `None` if the row has another revision than
/// `known`. The change log keeps what follows `position` for longer, if it is not empty.
///
/// # Errors
/// `ServiceUnavailable`, also if the outcome is unknown.
pub async fn put(
    sessions: &Arc<Sessions>,
    name: &str,
    known: &Bytes,
    document: &impl Serialize,
    position: &Bytes,
) -> Result<Option<Bytes>, S3Error> {
    let document = serde_json::to_vec(document);
    let document = document.map_err(|_| S3Error::new(Code::InternalError))?;
    let command = wire::PutReader {
        name: name.to_owned(),
        revision: known.clone(),
        document: document.into(),
        position: position.clone(),
    };
    propose(sessions, command).await
}

/// Deletes the row of a reader, unless it has another revision than `known`.
///
/// # Errors
/// As [`put`].
#[boxed]
pub async fn delete(sessions: &Arc<Sessions>, name: &str, known: &Bytes) -> Result<(), S3Error> {
    let command = wire::PutReader {
        name: name.to_owned(),
        revision: known.clone(),
        ..wire::PutReader::default()
    };
    propose(sessions, command).await.map(drop)
}

async fn propose(
    sessions: &Arc<Sessions>,
    command: wire::PutReader,
) -> Result<Option<Bytes>, S3Error> {
    let session = sessions.enter().await?;
    match session.propose(Command::PutReader(command)).await {
        Ok(reply) => Ok(Some(reply.version)),
        Err(CommitError::Refused {
            refusal: Refusal::RowChanged,
            ..
        }) => Ok(None),
        Err(refused) => Err(refused.into()),
    }
}

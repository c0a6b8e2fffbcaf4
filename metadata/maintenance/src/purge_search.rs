//! The search for orphans that `cairn admin purge` requests through an [`OrphanSearchDocument`].

use bytes::Bytes;
use cairn_rpc::MetadataError;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::change::ReaderKey;
use cairn_store::View;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{PutReader, Refusal};
use cairn_wire::purge::OrphanSearchDocument;

use crate::replica::Replica;

/// A request that has no answer yet.
pub(super) struct PurgeSearch {
    pub(super) revision: Bytes,
    /// Whether the search has read every disk so far.
    pub(super) is_complete: bool,
}

impl PurgeSearch {
    /// Returns the request, if there is one and its sessions have ended.
    pub(super) async fn due(metadata: &dyn Replica) -> Result<Option<Self>, MetadataError> {
        let (revision, document) = read(metadata.stale_view().as_ref())?;
        let OrphanSearchDocument::Requested(last) = document else {
            return Ok(None);
        };
        let open = metadata.sessions().await?.open;
        Ok(open.iter().all(|session| *session > last).then_some(Self {
            revision,
            is_complete: true,
        }))
    }

    /// Records the result. The command is refused if a newer request has arrived, or if a disk has missed a deletion.
    pub(super) async fn answer(self, metadata: &dyn Replica) -> Result<(), MetadataError> {
        let answer = if self.is_complete {
            OrphanSearchDocument::Complete
        } else {
            OrphanSearchDocument::Incomplete
        };
        write(metadata, self.revision, answer).await.map(drop)
    }
}

/// Fails the purge that may be running, because a disk has missed a deletion. This must succeed before the deletion counts as
/// finished, since the purge reads the document for the last time when no garbage is left.
pub(super) async fn invalidate(metadata: &dyn Replica) -> Result<(), MetadataError> {
    let incomplete = OrphanSearchDocument::Incomplete;
    let (revision, document) = read(metadata.linearizable_view().await?.as_ref())?;
    if document == incomplete || write(metadata, revision, incomplete).await? == Refusal::None {
        return Ok(());
    }
    let why = "a purge has changed its request, so the deletions are repeated";
    Err(MetadataError::Unavailable(why.to_owned()))
}

fn unavailable(error: impl std::error::Error) -> MetadataError {
    MetadataError::Unavailable(error.to_string())
}

/// Returns the revision and the content of the document.
fn read(view: &dyn View) -> Result<(Bytes, OrphanSearchDocument), MetadataError> {
    let key = ReaderKey(OrphanSearchDocument::NAME.to_owned()).encode();
    let Some(row) = view.get(&key).map_err(unavailable)? else {
        return Ok((Bytes::new(), OrphanSearchDocument::Incomplete));
    };
    let row = ReaderKey::decode_row(&row).map_err(unavailable)?;
    let document = serde_json::from_slice(&row.document).unwrap_or_default();
    Ok((row.revision, document))
}

async fn write(
    metadata: &dyn Replica,
    revision: Bytes,
    document: OrphanSearchDocument,
) -> Result<Refusal, MetadataError> {
    let command = Command::PutReader(PutReader {
        name: OrphanSearchDocument::NAME.to_owned(),
        revision,
        document: serde_json::to_vec(&document).map_err(unavailable)?.into(),
        position: Bytes::new(),
    });
    Ok(metadata.propose(0, 0, command).await?.refusal())
}

//! The search for orphans that `cairn admin purge` requests.
//!
//! A gateway writes the number of a session into a shared document. When all sessions up to that number have ended, the leader
//! searches from the beginning. It then replaces the number with `true` if it has read every disk, and otherwise with `false`.

use bytes::Bytes;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::change::ReaderKey;
use cairn_wire::metadata::PutReader;
use cairn_wire::metadata::entry::Command;

use crate::leader_task::StepError;
use crate::replica::Replica;

/// The name of the document. The admin API uses the same name.
const DOCUMENT: &str = "purge-orphans";

/// A request that has no answer yet.
pub(super) struct PurgeSearch {
    pub(super) revision: Bytes,
    /// Whether the search has read every disk so far.
    pub(super) is_complete: bool,
}

impl PurgeSearch {
    /// Returns the request, if there is one and its sessions have ended.
    pub(super) async fn due(metadata: &dyn Replica) -> Result<Option<Self>, StepError> {
        let unreadable = |error: &dyn std::error::Error| StepError::Failed(error.to_string());
        let key = ReaderKey(DOCUMENT.to_owned()).encode();
        let row = metadata.stale_view().get(&key);
        let Some(row) = row.map_err(|error| unreadable(&error))? else {
            return Ok(None);
        };
        let row = ReaderKey::decode_row(&row).map_err(|error| unreadable(&error))?;
        let text = str::from_utf8(&row.document).ok();
        let Some(last) = text.and_then(|text| text.parse::<u64>().ok()) else {
            return Ok(None);
        };
        let open = metadata.sessions().await?.open;
        Ok(open.iter().all(|session| *session > last).then_some(Self {
            revision: row.revision,
            is_complete: true,
        }))
    }

    /// Records the result. The command is refused if a newer request has arrived, which gets its own search.
    pub(super) async fn answer(self, metadata: &dyn Replica) -> Result<(), StepError> {
        let command = Command::PutReader(PutReader {
            name: DOCUMENT.to_owned(),
            revision: self.revision,
            document: self.is_complete.to_string().into(),
            position: Bytes::new(),
        });
        metadata.propose(0, 0, command).await?;
        Ok(())
    }
}

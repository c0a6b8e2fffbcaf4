//! Which process reads the change log for a consumer, and how far it has read.
//!
//! ```text
//!   row of the reader   {"position":"0001…","holder":"9f3c…"}
//!
//!   no holder ──> renew ──> held ──> renew, every few seconds ──> release
//!                            └─ not renewed for a while ──> another process takes it
//! ```
//!
//! A process measures with its own clock how long the row has not changed, so the clocks of machines need not agree.
//! Two processes can read at the same time after one of them was stopped for longer than that. The metadata then
//! refuses the next renewal of the first one, because the row has another revision.

use std::time::Duration;

use bytes::Bytes;
use cairn_data::{error, reader_row};
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;
use serde::{Deserialize, Serialize};

use crate::{Service, tuning};

/// The document in the row of a reader.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Document {
    /// The position in hexadecimal. Everything up to it was handled.
    position: String,
    /// The process that reads now, or nothing.
    #[serde(default)]
    holder: String,
}

/// The place of a consumer in the change log.
#[derive(Debug)]
pub struct Reader {
    name: String,
    /// Identifies this process.
    own: String,
    /// The revision of the row, as this process has last read or written it.
    revision: Bytes,
    /// When this revision was first seen.
    seen: Duration,
}

impl Reader {
    /// Creates the reader of a consumer. It reads nothing yet.
    #[must_use]
    pub fn new(name: String, service: &Service) -> Self {
        let mut own = [0; 8];
        service.entropy.fill(&mut own);
        Self::held_as(name, hex::encode(own))
    }

    /// Like [`Reader::new`], for a process that no other one has the name of. After a restart it goes on at once.
    #[must_use]
    pub fn held_as(name: String, own: String) -> Self {
        Self {
            name,
            own,
            revision: Bytes::new(),
            seen: Duration::ZERO,
        }
    }

    /// Returns the stored position, or `None` while another process reads. A new consumer begins at the
    /// end of the log.
    ///
    /// # Errors
    /// `ServiceUnavailable`, and `InternalError` for a row that this build cannot read.
    pub async fn position(&mut self, service: &Service) -> Result<Option<Bytes>, S3Error> {
        let query = wire::GetReader {
            name: self.name.clone(),
        };
        let row = service.path.metadata.reader(query).await;
        let row = row.map_err(error::of_query)?;
        let now = service.clock.monotonic();
        if row.revision.is_empty() {
            self.revision = Bytes::new();
            let end = service.end_of_changes().await?;
            return Ok(self.store(service, &end, "").await?.then_some(end));
        }
        if row.revision != self.revision {
            self.revision = row.revision;
            self.seen = now;
        }
        let (holder, position) = read(&row.document).ok_or_else(|| {
            tracing::error!(
                reader = self.name,
                "the position in the change log cannot be read"
            );
            S3Error::new(Code::InternalError)
        })?;
        let is_free = holder.is_empty() || holder == self.own;
        let is_lapsed = now.saturating_sub(self.seen) >= tuning::READER_LAPSE;
        Ok((is_free || is_lapsed).then_some(position))
    }

    /// Stores the position, and that this process reads. Returns whether it may go on. Otherwise another
    /// process has taken over.
    ///
    /// # Errors
    /// `ServiceUnavailable`, and `InternalError` if the outcome is unknown.
    pub async fn renew(&mut self, service: &Service, position: &Bytes) -> Result<bool, S3Error> {
        let own = self.own.clone();
        self.store(service, position, &own).await
    }

    /// Stores the position, and that any process may read now.
    ///
    /// # Errors
    /// As [`Reader::renew`].
    pub async fn release(&mut self, service: &Service, position: &Bytes) -> Result<(), S3Error> {
        self.store(service, position, "").await.map(|_| ())
    }

    async fn store(
        &mut self,
        service: &Service,
        position: &Bytes,
        holder: &str,
    ) -> Result<bool, S3Error> {
        let document = Document {
            position: hex::encode(position),
            holder: holder.to_owned(),
        };
        let stored = reader_row::put(
            &service.sessions,
            &self.name,
            &self.revision,
            &document,
            position,
        );
        let Some(revision) = stored.await? else {
            return Ok(false);
        };
        self.revision = revision;
        self.seen = service.clock.monotonic();
        Ok(true)
    }
}

/// Reads the holder and the position in a document.
fn read(document: &[u8]) -> Option<(String, Bytes)> {
    let document: Document = serde_json::from_slice(document).ok()?;
    let position = hex::decode(&document.position).ok()?;
    Some((document.holder, position.into()))
}

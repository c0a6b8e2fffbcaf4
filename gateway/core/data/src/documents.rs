//! The small JSON documents that all gateways of a cluster share, such as sign-outs, leases and the state of logs.
//!
//! ```text
//!   read ──> value and revision ──> replace ──> refused if the row has another revision by now
//! ```
//!
//! Each one is a [row of a reader](crate::reader_row) of the change log, so other sites do not get it.

use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::metadata::Metadata;
use crate::reader_row;
use crate::session::Sessions;

/// How often an unconditional change is tried. A background job may update the same document at that moment.
const CONFLICT_TRIES: u32 = 8;

/// What the names of the documents about logs of receipts begin with.
pub const RECEIPT_LOGS: &str = "receipts/logs/";

/// Returns the name of the document that a bucket has if receipts were enabled for it.
#[must_use]
pub fn receipt_logs_of(bucket: u64) -> String {
    format!("{RECEIPT_LOGS}{bucket:016x}")
}

/// Returns the name of the document with the state of the exchange with a peer.
#[must_use]
pub fn peer_document(member: u32) -> String {
    format!("sites/line/{member:08x}")
}

/// A document as it was last read or written.
#[derive(Clone, Debug)]
pub struct StoredDocument<T> {
    /// The name of its row.
    pub name: String,
    /// It changes with every write, and is empty while there is no row.
    pub revision: Bytes,
    /// The content.
    pub document: T,
}

impl<T: Default> StoredDocument<T> {
    /// Stands for a document that does not exist yet.
    #[must_use]
    pub fn absent(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            revision: Bytes::new(),
            document: T::default(),
        }
    }
}

fn parse<T: DeserializeOwned>(name: &str, document: &[u8]) -> Result<T, S3Error> {
    serde_json::from_slice(document).map_err(|error| {
        tracing::error!(name, %error, "a shared document cannot be read");
        S3Error::new(Code::InternalError)
    })
}

/// Reads and writes documents. Every function fails with `ServiceUnavailable` without the metadata. The outcome of a
/// write may be unknown then.
#[derive(Debug)]
pub struct DocumentStore {
    metadata: Metadata,
    sessions: Arc<Sessions>,
}

impl DocumentStore {
    /// Creates the store. It caches nothing.
    #[must_use]
    pub fn new(metadata: &Metadata, sessions: &Arc<Sessions>) -> Self {
        Self {
            metadata: metadata.clone(),
            sessions: Arc::clone(sessions),
        }
    }

    #[boxed]
    async fn row(&self, name: &str) -> Result<wire::ReaderAnswer, S3Error> {
        let query = wire::GetReader {
            name: name.to_owned(),
        };
        Ok(self.metadata.reader(query).await?)
    }

    /// Reads a document, if it exists.
    ///
    /// # Errors
    /// `InternalError` if it does not have the form `T`.
    pub async fn read<T: DeserializeOwned>(
        &self,
        name: &str,
    ) -> Result<Option<StoredDocument<T>>, S3Error> {
        let row = self.row(name).await?;
        if row.revision.is_empty() {
            return Ok(None);
        }
        Ok(Some(StoredDocument {
            name: name.to_owned(),
            revision: row.revision,
            document: parse(name, &row.document)?,
        }))
    }

    /// Reads a document without which work can go on. If it is absent or does not have the form `T`, it has its default
    /// value, and the next write replaces it.
    pub async fn read_or_default<T: DeserializeOwned + Default>(
        &self,
        name: &str,
    ) -> Result<StoredDocument<T>, S3Error> {
        let row = self.row(name).await?;
        if row.revision.is_empty() {
            return Ok(StoredDocument::absent(name));
        }
        Ok(StoredDocument {
            name: name.to_owned(),
            revision: row.revision,
            document: parse(name, &row.document).unwrap_or_default(),
        })
    }

    /// Reads all documents whose names have a prefix.
    ///
    /// # Errors
    /// As [`DocumentStore::read`].
    pub async fn list<T: DeserializeOwned>(
        &self,
        prefix: &str,
    ) -> Result<Vec<StoredDocument<T>>, S3Error> {
        let mut all: Vec<StoredDocument<T>> = Vec::new();
        let mut has_more = true;
        while has_more {
            let query = wire::ListReaders {
                prefix: prefix.to_owned(),
                after: all.last().map(|last| last.name.clone()).unwrap_or_default(),
            };
            let page = self.metadata.readers(query).await?;
            for row in page.readers {
                all.push(StoredDocument {
                    document: parse(&row.name, &row.document)?,
                    name: row.name,
                    revision: row.revision,
                });
            }
            has_more = page.truncated;
        }
        Ok(all)
    }

    /// Replaces a document. Returns `false` if somebody else has changed it since it was read.
    pub async fn replace<T: Serialize>(
        &self,
        stored: &mut StoredDocument<T>,
        document: T,
    ) -> Result<bool, S3Error> {
        self.replace_at(stored, document, &Bytes::new()).await
    }

    /// As [`DocumentStore::replace`]. The change log keeps what follows `position` for longer, unless that is empty.
    pub async fn replace_at<T: Serialize>(
        &self,
        stored: &mut StoredDocument<T>,
        document: T,
        position: &Bytes,
    ) -> Result<bool, S3Error> {
        let known = &stored.revision;
        let written = reader_row::put(&self.sessions, &stored.name, known, &document, position);
        let Some(revision) = written.await? else {
            return Ok(false);
        };
        stored.revision = revision;
        stored.document = document;
        Ok(true)
    }

    /// Stores a document that does not depend on the one before it.
    ///
    /// # Errors
    /// `OperationAborted` if others keep writing it at the same moment.
    pub async fn overwrite(&self, name: &str, document: &impl Serialize) -> Result<(), S3Error> {
        let position = Bytes::new();
        for _ in 0..CONFLICT_TRIES {
            let known = self.row(name).await?.revision;
            let written = reader_row::put(&self.sessions, name, &known, document, &position);
            if written.await?.is_some() {
                return Ok(());
            }
        }
        Err(S3Error::new(Code::OperationAborted))
    }

    /// Deletes a document, whatever it contains. Returns whether it existed.
    ///
    /// # Errors
    /// `OperationAborted` if others keep writing it at the same moment.
    pub async fn remove(&self, name: &str) -> Result<bool, S3Error> {
        for tries in 0..CONFLICT_TRIES {
            let known = self.row(name).await?.revision;
            if known.is_empty() {
                return Ok(tries > 0);
            }
            reader_row::delete(&self.sessions, name, &known).await?;
        }
        Err(S3Error::new(Code::OperationAborted))
    }

    /// Deletes a document, unless somebody has changed it since it was read.
    pub async fn delete<T>(&self, stored: &StoredDocument<T>) -> Result<(), S3Error> {
        reader_row::delete(&self.sessions, &stored.name, &stored.revision).await
    }
}

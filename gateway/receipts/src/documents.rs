//! The documents of this crate. They are stored like the positions of readers of the change log, so other sites do not
//! get them.

use bytes::Bytes;
use cairn_data::reader_row;
use cairn_model::format_version::LEVEL_OF_RECEIPTS;
use cairn_objects::{Code, S3Error};
use cairn_service::Service;
use cairn_wire::metadata as wire;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::ReceiptError;

/// A document as it was read. It is only replaced if nobody has changed it since.
#[derive(Clone, Debug)]
pub(crate) struct Stored<T> {
    name: String,
    pub(crate) revision: Bytes,
    pub(crate) document: T,
}

pub(crate) async fn require_level(service: &Service, refused: &str) -> Result<(), ReceiptError> {
    let views = &service.path.views;
    Ok(views
        .require_level(LEVEL_OF_RECEIPTS, "Receipts and witnesses", refused)
        .await?)
}

impl<T: Serialize + DeserializeOwned + Sync> Stored<T> {
    /// Prepares a document that does not exist yet.
    pub(crate) fn new(name: String, document: T) -> Self {
        let revision = Bytes::new();
        Self {
            name,
            revision,
            document,
        }
    }

    fn parse(name: String, revision: Bytes, document: &[u8]) -> Result<Self, ReceiptError> {
        let document = serde_json::from_slice(document).map_err(|error| {
            tracing::error!(name, %error, "a document of the receipts cannot be read");
            S3Error::new(Code::InternalError)
        })?;
        Ok(Self {
            name,
            revision,
            document,
        })
    }

    pub(crate) async fn read(
        service: &Service,
        name: String,
    ) -> Result<Option<Self>, ReceiptError> {
        let query = wire::GetReader { name: name.clone() };
        let row = service.path.metadata.reader(query).await?;
        let exists = !row.revision.is_empty();
        exists
            .then(|| Self::parse(name, row.revision, &row.document))
            .transpose()
    }

    /// Reads all documents whose names have a prefix. Below the feature level of receipts there are none.
    pub(crate) async fn list(service: &Service, prefix: &str) -> Result<Vec<Self>, ReceiptError> {
        let mut all: Vec<Self> = Vec::new();
        let mut has_more = service.path.views.has_level(LEVEL_OF_RECEIPTS).await?;
        while has_more {
            let query = wire::ListReaders {
                prefix: prefix.to_owned(),
                after: all.last().map(|last| last.name.clone()).unwrap_or_default(),
            };
            let page = service.path.metadata.readers(query).await?;
            for row in page.readers {
                all.push(Self::parse(row.name, row.revision, &row.document)?);
            }
            has_more = page.truncated;
        }
        Ok(all)
    }

    /// Replaces the document. Returns `false` if somebody else was faster.
    pub(crate) async fn replace(
        &mut self,
        service: &Service,
        document: T,
    ) -> Result<bool, ReceiptError> {
        self.replace_at(service, document, &Bytes::new()).await
    }

    /// As [`Stored::replace`]. The change log keeps what follows `position` for longer.
    pub(crate) async fn replace_at(
        &mut self,
        service: &Service,
        document: T,
        position: &Bytes,
    ) -> Result<bool, ReceiptError> {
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
        (self.revision, self.document) = (revision, document);
        Ok(true)
    }

    /// Deletes the document, unless somebody has changed it.
    pub(crate) async fn delete(&self, service: &Service) -> Result<(), ReceiptError> {
        Ok(reader_row::delete(&service.sessions, &self.name, &self.revision).await?)
    }
}

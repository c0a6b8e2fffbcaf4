//! A document that says which process does some work, and how far it has read the change log for it.
//!
//! ```text
//!   {"position":"0001…","holder":"9f3c…"}
//! ```
//!
//! [`cairn_data::takeover`] says when another process may take it.

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::documents::StoredDocument;
use cairn_data::takeover::TakeoverWatch;
use cairn_objects::{Code, S3Error};
use serde::{Deserialize, Serialize};

use crate::Service;

#[derive(Debug, Default, Serialize, Deserialize)]
struct Document {
    /// The position in hexadecimal. Everything up to it was handled.
    position: String,
    /// The process that reads now, or nothing.
    #[serde(default)]
    holder: String,
}

/// One process that competes for a lease.
#[derive(Debug)]
pub struct DocumentLease {
    /// Identifies this process.
    own: String,
    stored: StoredDocument<Document>,
    watch: TakeoverWatch,
}

impl DocumentLease {
    /// Competes for the lease in the document with this name. It reads nothing yet.
    #[must_use]
    pub fn new(name: String, service: &Service) -> Self {
        let mut own = [0; 8];
        service.entropy.fill(&mut own);
        Self::held_as(name, hex::encode(own))
    }

    /// Like [`DocumentLease::new`], for a process that no other one has the name of. After a restart it goes on at once.
    #[must_use]
    pub fn held_as(name: String, own: String) -> Self {
        Self {
            own,
            stored: StoredDocument::absent(&name),
            watch: TakeoverWatch::default(),
        }
    }

    /// Returns the stored position, or `None` while another process reads. A new consumer begins at the
    /// end of the log.
    ///
    /// # Errors
    /// `ServiceUnavailable`, and `InternalError` for a row that this build cannot read.
    #[boxed]
    pub async fn position(&mut self, service: &Service) -> Result<Option<Bytes>, S3Error> {
        let Some(stored) = service.documents.read(&self.stored.name).await? else {
            self.stored.revision = Bytes::new();
            let end = service.end_of_changes().await?;
            return Ok(self.store(service, &end, "").await?.then_some(end));
        };
        self.stored = stored;
        let Document { position, holder } = &self.stored.document;
        let position = hex::decode(position).map_err(|_| {
            tracing::error!(
                reader = self.stored.name,
                "the position in the change log cannot be read"
            );
            S3Error::new(Code::InternalError)
        })?;
        let is_held_by_another = !holder.is_empty() && *holder != self.own;
        let now = service.clock.monotonic();
        let may_take = self
            .watch
            .may_take(&self.stored.revision, is_held_by_another, now);
        Ok(may_take.then(|| position.into()))
    }

    /// Stores the position, and that this process reads. Returns whether it may go on. Otherwise another
    /// process has taken over.
    ///
    /// # Errors
    /// `ServiceUnavailable`, also if the outcome is unknown.
    #[boxed]
    pub async fn renew(&mut self, service: &Service, position: &Bytes) -> Result<bool, S3Error> {
        let own = self.own.clone();
        self.store(service, position, &own).await
    }

    /// Stores the position, and that any process may read now.
    ///
    /// # Errors
    /// As [`DocumentLease::renew`].
    #[boxed]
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
        service
            .documents
            .replace_at(&mut self.stored, document, position)
            .await
    }
}

#[cfg(test)]
mod tests {
    use cairn_data::takeover::LAPSE;
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::TestGateway;

    const NAME: &str = "work";

    fn lease_of(process: &str) -> DocumentLease {
        DocumentLease::held_as(NAME.to_owned(), process.to_owned())
    }

    #[tokio::test]
    async fn a_silent_holder_loses_the_lease_and_learns_it_at_its_next_renewal() {
        let TestGateway { service, clock, .. } = TestGateway::new();
        let mut first = lease_of("first");
        let mut second = lease_of("second");
        let position = first.position(&service).await.unwrap().unwrap();
        assert_eq!(first.renew(&service, &position).await, Ok(true));
        assert_eq!(second.position(&service).await, Ok(None));
        clock.advance(LAPSE);
        assert_eq!(second.position(&service).await, Ok(Some(position.clone())));
        assert_eq!(second.renew(&service, &position).await, Ok(true));
        assert_eq!(first.renew(&service, &position).await, Ok(false));
        second.release(&service, &position).await.unwrap();
        assert_eq!(first.position(&service).await, Ok(Some(position)));
    }

    #[tokio::test]
    async fn the_document_has_the_form_that_older_gateways_read_and_write() {
        let TestGateway { service, clock, .. } = TestGateway::new();
        let held_by = |holder| json!({"position": "", "holder": holder});
        service
            .documents
            .overwrite(NAME, &held_by("old"))
            .await
            .unwrap();
        let mut new = lease_of("new");
        assert_eq!(new.position(&service).await, Ok(None));
        clock.advance(LAPSE);
        let position = new.position(&service).await.unwrap().unwrap();
        new.renew(&service, &position).await.unwrap();
        let stored = service.documents.read::<Value>(NAME).await.unwrap();
        assert_eq!(stored.unwrap().document, held_by("new"));
    }

    #[tokio::test]
    async fn a_document_of_an_unknown_form_is_not_taken_for_a_free_lease() {
        let service = TestGateway::new().service;
        service.documents.overwrite(NAME, &7).await.unwrap();
        let refused = lease_of("new").position(&service).await.unwrap_err();
        assert_eq!(refused.code(), Code::InternalError);
    }
}

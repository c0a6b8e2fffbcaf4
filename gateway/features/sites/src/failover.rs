//! Carries what a site needs to take over from another one: the key of its temporary credentials, and its note about shared
//! replication rules. Both travel with every batch, and are stored where all gateways find them.

use std::time::Duration;

use bytes::Bytes;
use cairn_objects::S3Error;
use cairn_service::Service;
use cairn_service::heard_sites::replication_document;
use cairn_wire::sites::SiteNotes;
use serde_json::Value;

use crate::members::SiteMembers;
use crate::secrets::SiteKeys;
use crate::{documents, tuning};

/// Returns the notes for a peer that is not removed in `members`.
pub(crate) async fn notes(
    service: &Service,
    members: &SiteMembers,
    keys: &SiteKeys,
) -> Result<SiteNotes, S3Error> {
    let own = members.own.member;
    let replication: Value = documents::read(service, &replication_document(own)).await?;
    let key = service
        .identities
        .export_credential_key(own, &members.answer.members, &keys.shared);
    Ok(SiteNotes {
        credential_key: Some(key.await?),
        replication: replication.to_string().into(),
        ..SiteNotes::default()
    })
}

/// The notes of a peer that were last stored, so that most batches need no query.
#[derive(Default)]
pub(crate) struct StoredNotes {
    removed: Vec<u32>,
    replication: Bytes,
    /// A restore can take them away.
    trusted_until: Duration,
}

impl StoredNotes {
    /// Stores what is new in the notes of a peer.
    pub(crate) async fn update(
        &mut self,
        service: &Service,
        keys: &SiteKeys,
        peer: u32,
        notes: &SiteNotes,
    ) -> Result<(), S3Error> {
        let Some(key) = &notes.credential_key else {
            return Ok(());
        };
        let now = service.clock.monotonic();
        if now < self.trusted_until
            && self.removed == key.removed
            && self.replication == notes.replication
        {
            return Ok(());
        }
        service
            .identities
            .import_credential_key(peer, key, &keys.shared)
            .await?;
        let name = replication_document(peer);
        let replication: Value = serde_json::from_slice(&notes.replication).unwrap_or_default();
        if !replication.is_null() && replication != documents::read::<Value>(service, &name).await?
        {
            documents::write(service, &name, &replication).await?;
        }
        *self = Self {
            removed: key.removed.clone(),
            replication: Bytes::copy_from_slice(&notes.replication),
            trusted_until: now + tuning::RENEW,
        };
        Ok(())
    }
}
